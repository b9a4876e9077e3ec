//! Lets the peers of a cluster agree on the name in their group keys.
//!
//! With different names, each peer would open its own incident. With a fixed name, one cluster
//! would close the incidents of another. So each peer starts with a random name, and takes the
//! oldest that it hears of. A new peer therefore never renames its cluster.
//!
//! A name travels as an entry of the notification log, which Alertmanagers relay too.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::daemon::clock;
use crate::daemon::reload::delivery::DeliverySwitch;
use crate::daemon::storage::fallback_name;
use crate::flags::parsers::parse_fallback_name;
use crate::model::{IntegrationId, LogEntry, LogKey, NotifiedBy};

/// Precedes the name in the entry's group key. A real group key starts with `{`.
const KEY_PREFIX: &str = "tocsin-name:";
const ANNOUNCE_INTERVAL: Duration = Duration::from_hours(1);
const ENTRY_LIFETIME: Duration = Duration::from_hours(3);

/// The oldest name that a peer has announced.
#[derive(Debug, Clone, Default)]
pub(crate) struct OldestName(watch::Sender<Option<Arc<str>>>);

impl OldestName {
    /// Returns true if the log entry announces a name, and so is no notification.
    pub(super) fn receive(&self, key: &LogKey) -> bool {
        let Some(name) = key.group_key.strip_prefix(KEY_PREFIX) else { return false };
        if let Ok(name) = parse_fallback_name(name)
            && self.0.borrow().as_ref().is_none_or(|oldest| name < *oldest)
        {
            self.0.send_replace(Some(name));
        }
        true
    }

    /// Takes over an older name, and announces this peer's. Never returns.
    pub(super) async fn agree(
        self,
        delivery: Arc<DeliverySwitch>,
        storage: PathBuf,
        announce: impl Fn(&LogKey, LogEntry),
    ) {
        let (mut oldest, mut reloads) = (self.0.subscribe(), delivery.subscribe());
        loop {
            let heard = oldest.borrow_and_update().clone();
            if let Some(own) = delivery.name() {
                let older = heard.filter(|heard| *heard < own);
                let (key, entry) = announcement(older.as_ref().unwrap_or(&own));
                announce(&key, entry);
                if let Some(name) = older {
                    tracing::info!(component = "cluster", %name, "Using the cluster's name");
                    delivery.rename(&name);
                    let storage = storage.clone();
                    let store = move || fallback_name::store_cluster_name(&storage, name);
                    drop(tokio::task::spawn_blocking(store).await);
                }
            }

            tokio::select! {
                _ = oldest.changed() => {}
                _ = reloads.changed() => {}
                () = tokio::time::sleep(ANNOUNCE_INTERVAL) => {}
            }
        }
    }
}

fn announcement(name: &str) -> (LogKey, LogEntry) {
    let integration = IntegrationId { receiver: "tocsin".into(), kind: "name".into(), index: 0 };
    let now = clock::now();
    let entry = LogEntry {
        timestamp: now,
        expires_at: now + ENTRY_LIFETIME,
        firing: Arc::default(),
        resolved: Arc::default(),
        receiver_data: None,
        by: NotifiedBy::Us,
        peer: None,
    };
    (LogKey { group_key: format!("{KEY_PREFIX}{name}").into(), integration }, entry)
}
