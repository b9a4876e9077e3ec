//! A sender of events, made of independent choices. Times are seconds since the start of the run.

use fastrand::Rng;

use crate::engine::tests::sim::{START, secs};
use crate::engine::tests::world::MINUTE;
use crate::model::{Alert, MatcherMode, Timestamp, decode_alerts};

pub(super) const RESOLVE_TIMEOUT: u64 = 5 * MINUTE;
pub(super) const DAY: u64 = 24 * 60 * MINUTE;

#[derive(Debug, Clone, Copy)]
pub(super) enum Mute {
    Silence,
    Inhibition,
}

#[derive(Debug)]
pub(super) struct Sender {
    pub(super) name: String,
    /// How many alerts it pushes at once. They share a group.
    size: usize,
    link: &'static str,
    has_start: bool,
    /// `None` if it gives no `endsAt`.
    pub(super) validity: Option<u64>,
    /// Whether it pushes to two tocsins in turn.
    pub(super) alternates: bool,
    /// What mutes it from the start of the run, and until when.
    pub(super) mute: Option<(Mute, u64)>,
    pub(super) firings: Vec<Firing>,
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
            name,
            size: if random.u8(..8) == 0 { 40 } else { 1 },
            link: if random.bool() { "https://ci.example.org/jobs/1" } else { "" },
            has_start: random.bool(),
            validity: [None, None, Some(10 * MINUTE), Some(DAY)][random.usize(..4)],
            alternates: random.u8(..6) == 0,
            mute: (random.u8(..4) == 0).then(|| (mute, time(random, MINUTE, 20 * MINUTE))),
            firings,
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
            ..Self::random("rule".to_owned(), random)
        }
    }

    pub(super) fn alert_names(&self) -> impl Iterator<Item = String> {
        (0..self.size).map(|number| format!("{}-{number}", self.name))
    }

    /// Its alerts as the API accepts them.
    pub(super) fn alerts(&self, firing: &Firing, is_resolve: bool, now: Timestamp) -> Vec<Alert> {
        let validity = if is_resolve { Some(0) } else { self.validity };
        let alert = |name: String| {
            let body = serde_json::json!([{
                "labels": { "alertname": self.name, "job": self.name, "name": name },
                "startsAt": self.has_start.then(|| (START + secs(firing.pushes[0])).to_string()),
                "endsAt": validity.map(|validity| (now + secs(validity)).to_string()),
                "generatorURL": self.link,
            }]);
            let posted = decode_alerts(body.to_string().as_bytes()).unwrap().remove(0);
            posted.validate(now, secs(RESOLVE_TIMEOUT), MatcherMode::Utf8Strict).unwrap()
        };
        self.alert_names().map(alert).collect()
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
