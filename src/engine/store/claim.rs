//! Who may end a firing alert.
//!
//! Suppose that two users of a host have each named a job `BackupFailed`. One's success must not
//! resolve the other's failure. So the alert keeps each user's failure, a success ends only those of
//! its own user, and the alert resolves once none is left. A failure is ended only by a later [`Run`].
//!
//! Any other firing belongs to the user who began it. A user outside tocsin's Unix group cannot end
//! another user's firing. A [`Claim`] records to whom a firing belongs.

use serde::{Deserialize, Serialize};

use crate::model::Run;

const ROOT: u32 = 0;
/// The failures of further users count as root's.
const MAX_FAILURES: usize = 256;

/// Who has sent a push. The numbers are user IDs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Pusher {
    /// It may end every alert, and anyone may end its alerts.
    #[default]
    Unidentified,
    /// Root, tocsin's user, or a member of its group.
    Member(u32),
    Outside(u32),
}

impl Pusher {
    pub(super) fn user(self) -> Option<u32> {
        match self {
            Self::Unidentified => None,
            Self::Member(user) | Self::Outside(user) => Some(user),
        }
    }
}

/// The run of a job whose result a push has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct JobRun {
    /// `None` if the program that runs the job does not report it.
    pub(crate) run: Option<Run>,
    pub(crate) is_from_terminal: bool,
}

impl JobRun {
    /// The user whose job this is. `None` if that is unknown, or if root or a member tests the job,
    /// which may usually run as anyone.
    pub(super) fn user(self, pusher: Pusher) -> Option<u32> {
        match pusher {
            Pusher::Member(_) if self.is_from_terminal => None,
            _ => pusher.user(),
        }
    }
}

/// To whom an alert belongs. It lasts for one firing. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The user who began the firing, unless a job did.
    pub(in crate::engine) owner: Option<u32>,
    /// At most one for each user.
    pub(in crate::engine) failures: Box<[Failure]>,
}

/// The failed runs of one user. This is a stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::engine) struct Failure {
    /// `None` if anyone's success ends it.
    pub(in crate::engine) user: Option<u32>,
    /// The runs, joined. `None` if their times are unknown.
    pub(in crate::engine) run: Option<Run>,
}

impl Claim {
    /// Returns true if the firing is also that of a user other than this one.
    pub(super) fn has_other_than(&self, user: u32) -> bool {
        let users = self.failures.iter().map(|failure| failure.user).chain([self.owner]);
        users.flatten().any(|other| other != user)
    }

    pub(super) fn after_failure(&self, mut user: Option<u32>, run: Option<Run>) -> Self {
        let mut failures = self.failures.to_vec();
        if failures.len() >= MAX_FAILURES && failures.iter().all(|it| it.user != user) {
            user = Some(ROOT);
        }

        match failures.iter_mut().find(|it| it.user == user) {
            Some(Failure { run: Some(earlier), .. }) => {
                *earlier = run.map_or(*earlier, |run| run.joined(earlier));
            }
            Some(unordered) => unordered.run = run,
            None => failures.push(Failure { user, run }),
        }
        Self { owner: self.owner, failures: failures.into() }
    }

    /// What is left after a success. Without a `user`, it ends the failures of all.
    pub(super) fn after_success(&self, user: Option<u32>, run: Option<Run>) -> Self {
        let may_end = |of: Option<u32>| user.is_none() || of.is_none() || of == user;
        let follows = |failed: Option<Run>| run.zip(failed).is_none_or(|(a, b)| a.resolves(&b));

        let left = self.failures.iter().filter(|it| !(may_end(it.user) && follows(it.run)));
        Self {
            owner: self.owner.filter(|_| !may_end(self.owner)),
            failures: left.copied().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(began: u64) -> Option<Run> {
        Some(Run { boot: 1, began, ended: Some(began + 1), ended_last: false })
    }

    fn users(claim: &Claim) -> Vec<Option<u32>> {
        claim.failures.iter().map(|it| it.user).collect()
    }

    #[test]
    fn a_success_ends_the_earlier_failures_of_its_user_and_of_no_one() {
        let all = [Some(1), Some(2), None, Some(1)].into_iter().zip([10, 20, 30, 40]);
        let claim = all.fold(Claim::default(), |it, (user, at)| it.after_failure(user, run(at)));

        assert_eq!(users(&claim.after_success(Some(1), run(50))), [Some(2)]);
        assert_eq!(users(&claim.after_success(Some(1), run(35))), [Some(1), Some(2)]);
        assert_eq!(users(&claim.after_success(None, run(35))), [Some(1)]);
        assert_eq!(claim.after_success(None, None), Claim::default());
    }

    #[test]
    fn a_job_ends_a_plain_firing_only_of_its_own_user() {
        let claim = Claim { owner: Some(1), ..Claim::default() };
        assert_eq!(claim.after_failure(Some(2), run(1)).after_success(Some(2), run(5)), claim);
        assert_eq!(claim.after_success(Some(1), run(5)), Claim::default());
    }

    #[test]
    fn a_failure_beyond_the_limit_keeps_the_alert_firing() {
        let all = 1..=MAX_FAILURES as u32 + 2;
        let claim =
            all.clone().fold(Claim::default(), |it, user| it.after_failure(Some(user), None));
        assert_eq!(claim.failures.len(), MAX_FAILURES + 1);
        let left = all.fold(claim, |it, user| it.after_success(Some(user), None));
        assert_eq!(users(&left), [Some(ROOT)]);
    }
}
