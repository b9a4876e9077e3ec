//! Escalation rules with `when: acknowledged`, which tell a second receiver that someone is working
//! on an alert.
//!
//! An escalation rule copies the alerts that are due from their own group, the *source group*, to a
//! *derived group*, which notifies the rule's receiver. Here, an alert is due while it is
//! acknowledged, and due again with each new acknowledgement. The derived group never repeats, and
//! resolves like any other.
//!
//! An *acknowledgement* is stored as a silence, but only stops an alert's repeats and escalations.
//! A *clock* measures how long an alert has gone unacknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use smol_str::SmolStr;

use crate::engine::dispatch::firing::acknowledges;
use crate::engine::dispatch::group::GroupSlot;
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::dispatch::marker::{AlertState, GroupMarker};
use crate::engine::mute::silence::Silences;
use crate::engine::routing::escalation::template_literal;
use crate::engine::routing::route::Route;
use crate::model::{AlertId, EscalateWhen, Silence, Timestamp, printable_line};

/// One action can post an acknowledgement per alert. The delay lets one notification cover them.
const ANNOUNCE_DELAY: Duration = Duration::from_secs(1);
/// Limits the list of authors, so that a notification's title has room for the alert too.
const MAX_AUTHORS_CHARS: usize = 80;

impl LocalDelivery {
    /// Brings the escalation checks forward for a new acknowledgement. A group in which no clock runs
    /// finds it at its next flush.
    pub(in crate::engine) fn check_after(&mut self, silence: &Silence, now: Timestamp) {
        self.outbox.acknowledged.note_arrival(silence, now);
        let mut rules = self.plan.iter().flat_map(|plan| &plan.definition().escalations);
        if !acknowledges(silence, Timestamp::ZERO, now + ANNOUNCE_DELAY)
            || !rules.any(|rule| rule.when == EscalateWhen::Acknowledged)
        {
            return;
        }
        let at = now + ANNOUNCE_DELAY;
        let later = (0..).zip(&self.dispatcher.groups).filter_map(|(slot, group)| {
            let clocks = group.as_ref()?.clocks.as_ref()?;
            clocks.check_at.is_none_or(|check_at| check_at > at).then_some(slot)
        });
        for slot in later.collect::<Vec<GroupSlot>>() {
            self.dispatcher.schedule_escalation(slot, Some(at));
        }
    }

    /// The acknowledged alerts of a source group that a derived route applies to, sorted by id.
    pub(super) fn acknowledged_alerts(
        &mut self,
        source: GroupSlot,
        route: &Route,
        now: Timestamp,
    ) -> Vec<AlertId> {
        let group = self.dispatcher.group(source);
        let group = group.filter(|group| group.marker == GroupMarker::default());
        let needs = group.and_then(|group| self.needs_of(group));
        let members = group.into_iter().flat_map(|group| &group.members).filter(|member| {
            !member.orphaned
                && member.state == AlertState::Active
                && !member.alert.is_resolved_at(now)
                && needs.is_none_or(|needs| needs.needs_backup(member.id))
                && route.matchers.matches(&member.alert.labels)
        });
        let mut ids: Vec<AlertId> = members.map(|member| member.id).collect();
        ids.retain(|id| self.acknowledged_at(source, *id, now).is_some());
        ids
    }

    /// When the latest acknowledgement of an alert's firing began. `None` while it is silenced.
    pub(super) fn acknowledged_at(
        &mut self,
        source: GroupSlot,
        id: AlertId,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let group = self.dispatcher.group(source)?;
        let member = group.member(id)?;
        self.silences.compare_acknowledgements(id, &member.alert.labels, now);
        let starts_at = latest(&self.silences, id, now)?.starts_at;
        let root = self.plan.as_ref()?.root_of(group.role());
        let is_covered = !self.silences.mutes(root, id, &member.alert.labels, now)
            && self
                .firings
                .review(group, member, &self.silences, &self.nflog, now)
                .is_acknowledged(id, &self.silences, now);
        is_covered.then_some(starts_at)
    }
}

fn latest(silences: &Silences, id: AlertId, now: Timestamp) -> Option<&Silence> {
    let all = silences.acknowledgements(id, now);
    let active = all.filter(|silence| acknowledges(silence, Timestamp::ZERO, now));
    active.max_by_key(|silence| (silence.starts_at, &silence.id))
}

/// Sets the route labels that say how many of these alerts are acknowledged, by whom, and when the
/// first acknowledgement ends.
pub(in crate::engine::dispatch) fn describe(
    labels: &mut BTreeMap<SmolStr, String>,
    ids: impl Iterator<Item = AlertId>,
    silences: &Silences,
    now: Timestamp,
) {
    let all: Vec<&Silence> = ids.filter_map(|id| latest(silences, id, now)).collect();
    let Some(until) = all.iter().map(|silence| silence.ends_at).min() else { return };
    let authors: BTreeSet<&str> = all.iter().map(|silence| &*silence.created_by).collect();
    let authors = printable_line(&Vec::from_iter(authors).join(", "));
    let authors: String = authors.chars().take(MAX_AUTHORS_CHARS).collect();
    let until = until.to_rfc3339_millis().replace('T', " ");
    let minute = until.rsplit_once(':').map_or(&*until, |(minute, _)| minute);
    labels.insert("acknowledged_count".into(), all.len().to_string());
    labels.insert("acknowledged_by".into(), template_literal(&authors));
    labels.insert("acknowledged_until".into(), format!("{minute} UTC"));
}
