//! What the rest of the daemon asks about the polled Prometheus.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::own_alert;
use crate::daemon::watchdogs::StoppedEngine;
use crate::daemon::{Handle, clock};
use crate::engine::SilentRuleEngine;
use crate::model::{LabelSet, Timestamp};
use crate::remote::prometheus::Rule;

/// How long `explain` waits for the current state of a rule.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Prometheus's alerting rules, for `explain`.
#[derive(Debug, Clone)]
pub(crate) struct PolledRules {
    /// The rules, or why they are unknown.
    pub(crate) rules: Result<Arc<[Rule]>, String>,
    pub(crate) read_at: Option<Timestamp>,
    /// `None` if its list of Alertmanagers is unknown.
    pub(crate) lists_tocsin: Option<bool>,
    pub(crate) is_ready: bool,
}

impl Handle {
    /// The rules with this `alertname`, as they are now if Prometheus responds in time. Without a
    /// name, all rules of the last read. `None` without `--prometheus.url`.
    pub(crate) async fn polled_rules(&self, alertname: Option<&str>) -> Option<PolledRules> {
        let prometheus = self.prometheus.as_ref()?;
        let observed = prometheus.observed.borrow().clone();
        let mut polled = PolledRules {
            rules: observed.rules.clone(),
            read_at: observed.rules_read_at,
            lists_tocsin: observed.lists_tocsin(),
            is_ready: observed.ready.is_ok(),
        };
        let Some(alertname) = alertname else { return Some(polled) };
        let named = |rules: Arc<[Rule]>| -> Arc<[Rule]> {
            rules.iter().filter(|rule| rule.is_named(alertname)).cloned().collect()
        };
        polled.rules = polled.rules.map(named);
        if !polled.is_ready {
            return Some(polled);
        }
        let previous = polled.rules.clone().unwrap_or_default();
        let read = prometheus.client.rules_named(alertname, observed.settings, previous);
        if let Ok(Ok(rules)) = timeout(LOOKUP_TIMEOUT, read).await {
            polled.rules = Ok(named(rules));
            polled.read_at = Some(clock::now());
        }
        Some(polled)
    }

    /// The rule engines that have stopped sending, including the polled one.
    pub(crate) fn silent_rule_engines(&self) -> Vec<SilentRuleEngine> {
        let stopped = self.engine.stopped_rule_engines();
        let mut silent = Vec::from_iter(stopped.iter().filter_map(StoppedEngine::to_silent));
        if let Some(prometheus) = &self.prometheus {
            silent.extend(prometheus.observed.borrow().silent.clone());
        }
        silent
    }
}

/// The labels for an alert that tocsin raises about its setup, like those of `RuleEngineSilent`.
pub(crate) fn own_labels(daemon: &Handle, name: &str, severity: &str) -> LabelSet {
    let rule_engine = match &daemon.prometheus {
        Some(prometheus) => prometheus.observed.borrow().name().to_owned(),
        None => String::new(),
    };
    own_alert::labels(name, severity, &rule_engine, &daemon.own_rules().borrow())
}
