//! When a run of `tocsin alert-on-failure` began and ended.
//!
//! Suppose that a slow run of a job is overtaken by the next one, which fails. The slow run's
//! success says nothing about that failure, and must not resolve it. The wall clock cannot order
//! the two, because it may be set back between them. So each run carries its host's monotonic clock.

use serde::{Deserialize, Serialize};

/// The times are nanoseconds on the monotonic clock. This is a stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    /// Identifies the boot of the host. Only the times of one boot can be compared.
    pub(crate) boot: u64,
    pub(crate) began: u64,
    /// `None` while it runs, or if its wrapper was killed.
    pub(crate) ended: Option<u64>,
    /// Whether no other run of the job was left when it ended.
    pub(crate) ended_last: bool,
}

impl Run {
    /// Returns true if this success resolves a failure that has arrived before it. The runs of two
    /// boots arrive in their order.
    pub(crate) fn resolves(&self, failure: &Self) -> bool {
        let ended_later = self.ended_last || failure.ended.is_some_and(|at| Some(at) < self.ended);
        self.boot != failure.boot || (self.began > failure.began && ended_later)
    }

    /// What a success must follow to resolve both this failure and one that has arrived before it.
    pub(crate) fn joined(self, earlier: &Self) -> Self {
        if self.boot != earlier.boot {
            return self;
        }
        let ended = self.ended.map(|at| at.max(earlier.ended.unwrap_or_default()));
        Self { began: self.began.max(earlier.began), ended, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(began: u64, ended: Option<u64>) -> Run {
        Run { boot: 1, began, ended, ended_last: false }
    }

    #[test]
    fn a_success_must_begin_and_end_after_the_failure() {
        let failure = run(10, Some(20));
        let successes = [(21, 22), (11, 21), (9, 21), (11, 19), (1, 2)];
        let resolves = successes.map(|(began, ended)| run(began, Some(ended)).resolves(&failure));
        assert_eq!(resolves, [true, true, false, false, false]);
        assert!(Run { boot: 2, ..run(1, Some(2)) }.resolves(&failure));
    }

    #[test]
    fn a_failure_without_an_end_needs_a_success_that_has_outlived_it() {
        let killed = run(10, None);
        assert!(!run(11, Some(99)).resolves(&killed));
        assert!(Run { ended_last: true, ..run(11, Some(99)) }.resolves(&killed));
        assert!(!Run { ended_last: true, ..run(9, Some(99)) }.resolves(&killed));
    }

    #[test]
    fn a_success_must_follow_every_failure() {
        let both = run(1, Some(10)).joined(&run(5, Some(6)));
        assert!(!run(4, Some(11)).resolves(&both) && !run(7, Some(9)).resolves(&both));
        assert!(run(7, Some(11)).resolves(&both));

        let stopped = run(1, Some(10)).joined(&run(1, None));
        assert!(run(2, Some(11)).resolves(&stopped));
        let after_reboot = Run { boot: 2, ..run(1, Some(2)) };
        assert_eq!(after_reboot.joined(&both), after_reboot);
    }
}
