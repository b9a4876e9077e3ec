//! What the configuration says of alerts that come in: external labels, relabelling, how long one without `endsAt` fires.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::config::{Config, Coordinator, Position};
use crate::model::{LabelSet, LabelSetBuilder, MatcherMode, RelabelRule, relabel_builder};

/// How long an alert without `endsAt` fires if nobody says otherwise: Alertmanager's `resolve_timeout`.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(300);

/// The rules by which pushed alerts are accepted; replaced as a whole by a reload.
#[derive(Debug, Clone, Default)]
pub struct IntakeRules {
    /// `global.external_labels`, expanded; an alert's own label of that name wins unless it is empty.
    pub external_labels: LabelSet,
    /// `alerting.alert_relabel_configs`.
    pub relabel: Vec<RelabelRule>,
    /// Where each of these stands.
    pub places: Vec<Position>,
    /// How long an alert without `endsAt` is taken to fire.
    pub resolve_timeout: Duration,
    /// Which label names are valid.
    pub names: MatcherMode,
}

impl IntakeRules {
    /// Adds the external labels, and relabels. Gives the place of the rule that drops the alert, if one does; it keeps
    /// the labels that it had by then.
    pub fn relabel(&self, labels: &mut LabelSet) -> Option<usize> {
        if self.external_labels.is_empty() && self.relabel.is_empty() {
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

    /// The rule at this place, as people hear of it: with its file and line.
    #[must_use]
    pub fn name(&self, rule: usize) -> String {
        let place =
            self.places.get(rule).map(|at| format!("{}:{}: ", at.file().display(), at.line()));
        format!("{}alert_relabel_configs[{rule}]", place.unwrap_or_default())
    }
}

/// The rules as the configuration changes. Without `relabels` the labels are those of the Prometheus in front.
pub(super) fn subscribe(
    coordinator: &mut Coordinator,
    relabels: bool,
    names: MatcherMode,
) -> watch::Receiver<Arc<IntakeRules>> {
    let (publish, rules) = watch::channel(Arc::default());
    coordinator.subscribe(move |config: &Arc<Config>| {
        let mut rules = IntakeRules {
            resolve_timeout: config
                .alertmanager
                .as_ref()
                .map_or(RESOLVE_TIMEOUT, |file| file.global.resolve_timeout),
            names,
            ..IntakeRules::default()
        };
        if relabels && let Some(prometheus) = &config.prometheus {
            rules.external_labels = prometheus.external_labels.clone();
            rules.relabel = prometheus.alerting.alert_relabel_configs.rules().to_vec();
            rules.places = prometheus.alerting.alert_relabel_configs.positions().to_vec();
        }
        let publish = publish.clone();
        Ok(Box::new(move || {
            publish.send_replace(Arc::new(rules));
        }))
    });
    rules
}
