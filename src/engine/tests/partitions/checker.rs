//! Finds the harms in what the pager has received. Each group is one incident.

use std::collections::{BTreeMap, BTreeSet};

use super::run::{Path, notifications, play};
use super::script::{Firing, INHIBITED, Script};
use crate::engine::tests::sim::START;
use crate::engine::tests::world::{BAD_ALERT, MINUTE, World};

/// `group_interval`, and the third replica's wait for its turn.
const LONGEST_WAIT: u64 = 5 * MINUTE + 30;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Harm {
    /// An Alertmanager that never fails pages for a firing, but these do not.
    LostPage,
    /// An incident is closed while one of its alerts fires.
    FalseResolve,
    /// A page tells the pager nothing new.
    Duplicate,
    InhibitedPage,
}

/// Each harm with its alert or group.
pub(super) type Harms = Vec<(Harm, String)>;

#[derive(Debug)]
pub(super) struct Message {
    at: u64,
    group: String,
    firing: BTreeSet<String>,
    resolved: BTreeSet<String>,
}

pub(super) fn messages(script: &Script, path: Path) -> Vec<Message> {
    messages_of(&play(script, path))
}

pub(super) fn messages_of(world: &World) -> Vec<Message> {
    let mut messages = Vec::new();
    for sent in notifications(world).into_iter().filter(|it| it.is_confirmed) {
        let (resolved, firing): (BTreeSet<String>, BTreeSet<String>) =
            sent.names().into_iter().partition(|name| name.starts_with('-'));
        messages.push(Message {
            at: sent.at.since(START).as_secs(),
            group: sent.notification.alerts[0].name().to_owned(),
            firing,
            resolved: resolved.iter().map(|name| name[1..].to_owned()).collect(),
        });
    }

    messages.retain(|it| it.group != BAD_ALERT);
    messages
}

pub(super) fn harms(script: &Script, reference: &[Message], received: &[Message]) -> Harms {
    let is_lost = |it: &&Firing| is_paged(script, it, reference) && !is_paged(script, it, received);
    // A later firing may wait for a flush that comes after the run.
    let is_due = |it: &&Firing| it.period.start + LONGEST_WAIT < script.end;
    let lost = script.firings.iter().filter(is_due).filter(is_lost);
    let mut harms = Vec::from_iter(lost.map(|it| (Harm::LostPage, it.name.clone())));

    // By group: what its last message listed as firing.
    let mut open: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for message in received {
        let known = open.insert(&message.group, message.firing.clone()).unwrap_or_default();
        if let Some(harm) = harm_of(script, message, &known) {
            harms.push((harm, message.group.clone()));
        }
    }
    harms
}

fn harm_of(script: &Script, message: &Message, known: &BTreeSet<String>) -> Option<Harm> {
    if message.firing.is_empty() {
        // A firing that begins in the second of the message may have begun after it.
        let fires = |it: &Firing| it.period.start < message.at && message.at < it.period.end;
        let has_firing = script.firings.iter().any(|it| it.group == message.group && fires(it));
        return (has_firing && !known.is_empty()).then_some(Harm::FalseResolve);
    }
    if message.group == INHIBITED {
        return Some(Harm::InhibitedPage);
    }

    let is_known = message.firing.is_subset(known) && message.resolved.is_disjoint(known);
    is_known.then_some(Harm::Duplicate)
}

/// Returns true if a message lists the firing, or the pager never learned that the previous one ended.
fn is_paged(script: &Script, firing: &Firing, messages: &[Message]) -> bool {
    let period = firing.period.start..script.next_start(firing);
    let of_group = || messages.iter().filter(|it| it.group == firing.group);

    let before = of_group().rfind(|it| it.at < period.start);
    let during = of_group().filter(|it| period.contains(&it.at));
    before.into_iter().chain(during).any(|it| it.firing.contains(&firing.name))
}
