//! How many connections may be open at once, and who gives way when there are more.
//!
//! Each listener has a part of the limit to itself, so that a crowd at one leaves the others open; the rest is for all.
//! At the limit new connections take the places of those that have kept us waiting the longest: for a request, for the rest
//! of it, or for taking its answer. Whoever asks and reads as clients do is never among them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// A request that takes longer has no client any more that waits for it.
const MAX_HANDLING_TIME: Duration = Duration::from_secs(10);

/// Where no place has become free by itself for so long, others have to make room: a crowd is served quickly. From then on
/// they make it at once, until nobody has had to for a while.
const EVICTION_DELAY: Duration = Duration::from_millis(50);
const OVERLOAD_WINDOW: Duration = Duration::from_secs(10);

/// Who has kept us waiting for less is no slower than a good client on a long line: for its first byte, which comes right
/// behind the connection, for its first request, and for another.
const FIRST_BYTE_GRACE: Duration = Duration::from_millis(40);
const FIRST_REQUEST_GRACE: Duration = Duration::from_millis(250);
const IDLE_GRACE: Duration = Duration::from_secs(1);

/// What is to give way has so long to show a request that is on its way.
const EVICTION_GRACE: Duration = Duration::from_millis(5);

/// How often at most the log says that the limit is reached.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

/// How many connections may be open at once, over all the listeners that share it.
#[derive(Debug, Clone)]
pub struct ConnectionLimit(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    max: usize,
    /// Held for a look or a change.
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// In the order in which they came.
    connections: BTreeMap<u64, ConnectionState>,
    listeners: Vec<Share>,
    next: u64,
    /// When connections last had to make room.
    last_eviction: Option<Instant>,
    last_warning: Option<Instant>,
}

/// A listener's part.
#[derive(Debug, Default)]
struct Share {
    open: usize,
    /// Woken whenever a connection has ended.
    freed: Arc<Notify>,
}

#[derive(Debug)]
struct ConnectionState {
    listener: usize,
    /// How many of its requests have arrived whole and are not answered yet.
    active_requests: usize,
    received: Received,
    /// When it last did something: came, sent the head or the end of a request, was answered.
    last_activity: Instant,
    /// It is to give way if nothing has happened on it since this time.
    evict_if_idle_since: Option<Instant>,
    wake: Arc<Notify>,
}

/// What has come over a connection so far.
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

    /// The part of one more listener.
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

    /// Changes what is known of a connection; what has left already is not there any more.
    fn change(&self, id: u64, change: impl FnOnce(&mut ConnectionState)) {
        if let Some(open) = self.lock().connections.get_mut(&id) {
            open.last_activity = Instant::now();
            change(open);
        }
    }
}

impl State {
    /// What each listener has to itself.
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

    /// Tells the connections that have kept us waiting the longest to give way, some at once. Those of listeners that have
    /// no more than their own part stay.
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

/// A listener's part of the limit.
#[derive(Debug)]
pub(super) struct ListenerShare {
    shared: Arc<Shared>,
    listener: usize,
    freed: Arc<Notify>,
}

impl ListenerShare {
    /// A place for one more connection. Waits for one while the limit is reached.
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
                    "As many connections as may be open: those that keep us waiting the longest are closed for new ones"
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

/// The place of a connection, free again when this is dropped.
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

/// What happens on a connection, which decides whether it gives way to others.
#[derive(Debug, Clone)]
pub struct Activity {
    shared: Arc<Shared>,
    id: u64,
    wake: Arc<Notify>,
}

impl Activity {
    /// The head of a request is there. The request lasts until what this gives is dropped.
    #[must_use]
    pub fn request(&self) -> Arc<Exchange> {
        self.shared.change(self.id, |open| open.received = Received::Request);
        Arc::new(Exchange { activity: self.clone(), is_complete: AtomicBool::new(false) })
    }

    /// Whether a request has come at all.
    #[must_use]
    pub fn has_asked(&self) -> bool {
        self.shared
            .lock()
            .connections
            .get(&self.id)
            .is_some_and(|open| open.received == Received::Request)
    }

    /// Whether so many connections are open that none should be kept for later.
    #[must_use]
    pub fn is_crowded(&self) -> bool {
        self.shared.lock().connections.len() > self.shared.max / 4 * 3
    }

    /// Returns when the connection has to give way to another.
    pub async fn displaced(&self) {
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

/// A request on its connection.
#[derive(Debug)]
pub struct Exchange {
    activity: Activity,
    is_complete: AtomicBool,
}

impl Exchange {
    /// The request is there as a whole: from now on the client waits for us.
    pub fn is_whole(&self) {
        if !self.is_complete.swap(true, Ordering::Relaxed) {
            self.activity.shared.change(self.activity.id, |open| open.active_requests += 1);
        }
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        let was_active = usize::from(*self.is_complete.get_mut());
        self.activity.shared.change(self.activity.id, |open| open.active_requests -= was_active);
    }
}
