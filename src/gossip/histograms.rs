//! Cluster latency histograms, under Alertmanager's names.

use std::time::Duration;

use prometheus::{DEFAULT_BUCKETS, HistogramVec, Registry};

use super::state::StateKey;
use crate::metrics::Instruments;

/// The buckets of `alertmanager_cluster_pings_seconds`.
const PING_BUCKETS: [f64; 7] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5];

/// Histograms that the node updates as events happen. Counters and gauges are read at scrape time
/// by [`ClusterCollector`](super::ClusterCollector).
#[derive(Debug, Clone)]
pub struct Metrics {
    pings: HistogramVec,
    oversize: HistogramVec,
}

impl Metrics {
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let pings = Instruments(registry).histograms(
            "alertmanager_cluster_pings_seconds",
            "Round-trip time of successful probes, by peer.",
            &["peer"],
            &PING_BUCKETS,
        )?;
        let oversize = Instruments(registry).histograms(
            "alertmanager_oversize_gossip_message_duration_seconds",
            "Time taken to send one oversized change to all peers over TCP.",
            &["key"],
            DEFAULT_BUCKETS,
        )?;
        for key in StateKey::ALL {
            oversize.with_label_values(&[key.as_str()]);
        }
        Ok(Self { pings, oversize })
    }

    pub(super) fn observe_ping(&self, peer: &str, after: Duration) {
        self.pings.with_label_values(&[peer]).observe(after.as_secs_f64());
    }

    pub(super) fn observe_oversize(&self, key: StateKey, after: Duration) {
        self.oversize.with_label_values(&[key.as_str()]).observe(after.as_secs_f64());
    }
}
