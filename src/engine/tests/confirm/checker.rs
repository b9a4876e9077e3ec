//! Judges confirmation from outside: by what the receivers got, and which faults were present.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use crate::engine::Audience;
use crate::engine::tests::sim::{Answer, START, Sent, secs};
use crate::engine::tests::world::{
    Alertmanager, DEADLINE, FAILING_DEADLINE, FALLBACK_AFTER, Link, MINUTE, MISROUTED_DEADLINE,
    STEP, World, labels_of,
};
use crate::model::Timestamp;

/// An alert is certain to meet a flush of its group in this time.
const GROUP_INTERVAL: u64 = 5 * MINUTE;
/// With `group_wait`, and the wait of the third peer.
const NORMAL_TIME: u64 = GROUP_INTERVAL + MINUTE;

#[derive(Debug, Default)]
pub(super) struct Checker {
    alerts: BTreeMap<&'static str, Watched>,
    /// By Alertmanager: when it last accepted requests.
    accepted_at: BTreeMap<usize, Timestamp>,
    /// The last startup of the sidecar, or reload of the Alertmanagers.
    pub(super) disturbed_at: Timestamp,
    /// The last step in which an Alertmanager could not be read or sent to.
    unreadable_at: Timestamp,
    /// The last step in which the pager would have failed.
    pager_broken_at: Timestamp,
    /// How often an alert became overdue, and how often that happened at a pager before the normal
    /// deadline.
    pub(super) overdue: usize,
    pub(super) overdue_early: usize,
    /// Why each page was demanded.
    pub(super) demanded: Vec<&'static str>,
}

/// An alert's latest firing at the sidecar.
#[derive(Debug, Default)]
struct Watched {
    fired_at: Timestamp,
    /// The last step in which it fired.
    fired_until: Timestamp,
    /// Whether it has ended. These alerts name no rule engine, so a timeout counts at once.
    is_resolved: bool,
    accepted_at: Option<Timestamp>,
    silenced_at: Timestamp,
    /// The last moment at which something excused the backup from paging.
    excused_at: Timestamp,
    /// The last moment at which another replica had it firing.
    elsewhere_at: Timestamp,
    /// The last time for which it had ended for longer than a deadline.
    long_pause: Option<Range<Timestamp>>,
    /// The start of the first in a series of closely spaced firings, and their time before this one.
    series_at: Timestamp,
    earlier: Duration,
    /// How long the previous firing certainly waited, if this one followed it closely.
    credit: Duration,
    /// The end of the last firing that an Alertmanager accepted. Firings that none accepted
    /// do not shorten the pause after it.
    resolved_at: Option<Timestamp>,
    /// The start of the last firing that was accepted more than a deadline after that.
    renewed_at: Timestamp,
    was_overdue: bool,
    /// Whether a failing pager's deadline has made it overdue, although the pager worked.
    was_hurried: bool,
    was_demanded: bool,
}

impl Watched {
    fn next(self, now: Timestamp, disturbed_at: Timestamp) -> Self {
        let pause = now.since(self.fired_until).as_secs();
        let length = self.earlier + self.fired_until.since(self.fired_at) + secs(STEP);
        let is_series = pause <= DEADLINE + STEP && length >= secs(GROUP_INTERVAL);
        // The last read may have come a minute before the end.
        let waited = (self.fired_until - secs(MINUTE)).since(self.excused_at.max(disturbed_at));
        let has_credit = pause <= DEADLINE - 2 * MINUTE && waited >= secs(GROUP_INTERVAL);
        let ended_at = if self.is_resolved { Some(self.fired_until) } else { None };
        Self {
            fired_at: now - secs(STEP),
            excused_at: now,
            elsewhere_at: self.elsewhere_at,
            resolved_at: match self.accepted_at {
                Some(_) => ended_at,
                None => self.resolved_at.or(ended_at),
            },
            renewed_at: self.renewed_at,
            long_pause: match ended_at {
                Some(at) if pause + STEP > DEADLINE => Some(at..now),
                _ => self.long_pause,
            },
            series_at: if is_series { self.series_at } else { now - secs(STEP) },
            earlier: if is_series { length } else { Duration::ZERO },
            credit: if has_credit { secs(GROUP_INTERVAL) } else { Duration::ZERO },
            ..Self::default()
        }
    }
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
    let mut all: Vec<(&Sent, &Alertmanager)> = all
        .filter(|(sent, _)| sent.is_confirmed && &*sent.notification.integration.receiver == "team")
        .collect();
    // The route of `d` has a group of its own.
    all.retain(|(sent, _)| sent.notification.group_key.contains("name") == (name == "d"));
    all.sort_by_key(|(sent, _)| sent.at);
    all.into_iter().fold(LastWord::None, |last, (sent, sender)| {
        let names = sent.names();
        match last {
            _ if names.iter().any(|listed| listed == name) => LastWord::Firing(sent.at, sender),
            _ if names.contains(&format!("-{name}")) => LastWord::Resolved(sent.at),
            LastWord::Firing(..) => LastWord::Omitted,
            // Another Alertmanager replaced the entry before it could be read.
            LastWord::Resolved(at) if sent.at <= world.next_read(at) => LastWord::Omitted,
            last => last,
        }
    })
}

fn has_alert(alertmanager: &Alertmanager, name: &str) -> bool {
    let stored = alertmanager.sim.engine.alerts().get(&labels_of(name));
    stored
        .zip(alertmanager.started_at)
        .is_some_and(|(it, _)| it.fires(Audience::Routes, alertmanager.sim.now))
}

/// It may have died since, within the same step.
fn has_just_accepted(alertmanager: &Alertmanager, name: &str, now: Timestamp) -> bool {
    let stored = alertmanager.sim.engine.alerts().get(&labels_of(name));
    stored.is_some_and(|it| {
        it.fires(Audience::Routes, now) && it.alert.updated_at + secs(STEP) >= now
    })
}

/// The receiver of an alert at the Alertmanagers.
fn receiver(world: &World, name: &str) -> String {
    let plan = world.alertmanagers[0].sim.engine.delivery().plan().unwrap();
    plan.receivers_of(&labels_of(name))[0].to_string()
}

impl Checker {
    pub(super) fn excuse(&mut self, name: &'static str, until: Timestamp) {
        let watched = self.alerts.entry(name).or_default();
        watched.excused_at = watched.excused_at.max(until);
    }

    /// Call after every step.
    pub(super) fn check(&mut self, world: &World, names: &[&'static str]) -> Result<(), String> {
        let now = world.sidecar.now;
        for (index, _) in
            world.alertmanagers.iter().enumerate().filter(|(_, it)| it.has(Link::Push))
        {
            self.accepted_at.insert(index, now);
        }
        if !world.alertmanagers.iter().all(|it| it.has(Link::ClusterPort) && it.has(Link::Push)) {
            self.unreadable_at = now;
        }
        if world.alertmanagers[0].sim.answers.get("team").is_some_and(|it| *it != Answer::Ok) {
            self.pager_broken_at = now;
        }
        for name in names {
            let stored = world.sidecar.engine.alerts().get(&labels_of(name));
            let mut watched = self.alerts.remove(name).unwrap_or_default();
            if world.elsewhere.contains_key(name) {
                watched.elsewhere_at = now;
            }
            let mut result = Ok(());
            // To the Alertmanagers, a pause lasts until the alert can reach them.
            let is_paused = watched.fired_until + secs(STEP) < now;
            let can_have = |it: &Alertmanager| {
                it.has(Link::Push) || has_alert(it, name) || has_just_accepted(it, name, now)
            };
            if stored.is_some_and(|stored| stored.fires(Audience::Routes, now))
                && (!is_paused || world.alertmanagers.iter().any(can_have))
            {
                if is_paused {
                    watched = watched.next(now, self.disturbed_at);
                    // After a startup, an alert that was not resent in time continues its firing.
                    let is_restored = now < self.disturbed_at + secs(15 * MINUTE);
                    watched.was_overdue = is_restored && world.is_overdue(name);
                }
                watched.fired_until = now;
                result = self.check_alert(world, name, &mut watched);
            } else {
                watched.is_resolved |= stored.is_some_and(|it| !it.fires(Audience::Routes, now));
            }
            result.map_err(|error| {
                let (states, notified) = (world.states(name), world.alertmanagers.iter().flat_map(|it| &it.sim.sent));
                let notified: Vec<_> = notified.map(|sent| (sent.at, sent.is_confirmed, sent.names())).collect();
                format!("{name} at {now}: {error}; {states:?}; {watched:?}; disturbed at {}; {notified:?}", self.disturbed_at)
            })?;
            self.alerts.insert(name, watched);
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
        if running().any(|it| it.has(Link::Push) && has_alert(it, name)) {
            let accepted_at = *watched.accepted_at.get_or_insert(now);
            if watched.resolved_at.is_some_and(|at| accepted_at > at + secs(DEADLINE - STEP)) {
                watched.renewed_at = watched.fired_at;
            }
        }
        let stored = world.sidecar.engine.alerts().get(&labels);
        let is_valid = stored.is_some_and(|stored| now < stored.end(Audience::Sender));
        let is_overdue = world.is_overdue(name);
        if is_overdue && !watched.was_overdue {
            self.overdue += 1;
            if !is_valid {
                return Err("overdue in its grace".to_owned());
            }
            self.check_deadline(world, name, watched)?;
            check_overdue(world, name, watched, self.pager_broken_at)?;
        }
        if watched.was_hurried && is_delivered_in_normal_time(world, name, watched) {
            return Err("paged by a failing pager's deadline, although the pager works".to_owned());
        }
        watched.was_overdue = is_overdue;

        // An inhibition is rechecked once per deadline.
        let is_inhibited = statuses.iter().any(|status| !status.inhibited_by.is_empty());
        if is_inhibited {
            watched.excused_at = now + secs(DEADLINE);
        }
        // Another replica may have resolved it since the last push.
        let may_have_ended = !watched.elsewhere_at.is_zero() && !world.firing.contains_key(name);
        if !is_valid
            || may_have_ended
            || watched.silenced_at == now
            || watched.accepted_at.is_none()
            || !self.is_readable(world)
        {
            watched.excused_at = watched.excused_at.max(now);
        }
        self.check_paged(world, name, watched)
    }

    /// An alert has just become overdue.
    fn check_deadline(
        &mut self,
        world: &World,
        name: &str,
        watched: &mut Watched,
    ) -> Result<(), String> {
        let now = world.sidecar.now;
        let since = (watched.fired_at - watched.earlier).max(watched.silenced_at);
        if now >= since + secs(DEADLINE - STEP) {
            return Ok(());
        }
        let is_misrouted = receiver(world, name) == "chat";
        let may_be_short = is_misrouted || world.alertmanagers[0].has_metrics;
        let since = watched.fired_at.max(watched.silenced_at);
        let shortest = if is_misrouted { MISROUTED_DEADLINE } else { FAILING_DEADLINE };
        if !may_be_short || now < since + secs(shortest - STEP) {
            return Err("overdue before its deadline".to_owned());
        }
        if !is_misrouted {
            self.overdue_early += 1;
            // A pager is failing until a log that can be read shows a delivery.
            let readable = world.alertmanagers.iter().filter(|it| it.has(Link::ClusterPort));
            let mut sent = readable.flat_map(|it| &it.sim.sent).filter(|sent| sent.is_confirmed);
            watched.was_hurried = self.pager_broken_at.is_zero()
                || sent.any(|sent| {
                    &*sent.notification.integration.receiver == "team"
                        && sent.at > self.pager_broken_at + secs(NORMAL_TIME)
                });
        }
        Ok(())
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
        let (limit, waited) = (secs(DEADLINE + 2 * MINUTE), now.since(since));
        let is_undisturbed =
            |from: Timestamp| self.disturbed_at.max(self.unreadable_at).max(startup) < from;
        let is_unexcused = since <= watched.fired_at + secs(STEP);
        let has_credit = is_unexcused && is_undisturbed(watched.series_at);
        if watched.was_demanded || waited + watched.credit * u32::from(has_credit) < limit {
            return Ok(());
        }
        let is_new = |paged_at: Timestamp| {
            watched.long_pause.as_ref().is_some_and(|pause| {
                paged_at.max(watched.elsewhere_at + secs(20 * MINUTE)) < pause.start
                    && pause.end.since(pause.start) > secs(DEADLINE + MINUTE)
                    && is_unexcused
                    && pause.end == watched.fired_at + secs(STEP)
                    && is_undisturbed(paged_at)
            })
        };
        self.demanded.push(match (&*receiver(world, name), last_word(world, name)) {
            ("null", _) => return Ok(()),
            ("chat", _) => "misrouted",
            (_, LastWord::Firing(at, _)) if is_new(at) && waited >= limit => "new firing",
            (_, LastWord::Firing(..) | LastWord::Omitted) => return Ok(()),
            (_, LastWord::Resolved(at))
                if now < at + limit || (waited < limit && at >= watched.series_at) =>
            {
                return Ok(());
            }
            _ if waited < limit => "flapping",
            _ => "undelivered",
        });
        watched.was_demanded = true;
        if waited < limit {
            // The page may still wait for the backup's `group_interval`.
            if watched.was_overdue {
                return Ok(());
            }
            return Err("flapping, and not overdue".to_owned());
        }
        let mut pages = world.sidecar.sent.iter().rev().map(Sent::names);
        match pages.find(|names| names.iter().any(|listed| listed.trim_start_matches('-') == name))
        {
            Some(names) if names == [name] => Ok(()),
            _ => Err("not delivered, and not paged".to_owned()),
        }
    }
}

fn is_delivered_in_normal_time(world: &World, name: &str, watched: &Watched) -> bool {
    let normal = watched.fired_at..=watched.fired_at + secs(NORMAL_TIME);
    matches!(last_word(world, name), LastWord::Firing(at, _) if normal.contains(&at))
}

/// An alert has just become overdue.
fn check_overdue(
    world: &World,
    name: &str,
    watched: &Watched,
    pager_broken_at: Timestamp,
) -> Result<(), String> {
    // The log of an Alertmanager that is down cannot be read.
    let is_up = |sender: &Alertmanager| sender.has(Link::Push) && sender.has(Link::ClusterPort);
    let is_outdated = |at| {
        watched.long_pause.as_ref().is_some_and(|pause| at < pause.end)
            || at < watched.renewed_at
            // An earlier firing's page confirms nothing at a pager that has failed since.
            || at < watched.fired_at.min(pager_broken_at)
    };
    match (&*receiver(world, name), last_word(world, name)) {
        ("null", _) => Err("overdue, but discarded".to_owned()),
        ("team", LastWord::Firing(at, sender)) if is_up(sender) && !is_outdated(at) => {
            Err(format!("overdue, but delivered at {:?}", at.since(START)))
        }
        _ => Ok(()),
    }
}
