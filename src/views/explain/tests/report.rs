//! Tests `tocsin report` with the same engine and history as `explain`.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::instance::{Instance, Reply, at, destination};
use crate::engine::{Input, Options, Pagers, Report, VirtualRun};
use crate::history::{Scope, Search, Zone};
use crate::model::{
    Accepted, Alert, Change, ChangeOutcome, Confirmation, ConfirmationState, ConfirmationSubject,
    ForwardOutcome, IntegrationId, LabelSet, Matchers, Regex, UpstreamNotification,
};
use crate::views::report::Request;

pub(super) const HOUR: u64 = 3600;
pub(super) const BY_NAME: &str = "route: {receiver: pager, group_by: [alertname]}";

pub(super) fn report_with(
    tocsin: &Instance,
    since: u64,
    change: impl FnOnce(&mut Request),
) -> Value {
    let sources = tocsin.sources();
    let mut request = Request {
        since: at(since),
        until: tocsin.now,
        scope: Scope { pending: sources.live.pending_hashes(), ..Scope::default() },
        zone: Zone::named(None),
        rules: sources.rules,
        confirms: false,
        pagers: Pagers::All,
        alertmanagers: sources.live.alertmanagers.clone(),
        has_peers: false,
    };
    change(&mut request);
    json!(crate::views::report::report(&sources.history.unwrap(), &request).unwrap())
}

pub(super) fn report(tocsin: &Instance, since: u64) -> Value {
    report_with(tocsin, since, |_| {})
}

fn pair(current: impl Into<Value>, previous: impl Into<Value>) -> Value {
    json!({ "current": current.into(), "previous": previous.into() })
}

#[track_caller]
fn assert_note(report: &Value, text: &str) {
    assert!(report["notes"].to_string().contains(text), "{report:#}");
}

/// Fires an alert for one minute.
fn blip(tocsin: &mut Instance, alert: &str, second: u64) -> Accepted {
    tocsin.run_until(at(second));
    let accepted = tocsin.fire(alert);
    tocsin.run_until(at(second + 60));
    tocsin.resolve(alert, second);
    accepted
}

#[test]
fn hours_follow_daylight_saving_time() {
    let mut tocsin = Instance::new(BY_NAME);
    // 05:00 UTC on March 28. Berlin's clocks go forward on the 29th.
    let saturday = (80 * 24 + 17) * HOUR;
    blip(&mut tocsin, "Disk", saturday);
    blip(&mut tocsin, "Disk", saturday + 24 * HOUR);
    let report = report_with(&tocsin, saturday, |request| {
        request.zone = Zone::named(Some("Europe/Berlin"));
    });
    let hours = [5, 6, 7].map(|hour| report["hours"][hour]["current"].clone());
    assert_eq!(hours, [0, 1, 1], "{report:#}");
}

#[test]
fn a_period_that_the_history_does_not_cover_is_unknown() {
    let mut tocsin = Instance::new(BY_NAME);
    blip(&mut tocsin, "Disk", 60);
    blip(&mut tocsin, "Disk", 2 * HOUR);
    tocsin.run_until(at(3 * HOUR));
    let young = report(&tocsin, HOUR);
    assert_eq!(young["totals"]["pages"], pair(1, Value::Null));
    assert_note(&young, "begins at 2026-01-06 12:00 UTC, so the previous period is unknown");
    let before = report_with(&tocsin, 0, |request| {
        (request.since, request.until) = (at(0) - Duration::from_hours(2), at(0));
    });
    assert_eq!(before["totals"]["firings"], pair(Value::Null, Value::Null));

    tocsin.restart(Duration::from_hours(10));
    tocsin.run_until(at(14 * HOUR));
    let after_downtime = report(&tocsin, 12 * HOUR);
    assert_eq!(after_downtime["totals"]["pages"], pair(0, Value::Null));
    assert_note(&after_downtime, "restarted at 2026-01-07 01:00:00 UTC");

    // In a shorter one, only an Alertmanager can have paged.
    tocsin.restart(Duration::from_secs(40));
    let confirming = report_with(&tocsin, 12 * HOUR, |request| request.confirms = true);
    assert_note(&confirming, "restarted at 02:00:40 UTC");
    assert!(!report(&tocsin, 12 * HOUR)["notes"].to_string().contains("02:00:40"));
}

#[test]
fn a_shadow_pages_no_one_and_its_time_is_not_compared() {
    let mut tocsin = Instance::new(BY_NAME);
    tocsin.reload_with(BY_NAME, Options { shadow: true, ..Options::default() });
    blip(&mut tocsin, "Disk", 60);
    tocsin.run_until(at(HOUR));
    let shadow = report(&tocsin, 0);
    assert_eq!(shadow["totals"]["pages"], pair(Value::Null, Value::Null));
    assert_note(&shadow, "is a shadow");

    tocsin.reload(BY_NAME);
    blip(&mut tocsin, "Disk", HOUR + 60);
    tocsin.run_until(at(2 * HOUR));
    assert_eq!(report(&tocsin, 0)["totals"]["pages"]["current"], 1);
    let totals = &report(&tocsin, HOUR)["totals"];
    assert_eq!((&totals["pages"], &totals["firings"]), (&pair(1, Value::Null), &pair(1, 1)));
}

#[test]
fn a_firing_that_is_accepted_long_after_its_end_was_forwarded() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    tocsin.run_until(at(HOUR + 60));
    let alert = tocsin.fire("Disk").alert;
    blip(&mut tocsin, "Disk", HOUR + 120);
    tocsin.run_until(at(HOUR + 900));
    let during = report(&tocsin, HOUR);
    assert_eq!(during["waiting"][0]["alertname"], "Disk");
    assert_eq!(during["notForwarded"], during["waiting"]);
    assert_eq!(during["givenUp"], json!([]));

    let outcomes = vec![(alert, Change::Firing, ChangeOutcome::Delivered)];
    let (engine, &mut now, _) = tocsin.parts();
    engine.note(now, Report::Forwarded { to: destination("am"), outcomes });
    tocsin.run_until(at(2 * HOUR));
    let report = report(&tocsin, HOUR);
    assert_eq!(json!([report["waiting"], report["notForwarded"]]), json!([[], []]));
}

#[test]
fn a_plain_sidecar_knows_firings_but_no_pages() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    blip(&mut tocsin, "Disk", HOUR + 60);
    tocsin.run_until(at(HOUR + 600));
    let Accepted { id, sequence, change, .. } = tocsin.fire("Disk");
    let outcomes = vec![ForwardOutcome { id, sequence, change, outcome: ChangeOutcome::Delivered }];
    tocsin.handle(Input::Outcomes { destination: destination("am"), outcomes, notifies: true });
    tocsin.run_until(at(2 * HOUR));
    // Confirmation that has never worked shows nothing either.
    let unread = report_with(&tocsin, HOUR, |request| request.confirms = true);
    assert_eq!(unread["totals"]["pages"], pair(Value::Null, Value::Null));
    assert_note(&unread, "could not tell");
    let report = report(&tocsin, HOUR);
    assert_eq!(report["totals"]["pages"], pair(Value::Null, Value::Null));
    assert_eq!(report["totals"]["notForwarded"], pair(1, 0));
    assert_eq!(report["totals"]["givenUp"], pair(1, 0));
    let flapping = json!([{ "labels": { "alertname": "Disk" }, "flaps": pair(1, 0) }]);
    assert_eq!(report["flapping"], flapping);
    assert_note(&report, "without --delivery.confirm");
}

pub(super) fn named_pagers(regex: &str) -> Pagers {
    Pagers::Followed(Regex::matcher(regex).unwrap())
}

pub(super) fn pagerduty(index: u32) -> IntegrationId {
    IntegrationId { receiver: "oncall".into(), kind: "pagerduty".into(), index }
}

/// Reports a log entry for each of two integrations, a second apart.
pub(super) fn log(
    tocsin: &mut Instance,
    second: u64,
    firing: &[&Arc<Alert>],
    resolved: &[&Arc<Alert>],
) {
    tocsin.run_until(at(second + 10));
    for index in 0..2 {
        tocsin.note(Report::NotifiedByAlertmanager(Box::new(UpstreamNotification {
            sends_resolved: true,
            url: destination("am").url,
            at: at(second + u64::from(index)),
            group_key: "{}:{}".into(),
            group_labels: LabelSet::default(),
            integration: pagerduty(index),
            firing: firing.iter().copied().cloned().collect(),
            resolved: resolved.iter().copied().cloned().collect(),
        })));
    }
}

pub(super) fn matchers(text: &str) -> Matchers {
    let mode = crate::model::MatcherMode::default();
    mode.parse_filters(text, &mut crate::model::RegexBudget::default()).unwrap()
}

#[test]
fn a_receiver_and_matchers_select_what_counts() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    let [disk, lag] = ["Disk", "Lag"].map(|name| tocsin.fire(name).alert);
    log(&mut tocsin, 60, &[&disk, &lag], &[]);
    log(&mut tocsin, 600, &[&disk], &[]);
    tocsin.run_until(at(HOUR));
    let counts = |receiver: &str, selector: &str| {
        let report = report_with(&tocsin, 0, |request| {
            request.scope.receiver = Some(receiver.to_owned());
            request.scope.matchers = matchers(selector);
        });
        ["pages", "firings"].map(|name| report["totals"][name]["current"].as_u64().unwrap_or(0))
    };
    assert_eq!(counts("oncall", "alertname=~\".+\""), [2, 2]);
    assert_eq!(counts("oncall", "alertname=Lag"), [1, 1]);
    assert_eq!(counts("chat", "alertname=Lag"), [0, 1]);
}

#[test]
fn confirmation_counts_the_pages_of_alertmanager() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    blip(&mut tocsin, "BeforeConfirmation", 60);
    tocsin.run_until(at(HOUR));
    let [disk, lag, down] = ["Disk", "Lag", "Down"].map(|name| tocsin.fire(name).alert);
    tocsin.run_until(at(HOUR + 460));
    let changed = vec![Confirmation::new(
        destination("am").url,
        ConfirmationSubject::Integration(pagerduty(0)),
        ConfirmationState::Overdue { accepted_at: at(HOUR), deadline: at(HOUR + 450) },
    )];
    tocsin.note(Report::Confirmations { alert: Arc::clone(&disk), changed });
    log(&mut tocsin, HOUR + 490, &[&disk, &lag], &[]);
    log(&mut tocsin, HOUR + 800, &[&disk], &[&lag]);
    log(&mut tocsin, HOUR + 1100, &[&down], &[&disk]);
    log(&mut tocsin, HOUR + 1400, &[&down], &[]);
    log(&mut tocsin, HOUR + 1700, &[], &[&down]);
    tocsin.run_until(at(2 * HOUR));
    let report = report_with(&tocsin, HOUR, |request| request.confirms = true);
    assert_eq!(report["totals"]["pages"], pair(4, Value::Null), "{report:#}");
    assert_eq!(report["alerts"][1], json!({ "name": "Down", "pages": pair(2, Value::Null) }));
    let problem = ["kind", "sender", "delaySeconds"].map(|field| &report["problems"][0][field]);
    assert_eq!(json!(problem), json!(["late", "alertmanager", 40]));
}

#[test]
fn a_lost_response_may_have_arrived_and_a_failed_resolve_is_no_lost_page() {
    let mut tocsin = Instance::new(BY_NAME);
    blip(&mut tocsin, "Delivered", 0);
    tocsin.replies.insert(("pager", 0), Reply::Lost);
    blip(&mut tocsin, "Lost", 600);
    tocsin.run_until(at(HOUR));
    let report = report(&tocsin, 0);
    assert_eq!(report["totals"]["undelivered"]["current"], 1, "{report:#}");
    let problem = ["alertname", "mayHaveArrived"].map(|field| &report["problems"][0][field]);
    assert_eq!(json!(problem), json!(["Lost", true]));
    assert_note(&report, "resolves failed");
}

#[test]
fn an_alert_that_timed_out_does_not_flap() {
    let mut tocsin = Instance::new(BY_NAME);
    for name in ["Resumed", "Restarted"] {
        tocsin.push(name, at(0), at(240));
    }
    tocsin.run_until(at(900));
    tocsin.push("Resumed", at(0), at(HOUR));
    tocsin.push("Restarted", at(900), at(HOUR));
    let totals = &report(&tocsin, 0)["totals"];
    assert_eq!([&totals["firings"]["current"], &totals["flaps"]["current"]], [3, 0]);
}

#[test]
fn lists_are_bounded() {
    let mut tocsin = Instance::new(BY_NAME);
    (0..12).for_each(|number| drop(tocsin.fire(&format!("Disk{number}"))));
    tocsin.run_until(at(60));
    let report = report(&tocsin, 0);
    assert_eq!(report["alerts"].as_array().unwrap().len(), 10);
    assert_eq!(report["more"]["alerts"], 2);
}

#[test]
fn time_to_acknowledge_counts_the_first_acknowledgement_of_a_firing() {
    let mut tocsin = Instance::new(BY_NAME);
    for name in ["A", "B", "C", "Ignored"] {
        tocsin.fire(name);
    }
    for (name, second) in [("A", 60), ("B", 120), ("C", 600), ("A", 900)] {
        tocsin.run_until(at(second));
        tocsin.acknowledge(name, Duration::from_mins(5));
    }
    tocsin.run_until(at(HOUR));
    let totals = &report(&tocsin, 0)["totals"];
    let fields = ["acknowledged", "medianSecondsToAcknowledge", "p90SecondsToAcknowledge"];
    assert_eq!(fields.map(|field| totals[field]["current"].clone()), [3, 120, 600]);
}

#[test]
fn an_alert_that_a_message_left_out_was_not_delivered() {
    let mut tocsin = Instance::new("route: {receiver: pager}");
    tocsin.replies.insert(("pager", 0), Reply::FirstAlertOnly);
    tocsin.fire("Cpu");
    tocsin.fire("Disk");
    tocsin.run_until(at(600));
    let report = report(&tocsin, 0);
    assert_eq!(report["alerts"], json!([{ "name": "Cpu", "pages": pair(1, Value::Null) }]));
    let problem = &report["problems"][0];
    assert_eq!([&problem["kind"], &problem["alertname"]], ["undelivered", "Disk"]);
}

#[test]
fn a_page_by_tocsin_and_one_by_alertmanager_are_two() {
    let mut tocsin = Instance::new("route: {receiver: oncall}");
    let alert = tocsin.fire("Disk").alert;
    log(&mut tocsin, 31, &[&alert], &[]);
    assert_eq!(report(&tocsin, 0)["totals"]["pages"]["current"], 2);
}

#[test]
fn a_page_that_alertmanager_missed_names_who_was_paged_instead() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    let (after, name) = (Some(Duration::from_mins(2)), Some("a".into()));
    let options = Options { fallback_after: after, fallback_name: name, ..Default::default() };
    let route = "route: {receiver: pager, routes: [{continue: true}, {receiver: quiet}]}";
    tocsin.reload_with(route, options);
    let alert = tocsin.fire("Disk").alert;
    tocsin.run_until(at(100));
    let state = ConfirmationState::Overdue { accepted_at: at(0), deadline: at(90) };
    let subject = ConfirmationSubject::Integration(pagerduty(0));
    let changed = vec![Confirmation::new(destination("am").url, subject, state)];
    tocsin.note(Report::Confirmations { alert, changed });
    tocsin.run_until(at(300));
    let report = report_with(&tocsin, 0, |request| request.confirms = true);
    assert_eq!(report["problems"][0]["pagedInstead"], json!(["pager", "quiet"]), "{report:#}");
}

/// A backup whose Alertmanager accepts nothing, so that it pages for `Disk` after 2m.
fn stranded() -> (Instance, Arc<Alert>) {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    let (after, name) = (Some(Duration::from_mins(2)), Some("a".into()));
    let options = Options { fallback_after: after, fallback_name: name, ..Default::default() };
    tocsin.reload_with(BY_NAME, options);
    let alert = tocsin.fire("Disk").alert;
    (tocsin, alert)
}

#[test]
fn the_backups_first_page_is_listed_and_its_repeats_are_not() {
    let (mut tocsin, _) = stranded();
    tocsin.run_until(at(5 * HOUR));
    let report = report(&tocsin, 0);
    assert!(report["totals"]["pages"]["current"].as_u64() > Some(1), "{report:#}");
    let pages = report["fallbackPages"].as_array().unwrap().iter();
    let rows = Vec::from_iter(pages.map(|page| [&page["receiver"], &page["alertname"]]));
    assert_eq!(json!(rows), json!([["pager", "Disk"]]));

    let mut standalone = Instance::new(BY_NAME);
    blip(&mut standalone, "Disk", 0);
    assert_eq!(self::report(&standalone, 0)["fallbackPages"], json!([]));
}

#[test]
fn only_named_pagers_and_the_backup_count_as_paging() {
    let (mut tocsin, alert) = stranded();
    log(&mut tocsin, 300, &[&alert], &[]);
    let of = |pagers| report_with(&tocsin, 0, |request| request.pagers = named_pagers(pagers));
    let (paged, chat) = (of("oncall/pagerduty"), of(".*/opsgenie"));
    for (report, pages) in [(&paged, 2), (&chat, 1)] {
        assert_eq!(report["totals"]["pages"]["current"], 2, "{report:#}");
        assert_eq!(report["paging"]["totals"]["pages"]["current"], pages, "{report:#}");
        assert_eq!(report["paging"]["alerts"][0]["pages"]["current"], pages, "{report:#}");
    }
    assert_eq!(chat["paging"]["receivers"][0]["name"], "pager");
    assert_eq!(report(&tocsin, 0)["paging"], Value::Null);
}

#[test]
fn a_local_notification_is_a_page_only_at_a_named_pager() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    tocsin.reload_with(BY_NAME, Options { local_name: Some("a".into()), ..Options::default() });
    let alert = tocsin.fire("Disk").alert;
    tocsin.run_until(at(100));
    let state = ConfirmationState::Overdue { accepted_at: at(0), deadline: at(90) };
    let subject = ConfirmationSubject::Integration(pagerduty(0));
    let changed = vec![Confirmation::new(destination("am").url, subject, state)];
    tocsin.note(Report::Confirmations { alert, changed });

    for (pagers, pages) in [("oncall/pagerduty", 0), ("pager/webhook", 1)] {
        let report = report_with(&tocsin, 0, |request| request.pagers = named_pagers(pagers));
        assert_eq!(report["totals"]["pages"]["current"], 1, "{report:#}");
        assert_eq!(report["paging"]["totals"]["pages"]["current"], pages, "{report:#}");
        assert_eq!(report["problems"][0]["pagedInstead"], json!([]), "{report:#}");
    }
}

#[test]
fn a_date_range_finds_every_firing_that_overlaps_it() {
    let mut tocsin = Instance::new(BY_NAME);
    blip(&mut tocsin, "Before", 0);
    tocsin.fire("Throughout");
    tocsin.run_until(at(400));
    blip(&mut tocsin, "Within", 400);
    tocsin.run_until(at(720));
    tocsin.resolve("Throughout", 60);
    blip(&mut tocsin, "After", 800);

    let history = tocsin.sources().history.unwrap();
    for (text, hours_from) in [("", None), ("e", Some(at(0))), ("h", None), ("h", Some(at(0)))] {
        let (since, until, text) = (Some(at(360)), Some(at(480)), text.to_owned());
        let search =
            Search { text, since, until, hours_from, with_firings: true, ..Search::default() };
        let entries = history.search(&search).unwrap().entries;
        let rows = Vec::from_iter(entries.iter().map(|it| (&*it.alertname, it.outcome.as_str())));
        if search.text == "e" {
            assert_eq!(rows, []);
            continue;
        }
        assert_eq!(rows, [("Within", "notified"), ("Throughout", "fired")]);
        assert!(entries[1].reason.starts_with("Ended after 11m."), "{entries:#?}");
        assert_eq!(entries[1].answer.as_ref().unwrap().name, "Notified");
    }
}

#[test]
fn outages_are_listed_and_that_of_a_removed_alertmanager_does_not_go_on() {
    let mut tocsin = Instance::with(None, Some(&["a", "bb"]));
    let refused = || Some("refused".to_owned());
    for (second, host, error) in
        [(10, "gone", refused()), (20, "a", refused()), (30, "bb", refused()), (200, "a", None)]
    {
        tocsin.run_until(at(second));
        tocsin.note(Report::Outage { url: destination(host).url, error, at: at(second) });
    }
    tocsin.run_until(at(400));
    let rows = |since| {
        let outages = report(&tocsin, since)["outages"].take();
        let row =
            |one: &Value| json!([one["alertmanager"], one["until"].is_string(), one["ongoing"]]);
        Value::from_iter(outages.as_array().unwrap().iter().map(row))
    };
    let ongoing = json!(["http://bb", false, true]);
    assert_eq!(rows(0), json!([ongoing, ["http://a", true, false], ["http://gone", false, false]]));
    assert_eq!(rows(300), json!([ongoing]));
}

#[test]
fn an_outage_is_one_row_across_its_replicas_and_retries() {
    let mut tocsin = Instance::with(None, Some(&["a", "bb", "ccc"]));
    let down = |second, host| (second, host, Some("refused".to_owned()));
    let up = |second, host| (second, host, None);
    let both = [down(10, "a"), down(12, "ccc"), down(15, "bb"), up(100, "a"), down(110, "a")];
    for (second, host, error) in
        both.into_iter().chain([up(200, "a"), up(220, "bb"), up(900, "ccc")])
    {
        tocsin.run_until(at(second));
        tocsin.note(Report::Outage { url: destination(host).url, error, at: at(second) });
    }

    let outages = report(&tocsin, 0)["outages"].take();
    let row = |one: &Value| json!([one["alertmanager"], one["others"], one["until"]]);
    let rows = Value::from_iter(outages.as_array().unwrap().iter().map(row));
    let [short, long] = [220, 900].map(|second| at(second).to_rfc3339_millis());
    assert_eq!(rows, json!([["http://ccc", null, long], ["http://a", ["http://bb"], short]]));
}

#[test]
fn a_misrouted_alert_has_no_integration() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    let alert = tocsin.fire("Disk").alert;
    tocsin.run_until(at(100));
    let state = ConfirmationState::Misrouted { accepted_at: at(0), deadline: at(90) };
    let subject = ConfirmationSubject::Pager;
    let changed = vec![Confirmation::new(destination("am").url, subject, state)];
    tocsin.note(Report::Confirmations { alert, changed });
    let report = report_with(&tocsin, 0, |request| request.confirms = true);
    let history = tocsin.sources().history.unwrap();
    let entry = history.search(&Search::default()).unwrap().entries.remove(0);
    let shown = history.notification_detail(entry.id).unwrap().unwrap().notifications.remove(0);
    assert_eq!(
        json!([report["problems"][0]["integration"], entry.integrations, shown.integration]),
        json!(["", [], ""])
    );
}

/// Fires an alert every 5h for a week in which Berlin's clocks go forward. Every other firing ends
/// within `group_wait`, and pages no one.
#[test]
fn history_and_report_are_right_over_a_week_in_each_zone() {
    let mut tocsin = Instance::new(BY_NAME);
    // 00:40 UTC on March 26, and 01:00 UTC on the 29th.
    let (start, change) = ((78 * 24 + 12) * HOUR + 2400, (81 * 24 + 13) * HOUR);
    let starts = Vec::from_iter((0..34).map(|index| start + index * 5 * HOUR));
    for pair in starts.chunks(2) {
        blip(&mut tocsin, "Disk", pair[0]);
        tocsin.run_until(at(pair[1]));
        tocsin.fire("Disk");
        tocsin.run_until(at(pair[1] + 10));
        tocsin.resolve("Disk", pair[1]);
    }
    tocsin.run_until(at(start + 7 * 24 * HOUR));

    for (name, offsets) in [("Europe/Berlin", [HOUR, 2 * HOUR]), ("Asia/Kolkata", [19_800; 2])] {
        let zone = Zone::named(Some(name));
        // The simulation starts at noon UTC.
        let local_hour = |second: &u64| {
            let local = second + 12 * HOUR + offsets[usize::from(*second >= change)];
            usize::try_from(local / HOUR % 24).unwrap()
        };

        let report = report_with(&tocsin, start, |request| request.zone = zone.clone());
        for hour in 0..24 {
            let pages = starts.iter().step_by(2).filter(|it| local_hour(it) == hour).count();
            assert_eq!(report["hours"][hour]["current"], pages, "{name} at {hour}");
        }

        let from = zone.start_of_hour(at(start));
        assert_eq!(zone.format(from, "%M:%S"), "00:00");
        let search = Search {
            text: "disk".to_owned(),
            outcome: Some("notified,fired".to_owned()),
            with_firings: true,
            hours_from: Some(from),
            ..Search::default()
        };
        let found = tocsin.sources().history.unwrap().search(&search).unwrap();
        let outcomes = Vec::from_iter(found.entries.iter().map(|it| it.outcome.as_str()));
        assert_eq!(outcomes, ["fired", "notified"].repeat(17));
        let bars = found.hours.keys().map(|hour| zone.hour(from + Duration::from_hours(*hour)));
        assert_eq!(Vec::from_iter(bars), Vec::from_iter(starts.iter().map(local_hour)), "{name}");
    }
}
