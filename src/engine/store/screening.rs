//! Keeps one user of a host from resolving another's alert.
//!
//! Suppose that two users each have a job named `BackupFailed`. One's success must not resolve the
//! other's failure. So each firing has a [claim](super::claim), which says whose it is. This module
//! removes the resolves that the claims forbid from a push, and computes the new claims.
//!
//! The daemon screens a push before the engine handles it, and records its claims afterwards. So a
//! replay needs only the claims.

use super::alerts::{Alerts, StoredAlert};
use super::claim::{Claim, JobRun, Pusher};
use crate::engine::engine::Engine;
use crate::model::{Accepted, Alert, AlertId, Change, LabelSet, Timestamp};

/// What the successes in a job's push have done, if they do not resolve their alert.
#[derive(Debug, Default)]
pub(crate) struct Unresolved {
    /// The claims that are left, for `Input::Claimed`.
    pub(crate) claims: Vec<(AlertId, Claim)>,
    /// The alerts that are another user's, and of which the success has ended nothing.
    pub(crate) refused: Vec<LabelSet>,
}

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
    /// Removes the states with which a user outside tocsin's Unix group would end or shorten
    /// another's firing, and returns their labels. A job's successes are left to
    /// [`Self::order_run`].
    pub(crate) fn refuse_ends(
        &self,
        now: Timestamp,
        alerts: &mut Vec<Alert>,
        pusher: Pusher,
        job: Option<JobRun>,
    ) -> Vec<LabelSet> {
        let Pusher::Outside(user) = pusher else { return Vec::new() };
        let is_anothers = |it: &&StoredAlert| it.claim.has_other_than(user);

        let refused = alerts.extract_if(.., |alert| {
            if job.is_some() && alert.is_resolved_at(now) {
                return false;
            }
            let stored = self.alerts.get(&alert.labels).filter(is_anothers);
            let Some(stored) = stored.filter(|it| self.is_firing_or_forwarded(it, now)) else {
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

    /// Removes a run's success unless it ends every failure of the job. If the clock was set back,
    /// also redates the result, so that no firing ends before its start or starts within the last one.
    pub(crate) fn order_run(
        &self,
        now: Timestamp,
        alerts: &mut Vec<Alert>,
        pusher: Pusher,
        job: JobRun,
    ) -> Unresolved {
        let user = job.user(pusher);
        let mut unresolved = Unresolved::default();
        alerts.retain_mut(|alert| {
            let Some(stored) = self.alerts.get(&alert.labels) else { return true };
            if job.run.is_some() {
                redate(alert, stored, now);
            }
            if !alert.is_resolved_at(now) || !self.is_firing_or_forwarded(stored, now) {
                return true;
            }

            let left = stored.claim.after_success(user, job.run);
            if left == Claim::default() {
                return true;
            }
            if left != stored.claim {
                unresolved.claims.push((stored.id, left));
            } else if user.is_some_and(|user| left.has_other_than(user)) {
                unresolved.refused.push(alert.labels.clone());
            }
            false
        });
        unresolved
    }

    /// The claims that a push has changed, for `Input::Claimed`.
    pub(crate) fn claims_of(
        &self,
        accepted: &[Accepted],
        pusher: Pusher,
        job: Option<JobRun>,
    ) -> Vec<(AlertId, Claim)> {
        let claim_of = |state: &Accepted| {
            if state.change != Some(Change::Firing) && job.is_none() {
                return None;
            }

            let stored = self.alerts.get_by_id(state.id).filter(|it| it.phase == Change::Firing)?;
            let claim = match job {
                Some(job) => stored.claim.after_failure(job.user(pusher), job.run),
                None => Claim { owner: pusher.user(), ..Claim::default() },
            };
            (claim != stored.claim).then_some((state.id, claim))
        };
        accepted.iter().filter_map(claim_of).collect()
    }
}

fn redate(result: &mut Alert, stored: &StoredAlert, now: Timestamp) {
    match (stored.phase, result.is_resolved_at(now)) {
        (Change::Firing, true) if result.ends_at <= stored.alert.starts_at => {
            (result.starts_at, result.ends_at) = (now, now);
        }
        (Change::Resolved, false) => {
            result.starts_at = result.starts_at.max(stored.alert.ends_at.min(now));
        }
        (Change::Firing, _) | (Change::Resolved, true) => {}
    }
}
