//! Forwarding metrics. The `prometheus_notifications_*` ones have Prometheus's names, labels and
//! buckets.
//!
//! Unlike in Prometheus, `queue_capacity` has the `alertmanager` label, as `queue_length` does. The
//! PrometheusNotificationQueueRunningFull alert compares the two and needs matching labels.

use prometheus::{CounterVec, GaugeVec, HistogramVec, IntCounter, IntGaugeVec, Opts, Registry};

use crate::metrics::{Instruments, SummaryVec, register};

/// The forwarding metrics. Counters count alerts, not requests.
#[derive(Debug)]
pub struct Metrics {
    pub(super) sent: CounterVec,
    pub(super) errors: CounterVec,
    pub(super) dropped: CounterVec,
    pub(super) queue_length: GaugeVec,
    pub(super) queue_capacity: GaugeVec,
    pub(super) latency: SummaryVec,
    pub(super) latency_histogram: HistogramVec,
    /// Has no series while the config has no Alertmanager entry, so that an alert on zero stays
    /// quiet.
    pub(super) discovered: IntGaugeVec,
    pub(super) behind: GaugeVec,
    pub(super) failing: GaugeVec,
    pub(super) inbox_overflows: IntCounter,
}

impl Metrics {
    /// Creates and registers the metrics.
    ///
    /// # Errors
    ///
    /// Fails if a name is already registered.
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let label = &["alertmanager"];
        let instruments = Instruments(registry);
        let counter =
            |name, help| register(registry, CounterVec::new(Opts::new(name, help), label)?);
        let gauge = |name, help| instruments.floats(name, help, label);

        Ok(Self {
            sent: counter(
                "prometheus_notifications_sent_total",
                "Alerts that the Alertmanager accepted, including resends.",
            )?,
            errors: counter(
                "prometheus_notifications_errors_total",
                "Alerts in failed or rejected requests. Each attempt counts.",
            )?,
            dropped: counter(
                "prometheus_notifications_dropped_total",
                "Alerts that the Alertmanager rejected permanently.",
            )?,
            queue_length: gauge(
                "prometheus_notifications_queue_length",
                "Alerts waiting for the Alertmanager, excluding those in flight.",
            )?,
            queue_capacity: gauge(
                "prometheus_notifications_queue_capacity",
                "Queue size at which further alerts overflow to the store.",
            )?,
            latency: instruments.summaries(
                "prometheus_notifications_latency_seconds",
                "Duration of requests in which the Alertmanager accepted alerts, as quantiles.",
                &["alertmanager"],
            )?,
            latency_histogram: instruments.histograms(
                "prometheus_notifications_latency_histogram_seconds",
                "Duration of requests in which the Alertmanager accepted alerts, in buckets.",
                label,
                &[0.01, 0.1, 1.0, 10.0],
            )?,
            discovered: instruments.gauges(
                "prometheus_notifications_alertmanagers_discovered",
                "Targets that alerts are forwarded to, reachable or not.",
                &[],
            )?,
            behind: gauge(
                "tocsin_alertmanager_behind",
                "1 if the queue overflowed and pending alerts are waiting in the store.",
            )?,
            failing: gauge(
                "tocsin_alertmanager_failing",
                "1 if the last request to the Alertmanager failed and will be retried.",
            )?,
            inbox_overflows: instruments.counter(
                "tocsin_forward_inbox_overflows_total",
                "Times that alerts arrived too fast to queue and were sent from the store later.",
            )?,
        })
    }

    /// Initializes the series of an Alertmanager.
    pub(super) fn add(&self, url: &str, capacity: usize) {
        let label = &[url];
        for vector in [&self.sent, &self.errors, &self.dropped] {
            vector.with_label_values(label).inc_by(0.0);
        }
        for vector in [&self.queue_length, &self.behind, &self.failing] {
            vector.with_label_values(label).add(0.0);
        }
        self.queue_capacity.with_label_values(label).set(capacity as f64);
    }

    /// Removes the series of an Alertmanager.
    pub(super) fn remove(&self, url: &str) {
        let label = &[url];
        // Removal fails only if the series does not exist.
        for vector in [&self.sent, &self.errors, &self.dropped] {
            let _gone = vector.remove_label_values(label);
        }
        for vector in [&self.queue_length, &self.queue_capacity, &self.behind, &self.failing] {
            let _gone = vector.remove_label_values(label);
        }
        let _gone = self.latency_histogram.remove_label_values(label);
        self.latency.remove(&[url]);
    }

    /// Records the latency of a successful request.
    pub(super) fn observe(&self, url: &str, seconds: f64) {
        self.latency.observe(&[url], seconds);
        self.latency_histogram.with_label_values(&[url]).observe(seconds);
    }
}
