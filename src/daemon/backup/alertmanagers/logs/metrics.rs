//! The metrics of `--delivery.confirm`.

use std::sync::Arc;

use prometheus::{Histogram, HistogramOpts, IntCounter, IntGaugeVec, Registry};

use super::Summary;
use crate::metrics::{Instruments, register};

const LATENCY_BUCKETS: [f64; 10] =
    [1.0, 10.0, 30.0, 45.0, 60.0, 120.0, 300.0, 450.0, 900.0, 3600.0];

#[derive(Debug)]
pub(super) struct Metrics {
    alerts: IntGaugeVec,
    readable: IntGaugeVec,
    expected: IntGaugeVec,
    failing: IntGaugeVec,
    confirmed: IntCounter,
    latency: Histogram,
}

impl Metrics {
    pub(super) fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let instruments = Instruments(registry);
        let latency = HistogramOpts::new(
            "tocsin_confirmation_latency_seconds",
            "Time from an Alertmanager's acceptance of an alert to its notification.",
        );
        let metrics = Self {
            alerts: instruments.gauges(
                "tocsin_confirmation_alerts",
                "Firing alerts by what the Alertmanagers' notification logs show.",
                &["state"],
            )?,
            readable: instruments.gauges(
                "tocsin_confirmation_log_readable",
                "1 if the last read of the Alertmanager's notification log succeeded, otherwise 0.",
                &["alertmanager"],
            )?,
            expected: instruments.gauges(
                "tocsin_confirmation_log_expected",
                "0 if the Alertmanager's clustering is off and its failure counters decide, \
                 otherwise 1.",
                &["alertmanager"],
            )?,
            failing: instruments.gauges(
                "tocsin_pager_failing",
                "1 from a failure of an Alertmanager's pager until its next delivery, otherwise 0.",
                &["receiver", "integration"],
            )?,
            confirmed: instruments.counter(
                "tocsin_confirmed_notifications_total",
                "First notifications of an alert to an integration that an Alertmanager's log \
                 has confirmed.",
            )?,
            latency: register(
                registry,
                Histogram::with_opts(latency.buckets(LATENCY_BUCKETS.to_vec()))?,
            )?,
        };

        metrics.set(&Summary::default(), &Summary::default());
        Ok(metrics)
    }

    pub(super) fn count_confirmed(&self, latencies: &[std::time::Duration]) {
        for latency in latencies {
            self.confirmed.inc();
            self.latency.observe(latency.as_secs_f64());
        }
    }

    /// Changes the gauges in place, so that a concurrent scrape never misses a series.
    pub(super) fn set(&self, before: &Summary, now: &Summary) {
        for (state, count) in now.by_state() {
            self.alerts.with_label_values(&[state]).set(i64::try_from(count).unwrap_or(i64::MAX));
        }
        for (url, error) in &now.logs {
            self.readable.with_label_values(&[&**url]).set(error.is_none().into());
            self.expected.with_label_values(&[&**url]).set(now.expects_log(url).into());
        }
        let is_gone = |url: &&Arc<str>| !now.logs.contains_key(*url);
        for url in before.logs.keys().filter(is_gone) {
            drop(self.readable.remove_label_values(&[&**url]));
            drop(self.expected.remove_label_values(&[&**url]));
        }
        let pagers = now.paging.pagers();
        for pager in &pagers {
            let gauge = self.failing.with_label_values(&[&*pager.receiver, &*pager.short_name()]);
            gauge.set(now.is_failing(pager).into());
        }
        for gone in before.paging.pagers().difference(&pagers) {
            drop(self.failing.remove_label_values(&[&*gone.receiver, &*gone.short_name()]));
        }
    }
}
