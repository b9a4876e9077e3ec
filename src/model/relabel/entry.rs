//! The `alert_relabel_configs` of one entry of `alerting.alertmanagers`.

use super::rule::{RelabelRule, Relabelled, relabel};
use crate::model::LabelSet;

pub const TENANT_LABEL: &str = "__tenant__";

/// The alerts that tocsin raises itself, and forwards.
const OWN_ALERTS: [&str; 3] = ["RuleEngineSilent", "ProtectionLost", "ExpectedAlertMissing"];

/// The labels that the entry with these `rules` receives, unless it drops the alert. `all` has the
/// rules of every entry.
///
/// A `keep` rule for `env="prod"` is written for other alerts, and must not lose the page about
/// their dead sender. So every entry receives an alert of tocsin's own that none would keep,
/// unless that is another tenant's.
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
        let may_receive = is_own && !is_another_tenants(rules, labels);
        (may_receive && all.into_iter().all(|rules| kept(rules).is_none())).then(|| labels.clone())
    })
}

/// Returns true if the alert has a tenant, and the entry with these `rules` selects another.
#[must_use]
pub fn is_another_tenants(rules: &[RelabelRule], labels: &LabelSet) -> bool {
    let first = rules.first().zip(labels.get(TENANT_LABEL));
    first.is_some_and(|(rule, tenant)| rule.keeps_other_than(TENANT_LABEL, tenant))
}
