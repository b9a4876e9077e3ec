//! The failures that the fallback stores, and that the check and the views show.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::counters::Series;
use crate::engine::backup::fallback::overdue::EntryHash;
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
    /// Its last known delivery. A later one ends the state.
    pub delivered_at: Timestamp,
    /// Whether the failure may be another integration's: the series is shared, and there is no log.
    #[serde(default)]
    pub is_uncertain: bool,
}

/// The failing pagers of each entry that has any.
pub(in crate::engine) type FailingPagers = BTreeMap<EntryHash, Vec<FailingPager>>;

/// A series with a failure and no later success.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailingSeries {
    pub series: Series,
    pub since: Timestamp,
    pub reason: Option<SmolStr>,
}
