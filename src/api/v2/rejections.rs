//! Makes rejected pushes visible in the log, the metrics and the history. Rule engines log the
//! response, but their logs are rarely where anyone looks for a missing page.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use http::StatusCode;
use serde::Deserialize;
use tokio::time::Instant;

use crate::api::metrics::ApiMetrics;
use crate::daemon::{Handle, clock};
use crate::model::{LabelSet, truncate_for_display};

/// Each status is logged at most this often.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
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
    pub(super) fn of_alerts(alerts: Vec<(LabelSet, String)>) -> Self {
        Self { status: StatusCode::BAD_REQUEST, alerts }
    }

    /// A whole request was rejected. Reads as many labels from `body` as it can.
    pub(super) fn of_request(status: StatusCode, reason: &str, body: &[u8]) -> Self {
        #[derive(Deserialize)]
        struct Salvaged {
            #[serde(default)]
            labels: BTreeMap<String, serde_json::Value>,
        }
        let body = if body.len() <= MAX_SALVAGED_BYTES { body } else { &[] };
        let salvaged: Vec<Salvaged> = serde_json::from_slice(body).unwrap_or_default();
        let reason = truncate_for_display(reason);
        let alerts = salvaged.iter().take(MAX_RECORDED_ALERTS).map(|alert| {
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

/// For each status: when it was last logged, and how many rejections have not been logged since.
#[derive(Default)]
pub(super) struct RejectionLog(Mutex<HashMap<StatusCode, (Instant, u64)>>);

impl RejectionLog {
    pub(super) fn record(
        &self,
        daemon: &Handle,
        metrics: &ApiMetrics,
        client: &str,
        rejection: Rejection,
    ) {
        let Rejection { status, alerts } = rejection;
        let Some((labels, reason)) = alerts.first() else { return };
        metrics.rejected.with_label_values(&[status.as_str()]).inc();
        if let Some(suppressed) = self.admit(status, Instant::now()) {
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

    /// Returns how many lines were suppressed, or `None` if this one is too.
    fn admit(&self, status: StatusCode, now: Instant) -> Option<u64> {
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match logged.get_mut(&status) {
            Some((at, suppressed)) if now < *at + LOG_INTERVAL => {
                *suppressed += 1;
                None
            }
            _ => Some(logged.insert(status, (now, 0)).map_or(0, |(_, suppressed)| suppressed)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_status_is_logged_once_per_interval() {
        let (log, start) = (RejectionLog::default(), Instant::now());
        let admit = |status, seconds| log.admit(status, start + Duration::from_secs(seconds));
        let bad = [0, 1, 9, 10].map(|seconds| admit(StatusCode::BAD_REQUEST, seconds));
        assert_eq!(bad, [Some(0), None, None, Some(2)]);
        assert_eq!(admit(StatusCode::GONE, 11), Some(0));
    }
}
