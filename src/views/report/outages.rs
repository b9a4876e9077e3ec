//! The report's outages: one row for each, however many replicas and retries it had.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use super::Request;
use super::response::{self, PagerOutage, Report};
use super::rows::{MAX_ROWS, first, shown};
use super::should_page::Paged;
use crate::history::{Activity, Outage};
use crate::model::{Obstacle, Timestamp, ui_url};

/// Failures that begin and end this close together are one outage, and so are those with such a pause.
const MAX_GAP: Duration = Duration::from_mins(1);

struct Merged<'a> {
    first: &'a Outage,
    urls: Vec<&'a str>,
    until: Option<Timestamp>,
}

/// An Alertmanager that has left service discovery never recovers, so its outage has no known end,
/// and belongs only to the period in which it began. The `outages` are oldest first.
pub(super) fn add_alertmanagers(report: &mut Report, request: &Request, outages: &[Outage]) {
    let is_listed = |url: &&str| request.alertmanagers.iter().any(|it| **it == **url);
    let is_ongoing = |row: &Merged<'_>| row.until.is_none() && row.urls.iter().any(is_listed);
    let mut rows = across_replicas(without_pauses(outages), is_ongoing);
    rows.retain(|row| row.until.is_some() || is_ongoing(row) || row.first.since >= request.since);
    rows.reverse();

    let list = first(MAX_ROWS, rows, |row| response::Outage {
        alertmanager: ui_url(&row.first.url).to_owned(),
        others: row.urls.iter().skip(1).map(|url| ui_url(url).to_owned()).collect(),
        since: row.first.since.to_rfc3339_millis(),
        until: row.until.map(Timestamp::to_rfc3339_millis),
        ongoing: is_ongoing(&row),
        error: row.first.error.clone(),
    });
    (report.outages, report.more.outages) = (list.rows, list.more);
}

fn without_pauses(outages: &[Outage]) -> Vec<Merged<'_>> {
    let (mut rows, mut latest) = (Vec::<Merged<'_>>::new(), BTreeMap::<&str, usize>::new());
    for outage in outages {
        let previous = latest.get(&*outage.url).map(|index| &mut rows[*index]);
        match previous.filter(|it| it.until.is_some_and(|end| outage.since <= end + MAX_GAP)) {
            Some(previous) => previous.until = outage.until,
            None => {
                latest.insert(&outage.url, rows.len());
                rows.push(Merged { first: outage, urls: vec![&outage.url], until: outage.until });
            }
        }
    }
    rows
}

/// A replica that was down for much longer keeps its own row, which would hide when all were down.
fn across_replicas<'a>(
    each: Vec<Merged<'a>>,
    is_ongoing: impl Fn(&Merged<'_>) -> bool,
) -> Vec<Merged<'a>> {
    let mut rows = Vec::<Merged<'_>>::new();
    for next in each {
        let ends_alike = |row: &&mut Merged<'_>| match row.until.zip(next.until) {
            Some((one, other)) => one.max(other).since(one.min(other)) <= MAX_GAP,
            None => row.until == next.until && is_ongoing(row) == is_ongoing(&next),
        };
        let recent = rows.iter_mut().rev();
        let mut recent = recent.take_while(|row| next.first.since <= row.first.since + MAX_GAP);
        match recent.find(ends_alike) {
            Some(row) => {
                row.urls.extend(next.urls);
                row.until = row.until.max(next.until);
            }
            None => rows.push(next),
        }
    }
    rows
}

/// A pager's outage lasts from the flush of the first firing whose requests failed until its next page.
pub(super) fn add_pagers(
    report: &mut Report,
    request: &Request,
    activity: &Activity,
    all: &[Paged],
) {
    let mut failures = BTreeMap::<_, Vec<Timestamp>>::new();
    for Paged { firing, .. } in all {
        let failed =
            firing.facts.pagers.iter().filter(|it| it.obstacle == Some(Obstacle::FailedRequests));
        for page in failed {
            failures
                .entry(&page.pager)
                .or_default()
                .push(firing.times.accepted_at + page.group_wait);
        }
    }

    let mut rows = Vec::new();
    for (pager, mut flushes) in failures {
        flushes.sort_unstable();
        let (pages, mut rest) = (activity.pages_to(pager), &flushes[..]);
        while let Some(&since) = rest.first() {
            let until = pages.get(pages.partition_point(|at| *at <= since)).copied();
            let firings = rest.partition_point(|at| until.is_none_or(|end| *at < end));
            rest = &rest[firings..];
            // A retry that soon succeeds is no outage.
            let is_shown = |end: Timestamp| end >= request.since && end.since(since) > MAX_GAP;
            if since <= request.until && until.is_none_or(is_shown) {
                rows.push((since, until, pager, firings));
            }
        }
    }

    rows.sort_by_key(|(since, ..)| Reverse(*since));
    let list = first(MAX_ROWS, rows, |(since, until, pager, firings)| PagerOutage {
        pager: shown(&pager.to_string()),
        since: since.to_rfc3339_millis(),
        until: until.map(Timestamp::to_rfc3339_millis),
        firings,
    });
    report.pager_outages = list.rows;
    report.more.outages += list.more;
}
