//! Journal version 13 joins the failed runs of all users of a job. They count as the failures of the
//! user who began the firing, because only that user's success ended them.

use serde::Deserialize;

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
