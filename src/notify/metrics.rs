//! Metrics measured during attempts. The engine keeps the other notification counters.

use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounterVec, Opts, Registry};

use super::warning::WarningKind;
use crate::config::alertmanager::KINDS;
use crate::model::IntegrationId;

/// The labels on notification metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SeriesLabels {
    #[default]
    Integration,
    /// With `--enable-feature=receiver-name-in-metrics`.
    IntegrationAndReceiver,
}

impl SeriesLabels {
    /// The label names, followed by `more`.
    #[must_use]
    pub fn names(self, more: &[&'static str]) -> Vec<&'static str> {
        let receiver = (self == Self::IntegrationAndReceiver).then_some("receiver_name");
        std::iter::once("integration").chain(receiver).chain(more.iter().copied()).collect()
    }

    /// The label values for an integration.
    #[must_use]
    pub fn values(self, id: &IntegrationId) -> Vec<&str> {
        let receiver = (self == Self::IntegrationAndReceiver).then_some(&*id.receiver);
        std::iter::once(&*id.kind).chain(receiver).collect()
    }
}

#[derive(Debug, Clone)]
pub struct Metrics {
    labels: SeriesLabels,
    latency: HistogramVec,
    template_failures: IntCounterVec,
    warnings: IntCounterVec,
}

impl Metrics {
    /// Creates the metrics without registering them.
    ///
    /// # Errors
    ///
    /// A metric name is invalid.
    pub fn new(labels: SeriesLabels) -> Result<Self, prometheus::Error> {
        let latency = HistogramOpts::new(
            "alertmanager_notification_latency_seconds",
            "Duration of each notification attempt, successful or not.",
        );
        let latency = HistogramVec::new(
            latency.buckets(vec![1.0, 5.0, 10.0, 15.0, 20.0]),
            &labels.names(&[]),
        )?;
        let template_failures = IntCounterVec::new(
            Opts::new(
                "tocsin_notification_template_failures_total",
                "Template errors while rendering notifications. A plain-text message is sent instead.",
            ),
            &["integration"],
        )?;
        let warnings = IntCounterVec::new(
            Opts::new(
                "tocsin_notification_warnings_total",
                "Problems that changed a notification instead of stopping it, such as a truncated message or a repaired field.",
            ),
            &["integration", "kind"],
        )?;
        Ok(Self { labels, latency, template_failures, warnings })
    }

    /// Creates and registers the metrics.
    ///
    /// # Errors
    ///
    /// A metric name is already registered.
    pub fn registered(
        registry: &Registry,
        labels: SeriesLabels,
    ) -> Result<Self, prometheus::Error> {
        let metrics = Self::new(labels)?;
        registry.register(Box::new(metrics.latency.clone()))?;
        registry.register(Box::new(metrics.template_failures.clone()))?;
        registry.register(Box::new(metrics.warnings.clone()))?;
        Ok(metrics)
    }

    /// Creates a zero series for each kind, as Alertmanager does. Not called if tocsin only
    /// forwards.
    pub(super) fn show(&self) {
        for kind in KINDS {
            if self.labels == SeriesLabels::Integration {
                self.latency.with_label_values(&[kind.name]);
            }
            self.template_failures.with_label_values(&[kind.name]);
            for warning in WarningKind::ALL {
                self.warnings.with_label_values(&[kind.name, warning.as_str()]);
            }
        }
    }

    pub(super) fn latency(&self, id: &IntegrationId) -> Histogram {
        self.latency.with_label_values(&self.labels.values(id))
    }

    pub(super) fn count_warning(&self, integration: &str, kind: WarningKind) {
        self.warnings.with_label_values(&[integration, kind.as_str()]).inc();
        if kind == WarningKind::TemplateFailed {
            self.template_failures.with_label_values(&[integration]).inc();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receiver_name_label_is_optional() {
        let id = IntegrationId { receiver: "team".into(), kind: "slack".into(), index: 1 };
        let labels = |labels: SeriesLabels| (labels.names(&["reason"]), labels.values(&id));
        assert_eq!(
            labels(SeriesLabels::Integration),
            (vec!["integration", "reason"], vec!["slack"])
        );
        let both = (vec!["integration", "receiver_name", "reason"], vec!["slack", "team"]);
        assert_eq!(labels(SeriesLabels::IntegrationAndReceiver), both);
    }
}
