//! The two route trees that a tocsin can have. A *root* is the route tree of one file, and a *plan*
//! is the compiled configuration.
//!
//! Suppose that a host posts every alert to its own chat, and also sends an SMS when Alertmanager
//! does not page. The first are its *local routes*, and the second is its *backup*. In one tree, a
//! local inhibition rule could mute the backup's page. A tocsin can have either root or both.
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
/// backup's, because tocsin's alert `PagesMissed` stores the index of a backup's route.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalOffsets {
    /// The local routes' top route is its own parent, like the route at index 0.
    pub route: usize,
    pub inhibit_rule: usize,
    pub time_interval: usize,
}
