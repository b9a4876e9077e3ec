//! Finds the notified receivers that have not been sent the alert's resolve, and why.

use super::types::{Caveat, Delivery, UnsentResolve};
use crate::views::explain::evidence::AlertEvidence;

/// Returns nothing while the alert is firing. A failed resolve is a failure, not a caveat.
pub(super) fn caveats<'a>(evidence: &'a AlertEvidence, delivery: &Delivery<'a>) -> Vec<Caveat<'a>> {
    if evidence.is_resolve_held {
        return vec![Caveat::UnsentResolve(
            receivers(delivery.targets.iter()),
            UnsentResolve::Held,
        )];
    }
    let muted = muted(evidence, delivery);
    let is_muted = |name: &str| matches!(&muted, Some(Caveat::UnsentResolve(names, _)) if names.contains(&name));
    let pending = pending(evidence, delivery, is_muted);
    [muted, disabled(evidence, delivery), pending].into_iter().flatten().collect()
}

/// Finds the notified receivers that expect a resolve and whose last record is a mute.
fn muted<'a>(evidence: &'a AlertEvidence, delivery: &Delivery<'a>) -> Option<Caveat<'a>> {
    let end = evidence.ended()?;
    if evidence.config.routing.rules.plan()?.options().resolve_when_muted {
        return None;
    }
    let muted = evidence.routes().iter().filter(|route| route.sends_resolved).filter_map(|route| {
        let receiver = &*route.options.receiver;
        let mut records =
            evidence.past.notifications.iter().filter(|record| record.receiver == receiver);
        let last = records.clone().next()?;
        if records.any(|record| !record.firing && record.was_delivered()) {
            return None;
        }
        let mute = evidence.mute_of(last)?;
        // Until the next flush, the resolve may still be sent.
        let is_final = !last.firing || evidence.at > end + route.options.group_interval;
        let outlasts_flush =
            mute.until.is_some_and(|until| until > end + route.options.group_interval);
        let was_notified = delivery.targets.iter().any(|(name, _)| *name == receiver);
        (was_notified && (is_final || outlasts_flush)).then_some((receiver, mute))
    });
    let (mut receivers, mutes): (Vec<_>, Vec<_>) = muted.unzip();
    receivers.dedup();
    Some(Caveat::UnsentResolve(receivers, UnsentResolve::Muted(mutes.into_iter().next()?)))
}

/// Finds the notified receivers whose notified integrations all have `send_resolved: false`.
fn disabled<'a>(evidence: &'a AlertEvidence, delivery: &Delivery<'a>) -> Option<Caveat<'a>> {
    evidence.ended().filter(|_| evidence.config.is_recorded)?;
    let mut receivers = receivers(delivery.targets.iter());
    receivers.retain(|name| {
        let mut targets = delivery.targets.iter().filter(|(receiver, _)| receiver == name);
        targets.all(|target| evidence.config.routing.sends_resolved(*target) == Some(false))
    });
    (!receivers.is_empty()).then_some(Caveat::UnsentResolve(receivers, UnsentResolve::Disabled))
}

fn pending<'a>(
    evidence: &'a AlertEvidence,
    delivery: &Delivery<'a>,
    is_muted: impl Fn(&str) -> bool,
) -> Option<Caveat<'a>> {
    let end = evidence.ended().filter(|_| evidence.config.is_recorded)?;
    let is_pending = |target: &&(&str, &str)| {
        let mut records = evidence.past.notifications.iter();
        !is_muted(target.0)
            && evidence.config.routing.sends_resolved(**target) != Some(false)
            && !records.any(|record| !record.firing && record.target() == **target)
    };
    let receivers = receivers(delivery.targets.iter().filter(is_pending));
    let first = *receivers.first()?;
    let route = evidence.routes().iter().find(|route| *route.options.receiver == *first);
    let interval = route.map(|route| route.options.group_interval);
    let within = interval.filter(|interval| evidence.at <= end + *interval);
    let why = within.map_or(UnsentResolve::NotRecorded, UnsentResolve::Waiting);
    Some(Caveat::UnsentResolve(receivers, why))
}

/// Returns the receivers of these integrations, each once.
fn receivers<'a: 'b, 'b>(targets: impl Iterator<Item = &'b (&'a str, &'a str)>) -> Vec<&'a str> {
    let mut names: Vec<&str> = targets.map(|(receiver, _)| *receiver).collect();
    names.sort_unstable();
    names.dedup();
    names
}
