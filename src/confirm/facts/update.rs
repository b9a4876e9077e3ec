//! The one place where a round of reads assigns a firing's facts at a pager.
//!
//! The stage, the evidence and the obstacle depend on each other. So each is first computed from
//! the read, and then refined with the other two.

use super::read::PagerRead;
use super::{counted_evidence, obstacle, page_evidence, stage};
use crate::model::{FiringFacts, FiringPhase, PageEvidence, PageStage, PagerFacts};

/// `earlier` is the alert's previous firing, while its outcome is not final.
pub(super) fn updated(read: &PagerRead<'_>, earlier: Option<&FiringFacts>) -> PagerFacts {
    let old = read.old.clone();
    let recorded = page_evidence::recorded(read);
    if read.firing.facts.phase == FiringPhase::Read {
        // The firing has been read since its end. Only a request that was still under way, or a late
        // page, can change anything.
        let evidence = counted_evidence::after_end(read, page_evidence::after_end(read, recorded));
        return PagerFacts { evidence, obstacle: obstacle::after_end(read), ..old };
    }
    if recorded == PageEvidence::Logged {
        return PagerFacts { stage: stage::once_logged(read), evidence: recorded, ..old };
    }

    // What this read shows about each fact.
    let reached = stage::reached(read);
    let seen = obstacle::seen(read, &reached);
    let watched = page_evidence::with_gaps(read, recorded, seen);

    // What follows from the other two.
    let obstacle = obstacle::corrected_at_end(read, &reached, watched, seen);
    let evidence = counted_evidence::updated(read, &reached, watched, obstacle, earlier);
    let stage = stage::with_failures(read, reached, evidence, obstacle);
    PagerFacts { stage, evidence, obstacle, has_log: read.has_log(), ..old }
}

/// For a firing that has ended: returns true if this read has failed, and a later one could still
/// show its page.
pub(super) fn needs_another_read(read: &PagerRead<'_>, new: &PagerFacts) -> bool {
    let may_have_been_sent =
        read.firing.span.accepted_at.is_some() && new.stage != PageStage::GroupWait;
    let is_any_running = !read.entry.round.sources.is_empty();
    read.entry.error.is_some()
        && is_any_running
        && may_have_been_sent
        && new.evidence != PageEvidence::Logged
}
