//! Converts the state of journal version 13 and older.
//!
//! A *claim* says which user of a host may resolve an alert, such as a cron job's. Version 13
//! joined the failed runs of all users of a job. They count as the failures of the user who began
//! the firing, because only that user's success ended them.
//!
//! tocsin delivers a firing *late* if it ended before an Alertmanager could flush it. Version 13
//! did not do that with a backup, nor for what Prometheus also sent directly.

use serde::Deserialize;

use crate::engine::engine::Engine;
use crate::engine::store::claim::{self, Failure};
use crate::model::{AlertId, Run};

pub(in crate::engine) const VERSION: u8 = 13;

#[derive(Deserialize)]
pub(in crate::engine) struct Claim {
    owner: Option<u32>,
    failed: Option<Run>,
}

pub(in crate::engine) fn upgrade(claims: Vec<(AlertId, Claim)>) -> Vec<(AlertId, claim::Claim)> {
    let upgraded = |Claim { owner, failed }| match failed {
        None => claim::Claim { owner, failures: Box::default() },
        run => claim::Claim { owner: None, failures: Box::new([Failure { user: owner, run }]) },
    };
    claims.into_iter().map(|(id, claim)| (id, upgraded(claim))).collect()
}

/// Forgets the firings that version 13 did not follow. No record says that they were flushed, so a
/// replay would deliver each of them late.
pub(super) fn forget_untracked_firings(engine: &mut Engine) {
    let (direct, has_backup) = (&engine.delivery.direct, engine.delivery.needs.is_some());
    if !has_backup && direct.listed.is_empty() {
        return;
    }

    let all = Vec::from_iter(engine.ledger.destinations().iter().map(|it| it.destination.clone()));
    let is_direct = |stored| all.iter().any(|it| direct.carries(stored, it));
    for state in engine.ledger.destinations_mut() {
        state
            .unflushed
            .retain(|slot, _| !has_backup && !engine.alerts.at(*slot).is_some_and(is_direct));
    }
}

/// A page that was missed before the upgrade must not fail `tocsin check` after it. The check keeps
/// those that it had recorded itself.
pub(super) fn forget_ended_misses(engine: &mut Engine) {
    engine.backup.missed.untold.ended.clear();
}
