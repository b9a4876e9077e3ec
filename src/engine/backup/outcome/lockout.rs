//! Whether Prometheus has delivered a firing to an Alertmanager that tocsin cannot reach.
//!
//! In a *lockout*, only tocsin is cut off, as by a new password or a network policy. To tocsin,
//! that looks like an outage. Suppose that its requests fail from 10:00, and an alert fires from
//! then until 10:01:30. Prometheus sends the alert directly, and Alertmanager pages. tocsin would
//! call the firing Missed, and wake someone with `PagesMissed`.
//!
//! Prometheus's own counters tell the two apart. While they show no error for that Alertmanager,
//! the outcome is Unknown instead. Once they show an error, the outage is real.
//!
//! Without those counters, as without `--prometheus.url`, a lockout counts as an outage, and a
//! delivered page can be Missed.
//!
//! A firing's *facts* are what is recorded of its routes and deliveries. Its *outcome*, such as
//! Paged or Missed, is judged from them.

use super::open::Span;
use crate::engine::engine::Engine;
use crate::engine::store::direct_path::DirectPath;
use crate::model::{
    AlertId, AtBackup, FiringFacts, LostEvidence, Obstacle, PageEvidence, PagerFacts, Timestamp,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lockout {
    /// tocsin reaches the Alertmanagers, or Prometheus is not known to do better.
    No,
    /// No push of Prometheus is known to have failed. Every outage begins like this.
    Possible,
    /// Prometheus has delivered since the firing began, and since tocsin's requests began to fail.
    Shown,
}

impl Lockout {
    /// Why a page may have gone unseen, for a firing that no Alertmanager accepted from tocsin.
    const fn lost_evidence(self) -> Option<LostEvidence> {
        match self {
            Self::No => None,
            Self::Possible => Some(LostEvidence::NotWatched),
            Self::Shown => Some(LostEvidence::LockedOut),
        }
    }
}

impl Engine {
    /// Records when Prometheus last delivered where tocsin cannot. This must run before `path` is
    /// stored, because it compares `path` with the previous poll's.
    pub(in crate::engine::backup) fn note_lockouts(&mut self, path: &DirectPath) {
        let Some(open) = &mut self.backup.outcomes else { return };
        let before = &self.delivery.direct.unreachable;
        open.needs_full_review |= *before != path.unreachable;
        open.locked_out_at.retain(|url, _| path.unreachable.contains_key(url));
        for (url, delivered_at) in &path.unreachable {
            // The first poll that finds tocsin failing may show a delivery from before that.
            if let Some(at) = delivered_at
                && before.get(url).is_some_and(|old| old < delivered_at)
            {
                open.locked_out_at.insert(url.clone(), *at);
            }
        }
    }

    /// Corrects the facts from the first read after a firing's end. That read knows nothing of
    /// Prometheus, so it records a lockout as an outage.
    pub(super) fn apply_lockout(&self, id: AlertId, span: Span, facts: &mut FiringFacts) {
        let lost = self.lockout(id, span.began_at, facts).lost_evidence();
        for page in &mut facts.pagers {
            *page = after_lockout(page, span, lost);
        }
    }

    /// Whether only tocsin has been cut off since a firing `began_at`.
    pub(super) fn lockout(&self, id: AlertId, began_at: Timestamp, facts: &FiringFacts) -> Lockout {
        let (Some(open), Some(stored)) = (&self.backup.outcomes, self.alerts.get_by_id(id)) else {
            return Lockout::No;
        };

        let mut lockout = if self.is_unproven() { Lockout::Possible } else { Lockout::No };
        let direct = &self.delivery.direct;
        for to in self.ledger.destinations().iter().map(|state| &state.destination) {
            if !direct.unreachable.contains_key(&to.url) || !direct.carries(stored, to) {
                continue;
            }
            let has_delivered = open.locked_out_at.get(&to.url).is_some_and(|at| *at > began_at);
            if has_delivered || facts.backup == AtBackup::LockedOut {
                return Lockout::Shown;
            }
            lockout = Lockout::Possible;
        }
        lockout
    }

    /// Returns true while forwarding has never worked. tocsin's own setup may then be wrong, while
    /// the Alertmanagers are fine.
    pub(super) fn is_unproven(&self) -> bool {
        let policy = self.delivery.plan.as_ref().and_then(|plan| plan.backup.as_ref());
        policy.is_some_and(|policy| policy.entries.iter().any(|entry| entry.is_unproven))
    }
}

/// A firing that no Alertmanager accepted from tocsin may have been paged unseen, for the reason
/// `lost`.
fn after_lockout(old: &PagerFacts, span: Span, lost: Option<LostEvidence>) -> PagerFacts {
    let evidence = match lost {
        Some(why) if span.accepted_at.is_none() => old.evidence.after_gap(why),
        _ => old.evidence,
    };

    // With `has_log`, an outage would count as a possible loss, and `PagesMissed` would report it.
    let was_locked_out = lost.is_some() || evidence == PageEvidence::Lost(LostEvidence::LockedOut);
    let is_false_outage = was_locked_out && old.obstacle == Some(Obstacle::Outage);
    PagerFacts { evidence, has_log: old.has_log && !is_false_outage, ..old.clone() }
}
