//! Metric helpers and the collectors that the `prometheus` crate lacks. Each module defines its own
//! metrics.

mod family;
mod process;
mod summary;

use prometheus::core::Collector;
use prometheus::{
    GaugeVec, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
    Registry, Result,
};

pub use family::{Families, Latest};
pub use process::ProcessMetrics;
pub use summary::SummaryVec;

/// Registers a collector and returns it.
pub fn register<C: Collector + Clone + 'static>(registry: &Registry, collector: C) -> Result<C> {
    registry.register(Box::new(collector.clone()))?;
    Ok(collector)
}

/// Creates and registers metrics. Each method fails if the name is already registered.
#[derive(Debug, Clone, Copy)]
pub struct Instruments<'a>(pub &'a Registry);

impl Instruments<'_> {
    pub fn gauge(self, name: &str, help: &str) -> Result<IntGauge> {
        register(self.0, IntGauge::new(name, help)?)
    }

    pub fn gauges(self, name: &str, help: &str, labels: &[&str]) -> Result<IntGaugeVec> {
        register(self.0, IntGaugeVec::new(Opts::new(name, help), labels)?)
    }

    /// Floating-point gauges.
    pub fn floats(self, name: &str, help: &str, labels: &[&str]) -> Result<GaugeVec> {
        register(self.0, GaugeVec::new(Opts::new(name, help), labels)?)
    }

    pub fn counter(self, name: &str, help: &str) -> Result<IntCounter> {
        register(self.0, IntCounter::new(name, help)?)
    }

    pub fn counters(self, name: &str, help: &str, labels: &[&str]) -> Result<IntCounterVec> {
        register(self.0, IntCounterVec::new(Opts::new(name, help), labels)?)
    }

    pub fn histograms(
        self,
        name: &str,
        help: &str,
        labels: &[&str],
        buckets: &[f64],
    ) -> Result<HistogramVec> {
        let options = HistogramOpts::new(name, help).buckets(buckets.to_vec());
        register(self.0, HistogramVec::new(options, labels)?)
    }

    /// A summary without labels, which is exported before its first observation.
    pub fn summary(self, name: &str, help: &str) -> Result<SummaryVec> {
        self.summaries(name, help, &[]).inspect(|summary| summary.init(&[]))
    }

    pub fn summaries(self, name: &str, help: &str, labels: &[&str]) -> Result<SummaryVec> {
        register(self.0, SummaryVec::new(name, help, labels)?)
    }
}
