//! The pagers that Alertmanager's notification counters show as failing.
//!
//! A restarted tocsin cannot tell from the counters when they rose. Without the stored pagers,
//! another page would have to be missed before it noticed a broken one again.
//!
//! A *pager* is an integration that wakes a person. An *entry* is one item of
//! `alerting.alertmanagers`, with the Alertmanagers that it discovers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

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
pub(crate) type FailingPagers = BTreeMap<EntryHash, Vec<FailingPager>>;
