//! Judges confirmation from outside: by what the receivers got, and which faults were present.

use std::collections::BTreeMap;

use super::alertmanager::{Alertmanager, Link};
use super::world::{DEADLINE, FALLBACK_AFTER, MINUTE, STEP, World, labels_of};
use crate::engine::tests::sim::{START, Sent, secs};
use crate::model::Timestamp;

#[derive(Debug, Default)]
pub(super) struct Checker {
    alerts: BTreeMap<&'static str, Watched>,
    /// By Alertmanager: when it last accepted requests.
    accepted_at: BTreeMap<usize, Timestamp>,
    /// The last startup of the sidecar, or reload of the Alertmanagers.
    pub(super) disturbed_at: Timestamp,
    /// How often an alert became overdue, and how often a page was demanded.
    pub(super) overdue: usize,
    pub(super) demanded: usize,
}

#[derive(Debug, Default)]
struct Watched {
    /// The start of its firing at the sidecar.
    fired_at: Timestamp,
    accepted_at: Option<Timestamp>,
    silenced_at: Timestamp,
    /// The last moment at which something excused the fallback from paging.
    excused_at: Timestamp,
    was_overdue: bool,
    was_demanded: bool,
}

/// What the Alertmanagers' notifications of one alert show.
enum LastWord<'a> {
    Firing(Timestamp, &'a Alertmanager),
    /// A later notification of its group left it out, which replaced the log entry.
    Omitted,
    Resolved(Timestamp),
    None,
}

fn last_word<'a>(world: &'a World, name: &str) -> LastWord<'a> {
    let all =
        world.alertmanagers.iter().flat_map(|it| it.sim.sent.iter().map(move |sent| (sent, it)));
    let mut all: Vec<(&Sent, &Alertmanager)> = all.filter(|(sent, _)| sent.is_confirmed).collect();
    all.sort_by_key(|(sent, _)| sent.at);
    all.into_iter().fold(LastWord::None, |last, (sent, sender)| {
        let names = sent.names();
        match last {
            _ if names.iter().any(|listed| listed == name) => LastWord::Firing(sent.at, sender),
            _ if names.contains(&format!("-{name}")) => LastWord::Resolved(sent.at),
            LastWord::Firing(..) => LastWord::Omitted,
            last => last,
        }
    })
}

impl Checker {
    /// Call after every step.
    pub(super) fn check(&mut self, world: &World, names: &[&'static str]) -> Result<(), String> {
        let now = world.sidecar.now;
        for (index, _) in
            world.alertmanagers.iter().enumerate().filter(|(_, it)| it.has(Link::Push))
        {
            self.accepted_at.insert(index, now);
        }
        for name in names {
            let stored = world.sidecar.engine.alerts().get(&labels_of(name));
            if !stored.is_some_and(|stored| stored.is_firing_at(now)) {
                self.alerts.remove(name);
                continue;
            }
            // After a startup, an alert that was not resent in time continues its firing.
            let is_restored = now < self.disturbed_at + secs(15 * MINUTE);
            let new = || Watched {
                fired_at: now - secs(STEP),
                excused_at: now,
                was_overdue: is_restored && world.is_overdue(name),
                ..Watched::default()
            };
            let mut watched = self.alerts.remove(name).unwrap_or_else(new);
            let result = self.check_alert(world, name, &mut watched);
            self.alerts.insert(name, watched);
            result.map_err(|error| format!("{name} at {:?}: {error}", now.since(START)))?;
        }
        Ok(())
    }

    fn check_alert(
        &mut self,
        world: &World,
        name: &str,
        watched: &mut Watched,
    ) -> Result<(), String> {
        let (now, labels) = (world.sidecar.now, labels_of(name));
        let running = || world.alertmanagers.iter().filter(|it| it.started_at.is_some());
        let statuses: Vec<_> =
            running().map(|it| it.sim.engine.delivery().status(&labels, now)).collect();
        if statuses.iter().any(|status| !status.silenced_by.is_empty()) {
            watched.silenced_at = now;
        }
        if running()
            .any(|it| it.sim.engine.alerts().get(&labels).is_some_and(|it| it.is_firing_at(now)))
        {
            watched.accepted_at.get_or_insert(now);
        }
        let is_overdue = world.is_overdue(name);
        if is_overdue && !watched.was_overdue {
            self.overdue += 1;
            check_overdue(world, name, watched)?;
        }
        watched.was_overdue = is_overdue;

        // An inhibition is rechecked once per deadline.
        let is_inhibited = statuses.iter().any(|status| !status.inhibited_by.is_empty());
        if is_inhibited {
            watched.excused_at = now + secs(DEADLINE);
        }
        if watched.silenced_at == now || watched.accepted_at.is_none() || !self.is_readable(world) {
            watched.excused_at = watched.excused_at.max(now);
        }
        self.check_paged(world, name, watched)
    }

    /// Returns true if every Alertmanager is either readable or down, and one is readable.
    fn is_readable(&self, world: &World) -> bool {
        let is_readable = |it: &Alertmanager| it.has(Link::ClusterPort) && it.has(Link::Groups);
        let is_down = |index: usize, it: &Alertmanager| {
            let accepted_at = self.accepted_at.get(&index).copied().unwrap_or(START);
            !it.has(Link::ClusterPort) && accepted_at + secs(FALLBACK_AFTER) <= world.sidecar.now
        };
        let mut all = world.alertmanagers.iter().enumerate();
        all.all(|(index, it)| is_readable(it) || is_down(index, it))
            && world.alertmanagers.iter().any(is_readable)
    }

    fn check_paged(
        &mut self,
        world: &World,
        name: &str,
        watched: &mut Watched,
    ) -> Result<(), String> {
        let now = world.sidecar.now;
        let readable = world.alertmanagers.iter().filter(|it| it.has(Link::ClusterPort));
        let startup = readable.filter_map(|it| it.started_at).min().unwrap_or(now);
        let since = watched.excused_at.max(self.disturbed_at).max(startup);
        let limit = secs(DEADLINE + 2 * MINUTE);
        if watched.was_demanded || now < since + limit {
            return Ok(());
        }
        match last_word(world, name) {
            // This includes an earlier firing that the log still lists.
            LastWord::Firing(..) | LastWord::Omitted => return Ok(()),
            LastWord::Resolved(at) if now < at + limit => return Ok(()),
            _ => {}
        }
        (watched.was_demanded, self.demanded) = (true, self.demanded + 1);
        let mut pages = world.sidecar.sent.iter().rev().map(Sent::names);
        match pages.find(|names| names.iter().any(|listed| listed.trim_start_matches('-') == name))
        {
            Some(names) if names == [name] => Ok(()),
            _ => Err("not delivered, and not paged".to_owned()),
        }
    }
}

/// An alert has just become overdue.
fn check_overdue(world: &World, name: &str, watched: &Watched) -> Result<(), String> {
    let now = world.sidecar.now;
    if now < watched.fired_at.max(watched.silenced_at) + secs(DEADLINE - STEP) {
        return Err("overdue before its deadline".to_owned());
    }
    match last_word(world, name) {
        // The log of an Alertmanager that is down cannot be read.
        LastWord::Firing(at, sender)
            if at > watched.fired_at && sender.has(Link::Push) && sender.has(Link::ClusterPort) =>
        {
            Err(format!("overdue, but delivered at {:?}", at.since(START)))
        }
        _ => Ok(()),
    }
}
