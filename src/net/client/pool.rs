//! The connections to one server, and which of them a request uses.
//!
//! A reqwest client has one HTTP/2 connection per server, and queues the requests beyond that
//! connection's stream limit while their timeouts run. It does not reveal the limit. So each client
//! gets only a few requests at a time, and further requests get further clients.

use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, Weak};

use ::http::{StatusCode, Version, header};

/// Far below the 100 streams that RFC 9113 recommends as a server's lowest limit.
pub(super) const MAX_STREAMS: usize = 8;
/// After this many 502, 503 or 504 responses in a row, new requests get new connections. A proxy or
/// service mesh may tie a connection to a backend that is gone.
const MAX_GATEWAY_ERRORS: u8 = 3;

/// A reqwest client and its connections. Each request holds a reference until its response is
/// read, so the reference count is the number of requests in flight.
#[derive(Debug)]
pub(super) struct PooledClient {
    pub(super) client: reqwest::Client,
    gateway_errors: AtomicU8,
    /// Whether its last response announced the end of the connection.
    is_closing: AtomicBool,
}

impl PooledClient {
    fn new(client: reqwest::Client) -> Self {
        Self { client, gateway_errors: AtomicU8::new(0), is_closing: AtomicBool::new(false) }
    }

    pub(super) fn record_keep_alive(&self, response: &reqwest::Response) {
        // The header is a list, and may be repeated.
        let says = |option: &[u8]| {
            let values = response.headers().get_all(header::CONNECTION).iter();
            let mut options = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
            options.any(|it| it.trim_ascii().eq_ignore_ascii_case(option))
        };

        let is_closing = match response.version() {
            Version::HTTP_10 => !says(b"keep-alive"),
            _ => says(b"close"),
        };
        self.is_closing.store(is_closing, Ordering::Relaxed);
    }

    pub(super) fn is_closing(&self) -> bool {
        self.is_closing.load(Ordering::Relaxed)
    }

    pub(super) fn record_status(&self, status: StatusCode) {
        let errors = self.gateway_errors.load(Ordering::Relaxed);
        let is_gateway_error = matches!(status.as_u16(), 502..=504);
        let errors = if is_gateway_error { errors.saturating_add(1) } else { 0 };
        self.gateway_errors.store(errors, Ordering::Relaxed);
    }

    fn is_stale(&self) -> bool {
        self.gateway_errors.load(Ordering::Relaxed) >= MAX_GATEWAY_ERRORS
    }
}

/// The clients of one server.
#[derive(Debug, Default)]
pub(super) struct Pool {
    /// Keeps its connections while idle.
    first: Option<Arc<PooledClient>>,
    /// Each closes its connections when its last request ends.
    overflow: Vec<Weak<PooledClient>>,
}

impl Pool {
    /// Returns a client with fewer than `max_requests` in flight. Calls `build` if there is none.
    pub(super) fn checkout(
        &mut self,
        max_requests: usize,
        build: impl FnOnce() -> reqwest::Result<reqwest::Client>,
    ) -> reqwest::Result<Arc<PooledClient>> {
        self.first.take_if(|first| first.is_stale());
        // One reference is the pool's.
        if let Some(first) = self.first.as_ref().filter(|it| Arc::strong_count(it) <= max_requests)
        {
            return Ok(Arc::clone(first));
        }
        self.overflow.retain(|client| client.strong_count() > 0);
        let free = self.overflow.iter().filter(|client| client.strong_count() < max_requests);
        if let Some(client) = free.filter_map(Weak::upgrade).find(|client| !client.is_stale()) {
            return Ok(client);
        }
        let client = Arc::new(PooledClient::new(build()?));
        match self.first {
            None => self.first = Some(Arc::clone(&client)),
            Some(_) => self.overflow.push(Arc::downgrade(&client)),
        }
        Ok(client)
    }
}
