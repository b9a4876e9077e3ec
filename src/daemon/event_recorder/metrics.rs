//! Event recorder metrics, under Alertmanager's names.

use prometheus::{IntCounter, IntCounterVec, IntGauge, Registry};

use crate::metrics::Instruments;

#[derive(Debug, Clone)]
pub(super) struct Metrics {
    recorded: IntCounterVec,
    bytes: IntCounterVec,
    dropped: IntCounterVec,
    output_drops: IntCounterVec,
    pub(super) queue_length: IntGauge,
}

impl Metrics {
    pub(super) fn new(registry: &Registry) -> prometheus::Result<Self> {
        let instruments = Instruments(registry);
        Ok(Self {
            recorded: instruments.counters(
                "alertmanager_events_recorded_total",
                "Events passed to each output, by type and result.",
                &["event_type", "output", "result"],
            )?,
            bytes: instruments.counters(
                "alertmanager_event_recorder_bytes_written_total",
                "Size of the events that each output accepted, in bytes.",
                &["event_type", "output"],
            )?,
            dropped: instruments.counters(
                "alertmanager_events_dropped_total",
                "Events lost because the recorder's queue overflowed.",
                &["event_type"],
            )?,
            output_drops: instruments.counters(
                "alertmanager_event_output_drops_total",
                "Events lost because a webhook output's queue overflowed.",
                &["output"],
            )?,
            queue_length: instruments.gauge(
                "alertmanager_event_recorder_queue_length",
                "Events queued for the recorder's writer thread.",
            )?,
        })
    }

    /// Counts an event that was dropped because the queue was full.
    pub(super) fn dropped(&self, kind: &str) {
        self.dropped.with_label_values(&[kind]).inc();
    }

    /// Counts a write to an output. `bytes` is `None` if the write failed.
    pub(super) fn recorded(&self, kind: &str, output: &str, bytes: Option<usize>) {
        let result = if bytes.is_some() { "success" } else { "error" };
        self.recorded.with_label_values(&[kind, output, result]).inc();
        self.bytes.with_label_values(&[kind, output]).inc_by(bytes.unwrap_or_default() as u64);
    }

    /// The counter of events that an output dropped.
    pub(super) fn output_drops(&self, output: &str) -> IntCounter {
        self.output_drops.with_label_values(&[output])
    }
}
