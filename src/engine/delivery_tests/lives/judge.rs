//! Whether what people got was true.

use std::collections::{BTreeMap, BTreeSet};

use super::super::sim::{START, secs};
use super::notifier::Message;
use super::world::World;
use super::{ALERTS, NAMES};
use crate::model::Timestamp;

/// How people are misled.
pub(super) const FAULTS: [&str; 3] =
    ["resolved, of what fires", "firing, of what is over", "nothing that they did not know"];

/// How often each happened.
pub(super) type Faults = [usize; 3];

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

/// How often people were misled in a life.
pub(super) fn judge(world: &World) -> Faults {
    let [mut false_closes, mut false_pages, mut repeats] = Faults::default();
    let was = |name: &str, fires: bool, since: Timestamp, until: Timestamp| {
        let place = NAMES.iter().position(|known| *known == name).unwrap();
        let ends = world.history.iter().skip(1).map(|(at, _)| *at).chain([until + secs(1)]);
        let mut spans = world.history.iter().zip(ends);
        spans.any(|((from, states), to)| states[place] == fires && *from <= until && to > since)
    };
    // What no rule engine has said for so long has timed out, whoever notifies.
    let said_lately = |name: &str, message: &Message| {
        let place = NAMES.iter().position(|known| *known == name).unwrap();
        world.said[place].iter().any(|at| *at < message.as_of && *at + secs(240) > message.as_of)
    };
    // A first page is owed over a stop while its alert may fire: that is the price of losing none.
    let ended_during_an_absence = |name: &str, message: &Message| {
        let place = NAMES.iter().position(|known| *known == name).unwrap();
        let fired = world.said[place].iter().rfind(|at| **at <= message.at).copied().unwrap_or(START);
        world.absences.iter().any(|(from, to)| *from <= fired + secs(60) && fired < *to && *to <= message.at)
    };
    let mut unconfirmed = BTreeSet::new();
    // An Alertmanager that is back does not know what the fallback has notified, nor the fallback what an Alertmanager
    // notified just before it fell silent. Neither repeats itself.
    let (mut last_from, mut said) = (BTreeMap::new(), BTreeMap::new());
    minds(&world.messages, |message, minds| {
        let mut changed = false;
        for (name, fires) in &message.alerts {
            let known = minds.get(&(message.to.clone(), message.group.clone(), name.clone()));
            if known.copied().unwrap_or(false) == *fires {
                continue;
            }
            changed = true;
            let since = if message.as_of > START + secs(LAG) { message.as_of - secs(LAG) } else { START };
            if was(name, *fires, since, message.at) {
                continue;
            }
            if *fires {
                false_pages += usize::from(!ended_during_an_absence(name, message));
            } else if said_lately(name, message) {
                false_closes += 1;
            }
        }
        let incident = (message.to.clone(), message.group.clone());
        let was_confirmed = !unconfirmed.remove(&incident);
        let last = last_from.insert(incident.clone(), message.is_fallback);
        let mut repeats_itself = last.is_none_or(|last| last == message.is_fallback);
        for (name, fires) in &message.alerts {
            let last = said.insert((message.is_fallback, incident.clone(), name.clone()), *fires);
            repeats_itself &= last.unwrap_or(false) == *fires;
        }
        repeats += usize::from(!changed && was_confirmed && repeats_itself && !message.to.ends_with("/1"));
        if !message.is_answered {
            unconfirmed.insert(incident);
        }
    });
    [false_closes, false_pages, repeats]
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
    let mut untrue = Vec::new();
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
