//! What a target's `/api/v2/status` has revealed: whether it is one Alertmanager, and whether its
//! clock agrees with ours.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::warn;

use super::identity::Identity;
use super::listing::Listing;
use super::post::{Api, StatusResponse, Trust};
use super::start_delay::StartDelay;
use crate::engine::SilenceTable;
use crate::model::{Timestamp, format_duration};

/// Alerts are valid for minutes, so a larger difference can end them on arrival.
const MAX_CLOCK_OFFSET_SECONDS: u64 = 60;
/// A recovery's resolves share one listing, unless they are held for longer than this.
const MAX_LISTING_AGE: Duration = Duration::from_secs(10);
/// After a listing that was not quick, precautions wait this many times as long as it took.
const LISTING_PAUSE_FACTOR: u32 = 500;
const QUICK_LISTING: Duration = Duration::from_millis(10);
const MAX_LISTING_PAUSE: Duration = Duration::from_mins(2);
const BALANCING_WARNING: &str = "The address balances over several Alertmanagers, so each gets only \
    some of the pushes and can send false resolves. List each replica as a target, \
    unless they replicate alerts as Mimir's do";

/// Shared between the manager and the one task that runs for the target.
#[derive(Debug, Clone)]
pub(super) struct Observed(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    requested_at: Option<Instant>,
    /// When the last request began that has shown the known process before resolves.
    read_for_resolves_at: Option<Instant>,
    /// The last such read with which it has begun a round of resolves.
    round_at: Option<Instant>,
    /// Whether it, or a target that it replaces, has served API v2.
    expects_api: bool,
    /// Set if the last response was not a status.
    missing_api: Option<MissingApi>,
    /// How many seconds its clock is ahead, if the difference is too large.
    clock_offset: Option<i64>,
    resolve_timeout: Option<Duration>,
    identity: Identity,
    config: Option<Arc<str>>,
    listing: Option<(Instant, Arc<Listing>)>,
    lists_again_at: Option<Instant>,
    /// With the time at which they were read.
    silences: Option<(Timestamp, Arc<SilenceTable>)>,
    start_delay: StartDelay,
}

/// Why a target has responded without a status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MissingApi {
    /// It has responded with a redirect or a client error, or has never served API v2.
    NotServed,
    /// Something else responds with 2xx in place of a former API v2 target.
    Replaced,
}

impl State {
    /// A target that has never served the API is no Alertmanager, so its restarts are never seen.
    fn holds_resolves(&self) -> bool {
        self.expects_api && self.identity.holds_resolves(Instant::now())
    }
}

impl Observed {
    pub(super) fn new(expects_api: bool) -> Self {
        Self(Arc::new(Mutex::new(State { expects_api, ..State::default() })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a status request to `url`.
    pub(super) fn record(&self, url: &str, status: &StatusResponse) {
        let mut state = self.state();
        let now = Instant::now();
        state.requested_at = Some(now);

        let was_balanced = state.identity.is_balanced(now);
        match status.api {
            Api::V2 { started_at } => {
                state.expects_api = true;
                state.resolve_timeout = status.resolve_timeout;
                state.identity.on_status(Some(started_at), now);
            }
            Api::Other | Api::Missing => state.identity.on_status(None, now),
            Api::Unknown => state.identity.on_failed_status(now),
        }
        state.missing_api = match status.api {
            Api::V2 { .. } => None,
            Api::Other if state.expects_api => Some(MissingApi::Replaced),
            Api::Other | Api::Missing => Some(MissingApi::NotServed),
            Api::Unknown => return,
        };

        let offset =
            status.clock_offset.filter(|offset| offset.unsigned_abs() > MAX_CLOCK_OFFSET_SECONDS);
        let previous = std::mem::replace(&mut state.clock_offset, offset);
        let is_balanced = state.identity.is_balanced(now);
        drop(state);

        if is_balanced && !was_balanced {
            warn!(component = "notifier", alertmanager = url, "{BALANCING_WARNING}");
        }
        if let (None, Some(offset)) = (previous, offset) {
            warn!(component = "notifier", alertmanager = url, "{}", clock_warning(offset));
        }
    }

    /// Returns true if the configuration differs from the last one.
    pub(super) fn is_new_config(&self, config: &Arc<str>) -> bool {
        self.state().config.replace(Arc::clone(config)).as_ref() != Some(config)
    }

    /// The last listing, if it is recent.
    pub(super) fn listing(&self) -> Option<Arc<Listing>> {
        let state = self.state();
        let (at, listing) = state.listing.as_ref()?;
        (at.elapsed() < MAX_LISTING_AGE).then(|| Arc::clone(listing))
    }

    pub(super) fn set_listing(&self, listing: Arc<Listing>, took: Duration) {
        let pause = took.saturating_sub(QUICK_LISTING).saturating_mul(LISTING_PAUSE_FACTOR);
        let (mut state, now) = (self.state(), Instant::now());
        state.lists_again_at = Some(now + pause.min(MAX_LISTING_PAUSE));
        state.listing = Some((now, listing));
    }

    pub(super) fn may_list(&self) -> bool {
        self.state().lists_again_at.is_none_or(|at| at <= Instant::now())
    }

    pub(super) fn read_for_resolves_at(&self) -> Option<Instant> {
        self.state().read_for_resolves_at
    }

    /// A handshake that `began` then has found no new process.
    pub(super) fn set_read_for_resolves(&self, began: Instant) {
        let mut state = self.state();
        if state.identity.is_identified() {
            state.read_for_resolves_at = Some(began);
        }
    }

    pub(super) fn round_at(&self) -> Option<Instant> {
        self.state().round_at
    }

    pub(super) fn begin_round(&self) {
        let mut state = self.state();
        state.round_at = state.read_for_resolves_at;
    }

    /// The silences, if they were read after this time.
    pub(super) fn silences(&self, after: Timestamp) -> Option<Arc<SilenceTable>> {
        self.state().silences.as_ref().filter(|(at, _)| *at >= after).map(|(_, it)| Arc::clone(it))
    }

    pub(super) fn set_silences(&self, read_at: Timestamp, silences: Arc<SilenceTable>) {
        self.state().silences = Some((read_at, silences));
    }

    /// A backlog has been delivered, or a new one begins.
    pub(super) fn forget_lists(&self) {
        let mut state = self.state();
        (state.listing, state.silences) = (None, None);
    }

    /// Reads or updates what is known about its start delay.
    pub(super) fn start_delay<T>(&self, access: impl FnOnce(&mut StartDelay) -> T) -> T {
        access(&mut self.state().start_delay)
    }

    /// When the status was last requested.
    pub(super) fn requested_at(&self) -> Option<Instant> {
        self.state().requested_at
    }

    /// Whether the status must be read before the next request.
    pub(super) fn is_due(&self, interval: Duration) -> bool {
        let state = self.state();
        state.missing_api == Some(MissingApi::Replaced)
            || state.holds_resolves()
            || state.requested_at.is_none_or(|at| at.elapsed() >= interval)
    }

    /// Returns true while an Alertmanager's status is missing, so that it may have restarted.
    pub(super) fn lacks_status(&self) -> bool {
        let state = self.state();
        state.expects_api && (state.missing_api.is_some() || !state.identity.is_identified())
    }

    /// Returns true while its resolves wait for that status.
    pub(super) fn holds_resolves(&self) -> bool {
        self.state().holds_resolves()
    }

    /// Reads or updates what is known about its process, at the current time.
    pub(super) fn identity<T>(&self, access: impl FnOnce(&mut Identity, Instant) -> T) -> T {
        access(&mut self.state().identity, Instant::now())
    }

    /// Returns true if the process with this start time is the first, or has replaced the `known` one.
    pub(super) fn is_new_process(&self, started_at: Timestamp, known: Option<Timestamp>) -> bool {
        known.is_none_or(|known| self.identity(|it, now| it.replaces(started_at, known, now)))
    }

    /// Makes the next request wait for a new status.
    pub(super) fn expire(&self) {
        self.state().requested_at = None;
    }

    pub(super) fn resolve_timeout(&self) -> Option<Duration> {
        self.state().resolve_timeout
    }

    pub(super) fn trust(&self) -> Trust {
        let state = self.state();
        match state.missing_api {
            Some(MissingApi::Replaced) => Trust::Replaced,
            None if state.expects_api => Trust::ServesApi,
            Some(MissingApi::NotServed) | None => Trust::Unverified,
        }
    }

    /// The problems that do not make requests fail.
    pub(super) fn warnings(&self) -> Vec<String> {
        let state = self.state();
        let mut warnings = Vec::new();
        if state.missing_api == Some(MissingApi::NotServed) {
            let warning = "The target does not serve /api/v2/status to tocsin, which therefore \
                           cannot tell whether an Alertmanager receives the alerts. Check the \
                           credentials, the address and any proxy";
            warnings.push(warning.to_owned());
        }
        warnings.extend(state.clock_offset.map(clock_warning));
        if state.identity.is_balanced(Instant::now()) {
            warnings.push(BALANCING_WARNING.to_owned());
        }
        warnings
    }
}

fn clock_warning(offset: i64) -> String {
    let difference = format_duration(Duration::from_secs(offset.unsigned_abs()));
    let (direction, effect) = if offset > 0 {
        ("ahead of", "alerts can expire there before they are notified")
    } else {
        ("behind", "it resolves alerts late")
    };
    format!(
        "The Alertmanager's clock is {difference} {direction} tocsin's, so {effect}. Synchronize \
         the clocks"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_process_that_responds_again_shows_a_load_balancer() {
        let observed = Observed::new(true);
        let warns = |seconds| {
            let api = Api::V2 { started_at: Timestamp::from_unix(seconds, 0) };
            observed.record("am", &StatusResponse { api, ..StatusResponse::default() });
            !observed.warnings().is_empty()
        };
        assert_eq!(
            [5, 5, 9, 7, 7, 5, 5].map(warns),
            [false, false, false, false, false, true, true]
        );
        tokio::time::advance(Duration::from_hours(1)).await;
        assert!(!warns(5));
    }
}
