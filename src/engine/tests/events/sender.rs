//! A sender of events, made of independent choices. Times are seconds since the start of the run.

use fastrand::Rng;

use crate::engine::tests::sim::RULE_LINK;
use crate::engine::tests::world::MINUTE;

pub(super) const RESOLVE_TIMEOUT: u64 = 5 * MINUTE;
const RULE_ENGINE: &str = "rule";
pub(super) const DAY: u64 = 24 * 60 * MINUTE;

#[derive(Debug, Clone, Copy)]
pub(super) enum Mute {
    Silence,
    Inhibition,
}

#[derive(Debug)]
pub(super) struct Sender {
    pub(super) name: String,
    pub(super) group: String,
    /// How many alerts it pushes at once.
    size: usize,
    pub(super) link: &'static str,
    pub(super) has_start: bool,
    /// Whether it bypasses tocsin.
    pub(super) is_direct: bool,
    /// `None` if it gives no `endsAt`.
    pub(super) validity: Option<u64>,
    /// Whether it pushes to two tocsins in turn.
    pub(super) alternates: bool,
    /// What mutes it from the start of the run, and until when.
    pub(super) mute: Option<(Mute, u64)>,
    pub(super) firings: Vec<Firing>,
    /// When it pushes a resolve although nothing fires.
    pub(super) successes: Vec<u64>,
    /// If set, a resolve has no start, and ended this long before its push.
    pub(super) resolve_age: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Firing {
    pub(super) pushes: Vec<u64>,
    pub(super) resolve: Option<u64>,
}

/// A multiple of the world's step.
pub(super) fn time(random: &mut Rng, from: u64, until: u64) -> u64 {
    random.u64(from..until) / 5 * 5
}

impl Sender {
    pub(super) fn random(name: String, random: &mut Rng) -> Self {
        let (count, interval) = [(1, 0), (2, 5), (2, MINUTE), (8, MINUTE)][random.usize(..4)];
        let mut firings = Vec::new();
        let mut at = time(random, MINUTE, 6 * MINUTE);
        for _ in 0..random.usize(1..3) {
            let pushes = Vec::from_iter((0..count).map(|number| at + number * interval));
            at += count * interval + time(random, 10, 4 * MINUTE);
            firings.push(Firing { pushes, resolve: random.bool().then_some(at) });
            at += time(random, 10, 12 * MINUTE);
        }

        let mute = if random.bool() { Mute::Silence } else { Mute::Inhibition };
        Self {
            group: name.clone(),
            name,
            is_direct: false,
            size: if random.u8(..8) == 0 { 40 } else { 1 },
            link: if random.bool() { "https://ci.example.org/jobs/1" } else { "" },
            has_start: random.bool(),
            validity: [None, None, Some(10 * MINUTE), Some(DAY)][random.usize(..4)],
            alternates: random.u8(..6) == 0,
            mute: (random.u8(..4) == 0).then(|| (mute, time(random, MINUTE, 20 * MINUTE))),
            firings,
            successes: Vec::new(),
            resolve_age: None,
        }
    }

    /// A rule engine with a custom or empty link, whose alert fires until the run's `end`.
    pub(super) fn rule_engine(end: u64, random: &mut Rng) -> Self {
        let pushes = (time(random, MINUTE, 6 * MINUTE)..end).step_by(60).collect();
        Self {
            size: 1,
            link: if random.bool() { "https://wiki.example.org/runbook" } else { "" },
            has_start: true,
            validity: Some(4 * MINUTE),
            alternates: false,
            firings: vec![Firing { pushes, resolve: None }],
            ..Self::random(RULE_ENGINE.to_owned(), random)
        }
    }

    /// A Prometheus that sends only to the Alertmanagers. Its alert fires until the run's `end`.
    pub(super) fn prometheus(group: &str, end: u64, random: &mut Rng) -> Self {
        let interval = [60, 60, 120, 150][random.usize(..4)];
        let pushes = (time(random, 5, 3 * MINUTE)..end).step_by(interval).collect();
        Self {
            name: format!("prometheus-{group}"),
            group: group.to_owned(),
            link: RULE_LINK,
            is_direct: true,
            validity: Some(4 * interval as u64),
            mute: None,
            firings: vec![Firing { pushes, resolve: None }],
            ..Self::rule_engine(end, random)
        }
    }

    /// A job that fires after each failure, and resolves after each success.
    pub(super) fn cron_job(random: &mut Rng) -> Self {
        let (mut firings, mut successes) = (Vec::<Firing>::new(), Vec::new());
        let interval = [3 * 60, 7 * 60][random.usize(..2)];
        for at in (time(random, MINUTE, 4 * MINUTE)..20 * MINUTE).step_by(interval) {
            let has_failed = random.u8(..3) == 0;
            match firings.last_mut().filter(|it| it.resolve.is_none()) {
                Some(firing) if has_failed => firing.pushes.push(at),
                Some(firing) => firing.resolve = Some(at),
                None if has_failed => firings.push(Firing { pushes: vec![at], resolve: None }),
                None => successes.push(at),
            }
        }

        Self {
            size: 1,
            has_start: true,
            validity: Some(DAY),
            alternates: false,
            mute: None,
            firings,
            successes,
            resolve_age: Some(if random.bool() { MINUTE } else { 0 }),
            ..Self::random("cron".to_owned(), random)
        }
    }

    pub(super) fn is_rule_engine(&self) -> bool {
        self.name == RULE_ENGINE
    }

    pub(super) fn alert_names(&self) -> impl Iterator<Item = String> {
        (0..self.size).map(|number| format!("{}-{number}", self.name))
    }

    /// The index of the last firing that has begun by then.
    pub(super) fn firing_at(&self, time: u64) -> usize {
        self.firings.iter().rposition(|it| it.pushes[0] <= time).unwrap_or(0)
    }

    pub(super) fn last_push(&self, time: u64) -> Option<u64> {
        self.firings.iter().flat_map(|it| &it.pushes).copied().rfind(|at| *at <= time)
    }

    pub(super) fn fires_at(&self, time: u64) -> bool {
        let Some(pushed_at) = self.last_push(time) else { return false };
        time < pushed_at + self.validity.unwrap_or(RESOLVE_TIMEOUT)
            && self.firings[self.firing_at(time)].resolve.is_none_or(|at| time < at)
    }

    /// When the firing expires, unless it is resolved before.
    pub(super) fn expiry(&self, firing: &Firing) -> u64 {
        firing.pushes.last().unwrap() + self.validity.unwrap_or(RESOLVE_TIMEOUT)
    }

    /// When the sender itself ends the firing with this index, or a later one with the same labels.
    pub(super) fn end(&self, index: usize) -> Option<u64> {
        let resolve = self.firings[index..].iter().find_map(|firing| firing.resolve);
        let ends_at = self.validity.map(|_| self.expiry(&self.firings[index]));
        resolve.into_iter().chain(ends_at).min()
    }
}
