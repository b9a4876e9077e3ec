//! An alert's current firing in one group: when it began, and whether its page has been delivered.
//!
//! A *firing* lasts from when an alert starts to fire until a flush finds it resolved. The
//! notification log knows an alert only by its labels, so its entry may be about an earlier firing.
//! These times tell the two apart: only a notification after `due_since` counts as this firing's
//! page.

use serde::{Deserialize, Serialize};

use crate::engine::mute::silence::Silences;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::model::{Alert, AlertId, Silence, SilenceState, Timestamp};

/// An alert's current firing in one group. Snapshots store this type, so the order of its fields is
/// part of the journal format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GroupFiring {
    /// When the firing began. An acknowledgement applies to it if it starts at this time or later.
    pub(crate) began_at: Timestamp,
    /// When the firing's page became due: after the previous firing, or at the end of an
    /// acknowledgement. Only a later notification counts as that page.
    pub(crate) due_since: Timestamp,
    /// The last flush that found the alert muted or resolved, or that left its page to the real
    /// Alertmanager.
    pub(crate) paused_at: Timestamp,
    /// The integrations that have accepted that page, from this instance or a peer.
    pub(crate) delivered: IntegrationSet,
    /// Whether this instance has tried to send that page. Only set while escalation clocks run.
    pub(crate) was_attempted: bool,
}

impl GroupFiring {
    /// A firing whose beginning was not seen. Any log entry that lists the alert counts as its
    /// page.
    pub(crate) fn ongoing(alert: &Alert) -> Self {
        // An alert that is pushed without `startsAt` starts at its `endsAt`, but fires on arrival.
        let has_started = alert.starts_at <= alert.updated_at;
        Self {
            began_at: if has_started { alert.starts_at } else { Timestamp::ZERO },
            ..Self::default()
        }
    }

    /// The firing as an escalation rule's receiver sees it. That receiver's page becomes due again
    /// after `paused_at` too.
    pub(crate) fn escalated(self) -> Self {
        Self {
            began_at: self.began_at,
            due_since: self.due_since.max(self.paused_at),
            ..Self::default()
        }
    }

    /// Returns true if the page has reached an integration, whose log entry shows the alert as
    /// notified at `notified_at`. `bit` is the integration's index in its receiver.
    pub(crate) fn is_delivered(&self, bit: u8, notified_at: Timestamp) -> bool {
        self.delivered.contains(bit) || notified_at > self.due_since
    }

    pub(crate) fn is_acknowledged(&self, id: AlertId, silences: &Silences, now: Timestamp) -> bool {
        silences.acknowledgements(id, now).any(|silence| acknowledges(silence, self.began_at, now))
    }

    /// Makes the page due again, unless it became due at `at` or later.
    pub(in crate::engine::dispatch) fn make_due(&mut self, at: Timestamp) {
        if at > self.due_since {
            self.due_since = at;
            self.delivered = IntegrationSet::EMPTY;
            self.was_attempted = false;
        }
    }

    /// Keeps its times out of the future after the clock was set back to `now`.
    pub(crate) fn set_clock_back(&mut self, now: Timestamp) {
        for time in [&mut self.began_at, &mut self.due_since, &mut self.paused_at] {
            *time = now.min(*time);
        }
    }
}

/// Returns true if a matching silence is an active acknowledgement of a firing that began at
/// `began_at`.
pub(crate) fn acknowledges(silence: &Silence, began_at: Timestamp, now: Timestamp) -> bool {
    began_at <= silence.starts_at
        && silence.state_at(now) == SilenceState::Active
        && silence.is_acknowledgement()
}
