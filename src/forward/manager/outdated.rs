//! Leaves out the late resolves and the late firings of alerts that are firing again.
//!
//! While the Alertmanager or tocsin was down, another sender may have delivered a newer state, and the
//! last write wins in Alertmanager. But a frozen Alertmanager also applies tocsin's own old firing
//! late. That one is recognized by its `endsAt`, and never counts as newer.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Manager;
use super::state::{Recipient, SendResult};
use crate::forward::listing::{Filter, Listing};
use crate::forward::post::Listed;
use crate::model::{Accepted, Alert, ChangeOutcome, FiringEnd, Resolve, Suppression, Timing};

/// The API truncates times to this.
pub(super) const PRECISION: Duration = Duration::from_millis(1);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Send,
    /// A newer firing is listed.
    Outdated,
    /// It is not sent this time, and stays pending.
    Skip,
}

impl Manager {
    /// Returns the states to send, or why none can be sent.
    pub(super) async fn without_outdated(
        &self,
        to: &Recipient,
        states: Vec<Accepted>,
    ) -> Result<Vec<Accepted>, SendResult> {
        let is_late = |state: &&Accepted| match state.timing {
            Timing::AsPushed | Timing::LateEvent => false,
            Timing::Resolve(Resolve::Pushed, _) => {
                to.is_failing || state.alert.updated_at < to.contact.healthy_since
            }
            Timing::Resolve(..) | Timing::Ended(_) => true,
        };
        if !states.iter().any(|it| is_late(&it)) {
            return Ok(states);
        }

        let wanted = Vec::from_iter(states.iter().filter(is_late).map(|it| &it.alert.labels));
        let listing = match to.observed.listing() {
            Some(listing) if listing.covers(&wanted) => listing,
            // A long backlog would otherwise take one listing for each batch.
            Some(_) if to.queued >= self.0.options.max_batch_size => {
                self.list_firing(to, Filter::default()).await?
            }
            _ => self.list_firing(to, Filter::of(&wanted)).await?,
        };

        let (mut send, mut outdated, mut skipped) = (Vec::new(), Vec::new(), Vec::new());
        for state in states {
            match if is_late(&&state) { judge(&state, &listing) } else { Verdict::Send } {
                Verdict::Send => send.push(state),
                Verdict::Outdated => outdated.push(state),
                Verdict::Skip => skipped.push(state),
            }
        }
        self.leave_out(to, &outdated, ChangeOutcome::Superseded).await;
        self.leave_out(to, &skipped, ChangeOutcome::Suppressed(Suppression::NothingNew)).await;
        Ok(send)
    }

    async fn list_firing(
        &self,
        to: &Recipient,
        filter: Filter,
    ) -> Result<Arc<Listing>, SendResult> {
        match to.handshake_before_resolves(&*self.0.store).await {
            SendResult::Connected if to.has_begun_to_hold() => Err(SendResult::Outdated),
            SendResult::Connected => {
                let began = Instant::now();
                let listing =
                    Arc::new(Listing::read(&to.entry, &to.contact.destination.url, filter).await);
                to.observed.set_listing(Arc::clone(&listing), began.elapsed());
                Ok(listing)
            }
            interrupted => Err(interrupted),
        }
    }
}

fn judge(state: &Accepted, listing: &Listing) -> Verdict {
    let (kind, end) = match state.timing {
        Timing::Resolve(kind, end) => (kind, end),
        Timing::Ended(end) => (Resolve::Pushed, end),
        Timing::AsPushed | Timing::LateEvent => return Verdict::Send,
    };
    let Some(firing) = &listing.firing else {
        let is_senders_own = matches!(kind, Resolve::Pushed | Resolve::Resent);
        return if is_senders_own || end.is_only_path { Verdict::Send } else { Verdict::Skip };
    };

    match firing.get(&state.alert.labels) {
        None if kind == Resolve::Repeated => Verdict::Skip,
        None => Verdict::Send,
        // A direct push would have overwritten that too.
        Some(listed) if kind == Resolve::Pushed && listed.updated_at <= state.alert.updated_at => {
            Verdict::Send
        }
        Some(listed) if is_own(listed, &state.alert, end) => Verdict::Send,
        // It may be tocsin's own event without `endsAt`, applied late. It could time out before its flush.
        Some(listed)
            if matches!(state.timing, Timing::Ended(_))
                && end.is_event
                && listed.ends_at < state.alert.ends_at =>
        {
            Verdict::Send
        }
        Some(_) => Verdict::Outdated,
    }
}

/// Returns true if the listed firing is one that tocsin has sent before this end.
fn is_own(listed: &Listed, alert: &Alert, end: FiringEnd) -> bool {
    let is_latest = end.valid_until < listed.ends_at + PRECISION;
    // An event's link may differ from one push to the next.
    let has_sender = end.is_event || Alert::sender_of(&listed.generator_url) == alert.sender();
    has_sender && listed.ends_at <= end.valid_until && (is_latest || listed.starts_at <= end.at)
}
