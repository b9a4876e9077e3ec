//! Whom each alerting rule would notify. `tocsin audit`, `tocsin check --rules`, `tocsin explain`
//! and the web UI all show these answers.

mod answer;
mod mutes;
mod problems;
mod routed;
mod router;
mod table;
mod tree;
mod typos;

pub(crate) use self::answer::{Level, Receiver, RuleAnswer, RuleOutcome};
pub(crate) use self::mutes::Mutes;
pub(crate) use self::problems::{Kind, MAX_NAMED, Problem, Problems};
pub(crate) use self::routed::URGENT_SEVERITIES;
pub(crate) use self::router::{Router, RoutingError};
pub(crate) use self::table::RuleTable;
pub(super) use self::table::TableCache;
