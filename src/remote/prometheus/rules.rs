//! Prometheus's alerting rules, from `/api/v1/rules`.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use serde::Deserialize;

use super::rule_labels::{RuleLabels, prints_value};
use super::server::Server;
use super::settings::Settings;
use crate::config::PrometheusConfig;
use crate::engine::store::constant_rules::is_constant;
use crate::model::{LabelSet, Timestamp, truncate_for_display};

/// A rule that [must push](Rule::must_push) does so about this often, or more often.
pub(crate) const PUSH_PERIOD: Duration = Duration::from_mins(5);

/// An alerting rule.
#[derive(Debug, Clone)]
pub(crate) struct Rule {
    pub(crate) name: String,
    /// Its name and static labels, before relabeling.
    pub(crate) written: LabelSet,
    /// As Prometheus sends them. `None` if it drops the rule's alerts.
    pub(crate) labels: Option<RuleLabels>,
    /// The labels that print `$value`, before relabeling.
    pub(crate) value_labels: BTreeSet<String>,
    /// How often it is evaluated.
    pub(crate) interval: Duration,
    /// Its `for`.
    pub(crate) hold: Duration,
    /// Whether its expression reads neither data nor the time.
    pub(crate) is_constant: bool,
    pub(crate) state: RuleState,
    /// Its pending and firing alerts, before relabeling. Empty if the response omits them.
    pub(crate) alerts: Vec<LabelSet>,
    pub(crate) health: RuleHealth,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RuleState {
    Inactive,
    Pending {
        /// When its oldest alert became pending. `None` if the response omits the alerts.
        since: Option<Timestamp>,
    },
    Firing,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RuleHealth {
    /// It has not been evaluated yet.
    Unknown,
    Ok,
    Failing {
        error: String,
        /// Whether it was failing at the previous read too.
        is_repeated: bool,
    },
}

impl Rule {
    /// The error of a rule that has failed at two reads in a row.
    pub(crate) fn repeated_error(&self) -> Option<&str> {
        match &self.health {
            RuleHealth::Failing { error, is_repeated: true } => Some(error),
            _ => None,
        }
    }

    /// As tocsin stores them, after its own `relabeling`. `None` if the alerts are dropped.
    pub(crate) fn stored_labels(
        &self,
        relabeling: Option<&PrometheusConfig>,
    ) -> Option<RuleLabels> {
        match (self.labels.clone(), relabeling) {
            (Some(sent), Some(file)) => sent.relabel(file),
            (sent, _) => sent,
        }
    }

    /// Returns true if it is firing, and every entry of `alertmanagers` gets its alerts.
    pub(crate) fn has_alerts_to_push(&self, settings: &Settings) -> bool {
        // A `drop` or `keep` rule that reads a label of the series could drop any rule's alerts.
        // With one, tocsin may not notice a Prometheus that stays ready while its pushes are lost.
        self.state == RuleState::Firing
            && self.labels.as_ref().is_some_and(|it| settings.sends_all(it))
    }

    /// Returns true if those alerts are also resent regularly. Prometheus resends an alert at the first
    /// successful evaluation after the resend delay.
    pub(crate) fn must_push(&self, settings: &Settings, server: &Server, period: Duration) -> bool {
        self.has_alerts_to_push(settings)
            && self.health == RuleHealth::Ok
            && self.interval <= period / 2
            && server.resend_delay <= period
    }

    /// Returns true if its alerts can time out in a restart of Prometheus, which before 3.16 waits for a
    /// `for` below the grace period again. An alert is valid for four resends, of which one has passed.
    pub(crate) fn times_out_in_a_restart(
        &self,
        server: &Server,
        version: Option<(u32, u32)>,
    ) -> bool {
        let remaining = self.interval.max(server.resend_delay).saturating_mul(3);
        version < Some((3, 16)) && self.hold < server.for_grace_period && self.hold >= remaining
    }

    /// The `alertname` that Prometheus sends, if that is known.
    pub(crate) fn sent_name(&self) -> Option<&str> {
        self.labels.as_ref()?.known.get("alertname")
    }

    /// Returns true if the rule has this name, or relabeling gives it to the rule's alerts.
    pub(crate) fn is_named(&self, name: &str) -> bool {
        self.name == name || self.sent_name() == Some(name)
    }

    /// Returns true if the two differ at most in their state and their timing.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.written == other.written
            && self.labels == other.labels
            && self.value_labels == other.value_labels
            && self.health == other.health
    }

    /// A healthy, inactive rule without relabeling.
    #[cfg(test)]
    pub(crate) fn for_test(name: &str, labels: &[(&str, &str)]) -> Self {
        let printing = labels.iter().filter(|(_, value)| prints_value(value));
        let value_labels = printing.map(|(name, _)| (*name).to_owned()).collect();
        let labels = RuleLabels::written(name, labels.iter().copied());
        Self {
            name: name.to_owned(),
            written: labels.known.clone(),
            labels: Some(labels),
            value_labels,
            interval: Duration::from_mins(1),
            hold: Duration::ZERO,
            is_constant: false,
            state: RuleState::Inactive,
            alerts: Vec::new(),
            health: RuleHealth::Ok,
        }
    }
}

/// The data of `/api/v1/rules`.
#[derive(Deserialize)]
pub(super) struct RuleGroups {
    groups: Vec<Group>,
}

#[derive(Deserialize)]
struct Group {
    #[serde(default)]
    interval: f64,
    rules: Vec<ListedRule>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ListedRule {
    r#type: String,
    name: String,
    query: String,
    state: String,
    health: String,
    last_error: String,
    duration: f64,
    labels: Option<BTreeMap<String, String>>,
    alerts: Option<Vec<ListedAlert>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ListedAlert {
    active_at: Option<String>,
    labels: Option<BTreeMap<String, String>>,
}

impl RuleGroups {
    /// `previous` are the rules of the previous read.
    pub(super) fn into_rules(self, settings: &Settings, previous: &[Rule]) -> Vec<Rule> {
        let failed =
            previous.iter().filter(|rule| matches!(rule.health, RuleHealth::Failing { .. }));
        let failed: HashSet<&str> = failed.map(|rule| rule.written.as_packed()).collect();
        let mut all = Vec::new();
        for group in self.groups {
            for listed in group.rules.into_iter().filter(|rule| rule.r#type == "alerting") {
                let written = listed.written_labels();
                all.push(Rule {
                    is_constant: is_constant(&listed.query),
                    state: listed.state(),
                    alerts: listed.alert_labels(),
                    health: listed.health(failed.contains(written.known.as_packed())),
                    written: written.known.clone(),
                    labels: written.relabel(&settings.config),
                    value_labels: listed.value_labels(),
                    interval: seconds(group.interval),
                    hold: seconds(listed.duration),
                    name: listed.name,
                });
            }
        }
        all
    }

    /// The name and the error of each recording rule whose last evaluation failed.
    pub(super) fn into_failed_recordings(self) -> Vec<(String, String)> {
        let all = self.groups.into_iter().flat_map(|group| group.rules);
        let failed = all.filter(|rule| rule.r#type == "recording" && rule.health == "err");
        failed.map(|it| (it.name, truncate_for_display(&it.last_error).into_owned())).collect()
    }
}

impl ListedRule {
    fn written_labels(&self) -> RuleLabels {
        let labels = self.labels.iter().flatten();
        RuleLabels::written(&self.name, labels.map(|(name, value)| (&**name, &**value)))
    }

    fn value_labels(&self) -> BTreeSet<String> {
        let printing = self.labels.iter().flatten().filter(|(_, value)| prints_value(value));
        printing.map(|(name, _)| name.clone()).collect()
    }

    fn alert_labels(&self) -> Vec<LabelSet> {
        let labels = |alert: &ListedAlert| -> LabelSet {
            alert.labels.iter().flatten().filter(|(_, value)| !value.is_empty()).collect()
        };
        self.alerts.iter().flatten().map(labels).collect()
    }

    fn state(&self) -> RuleState {
        match self.state.as_str() {
            "firing" => RuleState::Firing,
            "pending" => {
                let times = self.alerts.iter().flatten().filter_map(|it| it.active_at.as_deref());
                RuleState::Pending { since: times.filter_map(|at| Timestamp::parse(at).ok()).min() }
            }
            _ => RuleState::Inactive,
        }
    }

    fn health(&self, has_failed_before: bool) -> RuleHealth {
        match self.health.as_str() {
            "ok" => RuleHealth::Ok,
            "err" => RuleHealth::Failing {
                error: truncate_for_display(&self.last_error).into_owned(),
                is_repeated: has_failed_before,
            },
            _ => RuleHealth::Unknown,
        }
    }
}

/// An invalid number counts as very long.
fn seconds(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(mut rule: Value, previous: &[Rule]) -> Vec<Rule> {
        rule["type"] = "alerting".into();
        let groups = json!({ "groups": [{ "interval": 30, "rules": [rule] }] });
        let groups: RuleGroups = serde_json::from_value(groups).unwrap();
        groups.into_rules(&Settings::default(), previous)
    }

    #[test]
    fn an_error_counts_from_the_second_read_in_a_row() {
        let failing = |name| json!({ "name": name, "health": "err", "lastError": "no match" });
        let first = read(failing("A"), &[]);
        assert_eq!(first[0].repeated_error(), None);
        let second = read(failing("A"), &first);
        assert_eq!(second[0].repeated_error(), Some("no match"));
        assert!(!second[0].is_like(&first[0]));
        assert_eq!(read(failing("B"), &second)[0].repeated_error(), None);
        let healthy = read(json!({ "name": "A", "health": "ok" }), &second);
        assert_eq!(read(failing("A"), &healthy)[0].repeated_error(), None);
    }

    #[test]
    fn a_rule_is_pending_since_its_oldest_alert() {
        let alerts =
            ["1970-01-01T00:02:00Z", "1970-01-01T00:01:00Z"].map(|at| json!({ "activeAt": at }));
        let rule = json!({ "name": "A", "state": "pending", "duration": 300, "alerts": alerts });
        let pending = read(rule, &[]).remove(0);
        assert_eq!(pending.state, RuleState::Pending { since: Some(Timestamp::from_unix(60, 0)) });
        assert_eq!((pending.interval.as_secs(), pending.hold.as_secs()), (30, 300));
        assert!(pending.is_like(&read(json!({ "name": "A", "state": "firing" }), &[])[0]));
    }
}
