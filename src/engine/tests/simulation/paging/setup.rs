//! The configuration of the simulated deployment, as the tables that the checker reads.

use std::ops::Range;

use super::super::NAMES;
use crate::engine::tests::sim::{START, matcher, receiver, root, secs};
use crate::engine::{EscalationDefinition, InhibitRuleDefinition, PlanDefinition, RouteDefinition};
use crate::model::{EscalateWhen, NamedTimeInterval, TimeInterval, TimeRange, Timestamp};

/// The world and the checker advance by this many seconds at a time.
pub(super) const STEP: u64 = 10;
pub(super) const GROUP_WAIT: u64 = 30;
pub(super) const PEER_TIMEOUT: u64 = 15;

/// A route whose alerts form one group.
pub(super) struct Route {
    pub(super) receiver: &'static str,
    pub(super) alerts: &'static [usize],
    pub(super) group_interval: u64,
    /// The minutes of a run during which a time interval mutes it.
    muted: Range<u16>,
}

impl Route {
    pub(super) fn is_muted_at(&self, now: Timestamp) -> bool {
        self.muted.contains(&u16::try_from(now.since(START).as_secs() / 60).unwrap())
    }
}

pub(super) const ROUTES: [Route; 3] = [
    Route { receiver: "db", alerts: &[0, 3], group_interval: 60, muted: 0..0 },
    Route { receiver: "oncall", alerts: &[0, 1, 2], group_interval: 150, muted: 40..44 },
    Route { receiver: "chat", alerts: &[3, 4, 5], group_interval: 90, muted: 20..27 },
];

/// An escalation rule.
pub(super) struct Rule {
    /// An index into [`ROUTES`].
    pub(super) from: usize,
    pub(super) to: &'static str,
    pub(super) when: EscalateWhen,
    pub(super) after: u64,
    pub(super) alerts: &'static [usize],
}

pub(super) const RULES: [Rule; 3] = [
    Rule { from: 1, to: "sms", when: EscalateWhen::Undelivered, after: 100, alerts: &[0, 1, 2] },
    Rule { from: 1, to: "lead", when: EscalateWhen::Unacknowledged, after: 240, alerts: &[0, 1] },
    Rule { from: 2, to: "boss", when: EscalateWhen::Unacknowledged, after: 200, alerts: &[4] },
];

/// Every integration, as its receiver and its `send_resolved`.
pub(super) const INTEGRATIONS: [(&str, bool); 9] = [
    ("db", true),
    ("oncall", true),
    ("oncall", false),
    ("chat", true),
    ("chat", false),
    ("sms", true),
    ("lead", true),
    ("lead", false),
    ("boss", true),
];

pub(super) const RECEIVERS: [&str; 6] = ["db", "oncall", "chat", "sms", "lead", "boss"];

/// The source and the target of each inhibition rule.
pub(super) const INHIBITIONS: [(usize, usize); 2] = [(5, 2), (1, 3)];

/// The indexes of a receiver's integrations.
pub(super) fn integrations_of(receiver: &str) -> impl Iterator<Item = usize> {
    (0..INTEGRATIONS.len()).filter(move |index| INTEGRATIONS[*index].0 == receiver)
}

/// The index of an integration such as `oncall/webhook/1`.
pub(super) fn integration_index(id: &str) -> usize {
    let (receiver, number) = id.split_once("/webhook/").unwrap();
    integrations_of(receiver).nth(number.parse().unwrap()).unwrap()
}

pub(super) fn alert_index(name: &str) -> usize {
    NAMES.iter().position(|known| *known == name).unwrap()
}

/// A matcher that selects these alerts.
pub(super) fn selector(alerts: &[usize]) -> String {
    let names: Vec<&str> = alerts.iter().map(|index| NAMES[*index]).collect();
    if let [name] = names[..] {
        format!("name={name}")
    } else {
        format!("name=~{}", names.join("|"))
    }
}

pub(super) fn definition() -> PlanDefinition {
    let route = |route: &Route| RouteDefinition {
        matchers: vec![matcher(&selector(route.alerts))],
        continues: true,
        receiver: Some(route.receiver.into()),
        group_interval: Some(secs(route.group_interval)),
        mute_time_intervals: vec![route.receiver.into()],
        ..RouteDefinition::default()
    };
    // Runs start at noon.
    let interval = |route: &Route| {
        let times = vec![TimeRange { start: 720 + route.muted.start, end: 720 + route.muted.end }];
        let intervals = vec![TimeInterval { times: Some(times), ..TimeInterval::default() }];
        NamedTimeInterval { name: route.receiver.into(), intervals }
    };
    let inhibition = |(source, target): (usize, usize)| InhibitRuleDefinition {
        source_matchers: vec![matcher(&selector(&[source]))],
        target_matchers: vec![matcher(&selector(&[target]))],
        ..InhibitRuleDefinition::default()
    };
    let escalation = |rule: &Rule| EscalationDefinition {
        from: vec![ROUTES[rule.from].receiver.into()],
        to: rule.to.into(),
        when: rule.when,
        after: secs(rule.after),
        matchers: vec![matcher(&selector(rule.alerts))],
        file: "tocsin.yml".into(),
        line: 1,
        active_time_intervals: Vec::new(),
        repeat_interval: None,
    };
    let receivers = RECEIVERS.map(|name| {
        receiver(name, &Vec::from_iter(integrations_of(name).map(|index| INTEGRATIONS[index].1)))
    });
    let root = RouteDefinition { receiver: Some("db".into()), ..root(&[]) };
    PlanDefinition {
        routes: std::iter::once(root).chain(ROUTES.iter().map(route)).collect(),
        receivers: receivers.into(),
        inhibit_rules: INHIBITIONS.map(inhibition).into(),
        time_intervals: ROUTES.iter().map(interval).collect(),
        escalations: RULES.iter().map(escalation).collect(),
        ..PlanDefinition::default()
    }
}
