//! Whether what people got was true.

use std::collections::{BTreeMap, BTreeSet};

use super::super::sim::{START, secs};
use super::notifier::Message;
use super::world::World;
use super::{ALERTS, NAMES};
use crate::model::Timestamp;

/// How people are misled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// Resolved, of what fires.
    FalseResolve,
    /// Firing, of what is over.
    FalsePage,
    /// Nothing that they did not know.
    Repeat,
    /// One of these, for a reason that `docs/differences.md` lists under "Prices".
    Price(Price),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Price {
    RememberedAsFiring,
    UnansweredOverAStop,
    FiringUntilItsEnd,
    TimeOutAfterTheFallback,
}

/// How old a true word may be: rule engines look once a minute.
const LAG: u64 = 61;

/// By receiver, group and alert: whether they think that it fires.
type Minds = BTreeMap<(String, String, String), bool>;

fn minds(messages: &[Message], mut hears: impl FnMut(&Message, &Minds)) -> Minds {
    let mut minds = Minds::new();
    for message in messages {
        hears(message, &minds);
        let of = |name: &str| (message.to.clone(), message.group.clone(), name.to_owned());
        if message.to.ends_with("/1") {
            // It does not hear of what is resolved: whatever is not in a message is over.
            minds.retain(|(to, group, _), _| (to, group) != (&message.to, &message.group));
        }
        minds.extend(message.alerts.iter().map(|(name, fires)| (of(name), *fires)));
    }
    minds
}

/// What is wrong with a word of a message that changes what people think. They have heard the others `before` it.
fn misleads(world: &World, before: &[Message], message: &Message, word: &(String, bool)) -> Option<Fault> {
    let (place, fires) = (NAMES.iter().position(|name| *name == word.0).unwrap(), word.1);
    let ends = world.history.iter().skip(1).map(|(at, _)| *at).chain([Timestamp::MAX]);
    let was_so = world.history.iter().zip(ends).any(|((from, states), to)| {
        states[place] == fires && *from <= message.at && to > message.as_of - secs(LAG)
    });
    // What no rule engine has said for so long has timed out, whoever notifies.
    let is_valid = world.said[place].iter().any(|at| *at < message.as_of && *at + secs(240) > message.as_of);
    if was_so || !(fires || is_valid) {
        return None;
    }
    let fired = world.said[place].iter().rfind(|at| **at <= message.at).copied().unwrap_or(START);
    let mut absences = world.absences.iter().filter(|(_, to)| *to <= message.at);
    let before = before
        .iter()
        .filter(|other| other.to == message.to && other.alerts.iter().any(|(name, _)| *name == word.0));
    let is_sent_again = |(from, to): &(Timestamp, Timestamp)| {
        message.as_of <= *to + secs(LAG)
            && before
                .clone()
                .any(|other| !other.is_answered && other.at <= *from && other.alerts.contains(word))
    };
    let is_remembered = |(_, to): &(Timestamp, Timestamp)| fired < *to && message.as_of <= *to + secs(900);
    // A peer has said since that it is resolved, and the log has that.
    let is_logged = world.shown().is_none()
        && !world.was_cluster_away()
        && before.clone().any(|other| other.is_answered && other.at > fired && !other.alerts.contains(word));
    Some(if !(fires && is_logged) && absences.clone().any(is_sent_again) {
        Fault::Price(Price::UnansweredOverAStop)
    } else if fires && !is_logged && absences.any(is_remembered) {
        Fault::Price(Price::RememberedAsFiring)
    } else if fires && is_valid && world.out_of_reach.iter().any(|at| (fired..=message.at).contains(at)) {
        Fault::Price(Price::FiringUntilItsEnd)
    } else if fires {
        Fault::FalsePage
    } else if !message.is_fallback && is_known_by_the_fallback(before, word) {
        Fault::Price(Price::TimeOutAfterTheFallback)
    } else {
        Fault::FalseResolve
    })
}

/// Whether only the fallback has said that the alert fires since people last heard this word.
fn is_known_by_the_fallback<'a>(
    before: impl DoubleEndedIterator<Item = &'a Message>,
    resolved: &(String, bool),
) -> bool {
    before.rev().take_while(|other| !other.alerts.contains(resolved)).all(|other| other.is_fallback)
}

/// How people were misled in a life.
pub(super) fn judge(world: &World) -> Vec<Fault> {
    let (mut faults, mut heard) = (Vec::new(), 0);
    let mut unconfirmed = BTreeSet::new();
    // An Alertmanager that is back does not know what the fallback has notified, nor the fallback what an Alertmanager
    // notified just before it fell silent. Neither repeats itself.
    let (mut last_from, mut said) = (BTreeMap::new(), BTreeMap::new());
    minds(&world.messages, |message, minds| {
        let mut changed = false;
        for word @ (name, fires) in &message.alerts {
            let known = minds.get(&(message.to.clone(), message.group.clone(), name.clone()));
            if known.copied().unwrap_or(false) == *fires {
                continue;
            }
            changed = true;
            faults.extend(misleads(world, &world.messages[..heard], message, word));
        }
        heard += 1;
        let incident = (message.to.clone(), message.group.clone());
        let was_confirmed = !unconfirmed.remove(&incident);
        let last = last_from.insert(incident.clone(), message.is_fallback);
        let mut repeats_itself = last.is_none_or(|last| last == message.is_fallback);
        for (name, fires) in &message.alerts {
            let last = said.insert((message.is_fallback, incident.clone(), name.clone()), *fires);
            repeats_itself &= last.unwrap_or(false) == *fires;
        }
        if !changed && was_confirmed && repeats_itself && !message.to.ends_with("/1") {
            faults.push(Fault::Repeat);
        }
        if !message.is_answered {
            unconfirmed.insert(incident);
        }
    });
    faults
}

/// The last words that are not true. Of what fires everybody knows to whom it is routed now; nobody believes that it
/// fires once it is over, in whatever group it was.
pub(super) fn last_words(world: &World) -> Vec<String> {
    let of_all = minds(&world.messages, |_, _| {});
    // Without an answer nobody can be sure that a resolve has arrived.
    let mut answered = world.messages.clone();
    for message in answered.iter_mut().filter(|message| !message.is_answered) {
        message.alerts.retain(|(_, fires)| *fires);
    }
    let for_sure = minds(&answered, |_, _| {});
    let mut untrue =
        Vec::from_iter(world.has_taken_timeout().then(|| "the Alertmanager was sent a time-out".to_owned()));
    if let Some(shown) = world.shown() {
        let fires = (0..ALERTS).filter(|place| world.fires()[*place]).map(|place| NAMES[place].to_owned());
        let fires: Vec<String> = fires.collect();
        if shown != fires {
            untrue.push(format!("the Alertmanager takes {shown:?} for firing, and {fires:?} do"));
        }
    }
    for (place, name) in NAMES.into_iter().enumerate() {
        if world.fires()[place] {
            let unaware = world.routed(place).into_iter().filter(|(to, group)| {
                of_all.get(&(to.clone(), group.clone(), name.to_owned())) != Some(&true)
            });
            untrue
                .extend(unaware.map(|(to, group)| format!("{name} fires, and {to} does not know: {group}")));
        } else {
            // What a reload has taken out of a group is said there once all of it is over.
            let routed = world.routed(place);
            let goes_on = |to: &String, group: &String| {
                !routed.contains(&(to.clone(), group.clone()))
                    && (0..ALERTS).any(|other| {
                        let known = for_sure.get(&(to.clone(), group.clone(), NAMES[other].to_owned()));
                        known == Some(&true) && world.fires()[other]
                    })
            };
            // An Alertmanager may know of an end and never say it: it has started anew since, or its log closes the incident
            // with the first of two.
            let is_lost = |to: &str, group: &str| {
                let says = |message: &&Message| {
                    message.to == to
                        && message.group == group
                        && message.alerts.contains(&(name.to_owned(), true))
                };
                world.has_taken_end(name)
                    && world.messages.iter().rfind(says).is_some_and(|message| !message.is_fallback)
            };
            // Members of a cluster that were all away at once do not know what the others have notified. The next message of the
            // group then leaves the alert out, and nobody can tell that it was never said to be resolved.
            let is_left_out = |to: &str, group: &str| {
                let last = world.messages.iter().rfind(|message| message.to == to && message.group == group);
                world.was_cluster_away()
                    && last.is_some_and(|last| last.alerts.iter().all(|(other, _)| other != name))
            };
            let believers = of_all.iter().filter(|((to, group, of), fires)| {
                of == name
                    && **fires
                    && !to.ends_with("/1")
                    && !goes_on(to, group)
                    && !is_lost(to, group)
                    && !is_left_out(to, group)
            });
            untrue.extend(
                believers.map(|((to, group, _), _)| {
                    format!("{name} is resolved, and {to} does not know: {group}")
                }),
            );
        }
    }
    untrue
}

/// What happened, and what people heard.
pub(super) fn story(world: &World) -> String {
    let line = |message: &Message| {
        let alerts: Vec<String> = message
            .alerts
            .iter()
            .map(|(name, fires)| format!("{}{name}", if *fires { "" } else { "-" }))
            .collect();
        (message.at, format!("        {} {} {}", message.to, message.group, alerts.join(" ")))
    };
    let mut lines = world.diary.clone();
    lines.extend(world.messages.iter().map(line));
    lines.sort_by_key(|(at, _)| *at);
    lines.iter().map(|(at, what)| format!("{:>6} {what}\n", at.since(START).as_secs())).collect()
}
