//! Counts a period's activity, and builds the response.
//!
//! Each `add_` function fills one part of it: a total for this period and the previous one, and a
//! list for this period.

mod should_have_paged;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use super::Request;
use super::coverage::{CURRENT, Counts, Periods, RecordedPeriod, delivers};
use super::problems::{self, TroubledPage};
use super::response::{
    self, BackupPage, Escalation, Flapping, LateFirings, MorePages, Named, NamedFirings, PageLists,
    PageTotal, Paging, Pair, Report,
};
use super::rows::{
    MAX_ALERTS, MAX_ROWS, Shortened, Tally, alertname, first, first_name, labels, shown,
};
use super::should_page::Paged;
use super::{outages, unreached};
use crate::engine::Pagers;
use crate::history::{
    Activity, ActivityRecord, Outage, RecordedFiring, integration_name, one_per_page,
};
use crate::model::{HashedMap, Timestamp, truncate_for_display};

/// An escalation rule, by the names that the report shows.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RuleKey<'a> {
    from: &'a str,
    to: &'a str,
    when: &'a str,
}

/// The firings of one row.
#[derive(Default)]
struct Firings {
    count: u64,
    last_at: Timestamp,
}

impl Firings {
    fn add(&mut self, at: Timestamp) {
        self.count += 1;
        self.last_at = self.last_at.max(at);
    }
}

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
    report.totals.pages = all.totals.pages;
    report.more.pages = all.more;

    add_escalations(&mut report, &sent, &pages);
    add_backup_pages(&mut report, activity, &sent, &pages);
    if request.pagers.regex().is_some() {
        let sent = delivered(activity, &request.pagers);
        report.paging = Some(count_pages(request, activity, &sent, &pages));
    }

    let has_local_routes =
        request.rules.plan().is_some_and(|plan| plan.roots().len() > 1) || delivers(&request.rules);
    let mut all = Vec::new();
    if let Some(paging) = &request.scope.paging {
        let firings = activity
            .paged_firings(paging, &request.rules, has_local_routes, request.until)
            .filter_map(|firing| {
                let must_page = activity.must_page.contains(&firing.alert);
                Paged::new(firing, must_page)
            });
        all.extend(firings);
        all.sort_by_key(|paged| (paged.at, paged.firing.alert));
        should_have_paged::add_outcome_totals(&mut report, &all, &alerts);
        should_have_paged::add_table(&mut report, activity, &all, &alerts);
    }

    add_problems(&mut report, request, activity, &pages);
    outages::add_alertmanagers(&mut report, request, outages);
    outages::add_pagers(&mut report, request, activity, &all);
    add_unforwarded(&mut report, activity, &forwarding);
    add_forwarded_late(&mut report, activity, &forwarding);
    add_firings(&mut report, activity, &alerts);
    add_acknowledgements(&mut report, activity, &alerts);

    // One receiver's pages do not show who got a firing.
    if delivers(&request.rules) && request.scope.receiver.is_none() {
        let (total, list) = by_name(activity, &unreached::find(activity, &all), &forwarding);
        (report.totals.unreached, report.unreached) = (total, list.rows);
        report.more.unreached = list.more;
    }
    report
}

/// Returns one notification for each page that the backup or one of the `pagers` accepted.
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
    let mut receivers = Tally::default();
    let mut names = Tally::default();
    let mut listed = Vec::<&str>::new();
    for record in sent {
        let at = record.delivered_at.unwrap_or(record.at);
        let Some(period) = periods.of(at) else { continue };
        hours[request.zone.hour(at)][period] += 1;
        receivers.add(record.receiver.as_str(), period);

        // A page counts once for each distinct name among its alerts.
        listed.extend(record.firing.iter().map(|alert| alertname(activity, *alert)));
        listed.sort_unstable();
        listed.dedup();
        listed.drain(..).for_each(|name| names.add(name, period));
    }

    let totals = PageTotal { pages: periods.pair(receivers.total()) };
    let named = |(name, counts)| Named { name: shown(name), pages: periods.pair(counts) };
    let receivers = first(MAX_ROWS, receivers.ranked(), named);
    let alerts = first(MAX_ALERTS, names.ranked(), named);
    let hours = hours.map(|counts| periods.pair(counts)).into();
    let more = MorePages { receivers: receivers.more, alerts: alerts.more };
    Paging {
        totals,
        pages: PageLists { hours, receivers: receivers.rows, alerts: alerts.rows },
        more,
    }
}

fn add_escalations(report: &mut Report, sent: &[&ActivityRecord], periods: &Periods) {
    let mut escalations = Tally::default();
    for record in sent.iter().filter(|record| !record.is_repeat && !record.is_resolve) {
        if let Some(rule) = &record.escalation
            && let Some(period) = periods.of(record.delivered_at.unwrap_or(record.at))
        {
            escalations
                .add(RuleKey { from: &rule.from, to: &record.receiver, when: &rule.when }, period);
        }
    }

    report.totals.escalations = periods.pair(escalations.total());
    let list = first(MAX_ROWS, escalations.ranked(), |(rule, counts)| Escalation {
        from: rule.from.to_owned(),
        to: rule.to.to_owned(),
        when: rule.when.to_owned(),
        count: periods.pair(counts),
    });
    report.escalations = list.rows;
    report.more.escalations = list.more;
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
    let list = first(MAX_ROWS, rows, |(at, record)| BackupPage {
        at: at.to_rfc3339_millis(),
        receiver: shown(&record.receiver),
        alertname: shown(first_name(activity, &record.firing)),
        alerts: record.firing.len(),
    });
    report.backup_pages = list.rows;
    report.more.backup_pages = list.more;
}

fn add_problems(report: &mut Report, request: &Request, activity: &Activity, periods: &Periods) {
    let mut problems = problems::find(activity);
    let late = problems.iter().filter(|problem| problem.delay.is_some());
    let undelivered = problems.iter().filter(|problem| problem.delay.is_none());
    report.totals.late = periods.pair(periods.count(late.map(|problem| problem.record.at)));
    report.totals.undelivered =
        periods.pair(periods.count(undelivered.map(|problem| problem.record.at)));

    problems.retain(|problem| periods.of(problem.record.at) == Some(CURRENT));
    problems.reverse();
    let list = first(MAX_ROWS, problems, |one| problem(request, activity, &one));
    report.problems = list.rows;
    report.more.problems = list.more;

    // The list has only the pages of new alerts.
    let has_other_failures = activity.notifications.iter().any(|record| {
        record.delivered_at.is_none()
            && record.trouble.as_ref().is_some_and(|trouble| trouble.new_alerts.is_empty())
            && periods.of(record.at) == Some(CURRENT)
    });
    if has_other_failures {
        report.notes.push("Some repeats or resolves failed. See tocsin history --failed.".into());
    }
}

/// Counts firings, each an alert with its arrival, and lists them by `alertname`.
fn by_name(
    activity: &Activity,
    firings: &[(u64, Timestamp)],
    periods: &Periods,
) -> (Pair, Shortened<NamedFirings>) {
    let counts = periods.count(firings.iter().map(|(_, at)| *at));

    let mut rows: BTreeMap<&str, Firings> = BTreeMap::new();
    for &(alert, at) in firings {
        if periods.of(at) == Some(CURRENT) {
            rows.entry(alertname(activity, alert)).or_default().add(at);
        }
    }

    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|(_, firings)| Reverse(firings.last_at));
    let list = first(MAX_ROWS, rows, |(name, firings)| NamedFirings {
        alertname: shown(name),
        firings: firings.count,
        last_at: firings.last_at.to_rfc3339_millis(),
    });
    (periods.pair(counts), list)
}

fn add_unforwarded(report: &mut Report, activity: &Activity, periods: &Periods) {
    let (total, list) = by_name(activity, &activity.not_forwarded, periods);
    (report.totals.not_forwarded, report.not_forwarded) = (total, list.rows);
    report.more.not_forwarded = list.more;

    let given_up = activity.not_forwarded.iter().filter(|it| !activity.waiting.contains(it));
    let (total, list) = by_name(activity, &Vec::from_iter(given_up.copied()), periods);
    (report.totals.given_up, report.given_up, report.more.given_up) = (total, list.rows, list.more);

    let waiting = Vec::from_iter(activity.waiting.iter().copied());
    let (total, list) = by_name(activity, &waiting, periods);
    (report.totals.waiting, report.waiting, report.more.waiting) = (total, list.rows, list.more);
}

/// The firings of one name share a row if their delays have the same number of minutes.
fn add_forwarded_late(report: &mut Report, activity: &Activity, periods: &Periods) {
    let mut rows = BTreeMap::<_, (Firings, Duration)>::new();
    for (&(alert, at), forwarding) in &activity.forwarded_late {
        let Some(delay) = forwarding.delay().filter(|_| periods.of(at) == Some(CURRENT)) else {
            continue;
        };
        let (firings, longest) =
            rows.entry((alertname(activity, alert), delay.as_secs() / 60)).or_default();
        firings.add(at);
        *longest = delay.max(*longest);
    }

    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|(_, (firings, _))| Reverse(firings.last_at));
    let list = first(MAX_ROWS, rows, |((name, _), (firings, delay))| LateFirings {
        alertname: shown(name),
        firings: firings.count,
        last_at: firings.last_at.to_rfc3339_millis(),
        late_seconds: delay.as_secs(),
    });
    (report.forwarded_late, report.more.forwarded_late) = (list.rows, list.more);
}

fn problem(
    request: &Request,
    activity: &Activity,
    problem: &TroubledPage<'_>,
) -> response::Problem {
    let TroubledPage { record, alerts, delay, may_have_arrived, instead } = problem;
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
    let mut firings = Counts::default();
    let mut flaps = Tally::default();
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
    let list = first(MAX_ALERTS, flaps.ranked(), |(alert, counts)| Flapping {
        labels: labels(activity, alert),
        flaps: periods.pair(counts),
    });
    report.flapping = list.rows;
    report.more.flapping = list.more;
}

/// A period without acknowledgements is unknown, because older releases did not record them.
fn add_acknowledgements(report: &mut Report, activity: &Activity, periods: &Periods) {
    let mut seconds = [Vec::new(), Vec::new()];
    for one in &activity.acknowledgements {
        if let Some(period) = periods.of(one.at) {
            seconds[period].push(one.at.since(one.firing_since).as_secs());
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
