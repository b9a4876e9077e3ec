//! Confirmation: decides from the Alertmanagers' notification logs whether they delivered an alert.
//!
//! The caller reads the Alertmanagers in rounds and passes what they report to a `Confirmer`. Its
//! conclusions go to the engine, where the fallback acts on them and stores them for the next
//! startup: the overdue alerts, and what `configs`, `last_seen` and `stale_entries` keep.
//!
//! A `Confirmer` has an `Entry` for each entry of `alertmanagers`. That has a `Source` for each
//! Alertmanager, and a `ForwardedFiring` for each alert. A firing has one state machine, `ExpectedDelivery`,
//! for each integration that should be notified of it.
//!
//! | Question | Module |
//! |---|---|
//! | Which state is an alert in: confirmed, waiting, muted, overdue or unknown? | `state` |
//! | How long is the deadline, and when does it restart? | `deadline` |
//! | Which deadline applies to an alert? | `firing` |
//! | Which alert shows that a shared series fails at its pager? | `groups` |
//! | When do the counters stand in for the log? | `source` |
//! | When does a log entry confirm a firing, even an entry that is older than it? | `log_evidence` |
//! | Which alerts are the Alertmanagers asked to list, even in a storm? | `listing` |
//! | What do the Alertmanagers' lists of alerts show? | `listing_summary` |
//! | Is the alert still firing? | `liveness` |
//! | Which states does the history get? | `firing::reports` |
//! | Which facts does its outcome rest on? | `facts` |

pub(in crate::engine) mod acceptances;
mod clock;
mod configs;
mod confirmer;
mod deadline;
mod decision;
mod delivery;
mod entry;
mod expectation;
mod facts;
mod firing;
mod forwarded;
mod groups;
mod last_seen;
mod listing;
mod listing_summary;
mod liveness;
mod log_evidence;
mod logs;
mod pagers;
mod round;
mod source;
mod stale_entries;
mod state;
mod unknown;
mod unreceived;

pub use self::configs::ReadConfig;
pub use self::confirmer::{ConfirmSettings, Confirmer};
pub use self::decision::{
    AlertmanagerStatus, ConfirmationCounts, ConfirmationStates, Decision, PagerHealth,
};
pub use self::expectation::normal_deadline;
pub use self::listing::answers::{ListedAlert, Question};
pub use self::source::{ClusterState, Reading};
pub use self::unknown::{NoLog, UnknownReason};
