//! Limits the number of open connections and evicts slow clients at the limit.
//!
//! Each listener has a reserved share, so a flood on one cannot block the others. The rest is
//! shared. At the limit, a new connection replaces those that have stalled the longest, whether
//! idle, sending a request or reading a response. Clients that work at normal speed are never
//! evicted.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// A request that has been handled for longer than this may be evicted: its client has probably
/// timed out.
const MAX_HANDLING_TIME: Duration = Duration::from_secs(10);

/// Eviction starts if no slot frees up within this time. It then continues without delay until none
/// was needed for `OVERLOAD_WINDOW`.
const EVICTION_DELAY: Duration = Duration::from_millis(50);
const OVERLOAD_WINDOW: Duration = Duration::from_secs(10);

/// How long a connection may stall before it can be evicted: before its first byte, before its
/// first request, and between requests. A healthy client on a slow link stays within these.
const FIRST_BYTE_GRACE: Duration = Duration::from_millis(40);
const FIRST_REQUEST_GRACE: Duration = Duration::from_millis(250);
const IDLE_GRACE: Duration = Duration::from_secs(1);

/// How long a connection marked for eviction has to show a request that is already in transit.
const EVICTION_GRACE: Duration = Duration::from_millis(5);

/// The minimum time between warnings about the limit.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

/// A limit on open connections, shared by several listeners.
#[derive(Debug, Clone)]
pub struct ConnectionLimit(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    max: usize,
    /// Never held across an await.
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Keyed by an ID that increases with each connection.
    connections: BTreeMap<u64, ConnectionState>,
    listeners: Vec<Share>,
    next: u64,
    last_eviction: Option<Instant>,
    last_warning: Option<Instant>,
}

/// The usage of one listener.
#[derive(Debug, Default)]
struct Share {
    open: usize,
    /// Notified whenever a connection closes.
    freed: Arc<Notify>,
}

#[derive(Debug)]
struct ConnectionState {
    listener: usize,
    /// Requests that are fully received and still being handled.
    active_requests: usize,
    received: Received,
    /// The time of the last accept, first byte, request head, request end or response.
    last_activity: Instant,
    /// Set when the connection is marked for eviction. Later activity cancels the eviction.
    evict_if_idle_since: Option<Instant>,
    wake: Arc<Notify>,
}

/// What a connection has sent so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Received {
    Nothing,
    Bytes,
    Request,
}

impl ConnectionLimit {
    /// At most `connections` at once (`--web.max-connections`).
    #[must_use]
    pub fn new(connections: usize) -> Self {
        Self(Arc::new(Shared { max: connections.max(1), state: Mutex::default() }))
    }

    /// Registers a listener and returns its share.
    pub(super) fn share(&self) -> ListenerShare {
        let mut state = self.0.lock();
        let freed = Arc::<Notify>::default();
        state.listeners.push(Share { open: 0, freed: Arc::clone(&freed) });
        ListenerShare { shared: Arc::clone(&self.0), listener: state.listeners.len() - 1, freed }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records activity on a connection and applies `change`. Does nothing if the connection has
    /// closed.
    fn change(&self, id: u64, change: impl FnOnce(&mut ConnectionState)) {
        if let Some(open) = self.lock().connections.get_mut(&id) {
            open.last_activity = Instant::now();
            change(open);
        }
    }
}

impl State {
    /// The number of slots reserved for each listener.
    fn reserved(&self, max: usize) -> usize {
        max / (4 * self.listeners.len().max(1))
    }

    fn has_capacity(&self, listener: usize, max: usize) -> bool {
        let reserved = self.reserved(max);
        let shared_in_use: usize =
            self.listeners.iter().map(|share| share.open.saturating_sub(reserved)).sum();
        self.listeners[listener].open < reserved
            || shared_in_use < max - reserved * self.listeners.len()
    }

    /// Marks a batch of the longest-stalled connections for eviction. Listeners within their
    /// reserved share are exempt.
    fn evict(&mut self, max: usize, now: Instant) {
        self.last_eviction = Some(now);
        let reserved = self.reserved(max);
        let crowded: Vec<bool> = self.listeners.iter().map(|share| share.open > reserved).collect();
        let candidates = self.connections.values_mut().filter(|open| {
            let allowed = match (open.active_requests, open.received) {
                (0, Received::Nothing) => FIRST_BYTE_GRACE,
                (0, Received::Bytes) => FIRST_REQUEST_GRACE,
                (0, Received::Request) => IDLE_GRACE,
                _ => MAX_HANDLING_TIME,
            };
            crowded[open.listener] && now.duration_since(open.last_activity) > allowed
        });
        let mut candidates: Vec<_> = candidates.collect();
        candidates.sort_unstable_by_key(|open| (open.active_requests > 0, open.last_activity));
        for open in candidates.into_iter().take((max / 16).max(1)) {
            open.evict_if_idle_since = Some(open.last_activity);
            open.wake.notify_one();
        }
    }
}

/// One listener's handle to the limit.
#[derive(Debug)]
pub(super) struct ListenerShare {
    shared: Arc<Shared>,
    listener: usize,
    freed: Arc<Notify>,
}

impl ListenerShare {
    /// Acquires a slot for a new connection, waiting while the limit is reached.
    pub(super) async fn acquire(&self, address: &str) -> Slot {
        let mut has_waited = false;
        loop {
            if let Some(slot) = self.try_acquire(address, has_waited) {
                return slot;
            }
            has_waited = tokio::time::timeout(EVICTION_DELAY, self.freed.notified()).await.is_err();
        }
    }

    fn try_acquire(&self, address: &str, may_evict: bool) -> Option<Slot> {
        let now = Instant::now();
        let max = self.shared.max;
        let mut state = self.shared.lock();

        if !state.has_capacity(self.listener, max) {
            if !may_evict
                && state.last_eviction.is_none_or(|at| now.duration_since(at) > OVERLOAD_WINDOW)
            {
                return None;
            }
            state.evict(max, now);

            if state
                .last_warning
                .is_none_or(|last_warning| now.duration_since(last_warning) > WARNING_INTERVAL)
            {
                state.last_warning = Some(now);
                tracing::warn!(
                    component = "web",
                    address,
                    limit = max,
                    "Reached --web.max-connections; closing the longest-stalled connections"
                );
            }
            return None;
        }

        let id = state.next;
        state.next += 1;
        state.listeners[self.listener].open += 1;
        let wake = Arc::<Notify>::default();
        let open = ConnectionState {
            listener: self.listener,
            active_requests: 0,
            received: Received::Nothing,
            last_activity: now,
            evict_if_idle_since: None,
            wake: Arc::clone(&wake),
        };
        state.connections.insert(id, open);
        Some(Slot(Activity { shared: Arc::clone(&self.shared), id, wake }))
    }
}

/// A connection's slot under the limit, released on drop.
#[derive(Debug)]
pub(in crate::net) struct Slot(Activity);

impl Slot {
    pub(super) fn first_bytes(&self) {
        self.0.shared.change(self.0.id, |open| open.received = Received::Bytes);
    }

    pub(super) fn activity(&self) -> Activity {
        self.0.clone()
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut state = self.0.shared.lock();
        if let Some(open) = state.connections.remove(&self.0.id) {
            state.listeners[open.listener].open -= 1;
        }
        for share in &state.listeners {
            share.freed.notify_one();
        }
    }
}

/// Tracks the requests on a connection, which decide whether it can be evicted.
#[derive(Debug, Clone)]
pub struct Activity {
    shared: Arc<Shared>,
    id: u64,
    wake: Arc<Notify>,
}

impl Activity {
    /// Records that a request's headers have arrived. The request lasts until the returned guard is
    /// dropped.
    #[must_use]
    pub fn request(&self) -> Arc<ActiveRequest> {
        self.shared.change(self.id, |open| open.received = Received::Request);
        Arc::new(ActiveRequest { activity: self.clone(), is_complete: AtomicBool::new(false) })
    }

    /// Returns true if the connection has sent at least one request.
    #[must_use]
    pub fn has_received_request(&self) -> bool {
        self.shared
            .lock()
            .connections
            .get(&self.id)
            .is_some_and(|open| open.received == Received::Request)
    }

    /// Returns true if over three quarters of the limit are in use, so keep-alive should be
    /// disabled.
    #[must_use]
    pub fn is_near_limit(&self) -> bool {
        self.shared.lock().connections.len() > self.shared.max / 4 * 3
    }

    /// Completes when the connection is evicted.
    pub async fn evicted(&self) {
        loop {
            self.wake.notified().await;
            tokio::time::sleep(EVICTION_GRACE).await;
            let state = self.shared.lock();
            if state
                .connections
                .get(&self.id)
                .is_none_or(|open| open.evict_if_idle_since == Some(open.last_activity))
            {
                return;
            }
        }
    }
}

/// A guard for one request on a connection.
#[derive(Debug)]
pub struct ActiveRequest {
    activity: Activity,
    is_complete: AtomicBool,
}

impl ActiveRequest {
    /// Records that the whole request has arrived, so any further delay is the server's.
    pub fn mark_complete(&self) {
        if !self.is_complete.swap(true, Ordering::Relaxed) {
            self.activity.shared.change(self.activity.id, |open| open.active_requests += 1);
        }
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        let was_active = usize::from(*self.is_complete.get_mut());
        self.activity.shared.change(self.activity.id, |open| open.active_requests -= was_active);
    }
}
