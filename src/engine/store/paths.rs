//! Whether tocsin is an alert's only path to the Alertmanagers, and what they are sent if it is not.
//!
//! Suppose that Prometheus also sends to two Alertmanagers itself, and tocsin reaches only one. If
//! tocsin extended the alert there, that one would open the incident and the other would close it,
//! at every `group_interval`. So by default they get the timeout grace only from an only path.

use std::sync::Arc;

use super::alerts::{Paths, StoredAlert};
use crate::model::{Alert, Change, Timestamp};

impl StoredAlert {
    /// Returns true if tocsin knows that the Alertmanagers get this alert from no one else: it came
    /// over the Unix socket, or from the polled Prometheus while that lists only tocsin.
    #[must_use]
    pub fn is_only_path(&self) -> bool {
        self.paths == Paths::OnlyTocsin
    }

    /// The alert without a timeout grace that only the local routes get.
    pub(in crate::engine) fn as_forwarded(&self) -> Arc<Alert> {
        if self.paths != Paths::UnknownWithLocalGrace {
            return Arc::clone(&self.alert);
        }
        Arc::new(Alert { ends_at: self.valid_until(), ..Alert::clone(&self.alert) })
    }

    /// Returns true if [`Self::as_forwarded`] has resolved or timed out.
    pub(in crate::engine) fn has_ended_upstream(&self, now: Timestamp) -> bool {
        self.alert.is_resolved_at(now)
            || (self.paths == Paths::UnknownWithLocalGrace && self.valid_until() <= now)
    }

    /// Like [`Self::is_firing_at`], for [`Self::as_forwarded`].
    pub(in crate::engine) fn fires_upstream_at(&self, now: Timestamp) -> bool {
        self.phase == Change::Firing && !self.has_ended_upstream(now)
    }
}
