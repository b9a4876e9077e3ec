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
const LONGEST_WORK: Duration = Duration::from_secs(10);

/// Where no place has become free by itself for so long, others have to make room: a crowd is served quickly. From then on
/// they make it at once, until nobody has had to for a while.
const PATIENCE: Duration = Duration::from_millis(50);
const SIEGE: Duration = Duration::from_secs(10);

/// Who has kept us waiting for less is no slower than a good client on a long line: for its first byte, which comes right
/// behind the connection, for its first request, and for another.
const MUTE: Duration = Duration::from_millis(40);
const SILENT: Duration = Duration::from_millis(250);
const TARDY: Duration = Duration::from_secs(1);

/// What is to give way has so long to show a request that is on its way.
const LAST_CHANCE: Duration = Duration::from_millis(5);

/// How often at most the log says that the limit is reached.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

/// How many connections may be open at once, over all the listeners that share it.
#[derive(Debug, Clone)]
pub struct ConnectionLimit(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    most: usize,
    /// Held for a look or a change.
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// In the order in which they came.
    connections: BTreeMap<u64, Open>,
    listeners: Vec<Share>,
    next: u64,
    /// When connections last had to make room.
    displaced: Option<Instant>,
    warned: Option<Instant>,
}

/// A listener's part.
#[derive(Debug, Default)]
struct Share {
    open: usize,
    /// Woken whenever a connection has ended.
    freed: Arc<Notify>,
}

#[derive(Debug)]
struct Open {
    listener: usize,
    /// How many of its requests have arrived whole and are not answered yet.
    working: usize,
    heard: Heard,
    /// When it last did something: came, sent the head or the end of a request, was answered.
    since: Instant,
    /// It is to give way if nothing has happened on it since this time.
    unwanted: Option<Instant>,
    wake: Arc<Notify>,
}

/// What has come over a connection so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Heard {
    Nothing,
    Bytes,
    Request,
}

impl ConnectionLimit {
    /// At most `connections` at once (`--web.max-connections`).
    #[must_use]
    pub fn new(connections: usize) -> Self {
        Self(Arc::new(Shared { most: connections.max(1), state: Mutex::default() }))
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
    fn change(&self, id: u64, change: impl FnOnce(&mut Open)) {
        if let Some(open) = self.lock().connections.get_mut(&id) {
            open.since = Instant::now();
            change(open);
        }
    }
}

impl State {
    /// What each listener has to itself.
    fn reserved(&self, most: usize) -> usize {
        most / (4 * self.listeners.len().max(1))
    }

    fn has_room(&self, listener: usize, most: usize) -> bool {
        let reserved = self.reserved(most);
        let beyond: usize =
            self.listeners.iter().map(|share| share.open.saturating_sub(reserved)).sum();
        self.listeners[listener].open < reserved || beyond < most - reserved * self.listeners.len()
    }

    /// Tells the connections that have kept us waiting the longest to give way, some at once. Those of listeners that have
    /// no more than their own part stay.
    fn displace(&mut self, most: usize, now: Instant) {
        self.displaced = Some(now);
        let reserved = self.reserved(most);
        let crowded: Vec<bool> = self.listeners.iter().map(|share| share.open > reserved).collect();
        let candidates = self.connections.values_mut().filter(|open| {
            let allowed = match (open.working, open.heard) {
                (0, Heard::Nothing) => MUTE,
                (0, Heard::Bytes) => SILENT,
                (0, Heard::Request) => TARDY,
                _ => LONGEST_WORK,
            };
            crowded[open.listener] && now.duration_since(open.since) > allowed
        });
        let mut candidates: Vec<_> = candidates.collect();
        candidates.sort_unstable_by_key(|open| (open.working > 0, open.since));
        for open in candidates.into_iter().take((most / 16).max(1)) {
            open.unwanted = Some(open.since);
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
    pub(super) async fn enter(&self, address: &str) -> Place {
        let mut has_waited = false;
        loop {
            if let Some(place) = self.try_enter(address, has_waited) {
                return place;
            }
            has_waited = tokio::time::timeout(PATIENCE, self.freed.notified()).await.is_err();
        }
    }

    fn try_enter(&self, address: &str, displaces: bool) -> Option<Place> {
        let now = Instant::now();
        let most = self.shared.most;
        let mut state = self.shared.lock();
        if !state.has_room(self.listener, most) {
            if !displaces && state.displaced.is_none_or(|at| now.duration_since(at) > SIEGE) {
                return None;
            }
            state.displace(most, now);
            if state.warned.is_none_or(|warned| now.duration_since(warned) > WARNING_INTERVAL) {
                state.warned = Some(now);
                tracing::warn!(
                    component = "web",
                    address,
                    limit = most,
                    "As many connections as may be open: those that keep us waiting the longest are closed for new ones"
                );
            }
            return None;
        }
        let id = state.next;
        state.next += 1;
        state.listeners[self.listener].open += 1;
        let wake = Arc::<Notify>::default();
        let open = Open {
            listener: self.listener,
            working: 0,
            heard: Heard::Nothing,
            since: now,
            unwanted: None,
            wake: Arc::clone(&wake),
        };
        state.connections.insert(id, open);
        Some(Place(Activity { shared: Arc::clone(&self.shared), id, wake }))
    }
}

/// The place of a connection, free again when this is dropped.
#[derive(Debug)]
pub(in crate::net) struct Place(Activity);

impl Place {
    pub(super) fn first_bytes(&self) {
        self.0.shared.change(self.0.id, |open| open.heard = Heard::Bytes);
    }

    pub(super) fn activity(&self) -> Activity {
        self.0.clone()
    }
}

impl Drop for Place {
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
        self.shared.change(self.id, |open| open.heard = Heard::Request);
        Arc::new(Exchange { activity: self.clone(), is_whole: AtomicBool::new(false) })
    }

    /// Whether a request has come at all.
    #[must_use]
    pub fn has_asked(&self) -> bool {
        self.shared
            .lock()
            .connections
            .get(&self.id)
            .is_some_and(|open| open.heard == Heard::Request)
    }

    /// Whether so many connections are open that none should be kept for later.
    #[must_use]
    pub fn is_crowded(&self) -> bool {
        self.shared.lock().connections.len() > self.shared.most / 4 * 3
    }

    /// Returns when the connection has to give way to another.
    pub async fn displaced(&self) {
        loop {
            self.wake.notified().await;
            tokio::time::sleep(LAST_CHANCE).await;
            let state = self.shared.lock();
            if state.connections.get(&self.id).is_none_or(|open| open.unwanted == Some(open.since))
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
    is_whole: AtomicBool,
}

impl Exchange {
    /// The request is there as a whole: from now on the client waits for us.
    pub fn is_whole(&self) {
        if !self.is_whole.swap(true, Ordering::Relaxed) {
            self.activity.shared.change(self.activity.id, |open| open.working += 1);
        }
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        let worked = usize::from(*self.is_whole.get_mut());
        self.activity.shared.change(self.activity.id, |open| open.working -= worked);
    }
}
