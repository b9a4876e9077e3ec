//! What has become of a firing at the *backup*, the receiver that tocsin pages when Alertmanager
//! does not. This only records what other modules have decided, and pages no one.
//!
//! That Alertmanager did not page is half of an outcome. The firing is not Missed if the backup has
//! the page, or if tocsin withheld it for a silence. Suppose that all Alertmanagers die at 10:00,
//! just before an alert fires. Its `AtBackup` goes through these values:
//!
//! | Value | When |
//! |---|---|
//! | `Expected` | The alert is still left to Alertmanager, until 10:02 |
//! | `Due` | It needs the backup, and the request is under way |
//! | `Failed` | The request has failed, and tocsin retries it |
//! | `Paged` | The backup has accepted the page. This is final. |
//! | `Held` | Instead of the first three: the alert is muted or acknowledged |
//!
//! A firing's *facts* are what is recorded of its routes and deliveries. Its *outcome*, such as
//! Paged or Missed, is judged from them. A *pager* is an integration that wakes a person. In a
//! *lockout*, Prometheus reaches an Alertmanager that tocsin cannot. A *member* is an alert in one
//! of tocsin's own aggregation groups.

use super::lockout::Lockout;
use super::members::{has_error, open_incidents};
use crate::engine::backup::need::stored_evidence::LastSeen;
use crate::engine::backup::pagers::mutes::CopiedMute;
use crate::engine::backup::pagers::timers::RouteTimers;
use crate::engine::engine::Engine;
use crate::model::{
    AlertId, AtBackup, FiringFacts, FiringPhase, Hold, PageEvidence, PageRoute, PageStage,
    Timestamp, UpstreamMute,
};

impl Engine {
    /// The state at the backup of an alert that still fires.
    pub(super) fn backup_while_firing(
        &self,
        now: Timestamp,
        id: AlertId,
        facts: &FiringFacts,
    ) -> AtBackup {
        // A delivered page stays on record, even if a reload removes the backup.
        if matches!(facts.backup, AtBackup::Paged(..)) {
            return facts.backup.clone();
        }
        let Some(needs) = &self.delivery.needs else {
            // Local routes have a copy of the silences too.
            let is_unpaged = facts.pagers.iter().any(|page| page.evidence != PageEvidence::Logged);
            let is_missing = is_unpaged && self.may_be_missing_at_alertmanager(id, facts);
            let hold = if is_missing { self.silence(now, id) } else { None };
            return hold.map_or(AtBackup::Absent, AtBackup::Held);
        };
        if needs.needs_backup(id) {
            return self.backup_while_needed(now, id, facts);
        }

        // The alert has ceased to need the backup, but a request may still be in flight.
        match self.backup_after_end(id, now, &facts.backup) {
            sent @ (AtBackup::Paged(..) | AtBackup::Due(_)) => sent,
            _ => self.backup_while_not_needed(now, id, facts),
        }
    }

    pub(super) fn backup_while_needed(
        &self,
        now: Timestamp,
        id: AlertId,
        facts: &FiringFacts,
    ) -> AtBackup {
        let (members, cause) = (self.members(id), self.backup_cause(id, facts));
        let paged = open_incidents(&members);
        if !paged.is_empty() {
            return AtBackup::Paged(paged, cause);
        }

        if let Some(hold) = self.silence(now, id) {
            return AtBackup::Held(hold);
        }
        if self.is_acknowledged(now, id) {
            return AtBackup::Held(Hold::Acknowledged);
        }
        if !members.is_empty() && members.iter().all(|member| self.is_left_out(*member, now)) {
            return AtBackup::Held(Hold::Fallback);
        }

        // A receiver whose file is invalid gets nothing until the repair.
        let is_disabled =
            |receiver: &str| self.delivery.plan().is_some_and(|it| it.holds(receiver));
        if !members
            .iter()
            .any(|(group, _)| has_error(group) || is_disabled(&group.options.receiver))
        {
            return AtBackup::Due(cause);
        }

        // If only tocsin is cut off, its own requests fail too, while Alertmanager may have paged.
        let is_locked_out = self.backup.acceptances.are_all_failing(&self.ledger)
            && self.current_lockout(id, facts) == Some(Lockout::Shown);
        if is_locked_out { AtBackup::LockedOut } else { AtBackup::Failed(cause) }
    }

    /// Why the backup is not paged for an alert that is left to Alertmanager, or withheld.
    fn backup_while_not_needed(
        &self,
        now: Timestamp,
        id: AlertId,
        facts: &FiringFacts,
    ) -> AtBackup {
        // An alert that reaches no one is Missed, unless it is muted anyway.
        if matches!(facts.route, PageRoute::NoOne(_)) {
            return self.copied_mute(now, id).map_or(AtBackup::Idle, AtBackup::Held);
        }
        if facts.pagers.iter().all(|page| page.evidence == PageEvidence::Logged) {
            return AtBackup::Idle;
        }

        // Alertmanager cannot report a mute of an alert that it does not have, so tocsin's copies
        // must show it.
        let mut lockout = None;
        if self.may_be_missing_at_alertmanager(id, facts) {
            if let Some(hold) = self.copied_mute(now, id) {
                return AtBackup::Held(hold);
            }
            lockout = self.current_lockout(id, facts);
        }

        let paged = open_incidents(&self.members(id));
        match lockout {
            Some(Lockout::Shown) => AtBackup::LockedOut,
            _ if !paged.is_empty() => AtBackup::OpenIncident(paged),
            Some(Lockout::No) => {
                self.backup_due_at(id, facts).map_or(AtBackup::Idle, AtBackup::Expected)
            }
            Some(Lockout::Possible) | None => AtBackup::Idle,
        }
    }

    fn may_be_missing_at_alertmanager(&self, id: AlertId, facts: &FiringFacts) -> bool {
        let is_unaccepted = || {
            let latest = self.backup.outcomes.as_ref().and_then(|open| open.of(id).next_back());
            latest.is_some_and(|(_, firing)| firing.span.accepted_at.is_none())
        };
        self.delivery.needs.as_ref().is_some_and(|needs| needs.withheld.all().contains_key(&id))
            || self.backup.acceptances.are_all_failing(&self.ledger)
            || facts.pagers.iter().any(|page| page.stage == PageStage::NotAccepted)
            || (facts.phase == FiringPhase::Ended && is_unaccepted())
    }

    /// The state at the backup of a firing that has ended. Only a flush that began by `ended_at`
    /// can still page.
    pub(super) fn backup_after_end(
        &self,
        id: AlertId,
        ended_at: Timestamp,
        old: &AtBackup,
    ) -> AtBackup {
        let cause = match old {
            AtBackup::Due(cause) | AtBackup::Failed(cause) => cause,
            AtBackup::Expected(_) => return AtBackup::Idle,
            _ => return old.clone(),
        };
        let has_failed = matches!(old, AtBackup::Failed(_));

        // After a failed page, an incident that is open may be the next firing's.
        let members = self.members(id);
        let paged = open_incidents(&members);
        let fired_again =
            self.alerts.get_by_id(id).is_some_and(|stored| stored.alert.starts_at > ended_at);
        let may_be_next = has_failed && fired_again;
        if !paged.is_empty() && !may_be_next {
            return AtBackup::Paged(paged, cause.clone());
        }

        let mut flushes = members.iter().filter_map(|(group, _)| group.flush.as_ref());
        let is_in_flight = flushes.any(|flush| flush.batch.at <= ended_at);
        if has_failed || is_in_flight { old.clone() } else { AtBackup::Idle }
    }

    fn current_lockout(&self, id: AlertId, facts: &FiringFacts) -> Option<Lockout> {
        Some(self.lockout(id, self.alerts.get_by_id(id)?.alert.starts_at, facts))
    }

    /// When the alert will need the backup if no Alertmanager accepts it. `None` if that time is
    /// not known yet.
    fn backup_due_at(&self, id: AlertId, facts: &FiringFacts) -> Option<Timestamp> {
        let needs = self.delivery.needs.as_ref()?;
        let is_withheld = needs.withheld.all().contains_key(&id);
        // The wait of an alert that was paged or muted depends on its next push.
        let last_seen = needs.evidence.last_seen(id);
        if last_seen == Some(LastSeen::Muted) || (needs.is_confirmed(id) && !is_withheld) {
            return None;
        }

        // Otherwise an Alertmanager is up, and gets the alert with its next push.
        let is_timer_running = is_withheld
            || needs.is_undecided(id)
            || self.backup.acceptances.are_all_failing(&self.ledger);
        if !is_timer_running {
            return None;
        }

        // With `--delivery.pagers`, the backup also waits for the `group_wait` of the fastest pager.
        let fastest = facts.pagers.iter().map(|page| page.group_wait).min();
        let group_wait = fastest.filter(|_| self.backup.copied_rules.is_some()).unwrap_or_default();
        let alert = &self.alerts.get_by_id(id)?.alert;
        let waited_at = alert.starts_at.min(alert.updated_at) + group_wait;
        let needs_backup_at = needs.needs_backup_at(id)?;
        if needs_backup_at >= waited_at {
            return Some(needs_backup_at);
        }

        // A shorter wait is left to the backup's group, which may have waited already.
        let own = RouteTimers::own(self.delivery.plan.as_ref()?, &alert.labels)?;
        (group_wait > own.group_wait).then_some(waited_at)
    }

    fn silence(&self, now: Timestamp, id: AlertId) -> Option<Hold> {
        let labels = &self.alerts.get_by_id(id)?.alert.labels;
        let silence = self.delivery.silences.known_mute(id, labels, now)?;
        Some(Hold::Muted(UpstreamMute::Silence(silence.id.clone())))
    }

    /// What would mute the alert at the Alertmanagers, where they cannot be asked.
    fn copied_mute(&self, now: Timestamp, id: AlertId) -> Option<Hold> {
        if let Some(hold) = self.silence(now, id) {
            return Some(hold);
        }
        let labels = &self.alerts.get_by_id(id)?.alert.labels;
        let mute = self.backup.copied_rules.as_ref()?.mute(
            labels,
            &self.alerts,
            self.delivery.grace,
            now,
        )?;
        Some(Hold::Muted(match mute {
            CopiedMute::Inhibition(source) => UpstreamMute::Inhibition((*source).into()),
            CopiedMute::Time(interval) => UpstreamMute::Time((*interval).into()),
        }))
    }
}
