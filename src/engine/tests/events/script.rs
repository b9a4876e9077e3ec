//! What happens in a run: the senders and the faults that a seed chooses.

use fastrand::Rng;

use super::sender::{Sender, time};
use crate::engine::tests::world::{Condition, Disturbance, Episode, MINUTE, Part};

fn is_excluded(disturbance: Disturbance, has_backup: bool) -> bool {
    match disturbance {
        // The checker allows no duplicate from a replica that is on its own. `partitions` counts them.
        Disturbance::Partition(_) => true,
        // Only a backup covers a broken pager, and reads the log and the counters.
        _ => {
            !has_backup && (disturbance.part() == Part::Pager || disturbance.only_hides_evidence())
        }
    }
}

/// Up to three, in the order of their starts. One in three begins during the previous one.
fn random_faults(has_backup: bool, replicas: u32, random: &mut Rng) -> Vec<Episode> {
    let pool = Disturbance::all_except(|it| is_excluded(it, has_backup));
    let mut faults = Vec::<Episode>::new();
    for _ in 0..random.usize(..4) {
        let from = match faults.last().map(|it| &it.period) {
            Some(last) if random.u8(..3) == 0 => time(random, last.start, last.end + 5),
            last => last.map_or(0, |it| it.end) + time(random, 30, 6 * MINUTE),
        };
        let longest = if random.bool() { MINUTE } else { 20 * MINUTE };
        let until = from + time(random, 10, longest);

        let disturbance = Disturbance::draw(random, &pool);
        let may_spare_peer =
            replicas > 1 && disturbance.restarts_alertmanager() && disturbance.downtime().is_none();
        let replica = (may_spare_peer && random.u8(..3) == 0).then_some(0);
        faults.push(Episode::new(disturbance, replica, from..until));
    }
    faults
}

/// Returns true if no Alertmanager accepts or keeps tocsin's alerts during this fault.
pub(super) fn breaks_contact(fault: &Episode) -> bool {
    let what = fault.disturbance;
    let is_unreachable = what.condition().is_some_and(Condition::fails_pushes)
        || matches!(what, Disturbance::Freeze(_) | Disturbance::NotDiscovered);
    fault.replica.is_none()
        && (is_unreachable || what.restarts_alertmanager() || what.downtime().is_some())
}

#[derive(Debug)]
pub(super) struct Script {
    pub(super) has_backup: bool,
    /// Whether clustering is on.
    pub(super) has_log: bool,
    pub(super) replicas: u32,
    pub(super) senders: Vec<Sender>,
    pub(super) faults: Vec<Episode>,
    pub(super) end: u64,
}

impl Script {
    pub(super) fn random(seed: u64) -> Self {
        let random = &mut Rng::with_seed(seed);
        let has_backup = seed.is_multiple_of(2);
        let mut senders =
            Vec::from_iter((0..4).map(|it| Sender::random(format!("job{it}"), random)));

        let replicas = random.u32(1..3);
        let faults = random_faults(has_backup, replicas, random);

        let mut end = faults.iter().map(|it| it.period.end).fold(20 * MINUTE, u64::max);
        let pushes = senders.iter().flat_map(|it| &it.firings).flat_map(|it| &it.pushes);
        end = end.max(*pushes.max().unwrap()) + 25 * MINUTE;
        if random.u8(..3) == 0 {
            senders.push(Sender::rule_engine(end, random));
        }

        let has_log = replicas > 1 || random.bool();
        senders.push(Sender::cron_job(random));
        for group in ["job0", "cron"] {
            if random.u8(..4) != 0 {
                senders.push(Sender::prometheus(group, end, random));
            }
        }

        let mut script = Self { has_backup, has_log, replicas, senders, faults, end };
        script.retry_pushes();
        script
    }

    /// A sender retries its push until tocsin is back, unless the push can wait in the socket.
    fn retry_pushes(&mut self) {
        for Episode { disturbance, period, .. } in &self.faults {
            if disturbance.downtime().is_none() || *disturbance == Disturbance::FailsToStart {
                continue;
            }
            for sender in self.senders.iter_mut().filter(|it| !it.is_direct) {
                let firings = sender.firings.iter_mut();
                let times = firings.flat_map(|it| it.pushes.iter_mut().chain(&mut it.resolve));
                let times = times.chain(&mut sender.successes);
                for at in times.chain(sender.mute.as_mut().map(|(_, until)| until)) {
                    if period.contains(at) {
                        *at = period.end;
                    }
                }
            }
        }
    }
}
