use std::time::Duration;

use prometheus::{
    GaugeVec, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
};

use super::failures::{Failures, Listed};
use crate::metrics::{Instruments, SummaryVec, register};

/// Service discovery metrics, under Prometheus's names, and the current errors. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Metrics {
    pub(super) failures: Failures,
    pub(super) manager: ManagerMetrics,
    pub(super) file: FileMetrics,
    pub(super) http_failures: IntCounter,
    pub(super) dns_lookups: IntCounter,
    pub(super) dns_lookup_failures: IntCounter,
    pub(super) consul_failures: IntCounter,
    pub(super) consul_duration: SummaryVec,
    pub(super) kubernetes_events: IntCounterVec,
    pub(super) kubernetes_failures: IntCounter,
    refresh: RefreshVecs,
}

impl Metrics {
    /// Creates and registers the metrics.
    ///
    /// # Errors
    ///
    /// Fails if a name is already registered.
    pub fn new(registry: &Registry) -> prometheus::Result<Self> {
        let instruments = Instruments(registry);
        Ok(Self {
            failures: Failures::default(),
            manager: ManagerMetrics::new(registry)?,
            file: FileMetrics::new(instruments)?,
            http_failures: instruments.counter(
                "prometheus_sd_http_failures_total",
                "http_sd requests that failed or returned an invalid target list.",
            )?,
            dns_lookups: instruments.counter(
                "prometheus_sd_dns_lookups_total",
                "Lookups of dns_sd names, one per name and refresh.",
            )?,
            dns_lookup_failures: instruments.counter(
                "prometheus_sd_dns_lookup_failures_total",
                "Lookups of dns_sd names that failed. NXDOMAIN does not count.",
            )?,
            consul_failures: instruments.counter(
                "prometheus_sd_consul_rpc_failures_total",
                "Consul queries that failed or returned an invalid response.",
            )?,
            consul_duration: instruments.summaries(
                "prometheus_sd_consul_rpc_duration_seconds",
                "Time taken by Consul queries, including the time that they block.",
                &["endpoint", "call"],
            )?,
            kubernetes_events: instruments.counters(
                "prometheus_sd_kubernetes_events_total",
                "Kubernetes objects seen to be added, updated or deleted.",
                &["role", "event"],
            )?,
            kubernetes_failures: instruments.counter(
                "prometheus_sd_kubernetes_failures_total",
                "Kubernetes list and watch requests that ended in an error.",
            )?,
            refresh: RefreshVecs::new(instruments)?,
        })
    }

    /// Returns the metrics of one polling provider.
    pub(super) fn refresh(&self, mechanism: &'static str, config: &str) -> RefreshMetrics {
        self.refresh.duration.init(&[mechanism, config]);
        // Create both series, so that they are exported from the start.
        self.refresh.failures.with_label_values(&[mechanism, config]);
        self.refresh.duration_histogram.with_label_values(&[mechanism]);
        RefreshMetrics { metrics: self.clone(), mechanism, config: config.to_owned() }
    }

    /// Removes the series of a set.
    pub(super) fn forget_set(&self, config: &str) {
        // Removal fails only if the series does not exist.
        let _ = self.manager.discovered_targets.remove_label_values(&[config]);
        let _ = self.manager.last_update.remove_label_values(&[config]);
        for mechanism in ["dns", "http"] {
            let _ = self.refresh.failures.remove_label_values(&[mechanism, config]);
            self.refresh.duration.remove(&[mechanism, config]);
        }
    }
}

/// The metrics of the discovery manager.
#[derive(Debug, Clone)]
pub(super) struct ManagerMetrics {
    pub(super) failed_configs: IntGauge,
    pub(super) discovered_targets: IntGaugeVec,
    pub(super) received_updates: IntCounter,
    pub(super) delayed_updates: IntCounter,
    pub(super) sent_updates: IntCounter,
    pub(super) last_update: GaugeVec,
}

impl ManagerMetrics {
    fn new(registry: &Registry) -> prometheus::Result<Self> {
        let opts = |name: &str, help: &str| Opts::new(name, help).const_label("name", "notify");
        let counter = |name, help| register(registry, IntCounter::with_opts(opts(name, help))?);
        let failed = opts(
            "prometheus_sd_failed_configs",
            "Discovery sections that could not be set up in the last config load.",
        );
        let targets = opts(
            "prometheus_sd_discovered_targets",
            "Targets of each Alertmanager entry, before relabeling.",
        );
        let last_update = opts(
            "prometheus_sd_last_update_timestamp_seconds",
            "Unix time at which the targets were last published to the notifier.",
        );

        Ok(Self {
            failed_configs: register(registry, IntGauge::with_opts(failed)?)?,
            discovered_targets: register(registry, IntGaugeVec::new(targets, &["config"])?)?,
            received_updates: counter(
                "prometheus_sd_received_updates_total",
                "Batches of target groups that discovery providers have reported.",
            )?,
            delayed_updates: counter(
                "prometheus_sd_updates_delayed_total",
                "Times that publishing targets was postponed because the notifier was busy.",
            )?,
            sent_updates: counter(
                "prometheus_sd_updates_total",
                "Times that the discovered targets were published to the notifier.",
            )?,
            last_update: register(registry, GaugeVec::new(last_update, &["config"])?)?,
        })
    }
}

/// The metrics of `file_sd`.
#[derive(Debug, Clone)]
pub(super) struct FileMetrics {
    pub(super) read_errors: IntCounter,
    pub(super) watcher_errors: IntCounter,
    pub(super) scan_duration: SummaryVec,
    pub(super) mtime: GaugeVec,
}

impl FileMetrics {
    fn new(instruments: Instruments<'_>) -> prometheus::Result<Self> {
        Ok(Self {
            read_errors: instruments.counter(
                "prometheus_sd_file_read_errors_total",
                "Attempts to read or parse a file_sd file that failed.",
            )?,
            watcher_errors: instruments.counter(
                "prometheus_sd_file_watcher_errors_total",
                "Errors from the file system watcher of file_sd.",
            )?,
            scan_duration: instruments.summary(
                "prometheus_sd_file_scan_duration_seconds",
                "Time taken to read all files of a file_sd section.",
            )?,
            mtime: instruments.floats(
                "prometheus_sd_file_mtime_seconds",
                "Unix modification time of each file_sd file at its last successful read.",
                &["filename"],
            )?,
        })
    }
}

/// The metrics that all polling providers share.
#[derive(Debug, Clone)]
struct RefreshVecs {
    failures: IntCounterVec,
    duration: SummaryVec,
    duration_histogram: HistogramVec,
}

impl RefreshVecs {
    fn new(instruments: Instruments<'_>) -> prometheus::Result<Self> {
        Ok(Self {
            failures: instruments.counters(
                "prometheus_sd_refresh_failures_total",
                "Polls of a discovery source that ended in an error.",
                &["mechanism", "config"],
            )?,
            duration: instruments.summaries(
                "prometheus_sd_refresh_duration_seconds",
                "Time taken to poll a discovery source, as quantiles.",
                &["mechanism", "config"],
            )?,
            duration_histogram: instruments.histograms(
                "prometheus_sd_refresh_duration_histogram_seconds",
                "Time taken to poll a discovery source, in buckets.",
                &["mechanism"],
                &[0.01, 0.1, 1.0, 10.0],
            )?,
        })
    }
}

/// The metrics of one polling provider.
#[derive(Debug)]
pub(super) struct RefreshMetrics {
    metrics: Metrics,
    mechanism: &'static str,
    config: String,
}

impl RefreshMetrics {
    /// Lists the error of a refresh.
    pub(super) fn list(&self, error: &str) -> Listed {
        self.metrics.failures.list(self.mechanism, error)
    }

    pub(super) fn observe(&self, took: Duration, succeeded: bool) {
        let labels = [self.mechanism, self.config.as_str()];
        self.metrics.refresh.duration.observe(&labels, took.as_secs_f64());
        self.metrics
            .refresh
            .duration_histogram
            .with_label_values(&[self.mechanism])
            .observe(took.as_secs_f64());
        if !succeeded {
            self.metrics.refresh.failures.with_label_values(&labels).inc();
        }
    }
}
