//! `tocsin check`: decides whether a page would arrive if the Alertmanagers failed.
//!
//! Each link of the chain needs evidence that it works. One task computes the verdict, and the API,
//! readiness and the gauge all show it.

mod confirmation;
mod coverage;
mod drill;
mod links;
mod receivers;
mod routes;
mod task;
mod verdict;

pub use self::drill::{DrillError, DrillResult};
pub(crate) use self::task::{CheckHandle, CheckTask};
pub use self::verdict::{LinkStatus, Verdict};
