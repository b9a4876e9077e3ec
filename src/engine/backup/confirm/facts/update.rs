//! The one place where a round of reads assigns a firing's facts at a pager.
//!
//! The stage, the evidence and the obstacle depend on each other. So each is first computed from
//! the read, and then refined with the other two.

use super::read::PagerRead;
use super::{obstacle, page_evidence, stage};
use crate::model::{FiringFacts, FiringPhase, PageEvidence, PagerFacts};

/// `earlier` is the alert's previous firing, while its outcome is not final.
pub(super) fn updated(read: &PagerRead<'_>, earlier: Option<&FiringFacts>) -> PagerFacts {
    let old = read.old.clone();
    let recorded = page_evidence::recorded(read);
    if read.firing.facts.phase == FiringPhase::Read {
        // Only a request that was still under way can change anything.
        let evidence = page_evidence::after_end(read, recorded);
        return PagerFacts { evidence, obstacle: obstacle::after_end(read), ..old };
    }
    if recorded == PageEvidence::Logged {
        return PagerFacts { stage: stage::once_logged(read), evidence: recorded, ..old };
    }

    let reached = stage::reached(read);
    let seen = obstacle::seen(read, &reached);
    let watched = page_evidence::with_gaps(read, recorded, seen);

    let obstacle = obstacle::settled(read, &reached, watched, seen);
    let evidence = page_evidence::with_counters(read, &reached, watched, obstacle, earlier);
    let stage = stage::with_failures(read, reached, evidence, obstacle);
    PagerFacts { stage, evidence, obstacle, has_log: read.has_log(), ..old }
}
