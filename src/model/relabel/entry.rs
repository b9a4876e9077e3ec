//! The `alert_relabel_configs` of one entry of `alerting.alertmanagers`.

use super::rule::{RelabelRule, Relabelled, relabel};
use crate::model::LabelSet;

/// The alerts that tocsin raises itself, and forwards.
const OWN_ALERTS: [&str; 3] = ["RuleEngineSilent", "ProtectionLost", "ExpectedAlertMissing"];

/// The labels that the entry with these `rules` receives, unless it drops the alert. `all` has the
/// rules of every entry.
///
/// A `keep` rule for `env="prod"` is written for other alerts, and must not lose the page about
/// their dead sender. So every entry receives an alert of tocsin's own that none would keep.
#[must_use]
pub fn relabel_for_entry<'a>(
    rules: &[RelabelRule],
    all: impl IntoIterator<Item = &'a [RelabelRule]>,
    labels: &LabelSet,
) -> Option<LabelSet> {
    let kept = |rules: &[RelabelRule]| match relabel(rules, labels) {
        Relabelled::Kept(labels) if !labels.is_empty() => Some(labels),
        Relabelled::Kept(_) | Relabelled::Dropped { .. } => None,
    };
    kept(rules).or_else(|| {
        let is_own = labels.get("alertname").is_some_and(|name| OWN_ALERTS.contains(&name));
        (is_own && all.into_iter().all(|rules| kept(rules).is_none())).then(|| labels.clone())
    })
}
