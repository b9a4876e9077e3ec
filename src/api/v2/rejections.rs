//! Makes rejected pushes visible in the log, the metrics, the check and the history. Rule engines
//! log the response, but their logs are rarely where anyone looks for a missing page.

use std::collections::BTreeMap;

use http::StatusCode;
use serde::Deserialize;
use tokio::time::Instant;

use crate::api::http::refusals::LogLimit;
use crate::api::metrics::ApiMetrics;
use crate::check::CheckHandle;
use crate::daemon::{Handle, clock};
use crate::model::{LabelSet, truncate_for_display};

/// How many alerts of one push the history records. This is Prometheus's batch size.
const MAX_RECORDED_ALERTS: usize = 256;
/// The labels of a larger body are not salvaged.
const MAX_SALVAGED_BYTES: usize = 1 << 20;

/// A push that was rejected in whole or in part.
pub(super) struct Rejection {
    status: StatusCode,
    /// The rejected alerts with their errors. Unknown alerts are one entry without labels.
    alerts: Vec<(LabelSet, String)>,
}

impl Rejection {
    pub(super) fn of_alerts(status: StatusCode, alerts: Vec<(LabelSet, String)>) -> Self {
        Self { status, alerts }
    }

    /// A whole request was rejected. Reads as many labels from `body` as it can.
    pub(super) fn of_request(status: StatusCode, reason: &str, body: &[u8]) -> Self {
        #[derive(Deserialize)]
        struct Salvaged {
            #[serde(default)]
            labels: BTreeMap<String, serde_json::Value>,
        }
        let body = if body.len() <= MAX_SALVAGED_BYTES { body } else { &[] };
        let salvaged: Vec<Option<Salvaged>> = match serde_json::from_slice(body) {
            Ok(list) => list,
            Err(_) => vec![serde_json::from_slice(body).ok()],
        };
        let reason = truncate_for_display(reason);
        let alerts = salvaged.iter().flatten().take(MAX_RECORDED_ALERTS).map(|alert| {
            let labels =
                alert.labels.iter().filter_map(|(name, value)| Some((&**name, value.as_str()?)));
            (labels.collect(), reason.to_string())
        });
        let mut alerts: Vec<_> = alerts.collect();
        if alerts.is_empty() {
            alerts.push((LabelSet::default(), reason.into_owned()));
        }
        Self { status, alerts }
    }
}

#[derive(Default)]
pub(super) struct RejectionLog(LogLimit<StatusCode>);

impl RejectionLog {
    pub(super) fn record(
        &self,
        daemon: &Handle,
        check: &CheckHandle,
        metrics: &ApiMetrics,
        client: &str,
        rejection: Rejection,
    ) {
        let Rejection { status, alerts } = rejection;
        let Some((labels, reason)) = alerts.first() else { return };
        metrics.rejected.with_label_values(&[status.as_str()]).inc();

        let warning = match labels.get("alertname") {
            Some(name) if alerts.len() > 1 => format!("{name:.100} and others: {reason}"),
            Some(name) => format!("{name:.100}: {reason}"),
            None => reason.clone(),
        };
        check.warn_of_rejected_push(client, &warning);

        if let Some(suppressed) = self.0.admit(status, Instant::now()) {
            tracing::warn!(
                component = "intake",
                status = status.as_u16(),
                client,
                alertname = labels.get("alertname").map(truncate_for_display).as_deref(),
                err = &*truncate_for_display(reason),
                suppressed = (suppressed > 0).then_some(suppressed),
                "Rejected pushed alerts"
            );
        }
        let alerts = alerts.into_iter().take(MAX_RECORDED_ALERTS);
        daemon.record_rejected(alerts, status.as_u16(), clock::now());
    }
}
