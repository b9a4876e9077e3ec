//! Notification log entries: the last notification per group and integration.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Timestamp;

/// What an integration keeps between the notifications of one group, such as the id of a chat
/// thread.
pub type ReceiverData = BTreeMap<String, ReceiverValue>;

/// A value of [`ReceiverData`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ReceiverValue {
    Text(String),
    Integer(i64),
    Float(f64),
}

/// Identifies an integration as `receiver/kind/index`, as in Alertmanager's notification log keys.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IntegrationId {
    pub receiver: Arc<str>,
    /// The integration's kind, such as `webhook`.
    pub kind: Arc<str>,
    /// The zero-based index among the receiver's integrations of this kind.
    pub index: u32,
}

impl IntegrationId {
    /// The name that users see, such as `team/webhook[0]`.
    #[must_use]
    pub fn name(&self) -> String {
        format!("{}/{}", self.receiver, self.short_name())
    }

    /// The name within the receiver, such as `webhook[0]`.
    #[must_use]
    pub fn short_name(&self) -> String {
        format!("{}[{}]", self.kind, self.index)
    }
}

impl fmt::Display for IntegrationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.receiver, self.kind, self.index)
    }
}

/// The key of a notification log entry.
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

/// The sender of the notification that a log entry records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotifiedBy {
    Us,
    /// Another cluster peer, which gossiped the entry.
    Peer,
    /// tocsin 0.1 estimated that an Alertmanager had notified. Its files and peers still carry such
    /// entries; the log ignores them.
    Alertmanager,
    /// Nothing was sent: shadow mode logs what it would have sent. Such entries are not shared.
    Nobody,
}

/// The last notification of a group to an integration.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LogEntry {
    pub timestamp: Timestamp,
    /// Until when the entry is kept.
    pub expires_at: Timestamp,
    /// The hashes of the firing alerts, in notification order.
    pub firing: Arc<[u64]>,
    /// The hashes of the resolved alerts.
    pub resolved: Arc<[u64]>,
    pub receiver_data: Option<Arc<ReceiverData>>,
    pub by: NotifiedBy,
    /// The name of the sending peer, for display. Only tocsin peers set it.
    #[serde(default)]
    pub peer: Option<Arc<str>>,
}
