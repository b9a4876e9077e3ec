//! What fires, and what fails. All times are seconds since the start.

use std::ops::Range;

use fastrand::Rng;

use crate::engine::tests::world::MINUTE;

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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// Connections to the replica are refused, also those of its peers.
    Unreachable,
    /// Likewise, but they time out.
    PacketLoss,
    /// Only the connections to its API are refused.
    ApiUnreachable,
    /// Its process is suspended. It reads the requests of that time when it resumes.
    Frozen,
}

#[derive(Debug, Clone)]
pub(super) struct Script {
    pub(super) replicas: u32,
    pub(super) is_clustered: bool,
    pub(super) firings: Vec<Firing>,
    /// The replica that has the fault, during each of `outages`.
    pub(super) replica: usize,
    pub(super) fault: Fault,
    pub(super) outages: Vec<Range<u64>>,
    /// Whether it can notify during an outage.
    pub(super) reaches_pager: bool,
    /// How long after an outage it rejoins its cluster.
    pub(super) rejoins_after: u64,
    /// When the next replica stops, for the rest of the run.
    pub(super) peer_stops_at: Option<u64>,
}

impl Script {
    /// The first replica of a pair is unreachable, and needs the longest time to rejoin.
    pub(super) fn partition(outage: Range<u64>, firings: Vec<Firing>) -> Self {
        Self {
            replicas: 2,
            is_clustered: true,
            firings,
            replica: 0,
            fault: Fault::Unreachable,
            outages: vec![outage],
            reaches_pager: true,
            rejoins_after: 10,
            peer_stops_at: None,
        }
    }

    pub(super) fn random(seed: u64) -> Self {
        let random = &mut Rng::with_seed(seed);
        let faults = [Fault::Unreachable, Fault::PacketLoss, Fault::ApiUnreachable, Fault::Frozen];
        let (replicas, fault) = (random.u32(2..=3), random.choice(faults).unwrap());

        let start = random.u64(6 * MINUTE..9 * MINUTE);
        let longest = if random.bool() { 150 } else { 7 * MINUTE };
        let mut end = start + random.u64(20..longest);
        let mut outages = Vec::new();
        outages.push(start..end);

        let flaps = if random.u8(..5) == 0 { random.u8(1..6) } else { 0 };
        for _ in 0..flaps {
            let next = end + random.u64(3..25);
            end = next + random.u64(5..30);
            outages.push(next..end);
        }

        Self {
            replicas,
            is_clustered: true,
            firings: random_firings(random, start..end),
            replica: random.usize(..replicas as usize),
            fault,
            outages,
            reaches_pager: fault == Fault::ApiUnreachable || random.bool(),
            rejoins_after: random.u64(0..=10),
            peer_stops_at: (random.u8(..6) == 0).then(|| random.u64(end - 20..end + 20)),
        }
    }

    /// Two flushes after the last outage.
    pub(super) fn end(&self) -> u64 {
        self.outages.last().unwrap().end + 11 * MINUTE
    }

    /// When the alert of `firing` fires the next time.
    pub(super) fn next_start(&self, firing: &Firing) -> u64 {
        let same = self.firings.iter().filter(|it| it.name == firing.name);
        let starts = same.map(|it| it.period.start);
        starts.filter(|start| *start > firing.period.start).min().unwrap_or(u64::MAX)
    }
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
