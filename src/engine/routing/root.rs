//! The roots of a plan. A *root* is the route tree of one file, and a tocsin can have either or both.
//!
//! Each root works as if it were alone: it has its own routes, inhibition rules, time intervals, limits
//! and copy of each alert. They share the receivers' names, the silences and the notification log.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Root {
    /// The routes that stand in for Alertmanager: as its backup, its replacement or its shadow. The
    /// plan of another Alertmanager has only this root.
    Main,
    /// The local routes, which get every alert beside the Alertmanagers.
    Local,
}

/// The index at which the local routes begin in each of a definition's lists. They follow the
/// backup's, because `PagesMissed` stores a route's index.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalOffsets {
    /// That route is its own parent, like the first.
    pub route: usize,
    pub inhibit_rule: usize,
    pub time_interval: usize,
}
