//! The HTTP server's own metrics, and `GET /metrics`.

use std::time::Duration;

use http::{Method, StatusCode};
use prometheus::{
    DEFAULT_BUCKETS, Encoder as _, HistogramVec, IntCounter, IntCounterVec, IntGauge, Opts,
    Registry, TextEncoder, exponential_buckets,
};

use super::http::response::{self, Response};
use super::http::route::Route;
use crate::metrics::{Instruments, register};

/// Metrics about HTTP requests and the alerts that they carry.
#[derive(Debug, Clone)]
pub struct ApiMetrics {
    requests: IntCounterVec,
    durations: HistogramVec,
    alertmanager: AlertmanagerMetrics,
    pub(super) connections: IntGauge,
    /// Connections closed to admit new ones.
    pub(super) displaced: IntCounter,
    /// GET requests in flight.
    pub(super) in_flight: IntGauge,
    /// GET requests rejected by the concurrency limit.
    pub(super) over_limit: IntCounter,
    /// Received alerts by `status` (firing, resolved), including invalid ones.
    received: IntCounterVec,
    /// Alerts that failed validation.
    invalid: IntCounter,
    /// Alerts dropped by `alert_relabel_configs`, by the index of the `rule`.
    pub(super) relabel_dropped: IntCounterVec,
    /// Pushes that had already passed through this instance.
    pub(super) looped: IntCounter,
    /// Pushes that were rejected in whole or in part, by status `code`.
    pub(super) rejected: IntCounterVec,
}

/// Duplicates some of the metrics under Alertmanager's names.
#[derive(Debug, Clone)]
struct AlertmanagerMetrics {
    durations: HistogramVec,
    sizes: HistogramVec,
    received: IntCounterVec,
    invalid: IntCounterVec,
}

impl AlertmanagerMetrics {
    fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let received = Instruments(registry).counters(
            "alertmanager_alerts_received_total",
            "Alerts pushed to the API, by status. Includes invalid alerts.",
            &["status", "version"],
        )?;
        for status in ["firing", "resolved"] {
            received.with_label_values(&[status, "v2"]);
        }
        let invalid = Instruments(registry).counters(
            "alertmanager_alerts_invalid_total",
            "Pushed alerts that failed validation.",
            &["version"],
        )?;
        invalid.with_label_values(&["v2"]);

        Ok(Self {
            durations: Instruments(registry).histograms(
                "alertmanager_http_request_duration_seconds",
                "Time to handle an HTTP request, by handler, method and status code.",
                &["handler", "method", "code"],
                DEFAULT_BUCKETS,
            )?,
            sizes: Instruments(registry).histograms(
                "alertmanager_http_response_size_bytes",
                "Body size of HTTP responses outside API v2, before compression.",
                &["handler", "method"],
                &exponential_buckets(100.0, 10.0, 7)?,
            )?,
            received,
            invalid,
        })
    }
}

impl ApiMetrics {
    /// Registers the metrics. Fails if a name is already registered.
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let instruments = Instruments(registry);
        let in_flight = Opts::new(
            "alertmanager_http_requests_in_flight",
            "GET requests in progress that count towards --web.get-concurrency.",
        );
        let over_limit = Opts::new(
            "alertmanager_http_concurrency_limit_exceeded_total",
            "GET requests rejected because --web.get-concurrency was reached.",
        );

        Ok(Self {
            alertmanager: AlertmanagerMetrics::new(registry)?,
            connections: instruments.gauge("tocsin_http_connections", "Open HTTP connections.")?,
            displaced: instruments.counter(
                "tocsin_http_connections_displaced_total",
                "Idle or slow connections closed to admit new ones at --web.max-connections.",
            )?,
            in_flight: register(
                registry,
                IntGauge::with_opts(in_flight.const_label("method", "get"))?,
            )?,
            over_limit: register(
                registry,
                IntCounter::with_opts(over_limit.const_label("method", "get"))?,
            )?,
            requests: instruments.counters(
                "tocsin_http_requests_total",
                "HTTP requests handled, by handler, method and status code.",
                &["handler", "method", "code"],
            )?,
            durations: instruments.histograms(
                "tocsin_http_request_duration_seconds",
                "Time to handle an HTTP request, including the wait for the journal.",
                &["handler"],
                &[0.001, 0.005, 0.025, 0.1, 0.5, 2.5, 10.0],
            )?,
            received: received_counters(instruments)?,
            rejected: rejected_counters(instruments)?,
            invalid: instruments
                .counter("tocsin_alerts_invalid_total", "Pushed alerts that failed validation.")?,
            relabel_dropped: instruments.counters(
                "tocsin_alerts_relabel_dropped_total",
                "Received alerts dropped by alert_relabel_configs, by the index of the rule.",
                &["rule"],
            )?,
            looped: instruments.counter(
                "tocsin_requests_looped_total",
                "Pushes rejected because they had already passed through this tocsin.",
            )?,
        })
    }

    pub(super) fn count_received(&self, version: &str, firing: u64, resolved: u64, invalid: u64) {
        for (status, count) in [("firing", firing), ("resolved", resolved)] {
            self.received.with_label_values(&[status]).inc_by(count);
            self.alertmanager.received.with_label_values(&[status, version]).inc_by(count);
        }
        self.invalid.inc_by(invalid);
        self.alertmanager.invalid.with_label_values(&[version]).inc_by(invalid);
    }

    /// Records a handled request. `size` is the response size in bytes, if it is to be recorded.
    pub(super) fn observe(
        &self,
        route: Option<Route>,
        method: &Method,
        status: StatusCode,
        took: Duration,
        size: Option<u64>,
    ) {
        let handler = route.map_or("other", Route::handler);
        let method = match *method {
            Method::GET => "get",
            Method::POST => "post",
            Method::HEAD => "head",
            Method::PUT => "put",
            Method::DELETE => "delete",
            Method::OPTIONS => "options",
            // Clients can invent methods, so the others share one label value.
            _ => "other",
        };

        self.requests.with_label_values(&[handler, method, status.as_str()]).inc();
        self.durations.with_label_values(&[handler]).observe(took.as_secs_f64());
        if route.is_some() {
            let labels = [handler, method, status.as_str()];
            self.alertmanager.durations.with_label_values(&labels).observe(took.as_secs_f64());
            if let Some(size) = size {
                self.alertmanager.sizes.with_label_values(&[handler, method]).observe(size as f64);
            }
        }
    }
}

fn received_counters(instruments: Instruments<'_>) -> Result<IntCounterVec, prometheus::Error> {
    let received = instruments.counters(
        "tocsin_alerts_received_total",
        "Alerts pushed to the API, by status. Includes invalid alerts.",
        &["status"],
    )?;
    for status in ["firing", "resolved"] {
        received.with_label_values(&[status]);
    }
    Ok(received)
}

fn rejected_counters(instruments: Instruments<'_>) -> Result<IntCounterVec, prometheus::Error> {
    let rejected = instruments.counters(
        "tocsin_pushes_rejected_total",
        "Pushes that were rejected in whole or in part, by status code.",
        &["code"],
    )?;
    // `increase` misses the first rejection unless its series starts at zero.
    for code in ["400", "401", "404", "408", "410", "413", "415", "422", "429", "503"] {
        rejected.with_label_values(&[code]);
    }
    Ok(rejected)
}

/// Renders all registered metrics in the text exposition format.
pub(super) fn render(registry: &Registry) -> Response {
    let mut body = Vec::with_capacity(16 << 10);
    match TextEncoder::new().encode(&registry.gather(), &mut body) {
        Ok(()) => response::with_body(
            StatusCode::OK,
            Some("text/plain; version=0.0.4; charset=utf-8"),
            body,
        ),
        Err(error) => response::text(
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("cannot encode the metrics: {error}\n"),
        ),
    }
}
