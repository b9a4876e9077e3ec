//! What has become of a firing at the backup. This only records what other modules have decided,
//! and pages no one.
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

use std::collections::BTreeSet;
use std::sync::Arc;

use super::lockout::Lockout;
use crate::engine::backup::need::stored_evidence::LastSeen;
use crate::engine::backup::pagers::mutes::{CopiedMute, muting_interval};
use crate::engine::backup::pagers::timers::RouteTimers;
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::dispatch::marker::AlertState;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::engine::Engine;
use crate::engine::store::alerts::Origin;
use crate::model::{
    Alert, AlertId, AtBackup, FiringFacts, FiringPhase, Hold, PageEvidence, PageLoss, PageReason,
    PageRoute, PageStage, Timestamp, UpstreamMute,
};

type Member<'a> = (&'a AggregationGroup, &'a GroupMember);

/// Whether the backup has the page of an alert that needs it.
pub(in crate::engine) enum Receipt {
    Delivered,
    /// The alert is acknowledged, or the backup's routes discard it.
    Unwanted,
    Pending,
}

impl Engine {
    pub(in crate::engine::backup) fn backup_receipt(&self, now: Timestamp, id: AlertId) -> Receipt {
        let mut members = self.members(id);
        members.retain(|(group, _)| !group.receiver.integrations.is_empty());

        let has_page = |(group, member): &Member<'_>| member.has_paged(group.receiver.all());
        let is_done = |it: &Member<'_>| has_page(it) || self.is_left_out(*it, now);
        if members.iter().any(has_page) && members.iter().all(is_done) {
            Receipt::Delivered
        } else if members.is_empty() || self.is_acknowledged(now, id) {
            Receipt::Unwanted
        } else {
            Receipt::Pending
        }
    }

    /// Returns true if any integration has the page of the alert's current firing.
    pub(in crate::engine::backup) fn has_reached_backup(&self, id: AlertId) -> bool {
        self.members(id).iter().any(|(_, member)| member.has_paged_any())
    }

    pub(in crate::engine::backup) fn is_acknowledged(&self, now: Timestamp, id: AlertId) -> bool {
        let silences = &self.delivery.silences;
        self.members(id).iter().any(|(_, member)| member.firing.is_acknowledged(id, silences, now))
    }

    /// See [`Self::lapses`].
    pub(in crate::engine::backup) fn collect_lapses(
        &self,
        now: Timestamp,
    ) -> Vec<(Arc<Alert>, Arc<FiringFacts>)> {
        let firing = self.alerts.iter().filter(|it| self.delivery.grace.is_firing(&it.alert, now));
        let lapses = firing.filter(|it| it.origin != Origin::Backup).filter_map(|stored| {
            let needs_backup =
                self.delivery.needs.as_ref().is_some_and(|it| it.needs_backup(stored.id));
            let facts = match self.backup.outcomes.as_ref().and_then(|it| it.latest(stored.id)) {
                Some(facts) if needs_backup || is_lapse(facts) => Arc::clone(facts),
                None if needs_backup => {
                    let backup = self.backup_while_needed(now, stored.id, &FiringFacts::default());
                    Arc::new(FiringFacts { backup, ..FiringFacts::default() })
                }
                _ => return None,
            };
            Some((Arc::clone(&stored.alert), facts))
        });
        lapses.collect()
    }

    pub(super) fn backup_while_firing(
        &mut self,
        now: Timestamp,
        id: AlertId,
        facts: &FiringFacts,
    ) -> AtBackup {
        let Some(needs) = &self.delivery.needs else { return AtBackup::Absent };
        if matches!(facts.backup, AtBackup::Paged(..)) {
            return facts.backup.clone();
        }
        if needs.needs_backup(id) {
            return self.backup_while_needed(now, id, facts);
        }

        // A request may be in flight.
        if let sent @ (AtBackup::Paged(..) | AtBackup::Due(_)) =
            self.backup_after_end(id, now, &facts.backup)
        {
            return sent;
        }

        if matches!(facts.route, PageRoute::NoOne(_)) {
            return self.copied_mute(now, id).map_or(AtBackup::Idle, AtBackup::Held);
        }
        if facts.pagers.iter().all(|at| at.evidence == PageEvidence::Logged) {
            return AtBackup::Idle;
        }

        // Alertmanager cannot report a mute of an alert that it does not have, so tocsin's copies
        // must show it.
        let is_unwatched = needs.withheld.all().contains_key(&id)
            || self.backup.acceptances.are_all_failing(&self.ledger)
            || facts.pagers.iter().any(|at| at.stage == PageStage::NotAccepted)
            || (facts.phase == FiringPhase::Ended && self.is_unaccepted(id));
        if is_unwatched && let Some(hold) = self.copied_mute(now, id) {
            return AtBackup::Held(hold);
        }
        let lockout = if is_unwatched { self.current_lockout(id, facts) } else { None };
        if lockout == Some(Lockout::Shown) {
            return AtBackup::LockedOut;
        }

        let told = told(&self.members(id));
        if !told.is_empty() {
            return AtBackup::OpenIncident(told);
        }

        if lockout != Some(Lockout::No) {
            return AtBackup::Idle;
        }
        self.backup_due_at(id, facts).map_or(AtBackup::Idle, AtBackup::Expected)
    }

    /// Returns true if no Alertmanager has accepted the alert's latest firing.
    fn is_unaccepted(&self, id: AlertId) -> bool {
        let latest = self.backup.outcomes.as_ref().and_then(|open| open.of(id).next_back());
        latest.is_some_and(|(_, firing)| firing.span.accepted_at.is_none())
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
        let members = self.members(id);
        let told = told(&members);
        let mut flushes = members.iter().filter_map(|(group, _)| group.flush.as_ref());
        let fired_again = self.alerts.get_by_id(id).is_some_and(|it| it.alert.starts_at > ended_at);
        if !told.is_empty() && (!fired_again || matches!(old, AtBackup::Due(_))) {
            AtBackup::Paged(told, cause.clone())
        } else if matches!(old, AtBackup::Failed(_))
            || flushes.any(|flush| flush.batch.at <= ended_at)
        {
            old.clone()
        } else {
            AtBackup::Idle
        }
    }

    fn backup_while_needed(&self, now: Timestamp, id: AlertId, facts: &FiringFacts) -> AtBackup {
        let (members, cause) = (self.members(id), self.backup_cause(id, facts));
        let told = told(&members);
        let silences = &self.delivery.silences;
        if !told.is_empty() {
            AtBackup::Paged(told, cause)
        } else if let Some(hold) = self.silence(now, id) {
            AtBackup::Held(hold)
        } else if members.iter().any(|(_, member)| member.firing.is_acknowledged(id, silences, now))
        {
            AtBackup::Held(Hold::Acknowledged)
        } else if !members.is_empty() && members.iter().all(|it| self.is_left_out(*it, now)) {
            AtBackup::Held(Hold::Fallback)
        } else if !members.iter().any(|(group, _)| has_error(group)) {
            AtBackup::Due(cause)
        } else if self.backup.acceptances.are_all_failing(&self.ledger)
            && self.current_lockout(id, facts) == Some(Lockout::Shown)
        {
            // Alertmanager may have paged meanwhile.
            AtBackup::LockedOut
        } else {
            AtBackup::Failed(cause)
        }
    }

    fn current_lockout(&self, id: AlertId, facts: &FiringFacts) -> Option<Lockout> {
        Some(self.lockout(id, self.alerts.get_by_id(id)?.alert.starts_at, facts))
    }

    /// Returns true if the backup's own configuration discards or mutes the alert in this group.
    fn is_left_out(&self, (group, member): Member<'_>, now: Timestamp) -> bool {
        let route = self.delivery.plan.as_ref().zip(group.route);
        group.receiver.integrations.is_empty()
            || member.state == AlertState::Suppressed
            || route.is_some_and(|(plan, route)| muting_interval(plan, route, now).is_some())
    }

    /// The alert's groups in tocsin's own dispatcher, which sends the backup's pages.
    fn members(&self, id: AlertId) -> Vec<Member<'_>> {
        let Some(stored) = self.alerts.get_by_id(id) else { return Vec::new() };
        let slots = self.delivery.slots_of(&stored.alert.labels).into_iter();
        let groups = slots.filter_map(|slot| self.delivery.dispatcher.group(slot));
        groups.filter_map(|group| Some((group, group.member(id)?))).collect()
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

        // A running Alertmanager gets a skipped alert with its next push.
        if !(is_withheld
            || needs.is_undecided(id)
            || self.backup.acceptances.are_all_failing(&self.ledger))
        {
            return None;
        }

        let waits = facts
            .pagers
            .iter()
            .filter(|_| self.backup.copied_rules.is_some())
            .map(|at| at.group_wait);
        let alert = &self.alerts.get_by_id(id)?.alert;
        let group_wait = waits.min().unwrap_or_default();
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
        let silence = self.delivery.silences.known_mute(id, now)?;
        Some(Hold::Muted(UpstreamMute::Silence(silence.id.clone())))
    }

    /// What would mute the alert at the Alertmanagers, where they cannot be asked.
    fn copied_mute(&mut self, now: Timestamp, id: AlertId) -> Option<Hold> {
        if let Some(hold) = self.silence(now, id) {
            return Some(hold);
        }
        let labels = &self.alerts.get_by_id(id)?.alert.labels;
        let mute = self.backup.copied_rules.as_mut()?.mute(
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

/// Returns true if the firing's page is certainly lost, or is failing at a pager.
fn is_lapse(facts: &FiringFacts) -> bool {
    if !matches!(facts.judge().reason, PageReason::Failing { .. })
        || facts.route != PageRoute::Pagers
    {
        return facts.loss() == Some(PageLoss::Certain);
    }
    facts.pagers.iter().any(|at| match at.stage {
        // A request that has succeeded since may have been the page.
        PageStage::Failing { deadline: None } => at.evidence != PageEvidence::Mixed,
        PageStage::Failing { .. } | PageStage::Overdue { .. } => true,
        _ => false,
    })
}

/// Returns true if a request of the group has failed. One that only waits for a rate limit is still
/// on its way.
fn has_error(group: &AggregationGroup) -> bool {
    match &group.flush {
        Some(flush) => {
            flush.runs.iter().any(|run| run.last_error.is_some() && !run.ticket.is_limited)
        }
        None => !group.failing.is_empty(),
    }
}

/// The receivers that have an open incident for the alert.
fn told(members: &[Member<'_>]) -> Vec<Arc<str>> {
    let told = members.iter().filter(|(_, member)| !member.told().is_empty());
    Vec::from_iter(BTreeSet::from_iter(told.map(|(group, _)| Arc::clone(&group.options.receiver))))
}
