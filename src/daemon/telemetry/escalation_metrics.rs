//! Metrics of the escalation rules.

use prometheus::{IntCounterVec, IntGauge, Registry};

use super::metrics::set_counter;
use super::stats::DeliveryStats;
use crate::metrics::Instruments;

#[derive(Debug)]
pub(super) struct EscalationMetrics {
    escalations: IntCounterVec,
    broken_rules: IntGauge,
}

impl EscalationMetrics {
    pub(super) fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let instruments = Instruments(registry);
        Ok(Self {
            escalations: instruments.counters(
                "tocsin_escalations_total",
                "Alerts that an escalation rule has delivered to its receiver.",
                &["from", "to", "when"],
            )?,
            broken_rules: instruments.gauge(
                "tocsin_escalation_rules_broken",
                "Escalation rules that name a receiver that does not exist.",
            )?,
        })
    }

    pub(super) fn set(&self, stats: &DeliveryStats) {
        for ((from, to, when), count) in &stats.pipeline.escalations {
            set_counter(
                &self.escalations.with_label_values(&[&**from, &**to, when.as_str()]),
                *count,
            );
        }
        self.broken_rules.set(i64::try_from(stats.broken_escalation_rules).unwrap_or(i64::MAX));
    }
}
