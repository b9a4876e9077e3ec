//! What a group does with restored alerts, which have not been pushed since startup. The
//! notification log says what each integration knows about them.

use super::batch::{FlushAlert, FlushBatch};
use super::group::AggregationGroup;
use super::last_notification::LastNotification;
use super::nflog::Nflog;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::Timestamp;

/// Decides whether each restored alert counts as firing, resolved or absent for one integration.
/// After an unconfirmed request the stored state counts. Otherwise the log decides.
pub(super) fn classify(
    bit: u8,
    batch: &mut FlushBatch,
    last: &LastNotification,
    group: &AggregationGroup,
    grace: RestartGrace,
) {
    let unconfirmed_at = group.unconfirmed_at.min(grace.previous_run.1);
    for alert in batch.alerts.iter_mut().filter(|alert| alert.restored) {
        let member = group.member(alert.id);
        let is_unconfirmed = member.is_some_and(|member| member.unconfirmed.contains(bit))
            && !last.is_by_peer_after(unconfirmed_at);
        let is_firing = if is_unconfirmed {
            !alert.resolved
        } else {
            last.counts_as_firing(&alert.alert, alert.hash, batch.at)
        };
        alert.firing_for.set(bit, is_firing);
        alert.resolved_for.set(bit, is_unconfirmed && alert.resolved);
    }
}

/// Returns true if a restored alert has timed out, or has been resolved by a peer at `ended_at`. It is
/// then not paged until it is pushed again.
pub(super) fn is_in_doubt(alert: &FlushAlert, ended_at: Option<Timestamp>, now: Timestamp) -> bool {
    alert.restored && (alert.alert.is_resolved_at(now) || ended_at > Some(alert.alert.updated_at))
}

/// Returns true if a request is unconfirmed or a change has not been sent. The flush decides
/// whether it is still worth sending.
pub(super) fn has_pending(group: &AggregationGroup, nflog: &Nflog, now: Timestamp) -> bool {
    let members = || group.members.iter().filter(|member| !member.orphaned);
    group.members.iter().any(|member| !member.unconfirmed.is_empty())
        || (0..).zip(&group.receiver.integrations).any(|(bit, (integration, _))| {
            let last = LastNotification::of(nflog.get(&group.key, integration));
            members().any(|member| {
                let is_pending = member.pending.contains(bit) && !last.covers(member, bit);
                is_pending || last.needs_first_notification(&member.alert, member.hash, now)
            })
        })
}
