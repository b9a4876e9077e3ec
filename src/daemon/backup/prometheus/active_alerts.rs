//! Reads the pending and firing alerts of the rules whose alerts have timed out.
//!
//! Suppose that `DiskFull` is changed from critical to warning while it fires. Prometheus drops the
//! critical alert without a resolve. A rule of its name still fires, so only the labels show that it
//! has ended. With the grace, it would inhibit the warning for 15m.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use super::observation::Observation;
use super::timeouts::TimedOut;
use crate::config::{IntakeRules, TENANT_LABEL};
use crate::daemon::Handle;
use crate::model::LabelSet;
use crate::remote::prometheus::{Client, Rule, RuleHealth, RuleState};

/// By `alertname`, with the labels that tocsin would store. It has only the names of which it has all
/// alerts.
#[derive(Debug, Default)]
pub(super) struct ActiveAlerts(BTreeMap<String, HashSet<LabelSet>>);

impl ActiveAlerts {
    /// The usual read of the rules leaves the alerts out, so this reads some rules again. Their health
    /// comes in the same response, because Prometheus may have restarted in between.
    pub(super) async fn read(
        client: &Client,
        observed: &Observation,
        timed_out: &[TimedOut],
        daemon: &Handle,
    ) -> Self {
        let in_grace = timed_out.iter().filter(|it| it.in_grace.is_some());
        let names = BTreeSet::from_iter(in_grace.map(|it| it.alert.name()));
        let rules = observed.rules.as_deref().unwrap_or_default().iter();
        let wanted = rules.filter(|rule| rule.sent_name().is_some_and(|it| names.contains(it)));
        let wanted: Arc<[Rule]> = wanted.cloned().collect();
        let Some(active) = wanted.iter().find(|rule| rule.state != RuleState::Inactive) else {
            return Self::default();
        };

        let settings = Arc::clone(&observed.settings);
        let rules = match client.rules_named(&active.name, settings, Arc::clone(&wanted)).await {
            Ok(rules) => rules,
            Err(error) => {
                tracing::warn!(
                    component = "prometheus",
                    err = error.at(&client.base),
                    "Cannot read the rules' alerts; timed-out alerts of their names keep the grace"
                );
                return Self::default();
            }
        };

        let own = Arc::clone(&daemon.rules.borrow());
        let mut active = Self::of(&rules, &[&observed.settings.intake_rules(), &own]);
        if observed.has_settings() && observed.settings_error.is_none() {
            return active;
        }

        // vmalert and Thanos do not show their relabeling. It has left an alert alone if tocsin has
        // received those very labels.
        let read = daemon.engine.read(move |state| {
            let is_stored = |labels: &LabelSet| state.engine.alerts().get(labels).is_some();
            active.0.retain(|_, alerts| alerts.iter().all(is_stored));
            active
        });
        read.await.unwrap_or_default()
    }

    /// The alerts pass through each of `relabeling` on their way to the store.
    pub(super) fn of(rules: &[Rule], relabeling: &[&IntakeRules]) -> Self {
        let stored = |listed: &LabelSet| {
            let mut labels = listed.clone();
            let is_kept = relabeling.iter().all(|rules| rules.relabel(&mut labels).is_none());
            is_kept.then(|| without_tenant(&labels))
        };

        let (mut known, mut unknown) = (Self::default(), BTreeSet::new());
        for rule in rules {
            let Some(name) = rule.sent_name() else { continue };
            let is_listed = rule.state == RuleState::Inactive || !rule.alerts.is_empty();
            if rule.health != RuleHealth::Ok || !is_listed {
                unknown.insert(name);
            }
            known
                .0
                .entry(name.to_owned())
                .or_default()
                .extend(rule.alerts.iter().filter_map(stored));
        }
        known.0.retain(|name, _| !unknown.contains(name.as_str()));
        known
    }

    /// Returns true if no rule of its name has a pending or firing alert with these labels.
    pub(super) fn exclude(&self, labels: &LabelSet) -> bool {
        let alerts = self.0.get(labels.get("alertname").unwrap_or_default());
        alerts.is_some_and(|all| !all.contains(&without_tenant(labels)))
    }
}

/// The tenant comes from a push's header, so no rule lists it.
fn without_tenant(labels: &LabelSet) -> LabelSet {
    labels.only(|name| name != TENANT_LABEL)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote::prometheus::Settings;

    fn on(host: &str, more: &[(&str, &str)]) -> LabelSet {
        [("alertname", "A"), ("host", host)].into_iter().chain(more.iter().copied()).collect()
    }

    fn firing_on(hosts: &[&str]) -> Rule {
        let alerts = hosts.iter().map(|host| on(host, &[])).collect();
        Rule { state: RuleState::Firing, alerts, ..Rule::for_test("A", &[]) }
    }

    #[test]
    fn an_alert_is_excluded_only_if_each_rule_of_its_name_lists_its_alerts() {
        let unevaluated = Rule { health: RuleHealth::Unknown, ..Rule::for_test("A", &[]) };
        for (rules, is_excluded) in [
            (vec![firing_on(&["b"])], true),
            (vec![firing_on(&["b"]), Rule::for_test("A", &[])], true),
            (vec![firing_on(&["b"]), firing_on(&["c", "a"])], false),
            (vec![firing_on(&["b"]), firing_on(&[])], false),
            (vec![unevaluated, firing_on(&["b"])], false),
            (vec![], false),
        ] {
            assert_eq!(
                ActiveAlerts::of(&rules, &[]).exclude(&on("a", &[])),
                is_excluded,
                "{rules:?}"
            );
        }
    }

    #[test]
    fn labels_are_compared_as_tocsin_stores_them() {
        let config = "global: {external_labels: {site: eu}}\nalerting: {alert_relabel_configs: \
                      [{source_labels: [host], regex: '(.*):9100', target_label: host}]}";
        let prometheus = Settings::parse(config.to_owned()).unwrap().intake_rules();
        let external_labels = LabelSet::from_iter([("zone", "1")]);
        let own = IntakeRules { external_labels, ..IntakeRules::default() };

        let active = ActiveAlerts::of(&[firing_on(&["a:9100"])], &[&prometheus, &own]);
        let added = [("site", "eu"), ("zone", "1"), (TENANT_LABEL, "shop")];
        assert_eq!(["a", "b"].map(|host| active.exclude(&on(host, &added))), [false, true]);
    }
}
