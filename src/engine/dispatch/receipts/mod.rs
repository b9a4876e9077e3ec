//! Decides whether an integration needs a notification of an alert (*due*), already has it
//! (*told*), or may have it (*in doubt*).
//!
//! Alertmanager reads the answer from the integration's log entry. That entry knows an alert only
//! by its labels, forgets it while it is muted, and shows no request that went without a response.
//! So an alert that pages, resolves under a silence and fires again looks as if it had been sent.
//! tocsin therefore keeps four more records, and only this module draws conclusions from the five:
//!
//! | record | says |
//! |---|---|
//! | the log entry | what the last notification listed, from this instance or a peer |
//! | `GroupMember::notified` | which integrations consider the alert firing |
//! | `GroupMember::unconfirmed` | which ones did not respond to a request with it |
//! | `GroupFiring::delivered` | which ones have the page of its current firing |
//! | `Firings::end_in` | when its last firing ended |
//!
//! A *firing* lasts from when an alert starts to fire until it resolves. An *orphan* is an alert
//! that a reload has routed elsewhere, and that stays in its group until its resolve is sent.

mod member;
mod record;
mod run;
mod standing;

use std::collections::HashSet;

pub(super) use self::standing::{Comparison, Standing};
use super::batch::FlushBatch;
use super::firing::{Firings, GroupFiring, RepeatContext};
use super::group::AggregationGroup;
use super::last_notification::LastNotification;
use super::member::GroupMember;
use super::nflog::Nflog;
use crate::model::{LogEntry, Timestamp};

/// What one integration of a group is known to have received.
pub(in crate::engine) struct Receipts {
    bit: u8,
    send_resolved: bool,
    entry: Option<LogEntry>,
    last: LastNotification,
}

impl Receipts {
    pub(super) fn new(bit: u8, send_resolved: bool, entry: Option<LogEntry>) -> Self {
        Self { bit, send_resolved, last: LastNotification::of(entry.as_ref()), entry }
    }

    /// For the receiver's integration at index `bit`.
    pub(in crate::engine) fn of(group: &AggregationGroup, bit: u8, nflog: &Nflog) -> Self {
        let integration = group.receiver.integrations.get(usize::from(bit));
        let entry = integration.and_then(|(id, _)| nflog.get(&group.key, id));
        Self::new(bit, integration.is_some_and(|(_, resolves)| *resolves), entry.cloned())
    }

    pub(super) fn entry(&self) -> Option<&LogEntry> {
        self.entry.as_ref()
    }

    pub(super) fn is_by_peer(&self) -> bool {
        self.last.is_by_peer()
    }

    /// Returns true if the last notification listed the alert as firing, in whichever firing.
    pub(super) fn lists(&self, hash: u64) -> bool {
        self.last.notified_at(hash).is_some()
    }

    /// The alerts that the last notification listed as resolved.
    pub(super) fn resolved(&self) -> HashSet<u64> {
        self.entry.iter().flat_map(|entry| &*entry.resolved).copied().collect()
    }

    /// Returns true if the entry lists the member as firing, and no page has become due since.
    pub(super) fn covers(&self, member: &GroupMember) -> bool {
        let notified_at = self.last.notified_at(member.hash);
        notified_at.is_some_and(|at| member.firing.is_delivered(self.bit, at))
    }

    /// Returns true if the entry shows that the page of this `firing` of the member needs no sending.
    pub(in crate::engine) fn proves(
        &self,
        group: &AggregationGroup,
        member: &GroupMember,
        firing: &GroupFiring,
        context: RepeatContext<'_>,
    ) -> bool {
        self.last.notified_at(member.hash).is_some_and(|at| {
            firing.is_delivered(self.bit, at)
                || (!self.send_resolved && group.is_repeat(member, at, context))
        })
    }

    /// Returns true if a change has not been sent, judged right after a startup.
    pub(super) fn has_unsent(&self, member: &GroupMember, now: Timestamp) -> bool {
        (member.pending.contains(self.bit) && (!self.covers(member) || member.is_resolved_event()))
            || self.last.needs_first_notification(&member.alert, member.hash, now)
    }

    /// Returns true if a peer must send the final resolve of a group of orphans. Only the peer knows
    /// when the other alerts of its notification have resolved.
    pub(super) fn is_left_to_peer(&self, group: &AggregationGroup) -> bool {
        self.is_by_peer()
            && group.members.iter().all(|member| member.orphaned)
            && self.last.has_others_firing(group.members.iter().map(|member| member.hash))
    }

    /// The hashes of the alerts that the entry lists as firing and that a flush does not have yet:
    /// those that have joined the group since its tick and, while `is_starting`, those that may still
    /// be on their way. New entries keep them, and the group does not resolve without them.
    pub(super) fn awaited(
        entry: Option<&LogEntry>,
        batch: &FlushBatch,
        group: &AggregationGroup,
        firings: &Firings,
        is_starting: bool,
    ) -> Vec<u64> {
        let may_miss = is_starting || group.members.len() > batch.alerts.len();
        let Some(entry) = entry else { return Vec::new() };
        if !may_miss {
            return Vec::new();
        }

        let mut missing: HashSet<u64> = entry.firing.iter().copied().collect();
        batch.alerts.iter().for_each(|alert| _ = missing.remove(&alert.hash));
        let mut awaited = Vec::new();
        for member in &group.members {
            if missing.remove(&member.hash) && !member.orphaned {
                awaited.push(member.hash);
            }
        }

        if is_starting {
            let open = Self::open_in(entry, &group.key, firings);
            awaited.extend(open.filter(|hash| missing.remove(hash)));
        }
        awaited
    }

    /// The alerts that a group's entry lists as firing and that have not ended since. Without
    /// `send_resolved`, an entry goes on listing an alert that has.
    pub(super) fn open_in<'a>(
        entry: &'a LogEntry,
        group_key: &'a str,
        firings: &'a Firings,
    ) -> impl Iterator<Item = u64> {
        let listed = entry.firing.iter().copied();
        listed.filter(move |hash| firings.end_in(group_key, *hash) < Some(entry.timestamp))
    }
}
