//! The failures in Alertmanager's notification counters, as the engine stores them and as
//! `tocsin check` and the views show them.
//!
//! A restarted tocsin cannot tell from the counters when they rose. Without the stored pagers,
//! another page would have to be missed before it noticed a broken one again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::counters::Series;
use crate::engine::backup::need::overdue::EntryHash;
use crate::model::{IntegrationId, Timestamp};

/// A pager that has failed, and has not delivered since. The order of the fields is part of the
/// journal format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailingPager {
    pub pager: IntegrationId,
    /// The read that showed the failure.
    pub since: Timestamp,
    /// Alertmanager's `reason`, such as `clientError`.
    pub reason: Option<SmolStr>,
    /// The pager's last known delivery. A later one ends its failing state.
    pub delivered_at: Timestamp,
    /// Whether the failure may be another integration's, because they share their counters and
    /// there is no notification log.
    #[serde(default)]
    pub is_uncertain: bool,
}

/// The failing pagers of each entry that has any.
pub(in crate::engine) type FailingPagers = BTreeMap<EntryHash, Vec<FailingPager>>;

/// The counters of one integration type, if they show a failure and no later success.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailingSeries {
    pub series: Series,
    pub since: Timestamp,
    pub reason: Option<SmolStr>,
}
