//! Reduces the evidence to a verdict. This does no I/O and writes no sentences.

mod cause;
mod caveats;
mod confirmation;
mod doubt;
mod escalations;
mod failures;
pub(super) mod record;
mod resolves;
mod types;

pub(super) use types::{
    Attempts, Cause, Caveat, Delivery, Doubt, Failure, Hold, Impact, Kind, MuteEffect,
    NotEscalated, RuleKind, UnsentResolve, Verdict, Wait,
};

use super::evidence::AlertEvidence;

/// The verdict on the local routes beside a backup.
pub(super) fn decide_local(evidence: &AlertEvidence) -> Verdict<'_> {
    let verdict = decide(evidence);
    Verdict { cause: cause::own(evidence, &verdict.failures), ..verdict }
}

pub(super) fn decide(evidence: &AlertEvidence) -> Verdict<'_> {
    let (obsolete, failures): (Vec<_>, Vec<_>) = failures::failures(evidence)
        .into_iter()
        .partition(|one| failures::is_obsolete(evidence, one));
    let (mut cause, local) = cause::causes(evidence, &failures);
    let doubt = doubt::doubt(evidence, &cause);
    // These causes rest on the absence of a record, which proves nothing if records are missing.
    if matches!(cause, Cause::ResolvedFirst { .. } | Cause::NotYet)
        && doubt.as_ref().is_some_and(Doubt::is_about_history)
    {
        cause = Cause::NoEvidence;
    }

    let mut caveats = caveats::caveats(evidence, &cause);
    caveats.extend(obsolete.into_iter().map(Caveat::FailedBeforeReload));
    let rule = cause::deciding_rule(evidence, local.as_ref().unwrap_or(&cause), &failures);
    if matches!((&cause, &local), (Cause::Delivered(_), Some(Cause::Muted(_)))) {
        caveats.retain(|caveat| !matches!(caveat, Caveat::Muted(MuteEffect::Later, _)));
    }

    let forwarding = cause::forwarding(evidence, &cause);
    if matches!(forwarding, Some(Cause::NotAccepted { .. })) {
        caveats.retain(|caveat| !matches!(caveat, Caveat::ForwardPending { .. }));
    }
    // A delivered notification stays the headline, whatever became of forwarding.
    let shows_forwarding =
        evidence.config.routing.is_forwarder() && !matches!(cause, Cause::Delivered(_));

    Verdict {
        missed_by_shadow: confirmation::missed_by_shadow(evidence, &cause, local.as_ref()),
        awaits_pager: confirmation::awaits_pager(evidence),
        progress: confirmation::progress(evidence),
        unconfirmed: confirmation::unconfirmed(evidence),
        is_resolve_only: caveats::is_resolve_only(evidence, &cause),
        forwarded: shows_forwarding.then(|| evidence.forwarding()),
        cause,
        local,
        forwarding,
        doubt,
        failures,
        caveats,
        rule,
        is_firing_now: evidence.current.is_some(),
    }
}
