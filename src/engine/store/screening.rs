//! Enforces and records the [claims](super::claim).
//!
//! The daemon screens a push before the engine handles it, and records its claims afterwards. So a
//! replay needs only the claims.

use super::alerts::{Alerts, StoredAlert};
use super::claim::{Claim, Pusher};
use crate::engine::engine::Engine;
use crate::model::{Accepted, Alert, AlertId, Change, LabelSet, Run, Timestamp};

impl Alerts {
    /// The claims that differ from the default, sorted.
    pub(in crate::engine) fn claims(&self) -> Vec<(AlertId, Claim)> {
        let claimed = self.iter().filter(|stored| stored.claim != Claim::default());
        let mut claims = Vec::from_iter(claimed.map(|stored| (stored.id, stored.claim.clone())));
        claims.sort_unstable_by_key(|(id, _)| *id);
        claims
    }

    pub(in crate::engine) fn set_claims(&mut self, claims: Vec<(AlertId, Claim)>) {
        for (id, claim) in claims {
            if let Some(stored) = self.claim_mut(id) {
                *stored = claim;
            }
        }
    }
}

impl Engine {
    /// Removes the states with which an outside user would end or shorten another's firing, and
    /// returns their labels.
    pub(crate) fn refuse_ends(
        &self,
        now: Timestamp,
        alerts: &mut Vec<Alert>,
        pusher: Pusher,
    ) -> Vec<LabelSet> {
        let Pusher::Outside(user) = pusher else { return Vec::new() };
        let is_anothers = |it: &&StoredAlert| it.claim.owner.is_some_and(|owner| owner != user);

        let refused = alerts.extract_if(.., |alert| {
            let stored = self.alerts.get(&alert.labels).filter(is_anothers);
            let Some(stored) = stored.filter(|it| self.is_firing_or_kept(it, now)) else {
                return false;
            };
            let end = stored.alert.ends_at;
            let merged = stored.alert.followed_by(Alert { updated_at: now, ..alert.clone() });
            let is_shorter = merged.ends_at < end && !(alert.timeout && stored.alert.timeout);
            if is_shorter || alert.is_resolved_at(now) {
                return true;
            }

            // An earlier state in the same push can change how this one is merged.
            if alert.ends_at < end {
                (alert.ends_at, alert.timeout) = (end, stored.alert.timeout);
            }
            false
        });
        refused.map(|alert| alert.labels).collect()
    }

    /// Removes a run's success that does not resolve the job's failure. If the clock was set back,
    /// also redates the result, so that no firing ends before its start or starts within the last one.
    pub(crate) fn order_run(&self, now: Timestamp, alerts: &mut Vec<Alert>, run: &Run) {
        alerts.retain_mut(|alert| {
            let Some(stored) = self.alerts.get(&alert.labels) else { return true };
            match (stored.phase, alert.is_resolved_at(now)) {
                (Change::Firing, true) => {
                    if alert.ends_at <= stored.alert.starts_at {
                        (alert.starts_at, alert.ends_at) = (now, now);
                    }
                    stored.claim.failed.as_ref().is_none_or(|failed| run.resolves(failed))
                }
                (Change::Resolved, false) => {
                    alert.starts_at = alert.starts_at.max(stored.alert.ends_at.min(now));
                    true
                }
                (Change::Firing, false) | (Change::Resolved, true) => true,
            }
        });
    }

    /// The claims that a push has changed, for `Input::Claimed`.
    pub(crate) fn claims_of(
        &self,
        accepted: &[Accepted],
        pusher: Pusher,
        run: Option<Run>,
    ) -> Vec<(AlertId, Claim)> {
        let claim_of = |state: &Accepted| {
            let is_new = state.change == Some(Change::Firing);
            if !is_new && run.is_none() {
                return None;
            }

            let stored = self.alerts.get_by_id(state.id).filter(|it| it.phase == Change::Firing)?;
            let Claim { owner, failed } = &stored.claim;
            let failed = run.map(|run| failed.as_ref().map_or(run, |it| run.joined(it)));
            let owner = if is_new { pusher.user() } else { *owner };
            let claim = Claim { owner, failed: failed.map(Box::new) };
            (claim != stored.claim).then_some((state.id, claim))
        };
        accepted.iter().filter_map(claim_of).collect()
    }
}
