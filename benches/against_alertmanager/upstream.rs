//! A healthy mock Alertmanager, for tocsin to forward to.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::support::Sink;

pub(super) struct MockAlertmanager {
    port: u16,
    alerts: Arc<AtomicUsize>,
}

impl MockAlertmanager {
    pub(super) fn start() -> Self {
        let alerts = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&alerts);
        let sink = Sink::responding(move |request| {
            if request.starts_with(b"GET /api/v2/status") {
                r#"{"uptime":"2020-01-01T00:00:00.000Z"}"#
            } else if request.starts_with(b"GET /api/v2/receivers") {
                r#"[{"name":"sink"}]"#
            } else if request.starts_with(b"GET ") {
                "[]"
            } else {
                counter.fetch_add(
                    memchr::memmem::find_iter(request, b"\"labels\":").count(),
                    Ordering::Relaxed,
                );
                ""
            }
        });
        Self { port: sink.port, alerts }
    }

    /// How many alerts it has received, resends included.
    pub(super) fn alerts(&self) -> usize {
        self.alerts.load(Ordering::Relaxed)
    }

    /// A `prometheus.yml` that lists it.
    pub(super) fn prometheus_config(&self) -> String {
        format!(
            "alerting: {{alertmanagers: [static_configs: [targets: ['127.0.0.1:{}']]]}}\n",
            self.port
        )
    }
}
