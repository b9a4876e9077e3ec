//! The verdicts with `--delivery.confirm`.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::instance::{Instance, assert_verdict, at, destination, question, rendered, timeline};
use crate::confirm::{ConfirmSettings, Confirmer};
use crate::engine::{
    DeliveryInput, EntryDefinition, Input, Options, Report, VirtualRun as _, alert_hash,
};
use crate::history::{Logs, Search};
use crate::model::{
    Accepted, Alert, AtBackup, BackupCause, ChangeOutcome, Confirmation,
    ConfirmationState as State, ConfirmationSubject as Subject, FiringFacts, ForwardOutcome,
    IntegrationId, LabelSet, LogEntry, LogKey, NameValidation, NotifiedBy, Obstacle, PageEvidence,
    PageStage, PagerFacts, Silence, Timestamp, UpstreamMute, UpstreamNotification,
};
use crate::views::explain::{Question, Sources, gather};

fn integration(receiver: &str) -> IntegrationId {
    IntegrationId { receiver: receiver.into(), kind: "pagerduty".into(), index: 0 }
}

pub(super) fn of(receiver: &str, state: State) -> Confirmation {
    let subject = match state {
        State::NoIntegrations => Subject::Receiver(receiver.into()),
        State::Unknown(_) => Subject::Alert,
        State::Misrouted { .. } => Subject::Pager,
        _ => Subject::Integration(integration(receiver)),
    };
    Confirmation::new(destination("am").url, subject, state)
}

pub(super) fn waiting() -> State {
    State::Waiting { accepted_at: at(0), deadline: at(450) }
}

pub(super) fn overdue() -> State {
    State::Overdue { accepted_at: at(0), deadline: at(450) }
}

/// Fires an alert that the Alertmanager accepts.
pub(super) fn forward(tocsin: &mut Instance, name: &str) -> Arc<Alert> {
    let Accepted { id, sequence, change, alert, .. } = tocsin.fire(name);
    let outcomes = vec![ForwardOutcome { id, sequence, change, outcome: ChangeOutcome::Delivered }];
    tocsin.handle(Input::Outcomes { destination: destination("am"), outcomes, notifies: true });
    alert
}

pub(super) fn sidecar() -> (Instance, Arc<Alert>) {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    let alert = forward(&mut tocsin, "Disk");
    (tocsin, alert)
}

pub(super) fn set(tocsin: &mut Instance, alert: &Arc<Alert>, receiver: &str, state: State) {
    let changed = vec![of(receiver, state)];
    tocsin.note(Report::Confirmations { alert: Arc::clone(alert), changed });
}

pub(super) fn notify(tocsin: &mut Instance, alert: &Arc<Alert>, receiver: &str, second: u64) {
    tocsin.note(Report::NotifiedByAlertmanager(Box::new(UpstreamNotification {
        sends_resolved: true,
        url: destination("am").url,
        at: at(second),
        group_key: "{}:{}".into(),
        group_labels: LabelSet::default(),
        integration: integration(receiver),
        firing: vec![Arc::clone(alert)],
        resolved: Vec::new(),
    })));
    set(tocsin, alert, receiver, State::Confirmed { at: at(second) });
}

pub(super) fn explain_with(tocsin: &Instance, states: Vec<Confirmation>) -> Value {
    let mut evidence = tocsin.evidence("Disk");
    evidence.logs = Some(Logs::new(&evidence.past.upstream, &states, None));
    rendered(&evidence)
}

#[test]
fn an_alert_waits_becomes_overdue_and_is_confirmed() {
    let (mut tocsin, alert) = sidecar();
    assert_verdict(
        &explain_with(&tocsin, Vec::new()),
        "forwarded",
        3,
        "No notification by an Alertmanager",
    );
    tocsin.run_until(at(10));
    set(&mut tocsin, &alert, "oncall", waiting());
    let text = "The log shows no notification to oncall (pagerduty).";
    assert_verdict(&tocsin.explain("Disk"), "pending", 3, text);
    assert_eq!(tocsin.explain("Disk")["next"][0]["at"], at(450).to_rfc3339_millis());
    tocsin.run_until(at(490));
    set(&mut tocsin, &alert, "oncall", overdue());
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "overdue", 1, "to oncall (pagerduty). It is overdue.");
    assert_eq!(response["verdict"]["label"], "OVERDUE");
    let expected = json!([{
        "alertmanager": "http://am/api/v2/alerts", "receiver": "oncall", "integration": "pagerduty[0]",
        "state": "overdue", "acceptedAt": "2026-01-06T12:00:00.000Z", "deadline": "2026-01-06T12:07:30.000Z",
    }]);
    assert_eq!(response["confirmations"], expected);

    tocsin.run_until(at(610));
    notify(&mut tocsin, &alert, "oncall", 601);
    tocsin.resolve("Disk", 0);
    let response = tocsin.explain("Disk");
    assert_verdict(
        &response,
        "notified",
        0,
        "Alertmanager notified oncall (pagerduty) at 12:10:01 UTC.",
    );
    assert!(!response["verdict"].to_string().contains("not notified"), "{response:#}");
    assert_eq!(
        timeline(&response)[3..5],
        ["12:08:10 Overdue at am", "12:10:01 Alertmanager notified oncall"]
    );
    assert_eq!(tocsin.explain_at("Disk", 500), response);
}

#[test]
fn failed_requests_are_named_and_recorded() {
    let (mut tocsin, alert) = sidecar();
    tocsin.run_until(at(490));
    set(&mut tocsin, &alert, "oncall", overdue());
    assert!(!tocsin.explain("Disk").to_string().contains("requests"));
    let changed = vec![Confirmation { requests_failed: true, ..of("oncall", overdue()) }];
    tocsin.note(Report::Confirmations { alert, changed });
    tocsin.resolve("Disk", 0);
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "overdue", 1, "stderr has its failed pagerduty requests");
    assert_eq!(response["confirmations"][0]["requestsFailed"], true);
}

#[test]
fn each_current_state_has_its_verdict() {
    let (mut tocsin, _) = sidecar();
    let source = tocsin.fire("Down").alert.fingerprint().to_string();
    let excluded = State::Excluded { accepted_at: at(0), deadline: at(450) };
    for (state, kind, exit_code, text) in [
        (
            State::Muted(UpstreamMute::Silence("3f2c".into())),
            "silenced",
            1,
            "For oncall (pagerduty), the alert is silenced (silence 3f2c)",
        ),
        (
            State::Muted(UpstreamMute::Inhibition(source.into())),
            "inhibited",
            1,
            "inhibited by Down",
        ),
        (State::Muted(UpstreamMute::Time("nights".into())), "muted", 1, "the time interval nights"),
        (State::NoIntegrations, "nobody", 1, "leads to oncall, without integrations."),
        (State::Unknown("clustering is off".into()), "unknown", 3, "anyone: clustering is off."),
        (
            State::Overdue { accepted_at: Timestamp::ZERO, deadline: at(450) },
            "overdue",
            1,
            "It is overdue.",
        ),
        (excluded, "overdue", 1, "not one of --delivery.pagers"),
    ] {
        assert_verdict(&explain_with(&tocsin, vec![of("oncall", state)]), kind, exit_code, text);
    }
}

#[test]
fn one_overdue_receiver_makes_the_verdict_partial() {
    let (mut tocsin, alert) = sidecar();
    tocsin.run_until(at(490));
    notify(&mut tocsin, &alert, "chat", 30);
    set(&mut tocsin, &alert, "oncall", overdue());
    assert_verdict(
        &tocsin.explain("Disk"),
        "partial",
        0,
        "oncall (pagerduty). It is overdue. Alertmanager notified chat",
    );
    let ask = |name| tocsin.ask(&Question { receiver: Some(name), ..question("Disk") });
    assert_verdict(&ask("oncall"), "overdue", 1, "oncall");
    assert_verdict(&ask("chat"), "notified", 0, "chat");
}

#[test]
fn a_misrouted_alert_is_not_notified_until_it_reaches_a_pager() {
    let (mut tocsin, alert) = sidecar();
    tocsin.run_until(at(490));
    notify(&mut tocsin, &alert, "chat", 30);
    set(&mut tocsin, &alert, "", State::Misrouted { accepted_at: at(0), deadline: at(450) });
    assert_verdict(
        &tocsin.explain("Disk"),
        "misrouted",
        1,
        "No route leads this must-page alert to a pager.",
    );
    tocsin.run_until(at(600));
    notify(&mut tocsin, &alert, "oncall", 590);
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, "notified oncall");
}

#[test]
fn a_short_firing_is_never_confirmed_and_inherits_nothing() {
    let (mut tocsin, alert) = sidecar();
    tocsin.run_until(at(10));
    set(&mut tocsin, &alert, "oncall", waiting());
    tocsin.run_until(at(20));
    tocsin.resolve("Disk", 0);
    let text = "The log shows no notification to oncall";
    assert_verdict(&tocsin.explain("Disk"), "forwarded", 3, text);
    assert_eq!(tocsin.explain("Disk")["verdict"]["label"], "NO PAGE SEEN");

    tocsin.run_until(at(40));
    let alert = forward(&mut tocsin, "Disk");
    assert_verdict(&explain_with(&tocsin, Vec::new()), "forwarded", 3, "No notification by an");
    notify(&mut tocsin, &alert, "oncall", 15);
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, "at 12:00:15 UTC.");
}

#[test]
fn an_unconfirmed_match_comes_before_a_newer_one() {
    let (mut tocsin, _) = sidecar();
    let (am, (engine, ..)) = (destination("am"), tocsin.parts());
    engine.track_acceptances(&[EntryDefinition::new(am.set, &[], NameValidation::Utf8)]);
    let settings =
        ConfirmSettings { fallback_after: Duration::from_mins(2), flags: Default::default() };
    let mut confirmer = Confirmer::new(settings, at(0));
    confirmer.begin(at(0), engine.forwarded(at(0)));
    confirmer.read(&am, Err("clustering is off".into()));
    confirmer.apply_logs_and_ask();
    confirmer.decide();
    tocsin.run_until(at(10));
    forward(&mut tocsin, "Disk node=new");
    assert_eq!(tocsin.evidence("Disk").labels().get("node"), Some("new"));
    let sources = Sources { confirmations: Some(confirmer.states()), ..tocsin.sources() };
    assert_eq!(gather(&sources.into(), &question("Disk")).unwrap().labels().get("node"), None);
}

#[test]
fn a_shadow_shows_both_sides() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    tocsin.reload_with("route: {receiver: pager}", Options { shadow: true, ..Options::default() });
    tocsin.silence("Quiet", Duration::from_hours(1));
    let [both, quiet, lost, other] =
        ["Both", "Quiet", "Lost", "Other"].map(|name| forward(&mut tocsin, name));
    tocsin.run_until(at(20));
    notify(&mut tocsin, &both, "pager", 10);
    assert_verdict(&tocsin.explain("Both"), "notified", 0, "pager is waiting for group_wait");
    tocsin.run_until(at(490));
    notify(&mut tocsin, &quiet, "pager", 30);
    notify(&mut tocsin, &other, "chat", 30);
    set(&mut tocsin, &lost, "pager", overdue());
    let agreed = "Local routes: pager would have been notified after 30s";
    assert_verdict(&tocsin.explain("Both"), "notified", 0, agreed);
    assert_verdict(&tocsin.explain("Lost"), "overdue", 1, agreed);
    let text = "UTC. Local routes: The alert is silenced by ana";
    assert_verdict(&tocsin.explain("Quiet"), "differs", 0, text);
    let text = "chat (pagerduty) at 12:00:30 UTC. Local routes: pager would have been notified";
    assert_verdict(&tocsin.explain("Other"), "differs", 0, text);
}

#[test]
fn a_clustered_shadow_does_not_take_a_peers_notification_for_its_own() {
    let mut tocsin = Instance::with(None, None);
    tocsin.has_peers = true;
    let config = "route: {receiver: pager}\n\
        inhibit_rules: [{source_matchers: [alertname=Down], target_matchers: [alertname=Disk]}]";
    tocsin.reload_with(config, Options { shadow: true, ..Options::default() });
    let firing = ["Down", "Disk"].map(|name| alert_hash(&tocsin.fire(name).alert.labels));
    tocsin.run_until(at(20));
    let integration = IntegrationId { kind: "webhook".into(), ..integration("pager") };
    let mut firing = firing.to_vec();
    firing.sort_unstable();
    let entry = LogEntry {
        timestamp: at(20),
        expires_at: at(7200),
        firing: firing.into(),
        resolved: Arc::default(),
        receiver_data: None,
        by: NotifiedBy::Peer,
        peer: None,
    };
    let key = LogKey { group_key: "{}:{}".into(), integration };
    tocsin.handle(Input::Delivery(DeliveryInput::PeerEntry { key, entry }));
    tocsin.run_until(at(60));
    let text = "The alert is now inhibited by Down.";
    assert_verdict(&tocsin.explain("Disk"), "differs", 0, text);
    assert_eq!(tocsin.explain("Down")["verdict"]["kind"], "notified");
}

#[test]
fn an_alert_that_was_overdue_before_a_restart_has_no_times() {
    let (mut tocsin, alert) = sidecar();
    tocsin.run_until(at(10));
    let (accepted_at, deadline) = Default::default();
    set(&mut tocsin, &alert, "oncall", State::Overdue { accepted_at, deadline });
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "overdue", 1, "It is overdue.");
    assert!(timeline(&response).contains(&"12:00:10 Still overdue at am".to_owned()));
}

#[test]
fn an_inhibitor_keeps_its_name_after_it_has_resolved() {
    let (mut tocsin, alert) = sidecar();
    let source = forward(&mut tocsin, "NodeDown").fingerprint().to_string();
    set(&mut tocsin, &alert, "oncall", State::Muted(UpstreamMute::Inhibition(source.into())));
    tocsin.run_until(at(60));
    ["NodeDown", "Disk"].into_iter().for_each(|name| tocsin.resolve(name, 0));
    assert_verdict(&tocsin.explain("Disk"), "inhibited", 1, "inhibited by NodeDown");
}

/// Logs a notification of `[firing, resolved]` alerts to `pager`.
fn log(tocsin: &mut Instance, second: u64, alerts: [&[&Arc<Alert>]; 2], sends_resolved: bool) {
    tocsin.run_until(at(second));
    let [firing, resolved] = alerts.map(|alerts| alerts.iter().copied().cloned().collect());
    tocsin.note(Report::NotifiedByAlertmanager(Box::new(UpstreamNotification {
        url: destination("am").url,
        at: at(second),
        group_key: "{}:{}".into(),
        group_labels: LabelSet::default(),
        integration: integration("pager"),
        firing,
        resolved,
        sends_resolved,
    })));
}

#[test]
fn a_logged_resolve_was_sent_only_with_send_resolved() {
    for is_sent in [true, false] {
        let (mut tocsin, disk) = sidecar();
        log(&mut tocsin, 30, [&[&disk], &[]], is_sent);
        tocsin.resolve("Disk", 0);
        log(&mut tocsin, 330, [&[], &[&disk]], is_sent);
        let lines = timeline(&tocsin.explain("Disk")).join("\n");
        assert_eq!(lines.contains("notified pager of the resolve"), is_sent, "{lines}");
    }
}

#[test]
fn a_search_tells_an_unconfirmed_alert_from_none_and_accepts_several_outcomes() {
    let (mut tocsin, alert) = sidecar();
    let search = |tocsin: &Instance, outcome: Option<&str>| {
        let search = Search { outcome: outcome.map(String::from), ..Search::default() };
        let found = tocsin.sources().history.unwrap().search(&search).unwrap();
        (found.entries.len(), found.counts.len(), found.is_unconfirmed)
    };
    assert_eq!(search(&tocsin, None), (0, 0, false));
    set(&mut tocsin, &alert, "oncall", waiting());
    assert_eq!(search(&tocsin, None), (0, 0, true));
    notify(&mut tocsin, &alert, "oncall", 0);
    assert_eq!(search(&tocsin, Some("notified")), (0, 1, false));
    assert_eq!(search(&tocsin, Some("notified,alertmanager_notified")), (1, 1, false));
}

#[test]
fn a_muted_pager_comes_before_a_message_to_chat() {
    let (mut tocsin, alert) = sidecar();
    tocsin.run_until(at(60));
    notify(&mut tocsin, &alert, "chat", 30);
    set(&mut tocsin, &alert, "oncall", State::Muted(UpstreamMute::Time("nights".into())));
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "notified", 0, "nights. Alertmanager notified chat");
    assert_eq!(response["verdict"]["label"], "PARTIAL");
}

#[test]
fn a_storm_that_arrived_in_two_pushes_is_one_missed_page() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    let alerts = ["Disk node=a", "Disk node=b"].map(|name| forward(&mut tocsin, name));
    tocsin.run_until(at(490));
    for (second, alert) in (0..).zip(&alerts) {
        let state = State::Overdue { accepted_at: at(second), deadline: at(second + 450) };
        let changed = vec![of("oncall", state)];
        tocsin.engine.note(tocsin.now, Report::Confirmations { alert: Arc::clone(alert), changed });
    }
    tocsin.run_until(at(500));
    let found = tocsin.sources().history.unwrap().search(&Search::default()).unwrap();
    assert_eq!(Vec::from_iter(found.entries.iter().map(|entry| entry.count)), [2]);
}

#[test]
fn a_firing_between_two_reads_has_no_page_seen() {
    let (mut tocsin, _) = sidecar();
    tocsin.run_until(at(5));
    tocsin.resolve("Disk", 0);
    let response = explain_with(&tocsin, Vec::new());
    assert_verdict(&response, "forwarded", 3, "No notification by an Alertmanager");
    assert_eq!(response["verdict"]["label"], "NO PAGE SEEN");
}

#[test]
fn a_downtime_is_blamed_on_neither_the_rule_engine_nor_its_clock() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    tocsin.push("Disk", at(0), at(240));
    tocsin.run_until(at(10));
    tocsin.restart(Duration::from_secs(400));
    tocsin.push("Blip", at(20), at(60));
    tocsin.run_until(at(2000));
    let blip = tocsin.explain("Blip");
    assert_verdict(&blip, "unknown", 3, "tocsin stopped at");
    assert!(!blip.to_string().contains("clock"), "{blip:#}");
    let disk = tocsin.explain("Disk");
    assert!(!disk["events"].to_string().contains("did not resend"), "{disk:#}");
}

fn facts_at_oncall(stage: PageStage, evidence: PageEvidence) -> FiringFacts {
    let pager = Subject::Integration(integration("oncall"));
    let at =
        PagerFacts { stage, evidence, ..PagerFacts::new(pager, Duration::ZERO, Duration::ZERO) };
    FiringFacts { pagers: vec![at], ..FiringFacts::default() }
}

#[test]
fn the_backups_page_says_that_the_pager_probably_got_the_alert() {
    let facts = facts_at_oncall(PageStage::Flushed, PageEvidence::Success);
    assert_eq!(
        facts.reason_on_page(&BackupCause::Outage { since: None }),
        "Alertmanager is down or unreachable. oncall (pagerduty) probably got it"
    );
}

#[test]
fn a_silence_at_a_pager_has_its_author_and_its_comment() {
    let (mut tocsin, alert) = sidecar();
    let mute = UpstreamMute::Silence("3f2c".into());
    set(&mut tocsin, &alert, "oncall", State::Muted(mute.clone()));
    let mut evidence = tocsin.evidence("Disk");
    evidence.firing.facts =
        Some(facts_at_oncall(PageStage::Muted(mute), PageEvidence::NotSent).into());
    let (created_by, comment) = ("ana".to_owned(), "disk swap".to_owned());
    let silence = Silence { id: "3f2c".into(), created_by, comment, ..Silence::default() };
    evidence.silences.push((None, silence.into()));
    assert_verdict(&rendered(&evidence), "silenced", 1, "by ana (silence 3f2c: disk swap).");
}

#[test]
fn a_pager_that_waits_beside_a_notified_chat_is_partial() {
    let (mut tocsin, alert) = sidecar();
    tocsin.run_until(at(60));
    notify(&mut tocsin, &alert, "chat", 30);
    set(&mut tocsin, &alert, "oncall", waiting());
    let mut evidence = tocsin.evidence("Disk");
    assert_eq!(rendered(&evidence)["verdict"]["label"], "NOTIFIED");

    evidence.firing.facts = Some(facts_at_oncall(PageStage::Flushed, PageEvidence::NotSent).into());
    let verdict = rendered(&evidence)["verdict"].take();
    assert_eq!([&verdict["label"], &verdict["answer"]["name"]], ["PARTIAL", "Waiting"]);
}

#[test]
fn a_page_is_late_only_from_the_end_of_its_last_mute() {
    for (is_silenced, name) in [(true, "Paged"), (false, "Paged 6m late")] {
        let (mut tocsin, alert) = sidecar();
        let silenced = State::Muted(UpstreamMute::Silence("3f2c".into()));
        set(&mut tocsin, &alert, "oncall", if is_silenced { silenced } else { waiting() });
        tocsin.run_until(at(360));
        set(&mut tocsin, &alert, "oncall", waiting());
        tocsin.run_until(at(370));
        notify(&mut tocsin, &alert, "oncall", 370);

        let mut facts = facts_at_oncall(PageStage::Flushed, PageEvidence::Logged);
        facts.pagers[0].obstacle = Some(Obstacle::Outage);
        let mut evidence = tocsin.evidence("Disk");
        evidence.firing.facts = Some(facts.into());
        assert_eq!(rendered(&evidence)["verdict"]["answer"]["name"], name);
    }
}

#[test]
fn the_facts_decide_whether_an_overdue_alert_may_have_arrived() {
    let (mut tocsin, alert) = sidecar();
    let changed = vec![Confirmation { by_counters: true, ..of("oncall", overdue()) }];
    tocsin.note(Report::Confirmations { alert, changed });
    let mut evidence = tocsin.evidence("Disk");
    for is_certain in [true, false] {
        let stage = PageStage::Overdue { is_certain, has_failures: true };
        evidence.firing.facts = Some(facts_at_oncall(stage, PageEvidence::NotSent).into());
        let verdict = rendered(&evidence)["verdict"].take();
        assert_eq!((&verdict["kind"], &verdict["known"]), (&json!("overdue"), &json!(is_certain)));
    }
}

#[test]
fn a_question_about_a_pager_gets_the_outcome_there() {
    let stage = PageStage::Overdue { is_certain: true, has_failures: false };
    let mut facts = facts_at_oncall(stage, PageEvidence::NotSent);
    facts.pagers[0].obstacle = Some(Obstacle::Deadline);
    let (pager, evidence) = (Subject::Integration(integration("db")), PageEvidence::Logged);
    facts.pagers.push(PagerFacts { pager, evidence, ..facts.pagers[0].clone() });
    let paged = AtBackup::Paged(vec!["sms".into()], BackupCause::NotAccepted);
    let mut evidence = sidecar().0.evidence("Disk");
    for (backup, expected) in [
        (AtBackup::Absent, json!(["missed", "paged", null, null])),
        (paged, json!(["backup_paged", "paged", "backup_paged", null])),
    ] {
        evidence.firing.facts = Some(FiringFacts { backup, ..facts.clone() }.into());
        let outcomes = ["oncall", "db", "sms", "chat"].map(|name| {
            evidence.receiver = Some(name.to_owned());
            rendered(&evidence)["verdict"]["pageOutcome"].take()
        });
        assert_eq!(json!(outcomes), expected);
    }
}
