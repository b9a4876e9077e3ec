//! The limit on concurrent GET requests (`--web.get-concurrency`), shared by all endpoints.

use std::sync::Arc;

use http::StatusCode;
use http::header::{HeaderName, HeaderValue};
use prometheus::IntGauge;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::response::{self, Answer};

/// Requests over the limit are rejected, not queued.
#[derive(Debug, Clone)]
pub struct GetLimit {
    room: Arc<Semaphore>,
    most: usize,
}

impl GetLimit {
    /// A `limit` of 0 means the number of CPUs, but at least 8.
    #[must_use]
    pub fn new(most: usize) -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let most = if most == 0 { processors.max(8) } else { most.min(Semaphore::MAX_PERMITS) };
        Self { room: Arc::new(Semaphore::new(most)), most }
    }

    /// Returns a permit to hold until the response has been sent, or `None` at the limit.
    pub(crate) fn enter(&self, in_flight: &IntGauge) -> Option<Place> {
        let permit = Arc::clone(&self.room).try_acquire_owned().ok()?;
        in_flight.inc();
        Some(Place { _permit: permit, in_flight: in_flight.clone() })
    }

    pub(crate) fn is_reached(&self) -> bool {
        self.room.available_permits() == 0
    }

    /// The response to a request over the limit.
    pub(crate) fn refusal(&self) -> Answer {
        let text = format!(
            "Limit of concurrent GET requests reached ({}), try again later.\n\n",
            self.most
        );
        let answer = response::text(StatusCode::SERVICE_UNAVAILABLE, text);
        response::with_header(answer, HeaderName::from_static("x-content-type-options"), "nosniff")
    }
}

/// Counts one request as in flight until it is dropped.
#[derive(Debug)]
pub(crate) struct Place {
    _permit: OwnedSemaphorePermit,
    in_flight: IntGauge,
}

impl Drop for Place {
    fn drop(&mut self) {
        self.in_flight.dec();
    }
}

/// The response to a request that exceeded `--web.timeout`.
pub(crate) fn timed_out(after: std::time::Duration) -> Answer {
    let text = format!("Exceeded configured timeout of {}.", crate::model::format_duration(after));
    let mut answer = response::whole(StatusCode::SERVICE_UNAVAILABLE, None, text);
    answer
        .headers_mut()
        .insert("content-type", HeaderValue::from_static("text/html; charset=utf-8"));
    answer
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;
    use hyper::body::Body as _;

    use super::*;

    #[tokio::test]
    async fn a_place_is_free_again_when_the_answer_has_left() {
        let limit = GetLimit::new(1);
        let in_flight = IntGauge::new("in_flight", "GET requests").unwrap();
        let place = limit.enter(&in_flight).unwrap();
        assert!(limit.enter(&in_flight).is_none());
        let answer = response::holding(response::text(StatusCode::OK, "x"), place);
        assert!(limit.enter(&in_flight).is_none());
        assert_eq!(answer.body().size_hint().exact(), Some(1), "the length is known ahead");
        drop(answer.into_body().collect().await);
        assert_eq!(in_flight.get(), 0);
        assert!(limit.enter(&in_flight).is_some());
    }
}
