//! Settling: after startup, notifications wait until the number of peers has stopped changing.

use std::time::Duration;

/// The number of peers is sampled once per this many gossip intervals.
const GOSSIP_INTERVALS_PER_SAMPLE: u32 = 10;
/// How many equal samples in a row mean that the cluster has settled. This takes as long as in
/// Alertmanager, so that peers of both kinds that start together become ready together.
const STABLE_SAMPLES: usize = 5;

/// Whether the cluster has settled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Status {
    /// Peers may still be joining.
    #[default]
    Settling,
    /// The number of peers is stable, or the settle timeout has passed.
    Ready,
}

impl Status {
    /// The status as the API reports it.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Settling => "settling",
            Self::Ready => "ready",
        }
    }
}

#[derive(Debug, Default)]
pub(super) enum Settling {
    #[default]
    NotStarted,
    Sampling {
        period: Duration,
        next_sample: Duration,
        deadline: Duration,
        /// The latest run of equal samples.
        run: Vec<usize>,
    },
    Done,
}

impl Settling {
    /// Starts sampling. Later calls do nothing.
    pub(super) fn start(&mut self, now: Duration, timeout: Duration, gossip_interval: Duration) {
        let period = gossip_interval * GOSSIP_INTERVALS_PER_SAMPLE;
        match self {
            Self::NotStarted if timeout.is_zero() => *self = Self::Done,
            Self::NotStarted => {
                let deadline = now.saturating_add(timeout);
                *self =
                    Self::Sampling { period, next_sample: now + period, deadline, run: Vec::new() };
            }
            Self::Sampling { .. } | Self::Done => {}
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Duration> {
        match self {
            Self::Sampling { next_sample, deadline, .. } => Some(*next_sample.min(deadline)),
            Self::NotStarted | Self::Done => None,
        }
    }

    pub(super) fn handle_timeout(&mut self, now: Duration, members: usize) {
        let Self::Sampling { period, next_sample, deadline, run } = self else { return };
        if *next_sample <= now {
            *next_sample = now + *period;
            run.retain(|sample| *sample == members);
            run.push(members);
        }
        if run.len() >= STABLE_SAMPLES {
            tracing::info!(component = "cluster", members, "gossip settled");
            *self = Self::Done;
        } else if *deadline <= now {
            tracing::info!(
                component = "cluster",
                members,
                "gossip not settled but continuing anyway"
            );
            *self = Self::Done;
        }
    }

    pub(super) fn status(&self) -> Status {
        if matches!(self, Self::Done) { Status::Ready } else { Status::Settling }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOSSIP: Duration = Duration::from_millis(200);

    fn settled_after(timeout: u64, members: impl Fn(u64) -> usize) -> u64 {
        let mut settling = Settling::default();
        settling.start(Duration::ZERO, Duration::from_secs(timeout), GOSSIP);
        let mut now = Duration::ZERO;
        while let Some(next) = settling.next_timeout() {
            now = next;
            settling.handle_timeout(now, members(now.as_secs()));
        }
        assert_eq!(settling.status(), Status::Ready);
        now.as_secs()
    }

    #[test]
    fn settling_takes_as_long_as_in_alertmanager() {
        assert_eq!(settled_after(60, |_| 1), 10);
        assert_eq!(settled_after(60, |second| if second < 4 { 1 } else { 2 }), 12);
        assert_eq!(settled_after(5, |_| 1), 5);
        assert_eq!(settled_after(60, |second| second as usize), 60);
        assert_eq!(settled_after(0, |_| 1), 0);
    }

    #[test]
    fn a_second_start_does_not_move_the_deadline() {
        let mut settling = Settling::default();
        settling.start(Duration::ZERO, Duration::from_secs(1), GOSSIP);
        settling.start(Duration::ZERO, Duration::ZERO, GOSSIP);
        assert_eq!(settling.next_timeout(), Some(Duration::from_secs(1)));
    }
}
