//! Compares the notifications of a run with what really fired.

use std::collections::{BTreeMap, BTreeSet};

use super::super::sim::{START, secs};
use super::notifier::Message;
use super::world::World;
use super::{ALERTS, NAMES};
use crate::model::Timestamp;

/// A misleading notification, or a wrong state at rest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Violation {
    /// A firing alert was notified as resolved.
    FalseResolve,
    /// A resolved alert was notified as firing.
    FalsePage,
    /// A notification contained nothing new.
    Repeat,
    /// One of these with a documented cause.
    TradeOff(TradeOff),
    /// A receiver or the Alertmanager has a wrong state at rest.
    WrongFinalState,
    /// A wrong state at rest with a known cause.
    Exempted(Exemption),
}

/// Why a receiver may still believe, at rest, that a resolved alert fires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exemption {
    OldGroupStillFiring,
    ResolveLostByAlertmanager,
    OmittedAfterClusterOutage,
}

/// What is wrong at rest.
#[derive(Default)]
pub(super) struct FinalState {
    pub(super) errors: Vec<String>,
    exempted: Vec<Exemption>,
}

impl FinalState {
    pub(super) fn violations(&self) -> impl Iterator<Item = Violation> {
        let errors = self.errors.iter().map(|_| Violation::WrongFinalState);
        errors.chain(self.exempted.iter().copied().map(Violation::Exempted))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TradeOff {
    RestoredAsFiring,
    UnconfirmedAcrossRestart,
    FiringUntilItsEnd,
    DeliveredLate,
    BackupReminder,
}

/// How many seconds a notification may lag behind: rule engines evaluate once a minute.
const LAG: u64 = 61;

/// Whether a receiver believes that an alert fires, by receiver, group and alert.
type Beliefs = BTreeMap<(String, String, String), bool>;

fn beliefs(messages: &[Message], mut visit: impl FnMut(&Message, &Beliefs)) -> Beliefs {
    let mut beliefs = Beliefs::new();
    for message in messages {
        visit(message, &beliefs);
        let of = |name: &str| (message.to.clone(), message.group.clone(), name.to_owned());
        if message.to.ends_with("/1") {
            // With `send_resolved: false`, an alert that a message omits has resolved.
            beliefs.retain(|(to, group, _), _| (to, group) != (&message.to, &message.group));
        }
        beliefs.extend(message.alerts.iter().map(|(name, fires)| (of(name), *fires)));
    }
    beliefs
}

/// Classifies an alert state in `message` that is new to the receiver. `before` holds all earlier
/// messages.
fn classify(
    world: &World,
    before: &[Message],
    message: &Message,
    state: &(String, bool),
) -> Option<Violation> {
    let (index, fires) = (NAMES.iter().position(|name| *name == state.0).unwrap(), state.1);
    let ends = world.history.iter().skip(1).map(|(at, _)| *at).chain([Timestamp::MAX]);
    let was_true = world.history.iter().zip(ends).any(|((from, states), to)| {
        states[index] == fires && *from <= message.at && to > message.as_of - secs(LAG)
    });
    // An alert that was not resent within its validity has timed out, with or without tocsin.
    let is_valid = world.fired_at[index]
        .iter()
        .any(|at| *at < message.as_of && *at + secs(240) > message.as_of);
    if was_true || !(fires || is_valid) {
        return None;
    }
    let fired =
        world.fired_at[index].iter().rfind(|at| **at <= message.at).copied().unwrap_or(START);
    let mut downtimes = world.downtimes.iter().filter(|(_, to)| *to <= message.at);
    let before = before.iter().filter(|other| {
        other.to == message.to && other.alerts.iter().any(|(name, _)| *name == state.0)
    });
    let is_sent_again = |(from, to): &(Timestamp, Timestamp)| {
        message.as_of <= *to + secs(LAG)
            && before.clone().any(|other| {
                !other.is_confirmed && other.at <= *from && other.alerts.contains(state)
            })
    };
    let is_restored =
        |(_, to): &(Timestamp, Timestamp)| fired < *to && message.as_of <= *to + secs(900);
    // A peer has notified the resolve since, so the notification log has it.
    let is_logged = world.shown().is_none()
        && !world.was_cluster_down()
        && before
            .clone()
            .any(|other| other.is_confirmed && other.at > fired && !other.alerts.contains(state));
    Some(if !(fires && is_logged) && downtimes.clone().any(is_sent_again) {
        Violation::TradeOff(TradeOff::UnconfirmedAcrossRestart)
    } else if fires && !is_logged && downtimes.any(is_restored) {
        Violation::TradeOff(TradeOff::RestoredAsFiring)
    } else if fires
        && is_valid
        && world.unreachable_at.iter().any(|at| (fired..=message.at).contains(at))
    {
        Violation::TradeOff(TradeOff::FiringUntilItsEnd)
    } else if fires && message.late.contains(&state.0) {
        Violation::TradeOff(TradeOff::DeliveredLate)
    } else if fires {
        Violation::FalsePage
    } else {
        Violation::FalseResolve
    })
}

/// Returns the violations in the notifications of a run.
pub(super) fn check_messages(world: &World) -> Vec<Violation> {
    let (mut violations, mut seen) = (Vec::new(), 0);
    let mut unconfirmed = BTreeSet::new();
    beliefs(&world.messages, |message, beliefs| {
        let mut changed = false;
        for state @ (name, fires) in &message.alerts {
            let known = beliefs.get(&(message.to.clone(), message.group.clone(), name.clone()));
            if known.copied().unwrap_or(false) == *fires {
                continue;
            }
            changed = true;
            violations.extend(classify(world, &world.messages[..seen], message, state));
        }
        seen += 1;
        let incident = (message.to.clone(), message.group.clone());
        let was_confirmed = !unconfirmed.remove(&incident);
        if !changed && was_confirmed && !message.to.ends_with("/1") {
            let reminder = Violation::TradeOff(TradeOff::BackupReminder);
            violations.push(if message.is_reminder { reminder } else { Violation::Repeat });
        }
        if !message.is_confirmed {
            unconfirmed.insert(incident);
        }
    });
    violations
}

/// Adds what is wrong at rest to `state`. Every integration that a firing alert is routed to must
/// know of it, and none may believe that a resolved alert fires, in any group.
pub(super) fn check_final_state(world: &World, state: &mut FinalState) {
    let of_all = beliefs(&world.messages, |_, _| {});
    // Without a response, the sender cannot know that a resolve has arrived.
    let mut confirmed = world.messages.clone();
    for message in confirmed.iter_mut().filter(|message| !message.is_confirmed) {
        message.alerts.retain(|(_, fires)| *fires);
    }
    let for_sure = beliefs(&confirmed, |_, _| {});
    let mut errors = Vec::from_iter(
        world
            .has_accepted_timeout()
            .then(|| "the Alertmanager was sent a timed-out alert".to_owned()),
    );
    if let Some(shown) = world.shown() {
        let fires =
            (0..ALERTS).filter(|index| world.fires()[*index]).map(|index| NAMES[index].to_owned());
        let fires: Vec<String> = fires.collect();
        if shown != fires {
            errors.push(format!("the Alertmanager shows {shown:?}, but {fires:?} are firing"));
        }
    }
    for (index, name) in NAMES.into_iter().enumerate() {
        if world.fires()[index] {
            let unaware = world.routed(index).into_iter().filter(|(to, group)| {
                of_all.get(&(to.clone(), group.clone(), name.to_owned())) != Some(&true)
            });
            errors.extend(
                unaware.map(|(to, group)| format!("{name} fires, and {to} does not know: {group}")),
            );
        } else {
            // Alerts that a reload moved out of a group are resolved there only once all of them
            // have resolved.
            let routed = world.routed(index);
            let is_old_group_firing = |to: &String, group: &String| {
                !routed.contains(&(to.clone(), group.clone()))
                    && (0..ALERTS).any(|other| {
                        let known =
                            for_sure.get(&(to.clone(), group.clone(), NAMES[other].to_owned()));
                        known == Some(&true) && world.fires()[other]
                    })
            };
            // An Alertmanager may receive a resolve and never notify it: it restarts first, or its
            // log has closed the incident with an earlier resolve.
            let is_lost = |to: &str, group: &str| {
                let has_firing = |message: &&Message| {
                    message.to == to
                        && message.group == group
                        && message.alerts.contains(&(name.to_owned(), true))
                };
                world.has_accepted_end(name)
                    && world
                        .messages
                        .iter()
                        .rfind(has_firing)
                        .is_some_and(|message| !message.is_backup)
            };
            // Peers that were all down at once miss each other's notifications. The group's next
            // message then omits the alert, and no log shows that its resolve is missing.
            let is_left_out = |to: &str, group: &str| {
                let last = world
                    .messages
                    .iter()
                    .rfind(|message| message.to == to && message.group == group);
                world.was_cluster_down()
                    && last.is_some_and(|last| last.alerts.iter().all(|(other, _)| other != name))
            };
            let stale = of_all
                .iter()
                .filter(|((to, _, of), fires)| of == name && **fires && !to.ends_with("/1"));
            for ((to, group, _), _) in stale {
                if is_old_group_firing(to, group) {
                    state.exempted.push(Exemption::OldGroupStillFiring);
                } else if is_lost(to, group) {
                    state.exempted.push(Exemption::ResolveLostByAlertmanager);
                } else if is_left_out(to, group) {
                    state.exempted.push(Exemption::OmittedAfterClusterOutage);
                } else {
                    errors.push(format!("{name} is resolved, and {to} does not know: {group}"));
                }
            }
        }
    }
    state.errors.extend(errors);
}

/// The steps and notifications of a run, for failure messages.
pub(super) fn timeline(world: &World) -> String {
    let line = |message: &Message| {
        let alerts: Vec<String> = message
            .alerts
            .iter()
            .map(|(name, fires)| format!("{}{name}", if *fires { "" } else { "-" }))
            .collect();
        (message.at, format!("        {} {} {}", message.to, message.group, alerts.join(" ")))
    };
    let mut lines = world.step_log.clone();
    lines.extend(world.messages.iter().map(line));
    lines.sort_by_key(|(at, _)| *at);
    lines.iter().map(|(at, what)| format!("{:>6} {what}\n", at.since(START).as_secs())).collect()
}
