//! Judges the backup from outside: by what a model Alertmanager that never fails does, and by
//! what the receivers got.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::engine::Audience;
use crate::engine::alert_hash;
use crate::engine::tests::sim::{START, Sent, secs};
use crate::engine::tests::world::{
    Alertmanager, DEADLINE, FALLBACK_AFTER, Link, MINUTE, PROMETHEUS, STEP, World, labels_of,
};
use crate::model::Timestamp;

const VALIDITY: u64 = 4 * MINUTE;
/// A mute is rechecked once per deadline, so its end may be noticed that late.
const MUTE_RECHECK: u64 = DEADLINE + MINUTE;
/// The deadline, and a read before and after it.
const LIMIT: u64 = DEADLINE + 2 * MINUTE;

#[derive(Debug, Default)]
pub(super) struct OutageChecker {
    alerts: BTreeMap<&'static str, Watched>,
    /// tocsin's last startup.
    pub(super) restarted_at: Timestamp,
    /// The last step in which an Alertmanager accepted requests, and the last in which none did.
    reachable_at: Timestamp,
    unreachable_at: Timestamp,
    /// Which Alertmanagers are reachable and since when they run, and when that last changed.
    reachable: Vec<Option<Timestamp>>,
    changed_at: Timestamp,
    /// How many of the backup's notifications have been judged.
    judged: usize,
    pub(super) counts: BTreeMap<&'static str, usize>,
}

/// An alert as the model sees it.
#[derive(Debug, Default)]
struct Watched {
    is_firing: bool,
    fired_at: Timestamp,
    fired_until: Timestamp,
    /// The time between its last two firings.
    pause: Duration,
    /// When it times out, unless a push comes sooner.
    ends_at: Timestamp,
    /// The start of the last firing that followed a pause of over a deadline. Only a page since then
    /// counts.
    renewed_at: Timestamp,
    /// The last moment at which it was muted or not live, with the time that tocsin needs to notice.
    excused_until: Timestamp,
    /// The last step in which it was firing and not muted.
    unmuted_at: Timestamp,
    /// When a read first could show that an Alertmanager has paged for this firing.
    confirmed_at: Option<Timestamp>,
    /// The last resolve that a read could show.
    read_resolve_at: Option<Timestamp>,
    /// Whether a source would have inhibited it in the last step in which it did not fire.
    had_source: bool,
    /// Whether, at the last read, it had timed out without evidence that it has ended. Its rule may
    /// only be waiting for `for`, so that is no pause.
    is_interrupted: bool,
    was_demanded: bool,
    /// Whether the backup's last message says that it fires.
    is_open: bool,
}

fn pager_messages(alertmanager: &Alertmanager) -> impl Iterator<Item = &Sent> {
    let sent = alertmanager.sim.sent.iter();
    sent.filter(|sent| sent.is_confirmed && &*sent.notification.integration.receiver == "team")
}

fn mentions(sent: &Sent, name: &str) -> bool {
    sent.notification.alerts.iter().any(|alert| alert.name() == name)
}

/// When these messages last said that the alert fires, unless a resolve has followed.
fn open_since<'a>(messages: impl Iterator<Item = &'a Sent>, name: &str) -> Option<Timestamp> {
    let last = messages.filter(|sent| mentions(sent, name)).max_by_key(|sent| sent.at)?;
    if last.names().iter().any(|listed| listed == name) { Some(last.at) } else { None }
}

/// When the Alertmanager said that the alert has resolved, if that was its last word on it.
fn resolved_at(alertmanager: &Alertmanager, name: &str) -> Option<Timestamp> {
    let last = pager_messages(alertmanager).filter(|sent| mentions(sent, name)).last()?;
    if last.names() == [name] { None } else { Some(last.at) }
}

/// Returns true if the Alertmanager resolved the alert, crashed before a read could show that, and
/// it or a peer has returned with an older log. That may confirm a firing after a short pause.
fn has_lost_resolve(
    world: &World,
    alertmanager: &Alertmanager,
    watched: &Watched,
    name: &str,
) -> bool {
    let Some(at) = resolved_at(alertmanager, name) else { return false };
    let hash = alert_hash(&labels_of(name));
    let has_crashed = alertmanager.started_at.is_none_or(|started_at| started_at >= at);
    let running = world.alertmanagers.iter().filter(|it| it.started_at.is_some());
    let mut logs = running.flat_map(|it| it.sim.engine.delivery().nflog().sorted());
    let has_older_log = logs.any(|(_, entry)| entry.timestamp < at && entry.firing.contains(&hash));
    has_crashed
        && has_older_log
        && watched.read_resolve_at < Some(at)
        && watched.pause <= secs(DEADLINE)
}

/// Returns true if an Alertmanager has the alert with a `startsAt` no later than `at`.
fn fires_upstream_since(world: &World, name: &str, at: Timestamp) -> bool {
    let labels = labels_of(name);
    let mut stored =
        world.alertmanagers.iter().filter_map(|it| it.sim.engine.alerts().get(&labels));
    stored.any(|stored| stored.alert.starts_at <= at)
}

/// `None` once the alert has left the store, after which tocsin collects no evidence.
fn has_unconfirmed_timeout(world: &World, name: &str) -> Option<bool> {
    let engine = &world.sidecar.engine;
    let timeouts = &engine.delivery().timeouts;
    let stored = engine.alerts().get(&labels_of(name));
    stored.map(|it| timeouts.is_unconfirmed(it.id, &it.alert, world.now()))
}

/// Returns true if tocsin has just sent it a firing that Prometheus pushed before its startup.
fn got_stale_copy(world: &World, alertmanager: &Alertmanager) -> bool {
    let now = world.now();
    let Some(started_at) = alertmanager.started_at else { return false };
    let since = started_at.max(now - secs(STEP));
    let recent = alertmanager.accepted.iter().rev().take_while(|(at, ..)| *at > since);
    recent.flat_map(|(.., alerts)| alerts).any(|alert| {
        let has_grace = alert.name() != "Watchdog";
        let grace = if has_grace {
            world.flags.alerts.timeout_grace.unwrap_or_default()
        } else {
            Duration::ZERO
        };
        alert.sender() == Some(PROMETHEUS)
            && !alert.is_resolved_at(now)
            && !alert.is_marked_late()
            && alert.ends_at < started_at + secs(VALIDITY) + grace
    })
}

impl OutageChecker {
    /// Call after every step.
    pub(super) fn check(
        &mut self,
        world: &World,
        model: &Alertmanager,
        names: &[&'static str],
    ) -> Result<(), String> {
        let now = world.sidecar.now;
        let all = world.alertmanagers.iter();
        let reachable: Vec<_> =
            all.map(|it| it.started_at.filter(|_| it.has(Link::Push))).collect();
        if reachable.iter().any(Option::is_some) {
            self.reachable_at = now;
        } else {
            self.unreachable_at = now;
        }
        if reachable != self.reachable {
            self.reachable = reachable;
            self.changed_at = now;
        }
        if world.alertmanagers.iter().any(|it| got_stale_copy(world, it)) {
            return Err(format!("a push from before a restart was sent at {}s", world.elapsed()));
        }
        for name in names {
            let mut watched = self.alerts.remove(name).unwrap_or_default();
            watch(&mut watched, world, model, name);
            let result = self
                .check_pages(&mut watched, world, name)
                .and_then(|()| self.check_paged(&mut watched, world, model, name));
            result.map_err(|error| self.describe(error, &watched, world, name))?;
            self.alerts.insert(name, watched);
        }
        self.judged = world.sidecar.sent.len();
        Ok(())
    }

    fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    /// Fails if the backup has just opened an incident without cause.
    fn check_pages(
        &mut self,
        watched: &mut Watched,
        world: &World,
        name: &str,
    ) -> Result<(), &'static str> {
        let now = world.sidecar.now;
        for sent in &world.sidecar.sent[self.judged..] {
            if !mentions(sent, name) {
                continue;
            }
            let was_open = std::mem::replace(&mut watched.is_open, sent.names() == [name]);
            if was_open || !watched.is_open {
                continue;
            }
            self.count("fallback pages");
            if !name.starts_with("page") {
                return Err("paged, although Alertmanager would not");
            }
            // An overdue alert's mute is noticed at the next read, if there is one.
            let is_overdue = world.is_overdue(name);
            if watched.unmuted_at + secs(STEP) < now && !is_overdue {
                return Err("paged while muted or ended");
            }
            let closes_at = self.reachable_at
                + world.flags.alerts.timeout_grace.unwrap_or_default()
                + secs(VALIDITY - STEP);
            let is_outage = self.unreachable_at + secs(2 * STEP) >= now;
            let has_lasted =
                is_outage && (self.reachable_at + secs(2 * STEP) >= now || now >= closes_at);
            if watched.confirmed_at.is_some_and(|at| at < now) && !has_lasted {
                return Err("paged again while Alertmanager's incident is open");
            }
        }
        Ok(())
    }

    /// Fails if the model has paged for a firing that has outlasted its deadline, and no one else has.
    fn check_paged(
        &mut self,
        watched: &mut Watched,
        world: &World,
        model: &Alertmanager,
        name: &str,
    ) -> Result<(), &'static str> {
        let now = world.sidecar.now;
        let is_outage = self.unreachable_at == now;
        let disturbed_at = if is_outage { self.reachable_at } else { self.changed_at };
        let since = watched.excused_until.max(disturbed_at).max(self.restarted_at);
        let should_page = name != "Watchdog" && open_since(pager_messages(model), name).is_some();
        if !should_page || watched.was_demanded || now < since + secs(LIMIT) {
            return Ok(());
        }
        watched.was_demanded = true;
        self.count("demanded");
        let upstream = world.alertmanagers.iter().flat_map(pager_messages);
        let mut firing = upstream.filter(|sent| sent.names() == [name]);
        let upstream = world.alertmanagers.iter().flat_map(pager_messages);
        let stands = |at| at >= watched.renewed_at || fires_upstream_since(world, name, at);
        if firing.any(|sent| sent.at >= watched.fired_at)
            || open_since(upstream, name).is_some_and(stands)
            || world.alertmanagers.iter().any(|it| has_lost_resolve(world, it, watched, name))
        {
            return Ok(());
        }
        self.count("demanded of the fallback");
        if watched.is_open { Ok(()) } else { Err("not paged") }
    }

    fn describe(&self, error: &str, watched: &Watched, world: &World, name: &str) -> String {
        let clock = |at: Timestamp| at.since(START).as_secs();
        let lines = |sent: &mut dyn Iterator<Item = &Sent>| {
            let own = sent.filter(|sent| sent.names()[0].trim_start_matches('-') == name);
            Vec::from_iter(own.map(|sent| format!("{}s {}", clock(sent.at), sent.names()[0])))
        };
        format!(
            "{name} at {}s: {error}; {:?}; grace {}s, fired {}s, renewed {}s, excused {}s, confirmed \
             {:?}, restarted {}s, reachable {}s, unreachable {}s, changed {}s; Alertmanagers {:?}; \
             fallback {:?}",
            clock(world.sidecar.now),
            world.states(name),
            world.flags.alerts.timeout_grace.unwrap_or_default().as_secs(),
            clock(watched.fired_at),
            clock(watched.renewed_at),
            clock(watched.excused_until),
            watched.confirmed_at.map(clock),
            clock(self.restarted_at),
            clock(self.reachable_at),
            clock(self.unreachable_at),
            clock(self.changed_at),
            lines(&mut world.alertmanagers.iter().flat_map(pager_messages)),
            lines(&mut world.sidecar.sent.iter()),
        )
    }
}

fn watch(watched: &mut Watched, world: &World, model: &Alertmanager, name: &str) {
    let now = world.sidecar.now;
    if world.next_read(now) == now {
        for readable in world.alertmanagers.iter().filter(|it| it.has(Link::ClusterPort)) {
            let at = resolved_at(readable, name).filter(|at| Some(*at) > readable.started_at);
            watched.read_resolve_at = watched.read_resolve_at.max(at);
        }
    }
    let labels = labels_of(name);
    let engine = &model.sim.engine;
    let stored = engine.alerts().get(&labels).filter(|stored| stored.fires(Audience::Routes, now));
    let Some(stored) = stored else {
        watched.is_firing = false;
        if world.read_at == now
            && let Some(is_unconfirmed) = has_unconfirmed_timeout(world, name)
        {
            watched.is_interrupted = is_unconfirmed;
        }
        watched.had_source = !engine.delivery().status(&labels, now).inhibited_by.is_empty();
        watched.confirmed_at = None;
        watched.excused_until = watched.excused_until.max(now);
        return;
    };
    let has_timed_out = std::mem::replace(&mut watched.ends_at, stored.alert.ends_at) <= now;
    if !watched.is_firing || has_timed_out || stored.alert.starts_at > watched.fired_at {
        watched.fired_at = now - secs(STEP);
        watched.excused_until = watched.excused_until.max(now);
        watched.confirmed_at = None;
        watched.was_demanded = false;
        if std::mem::take(&mut watched.is_interrupted) {
            watched.fired_until = watched.fired_at;
        }
        watched.pause = watched.fired_at.since(watched.fired_until);
        if now.since(watched.fired_until) > secs(DEADLINE + FALLBACK_AFTER) {
            watched.renewed_at = watched.fired_until;
        }
    }
    watched.is_firing = true;
    watched.fired_until = now;

    let status = engine.delivery().status(&labels, now);
    let is_time_muted = name == "page-night" && now < START + secs(60 * MINUTE);
    // It may have fired just before its source resolved, with a read in between.
    if std::mem::take(&mut watched.had_source) || is_time_muted || !status.inhibited_by.is_empty() {
        watched.excused_until = now + secs(MUTE_RECHECK);
    }
    if !is_time_muted && status.inhibited_by.is_empty() && status.silenced_by.is_empty() {
        watched.unmuted_at = now;
    }
    if !status.silenced_by.is_empty() || stored.alert.updated_at + secs(VALIDITY) <= now {
        watched.excused_until = watched.excused_until.max(now);
    }

    let upstream = open_since(world.alertmanagers.iter().flat_map(pager_messages), name);
    let has_page = |it: &Alertmanager| {
        let sent_at = open_since(pager_messages(it), name);
        it.has(Link::ClusterPort)
            && sent_at > it.started_at.max(Some(watched.fired_at + secs(STEP)))
    };
    if upstream.is_none() {
        watched.confirmed_at = None;
    } else if world.next_read(now) == now && world.alertmanagers.iter().any(has_page) {
        watched.confirmed_at.get_or_insert(now);
    }
}
