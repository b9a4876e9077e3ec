//! Says which integrations are pagers for an alert, and whether it is misrouted, during one round
//! of reads.
//!
//! An alert is *misrouted* if it must page and no route leads to a pager. One entry of
//! `alerting.alertmanagers` cannot tell that alone: it may send the alert to chat while another
//! entry pages for it. So each entry's decisions get the routes of all entries.

use std::sync::Arc;

use crate::engine::routing::alertmanager_entry::AlertmanagerEntry;
use crate::engine::{Pages, Paging, Plan};
use crate::model::{ConfirmationSubject, IntegrationId, LabelSet};

/// An Alertmanager's push URL, and why it gives no evidence.
pub(super) type ReadFailure = (Arc<str>, Arc<str>);

/// What the destination of an expected delivery is. That decides which state a missed deadline
/// leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// An integration that wakes a person.
    Pager,
    /// An integration that is not a pager, such as a chat.
    NotPager,
    /// The pager that the alert must reach, and that no route leads to.
    MissingPager,
    /// A receiver without integrations.
    Nobody,
}

/// What is known in a round about where one entry sends alerts.
#[derive(Debug)]
pub(super) struct Routing {
    /// The entry's identity and its relabeling.
    pub(super) rules: Arc<AlertmanagerEntry>,
    /// The configurations of its Alertmanagers, as last read.
    pub(super) plans: Vec<Arc<Plan>>,
    /// Set if none of its Alertmanagers can be read.
    pub(super) failure: Option<ReadFailure>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct PagerRouting<'a> {
    pub(super) paging: &'a Paging,
    pub(super) entries: &'a [Routing],
    pub(super) has_backup: bool,
}

impl PagerRouting<'_> {
    /// Returns true if an entry with these `plans` misroutes an alert. It `receives` other labels
    /// than the `stored` ones if it relabels.
    pub(super) fn is_misrouted(
        &self,
        plans: &[Arc<Plan>],
        receives: &LabelSet,
        stored: &LabelSet,
    ) -> bool {
        self.paging.is_required(plans, stored, receives)
            && self.paging.of(stored) == Pages::Misrouted
    }

    /// Returns true if tocsin pages the backup when this integration does not deliver the alert.
    pub(super) fn is_pager(&self, integration: &IntegrationId, stored: &LabelSet) -> bool {
        let is_exempt = self.paging.flags().pagers.are_followed() && self.paging.is_exempt(stored);
        !is_exempt && self.paging.is_pager(integration)
    }

    /// What the subject is to the alert with the `stored` labels.
    pub(super) fn role(&self, subject: &ConfirmationSubject, stored: &LabelSet) -> Role {
        match subject {
            ConfirmationSubject::Integration(id) if self.is_pager(id, stored) => Role::Pager,
            ConfirmationSubject::Integration(_) => Role::NotPager,
            ConfirmationSubject::Pager => Role::MissingPager,
            ConfirmationSubject::Receiver(_) | ConfirmationSubject::Alert => Role::Nobody,
        }
    }

    /// The failure of an entry that receives the alert and cannot be read. That entry may have a
    /// route to a pager.
    pub(super) fn unknown_entry(&self, stored: &LabelSet) -> Option<&ReadFailure> {
        let mut receiving = self.entries.iter().filter(|entry| !entry.rules.drops(stored));
        receiving.find_map(|entry| entry.failure.as_ref())
    }
}
