//! Whether a restarted Alertmanager gets a firing alert back from its rule engine, or from tocsin.
//!
//! tocsin's copy may be stale. Suppose that Prometheus has restarted too, and waits for a rule's `for`. The
//! copy would time out meanwhile, and close the incident. So tocsin leaves an alert to the rule engine if that
//! also sends directly, or if the copy lacks the *grace*, which is the time that tocsin adds to `endsAt` while
//! it is the rule engine's only path.

use std::time::Duration;

use crate::engine::store::alerts::{Origin, StoredAlert};
use crate::engine::store::direct_path::DirectPath;
use crate::engine::store::ends::Audience;
use crate::model::{Change, Contact};

/// A rule's alert that is valid for no longer than this is about to be resent. That covers rules with
/// intervals of up to 5m, whose alerts would otherwise overtake their inhibitors.
pub(super) const MAX_SKIPPED_VALIDITY: Duration = Duration::from_mins(21);

/// A destination that is about to be sent alerts.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Recipient<'a> {
    pub(super) contact: &'a Contact,
    /// The rule engine whose alerts tocsin does not replay to it after a restart.
    resender: Option<&'a DirectPath>,
}

impl<'a> Recipient<'a> {
    /// A polled rule engine without a list of Alertmanagers, such as vmalert, may send to any.
    pub(crate) fn new(contact: &'a Contact, direct: &'a DirectPath) -> Self {
        let sends_to_it = !direct.has_list || direct.listed.contains(&contact.destination.url);
        let resender = sends_to_it.then_some(direct);
        Self { contact, resender }
    }

    /// Returns true if the polled rule engine resends the alert to it, if it still fires.
    pub(super) fn is_direct_firing(&self, stored: &StoredAlert) -> bool {
        stored.phase == Change::Firing && self.resender.is_some_and(|it| it.resends(stored))
    }

    /// Returns true if the Alertmanager, once it has lost the alert, gets it with the next push. Its rule
    /// engine may have restarted too, and wait for the rule's `for`. Without the grace, tocsin's copy
    /// would time out meanwhile, and close the incident.
    pub(super) fn awaits_push(&self, stored: &StoredAlert) -> bool {
        let lacks_grace = stored.end(Audience::Alertmanagers) == stored.end(Audience::Sender);
        let is_resent_soon =
            stored.origin == Origin::RuleEngine && stored.validity() <= MAX_SKIPPED_VALIDITY;
        self.is_direct_firing(stored)
            || (stored.phase == Change::Firing && is_resent_soon && lacks_grace)
    }
}
