//! Decides whether a firing alert can be left to Alertmanager.
//!
//! It is not enough that some Alertmanager is up. Suppose that tocsin forwards to staging and to
//! production, and only production routes the alert to a pager. If production is down, staging's
//! acceptance helps no one. So an alert is left to Alertmanager only if one that is up and would
//! page for it has the alert, or still has time to accept it.
//!
//! An alert that is not left to Alertmanager can page the *backup*, the receiver that tocsin
//! notifies when Alertmanager does not.

use super::decision::Decider;
use super::overdue::EntryHash;
use crate::engine::store::alerts::StoredAlert;
use crate::model::Destination;

/// How a firing alert stands at the Alertmanagers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AtAlertmanager {
    /// An Alertmanager that is up has the alert or still has time to accept it. The alert is left
    /// to Alertmanager.
    OnTime,
    /// An Alertmanager has the alert, and has not delivered it in time.
    Overdue,
    /// No Alertmanager that is up has the alert, or `--delivery.fallback-on` applies.
    Missing,
}

/// `accepted` says for each Alertmanager whether it has accepted the alert's latest push.
/// `non_paging` are the entries of `alertmanagers` that would not page for the alert.
impl Decider<'_> {
    /// If the only Alertmanager that had the alert has left discovery, gives the others the same
    /// time to accept it as they get for a push.
    pub(super) fn start_timer_if_removed(
        &mut self,
        stored: &StoredAlert,
        accepted: impl Iterator<Item = bool>,
        non_paging: &[EntryHash],
    ) {
        let needs = &mut *self.needs;
        let is_accepted = (needs.alertmanagers.iter().zip(accepted))
            .any(|((to, _), has_accepted)| has_accepted && !non_paging.contains(&to.set));
        if is_accepted || needs.unaccepted.contains_key(&stored.id) {
            return;
        }
        needs.add_unaccepted(stored.id, self.now + self.policy.after);

        // No push has failed here. The modules `paged_or_muted` and `direct` delay the backup's
        // page until one does, so they must not count this timer.
        let is_direct = needs.alertmanagers.iter().any(|(to, _)| self.direct.carries(stored, to));
        if self.policy.confirms || is_direct {
            needs.withheld.accepted_by_removed.insert(stored.id);
        }
    }

    pub(super) fn at_alertmanager(
        &self,
        stored: &StoredAlert,
        accepted: impl Iterator<Item = bool>,
        non_paging: &[EntryHash],
    ) -> AtAlertmanager {
        let needs = &*self.needs;
        if needs.forced_until.is_some() {
            return AtAlertmanager::Missing;
        }

        let is_on_its_way = |to: &Destination| {
            needs.is_undecided(stored.id)
                && !self.policy.is_dropped_by(to.set, &stored.alert.labels)
        };
        let can_page =
            needs.alertmanagers.iter().zip(accepted).any(|((to, is_up), has_accepted)| {
                is_up && !non_paging.contains(&to.set) && (has_accepted || is_on_its_way(to))
            });

        if !can_page {
            AtAlertmanager::Missing
        } else if needs.overdue.contains(stored.id) {
            AtAlertmanager::Overdue
        } else {
            AtAlertmanager::OnTime
        }
    }
}
