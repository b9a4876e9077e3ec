//! The roots of a plan. A tocsin with a backup and local routes has two, each from its own file.
//!
//! Each root works as if it were alone: it has its own routes, inhibition rules, time intervals, limits
//! and copy of each alert. They share the receivers' names, the silences and the notification log.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Root {
    /// The only root, or else the backup's. It comes first because `PagesMissed` stores a route's index.
    First,
    /// The local routes beside a backup.
    Second,
}

/// The index at which the second root begins in each of a definition's lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecondRoot {
    /// That route is its own parent, like the first.
    pub route: usize,
    pub inhibit_rule: usize,
    pub time_interval: usize,
}
