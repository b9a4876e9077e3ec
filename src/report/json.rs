//! Counts a period's activity, and builds the response.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::coverage::{CURRENT, Counts, Periods, RecordedPeriod};
use super::problems::{self, Problem};
use super::response::{
    self, BackupPage, Escalation, Example, Flapping, MorePages, Named, NotForwarded, PageLists,
    PageTotal, PagedRow, Paging, Pair, Report, Unnotified,
};
use super::should_page::Paged;
use super::{Request, unnotified};
use crate::engine::Pagers;
use crate::history::{
    Activity, ActivityRecord, Outage, RecordedFiring, integration_name, one_per_page,
};
use crate::model::{
    Got, HashedMap, LabelMap, PageOutcome, Timestamp, truncate_for_display, ui_url,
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
) -> Report {
    let RecordedPeriod { alerts, pages, forwarding, mut notes } = coverage;
    if let Some(receiver) = &request.scope.receiver {
        let receiver = truncate_for_display(receiver);
        notes.push(format!("Only the pages to {receiver} count. Firings, flaps and acknowledgements are those of all receivers."));
    }
    if !request.scope.matchers.as_slice().is_empty() {
        notes.push(format!("Only the alerts that match {} count.", request.scope.matchers));
    }

    let sent = delivered(activity, &Pagers::All);
    let all = count_pages(request, activity, &sent, &pages);
    let mut report = Report {
        since: request.since.to_rfc3339_millis(),
        until: request.until.to_rfc3339_millis(),
        previous_since: request.previous_since().to_rfc3339_millis(),
        time_zone: request.zone.name().to_owned(),
        notes,
        pages: all.pages,
        ..Report::default()
    };
    (report.totals.pages, report.more.pages) = (all.totals.pages, all.more);

    add_escalations(&mut report, &sent, &pages);
    add_backup_pages(&mut report, activity, &sent, &pages);
    if request.pagers.regex().is_some() {
        let sent = delivered(activity, &request.pagers);
        report.paging = Some(count_pages(request, activity, &sent, &pages));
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
    add_unnotified(&mut report, request, activity, &pages);
    add_firings(&mut report, activity, &alerts);
    add_acknowledgements(&mut report, activity, &alerts);
    add_not_forwarded(&mut report, activity, &forwarding);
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

fn count_pages(
    request: &Request,
    activity: &Activity,
    sent: &[&ActivityRecord],
    periods: &Periods,
) -> Paging {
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

    let totals = PageTotal { pages: periods.pair(receivers.total()) };
    let named = |(name, counts)| Named { name: shown(name), pages: periods.pair(counts) };
    let (receivers, more_receivers) = first(MAX_ROWS, receivers.ranked(), named);
    let (alerts, more_alerts) = first(MAX_ALERTS, names.ranked(), named);
    let hours = hours.map(|counts| periods.pair(counts)).into();
    let more = MorePages { receivers: more_receivers, alerts: more_alerts };
    Paging { totals, pages: PageLists { hours, receivers, alerts }, more }
}

fn add_escalations(report: &mut Report, sent: &[&ActivityRecord], periods: &Periods) {
    let mut escalations = Tally::default();
    for record in sent.iter().filter(|record| !record.is_repeat && !record.is_resolve) {
        if let Some(rule) = &record.escalation
            && let Some(period) = periods.of(record.delivered_at.unwrap_or(record.at))
        {
            escalations.add((&rule.from, &record.receiver, &rule.when), period);
        }
    }
    report.totals.escalations = periods.pair(escalations.total());
    (report.escalations, report.more.escalations) =
        first(MAX_ROWS, escalations.ranked(), |((from, to, when), counts)| Escalation {
            from: from.clone(),
            to: to.to_string(),
            when: when.clone(),
            count: periods.pair(counts),
        });
}

fn add_outcome_totals(report: &mut Report, all: &[Paged], periods: &Periods) {
    let count = |is_wanted: &dyn Fn(&Paged) -> bool| {
        periods.pair(periods.count(all.iter().filter(|it| is_wanted(it)).map(|it| it.at)))
    };
    report.totals.reached_no_one = Some(count(&|it| it.got == Got::NoOne));
    report.totals.reached_backup = Some(count(&|it| it.got == Got::Backup));
    let outcomes = PageOutcome::FINAL.map(|outcome| (outcome, count(&|it| it.outcome == outcome)));
    report.page_outcomes = Some(outcomes.into());
}

/// Firings with the same name and result share a row. Those that the pager missed must also be of
/// the same minute.
fn add_should_have_paged(
    report: &mut Report,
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

    let example = |paged: &&Paged| Example {
        labels: labels(activity, paged.firing.alert),
        starts_at: paged.firing.times.starts_at.to_rfc3339_millis(),
    };
    let time =
        |paged: Option<&&Paged>| paged.map(|it| it.at.to_rfc3339_millis()).unwrap_or_default();

    let (rows, more) = first(MAX_PAGED_ROWS, Vec::from_iter(rows), |(key, firings)| {
        let (_, got, _, name, worded, receivers) = key;
        let examples = firings.iter().take(if got == Got::Pager { 0 } else { MAX_EXAMPLES });
        PagedRow {
            got,
            alertname: shown(name),
            receivers: receivers.into_iter().map(shown).collect(),
            why: shown(&worded.reason),
            firings: firings.len(),
            first_at: time(firings.first()),
            last_at: time(firings.last()),
            examples: examples.map(example).collect(),
            outcome: Some(worded),
        }
    });
    (report.should_have_paged, report.more.should_have_paged) = (Some(rows), Some(more));
}

/// A wrong silence or time interval loses pages too, and only the reader can tell.
fn note_muted(report: &mut Report, names: Tally<&str>) {
    let total = names.total()[CURRENT];
    let ranked = names.ranked();
    let named = ranked.iter().take(MAX_ALERTS).map(|(name, _)| truncate_for_display(name));
    let more = if ranked.len() > MAX_ALERTS { " and others" } else { "" };
    let names = Vec::from_iter(named).join(", ");
    if total > 0 {
        report.notes.push(format!(
            "Firings that were silenced, inhibited or muted instead of paged, and are not counted \
             as missed: {total} ({names}{more})."
        ));
    }
}

fn add_backup_pages(
    report: &mut Report,
    activity: &Activity,
    sent: &[&ActivityRecord],
    periods: &Periods,
) {
    let mut rows = Vec::new();
    for record in sent.iter().filter(|it| it.is_backup && !it.is_repeat && !it.is_resolve) {
        let at = record.delivered_at.unwrap_or(record.at);
        if periods.of(at) == Some(CURRENT) {
            rows.push((at, *record));
        }
    }
    rows.sort_by_key(|(at, _)| Reverse(*at));
    (report.backup_pages, report.more.backup_pages) =
        first(MAX_ROWS, rows, |(at, record)| BackupPage {
            at: at.to_rfc3339_millis(),
            receiver: shown(&record.receiver),
            alertname: shown(first_name(activity, &record.firing)),
            alerts: record.firing.len(),
        });
}

/// An Alertmanager that has left service discovery never recovers, so its outage has no known end,
/// and belongs only to the period in which it began.
fn add_outages(report: &mut Report, request: &Request, outages: &[Outage]) {
    let is_ongoing = |outage: &Outage| {
        outage.until.is_none() && request.alertmanagers.iter().any(|url| **url == *outage.url)
    };
    let rows = outages.iter().rev().filter(|outage| {
        outage.until.is_some() || is_ongoing(outage) || outage.since >= request.since
    });
    (report.outages, report.more.outages) =
        first(MAX_ROWS, rows.collect(), |outage| response::Outage {
            alertmanager: ui_url(&outage.url).to_owned(),
            since: outage.since.to_rfc3339_millis(),
            until: outage.until.map(Timestamp::to_rfc3339_millis),
            ongoing: is_ongoing(outage),
            error: outage.error.clone(),
        });
}

fn add_problems(report: &mut Report, request: &Request, activity: &Activity, periods: &Periods) {
    let mut problems = problems::find(activity);
    [report.totals.late, report.totals.undelivered] = [true, false].map(|is_late| {
        let of_kind = problems.iter().filter(|problem| problem.delay.is_some() == is_late);
        periods.pair(periods.count(of_kind.map(|problem| problem.record.at)))
    });
    problems.retain(|problem| periods.of(problem.record.at) == Some(CURRENT));
    problems.reverse();
    (report.problems, report.more.problems) =
        first(MAX_ROWS, problems, |one| problem(request, activity, &one));
    let has_other_failures = activity.notifications.iter().any(|record| {
        record.delivered_at.is_none()
            && record.trouble.as_ref().is_some_and(|trouble| trouble.new_alerts.is_empty())
            && periods.of(record.at) == Some(CURRENT)
    });
    if has_other_failures {
        report.notes.push("Some repeats or resolves failed. See tocsin history --failed.".into());
    }
}

fn add_not_forwarded(report: &mut Report, activity: &Activity, periods: &Periods) {
    let counts = periods.count(activity.not_forwarded.iter().map(|(_, at)| *at));
    report.totals.not_forwarded = periods.pair(counts);

    let mut rows: BTreeMap<_, (u64, Timestamp)> = BTreeMap::new();
    for &(alert, at) in &activity.not_forwarded {
        if periods.of(at) == Some(CURRENT) {
            let (firings, last) = rows.entry(alertname(activity, alert)).or_insert((0, at));
            *firings += 1;
            *last = at.max(*last);
        }
    }

    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|(_, (_, at))| Reverse(*at));
    (report.not_forwarded, report.more.not_forwarded) =
        first(MAX_ROWS, rows, |(name, (firings, at))| NotForwarded {
            alertname: shown(name),
            firings,
            last_at: at.to_rfc3339_millis(),
        });
}

fn add_unnotified(report: &mut Report, request: &Request, activity: &Activity, periods: &Periods) {
    let mut rows: BTreeMap<_, (u64, Timestamp)> = BTreeMap::new();
    for (kind, at, alert) in unnotified::find(activity, request.scope.receiver.as_deref()) {
        if periods.of(at) == Some(CURRENT) {
            let (firings, last) = rows.entry((kind, alertname(activity, alert))).or_insert((0, at));
            *firings += 1;
            *last = at.max(*last);
        }
    }
    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|((kind, _), (firings, _))| (*kind, Reverse(*firings)));
    (report.unnotified, report.more.unnotified) =
        first(MAX_ROWS, rows, |((kind, name), (firings, at))| Unnotified {
            kind: kind.to_owned(),
            alertname: shown(name),
            firings,
            last_at: at.to_rfc3339_millis(),
        });
}

fn problem(request: &Request, activity: &Activity, problem: &Problem<'_>) -> response::Problem {
    let Problem { record, alerts, delay, may_have_arrived, instead } = problem;
    response::Problem {
        kind: if delay.is_some() { "late" } else { "undelivered" }.to_owned(),
        at: record.at.to_rfc3339_millis(),
        sender: if record.is_upstream() { "alertmanager" } else { "tocsin" }.to_owned(),
        receiver: shown(&record.receiver),
        integration: integration_name(&record.integration).to_owned(),
        pager: Some(record.part().is_to(&request.pagers)),
        alertname: shown(first_name(activity, alerts)),
        alerts: alerts.len(),
        delay_seconds: delay.map(|delay| delay.as_secs()),
        error: record.trouble.as_ref().map(|trouble| shown(&trouble.error)),
        truncated: record.trouble.as_ref().is_some_and(|trouble| !trouble.omitted.is_empty()),
        may_have_arrived: *may_have_arrived,
        paged_instead: instead.iter().copied().map(shown).collect(),
    }
}

fn add_firings(report: &mut Report, activity: &Activity, periods: &Periods) {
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
    report.totals.firings = periods.pair(firings);
    report.totals.flaps = periods.pair(flaps.total());
    (report.flapping, report.more.flapping) =
        first(MAX_ALERTS, flaps.ranked(), |(alert, counts)| Flapping {
            labels: labels(activity, alert),
            flaps: periods.pair(counts),
        });
}

/// A period without acknowledgements is unknown, because older releases did not record them.
fn add_acknowledgements(report: &mut Report, activity: &Activity, periods: &Periods) {
    let mut seconds = [Vec::new(), Vec::new()];
    for (_, began_at, at) in &activity.acknowledgements {
        if let Some(period) = periods.of(*at) {
            seconds[period].push(at.since(*began_at).as_secs());
        }
    }
    seconds.iter_mut().for_each(|all| all.sort_unstable());
    let pair = |figure: &dyn Fn(&[u64]) -> u64| {
        let [current, previous] =
            seconds.each_ref().map(|all| (!all.is_empty()).then(|| figure(all)));
        Pair { current, previous }
    };
    let percentile = |rank: usize| pair(&|all| all[(all.len() * rank).div_ceil(100) - 1]);
    report.totals.acknowledged = pair(&|all| all.len() as u64);
    report.totals.median_seconds_to_acknowledge = percentile(50);
    report.totals.p90_seconds_to_acknowledge = percentile(90);
}

fn shown(text: &str) -> String {
    truncate_for_display(text).into_owned()
}

fn labels(activity: &Activity, alert: u64) -> LabelMap {
    activity.labels.get(&alert).map(|labels| (&labels.shortened()).into()).unwrap_or_default()
}

fn alertname(activity: &Activity, alert: u64) -> &str {
    activity.labels.get(&alert).and_then(|labels| labels.get("alertname")).unwrap_or_default()
}

fn first_name<'a>(activity: &'a Activity, alerts: &[u64]) -> &'a str {
    alerts.iter().map(|alert| alertname(activity, *alert)).min().unwrap_or_default()
}

/// Returns the first `limit` rows, and the number of the others.
fn first<T, R>(limit: usize, rows: Vec<T>, render: impl Fn(T) -> R) -> (Vec<R>, usize) {
    let more = rows.len().saturating_sub(limit);
    (rows.into_iter().take(limit).map(render).collect(), more)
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
