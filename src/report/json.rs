//! Counts a period's activity, and renders the counts as JSON.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::coverage::{CURRENT, Counts, Periods, RecordedPeriod};
use super::problems::{self, Problem};
use super::should_page::Paged;
use super::{Request, unnotified};
use crate::engine::Pagers;
use crate::history::{
    Activity, ActivityRecord, Outage, RecordedFiring, integration_name, one_per_page,
};
use crate::model::{
    Got, HashedMap, LabelSet, PageOutcome, Timestamp, truncate_for_display, ui_url,
};

/// How many rows a list has, and how many a ranking of alerts.
const MAX_ROWS: usize = 50;
const MAX_ALERTS: usize = 10;
/// How many rows `shouldHavePaged` has, and how many firings a row names.
const MAX_PAGED_ROWS: usize = 100;
const MAX_EXAMPLES: usize = 20;

pub(super) fn render(
    request: &Request,
    activity: &Activity,
    outages: &[Outage],
    coverage: RecordedPeriod,
) -> Value {
    let RecordedPeriod { alerts, pages, forwarding, mut notes } = coverage;
    if let Some(receiver) = &request.scope.receiver {
        let receiver = truncate_for_display(receiver);
        notes.push(format!("Only the pages to {receiver} count. Firings, flaps and acknowledgements are those of all receivers."));
    }
    if !request.scope.matchers.as_slice().is_empty() {
        notes.push(format!("Only the alerts that match {} count.", request.scope.matchers));
    }
    let mut report = json!({
        "since": request.since.to_rfc3339_millis(),
        "until": request.until.to_rfc3339_millis(),
        "previousSince": request.previous_since().to_rfc3339_millis(),
        "timeZone": request.zone.name(),
        "notes": notes,
    });
    let sent = delivered(activity, &Pagers::All);
    add_pages(&mut report, request, activity, &sent, &pages);
    add_escalations(&mut report, &sent, &pages);
    add_fallback_pages(&mut report, activity, &sent, &pages);
    if request.pagers.regex().is_some() {
        let sent = delivered(activity, &request.pagers);
        add_pages(&mut report["paging"], request, activity, &sent, &pages);
    }
    if let Some(paging) = &request.scope.paging {
        let firings = activity.paged_firings(paging, request.until).filter_map(|firing| {
            let must_page = activity.must_page.contains(&firing.alert);
            Paged::new(firing, must_page)
        });
        let mut all = Vec::from_iter(firings);
        all.sort_by_key(|paged| (paged.at, paged.firing.alert));
        add_outcome_totals(&mut report, &all, &alerts);
        add_should_have_paged(&mut report, activity, &all, &alerts);
    }
    add_problems(&mut report, request, activity, &pages);
    add_outages(&mut report, request, outages);
    add_unnotified(&mut report, activity, &pages);
    add_firings(&mut report, activity, &alerts);
    add_acknowledgements(&mut report, activity, &alerts);
    let missed = forwarding.count(activity.not_forwarded.iter().map(|(_, at)| *at));
    report["totals"]["notForwarded"] = forwarding.json(missed);
    report
}

/// Returns one notification for each page that tocsin or one of the `pagers` delivered.
fn delivered<'a>(activity: &'a Activity, pagers: &Pagers) -> Vec<&'a ActivityRecord> {
    let all = activity.notifications.iter();
    let mut sent = Vec::from_iter(all.filter(|it| it.delivered_at.is_some()));
    sent.retain(|record| record.part().is_to(pagers));
    sent.sort_by_key(|record| record.delivered_at);
    one_per_page(sent, ActivityRecord::part)
}

fn add_pages(
    report: &mut Value,
    request: &Request,
    activity: &Activity,
    sent: &[&ActivityRecord],
    periods: &Periods,
) {
    let mut hours = [Counts::default(); 24];
    let (mut receivers, mut names) = (Tally::default(), Tally::default());
    let mut listed = Vec::<&str>::new();
    for record in sent {
        let at = record.delivered_at.unwrap_or(record.at);
        let Some(period) = periods.of(at) else { continue };
        hours[request.zone.hour(at)][period] += 1;
        receivers.add(record.receiver.as_str(), period);
        listed.extend(record.firing.iter().map(|alert| alertname(activity, *alert)));
        listed.sort_unstable();
        listed.dedup();
        listed.drain(..).for_each(|name| names.add(name, period));
    }
    report["totals"]["pages"] = periods.json(receivers.total());
    report["hours"] = json!(hours.map(|counts| periods.json(counts)));
    let named = |(name, counts): (&str, Counts)| json!({ "name": truncate_for_display(name), "pages": periods.json(counts) });
    add_list(report, "receivers", MAX_ROWS, receivers.ranked(), named);
    add_list(report, "alerts", MAX_ALERTS, names.ranked(), named);
}

fn add_escalations(report: &mut Value, sent: &[&ActivityRecord], periods: &Periods) {
    let mut escalations = Tally::default();
    for record in sent.iter().filter(|record| !record.is_repeat && !record.is_resolve) {
        if let Some(rule) = &record.escalation
            && let Some(period) = periods.of(record.delivered_at.unwrap_or(record.at))
        {
            escalations.add((&rule.from, &record.receiver, &rule.when), period);
        }
    }
    report["totals"]["escalations"] = periods.json(escalations.total());
    add_list(
        report,
        "escalations",
        MAX_ROWS,
        escalations.ranked(),
        |((from, to, when), counts)| json!({ "from": from, "to": to, "when": when, "count": periods.json(counts) }),
    );
}

fn add_outcome_totals(report: &mut Value, all: &[Paged], periods: &Periods) {
    for (field, got) in [("reachedNoOne", Got::NoOne), ("reachedBackup", Got::Backup)] {
        let times = all.iter().filter(|paged| paged.got == got).map(|paged| paged.at);
        report["totals"][field] = periods.json(periods.count(times));
    }
    for outcome in PageOutcome::FINAL {
        let times = all.iter().filter(|paged| paged.outcome == outcome).map(|paged| paged.at);
        report["pageOutcomes"][outcome.name()] = periods.json(periods.count(times));
    }
}

/// Firings with the same name and result share a row. Those that the pager missed must also be of
/// the same minute.
fn add_should_have_paged(
    report: &mut Value,
    activity: &Activity,
    all: &[Paged],
    periods: &Periods,
) {
    let mut rows: BTreeMap<_, Vec<&Paged>> = BTreeMap::new();
    let mut muted = Tally::default();
    for paged in all.iter().filter(|paged| periods.of(paged.at) == Some(CURRENT)) {
        if paged.got == Got::Muted {
            muted.add(alertname(activity, paged.firing.alert), CURRENT);
            continue;
        }
        let is_undue = paged.outcome == PageOutcome::NoPageDue;
        let minute =
            (paged.got <= Got::Backup && !is_undue).then(|| Reverse(paged.at.unix_seconds() / 60));
        let (name, worded) =
            (alertname(activity, paged.firing.alert), paged.firing.facts.judge().worded());
        let key = (is_undue, paged.got, minute, name, worded, paged.receivers());
        rows.entry(key).or_default().push(paged);
    }
    note_muted(report, muted);
    let example = |paged: &&Paged| {
        let labels =
            activity.labels.get(&paged.firing.alert).map(LabelSet::shortened).unwrap_or_default();
        json!({ "labels": labels, "startsAt": paged.firing.times.starts_at.to_rfc3339_millis() })
    };
    add_list(report, "shouldHavePaged", MAX_PAGED_ROWS, Vec::from_iter(rows), |(key, firings)| {
        let (_, got, _, name, worded, receivers) = key;
        let examples = firings.iter().take(if got == Got::Pager { 0 } else { MAX_EXAMPLES });
        let mut row = json!({
            "got": got,
            "alertname": truncate_for_display(name),
            "receivers": Vec::from_iter(receivers.iter().map(|name| truncate_for_display(name))),
            "why": truncate_for_display(&worded.reason),
            "firings": firings.len(),
            "firstAt": firings.first().map(|paged| paged.at.to_rfc3339_millis()),
            "lastAt": firings.last().map(|paged| paged.at.to_rfc3339_millis()),
            "examples": Vec::from_iter(examples.map(example)),
        });
        worded.add_to(&mut row);
        row
    });
}

/// A wrong silence or time interval loses pages too, and only the reader can tell.
fn note_muted(report: &mut Value, names: Tally<&str>) {
    let total = names.total()[CURRENT];
    let ranked = names.ranked();
    let named = ranked.iter().take(MAX_ALERTS).map(|(name, _)| truncate_for_display(name));
    let more = if ranked.len() > MAX_ALERTS { " and others" } else { "" };
    let names = Vec::from_iter(named).join(", ");
    if total > 0
        && let Some(notes) = report["notes"].as_array_mut()
    {
        notes.push(json!(format!(
            "Firings that were silenced, inhibited or muted instead of paged, and are not counted \
             as missed: {total} ({names}{more})."
        )));
    }
}

fn add_fallback_pages(
    report: &mut Value,
    activity: &Activity,
    sent: &[&ActivityRecord],
    periods: &Periods,
) {
    let mut rows = Vec::new();
    for record in sent.iter().filter(|it| it.is_fallback && !it.is_repeat && !it.is_resolve) {
        let at = record.delivered_at.unwrap_or(record.at);
        if periods.of(at) == Some(CURRENT) {
            rows.push((at, *record));
        }
    }
    rows.sort_by_key(|(at, _)| Reverse(*at));
    add_list(report, "fallbackPages", MAX_ROWS, rows, |(at, record)| {
        json!({
            "at": at.to_rfc3339_millis(),
            "receiver": truncate_for_display(&record.receiver),
            "alertname": truncate_for_display(first_name(activity, &record.firing)),
            "alerts": record.firing.len(),
        })
    });
}

/// An Alertmanager that has left service discovery never recovers, so its outage has no known end,
/// and belongs only to the period in which it began.
fn add_outages(report: &mut Value, request: &Request, outages: &[Outage]) {
    let is_ongoing = |outage: &Outage| {
        outage.until.is_none() && request.alertmanagers.iter().any(|url| **url == *outage.url)
    };
    let rows = outages.iter().rev().filter(|outage| {
        outage.until.is_some() || is_ongoing(outage) || outage.since >= request.since
    });
    add_list(report, "outages", MAX_ROWS, rows.collect(), |outage| {
        json!({
            "alertmanager": ui_url(&outage.url),
            "since": outage.since.to_rfc3339_millis(),
            "until": outage.until.map(Timestamp::to_rfc3339_millis),
            "ongoing": is_ongoing(outage),
            "error": outage.error,
        })
    });
}

fn add_problems(report: &mut Value, request: &Request, activity: &Activity, periods: &Periods) {
    let mut problems = problems::find(activity);
    for (field, is_late) in [("late", true), ("undelivered", false)] {
        let of_kind = problems.iter().filter(|problem| problem.delay.is_some() == is_late);
        let counts = periods.count(of_kind.map(|problem| problem.record.at));
        report["totals"][field] = periods.json(counts);
    }
    problems.retain(|problem| periods.of(problem.record.at) == Some(CURRENT));
    problems.reverse();
    add_list(report, "problems", MAX_ROWS, problems, |one| problem(request, activity, &one));
    let has_other_failures = activity.notifications.iter().any(|record| {
        record.delivered_at.is_none()
            && record.trouble.as_ref().is_some_and(|trouble| trouble.new_alerts.is_empty())
            && periods.of(record.at) == Some(CURRENT)
    });
    if has_other_failures && let Some(notes) = report["notes"].as_array_mut() {
        notes.push(json!("Some repeats or resolves failed. See tocsin history --failed."));
    }
}

fn add_unnotified(report: &mut Value, activity: &Activity, periods: &Periods) {
    let mut rows: BTreeMap<_, (u64, Timestamp)> = BTreeMap::new();
    for (kind, at, alert) in unnotified::find(activity) {
        if periods.of(at) == Some(CURRENT) {
            let (firings, last) = rows.entry((kind, alertname(activity, alert))).or_insert((0, at));
            *firings += 1;
            *last = at.max(*last);
        }
    }
    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|((kind, _), (firings, _))| (*kind, Reverse(*firings)));
    add_list(report, "unnotified", MAX_ROWS, rows, |((kind, name), (firings, at))| {
        let (name, at) = (truncate_for_display(name), at.to_rfc3339_millis());
        json!({ "kind": kind, "alertname": name, "firings": firings, "lastAt": at })
    });
}

fn problem(request: &Request, activity: &Activity, problem: &Problem<'_>) -> Value {
    let Problem { record, alerts, delay, may_have_arrived, instead } = problem;
    json!({
        "kind": if delay.is_some() { "late" } else { "undelivered" },
        "at": record.at.to_rfc3339_millis(),
        "sender": if record.is_upstream() { "alertmanager" } else { "tocsin" },
        "receiver": truncate_for_display(&record.receiver),
        "integration": integration_name(&record.integration),
        "pager": record.part().is_to(&request.pagers),
        "alertname": truncate_for_display(first_name(activity, alerts)),
        "alerts": alerts.len(),
        "delaySeconds": delay.map(|delay| delay.as_secs()),
        "error": record.trouble.as_ref().map(|trouble| truncate_for_display(&trouble.error)),
        "truncated": record.trouble.as_ref().is_some_and(|trouble| !trouble.omitted.is_empty()),
        "mayHaveArrived": may_have_arrived,
        "pagedInstead": Vec::from_iter(instead.iter().map(|name| truncate_for_display(name))),
    })
}

fn add_firings(report: &mut Value, activity: &Activity, periods: &Periods) {
    let mut latest: HashedMap<&RecordedFiring> = HashedMap::default();
    let (mut firings, mut flaps) = (Counts::default(), Tally::default());
    for (alert, firing) in &activity.firings {
        let previous = latest.insert(*alert, firing);
        let Some(period) = periods.of(firing.accepted_at) else { continue };
        if previous.is_some_and(|previous| firing.resumes(previous)) {
            continue;
        }
        firings[period] += 1;
        if previous.is_some_and(|previous| previous.flaps_at(firing.began())) {
            flaps.add(*alert, period);
        }
    }
    report["totals"]["firings"] = periods.json(firings);
    report["totals"]["flaps"] = periods.json(flaps.total());
    add_list(report, "flapping", MAX_ALERTS, flaps.ranked(), |(alert, counts)| {
        let labels = activity.labels.get(&alert).map(LabelSet::shortened).unwrap_or_default();
        json!({ "labels": labels, "flaps": periods.json(counts) })
    });
}

/// A period without acknowledgements is unknown, because older releases did not record them.
fn add_acknowledgements(report: &mut Value, activity: &Activity, periods: &Periods) {
    let mut seconds = [Vec::new(), Vec::new()];
    for (_, began_at, at) in &activity.acknowledgements {
        if let Some(period) = periods.of(*at) {
            seconds[period].push(at.since(*began_at).as_secs());
        }
    }
    for (period, mut seconds) in ["current", "previous"].into_iter().zip(seconds) {
        seconds.sort_unstable();
        let percentile = |rank: usize| {
            (seconds.len() * rank).div_ceil(100).checked_sub(1).map(|index| seconds[index])
        };
        let totals = &mut report["totals"];
        totals["acknowledged"][period] = json!((!seconds.is_empty()).then_some(seconds.len()));
        totals["medianSecondsToAcknowledge"][period] = json!(percentile(50));
        totals["p90SecondsToAcknowledge"][period] = json!(percentile(90));
    }
}

fn alertname(activity: &Activity, alert: u64) -> &str {
    activity.labels.get(&alert).and_then(|labels| labels.get("alertname")).unwrap_or_default()
}

fn first_name<'a>(activity: &'a Activity, alerts: &[u64]) -> &'a str {
    alerts.iter().map(|alert| alertname(activity, *alert)).min().unwrap_or_default()
}

/// Adds the first `limit` rows, and the number of the others.
fn add_list<T>(
    report: &mut Value,
    field: &str,
    limit: usize,
    rows: Vec<T>,
    render: impl Fn(T) -> Value,
) {
    report["more"][field] = json!(rows.len().saturating_sub(limit));
    report[field] = rows.into_iter().take(limit).map(render).collect();
}

/// Counts by key.
struct Tally<K>(BTreeMap<K, Counts>);

impl<K> Default for Tally<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Tally<K> {
    fn add(&mut self, key: K, period: usize) {
        self.0.entry(key).or_default()[period] += 1;
    }

    fn total(&self) -> Counts {
        [0, 1].map(|period| self.0.values().map(|counts| counts[period]).sum())
    }

    /// Largest first.
    fn ranked(self) -> Vec<(K, Counts)> {
        let mut rows: Vec<_> = self.0.into_iter().collect();
        rows.sort_by_key(|(_, counts)| Reverse(*counts));
        rows
    }
}
