//! `nflogpb`: entries of the notification log.

use std::collections::BTreeMap;

use super::wire::WireTime;

/// Identifies one integration of one receiver.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Message)]
pub struct Receiver {
    #[prost(string, tag = "1")]
    pub group_name: String,
    /// The kind of the integration, such as `webhook`.
    #[prost(string, tag = "2")]
    pub integration: String,
    /// The index among the receiver's integrations of this kind.
    #[prost(uint32, tag = "3")]
    pub idx: u32,
}

/// The last notification of a group to an integration.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Entry {
    #[prost(bytes = "vec", tag = "1")]
    pub group_key: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    pub receiver: Option<Receiver>,
    /// Written by versions before 0.5 only.
    #[prost(bytes = "vec", tag = "3")]
    pub group_hash: Vec<u8>,
    /// Written by versions before 0.5 only.
    #[prost(bool, tag = "4")]
    pub resolved: bool,
    #[prost(message, optional, tag = "5")]
    pub timestamp: Option<WireTime>,
    /// The hashes of the alerts notified as firing.
    #[prost(uint64, repeated, tag = "6")]
    pub firing_alerts: Vec<u64>,
    /// The hashes of the alerts notified as resolved.
    #[prost(uint64, repeated, tag = "7")]
    pub resolved_alerts: Vec<u64>,
    /// What the integration keeps between notifications (0.31 and later).
    #[prost(btree_map = "string, message", tag = "8")]
    pub receiver_data: BTreeMap<String, ReceiverDataValue>,
    /// The hashes among the firing and resolved ones that were muted, and so not notified (0.35 and
    /// later, with the feature `muted-alerts-in-nflog`).
    #[prost(uint64, repeated, tag = "9")]
    pub muted_alerts: Vec<u64>,
    /// A tocsin extension that Alertmanager ignores: the peer that sent the notification.
    #[prost(string, tag = "1000")]
    pub peer: String,
}

/// An entry with its retention deadline.
#[derive(Clone, PartialEq, prost::Message)]
pub struct MeshEntry {
    #[prost(message, optional, tag = "1")]
    pub entry: Option<Entry>,
    #[prost(message, optional, tag = "2")]
    pub expires_at: Option<WireTime>,
}

/// A value that an integration keeps, such as the thread of a Slack message.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ReceiverDataValue {
    #[prost(oneof = "DataValue", tags = "1, 2, 3")]
    pub value: Option<DataValue>,
}

/// The kinds of a [`ReceiverDataValue`].
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum DataValue {
    #[prost(string, tag = "1")]
    Text(String),
    #[prost(int64, tag = "2")]
    Integer(i64),
    #[prost(double, tag = "3")]
    Float(f64),
}

impl Entry {
    /// The entry's key in the log, unique per group, receiver and integration. `None` if the
    /// receiver is missing.
    #[must_use]
    pub fn log_key(&self) -> Option<Vec<u8>> {
        let Receiver { group_name, integration, idx } = self.receiver.as_ref()?;
        let mut key = self.group_key.clone();
        key.extend_from_slice(format!(":{group_name}/{integration}/{idx}").as_bytes());
        Some(key)
    }
}
