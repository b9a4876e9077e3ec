//! Compares the alerts of a flush with what an integration has received.
//!
//! Alertmanager sends whatever the integration's log entry lacks. That loses a page if the entry is
//! from an earlier firing, and a resolve if the entry was written while the alert was muted. So
//! each alert gets a *standing* from all of tocsin's records, and the most urgent one decides.
//!
//! An alert is *restored* if it was read from disk at startup, and has not been pushed since. A
//! request is *unconfirmed* if it got no response.
//!
//! An *event* is an alert that no rule engine resends, such as a cron job's.

use std::time::Duration;

use super::Receipts;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::firing::RepeatContext;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::dispatch::pipeline::context::FlushContext;
use crate::model::Timestamp;

/// How long a resolve is repeated to an integration whose requests keep timing out.
const UNCONFIRMED_RESOLVE_TIMEOUT: Duration = Duration::from_mins(15);

/// Whether an integration knows an alert's state, in order of urgency.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::engine::dispatch) enum Standing {
    /// It does, or it does not need to.
    Told,
    /// The log shows nothing new, but it cannot be trusted for this alert.
    InDoubt,
    Due,
}

/// The most urgent standing of a flush's firing and resolved alerts, or `None` without such alerts.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine::dispatch) struct Comparison {
    /// Whether the integration knows of a firing alert in the group.
    pub(in crate::engine::dispatch) is_open: bool,
    pub(in crate::engine::dispatch) firing: Option<Standing>,
    pub(in crate::engine::dispatch) resolved: Option<Standing>,
}

impl Receipts {
    pub(in crate::engine::dispatch) fn compare(
        &self,
        batch: &FlushBatch,
        context: &FlushContext<'_>,
    ) -> Comparison {
        let (mut firing, mut is_open) = (None, false);
        for alert in batch.firing(self.bit) {
            let standing = self.of_firing(alert, batch.at, context);
            is_open |= standing != Standing::Due;
            firing = firing.max(Some(standing));
        }
        is_open = is_open || self.last.has_others_firing(batch.firing(self.bit).map(|a| a.hash));
        let logged = self.resolved();
        let of_resolved = |alert: &FlushAlert| match logged.contains(&alert.hash) {
            false if is_open => Standing::Due,
            false if self.has_forgotten(alert, batch, context) => Standing::InDoubt,
            _ if self.has_unconfirmed_resolve(alert, context) => Standing::InDoubt,
            _ => Standing::Told,
        };
        let resolved = batch.unmuted().filter(|alert| alert.resolved_for.contains(self.bit));
        Comparison { is_open, firing, resolved: resolved.map(of_resolved).max() }
    }

    fn of_firing(&self, alert: &FlushAlert, at: Timestamp, context: &FlushContext<'_>) -> Standing {
        let is_listed = self.lists(alert.hash);
        let Some(member) = context.group.member(alert.id) else {
            return if is_listed { Standing::Told } else { Standing::Due };
        };
        let is_idle = context.is_idle(alert.id);
        let is_told = if is_listed {
            // The entry may be from before the page became due.
            is_idle || self.is_proven(alert, context) || may_have_ended(alert, at, context)
        } else {
            // The entry forgets an alert while it is muted. That must not cause another page for an
            // alert without repeats, such as an acknowledged one.
            self.entry.is_some()
                && member.paged(&member.firing, is_idle).contains(self.bit)
                && context.is_quiet(alert.id)
        };
        match is_told {
            false => Standing::Due,
            true if self.is_unconfirmed(member, context.group.unconfirmed_at) => Standing::InDoubt,
            true => Standing::Told,
        }
    }

    pub(super) fn is_proven(&self, alert: &FlushAlert, context: &FlushContext<'_>) -> bool {
        let FlushContext { plan, grace, now, .. } = *context;
        let repeat = RepeatContext { plan, silences: context.silences, grace, now };
        let member = context.group.member(alert.id);
        member.is_some_and(|m| self.proves(context.group, m, &m.firing, repeat))
    }

    /// Returns true if a request from `sent_at` got no response, and no peer has notified since.
    fn is_unconfirmed(&self, member: &GroupMember, sent_at: Timestamp) -> bool {
        member.unconfirmed.contains(self.bit) && !self.last.is_by_peer_after(sent_at)
    }

    fn has_unconfirmed_resolve(&self, alert: &FlushAlert, context: &FlushContext<'_>) -> bool {
        let sent_at = context.group.unconfirmed_at;
        context.group.member(alert.id).is_some_and(|member| {
            let end = context.grace.end_of(&(&alert.alert, member.extension));
            sent_at <= end.max(context.grace.previous_end()) + UNCONFIRMED_RESOLVE_TIMEOUT
                && self.is_unconfirmed(member, sent_at)
        })
    }

    /// Returns true if the log has forgotten that a resolved alert fired. It forgets an alert that was
    /// muted when the entry was written, and one that a freshly started peer did not know.
    fn has_forgotten(
        &self,
        alert: &FlushAlert,
        batch: &FlushBatch,
        context: &FlushContext<'_>,
    ) -> bool {
        context.group.member(alert.id).is_some_and(|member| {
            let end = context.grace.end_of(&(&alert.alert, member.extension));
            let settled_at = end + batch.options.group_interval;
            let is_unknown_to_peer = self.is_by_peer() && !self.last.is_by_peer_after(settled_at);
            (member.orphaned || alert.unmutable || is_unknown_to_peer)
                && member.known_to().contains(self.bit)
        })
    }

    /// Decides whether each restored alert, which has not been pushed since startup, counts as firing,
    /// resolved or absent. The stored state counts after an unconfirmed request, and for an event's
    /// end unless a peer has notified since. Otherwise the log decides.
    pub(in crate::engine::dispatch) fn classify_restored(
        &self,
        batch: &mut FlushBatch,
        context: &FlushContext<'_>,
    ) {
        let sent_at = context.group.unconfirmed_at.min(context.grace.previous_run.1);
        for alert in batch.alerts.iter_mut().filter(|alert| alert.restored) {
            let member = context.group.member(alert.id);
            let is_current = member.is_some_and(|member| {
                let ended_at = member.alert.updated_at.max(member.alert.ends_at);
                self.is_unconfirmed(member, sent_at)
                    || (member.is_event()
                        && alert.resolved
                        && !self.last.is_by_peer_after(ended_at))
            });
            let is_firing = if is_current {
                !alert.resolved
            } else {
                self.lists(alert.hash)
                    || self.last.needs_first_notification(&alert.alert, alert.hash, batch.at)
            };
            alert.firing_for.set(self.bit, is_firing);
            alert.resolved_for.set(self.bit, is_current && alert.resolved);
        }
    }
}

/// Returns true if a restored alert has timed out, or a peer has resolved it. It is then not paged
/// until it is pushed again.
fn may_have_ended(alert: &FlushAlert, now: Timestamp, context: &FlushContext<'_>) -> bool {
    alert.restored
        && (alert.alert.is_resolved_at(now)
            || context.firings.end_in(&context.group.key, alert.hash)
                > Some(alert.alert.updated_at))
}
