//! What fires, and what fails. All times are seconds since the start.

use std::ops::Range;

use fastrand::Rng;

use crate::engine::tests::sim::Answer;
use crate::engine::tests::world::{Disturbance, Episode, MINUTE, Response};

pub(super) const FOREVER: u64 = u64::MAX;

/// The alerts of this group inhibit those of [`INHIBITED`].
pub(super) const INHIBITOR: &str = "Maintenance";
pub(super) const INHIBITED: &str = "JobDown";

/// One firing of a rule engine's alert. Its `alertname` is the group.
#[derive(Debug, Clone)]
pub(super) struct Firing {
    pub(super) group: String,
    pub(super) name: String,
    pub(super) period: Range<u64>,
}

impl Firing {
    pub(super) fn new(group: &str, name: &str, period: Range<u64>) -> Self {
        Self { group: group.to_owned(), name: name.to_owned(), period }
    }
}

pub(super) fn is_excluded(disturbance: Disturbance) -> bool {
    // A forwarder reads neither the log nor the counters.
    disturbance.only_hides_evidence()
}

#[derive(Debug, Clone)]
pub(super) struct Script {
    pub(super) replicas: u32,
    pub(super) is_clustered: bool,
    pub(super) firings: Vec<Firing>,
    pub(super) episodes: Vec<Episode>,
    /// How long after a partition a replica rejoins its cluster.
    pub(super) rejoins_after: u64,
    /// Every time in the script is a multiple of this.
    pub(super) step: u64,
    pub(super) end: u64,
}

/// Two flushes.
const SETTLING_TIME: u64 = 11 * MINUTE;

impl Script {
    /// The first replica of a pair is unreachable, and needs the longest time to rejoin.
    pub(super) fn partition(outage: Range<u64>, firings: Vec<Firing>) -> Self {
        Self {
            replicas: 2,
            is_clustered: true,
            firings,
            end: outage.end + SETTLING_TIME,
            episodes: vec![Episode::new(
                Disturbance::Partition(Response::Refused),
                Some(0),
                outage,
            )],
            rejoins_after: 10,
            step: 1,
        }
    }

    /// Up to two more disturbances overlap the first. Each touches the same replica, or all.
    pub(super) fn random(seed: u64) -> Self {
        let (random, pool) = (&mut Rng::with_seed(seed), Disturbance::all_except(is_excluded));
        let mut script = Self::with_one_of(&pool, random);

        let Episode { replica, period, .. } = script.episodes[0].clone();
        if random.u8(..3) == 0 {
            script.episodes[0].replica = None;
        }
        for _ in 0..random.u8(..3) {
            let start = random.u64(period.start - 30..=period.end);
            let period = start..start + random.u64(20..150);
            script.end = script.end.max(period.end + SETTLING_TIME);

            let replica = replica.filter(|_| random.u8(..3) != 0);
            script.episodes.push(Episode::new(Disturbance::draw(random, &pool), replica, period));
        }
        script
    }

    /// One replica has one disturbance, which may flap. Its peer may stop for the rest of the run.
    pub(super) fn with_one_of(pool: &[Disturbance], random: &mut Rng) -> Self {
        let (replicas, disturbance) = (random.u32(2..=3), *random.choice(pool).unwrap());
        let periods = random_periods(random);
        let (start, end) = (periods[0].start, periods[periods.len() - 1].end);
        let firings = random_firings(random, start..end);

        let replica = random.usize(..replicas as usize);
        let episode = |what, period: &Range<u64>| Episode::new(what, Some(replica), period.clone());
        let mut episodes = Vec::from_iter(periods.iter().map(|it| episode(disturbance, it)));
        if disturbance.isolates() && !random.bool() {
            episodes
                .extend(periods.iter().map(|it| episode(Disturbance::Pager(Answer::Retry), it)));
        }

        let rejoins_after = random.u64(0..=10);
        if random.u8(..6) == 0 {
            let (peer, stops_at) =
                ((replica + 1) % replicas as usize, random.u64(end - 20..end + 20));
            episodes.push(Episode::new(Disturbance::Outage, Some(peer), stops_at..FOREVER));
        }

        let end = end + SETTLING_TIME;
        Self { replicas, is_clustered: true, firings, episodes, rejoins_after, step: 1, end }
    }

    pub(super) fn stops_tocsin(&self) -> bool {
        self.episodes.iter().any(|it| it.disturbance.downtime().is_some())
    }

    /// When the alert of `firing` fires the next time.
    pub(super) fn next_start(&self, firing: &Firing) -> u64 {
        let same = self.firings.iter().filter(|it| it.name == firing.name);
        let starts = same.map(|it| it.period.start);
        starts.filter(|start| *start > firing.period.start).min().unwrap_or(u64::MAX)
    }
}

fn random_periods(random: &mut Rng) -> Vec<Range<u64>> {
    let start = random.u64(6 * MINUTE..9 * MINUTE);
    let longest = if random.bool() { 150 } else { 7 * MINUTE };
    let mut end = start + random.u64(20..longest);
    let mut periods = Vec::new();
    periods.push(start..end);

    let flaps = if random.u8(..5) == 0 { random.u8(1..6) } else { 0 };
    for _ in 0..flaps {
        let next = end + random.u64(3..25);
        end = next + random.u64(5..30);
        periods.push(next..end);
    }
    periods
}

/// Half of the alerts begin during the outage, which often causes them.
fn random_firings(random: &mut Rng, outage: Range<u64>) -> Vec<Firing> {
    let (mut firings, groups) = (Vec::new(), random.u8(3..16));
    for number in 0..random.u8(4..16) {
        let (group, name) = (format!("Group{}", random.u8(..groups)), format!("alert{number}"));
        let starts = if random.bool() { outage.clone() } else { 1..outage.end + 60 };
        let mut start = random.u64(starts);

        let times = if random.u8(..5) == 0 { 2 } else { 1 };
        for _ in 0..times {
            let end = start + random.u64(20..15 * MINUTE);
            firings.push(Firing::new(&group, &name, start..end));
            start = end + random.u64(20..3 * MINUTE);
        }
    }

    if random.bool() {
        let start = random.u64(outage.clone());
        let later = random.u64(start..outage.end + 20);
        firings.push(Firing::new(INHIBITOR, "inhibitor", start..u64::MAX));
        firings.push(Firing::new(INHIBITED, "inhibited", later..u64::MAX));
    }
    firings
}
