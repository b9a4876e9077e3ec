//! When an alert ends, which depends on who asks.
//!
//! A Prometheus that restarts stops resending its alerts, which would then resolve falsely. So the
//! store has the sender's own `endsAt`, and beside it a [`Grace`] by which tocsin keeps the alert
//! firing for longer. [`StoredAlert::end`] says which [`Audience`] gets that.
//!
//! Suppose that Prometheus also sends to two Alertmanagers itself, and tocsin reaches only one. If
//! tocsin extended the alert there, that one would open the incident and the other would close it,
//! at every `group_interval`. So by default the Alertmanagers get the grace only if tocsin is the
//! alert's *only path* to them.
//!
//! An *event*, which is an alert that no rule engine resends, can have a grace too: it keeps firing
//! until the *backup*, which tocsin notifies when Alertmanager does not, has been paged. The *main
//! root* is the route tree of the `alertmanager.yml`. *Local routes* are a second tree, which gets
//! every alert.

use std::sync::Arc;
use std::time::Duration;

use super::alerts::StoredAlert;
use crate::engine::routing::root::Root;
use crate::model::{Alert, Change, Timestamp};

/// Who asks for an alert's end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    Sender,
    Alertmanagers,
    /// The main root's routes, the backup's decisions, and the store itself.
    Routes,
    /// The main root's inhibition rules.
    Inhibition,
    /// The local routes, and their inhibition rules.
    LocalRoutes,
    /// The views, which list an alert while it fires for anyone.
    Anyone,
}

impl Root {
    /// The audiences of its routes, and of its inhibition rules.
    pub(in crate::engine) const fn audiences(self) -> (Audience, Audience) {
        match self {
            Self::Main => (Audience::Routes, Audience::Inhibition),
            Self::Local => (Audience::LocalRoutes, Audience::LocalRoutes),
        }
    }
}

/// Who gets a grace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum GraceScope {
    Everyone,
    /// tocsin's own routes, but not the Alertmanagers.
    Routes,
    /// Only the local routes beside a backup. The backup must see the alert end when Alertmanager does.
    LocalRoutes,
}

/// `--alerts.timeout-grace`, or an event's wait for the backup. It is stored, because the flag may
/// differ after a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grace {
    pub(in crate::engine) millis: u32,
    pub(in crate::engine) scope: GraceScope,
}

impl Grace {
    pub(in crate::engine) const NONE: Self = Self { millis: 0, scope: GraceScope::Everyone };

    pub(in crate::engine) fn with_length(self, length: Duration) -> Self {
        Self { millis: u32::try_from(length.as_millis()).unwrap_or(u32::MAX), ..self }
    }

    /// The grace by which the store merges the alert's states.
    pub(super) fn in_store(self) -> Self {
        if self.scope == GraceScope::LocalRoutes { Self::NONE } else { self }
    }

    pub(in crate::engine) fn length(self) -> Duration {
        Duration::from_millis(self.millis.into())
    }
}

impl StoredAlert {
    #[must_use]
    #[inline]
    pub fn end(&self, to: Audience) -> Timestamp {
        let has_grace = self.grace.millis > 0
            && match to {
                Audience::Sender => false,
                Audience::Alertmanagers => {
                    self.grace.scope == GraceScope::Everyone && !self.alert.timeout
                }
                Audience::Routes => self.grace.scope != GraceScope::LocalRoutes,
                // An event that only waits for the backup inhibits nothing, and has ended locally.
                Audience::Inhibition => {
                    self.grace.scope != GraceScope::LocalRoutes && !self.alert.timeout
                }
                Audience::LocalRoutes => !self.alert.timeout,
                Audience::Anyone => true,
            };
        if has_grace { self.alert.ends_at + self.grace.length() } else { self.alert.ends_at }
    }

    /// Returns true if the last change was a firing, and its end has not passed.
    #[must_use]
    #[inline]
    pub fn fires(&self, to: Audience, now: Timestamp) -> bool {
        self.phase == Change::Firing && (self.alert.ends_at.is_zero() || now < self.end(to))
    }

    /// Returns true if its latest push was of a firing alert. That is [`Self::phase`] for the routes.
    pub(in crate::engine) fn was_pushed_firing(&self, to: Audience) -> bool {
        self.alert.ends_at.is_zero() || self.alert.updated_at < self.end(to)
    }

    /// The latest state, with the `endsAt` that this audience sees.
    #[must_use]
    pub fn state(&self, to: Audience) -> Arc<Alert> {
        match self.end(to) {
            ends_at if ends_at == self.alert.ends_at => Arc::clone(&self.alert),
            ends_at => Arc::new(Alert { ends_at, ..Alert::clone(&self.alert) }),
        }
    }

    /// How long its latest push is valid, without the grace.
    pub(in crate::engine) fn validity(&self) -> Duration {
        self.alert.ends_at.since(self.alert.updated_at)
    }

    /// Returns true if the alert is an event that fires beyond its timeout, for the backup.
    pub(in crate::engine) fn outlives_timeout(&self) -> bool {
        self.alert.timeout && self.grace.millis > 0
    }
}
