//! Converts an `alertmanager.yml` and a `tocsin.yml` to a [`PlanDefinition`]: the routes, receivers
//! and mutes as plain data.
//!
//! The journal stores the definition, so it must have no secrets. It has no message templates
//! either. An *outline* is as much of another Alertmanager's configuration as tocsin needs to route
//! an alert through it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use smol_str::SmolStr;

use super::definition::{
    EscalationDefinition, InhibitRuleDefinition, Integration, MatcherDefinition, Options,
    PlanDefinition, Receiver, RouteDefinition,
};
use super::root::LocalOffsets;
use crate::config::alertmanager::{
    InhibitRuleConfig, Located, Outline, ReceiverConfig, RouteConfig, RouteOutline,
};
use crate::config::{AlertmanagerFile, EscalationConfig, TocsinFile};
use crate::model::{Matchers, NamedTimeInterval};

impl PlanDefinition {
    #[must_use]
    pub fn from_config(file: &AlertmanagerFile, options: Options) -> Self {
        let mut routes = Vec::new();
        push_route(&mut routes, 0, &file.route);
        let intervals = file.mute_time_intervals.iter().chain(&file.time_intervals);
        Self {
            routes,
            receivers: file.receivers.iter().map(receiver).collect(),
            inhibit_rules: file.inhibit_rules.iter().map(inhibit_rule).collect(),
            time_intervals: intervals.cloned().collect(),
            local_offsets: None,
            entries: Vec::new(),
            escalations: Vec::new(),
            options,
        }
    }

    /// Another Alertmanager's plan, good only for finding an alert's integrations, timers and mutes.
    /// A time interval that could not be read is empty.
    #[must_use]
    pub fn from_outline(outline: &Outline) -> Self {
        let mut routes = Vec::new();
        push_outline(&mut routes, 0, &outline.route);
        let intervals: BTreeSet<Arc<str>> = (routes.iter())
            .flat_map(|route| route.mute_time_intervals.iter().chain(&route.active_time_intervals))
            .cloned()
            .collect();
        Self {
            routes,
            receivers: (outline.integrations.iter())
                .map(|(name, kinds)| outlined_receiver(outline, name, kinds))
                .collect(),
            time_intervals: (intervals.into_iter())
                .map(|name| outlined_interval(outline, name))
                .collect(),
            inhibit_rules: outline.inhibit_rules.iter().map(inhibit_rule).collect(),
            ..Self::default()
        }
    }

    /// Adds the local routes, which get every alert, to the plan of a backup, which gets only those
    /// for which Alertmanager does not page. Both may define the same empty receiver.
    pub fn add_local_routes(&mut self, local: Self) {
        let first = self.routes.len();
        self.local_offsets = Some(LocalOffsets {
            route: first,
            inhibit_rule: self.inhibit_rules.len(),
            time_interval: self.time_intervals.len(),
        });

        let moved =
            |route: RouteDefinition| RouteDefinition { parent: first + route.parent, ..route };
        self.routes.extend(local.routes.into_iter().map(moved));
        self.inhibit_rules.extend(local.inhibit_rules);
        self.time_intervals.extend(local.time_intervals);
        for receiver in local.receivers {
            if !receiver.integrations.is_empty() || !self.receivers.contains(&receiver) {
                self.receivers.push(receiver);
            }
        }
    }

    /// Adds the receivers and escalation rules of a `tocsin.yml`.
    pub fn extend(&mut self, file: &TocsinFile) {
        self.receivers.extend(file.extra_receivers.iter().map(receiver));
        self.escalations.extend(file.escalations.iter().map(escalation));
    }
}

fn escalation(config: &EscalationConfig) -> EscalationDefinition {
    let names = |list: &[String]| list.iter().map(|name| Arc::from(name.as_str())).collect();
    EscalationDefinition {
        from: names(&config.from),
        to: Arc::from(config.to.as_str()),
        when: config.when,
        after: config.after,
        matchers: matchers(&config.matchers),
        file: Arc::from(config.position.file().to_string_lossy()),
        line: config.position.line(),
        active_time_intervals: names(&config.active_time_intervals),
        repeat_interval: config.repeat_interval,
    }
}

fn push_route(routes: &mut Vec<RouteDefinition>, parent: usize, config: &RouteConfig) {
    let route_index = routes.len();
    let names = |list: &[Located<String>]| {
        list.iter().map(|name| Arc::from(name.value.as_str())).collect::<Vec<Arc<str>>>()
    };
    routes.push(RouteDefinition {
        parent,
        matchers: matchers(&config.matchers),
        continues: config.continues,
        receiver: config.receiver.as_ref().map(|receiver| Arc::from(receiver.value.as_str())),
        group_by: config.group_by.clone(),
        group_wait: config.group_wait,
        group_interval: config.group_interval,
        repeat_interval: config.repeat_interval,
        mute_time_intervals: names(&config.mute_time_intervals),
        active_time_intervals: names(&config.active_time_intervals),
        labels: config
            .labels
            .iter()
            .map(|(name, value)| (SmolStr::new(name), value.clone()))
            .collect(),
    });

    for child in &config.routes {
        push_route(routes, route_index, child);
    }
}

fn push_outline(routes: &mut Vec<RouteDefinition>, parent: usize, outline: &RouteOutline) {
    let route_index = routes.len();
    let names = |list: &[String]| list.iter().map(|name| Arc::from(name.as_str())).collect();
    routes.push(RouteDefinition {
        parent,
        matchers: matchers(&outline.matchers),
        continues: outline.continues,
        receiver: outline.receiver.as_deref().map(Arc::from),
        group_by: outline.group_by.clone(),
        group_wait: outline.group_wait,
        group_interval: outline.group_interval,
        repeat_interval: outline.repeat_interval,
        mute_time_intervals: names(&outline.mute_time_intervals),
        active_time_intervals: names(&outline.active_time_intervals),
        ..RouteDefinition::default()
    });
    for child in &outline.routes {
        push_outline(routes, route_index, child);
    }
}

fn outlined_receiver(outline: &Outline, name: &str, kinds: &[String]) -> Receiver {
    let mut counts = BTreeMap::<&str, u32>::new();
    let integrations = kinds.iter().map(|kind| {
        let count = counts.entry(kind).or_default();
        *count += 1;
        let index = *count - 1;
        let send_resolved =
            outline.sends_resolved.contains(&(name.to_owned(), kind.clone(), index));
        Integration { kind: Arc::from(kind.as_str()), index, send_resolved, has_timeout: false }
    });
    Receiver { name: Arc::from(name), integrations: integrations.collect() }
}

fn outlined_interval(outline: &Outline, name: Arc<str>) -> NamedTimeInterval {
    let known = outline.time_intervals.iter().find(|interval| interval.name == name);
    known.cloned().unwrap_or(NamedTimeInterval { name, intervals: Vec::new() })
}

fn matchers(matchers: &Matchers) -> Vec<MatcherDefinition> {
    matchers.as_slice().iter().map(MatcherDefinition::from).collect()
}

fn receiver(config: &ReceiverConfig) -> Receiver {
    let integrations = config.integrations.iter().map(|integration| Integration {
        kind: Arc::from(integration.kind),
        index: integration.index,
        send_resolved: integration.send_resolved,
        has_timeout: integration.settings.has_timeout(),
    });
    Receiver { name: Arc::from(config.name.as_str()), integrations: integrations.collect() }
}

fn inhibit_rule(config: &InhibitRuleConfig) -> InhibitRuleDefinition {
    InhibitRuleDefinition {
        name: config.name.clone(),
        source_matchers: matchers(&config.source_matchers),
        target_matchers: matchers(&config.target_matchers),
        equal: config.equal.iter().map(SmolStr::new).collect(),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use super::*;
    use crate::engine::Plan;
    use crate::model::{GroupBy, LabelSet, MatcherMode};

    const FILE: &str = "
route:
  receiver: ops
  group_by: [alertname, cluster]
  routes:
    - matchers: ['team=\"db\"']
      receiver: db
      group_by: ['...']
      group_wait: 0s
      mute_time_intervals: [nights]
      continue: true
      routes:
        - match_re: {severity: 'critical|page'}
          receiver: pager
    - {matchers: ['team=web'], group_interval: 1m}
inhibit_rules:
  - {source_matchers: ['severity=critical'], target_matchers: ['severity=warning'], equal: [cluster]}
receivers:
  - {name: ops}
  - name: db
    webhook_configs: [{url: 'http://a/'}, {url: 'http://b/', send_resolved: false}]
  - {name: pager, webhook_configs: [{url: 'http://c/'}]}
mute_time_intervals:
  - name: nights
    time_intervals: [{times: [{start_time: '20:00', end_time: '24:00'}], weekdays: ['monday:friday']}]
";

    #[test]
    fn a_config_file_converts_to_a_plan() {
        let file =
            AlertmanagerFile::parse(Path::new("am.yml"), FILE, MatcherMode::default()).unwrap();
        let plan = Plan::new(PlanDefinition::from_config(&file, Options::default())).unwrap();
        let labels = |pairs: &[(&str, &str)]| pairs.iter().copied().collect::<LabelSet>();
        let receivers = |pairs: &[(&str, &str)]| {
            plan.receivers_of(&labels(pairs)).iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(receivers(&[("team", "none")]), ["ops"]);
        assert_eq!(receivers(&[("team", "db")]), ["db"]);
        assert_eq!(receivers(&[("team", "db"), ("severity", "page")]), ["pager"]);
        let routes: Vec<_> =
            plan.routes.iter().map(|route| (route.key.to_string(), &route.options)).collect();
        assert_eq!(routes[2].0, "{}/{team=\"db\"}/{severity=~\"^(?:critical|page)$\"}");
        assert_eq!(routes[2].1.group_by, GroupBy::All);
        assert_eq!(routes[1].1.group_wait, Duration::ZERO);
        assert_eq!(routes[3].1.group_interval, Duration::from_secs(60));
        assert_eq!(routes[1].1.mute_time_intervals, [Arc::from("nights")]);
        let wanted = plan.receiver("db").unwrap().integrations.iter();
        let wanted: Vec<_> = wanted.map(|(id, resolved)| (id.to_string(), *resolved)).collect();
        assert_eq!(wanted, [("db/webhook/0".to_owned(), true), ("db/webhook/1".to_owned(), false)]);
        let decoded = Plan::decode(&plan.encode()).unwrap();
        assert_eq!(decoded, *plan.definition());
    }
}
