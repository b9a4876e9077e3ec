//! `tocsin check`: decides whether a page would arrive if the Alertmanagers failed.
//!
//! Each link of the chain needs evidence that it works. One task computes the verdict, and the API,
//! readiness, the gauge and the heartbeat all show it. `facts` reads the server's state, and
//! `checker` decides without I/O.

mod alertmanagers;
mod answers;
mod checker;
pub(crate) mod common;
mod confirmation;
mod coverage;
mod drill;
mod facts;
mod failing;
mod flags;
mod heartbeat;
mod missed;
mod pagers;
mod paging_failures;
mod path;
mod protection;
mod protection_lost;
mod pushes;
mod receivers;
mod reloads;
mod routes;
mod rule_engine;
mod rule_summary;
mod senders;
mod settings;
mod setup;
#[cfg(test)]
mod simulated;
mod storage;
mod task;
#[cfg(test)]
mod tests;
mod verdict;
mod watched;

pub(crate) use self::answers::{
    Kind, Level, MAX_NAMED, Mutes, Problem, Problems, Receiver, Router, RuleAnswer, RuleOutcome,
    RuleTable, URGENT_SEVERITIES,
};
pub(crate) use self::common::RECEIVER_NAMES;
pub use self::drill::{DrillError, DrillResult};
pub(crate) use self::protection::RuleJudge;
pub(crate) use self::pushes::logins::LocalSender;
pub(crate) use self::pushes::tenants::Tenant;
#[cfg(test)]
pub(crate) use self::simulated::SimulatedCheck;
pub use self::task::CheckHandle;
pub(crate) use self::task::CheckTask;
pub(crate) use self::verdict::count;
pub use self::verdict::{Link, LinkId, LinkStatus, Verdict};
pub(crate) use self::watched::Watched;
