use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use super::context::FlushContext;
use super::dedup::{DedupResult, dedup};
use super::driver::BEFORE_WAIT;
use super::set_notifies::set_notifies;
use super::settle::settle;
use super::wait::peer_wait;
use crate::engine::cluster::Cluster;
use crate::engine::counts::PipelineCounts;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::dispatcher::Dispatcher;
use crate::engine::dispatch::flush::{Flush, IntegrationRun};
use crate::engine::dispatch::nflog::{Nflog, alert_hash};
use crate::engine::dispatch::outbox::Outbox;
use crate::engine::dispatch::receipts::Receipts;
use crate::engine::mute::inhibit::Inhibitor;
use crate::engine::mute::silence::Silences;
use crate::engine::routing::definition::{
    InhibitRuleDefinition, Integration, MatcherDefinition, Options, PlanDefinition, Receiver,
    RouteDefinition,
};
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::plan::Plan;
use crate::model::{
    Alert, AlertId, Balance, LabelSet, LogEntry, MatchType, NamedTimeInterval, NotificationReason,
    NotifiedBy, ReceiverValue, Silence, SilenceMatcher, TimeInterval, TimeRange, Timestamp,
};

const NOW: Timestamp = Timestamp::from_unix(1_767_700_800, 0);

/// The reason to flush alerts after a notification `minutes_ago`. A name that starts with `-` is
/// resolved, and `repeat_interval` is 1h.
fn reason(
    logged: &[&str],
    flushed: &[&str],
    send_resolved: bool,
    minutes_ago: u64,
) -> NotificationReason {
    let mut reason = NotificationReason::None;
    with_context(|context| {
        let (firing, resolved) = batch(context.plan, logged).hashes(0);
        let entry = (!logged.is_empty()).then(|| LogEntry {
            timestamp: NOW - Duration::from_mins(minutes_ago),
            expires_at: NOW,
            firing: firing.into(),
            resolved: resolved.into(),
            receiver_data: None,
            by: NotifiedBy::Us,
            peer: None,
        });
        let mut batch = batch(context.plan, flushed);
        Arc::make_mut(&mut batch.options).repeat_interval = Duration::from_hours(1);
        let run = IntegrationRun::new(&context.group.receiver.integrations[0].0, send_resolved, 0);
        if let DedupResult::Notify(found) =
            dedup(&run, &Receipts::new(0, send_resolved, entry), &batch, context)
        {
            reason = found;
        }
    });
    reason
}

/// Reads one alert per letter: firing in upper case, resolved in lower case.
fn names(alerts: &str) -> Vec<&'static str> {
    let name = |letter| ["a", "b", "c", "-a", "-b", "-c"]["ABCabc".find(letter).unwrap()];
    alerts.chars().map(name).collect()
}

#[test]
fn dedup_compares_with_what_was_notified() {
    const NONE: NotificationReason = NotificationReason::None;
    const FIRST: NotificationReason = NotificationReason::FirstNotification;
    const ADDED: NotificationReason = NotificationReason::NewAlertsAdded;
    const SOME: NotificationReason = NotificationReason::SomeAlertsResolved;
    const ALL: NotificationReason = NotificationReason::AllAlertsResolved;
    const REPEAT: NotificationReason = NotificationReason::RepeatIntervalElapsed;
    // `send_resolved`, and the entry's age in minutes. `repeat_interval` is 1h.
    let columns = [(true, 60), (true, 61), (false, 60), (false, 61)];
    // The logged alerts, the flushed alerts, and the reason for each column.
    let observed_in_alertmanager_0_33 = [
        ("", "A", [FIRST; 4]),
        ("", "a", [NONE; 4]),
        ("A", "A", [NONE, REPEAT, NONE, REPEAT]),
        ("A", "AB", [ADDED; 4]),
        ("A", "Ab", [SOME, SOME, NONE, REPEAT]),
        ("AB", "Ab", [SOME, SOME, NONE, REPEAT]),
        ("AB", "aBC", [ADDED; 4]),
        // Without `send_resolved`, this only clears the entry.
        ("AB", "ab", [ALL; 4]),
    ];
    let others = [
        ("a", "A", [FIRST; 4]),
        ("a", "b", [NONE; 4]),
        ("AB", "A", [NONE, REPEAT, NONE, REPEAT]),
        ("Ab", "Ab", [NONE, REPEAT, NONE, REPEAT]),
    ];
    for (logged, flushed, reasons) in observed_in_alertmanager_0_33.into_iter().chain(others) {
        let found = columns.map(|(send_resolved, age)| {
            reason(&names(logged), &names(flushed), send_resolved, age)
        });
        assert_eq!(found, reasons, "{logged:?}, then {flushed:?}");
    }
}

#[test]
fn large_lists_are_compared_as_sets() {
    let many: Vec<String> = (0..1000).map(|number| number.to_string()).collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    assert_eq!(reason(&many, &many[1..], true, 1), NotificationReason::None);
    assert_eq!(reason(&many[2..], &many[1..], true, 1), NotificationReason::NewAlertsAdded);
}

#[test]
fn each_peer_waits_for_those_before_it() {
    let at =
        |position| peer_wait(Cluster { position, ..Cluster::default() }, Duration::from_secs(15));
    assert_eq!([at(0), at(1), at(2)].map(|wait| wait.as_secs()), [0, 15, 30]);
}

#[test]
fn a_flush_is_held_until_the_cluster_settles() {
    with_context(|context| {
        let mut flush = Flush::new(batch(context.plan, &["a"]));
        assert!(settle(&mut flush, context).is_continue());
        context.cluster.settled = false;
        assert!(settle(&mut flush, context).is_break());
    });
}

#[test]
fn a_log_entry_lasts_two_repeat_intervals_up_to_the_retention() {
    for (repeat_hours, kept_hours) in [(4, 8), (100, 120)] {
        with_context(|context| {
            let data =
                Arc::new([("thread".to_owned(), ReceiverValue::Text("1".to_owned()))].into());
            let mut batch = batch(context.plan, &["a", "-b"]);
            Arc::make_mut(&mut batch.options).repeat_interval = Duration::from_hours(repeat_hours);
            let mut run = IntegrationRun::new(&context.group.receiver.integrations[0].0, true, 0);
            for _ in 0..2 {
                set_notifies(
                    &mut run,
                    NotifiedBy::Us,
                    Some(Arc::clone(&data)),
                    &mut batch,
                    context,
                );
            }
            let entry = context.nflog.get(&context.group.key, &run.integration).unwrap();
            assert_eq!(entry.expires_at, NOW + Duration::from_hours(kept_hours));
            assert_eq!(entry.firing[..], [alert_hash(&labels("a"))]);
            assert_eq!(entry.resolved[..], [alert_hash(&labels("b"))]);
            assert_eq!(entry.receiver_data.as_ref().map(|data| data.len()), Some(1));
            // The second entry was written at the same time as the first, but still counts as
            // newer.
            assert_eq!(context.nflog.len(), 1);
            assert!(entry.timestamp > NOW);
        });
    }
}

#[test]
fn each_muting_stage_drops_its_alerts() {
    let (plan, _) = fixture();
    let names = ["a", "inhibited", "-inhibited-too", "silenced", "-silenced-too", "source", "-z"];
    let mut batch = batch(&plan, &names);
    let mut inhibitor = Inhibitor::new(&plan, Default::default());
    for alert in &batch.alerts {
        inhibitor.update(&plan, alert.id, &alert.alert);
    }
    let mut trace = String::new();
    with_inhibitor(&inhibitor, |context| {
        assert_eq!(BEFORE_WAIT.len(), 4);
        for (name, stage) in
            ["inhibit", "time active", "time mute", "silence"].iter().zip(BEFORE_WAIT)
        {
            stage(&mut batch, context);
            describe(&mut trace, name, &batch.alerts);
        }
    });
    let [a, source, z] = ["a", "source", "z"].map(|name| alert_hash(&labels(name)));
    assert_eq!(batch.hashes(0), (vec![a, source], vec![z]));
    insta::assert_snapshot!(trace, @r#"
    inhibit: keeps a silenced -silenced-too source -z; drops inhibited (inhibition), inhibited-too (inhibition)
    time active: keeps a silenced -silenced-too source -z; drops inhibited (inhibition), inhibited-too (inhibition)
    time mute: keeps a silenced -silenced-too source -z; drops inhibited (inhibition), inhibited-too (inhibition)
    silence: keeps a source -z; drops inhibited (inhibition), inhibited-too (inhibition), silenced (silence), silenced-too (silence)
    "#);
}

fn with_context(test: impl FnOnce(&mut FlushContext<'_>)) {
    with_inhibitor(&Inhibitor::default(), test);
}

fn with_inhibitor(inhibitor: &Inhibitor, test: impl FnOnce(&mut FlushContext<'_>)) {
    let (plan, mut silences) = fixture();
    let mut dispatcher = Dispatcher::default();
    let slot = dispatcher.create(&plan, 1, LabelSet::default()).unwrap();
    test(&mut FlushContext {
        now: NOW,
        plan: &plan,
        cluster: Cluster::default(),
        grace: Default::default(),
        slot,
        group: dispatcher.group_mut(slot).unwrap(),
        scheduler: &mut Default::default(),
        inhibitor,
        silences: &mut silences,
        nflog: &mut Nflog::default(),
        firings: &mut Default::default(),
        needs: None,
        timeouts: None,
        due: None,
        counts: &mut PipelineCounts::default(),
        balance: &mut Balance::default(),
        outbox: &mut Outbox::default(),
    });
}

fn describe(trace: &mut String, stage: &str, alerts: &[FlushAlert]) {
    let kept: Vec<String> = alerts
        .iter()
        .filter(|alert| alert.muted.is_none())
        .map(|alert| format!("{}{}", if alert.resolved { "-" } else { "" }, alert.alert.name()))
        .collect();
    let dropped: Vec<String> = alerts
        .iter()
        .filter_map(|alert| Some((alert.muted?, alert.alert.name())))
        .map(|(reason, name)| {
            format!("{name} ({})", crate::model::ChangeOutcome::Suppressed(reason).reason())
        })
        .collect();
    let drops =
        if dropped.is_empty() { String::new() } else { format!("; drops {}", dropped.join(", ")) };
    writeln!(trace, "{stage}: keeps {}{drops}", kept.join(" ")).unwrap();
}

fn labels(name: &str) -> LabelSet {
    LabelSet::from_iter([("alertname", name)])
}

/// A plan with an inhibition rule and time intervals, and one silence.
fn fixture() -> (Plan, Silences) {
    let matcher = |op: &str, value: &str| MatcherDefinition {
        name: "alertname".to_owned(),
        op: op.to_owned(),
        value: value.to_owned(),
    };
    let interval = |name: &str, start, end| NamedTimeInterval {
        name: Arc::from(name),
        intervals: vec![TimeInterval {
            times: Some(vec![TimeRange { start, end }]),
            ..TimeInterval::default()
        }],
    };
    let child = RouteDefinition {
        active_time_intervals: vec![Arc::from("day")],
        mute_time_intervals: vec![Arc::from("night")],
        ..RouteDefinition::default()
    };
    let root = RouteDefinition { receiver: Some(Arc::from("team")), ..RouteDefinition::default() };
    let webhook = Integration {
        kind: Arc::from("webhook"),
        index: 0,
        send_resolved: true,
        has_timeout: false,
    };
    let definition = PlanDefinition {
        local_offsets: None,
        entries: Vec::new(),
        escalations: Vec::new(),
        routes: vec![root, child],
        receivers: vec![Receiver { name: Arc::from("team"), integrations: vec![webhook] }],
        inhibit_rules: vec![InhibitRuleDefinition {
            source_matchers: vec![matcher("=", "source")],
            target_matchers: vec![matcher("=~", "inhibited.*")],
            ..InhibitRuleDefinition::default()
        }],
        time_intervals: vec![interval("day", 6 * 60, 20 * 60), interval("night", 0, 6 * 60)],
        options: Options::default(),
    };
    let mut silences = Silences::default();
    let silence = Silence {
        id: "one".into(),
        matcher_sets: vec![vec![SilenceMatcher {
            kind: MatchType::Regex,
            name: "alertname".into(),
            value: "silenced.*".into(),
        }]]
        .into(),
        starts_at: NOW - Duration::from_mins(1),
        ends_at: NOW + Duration::from_mins(1),
        updated_at: NOW,
        ..Silence::default()
    };
    assert!(silences.merge(silence, NOW + Duration::from_hours(1), NOW));
    (Plan::new(definition).unwrap(), silences)
}

/// A batch of alerts with these names. A leading minus marks a resolved alert.
fn batch(plan: &Plan, names: &[&str]) -> FlushBatch {
    let alerts = (1..).zip(names).map(|(id, name)| {
        let (resolved, name) = name.strip_prefix('-').map_or((false, *name), |name| (true, name));
        let labels = labels(name);
        let hash = alert_hash(&labels);
        let ends_at = if resolved { NOW } else { NOW + Duration::from_mins(5) };
        let alert = Arc::new(Alert {
            labels,
            annotations: LabelSet::default(),
            starts_at: NOW - Duration::from_mins(5),
            ends_at,
            updated_at: NOW,
            generator_url: Arc::from(""),
            timeout: false,
        });
        FlushAlert {
            id: AlertId(id),
            alert,
            hash,
            resolved,
            restored: false,
            unmutable: false,
            firing_for: IntegrationSet::first(usize::from(!resolved)),
            resolved_for: IntegrationSet::first(usize::from(resolved)),
            pending: IntegrationSet::EMPTY,
            muted: None,
            muted_by: None,
        }
    });
    FlushBatch {
        at: NOW,
        deadline: NOW + Duration::from_mins(5),
        options: Arc::clone(&plan.routes.get(1).unwrap().options),
        alerts: alerts.collect(),
    }
}
