//! The verdicts of an instance that forwards to Alertmanagers.

use std::sync::Arc;
use std::time::Duration;

use super::instance::{
    Instance, Reply, assert_verdict, at, destination, labels, question, rendered, timeline,
};
use crate::api::v1::testing;
use crate::daemon::UpstreamStatus;
use crate::engine::{DeliveryInput, Input, Options, Pagers, Report};
use crate::history::Search;
use crate::model::{
    Accepted, Alert, AlertStatus, Change, ChangeOutcome, Destination, ForwardOutcome, LabelSet,
    MatchType, Silence, SilenceMatcher, Suppression, Timestamp,
};
use crate::views::explain::Question;

fn sidecar(hosts: &[&str]) -> Instance {
    Instance::with(None, Some(hosts))
}

fn report(tocsin: &mut Instance, host: &str, state: &Accepted, outcome: ChangeOutcome) {
    let outcomes = vec![ForwardOutcome {
        id: state.id,
        sequence: state.sequence,
        change: state.change,
        outcome,
    }];
    tocsin.handle(Input::Outcomes { destination: destination(host), outcomes, notifies: true });
}

fn disk_silence(starts_at: u64) -> Silence {
    let matchers = Vec::from_iter(question("Disk").matchers.iter().map(Into::into));
    Silence {
        id: "3f2c".into(),
        matcher_sets: vec![matchers].into(),
        starts_at: at(starts_at),
        ends_at: at(3600),
        created_by: "bob".into(),
        ..Silence::default()
    }
}

#[test]
fn an_unreachable_alertmanager_may_have_the_alert_from_prometheus() {
    let mut tocsin = sidecar(&["down", "picky"]);
    tocsin
        .forwarding_errors
        .insert(destination("down").url.to_string(), "connection refused".into());
    let state = tocsin.fire("Disk");
    report(&mut tocsin, "picky", &state, ChangeOutcome::Suppressed(Suppression::Relabel));
    let text =
        "down has not accepted the alert from tocsin: connection refused. If its sender also";
    assert_verdict(&tocsin.explain("Disk"), "unknown", 3, text);
    tocsin.run_until(at(9));
    tocsin.resolve("Disk", 0);
    assert_verdict(&tocsin.explain("Disk"), "unknown", 3, "If its sender also pushes");
}

/// For each firing that was not forwarded, newest first: whether the history lists it as waiting.
fn are_waiting(tocsin: &Instance) -> Vec<bool> {
    let sources = tocsin.sources();
    let pending = sources.live.pending_hashes();
    let search = Search { unforwarded_at: Some(tocsin.now), pending, ..Search::default() };
    let entries = sources.history.unwrap().search(&search).unwrap().entries;
    entries.iter().map(|entry| entry.why == "waiting").collect()
}

#[test]
fn an_event_waits_until_its_end_and_then_stays_lost() {
    for hosts in [&["down"][..], &[]] {
        let mut tocsin = Instance::without_late_delivery(None, hosts);
        tocsin.push("Export", at(0), at(20));
        assert_eq!(tocsin.explain("Export")["verdict"]["label"], "WAITING");
        assert_eq!(are_waiting(&tocsin), [true]);

        tocsin.run_until(at(200));
        assert_eq!(tocsin.explain("Export")["verdict"]["label"], "NOT FORWARDED");
        tocsin.fire("Export");
        assert_eq!(are_waiting(&tocsin), [true, false]);
    }
}

#[test]
fn a_longer_firing_still_waits_after_its_end() {
    let mut tocsin = sidecar(&["down"]);
    tocsin.push("Export", at(0), at(70));
    tocsin.run_until(at(200));
    let response = tocsin.explain("Export");
    assert_verdict(&response, "unknown", 3, "has ended, but tocsin will deliver it late");
    assert_eq!(response["verdict"]["label"], "WAITING");
}

/// A frozen Alertmanager pages for the timed-out request when it resumes, so the exit code is 3.
#[test]
fn a_firing_that_was_never_accepted_may_still_have_paged() {
    let mut tocsin = Instance::without_late_delivery(None, &["frozen"]);
    tocsin.fire("Export");
    tocsin.run_until(at(20));
    tocsin.resolve("Export", 0);
    assert_verdict(
        &tocsin.explain("Export"),
        "unknown",
        3,
        "No Alertmanager accepted the alert from tocsin.",
    );
}

/// Records that an Alertmanager has accepted the firing alert at this second.
fn accept(tocsin: &mut Instance, second: u64, host: &str, state: &Accepted) {
    tocsin.run_until(at(second));
    let outcomes = vec![(Arc::clone(&state.alert), Change::Firing, ChangeOutcome::Delivered)];
    tocsin.note(Report::Forwarded { to: destination(host), outcomes });
}

/// The acceptances in the timeline, oldest first.
fn acceptances(tocsin: &Instance) -> Vec<String> {
    let response = tocsin.explain("Disk");
    let sent = response["events"].as_array().unwrap().iter().filter(|it| it["kind"] == "sent");
    sent.rev().map(|it| format!("{}: {}", it["text"], it["detail"]).replace('"', "")).collect()
}

#[test]
fn many_replacements_of_an_alertmanager_share_one_line() {
    let mut tocsin = sidecar(&["am"]);
    let state = tocsin.fire("Disk");
    accept(&mut tocsin, 10, "am", &state);
    // The history reads only the newest 200.
    for pod in 1..=250 {
        accept(&mut tocsin, pod * 600, &format!("pod{pod}"), &state);
    }

    let lines = acceptances(&tocsin);
    let last = "Sent to pod250: Accepted; earlier resends not shown: 242";
    assert_eq!((lines.len(), &*lines[0], &*lines[8]), (9, "Sent to am: Accepted", last));
}

/// Pushes an alert without `endsAt`.
fn push_event(tocsin: &mut Instance) -> Accepted {
    let alert = Alert {
        labels: labels("Export"),
        annotations: LabelSet::default(),
        starts_at: at(0),
        ends_at: at(300),
        updated_at: at(0),
        generator_url: "".into(),
        timeout: true,
    };
    tocsin.handle(Input::Alerts { alerts: vec![alert], path: None }).remove(0)
}

/// The state of each line in the web UI's first row.
fn listed(tocsin: &Instance) -> Vec<String> {
    let sources = tocsin.sources();
    let list = testing::get(("groups", ""), &sources.live, &sources.history.unwrap(), Pagers::All);
    let lines = list["groups"][0]["notifications"].as_array().into_iter().flatten();
    lines.map(|line| line["state"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn an_event_is_listed_until_it_times_out_at_an_alertmanager() {
    // Hosts of the same length are replicas in one entry.
    let mut tocsin = sidecar(&["back", "down"]);
    let state = push_event(&mut tocsin);
    tocsin.run_until(at(3600));
    assert_eq!(listed(&tocsin), ["pending", "pending"]);

    report(&mut tocsin, "back", &state, ChangeOutcome::Delivered);
    tocsin.run_until(at(3890));
    assert!(listed(&tocsin).contains(&"sent".to_owned()));
    tocsin.run_until(at(3910));
    assert_eq!(listed(&tocsin), [""; 0]);
}

#[test]
fn an_event_that_waits_for_discovery_is_listed_until_it_resolves() {
    let mut tocsin = sidecar(&[]);
    tocsin.handle(Input::Destinations(vec![Destination { set: [0; 16], url: "".into() }]));
    push_event(&mut tocsin);
    tocsin.run_until(at(3600));
    assert_eq!(listed(&tocsin), ["failed", "pending"]);

    tocsin.resolve("Export", 0);
    assert_eq!(listed(&tocsin), [""; 0]);
}

#[test]
fn the_resolve_of_a_waiting_event_is_no_healthy_run() {
    let mut tocsin = sidecar(&["down"]);
    push_event(&mut tocsin);
    tocsin.run_until(at(3600));
    tocsin.push("Export", at(3540), at(3540));
    assert!(tocsin.explain("Export")["verdict"]["resolveOnly"].is_null());
}

#[test]
fn an_event_is_pending_past_its_timeout() {
    for is_restarted in [false, true] {
        let mut tocsin = sidecar(&["down"]);
        let state = push_event(&mut tocsin);
        if is_restarted {
            tocsin.restart(Duration::from_secs(10));
        }
        tocsin.run_until(at(400));
        let answer = tocsin.explain("Export");
        assert_verdict(&answer, "unknown", 3, "down has not accepted the alert from tocsin");
        assert_verdict(&answer, "unknown", 3, "keeps retrying");
        assert!(!answer["next"].to_string().contains("Drop"), "{answer:#}");
        assert_eq!(answer["verdict"]["label"], "WAITING");
        assert_eq!(are_waiting(&tocsin), [true]);
        report(&mut tocsin, "down", &state, ChangeOutcome::Delivered);
        assert!(!tocsin.explain("Export").to_string().contains("keeps retrying"));
    }
}

#[test]
fn a_rejection_and_an_empty_discovery_are_named() {
    let mut tocsin = sidecar(&["strict"]);
    let state = tocsin.fire("Disk");
    report(&mut tocsin, "strict", &state, ChangeOutcome::Rejected);
    tocsin.handle(Input::Rejected {
        destination: destination("strict"),
        id: state.id,
        reason: "400".into(),
    });
    assert_verdict(&tocsin.explain("Disk"), "unknown", 3, "strict rejected the alert: 400.");
    let mut tocsin = sidecar(&[]);
    tocsin.fire("Disk");
    assert_verdict(&tocsin.explain("Disk"), "unknown", 3, "No Alertmanager is discovered");
}

#[test]
fn an_alertmanager_is_credited_only_with_what_it_accepted() {
    let mut tocsin = sidecar(&["old"]);
    let state = tocsin.fire("Disk");
    report(&mut tocsin, "old", &state, ChangeOutcome::Delivered);
    tocsin.handle(Input::Destinations(vec![destination("new")]));
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "forwarded", 3, "http://old accepted the alert.");
    assert_eq!(response["events"][0]["detail"], "Accepted");
}

#[test]
fn a_local_decision_says_nothing_about_the_alertmanagers() {
    let mut tocsin = Instance::with(Some("route: {receiver: pager}"), Some(&["am"]));
    tocsin.silence("Disk", Duration::from_hours(1));
    let state = tocsin.fire("Disk");
    assert_verdict(&tocsin.explain("Disk"), "unknown", 3, "silenced by ana");
    report(&mut tocsin, "am", &state, ChangeOutcome::Delivered);
    assert_verdict(
        &tocsin.explain("Disk"),
        "forwarded",
        3,
        "accepted the alert. Local routes: The alert is silenced",
    );
    let other = tocsin.ask(&Question { receiver: Some("both"), ..question("Disk") });
    assert_verdict(&other, "forwarded", 3, "is routed to pager, not to both.");
}

/// Forwards to `am`, which is down, and routes each alert to this local receiver too.
fn with_local_route(receiver: &str) -> Instance {
    let routes = format!("route: {{receiver: {receiver}}}");
    let mut tocsin = Instance::without_late_delivery(Some(&routes), &["am"]);
    tocsin.forwarding_errors.insert(destination("am").url.to_string(), "refused".into());
    tocsin
}

#[test]
fn a_local_route_that_discards_an_alert_does_not_hide_its_forwarding() {
    let mut tocsin = with_local_route("void");
    tocsin.fire("Disk");
    let response = tocsin.explain("Disk");
    let text = "from tocsin: refused. Local routes: The receiver void has no integrations.";
    assert_verdict(&response, "unknown", 3, text);
    assert_eq!(response["verdict"]["label"], "WAITING");

    tocsin.run_until(at(20));
    tocsin.resolve("Disk", 0);
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "unknown", 3, "No Alertmanager accepted the alert from tocsin.");
    assert_eq!(response["verdict"]["label"], "NOT FORWARDED");
}

#[test]
fn a_local_notification_is_followed_by_what_became_of_forwarding() {
    let mut tocsin = with_local_route("pager");
    let state = tocsin.fire("Disk");
    let pending = "am has not accepted the alert from tocsin: refused.";
    assert_verdict(&tocsin.explain("Disk"), "unknown", 3, pending);

    tocsin.run_until(at(40));
    let response = tocsin.explain("Disk");
    assert_verdict(
        &response,
        "notified",
        0,
        &format!("{pending} Local routes: pager was notified"),
    );
    assert_eq!(response["verdict"]["text"].to_string().matches(pending).count(), 1);

    report(&mut tocsin, "am", &state, ChangeOutcome::Delivered);
    tocsin.acknowledge("Disk", Duration::from_hours(1));
    assert_verdict(
        &tocsin.explain("Disk"),
        "notified",
        0,
        "Forwarding: http://am accepted the alert",
    );
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, "but not Alertmanager");
}

#[test]
fn an_alert_that_ends_early_has_missed_both_paths() {
    let mut tocsin = with_local_route("pager");
    tocsin.fire("Blip");
    tocsin.run_until(at(9));
    tocsin.resolve("Blip", 0);
    let text = "accepted the alert from tocsin. Local routes: The alert ended within group_wait";
    assert_verdict(&tocsin.explain("Blip"), "unknown", 3, text);
}

#[test]
fn an_accepted_alert_that_is_too_short_for_a_local_route_is_forwarded() {
    let mut tocsin = with_local_route("pager");
    let state = tocsin.fire("Blip");
    report(&mut tocsin, "am", &state, ChangeOutcome::Delivered);
    tocsin.run_until(at(9));
    let state = tocsin.push("Blip", at(0), at(9));
    report(&mut tocsin, "am", &state, ChangeOutcome::Delivered);

    let text = "An Alertmanager accepted it. Forwarding: http://am accepted the alert. Local routes: \
                The alert ended within group_wait (30s), so pager was not notified.";
    assert_eq!(tocsin.explain("Blip")["verdict"]["text"], text);
}

#[test]
fn a_silence_upstream_decides_only_if_it_held_everywhere_from_the_start() {
    let explain = |hosts: &[&str], silenced_at: Option<u64>| {
        let mut tocsin = sidecar(hosts);
        tocsin.run_until(at(10));
        let source = tocsin.fire("Down").alert.fingerprint().to_string();
        let state = tocsin.fire("Disk");
        hosts.iter().for_each(|host| report(&mut tocsin, host, &state, ChangeOutcome::Delivered));
        let status = AlertStatus {
            inhibited_by: Some(vec![source]),
            muted_by: None,
            silenced_by: silenced_at.map(|_| vec!["3f2c".to_owned()]),
            state: "suppressed".to_owned(),
        };
        tocsin.run_until(at(20));
        let mut evidence = tocsin.evidence("Disk");
        let silences = Vec::from_iter(silenced_at.map(disk_silence));
        evidence.add_upstream_silences(vec![(destination("am").url, silences)]);
        let statuses =
            vec![UpstreamStatus { url: destination("am").url, status, receivers: vec![] }];
        evidence.statuses = statuses;
        rendered(&evidence)
    };
    assert_verdict(
        &explain(&["am"], Some(5)),
        "silenced",
        1,
        "silenced there by bob (silence 3f2c).",
    );
    assert_verdict(&explain(&["am"], Some(15)), "forwarded", 3, "At am it is now silenced by bob");
    assert_verdict(&explain(&["am", "dead"], Some(5)), "forwarded", 3, "and http://dead accepted");
    assert_verdict(&explain(&["am"], None), "forwarded", 3, "it is now inhibited by Down.");
}

#[test]
fn an_alertmanager_that_lacks_the_alert_or_its_resolve_is_named() {
    let mut tocsin = sidecar(&["up", "down"]);
    tocsin.forwarding_errors.insert(destination("down").url.to_string(), "refused".into());
    let state = tocsin.fire("Disk");
    report(&mut tocsin, "up", &state, ChangeOutcome::Delivered);
    let text = "down has not accepted the alert from tocsin: refused.";
    assert_verdict(&tocsin.explain("Disk"), "forwarded", 3, text);
    report(&mut tocsin, "down", &state, ChangeOutcome::Delivered);
    tocsin.run_until(at(9));
    let state = tocsin.push("Disk", at(0), at(9));
    report(&mut tocsin, "up", &state, ChangeOutcome::Delivered);
    let text = "down has not accepted the resolve from tocsin: refused.";
    assert_verdict(&tocsin.explain("Disk"), "forwarded", 3, text);
}

#[test]
fn a_silence_upstream_after_the_arrival_is_late_even_if_the_start_is_later() {
    let mut tocsin = sidecar(&["am"]);
    let state = tocsin.push("Disk", at(600), at(600));
    report(&mut tocsin, "am", &state, ChangeOutcome::Delivered);
    tocsin.run_until(at(90));
    let status = AlertStatus {
        inhibited_by: None,
        muted_by: None,
        silenced_by: Some(vec!["3f2c".to_owned()]),
        state: "suppressed".to_owned(),
    };
    let mut evidence = tocsin.evidence("Disk");
    evidence.add_upstream_silences(vec![(destination("am").url, vec![disk_silence(60)])]);
    let statuses = vec![UpstreamStatus { url: destination("am").url, status, receivers: vec![] }];
    evidence.statuses = statuses;
    assert_verdict(&rendered(&evidence), "forwarded", 3, "it is now silenced by bob");
}

#[test]
fn a_failure_of_the_backup_stays_in_the_verdict_after_an_alertmanager_accepts() {
    let mut tocsin = backup(&["am"]);
    tocsin.replies.insert(("pager", 0), Reply::BadRequest);
    let state = tocsin.fire("Disk");
    tocsin.run_until(at(200));
    report(&mut tocsin, "am", &state, ChangeOutcome::Delivered);

    let response = tocsin.explain("Disk");
    assert_verdict(&response, "forwarded", 3, "Backup: pager/webhook[0] failed");
    assert_eq!(response["routes"][0]["fallback"], true);
}

#[test]
fn the_backup_names_fallback_on() {
    let mut tocsin = sidecar(&["am"]);
    let options = Options {
        fallback_after: Some(Duration::from_mins(2)),
        fallback_name: Some("a".into()),
        fallback_on: vec![question("Broken").matchers.iter().map(Into::into).collect()],
        ..Options::default()
    };
    tocsin.reload_with("route: {receiver: pager}", options);
    tocsin.fire("Blip");
    tocsin.run_until(at(5));
    tocsin.resolve("Blip", 0);
    let response = tocsin.explain("Blip");
    assert_verdict(&response, "unknown", 3, "Backup: pager was not paged.");
    assert!(response["verdict"]["decidedBy"].is_null());

    tocsin.fire("Broken");
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    tocsin.resolve("Broken", 5);
    tocsin.resolve("Disk", 5);
    tocsin.run_until(at(900));
    let events = tocsin.explain("Disk")["events"].to_string();
    assert!(events.contains("as the backup; an alert matched --delivery.fallback-on"), "{events}");
}

fn backup(hosts: &[&str]) -> Instance {
    let mut tocsin = sidecar(hosts);
    let options = Options {
        fallback_after: Some(Duration::from_mins(2)),
        fallback_name: Some("a".into()),
        ..Options::default()
    };
    tocsin.reload_with("route: {receiver: pager}", options);
    tocsin
}

fn copy_silence(tocsin: &mut Instance, id: &str, matchers: &[(&str, MatchType, &str)]) {
    let matchers = matchers.iter().map(|&(name, kind, value)| SilenceMatcher {
        kind,
        name: name.into(),
        value: value.into(),
    });
    let silence = Box::new(Silence {
        id: id.into(),
        matcher_sets: vec![matchers.collect::<Vec<_>>()].into(),
        starts_at: tocsin.now,
        updated_at: tocsin.now,
        ends_at: at(3600),
        created_by: "bob".into(),
        ..Silence::default()
    });
    tocsin.handle(Input::Delivery(DeliveryInput::PeerSilence {
        silence,
        expires_at: Timestamp::MAX,
    }));
}

#[test]
fn an_alertmanager_whose_entry_drops_the_alert_is_not_blamed() {
    let mut tocsin = backup(&["prod", "staging"]);
    for (host, error) in [("prod", "refused"), ("staging", "is it a login?")] {
        tocsin.forwarding_errors.insert(destination(host).url.to_string(), error.into());
    }
    for name in ["Disk", "Blip"] {
        let state = tocsin.fire(name);
        report(&mut tocsin, "prod", &state, ChangeOutcome::Suppressed(Suppression::Relabel));
    }
    tocsin.run_until(at(121));
    tocsin.resolve("Blip", 0);
    for response in [tocsin.explain("Disk"), tocsin.explain("Blip")] {
        let text = response["verdict"]["text"].as_str().unwrap();
        assert!(text.contains("staging") && !text.contains("prod"), "{text}");
        assert!(text.contains("is it a login?") && !text.contains("?."), "{text}");
    }
}

#[test]
fn the_backup_records_a_mute_only_for_an_alert_that_it_would_page_for() {
    let mut tocsin = backup(&["am"]);
    let mutes = |tocsin: &Instance| {
        let found = tocsin.sources().history.unwrap().search(&Search::default()).unwrap();
        found.counts.get("silenced").copied()
    };
    copy_silence(&mut tocsin, "id", &[("alertname", MatchType::Equal, "Disk")]);
    tocsin.fire("Disk");
    tocsin.run_until(at(100));
    assert_eq!(mutes(&tocsin), None);
    tocsin.run_until(at(600));
    assert_eq!(mutes(&tocsin), Some(1), "no Alertmanager has accepted it");
}

#[test]
fn a_held_resolve_is_named() {
    let mut tocsin = backup(&["am"]);
    let alert = Alert {
        labels: labels("Disk"),
        annotations: labels("summary=full"),
        starts_at: at(0),
        ends_at: at(240),
        updated_at: at(0),
        generator_url: "http://prometheus:9090/graph".into(),
        timeout: false,
    };
    tocsin.handle(Input::Alerts { alerts: vec![alert], path: None });
    tocsin.run_until(at(900));
    let text = "tocsin holds back the resolve to pager";
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, text);
    tocsin.run_until(at(25 * 3600));
    assert!(!tocsin.explain("Disk").to_string().contains("holds back"));
}

#[test]
fn a_silence_that_cannot_be_applied_is_named() {
    let mut tocsin = Instance::new("route: {receiver: pager}");
    let matchers = [("alertname", MatchType::Equal, "Disk"), ("node", MatchType::Regex, "(")];
    copy_silence(&mut tocsin, "3f2c", &matchers);
    tocsin.fire("Disk");
    tocsin.fire("Load");
    tocsin.run_until(at(40));
    let text = "The silence 3f2c by bob may be meant for this alert. This silence does not apply: ";
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, text);
    assert!(!tocsin.explain("Load").to_string().contains("3f2c"));
}

#[test]
fn a_silence_upstream_is_not_certain_while_another_alertmanager_is_unreachable() {
    let mut tocsin = sidecar(&["am", "other"]);
    tocsin.forwarding_errors.insert(destination("other").url.to_string(), "refused".into());
    let state = tocsin.fire("Disk");
    report(&mut tocsin, "am", &state, ChangeOutcome::Delivered);
    let mut evidence = tocsin.evidence("Disk");
    evidence.add_upstream_silences(vec![(destination("am").url, vec![disk_silence(0)])]);
    let text = "other has not accepted the alert from tocsin: refused.";
    assert_verdict(&rendered(&evidence), "forwarded", 3, text);
}

#[test]
fn a_silence_upstream_still_decides_after_the_resolve() {
    let mut tocsin = sidecar(&["am"]);
    let state = tocsin.fire("Disk");
    report(&mut tocsin, "am", &state, ChangeOutcome::Delivered);
    tocsin.run_until(at(90));
    tocsin.resolve("Disk", 0);
    let explain = |silence| {
        let mut evidence = tocsin.evidence("Disk");
        evidence.add_upstream_silences(vec![(destination("am").url, vec![silence])]);
        rendered(&evidence)
    };
    assert_verdict(&explain(disk_silence(0)), "silenced", 1, "is silenced there by bob");
    assert_verdict(&explain(Silence { ends_at: at(60), ..disk_silence(0) }), "forwarded", 3, "");
}

#[test]
fn what_the_alertmanagers_report_is_passed_on() {
    let mut tocsin = sidecar(&["am", "other"]);
    let state = tocsin.fire("Disk");
    let statuses =
        [("am", Some(vec!["3f2c".to_owned()])), ("other", None)].map(|(host, silenced_by)| {
            report(&mut tocsin, host, &state, ChangeOutcome::Delivered);
            let status =
                AlertStatus { inhibited_by: None, muted_by: None, silenced_by, state: "".into() };
            UpstreamStatus {
                url: destination(host).url,
                status,
                receivers: vec!["null".to_owned()],
            }
        });
    let mut evidence = tocsin.evidence("Disk");
    evidence.statuses = statuses.into();
    assert_verdict(&rendered(&evidence), "forwarded", 3, "routes it to null.");
    assert_verdict(
        &rendered(&evidence),
        "forwarded",
        3,
        "At am it is now silenced (silence 3f2c).",
    );
}

#[test]
fn an_outage_stays_in_the_explanation_after_it_has_ended() {
    let mut tocsin = sidecar(&["am"]);
    let outage = |error: Option<&str>, second| Input::Outage {
        url: destination("am").url,
        error: error.map(String::from),
        at: at(second),
    };
    for pod in 0..30 {
        let url = destination(&format!("gone-{pod}")).url;
        tocsin.handle(Input::Outage { url, error: Some("no route".into()), at: at(0) });
    }
    tocsin.run_until(at(1));
    tocsin.handle(outage(Some("connection refused"), 1));
    tocsin.run_until(at(10));
    tocsin.fire("Disk");
    tocsin.restart(Duration::from_secs(5));
    tocsin.handle(outage(Some("timed out"), 15));
    tocsin.resolve("Disk", 10);
    tocsin.run_until(at(600));
    tocsin.handle(outage(None, 600));
    let response = tocsin.explain("Disk");
    assert!(response["events"].to_string().contains("connection refused"), "{response:#}");
    let lines = timeline(&response);
    let ends = [&lines[0], lines.last().unwrap()];
    assert_eq!(ends, ["12:00:01 Cannot forward to am", "12:10:00 Forwarding to am resumed"]);
    tocsin.run_until(at(700));
    tocsin.fire("Load");
    assert!(!tocsin.explain("Load").to_string().contains("refused"));
}

#[test]
fn an_acknowledgement_does_not_claim_to_stop_an_alertmanagers_repeats() {
    let mut tocsin = backup(&["am"]);
    tocsin.fire("Disk");
    tocsin.run_until(at(200));
    tocsin.acknowledge("Disk", Duration::from_hours(1));
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, "but not Alertmanager");
}
