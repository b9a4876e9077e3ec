//! Reduces the evidence to a verdict. This does no I/O and writes no sentences.

mod cause;
mod caveats;
mod doubt;
mod failures;
mod types;

pub(super) use types::{
    Attempts, Cause, Caveat, Delivery, Doubt, Failure, Impact, Kind, RuleKind, UpstreamMute,
    Verdict, Wait,
};

use super::evidence::Evidence;

pub(super) fn decide(evidence: &Evidence) -> Verdict<'_> {
    let failures = failures::failures(evidence);
    let (mut cause, local) = cause::causes(evidence, &failures);
    let doubt = doubt::doubt(evidence, &cause);
    // These causes rest on the absence of a record, which proves nothing if records are missing.
    if matches!(cause, Cause::ResolvedFirst { .. } | Cause::NotYet)
        && doubt.as_ref().is_some_and(Doubt::is_about_history)
    {
        cause = Cause::NoEvidence;
    }
    let caveats = caveats::caveats(evidence, &cause);
    let rule = cause::deciding_rule(evidence, &cause, &failures);
    Verdict {
        cause,
        local,
        doubt,
        failures,
        caveats,
        rule,
        is_firing_now: evidence.current.is_some(),
    }
}
