//! Chooses the deadline by which Alertmanager must deliver an alert to one integration.
//!
//! The normal deadline is 7m30s with default timers, because the alert may have to wait for its
//! group's next flush, and then for retries. An alert should not wait that long for a pager that is
//! known to be broken.
//!
//! Alertmanager counts failures by integration type. If two receivers use PagerDuty, a failure
//! makes both pagers *suspect*, and only a missing log entry shows which one is *failing*. That
//! takes an alert whose flush has certainly passed, as in the second and third rows:
//!
//! | An unmuted alert is accepted at 10:00 | Overdue from | Function |
//! |---|---|---|
//! | Its pager is failing | 10:01:15 | `is_pager_failing` |
//! | It is the first of its group, and a later failure makes its pager suspect | 10:01:15 | `has_missed_first_flush` |
//! | It joins a group whose flush at 10:03 makes its pager suspect | 10:03:45 | `has_missed_later_flush` |
//! | It must page, and no route leads to a pager | 10:02:30 | `deadline_kind` |
//! | Its pager has just delivered another alert, or no other row applies | 10:07:30 | |

use super::{ForwardedFiring, RoundPass};
use crate::confirm::deadline::DeadlineKind;
use crate::confirm::delivery::ExpectedDelivery;
use crate::confirm::failing::health::IntegrationHealth;
use crate::confirm::groups::schedule::Schedule;
use crate::confirm::listing::summary::Unmuted;
use crate::confirm::pagers::Role;
use crate::engine::backup::acceptances::Acceptance;
use crate::engine::backup::forwarded::ForwardedAlert;
use crate::model::Timestamp;

impl ForwardedFiring {
    /// Which deadline applies to an alert that no Alertmanager mutes.
    pub(super) fn deadline_kind(
        &self,
        delivery: &ExpectedDelivery,
        role: Role,
        listed: &Unmuted,
        pass: &RoundPass<'_>,
    ) -> DeadlineKind {
        // No Alertmanager lists the alert. One that has restarted may mute it as soon as it has it
        // again.
        if listed.starts_at.is_none() && !self.forwarded.is_timed_out_event() {
            return DeadlineKind::Normal;
        }

        // A firing that may have been paged before it lost its route is not urgent.
        let may_be_paged = self.was_paged || self.forwarded.acceptance == Acceptance::BeforeStartup;
        match role {
            Role::Pager if self.is_pager_failing(delivery, listed, pass) => {
                DeadlineKind::FailingPager { noticed_at: pass.round.began_at }
            }
            Role::MissingPager if !may_be_paged => DeadlineKind::Misrouted,
            Role::Pager | Role::MissingPager | Role::NotPager | Role::Nobody => {
                DeadlineKind::Normal
            }
        }
    }

    /// Returns true if the pager is known to fail, or this alert shows that it does.
    fn is_pager_failing(
        &self,
        delivery: &ExpectedDelivery,
        listed: &Unmuted,
        pass: &RoundPass<'_>,
    ) -> bool {
        let Some(pager) = pass.health_of(delivery) else { return false };

        // The pager has worked while the alert waited, so an early page could be a duplicate.
        if delivery.has_seen_delivery(pager, &pass.round) {
            return false;
        }

        pager.is_failing()
            || self.has_missed_later_flush(delivery, pager, pass)
            || self.has_missed_first_flush(delivery, listed, pass)
    }

    /// Returns true if the alert began its group, so that it is flushed after `group_wait`, and its
    /// pager has become suspect since.
    fn has_missed_first_flush(
        &self,
        delivery: &ExpectedDelivery,
        listed: &Unmuted,
        pass: &RoundPass<'_>,
    ) -> bool {
        let RoundPass { groups, round, .. } = pass;
        let (labels, accepted_at) = (&self.labels, self.accepted_at());
        self.waits_at_suspect_pager(delivery, pass)
            && groups.is_first_in_group(labels, &delivery.expected, accepted_at, listed, round)
    }

    /// Returns true if the alert has waited since its acceptance, and its pager has become suspect
    /// meanwhile. The failure may then be this alert's notification.
    pub(in crate::confirm) fn waits_at_suspect_pager(
        &self,
        delivery: &ExpectedDelivery,
        pass: &RoundPass<'_>,
    ) -> bool {
        let Some(pager) = pass.health_of(delivery) else { return false };
        if !pass.round.basis.names_alerts() || pager.is_failing() {
            return false;
        }

        let accepted_at = self.accepted_at();
        let is_suspect = pager.suspected_at() > Some(accepted_at)
            || pager.may_have_stalled(accepted_at + delivery.expected.group_wait);
        let has_waited_throughout = self.is_firing()
            && delivery.is_waiting()
            && !delivery.deadline.has_restarted(accepted_at, &pass.round);
        is_suspect && has_waited_throughout
    }

    /// Returns true if the alert joined a group that was already notified, the group's next flush
    /// has passed, and its request has failed or still hangs.
    fn has_missed_later_flush(
        &self,
        delivery: &ExpectedDelivery,
        pager: &IntegrationHealth,
        pass: &RoundPass<'_>,
    ) -> bool {
        // A flush can be mispredicted, and a broken chat keeps a working pager suspect for weeks.
        if !pager.counts_only_pagers() || !pass.round.has_logs() {
            return false;
        }

        // `failed_at` leaves out another pager's requests that succeeded on a retry.
        let waits_since = delivery.deadline.stored_start();
        let has_failed = pager.suspected_at() > Some(waits_since) && pager.failed_at > waits_since;
        if !has_failed && !pager.may_have_stalled(waits_since) {
            return false;
        }

        let Some(flushed_at) = self.predict_flush(delivery, pager, pass) else { return false };
        let should_be_logged = flushed_at + pass.round.margins.delivery <= pass.round.began_at;
        (has_failed && should_be_logged) || pager.may_have_stalled(flushed_at)
    }

    /// The first flush that certainly has the alert, if the log shows when its group is flushed.
    fn predict_flush(
        &self,
        delivery: &ExpectedDelivery,
        pager: &IntegrationHealth,
        pass: &RoundPass<'_>,
    ) -> Option<Timestamp> {
        let integration = delivery.expected.integration()?;
        let (group, interval) = pass.groups.open_group(&self.labels, integration)?;
        if group.schedule(self.fired_at, interval, pager, &pass.round) != Schedule::Known {
            return None;
        }

        // The prediction rests on a log entry, which is a little later than its flush. An alert
        // that arrived just before the predicted time may have missed the real flush.
        let joined_by = delivery.deadline.stored_start() + pass.round.margins.log_lag;
        Some(group.flush_after(joined_by, interval))
    }

    /// Notes until when the alert kept its groups alive, so that a later alert is not the first.
    pub(in crate::confirm) fn occupy_groups(&self, pass: &mut RoundPass<'_>) {
        for delivery in &self.deliveries {
            let Some(id) = delivery.expected.integration() else { continue };
            if !pass.pagers.is_pager(id, &self.forwarded.alert.labels) {
                continue;
            }

            let until = if self.is_firing() {
                Some(pass.round.began_at)
            } else {
                let ForwardedAlert { alert, resends, .. } = &self.forwarded;
                delivery.in_group_until(alert.ends_at, *resends, &pass.round)
            };
            if let Some(until) = until {
                pass.groups.occupy(&self.labels, id, delivery.in_group_since, until);
            }
        }
    }
}
