//! Brings a firing up to date with what peers have logged and what users have acknowledged.

use super::{Firings, GroupFiring};
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::dispatch::nflog::Nflog;
use crate::engine::mute::silence::Silences;
use crate::engine::routing::plan::Plan;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{AlertId, Silence, Timestamp};

impl Firings {
    /// The firing of a member of a routed group, as a flush at `now` finds it.
    pub(in crate::engine) fn review(
        &self,
        group: &AggregationGroup,
        member: &GroupMember,
        silences: &Silences,
        nflog: &Nflog,
        now: Timestamp,
    ) -> GroupFiring {
        let mut firing = member.firing;
        if !self.old_rules().allow_tracking_firings() || !group.kind().is_routed() {
            return firing;
        }

        firing.make_due(self.end_in(&group.key, member.hash).unwrap_or_default());
        let acknowledgements = || silences.acknowledgements(member.id, now);

        // A peer that notified the alert before it arrived here vouches for its `startsAt`.
        let earliest = GroupFiring::ongoing(&member.alert).began_at.max(firing.due_since);
        if acknowledgements()
            .any(|silence| (earliest..firing.began_at).contains(&silence.starts_at))
            && group.entries(nflog).any(|entry| {
                (firing.due_since..firing.began_at).contains(&entry.timestamp)
                    && entry.firing.contains(&member.hash)
            })
        {
            firing.began_at = earliest;
        }
        firing.began_at = firing.began_at.max(self.last_end(member.hash).unwrap_or_default());

        if !firing.is_acknowledged(member.id, silences, now) {
            let ends = acknowledgements().map(|silence| end_for(&firing, silence));
            firing.make_due(ends.max().filter(|end| *end > self.tracked_since).unwrap_or_default());
        }
        firing
    }
}

/// When an acknowledgement stopped applying. One from before the firing may have covered the previous
/// one, or this one before a new peer received it.
fn end_for(firing: &GroupFiring, acknowledgement: &Silence) -> Timestamp {
    let covers = firing.began_at <= acknowledgement.starts_at;
    if covers { acknowledgement.ends_at } else { acknowledgement.ends_at.min(firing.began_at) }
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
    /// whose log entry from `logged_at` lists it. That keeps Alertmanager's noise level while another
    /// alert has held the incident open, unless an acknowledgement or an escalation is involved.
    pub(in crate::engine) fn is_repeat(
        &self,
        member: &GroupMember,
        logged_at: Timestamp,
        context: RepeatContext<'_>,
    ) -> bool {
        let RepeatContext { plan, silences, grace, now } = context;
        let has_kept_firing = |other: &GroupMember| {
            !other.orphaned
                && other.id != member.id
                && other.firing.began_at <= logged_at
                && other.firing.paused_at < logged_at
                && grace.is_firing(&other.alert, now)
        };
        let route = self.route.and_then(|index| plan.routes.get(index));
        let mut rules = route.into_iter().flat_map(|route| plan.routes.derived_from(route));
        self.kind().is_routed()
            && !rules.any(|(_, rule)| rule.matchers.matches(&member.alert.labels))
            && silences.acknowledgements(member.id, now).all(|silence| silence.ends_at < logged_at)
            && self.members.iter().any(has_kept_firing)
    }
}
