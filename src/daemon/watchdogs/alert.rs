//! The `RuleEngineSilent` alert about a Watchdog.

use super::watchdog::Watchdog;
use crate::config::{IntakeRules, TENANT_LABEL};
use crate::daemon::routing::Routing;
use crate::engine::{MAX_SILENT_DURATION, RULE_ENGINE_SILENT};
use crate::model::{Alert, LabelSet, LabelSetBuilder, Timestamp, quote, shell_word};

/// What the alert's labels depend on.
pub(crate) struct Labeling<'a> {
    pub(crate) rules: &'a IntakeRules,
    /// The local routes and the Alertmanagers' routes. `None` if some are unknown.
    pub(crate) paths: Option<&'a [Routing]>,
}

impl Labeling<'_> {
    /// The Watchdog's labels lead the alert to the rule engine's team. But one such as
    /// `heartbeat="true"` would lead it to the dead man's switch, and no one would be paged.
    pub(super) fn labels(&self, watchdog: &Watchdog) -> LabelSet {
        let text = watchdog.text();
        let own = [
            (TENANT_LABEL, watchdog.labels.get(TENANT_LABEL).unwrap_or_default()),
            ("alertname", RULE_ENGINE_SILENT),
            ("rule_engine", watchdog.sender.as_str()),
            ("severity", "critical"),
            ("watchdog", text.as_str()),
        ];
        let mut all = LabelSetBuilder::new(&watchdog.labels);
        for (name, value) in own {
            all.set(name, value);
        }

        let (few, all) = (self.rules.label_own_alert(own), self.rules.label_own_alert(all.iter()));
        let is_safe = |path: &Routing| !path.diverts(&few, &all, &watchdog.labels);
        if self.paths.is_some_and(|paths| paths.iter().all(is_safe)) { all } else { few }
    }
}

/// `None` unless it has been raised.
pub(super) fn firing(watchdog: &Watchdog, now: Timestamp) -> Option<Alert> {
    let labels = watchdog.raised()?;
    let since = watchdog.stopped(now)?.last_push_at.to_rfc3339_millis();
    let (text, sender) = (watchdog.text(), &watchdog.sender);

    // Without an external URL, Loki's and Cortex's rulers are named by a path.
    let summary = if sender.contains("://") {
        format!("Rule engine {sender} has stopped sending alerts")
    } else {
        format!("The rule engine of {text} has stopped sending alerts")
    };
    let description = format!(
        "{text} has not arrived since {since}, so new problems would go unnoticed. Check that the \
         rule engine is running and can reach tocsin, and check its data and its clock. If you \
         removed it or this rule, run `{}`.",
        expire_command(&labels)
    );
    Some(Alert {
        annotations: LabelSet::from_iter([("summary", summary), ("description", description)]),
        ends_at: now + MAX_SILENT_DURATION,
        ..Alert::ended(labels, now)
    })
}

/// The command that resolves only the alert with these labels.
pub(crate) fn expire_command(labels: &LabelSet) -> String {
    let is_enough = labels.get("watchdog").is_some();
    let needed = labels.iter().filter(|(name, _)| !is_enough || *name == "watchdog");
    let matchers = needed.map(|(name, value)| shell_word(&format!("{name}={}", quote(value))));
    let name = shell_word(labels.get("alertname").unwrap_or(RULE_ENGINE_SILENT));
    format!("tocsin alert expire {name} {}", Vec::from_iter(matchers).join(" "))
}
