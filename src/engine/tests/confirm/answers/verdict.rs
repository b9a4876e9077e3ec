//! What the checkers conclude.

use crate::model::PageOutcome;

/// The text is the name under which a firing is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Held(&'static str),
    Exempt(&'static str),
    Violated(Violation),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Violation {
    /// What the receivers got contradicts this outcome.
    Untrue(PageOutcome),
    /// It is No page due, because its failed request came at a flush that tocsin did not expect.
    MispredictedFlush,
    /// It is No page due or untold, because a restart or an outage hid that its request hung.
    HiddenHang,
    /// It is Missed although its late page arrived, because no log shows that.
    UnloggedLatePage,
    LockoutWithoutOne,
    WrongTimeForBackup,
    ChangedAfterItsEnd,
    /// It is Missed or Unknown, or was sent to the backup.
    DoubtedWithoutFault,
    /// Like `DoubtedWithoutFault`, without the log, just after a firing of the alert that was in doubt.
    InheritedDoubt,
    /// Like `DoubtedWithoutFault`, without the log, because tocsin has not seen the pager recover.
    HiddenRepair,
    ViewsDisagree,
    LostAndUntold,
    /// Like `LostAndUntold`, for a short firing that met no flush because of an outage.
    UntoldBetweenFlushes,
    /// Like `LostAndUntold`, for a short firing in an outage that tocsin could not tell from a lockout.
    UntoldPossibleLockout,
    NamedWithoutFault,
    /// It was muted for as long as it fired, and an outage hid that.
    NamedWhileMutedInOutage,
    NamedWithoutFiring,
    NamedButNotInHistory,
    RepeatedPagesMissed,
    UnresolvedPagesMissed,
}

impl Violation {
    pub(super) fn with(self, details: impl Into<String>) -> Objection {
        Objection { kind: self, details: details.into() }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Objection {
    pub(super) kind: Violation,
    pub(super) details: String,
}
