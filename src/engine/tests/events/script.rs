//! What happens in a run: the senders and the faults that a seed chooses.

use std::ops::Range;

use fastrand::Rng;

use super::sender::{Sender, time};
use crate::engine::tests::sim::Answer;
use crate::engine::tests::world::{Condition, MINUTE};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// Every Alertmanager stops.
    Outage,
    /// The first replica stops.
    OneReplica,
    /// The Alertmanagers stop, and return at other addresses.
    Move,
    /// They are suspended, and keep their alerts.
    Freeze,
    /// Only tocsin cannot reach them.
    Link(Condition),
    TocsinStops,
    TocsinCrashes,
    /// tocsin and the Alertmanagers stop.
    Reboot,
    Pager(Answer),
}

impl Fault {
    pub(super) fn restarts_alertmanager(self) -> bool {
        matches!(self, Self::Outage | Self::OneReplica | Self::Move | Self::Reboot)
    }

    pub(super) fn stops_tocsin(self) -> bool {
        matches!(self, Self::TocsinStops | Self::TocsinCrashes | Self::Reboot)
    }
}

/// Only a backup can cover the last three.
const FAULTS: [Fault; 14] = [
    Fault::Outage,
    Fault::Outage,
    Fault::OneReplica,
    Fault::Move,
    Fault::Freeze,
    Fault::Link(Condition::Cut),
    Fault::Link(Condition::Unavailable),
    Fault::Link(Condition::LosesResponses),
    Fault::TocsinStops,
    Fault::TocsinCrashes,
    Fault::Reboot,
    Fault::Pager(Answer::Never),
    Fault::Pager(Answer::Retry),
    Fault::Pager(Answer::Refuse),
];

#[derive(Debug)]
pub(super) struct Script {
    pub(super) has_backup: bool,
    /// Whether clustering is on.
    pub(super) has_log: bool,
    pub(super) replicas: u32,
    pub(super) senders: Vec<Sender>,
    pub(super) faults: Vec<(Fault, Range<u64>)>,
    pub(super) end: u64,
}

impl Script {
    pub(super) fn random(seed: u64) -> Self {
        let random = &mut Rng::with_seed(seed);
        let has_backup = seed.is_multiple_of(2);
        let mut senders =
            Vec::from_iter((0..4).map(|it| Sender::random(format!("job{it}"), random)));

        let (mut faults, mut at, mut end) = (Vec::new(), 0, 20 * MINUTE);
        for _ in 0..random.usize(..4) {
            let fault = FAULTS[random.usize(..FAULTS.len() - if has_backup { 0 } else { 3 })];
            let from = at + time(random, 30, 6 * MINUTE);
            let longest = if random.bool() { MINUTE } else { 20 * MINUTE };
            let until = from + time(random, 10, longest);
            faults.push((fault, from..until));
            // The next fault may begin while the pager is still broken.
            at = if matches!(fault, Fault::Pager(_)) { from } else { until };
            end = end.max(until);
        }

        let pushes = senders.iter().flat_map(|it| &it.firings).flat_map(|it| &it.pushes);
        end = end.max(*pushes.max().unwrap()) + 25 * MINUTE;
        if random.u8(..3) == 0 {
            senders.push(Sender::rule_engine(end, random));
        }

        let replicas = random.u32(1..3);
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

    /// Returns true if tocsin reaches no Alertmanager during this fault.
    pub(super) fn breaks_contact(&self, fault: Fault) -> bool {
        match fault {
            Fault::OneReplica => self.replicas == 1,
            Fault::Pager(_) => false,
            _ => true,
        }
    }

    /// A sender retries its push until tocsin is back.
    fn retry_pushes(&mut self) {
        for (fault, period) in &self.faults {
            if !fault.stops_tocsin() {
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
