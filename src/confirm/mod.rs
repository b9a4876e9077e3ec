//! Confirmation: finds out whether the Alertmanagers delivered each alert to its pager.
//!
//! Alertmanager responds with 200 to a push, even if it can never deliver the alert. So tocsin
//! reads each Alertmanager's configuration, notification log, silences and counters, and asks which
//! alerts it mutes. One such pass over all Alertmanagers is a *round*. Rounds are 1m apart by
//! default, and 12s apart while an alert waits at a pager.
//!
//! Suppose that Alertmanager accepts an alert at 10:00. With default timers, it has until 10:07:30
//! to deliver it. That is the *deadline*. If a round after the deadline finds neither a log entry
//! nor a mute, the alert is *overdue*, and the engine pages the backup.
//!
//! The daemon passes what it has read to a `Confirmer`, which holds this tree:
//!
//! | Type | One for each |
//! |---|---|
//! | `Entry` | Entry of `alerting.alertmanagers` |
//! | `Source` | Alertmanager of that entry |
//! | `ForwardedFiring` | Alert that the entry has accepted |
//! | `ExpectedDelivery` | Integration that should be notified of that alert |
//!
//! The tree is not stored. A round's conclusions go to the engine as inputs, and the engine stores
//! them for the next startup.
//!
//! | Question | Module |
//! |---|---|
//! | In which order does a round work? | `confirmer` |
//! | Which state is an alert in: confirmed, waiting, muted, overdue or unknown? | `state` |
//! | How do logs, mutes and counters lead to that state? | `delivery` |
//! | How long is the deadline, and when does it restart? | `deadline` |
//! | Which deadline applies to an alert? | `firing::deadline_kind` |
//! | When does Alertmanager flush the alert's group? | `groups`, `resends` |
//! | When is an Alertmanager down, and when do its counters replace its log? | `source` |
//! | When does a log entry confirm a firing, even an entry that is older than it? | `log_evidence` |
//! | Do the Alertmanagers list the alert as muted? | `listing` |
//! | Is the alert still firing? | `liveness` |
//! | What outlasts an outage or a restart? | `last_seen`, `stale_entries`, `configs` |
//! | Did Alertmanager page for a firing that tocsin left to Prometheus? | `skipped` |
//! | Which pagers are failing, according to Alertmanager's counters? | `failing` |
//! | Which delays does tocsin allow for? | `margins` |
//! | What differs if Alertmanager has no notification log? | `basis` |
//! | Which states does the history get? | `firing::reports` |
//! | Which facts does the firing's outcome rest on? | `facts` |

mod basis;
mod clock;
mod configs;
mod confirmer;
mod deadline;
mod decision;
mod delivery;
mod entry;
mod expectation;
mod facts;
mod failing;
mod firing;
mod groups;
mod last_seen;
mod listing;
mod liveness;
mod log_evidence;
mod logs;
mod margins;
mod pagers;
mod resends;
mod round;
mod skipped;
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
#[cfg(test)]
pub use self::failing::counters::SeriesCounts;
pub use self::failing::counters::{Counters, Series};
pub use self::listing::answers::{ListedAlert, Question};
pub use self::source::{ClusterState, Reading};
pub use self::unknown::{NoLog, UnknownReason};
