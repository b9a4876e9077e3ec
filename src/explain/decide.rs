//! The answer in a sentence or two: yes or no, and why.

use serde_json::{Value, json};

use super::caveats::{acknowledged, failing, failing_then, forwarded_before, late, queued};
use super::current::MuteCause;
use super::evidence::{Evidence, local_events};
use super::text::{add_rule, fired_for, join_names};
use super::verdict::{Verdict, VerdictKind};
use crate::engine::NotifyStatus;
use crate::history::AlertEvent;

/// Whether anybody was notified that the alert fires, and why (not).
pub(super) fn verdict(evidence: &Evidence) -> Value {
    let mut found = Verdict::of(evidence).or_unknown(evidence);
    if evidence.is_stranded() {
        let text = found.text.trim_end_matches('.');
        found.text = format!("{text}. The alert is stranded, so tocsin's fallback applies to it.");
    }
    let mut verdict = json!({
        "notified": found.notified,
        "known": found.is_known(evidence),
        "answer": found.kind,
        "text": found.text,
    });
    if let Some(event) = found.event {
        add_rule(&mut verdict, &event.rule);
        if found.kind == VerdictKind::Silenced {
            verdict["silence"] = json!(event.cause);
            verdict["until"] = json!(event.until.map(|at| at.to_rfc3339_millis()));
        }
    }
    if let Some(mute_cause) =
        mute_cause(evidence).filter(|mute_cause| found.kind == kind_of(mute_cause.state))
    {
        verdict["until"] = json!(mute_cause.until.map(|at| at.to_rfc3339_millis()));
        if let Some(silence) = &mute_cause.silence {
            verdict["silence"] = json!(silence);
        }
    }
    verdict
}

impl<'a> Verdict<'a> {
    fn of(evidence: &'a Evidence) -> Self {
        if let Some(elsewhere) = Self::elsewhere(evidence) {
            // Alertmanagers have routes of their own.
            return Self::forwarded(evidence).unwrap_or(elsewhere);
        }
        Self::notified(evidence)
            .or_else(|| Self::forwarded(evidence))
            .or_else(|| {
                // What is decided here says nothing of what the Alertmanagers do.
                if evidence.is_theirs {
                    Self::not_forwarded(evidence).or_else(|| Self::not_from_here(evidence))
                } else {
                    Self::not_from_here(evidence).or_else(|| Self::not_forwarded(evidence))
                }
            })
            .unwrap_or_else(|| Self::unrecorded(evidence))
    }

    /// Whether `notified` is certain.
    fn is_known(&self, evidence: &Evidence) -> bool {
        match self.kind {
            _ if self.notified => true,
            VerdictKind::Forwarded | VerdictKind::Unknown => false,
            // Those for whom this is the shadow may have.
            VerdictKind::Withheld => !evidence.has_peers && evidence.taken_by().is_empty(),
            _ => !is_unconfirmed(evidence) || evidence.not_to.is_some(),
        }
    }

    /// Why nobody was notified from here.
    pub(super) fn not_from_here(evidence: &'a Evidence) -> Option<Self> {
        Self::elsewhere(evidence)
            .or_else(|| Self::held(evidence))
            .or_else(|| Self::last_event(evidence))
            .or_else(|| Self::standing(evidence))
    }

    /// It was asked about a receiver to which the alert does not go.
    fn elsewhere(evidence: &Evidence) -> Option<Self> {
        let asked = evidence.not_to.as_ref()?;
        let names: Vec<&str> = evidence.receivers.iter().map(|name| &**name).collect();
        let text = match names[..] {
            [] => format!(
                "{asked} is not notified of this alert, nor is anybody else: no route leads anywhere."
            ),
            _ => format!("{asked} is not notified of this alert: it goes to {}.", names.join(", ")),
        };
        Some(Self::new(VerdictKind::Nobody, text, None))
    }

    /// Somebody knows that it fires, or would if this were no shadow.
    fn notified(evidence: &'a Evidence) -> Option<Self> {
        Self::heard(evidence, VerdictKind::Notified)
            .or_else(|| Self::heard(evidence, VerdictKind::Withheld))
    }

    fn heard(evidence: &'a Evidence, kind: VerdictKind) -> Option<Self> {
        let is_withheld = kind == VerdictKind::Withheld;
        let outcome = if is_withheld { "withheld" } else { "notified" };
        let mut names: Vec<&str> = Vec::new();
        let events = || {
            local_events(evidence).rev().filter(|event| event.outcome == outcome && event.firing)
        };
        for event in events() {
            if !names.contains(&&*event.to) {
                names.push(&event.to);
            }
        }
        let knows = |standing: &NotifyStatus| match standing {
            NotifyStatus::Notified { .. } => !is_withheld,
            NotifyStatus::Withheld { .. } => is_withheld,
            _ => false,
        };
        let known = evidence.now.iter().flat_map(|now| now.receivers(knows));
        names.extend(known.filter(|name| !names.contains(name)).collect::<Vec<_>>());
        if names.is_empty() {
            return None;
        }
        let first = events().next();
        let were = match names.len() {
            _ if is_withheld => "would have been",
            1 => "was",
            _ => "were",
        };
        let firing = evidence.firings.first();
        let delay = first
            .zip(firing)
            .map(|(event, firing)| format!(" after {}", fired_for(firing, event.at)));
        // What was notified from here took an attempt.
        let by = first
            .filter(|event| event.attempts == 0)
            .map_or("", |_| " by another member of the cluster");
        let (not_over, failing) = match failing(evidence) {
            Some((text, true)) => (Some(text), None),
            failing => (None, failing.map(|(text, _)| text)),
        };
        let is_said = not_over.is_none();
        let is_fallback = first.is_some_and(|event| event.fallback);
        let sentences = [
            not_over,
            Some(format!(
                "{} {were} notified{by}{}.",
                join_names(&names),
                delay.unwrap_or_default()
            )),
            is_withheld
                .then(|| "This tocsin notifies nobody (--delivery.local=shadow).".to_owned()),
            Self::forwarded(evidence).filter(|_| is_withheld).map(|there| there.text + "."),
            first.and(firing).and_then(late),
            is_fallback.then(|| "That came from tocsin, not from an Alertmanager.".to_owned()),
            first.filter(|_| is_fallback).and_then(|first| forwarded_before(evidence, first)),
            failing,
            queued(evidence),
            mute_cause(evidence).map(|mute_cause| format!("Now {}.", mute_cause.sentence)),
            evidence.held_last().map(|event| format!("Later it was {}.", event.reason)),
            acknowledged(evidence),
        ];
        let text = sentences.into_iter().flatten().collect::<Vec<_>>().join(" ");
        let found = Self::new(kind, text, first);
        // The first word is about what happened last.
        Some(if is_said { found } else { Self { kind: VerdictKind::Failed, ..found } })
    }

    /// Something holds it back now.
    fn held(evidence: &'a Evidence) -> Option<Self> {
        let mute_cause = mute_cause(evidence)?;
        // Whoever could not be notified before would not have been without it either.
        if let Some(event) = decisive(evidence).filter(|event| event.outcome == "failed") {
            let text = format!(
                "{}: {} was failing: {}. Now {}.",
                nobody(evidence),
                event.to,
                event.reason,
                mute_cause.sentence
            );
            return Some(Self::new(VerdictKind::Failed, text, Some(event)));
        }
        let event = local_events(evidence).find(|event| event.outcome == mute_cause.state);
        let text = format!("Nobody was notified: {}.", mute_cause.sentence);
        Some(Self::new(kind_of(mute_cause.state), text, event))
    }

    /// What was decided last still stands.
    fn last_event(evidence: &'a Evidence) -> Option<Self> {
        let event = decisive(evidence)?;
        let kind = kind_of(&event.outcome);
        // What held it back while it fired does not any longer: it will be notified.
        if evidence.now.is_some() && !matches!(kind, VerdictKind::Failed | VerdictKind::Pending) {
            return None;
        }
        let text = match kind {
            VerdictKind::Pending => format!("{} is being notified.", event.to),
            VerdictKind::Failed if event.was_interrupted() => {
                format!("{}: to {} it was {}.", nobody(evidence), event.to, event.reason)
            }
            VerdictKind::Failed => {
                let is = if evidence.now.is_some() { "is" } else { "was" };
                format!("{}: {} {is} failing: {}.", nobody(evidence), event.to, event.reason)
            }
            _ => format!("Nobody was notified: {}.", event.reason),
        };
        Some(Self::new(kind, text, Some(event)))
    }

    /// What the engine says of it, if the history says nothing.
    fn standing(evidence: &'a Evidence) -> Option<Self> {
        let now = evidence.now.as_ref()?;
        let names = now.receivers(|standing| matches!(standing, NotifyStatus::Failed { .. }));
        if let Some(name) = names.first() {
            return Some(Self::new(
                VerdictKind::Failed,
                format!("Nobody was notified: {name} is failing."),
                None,
            ));
        }
        let who = |stands_so: fn(&NotifyStatus) -> bool| {
            Some(now.receivers(stands_so))
                .filter(|names| !names.is_empty())
                .map(|names| join_names(&names))
        };
        let text = if let Some(who) =
            who(|standing| matches!(standing, NotifyStatus::NotifiedBefore { .. }))
        {
            format!(
                "Nobody was notified that it fires again: {who} heard that it fired before, and never that it was resolved. \
                 Like a repeat, that is said after repeat_interval."
            )
        } else if let Some(who) =
            who(|standing| matches!(standing, NotifyStatus::PeersFirst { .. }))
        {
            format!(
                "Nobody is notified from here yet: it is the turn of other members of the cluster to notify {who}."
            )
        } else if let Some(who) = who(|standing| *standing == NotifyStatus::Queued) {
            format!(
                "Nobody is notified yet: as many requests are under way as the limit of open files allows. {who} will be \
                 notified when enough of them have ended."
            )
        } else if let Some(who) =
            who(|standing| matches!(standing, NotifyStatus::Pending { next: None }))
        {
            format!(
                "Nobody is notified yet: there are as many groups as --dispatch.max-aggregation-groups allows. {who} \
                 will be notified once one is gone."
            )
        } else if let Some(who) = who(|standing| matches!(standing, NotifyStatus::Pending { .. })) {
            let will = if now.is_shadow { "would" } else { "will" };
            format!("Nobody is notified yet: {who} {will} be when the group is due.")
        } else {
            return now.nobody.first().map(|receiver| Self::no_integrations(receiver));
        };
        Some(Self::new(VerdictKind::Pending, text, None))
    }

    /// Nothing was recorded of an alert that does not fire any longer, or that is asked about as of
    /// another time.
    fn unrecorded(evidence: &'a Evidence) -> Self {
        if !evidence.firings.is_empty()
            && evidence.now.as_ref().is_some_and(|now| now.remembered_until.is_some())
        {
            let text = format!(
                "Nobody was notified from here: it timed out while tocsin was away, or shortly before, and before {}.",
                evidence.awaited
            );
            return Self::new(VerdictKind::Resolved, text, None);
        }
        let Some(firing) = evidence.firings.first().filter(|_| evidence.now.is_none()) else {
            let text = "It is not known whether anybody was notified.";
            return Self::new(VerdictKind::Unknown, text.to_owned(), None);
        };
        if let Some(receiver) = &evidence.nobody {
            return Self::no_integrations(receiver);
        }
        let Some(at) = firing.resolved_at else {
            let failing =
                failing_then(evidence).map(|failing| format!(" {failing}")).unwrap_or_default();
            return Self::new(
                VerdictKind::Pending,
                format!("Nobody had been notified by then.{failing}"),
                None,
            );
        };
        let heard_the_end = |event: &&AlertEvent| {
            !event.firing && matches!(event.outcome.as_str(), "notified" | "resolved")
        };
        if let Some(event) = local_events(evidence).find(heard_the_end) {
            let (to, again) = (&event.to, if evidence.firings.len() > 1 { " again" } else { "" });
            if firing.accepted_at >= at && evidence.firings.len() == 1 {
                let text = format!(
                    "{to} was notified that it is resolved, and that it fires before the history began."
                );
                return Self::new(VerdictKind::Notified, text, Some(event));
            }
            // It came and went between two notifications of its group.
            let time = fired_for(firing, at);
            let text = format!(
                "Nobody was notified that it fires{again}. {to} heard that it was resolved, after {time}."
            );
            return Self::new(VerdictKind::Resolved, text, Some(event));
        }
        let (time, late) = (
            fired_for(firing, at),
            late(firing).map_or_else(String::new, |late| format!(" {late}")),
        );
        // The Alertmanagers may have heard of it from the rule engine itself.
        let by = if evidence.is_always { "" } else { " by way of this tocsin" };
        let text = format!(
            "Nobody was notified{by}: it was resolved after {time}, before {}.{late}",
            evidence.awaited
        );
        Self::new(VerdictKind::Resolved, text, None)
    }

    fn no_integrations(receiver: &str) -> Self {
        let text = format!("Nobody was notified: the receiver {receiver} has no integrations.");
        Self::new(VerdictKind::Nobody, text, None)
    }
}

/// Whether a notification that failed may have arrived.
fn is_unconfirmed(evidence: &Evidence) -> bool {
    local_events(evidence).any(|event| event.firing && event.unconfirmed)
}

/// What can be said when all notifications have failed.
fn nobody(evidence: &Evidence) -> &'static str {
    if is_unconfirmed(evidence) {
        "A notification had no answer, and may have arrived or not"
    } else {
        "Nobody was notified"
    }
}

fn mute_cause(evidence: &Evidence) -> Option<&MuteCause> {
    evidence.now.as_ref()?.mute_cause.as_ref()
}

/// What keeps people from knowing that it fires: the newest, but a failure before that counts more.
fn decisive(evidence: &Evidence) -> Option<&AlertEvent> {
    let is_heard = |event: &AlertEvent| matches!(event.outcome.as_str(), "notified" | "withheld");
    let unheard = || local_events(evidence).filter(|event| event.firing && !is_heard(event));
    unheard().find(|event| event.outcome == "failed").or_else(|| unheard().next())
}

fn kind_of(outcome: &str) -> VerdictKind {
    match outcome {
        "silenced" => VerdictKind::Silenced,
        "inhibited" => VerdictKind::Inhibited,
        "muted" => VerdictKind::Muted,
        "pending" => VerdictKind::Pending,
        _ => VerdictKind::Failed,
    }
}
