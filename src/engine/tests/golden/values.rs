//! Sample values for both records and snapshots.
//!
//! Fields of one type have different values, so that swapping two changes the bytes. No sample uses
//! `..Default::default()`, so that a new field does not compile without a value.

use std::sync::Arc;
use std::time::Duration;

use crate::engine::routing::definition::{
    InhibitRuleDefinition, Integration, MatcherDefinition, Options, Receiver,
};
use crate::engine::{
    Cluster, EntryDefinition, EscalationDefinition, Plan, PlanDefinition, RouteDefinition,
};
use crate::model::{
    Alert, Destination, EscalateWhen, FailureReason, GroupBy, IntegrationId, LabelSet, LogEntry,
    LogKey, MatchType, NameValidation, NamedTimeInterval, NotifiedBy, Range, ReceiverData,
    ReceiverValue, Regex, RelabelAction, RelabelConfig, Silence, SilenceMatcher, Suppression,
    TimeInterval, TimeRange, Timestamp,
};

pub(super) type Named<T> = Vec<(&'static str, T)>;

pub(super) fn at(seconds: u32) -> Timestamp {
    Timestamp::from_unix(1_767_700_800 + i64::from(seconds), seconds)
}

pub(super) fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Includes a multi-byte value, and a value whose length needs more than one byte.
pub(super) fn labels() -> LabelSet {
    [("alertname", "DiskFull"), ("city", "Zürich"), ("path", &*"/var".repeat(40))]
        .into_iter()
        .collect()
}

pub(super) fn alert(name: &str) -> Alert {
    Alert {
        labels: [("alertname", name)].into_iter().collect(),
        annotations: [("runbook", "disk"), ("summary", "90% used")].into_iter().collect(),
        starts_at: at(1),
        ends_at: at(300),
        updated_at: at(2),
        generator_url: "http://prometheus.example/graph".into(),
        timeout: false,
    }
}

pub(super) fn destination() -> Destination {
    Destination { set: *b"0123456789abcdef", url: "http://am.example/api/v2/alerts".into() }
}

pub(super) fn cluster() -> Cluster {
    Cluster { position: 2, settled: false }
}

pub(super) fn failure_reasons() -> Named<FailureReason> {
    variants!(FailureReason:
        Other, ClientError, ServerError, ContextCanceled, ContextDeadlineExceeded, AuthError, RateLimited,
        Overloaded, TooLarge, Unrecognized, Redirected, Tls, Unreachable)
}

pub(super) fn suppressions() -> Named<Suppression> {
    variants!(Suppression:
        Relabel, Silence, Inhibition, MuteTime, ActiveTime, SendResolved, NothingNew, Peer, FallbackIdle, Shadow)
}

pub(super) fn silence() -> Silence {
    let kinds = variants!(MatchType: Equal, NotEqual, Regex, NotRegex);
    let matcher =
        |(name, kind): (&str, _)| SilenceMatcher { kind, name: name.into(), value: "x".into() };
    Silence {
        id: "6f1c1f0e-3f0a-4c57-9d0b-0a4c1f6e2b11".into(),
        matcher_sets: vec![kinds.into_iter().map(matcher).collect()].into(),
        starts_at: at(3),
        ends_at: at(3600),
        updated_at: at(4),
        created_by: "ops".into(),
        comment: "maintenance".into(),
        annotations: [("ticket".into(), "OPS-1".into())].into(),
        wire: Some(b"\x0a\x00"[..].into()),
    }
}

pub(super) fn integration() -> IntegrationId {
    IntegrationId { receiver: "team".into(), kind: "webhook".into(), index: 1 }
}

pub(super) fn receiver_data() -> Arc<ReceiverData> {
    let values = variants!(ReceiverValue: Text("thread".into()), Integer(-7), Float(0.5));
    Arc::new(values.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

pub(super) fn log_entries() -> Named<(LogKey, LogEntry)> {
    let entry = |(name, by)| {
        let key = LogKey {
            group_key: format!("{{}}:{{by=\"{name}\"}}").into(),
            integration: integration(),
        };
        let entry = LogEntry {
            timestamp: at(5),
            expires_at: at(7200),
            firing: [1, u64::MAX].into(),
            resolved: [2].into(),
            receiver_data: Some(receiver_data()),
            by,
            peer: Some("peer-1".into()),
        };
        (name, (key, entry))
    };
    variants!(NotifiedBy: Us, Peer, Alertmanager, Nobody).into_iter().map(entry).collect()
}

fn matchers(op: &str) -> Vec<MatcherDefinition> {
    vec![MatcherDefinition { name: "severity".into(), op: op.into(), value: "page".into() }]
}

fn routes() -> Vec<RouteDefinition> {
    let route = |(position, (_, group_by)): (usize, (&str, GroupBy))| {
        let is_child = position > 0;
        let interval = |name: &str| Vec::from_iter(is_child.then(|| name.into()));
        RouteDefinition {
            parent: 0,
            matchers: if is_child { matchers("=") } else { Vec::new() },
            continues: is_child,
            receiver: Some("team".into()),
            group_by: Some(group_by),
            group_wait: Some(secs(30)),
            group_interval: Some(secs(300)),
            repeat_interval: Some(secs(14_400)),
            mute_time_intervals: interval("night"),
            active_time_intervals: interval("day"),
            labels: [("tier".into(), "1".into())].into(),
        }
    };
    variants!(GroupBy: All, Labels(vec!["alertname".into()]))
        .into_iter()
        .enumerate()
        .map(route)
        .collect()
}

fn time_interval(name: &str) -> NamedTimeInterval {
    let range = |begin, end| Some(vec![Range { begin, end }]);
    let interval = TimeInterval {
        times: Some(vec![TimeRange { start: 60, end: 120 }]),
        weekdays: range(1, 5),
        days_of_month: range(-3, -1),
        months: range(2, 11),
        years: range(2026, 2030),
        location: Some("UTC".into()),
    };
    NamedTimeInterval { name: name.into(), intervals: vec![interval] }
}

/// [`plan`] with the fields that version 3 added.
pub(super) fn backup_plan() -> Plan {
    let rule = RelabelConfig {
        source_labels: Some(vec!["team".into()]),
        separator: ",".into(),
        regex: Some(Regex::relabel("db.*").unwrap()),
        modulus: 2,
        target_label: "owner".into(),
        replacement: "storage".into(),
        action: Some(RelabelAction::Replace),
    };
    let mut definition = plan().definition().clone();
    definition.entries =
        vec![EntryDefinition::new(destination().set, &[rule], NameValidation::Legacy)];
    definition.options.fallback_name = Some("eu".into());
    definition.options.fallback_on = vec![matchers("=")];
    Plan::new(definition).unwrap()
}

/// [`backup_plan`] with local routes.
pub(super) fn two_roots_plan() -> Plan {
    let mut definition = backup_plan().definition().clone();
    definition.options.local_name = Some("eu".into());
    definition
        .add_local_routes(PlanDefinition { receivers: Vec::new(), ..plan().definition().clone() });
    Plan::new(definition).unwrap()
}

/// [`plan`] with an escalation rule of each kind that has a clock.
pub(super) fn escalation_plan() -> Plan {
    let mut definition = plan().definition().clone();
    definition.receivers.push(Receiver { name: "lead".into(), integrations: Vec::new() });
    let rule = |(_, when)| EscalationDefinition {
        from: vec!["team".into()],
        to: "lead".into(),
        when,
        after: secs(900),
        matchers: matchers("="),
        file: "tocsin.yml".into(),
        line: 6,
        active_time_intervals: Vec::new(),
        repeat_interval: None,
    };
    let conditions = variants!(EscalateWhen: Undelivered, Unacknowledged, Acknowledged);
    definition.escalations = conditions.into_iter().take(2).map(rule).collect();
    Plan::new(definition).unwrap()
}

/// [`escalation_plan`] with the third condition and the optional keys.
pub(super) fn rotation_plan() -> Plan {
    let mut definition = escalation_plan().definition().clone();
    let name = definition.time_intervals[0].name.clone();
    definition.escalations[0].active_time_intervals = vec![name];
    definition.escalations[0].repeat_interval = Some(secs(600));
    definition.escalations[1].when = EscalateWhen::Acknowledged;
    Plan::new(definition).unwrap()
}

pub(super) fn plan() -> Plan {
    let integration =
        Integration { kind: "webhook".into(), index: 1, send_resolved: true, has_timeout: false };
    let definition = PlanDefinition {
        routes: routes(),
        receivers: vec![Receiver { name: "team".into(), integrations: vec![integration] }],
        inhibit_rules: vec![InhibitRuleDefinition {
            name: "outage".into(),
            source_matchers: matchers("=~"),
            target_matchers: [matchers("!="), matchers("!~")].concat(),
            equal: vec!["cluster".into()],
        }],
        time_intervals: vec![time_interval("night"), time_interval("day")],
        local_offsets: None,
        entries: Vec::new(),
        escalations: Vec::new(),
        options: Options {
            max_aggregation_groups: 100,
            start_delay: secs(1),
            resolve_when_muted: true,
            local_name: None,
            retention: secs(432_000),
            maintenance_interval: secs(900),
            max_silences: 200,
            max_silence_size_bytes: 4096,
            classic_mode: false,
            fallback_after: Some(secs(120)),
            fallback_name: None,
            fallback_on: Vec::new(),
            confirms: false,
            pagers: None,
            must_page: Vec::new(),
            dead_mans_switches: Vec::new(),
            hides_copies: false,
            held_receivers: std::collections::BTreeSet::new(),
            shadow: true,
            peer_timeout: secs(15),
            max_requests: 512,
        },
    };
    Plan::new(definition).unwrap()
}
