//! Reports to the history which firings each acknowledgement applies to.
//!
//! An acknowledgement is stored as a silence, but applies only to the firings that exist when it
//! starts. If one lasts from 03:05 to 04:00, its matchers alone would also claim a firing that
//! begins at 03:30.
//!
//! tocsin compares new silences with the alerts in the background, and caches the matches. This
//! module reads that cache, so a new acknowledgement is reported when those comparisons are done.
//!
//! A *firing* lasts from when an alert starts to fire until it resolves. The *history* is the
//! database behind `tocsin explain`.

use std::sync::Arc;

use xxhash_rust::xxh64::xxh64;

use super::GroupFiring;
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::dispatch::outbox::Outbox;
use crate::engine::mute::silence::Silences;
use crate::engine::report::Report;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::Timestamp;

/// After this many reports, all are forgotten. The history ignores a repeated one.
const MAX_REMEMBERED: usize = 200_000;

impl LocalDelivery {
    /// Reports the firings of the acknowledgements that have arrived since the last call.
    pub(in crate::engine) fn report_acknowledged(&mut self, polled_at: Timestamp) {
        let arrived_at = self.outbox.acknowledged.arrived_at.take();
        let Some(at) = arrived_at.filter(|_| self.outbox.reports.is_enabled()) else { return };
        let now = at.max(polled_at);
        let groups = self.dispatcher.groups.iter().flatten().map(Box::as_ref);
        for group in groups.filter(|group| group.kind().is_routed()) {
            for member in &group.members {
                if self.silences.acknowledgements(member.id, now).next().is_none() {
                    continue;
                }
                let firing = self.firings.review(group, member, &self.silences, &self.nflog, now);
                self.outbox.report_acknowledged(member, firing, &self.silences, self.grace, now);
            }
        }
    }
}

impl Outbox {
    /// Reports the acknowledgements that started during a member's firing, even if either has ended.
    pub(in crate::engine::dispatch) fn report_acknowledged(
        &mut self,
        member: &GroupMember,
        firing: GroupFiring,
        silences: &Silences,
        grace: RestartGrace,
        now: Timestamp,
    ) {
        // A replay discards the reports that the history already has. Such a report must not be
        // remembered as made.
        if member.orphaned || now <= self.reports.after {
            return;
        }

        let covering = silences.acknowledgements(member.id, now).filter(|silence| {
            (firing.began_at..silence.ends_at).contains(&silence.starts_at)
                && grace.is_firing(member, silence.starts_at)
        });
        for silence in covering.filter_map(|silence| silences.get(&silence.id)) {
            let reported = &mut self.acknowledged.reported;
            if reported.len() >= MAX_REMEMBERED {
                reported.clear();
            }
            if reported.insert(xxh64(silence.id.as_bytes(), member.hash), ()).is_none() {
                // The beginning is unknown if `startsAt` is in the future.
                let began_at = Some(firing.began_at).filter(|at| !at.is_zero());
                let since =
                    began_at.unwrap_or_else(|| member.alert.updated_at.min(silence.starts_at));
                let (silence, alert) = (Arc::clone(silence), Arc::clone(&member.alert));
                self.reports.push(now, Report::Acknowledged { silence, alert, since });
            }
        }
    }
}
