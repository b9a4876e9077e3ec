//! The answer in a sentence or two: yes or no, and why.

use serde_json::{Value, json};

use super::caveats::{acknowledged, failing, failing_then, forwarded_before, late, queued};
use super::current::Hindrance;
use super::evidence::{Story, own};
use super::text::{add_rule, fired_for, some};
use super::verdict::{Found, Word};
use crate::engine::Standing;
use crate::history::Event;

/// Whether anybody was notified that the alert fires, and why (not).
pub(super) fn verdict(story: &Story) -> Value {
    let mut found = Found::of(story).or_unknown(story);
    if story.is_stranded() {
        let text = found.text.trim_end_matches('.');
        found.text = format!("{text}. The alert is stranded, so tocsin's fallback applies to it.");
    }
    let mut verdict = json!({
        "notified": found.notified,
        "known": found.is_known(story),
        "answer": found.word,
        "text": found.text,
    });
    if let Some(event) = found.event {
        add_rule(&mut verdict, &event.rule);
        if found.word == Word::Silenced {
            verdict["silence"] = json!(event.cause);
            verdict["until"] = json!(event.until.map(|at| at.to_rfc3339_millis()));
        }
    }
    if let Some(hindrance) =
        hindrance(story).filter(|hindrance| found.word == word_of(hindrance.state))
    {
        verdict["until"] = json!(hindrance.until.map(|at| at.to_rfc3339_millis()));
        if let Some(silence) = &hindrance.silence {
            verdict["silence"] = json!(silence);
        }
    }
    verdict
}

impl<'a> Found<'a> {
    fn of(story: &'a Story) -> Self {
        if let Some(elsewhere) = Self::elsewhere(story) {
            // Alertmanagers have routes of their own.
            return Self::forwarded(story).unwrap_or(elsewhere);
        }
        Self::notified(story)
            .or_else(|| Self::forwarded(story))
            .or_else(|| {
                // What is decided here says nothing of what the Alertmanagers do.
                if story.is_theirs {
                    Self::not_forwarded(story).or_else(|| Self::not_from_here(story))
                } else {
                    Self::not_from_here(story).or_else(|| Self::not_forwarded(story))
                }
            })
            .unwrap_or_else(|| Self::unrecorded(story))
    }

    /// Whether `notified` is certain.
    fn is_known(&self, story: &Story) -> bool {
        match self.word {
            _ if self.notified => true,
            Word::Forwarded | Word::Unknown => false,
            // Those for whom this is the shadow may have.
            Word::Withheld => !story.has_peers && story.taken_by().is_empty(),
            _ => !is_unconfirmed(story) || story.not_to.is_some(),
        }
    }

    /// Why nobody was notified from here.
    pub(super) fn not_from_here(story: &'a Story) -> Option<Self> {
        Self::elsewhere(story)
            .or_else(|| Self::held(story))
            .or_else(|| Self::last_event(story))
            .or_else(|| Self::standing(story))
    }

    /// It was asked about a receiver to which the alert does not go.
    fn elsewhere(story: &Story) -> Option<Self> {
        let asked = story.not_to.as_ref()?;
        let names: Vec<&str> = story.receivers.iter().map(|name| &**name).collect();
        let text = match names[..] {
            [] => format!(
                "{asked} is not notified of this alert, nor is anybody else: no route leads anywhere."
            ),
            _ => format!("{asked} is not notified of this alert: it goes to {}.", names.join(", ")),
        };
        Some(Self::new(Word::Nobody, text, None))
    }

    /// Somebody knows that it fires, or would if this were no shadow.
    fn notified(story: &'a Story) -> Option<Self> {
        Self::heard(story, Word::Notified).or_else(|| Self::heard(story, Word::Withheld))
    }

    fn heard(story: &'a Story, word: Word) -> Option<Self> {
        let is_withheld = word == Word::Withheld;
        let outcome = if is_withheld { "withheld" } else { "notified" };
        let mut names: Vec<&str> = Vec::new();
        let events = || own(story).rev().filter(|event| event.outcome == outcome && event.firing);
        for event in events() {
            if !names.contains(&&*event.to) {
                names.push(&event.to);
            }
        }
        let knows = |standing: &Standing| match standing {
            Standing::Notified { .. } => !is_withheld,
            Standing::Withheld { .. } => is_withheld,
            _ => false,
        };
        let known = story.now.iter().flat_map(|now| now.receivers(knows));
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
        let firing = story.firings.first();
        let delay = first
            .zip(firing)
            .map(|(event, firing)| format!(" after {}", fired_for(firing, event.at)));
        // What was notified from here took an attempt.
        let by = first
            .filter(|event| event.attempts == 0)
            .map_or("", |_| " by another member of the cluster");
        let (not_over, failing) = match failing(story) {
            Some((text, true)) => (Some(text), None),
            failing => (None, failing.map(|(text, _)| text)),
        };
        let is_said = not_over.is_none();
        let is_fallback = first.is_some_and(|event| event.fallback);
        let sentences = [
            not_over,
            Some(format!("{} {were} notified{by}{}.", some(&names), delay.unwrap_or_default())),
            is_withheld
                .then(|| "This tocsin notifies nobody (--delivery.local=shadow).".to_owned()),
            Self::forwarded(story).filter(|_| is_withheld).map(|there| there.text + "."),
            first.and(firing).and_then(late),
            is_fallback.then(|| "That came from tocsin, not from an Alertmanager.".to_owned()),
            first.filter(|_| is_fallback).and_then(|first| forwarded_before(story, first)),
            failing,
            queued(story),
            hindrance(story).map(|hindrance| format!("Now {}.", hindrance.sentence)),
            story.held_last().map(|event| format!("Later it was {}.", event.reason)),
            acknowledged(story),
        ];
        let text = sentences.into_iter().flatten().collect::<Vec<_>>().join(" ");
        let found = Self::new(word, text, first);
        // The first word is about what happened last.
        Some(if is_said { found } else { Self { word: Word::Failed, ..found } })
    }

    /// Something holds it back now.
    fn held(story: &'a Story) -> Option<Self> {
        let hindrance = hindrance(story)?;
        // Whoever could not be notified before would not have been without it either.
        if let Some(event) = decisive(story).filter(|event| event.outcome == "failed") {
            let text = format!(
                "{}: {} was failing: {}. Now {}.",
                nobody(story),
                event.to,
                event.reason,
                hindrance.sentence
            );
            return Some(Self::new(Word::Failed, text, Some(event)));
        }
        let event = own(story).find(|event| event.outcome == hindrance.state);
        let text = format!("Nobody was notified: {}.", hindrance.sentence);
        Some(Self::new(word_of(hindrance.state), text, event))
    }

    /// What was decided last still stands.
    fn last_event(story: &'a Story) -> Option<Self> {
        let event = decisive(story)?;
        let word = word_of(&event.outcome);
        // What held it back while it fired does not any longer: it will be notified.
        if story.now.is_some() && !matches!(word, Word::Failed | Word::Pending) {
            return None;
        }
        let text = match word {
            Word::Pending => format!("{} is being notified.", event.to),
            Word::Failed if event.is_cut_off() => {
                format!("{}: to {} it was {}.", nobody(story), event.to, event.reason)
            }
            Word::Failed => {
                let is = if story.now.is_some() { "is" } else { "was" };
                format!("{}: {} {is} failing: {}.", nobody(story), event.to, event.reason)
            }
            _ => format!("Nobody was notified: {}.", event.reason),
        };
        Some(Self::new(word, text, Some(event)))
    }

    /// What the engine says of it, if the history says nothing.
    fn standing(story: &'a Story) -> Option<Self> {
        let now = story.now.as_ref()?;
        let names = now.receivers(|standing| matches!(standing, Standing::Failed { .. }));
        if let Some(name) = names.first() {
            return Some(Self::new(
                Word::Failed,
                format!("Nobody was notified: {name} is failing."),
                None,
            ));
        }
        let who = |stands_so: fn(&Standing) -> bool| {
            Some(now.receivers(stands_so))
                .filter(|names| !names.is_empty())
                .map(|names| some(&names))
        };
        let text = if let Some(who) =
            who(|standing| matches!(standing, Standing::NotifiedBefore { .. }))
        {
            format!(
                "Nobody was notified that it fires again: {who} heard that it fired before, and never that it was resolved. \
                 Like a repeat, that is said after repeat_interval."
            )
        } else if let Some(who) = who(|standing| matches!(standing, Standing::PeersFirst { .. })) {
            format!(
                "Nobody is notified from here yet: it is the turn of other members of the cluster to notify {who}."
            )
        } else if let Some(who) = who(|standing| *standing == Standing::Queued) {
            format!(
                "Nobody is notified yet: as many requests are under way as the limit of open files allows. {who} will be \
                 notified when enough of them have ended."
            )
        } else if let Some(who) =
            who(|standing| matches!(standing, Standing::Pending { next: None }))
        {
            format!(
                "Nobody is notified yet: there are as many groups as --dispatch.max-aggregation-groups allows. {who} \
                 will be notified once one is gone."
            )
        } else if let Some(who) = who(|standing| matches!(standing, Standing::Pending { .. })) {
            let will = if now.is_shadow { "would" } else { "will" };
            format!("Nobody is notified yet: {who} {will} be when the group is due.")
        } else {
            return now.nobody.first().map(|receiver| Self::no_integrations(receiver));
        };
        Some(Self::new(Word::Pending, text, None))
    }

    /// Nothing was recorded of an alert that does not fire any longer, or that is asked about as of
    /// another time.
    fn unrecorded(story: &'a Story) -> Self {
        if !story.firings.is_empty()
            && story.now.as_ref().is_some_and(|now| now.remembered_until.is_some())
        {
            let text = format!(
                "Nobody was notified from here: it timed out while tocsin was away, or shortly before, and before {}.",
                story.awaited
            );
            return Self::new(Word::Resolved, text, None);
        }
        let Some(firing) = story.firings.first().filter(|_| story.now.is_none()) else {
            let text = "It is not known whether anybody was notified.";
            return Self::new(Word::Unknown, text.to_owned(), None);
        };
        if let Some(receiver) = &story.nobody {
            return Self::no_integrations(receiver);
        }
        let Some(at) = firing.resolved_at else {
            let failing =
                failing_then(story).map(|failing| format!(" {failing}")).unwrap_or_default();
            return Self::new(
                Word::Pending,
                format!("Nobody had been notified by then.{failing}"),
                None,
            );
        };
        let heard_the_end = |event: &&Event| {
            !event.firing && matches!(event.outcome.as_str(), "notified" | "resolved")
        };
        if let Some(event) = own(story).find(heard_the_end) {
            let (to, again) = (&event.to, if story.firings.len() > 1 { " again" } else { "" });
            if firing.accepted_at >= at && story.firings.len() == 1 {
                let text = format!(
                    "{to} was notified that it is resolved, and that it fires before the history began."
                );
                return Self::new(Word::Notified, text, Some(event));
            }
            // It came and went between two notifications of its group.
            let time = fired_for(firing, at);
            let text = format!(
                "Nobody was notified that it fires{again}. {to} heard that it was resolved, after {time}."
            );
            return Self::new(Word::Resolved, text, Some(event));
        }
        let (time, late) = (
            fired_for(firing, at),
            late(firing).map_or_else(String::new, |late| format!(" {late}")),
        );
        // The Alertmanagers may have heard of it from the rule engine itself.
        let by = if story.is_always { "" } else { " by way of this tocsin" };
        let text = format!(
            "Nobody was notified{by}: it was resolved after {time}, before {}.{late}",
            story.awaited
        );
        Self::new(Word::Resolved, text, None)
    }

    fn no_integrations(receiver: &str) -> Self {
        let text = format!("Nobody was notified: the receiver {receiver} has no integrations.");
        Self::new(Word::Nobody, text, None)
    }
}

/// Whether a notification that failed may have arrived.
fn is_unconfirmed(story: &Story) -> bool {
    own(story).any(|event| event.firing && event.unconfirmed)
}

/// What can be said when all notifications have failed.
fn nobody(story: &Story) -> &'static str {
    if is_unconfirmed(story) {
        "A notification had no answer, and may have arrived or not"
    } else {
        "Nobody was notified"
    }
}

fn hindrance(story: &Story) -> Option<&Hindrance> {
    story.now.as_ref()?.hindrance.as_ref()
}

/// What keeps people from knowing that it fires: the newest, but a failure before that counts more.
fn decisive(story: &Story) -> Option<&Event> {
    let is_heard = |event: &Event| matches!(event.outcome.as_str(), "notified" | "withheld");
    let unheard = || own(story).filter(|event| event.firing && !is_heard(event));
    unheard().find(|event| event.outcome == "failed").or_else(|| unheard().next())
}

fn word_of(outcome: &str) -> Word {
    match outcome {
        "silenced" => Word::Silenced,
        "inhibited" => Word::Inhibited,
        "muted" => Word::Muted,
        "pending" => Word::Pending,
        _ => Word::Failed,
    }
}
