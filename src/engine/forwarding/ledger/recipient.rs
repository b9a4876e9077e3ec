//! An Alertmanager as the ledger sees it when it selects alerts.

use crate::engine::store::alerts::StoredAlert;
use crate::engine::store::direct_path::DirectPath;
use crate::model::{Change, Contact};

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
}
