//! Decides whether a firing alert needs the *backup*, the receiver that tocsin pages when
//! Alertmanager does not.
//!
//! In an outage, the backup should get the pages that Alertmanager would have sent, and no others.
//! With `--delivery.pagers`, tocsin knows which those are. Suppose that Alertmanager is down from
//! 03:00, and three alerts fire at 03:05:
//!
//! - A warning that Alertmanager routes to chat is withheld for as long as it fires.
//! - A page whose route has `group_wait: 10m` is withheld until 03:15, and needs the backup if it
//!   still fires then.
//! - Any other page needs the backup at once, unless Alertmanager's configuration would mute it.
//!
//! [`Decider::reason_to_withhold`] has all the reasons, in the order in which they apply.
//!
//! An alert is *withheld* if Alertmanager lacks it, but a reason keeps it from the backup. It is
//! *overdue* if Alertmanager has it, and has not delivered it by its deadline.
//!
//! tocsin keeps *copies* of the Alertmanagers' configurations and silences, so that it can apply
//! them in an outage. An *entry* is one item of `alerting.alertmanagers`, with the Alertmanagers
//! that it discovers.

use super::at_alertmanager::AtAlertmanager;
use super::direct;
use super::overdue::EntryHash;
use super::policy::BackupPolicy;
use super::state::BackupNeeds;
use super::stored_evidence::LastSeen;
use super::withheld::Withheld;
use crate::engine::backup::pagers::mutes::CopiedMute;
use crate::engine::backup::pagers::paging::PROTECTION_LOST;
use crate::engine::backup::pagers::rules::CopiedRules;
use crate::engine::backup::pagers::timers::RouteTimers;
use crate::engine::forwarding::ledger::Ledger;
use crate::engine::mute::silence::Silences;
use crate::engine::routing::plan::Plan;
use crate::engine::store::alerts::{Alerts, Origin, StoredAlert};
use crate::engine::store::direct_path::DirectPath;
use crate::engine::store::ends::Audience;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::Timestamp;

/// What the decision about each alert reads, borrowed once for many alerts.
pub(super) struct Decider<'a> {
    pub(super) plan: &'a Plan,
    pub(super) policy: &'a BackupPolicy,
    pub(super) needs: &'a mut BackupNeeds,
    pub(super) copied_rules: Option<&'a CopiedRules>,
    pub(super) silences: &'a Silences,
    pub(super) direct: &'a DirectPath,
    pub(super) ledger: &'a Ledger,
    pub(super) alerts: &'a Alerts,
    pub(super) grace: RestartGrace,
    pub(super) now: Timestamp,
}

/// The entries of `alertmanagers` that would not page for an alert.
pub(super) fn non_paging(
    stored: &StoredAlert,
    silences: &Silences,
    copied_rules: Option<&CopiedRules>,
    now: Timestamp,
) -> Vec<EntryHash> {
    let labels = &stored.alert.labels;
    let by_routes = || Some(copied_rules?.non_paging(labels));
    silences.non_paging(stored.id, labels, now).or_else(by_routes).unwrap_or_default()
}

impl Decider<'_> {
    /// `accepted` says for each Alertmanager whether it has accepted the latest push. Returns true
    /// if the alert needs the backup, and did not before.
    pub(super) fn decide(
        &mut self,
        stored: &StoredAlert,
        accepted: impl Iterator<Item = bool> + Clone,
    ) -> bool {
        let (id, alert) = (stored.id, &stored.alert);
        // `PagesMissed` is never forwarded.
        if stored.origin == Origin::Backup {
            return self.needs.backup_only.insert(id);
        }
        if self.policy.is_dropped_everywhere(&alert.labels) {
            self.needs.forget(id);
            return false;
        }

        let non_paging = non_paging(stored, self.silences, self.copied_rules, self.now);
        self.start_timer_if_removed(stored, accepted.clone(), &non_paging);

        let at_alertmanager = self.at_alertmanager(stored, accepted, &non_paging);
        if at_alertmanager == AtAlertmanager::OnTime {
            self.needs.leave_to_alertmanager(id);
            return false;
        }

        if let Some(reason) = self.reason_to_withhold(stored, &non_paging) {
            self.needs.set_withheld(id, reason);
            return false;
        }

        let reminder = self.reminder(stored, at_alertmanager);
        self.needs.set_needs_backup(id, reminder)
    }

    fn reason_to_withhold(
        &self,
        stored: &StoredAlert,
        non_paging: &[EntryHash],
    ) -> Option<Withheld> {
        if !self.may_page(stored) {
            return Some(Withheld::DoesNotPage);
        }
        // For an overdue alert, a running Alertmanager has just shown that it is firing, unmuted
        // and not delivered. None of the reasons below can apply.
        if self.needs.overdue.contains(stored.id) {
            return None;
        }

        // These reasons only delay a page. They do not take back an alert that needs the backup.
        if !self.needs.needs_backup(stored.id) {
            let (path, policy) = (self.direct, self.policy);
            let direct =
                direct::reason_to_withhold(path, policy, self.needs, stored, non_paging, self.now);
            // This precedes `Ended`, because a starting Prometheus may fire an expired alert again.
            if direct.is_some() {
                return direct;
            }
            if self.policy.confirms && self.has_ended(stored) {
                return Some(Withheld::Ended);
            }
            if let Some(wait) = self.paged_or_muted(stored) {
                return Some(wait);
            }
        }

        self.copied_mute(stored).or_else(|| self.group_wait(stored))
    }

    /// The `group_wait` and `group_interval` of the alert's routes at the Alertmanagers, and those
    /// of its routes to the backup.
    pub(super) fn timers(&self, stored: &StoredAlert) -> Option<(RouteTimers, RouteTimers)> {
        if self.is_routed_otherwise(stored) {
            return None;
        }
        let labels = &stored.alert.labels;
        let copied = RouteTimers::copied(&self.copied_rules?.paging, labels, self.now)?;
        Some((copied, RouteTimers::own(self.plan, labels)?))
    }

    /// Withholds a new alert for as long as Alertmanager would wait before its first notification.
    fn group_wait(&self, stored: &StoredAlert) -> Option<Withheld> {
        if self.needs.needs_backup(stored.id) || self.needs.is_confirmed(stored.id) {
            return None;
        }
        let (copied, own) = self.timers(stored)?;
        // The backup's group waits long enough. A wait for each alert would only keep the later
        // ones out of the group's first page.
        if copied.group_wait <= own.group_wait {
            return None;
        }

        // A `startsAt` in the future must not postpone the page, not even with each resend.
        let mut until = stored.alert.starts_at.min(stored.alert.updated_at) + copied.group_wait;
        if let Some(Withheld::GroupWait { until: earlier }) = self.needs.withheld.get(stored.id) {
            until = until.min(*earlier);
        }
        if until > self.now { Some(Withheld::GroupWait { until }) } else { None }
    }

    /// Returns true if an Alertmanager lists the alert with other receivers than the copy of its
    /// configuration predicts. The copy's routes then cannot be trusted for this alert.
    fn is_routed_otherwise(&self, stored: &StoredAlert) -> bool {
        self.needs.evidence.last_seen(stored.id) == Some(LastSeen::RoutedOtherwise)
    }

    /// Returns false if Alertmanager is known not to page for the alert.
    fn may_page(&self, stored: &StoredAlert) -> bool {
        let Some(copied_rules) = &self.copied_rules else { return true };
        let labels = &stored.alert.labels;
        copied_rules.paging.of(labels).may_page()
            || (self.is_routed_otherwise(stored) && !copied_rules.paging.is_exempt(labels))
            || self.is_unreported_loss(stored)
    }

    /// Returns true for a `ProtectionLost` alert that no Alertmanager has accepted. That alert is
    /// meant for the Alertmanagers, but the broken link may be the one to them. While Prometheus
    /// may still deliver there, that is no reason to wake anyone.
    fn is_unreported_loss(&self, stored: &StoredAlert) -> bool {
        stored.alert.name() == PROTECTION_LOST
            && self.direct.unreachable.is_empty()
            && self.alerts.slot_of_id(stored.id).is_some_and(|slot| !self.ledger.is_accepted(slot))
    }

    /// Returns true if the alert has ended without a resolve: its last push was accepted, and has
    /// since expired or been logged as resolved.
    fn has_ended(&self, stored: &StoredAlert) -> bool {
        if stored.outlives_timeout() {
            return false;
        }

        let has_expired =
            !stored.alert.ends_at.is_zero() && stored.end(Audience::Sender) <= self.now;
        self.needs.unaccepted_push(stored.id).is_none()
            && (has_expired || self.needs.evidence.has_ended(stored))
    }

    /// The inhibition rule or time interval with which Alertmanager would mute the alert.
    fn copied_mute(&self, stored: &StoredAlert) -> Option<Withheld> {
        let are_routes_known = !self.is_routed_otherwise(stored);
        let copied_rules = self.copied_rules?;
        match copied_rules.mute(&stored.alert.labels, self.alerts, self.grace, self.now)? {
            CopiedMute::Inhibition(source) => Some(Withheld::Inhibited { source }),
            CopiedMute::Time(interval) if are_routes_known => {
                Some(Withheld::TimeMuted { interval })
            }
            CopiedMute::Time(_) => None,
        }
    }
}
