//! Who may end a firing alert.
//!
//! Suppose that two users of a host have each named a job `BackupFailed`. One's success must not
//! resolve the other's failure. So a firing belongs to the user who began it, and a user outside
//! tocsin's group can end no other. Likewise, a job's failure is ended only by a later [`Run`].

use serde::{Deserialize, Serialize};

use crate::model::Run;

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

/// It lasts for one firing. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The user who began the firing.
    pub(in crate::engine) owner: Option<u32>,
    /// The job's failed runs, joined.
    pub(in crate::engine) failed: Option<Box<Run>>,
}
