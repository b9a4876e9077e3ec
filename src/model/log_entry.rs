//! Entries of the notification log: what an integration was last notified of for a group.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Timestamp;

/// What an integration keeps between the notifications of one group, such as the id of a chat thread.
pub type ReceiverData = BTreeMap<String, ReceiverValue>;

/// A value of [`ReceiverData`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ReceiverValue {
    Text(String),
    Integer(i64),
    Float(f64),
}

/// Which integration of which receiver: `receiver/kind/index`, as Alertmanager writes it in the keys of its log.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IntegrationId {
    pub receiver: Arc<str>,
    /// The integration's kind, such as `webhook`.
    pub kind: Arc<str>,
    /// Its place among the receiver's integrations of this kind, from 0.
    pub index: u32,
}

impl fmt::Display for IntegrationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.receiver, self.kind, self.index)
    }
}

/// What a log entry is about: a group's key and an integration.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LogKey {
    /// The key of the aggregation group.
    pub group_key: Arc<str>,
    pub integration: IntegrationId,
}

impl fmt::Display for LogKey {
    /// The key as Alertmanager joins it: `group key:receiver/kind/index`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.group_key, self.integration)
    }
}

/// Who notified what an entry of the log says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotifiedBy {
    Us,
    /// Another member of the cluster, which has said so.
    Peer,
    /// tocsin 0.1 estimated that an Alertmanager had notified. Its files and peers still carry such
    /// entries; the log ignores them.
    Alertmanager,
    /// Nobody: a shadow notes what it would have sent. That is nobody else's business.
    Nobody,
}

/// The last notification of a group to an integration.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LogEntry {
    pub timestamp: Timestamp,
    /// Until when the entry is kept.
    pub expires_at: Timestamp,
    /// The hashes of the alerts that fired then, in the order of the notification.
    pub firing: Arc<[u64]>,
    /// The hashes of those that were resolved.
    pub resolved: Arc<[u64]>,
    /// What the integration keeps.
    pub receiver_data: Option<Arc<ReceiverData>>,
    pub by: NotifiedBy,
    /// Which member of the cluster that was, for people. Only tocsins say so.
    #[serde(default)]
    pub peer: Option<Arc<str>>,
}

impl LogEntry {
    /// Whether all of `hashes` were notified as firing.
    #[must_use]
    pub fn is_firing_subset(&self, hashes: &[u64]) -> bool {
        is_subset(hashes, &self.firing)
    }

    /// Whether all of `hashes` were notified as resolved.
    #[must_use]
    pub fn is_resolved_subset(&self, hashes: &[u64]) -> bool {
        is_subset(hashes, &self.resolved)
    }
}

/// Below this size two lists are compared by scanning; above, through a set.
const SCANNED: usize = 16;

fn is_subset(part: &[u64], whole: &[u64]) -> bool {
    if part.len() <= SCANNED || whole.len() <= SCANNED {
        return part.iter().all(|hash| whole.contains(hash));
    }
    let whole: BTreeSet<u64> = whole.iter().copied().collect();
    part.iter().all(|hash| whole.contains(hash))
}
