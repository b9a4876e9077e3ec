//! The settings for incoming alerts: external labels, relabelling and `resolve_timeout`.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::config::{Config, Coordinator, Position, TENANT_LABEL, set_tenant};
use crate::model::{LabelSet, LabelSetBuilder, MatcherMode, RelabelRule, relabel_builder};

/// The rules for accepting pushed alerts. A reload replaces them as a whole.
#[derive(Debug, Clone, Default)]
pub struct IntakeRules {
    /// `global.external_labels`, expanded. An alert's own non-empty label takes precedence.
    pub external_labels: LabelSet,
    /// `alerting.alert_relabel_configs`.
    pub relabel: Vec<RelabelRule>,
    /// The file position of each relabelling rule.
    pub positions: Vec<Position>,
    /// How long an alert without `endsAt` keeps firing, if tocsin's own files say so.
    pub resolve_timeout: Option<Duration>,
    /// Which label names are valid.
    pub names: MatcherMode,
}

impl IntakeRules {
    /// Adds the external labels and applies the relabelling rules. If a rule drops the alert,
    /// returns its index and leaves `labels` as that rule saw them.
    pub fn relabel(&self, labels: &mut LabelSet) -> Option<usize> {
        if !self.changes_labels() {
            return None;
        }
        let mut builder = LabelSetBuilder::new(labels);
        for (name, value) in &self.external_labels {
            if builder.get(name).is_none() {
                builder.set(name, value);
            }
        }
        let dropped_by = relabel_builder(&self.relabel, &mut builder);
        *labels = builder.build();
        dropped_by
    }

    /// Labels an alert that tocsin raises itself. Relabelling may change it, but never loses it: a
    /// `keep` rule that was written for other alerts must not drop the page about their dead sender.
    /// Its tenant stays, because an alert without one goes to every tenant.
    pub(crate) fn label_own_alert<'a>(
        &self,
        labels: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> LabelSet {
        let own: LabelSet = labels.into_iter().filter(|(_, value)| !value.is_empty()).collect();
        let mut relabelled = own.clone();
        self.relabel(&mut relabelled);
        if relabelled.is_empty() {
            return own;
        }
        set_tenant(&mut relabelled, own.get(TENANT_LABEL));
        relabelled
    }

    pub(crate) fn changes_labels(&self) -> bool {
        !self.external_labels.is_empty() || !self.relabel.is_empty()
    }

    /// Names the rule at this index for users, with its file and line.
    #[must_use]
    pub fn name(&self, rule: usize) -> String {
        let position =
            self.positions.get(rule).map(|at| format!("{}:{}: ", at.file().display(), at.line()));
        format!("{}alert_relabel_configs[{rule}]", position.unwrap_or_default())
    }
}

/// Rebuilds the rules at each reload. `relabels` is false if Prometheus has already applied them.
pub(crate) fn subscribe(
    coordinator: &mut Coordinator,
    relabels: bool,
    names: MatcherMode,
) -> watch::Receiver<Arc<IntakeRules>> {
    let (publish, rules) = watch::channel(Arc::default());
    coordinator.subscribe(move |config: &Arc<Config>| {
        let resolve_timeout = match config.leading_root() {
            Some(file) if file.sets_resolve_timeout => Some(file.global.resolve_timeout),
            _ => config.prometheus.as_ref().and_then(|file| file.resolve_timeout),
        };
        let mut rules = IntakeRules { resolve_timeout, names, ..IntakeRules::default() };
        if relabels && let Some(prometheus) = &config.prometheus {
            rules.external_labels = prometheus.external_labels.clone();
            rules.relabel = prometheus.alerting.alert_relabel_configs.rules().to_vec();
            rules.positions = prometheus.alerting.alert_relabel_configs.positions().to_vec();
        }
        let publish = publish.clone();
        Ok(Box::new(move || {
            publish.send_replace(Arc::new(rules));
        }))
    });
    rules
}
