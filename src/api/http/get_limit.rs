//! The limit on concurrent GET requests (`--web.get-concurrency`).

use std::sync::Arc;

use http::StatusCode;
use http::header::HeaderName;
use prometheus::IntGauge;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::response::{self, Response};

/// Requests over the limit are rejected, not queued.
#[derive(Debug, Clone)]
pub struct GetLimit {
    permits: Arc<Semaphore>,
    limit: usize,
}

impl GetLimit {
    /// A `limit` of 0 means the number of CPUs, but at least 8.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        let limit = if limit == 0 { cpus.max(8) } else { limit.min(Semaphore::MAX_PERMITS) };
        Self { permits: Arc::new(Semaphore::new(limit)), limit }
    }

    /// Returns a permit to hold until the response has been sent, or `None` at the limit.
    pub(crate) fn try_acquire(&self, in_flight: &IntGauge) -> Option<GetPermit> {
        let permit = Arc::clone(&self.permits).try_acquire_owned().ok()?;
        in_flight.inc();
        Some(GetPermit { _permit: permit, in_flight: in_flight.clone() })
    }

    pub(crate) fn is_reached(&self) -> bool {
        self.permits.available_permits() == 0
    }

    /// The response to a request over the limit.
    pub(crate) fn rejection(&self) -> Response {
        let text = format!(
            "Limit of concurrent GET requests reached ({}), try again later.\n\n",
            self.limit
        );
        let response = response::text(StatusCode::SERVICE_UNAVAILABLE, text);
        response::with_header(
            response,
            HeaderName::from_static("x-content-type-options"),
            "nosniff",
        )
    }
}

/// Counts one request as in flight until it is dropped.
#[derive(Debug)]
pub(crate) struct GetPermit {
    _permit: OwnedSemaphorePermit,
    in_flight: IntGauge,
}

impl Drop for GetPermit {
    fn drop(&mut self) {
        self.in_flight.dec();
    }
}

/// The response to a request that exceeded `--web.timeout`.
pub(crate) fn timed_out(after: std::time::Duration) -> Response {
    let text = format!("Exceeded configured timeout of {}.", crate::model::format_duration(after));
    response::with_body(StatusCode::SERVICE_UNAVAILABLE, Some("text/html; charset=utf-8"), text)
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;
    use hyper::body::Body as _;

    use super::*;

    #[tokio::test]
    async fn releases_the_permit_when_the_body_is_sent() {
        let limit = GetLimit::new(1);
        let in_flight = IntGauge::new("in_flight", "GET requests").unwrap();
        let permit = limit.try_acquire(&in_flight).unwrap();
        assert!(limit.try_acquire(&in_flight).is_none());
        let response = response::with_guard(response::text(StatusCode::OK, "x"), permit);
        assert!(limit.try_acquire(&in_flight).is_none());
        assert_eq!(
            response.body().size_hint().exact(),
            Some(1),
            "the guard must preserve the size hint"
        );
        drop(response.into_body().collect().await);
        assert_eq!(in_flight.get(), 0);
        assert!(limit.try_acquire(&in_flight).is_some());
    }
}
