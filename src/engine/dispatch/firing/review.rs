//! Brings a firing up to date with what peers have logged and what users have acknowledged.
//!
//! A *firing* lasts from when an alert starts to fire until it resolves. Two times decide whether
//! it is paged: `began_at`, because an acknowledgement applies only to a firing that had begun, and
//! `due_since`, because only a later notification counts as its page. This instance's own pushes
//! are not enough to set either.
//!
//! Suppose that an alert pages at 03:00, and is acknowledged at 03:05 until 04:00. A new peer that
//! first receives the alert at 03:30 would take it for a new firing and page again, so `began_at`
//! moves back to 03:00. At 04:00, the log entry from 03:00 would keep the alert quiet until
//! `repeat_interval`, so `due_since` moves forward to 04:00.

use std::time::Duration;

use super::{Firings, GroupFiring};
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::dispatch::nflog::Nflog;
use crate::engine::mute::silence::Silences;
use crate::engine::routing::plan::Plan;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{AlertId, Silence, Timestamp};

/// An acknowledgement that is removed this soon was a mistake, and its end causes no new page. The
/// web UI offers Undo for 8s, and both writes can be slow.
const UNDO_TIME: Duration = Duration::from_secs(30);

impl Firings {
    /// A member's firing, as a flush at `now` finds it. In an escalation rule's group, it is
    /// returned unchanged.
    pub(in crate::engine) fn review(
        &self,
        group: &AggregationGroup,
        member: &GroupMember,
        silences: &Silences,
        nflog: &Nflog,
        now: Timestamp,
    ) -> GroupFiring {
        let mut firing = member.firing;
        if !group.kind().is_routed() {
            return firing;
        }

        // A peer may have logged the resolve of the previous firing since the last flush.
        firing.make_due(self.end_in(&group.key, member.hash).unwrap_or_default());

        // If a peer had paged and a user had acknowledged before the alert arrived here, the firing
        // began at its `startsAt`.
        let earliest = GroupFiring::ongoing(&member.alert).began_at.max(firing.due_since);
        let was_acknowledged_earlier = silences
            .acknowledgements(member.id, now)
            .any(|silence| (earliest..firing.began_at).contains(&silence.starts_at));
        if was_acknowledged_earlier && was_paged_before_arrival(group, member, &firing, nflog) {
            firing.began_at = earliest;
        }

        // An end in any of the alert's groups also ends the acknowledgements from before it.
        firing.began_at = firing.began_at.max(self.last_end(member.hash).unwrap_or_default());

        // An alert that has lost its acknowledgement is paged again.
        if !firing.is_acknowledged(member.id, silences, now) {
            let all = silences.acknowledgements(member.id, now).filter(|it| !was_undone(it));
            let lost_at = all.map(|silence| applied_until(&firing, silence)).max();
            if let Some(lost_at) = lost_at.filter(|at| *at > self.tracked_since) {
                firing.make_due(lost_at);
            }
        }
        firing
    }
}

/// Returns true if the log lists the alert as firing at a time after its page became due, and
/// before this instance saw it begin.
fn was_paged_before_arrival(
    group: &AggregationGroup,
    member: &GroupMember,
    firing: &GroupFiring,
    nflog: &Nflog,
) -> bool {
    group.entries(nflog).any(|entry| {
        (firing.due_since..firing.began_at).contains(&entry.timestamp)
            && entry.firing.contains(&member.hash)
    })
}

fn was_undone(acknowledgement: &Silence) -> bool {
    let Silence { starts_at, ends_at, updated_at, .. } = acknowledgement;
    updated_at >= ends_at && ends_at.since(*starts_at) < UNDO_TIME
}

/// When an acknowledgement stopped applying. One that is older than the firing stopped at the
/// firing's start at the latest: it was meant for the previous firing, or for this one before a new
/// peer received the alert.
fn applied_until(firing: &GroupFiring, acknowledgement: &Silence) -> Timestamp {
    if firing.began_at <= acknowledgement.starts_at {
        acknowledgement.ends_at
    } else {
        acknowledgement.ends_at.min(firing.began_at)
    }
}

/// What [`AggregationGroup::is_repeat`] reads outside the group.
#[derive(Clone, Copy)]
pub(in crate::engine) struct RepeatContext<'a> {
    pub(in crate::engine) plan: &'a Plan,
    pub(in crate::engine) silences: &'a Silences,
    pub(in crate::engine) grace: RestartGrace,
    pub(in crate::engine) now: Timestamp,
}

impl AggregationGroup {
    /// Replaces a member's firing. Its escalation clock restarts if its page has become due since.
    pub(crate) fn set_firing(&mut self, id: AlertId, firing: GroupFiring) {
        let Some(member) = self.member_mut(id) else { return };
        let old = std::mem::replace(&mut member.firing, firing);
        if let Some(clocks) = &mut self.clocks
            && firing.due_since > old.due_since
        {
            clocks.clear_if_before(id, firing.due_since);
        }
    }

    /// Returns true if a new firing counts as a repeat for an integration without `send_resolved`,
    /// whose log entry from `logged_at` lists the alert.
    ///
    /// Suppose that A and B have paged, and A resolves and fires again while B keeps the incident
    /// open. Alertmanager sends A only with the next repeat, and so does tocsin, unless A was
    /// acknowledged or can escalate.
    pub(in crate::engine) fn is_repeat(
        &self,
        member: &GroupMember,
        logged_at: Timestamp,
        context: RepeatContext<'_>,
    ) -> bool {
        let RepeatContext { plan, silences, grace, now } = context;
        let has_fired_throughout = |other: &GroupMember| {
            !other.orphaned
                && other.id != member.id
                && other.firing.began_at <= logged_at
                && other.firing.paused_at < logged_at
                && grace.is_firing(other, now)
        };
        let route = self.route.and_then(|index| plan.routes.get(index));
        let mut rules = route.into_iter().flat_map(|route| plan.routes.derived_from(route));
        self.kind().is_routed()
            && !rules.any(|(_, rule)| rule.matchers.matches(&member.alert.labels))
            && silences.acknowledgements(member.id, now).all(|silence| silence.ends_at < logged_at)
            && self.members.iter().any(has_fired_throughout)
    }
}
