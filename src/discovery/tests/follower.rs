use std::collections::BTreeMap;

use prometheus::Registry;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout, timeout_at};

use super::{DEADLINE, Metrics, TargetGroup, metrics};
use crate::config::ConfigHash;
use crate::discovery::refresh::{Update, Updates};

/// A running provider, and the groups it has reported.
pub(super) struct Follower {
    pub(super) registry: Registry,
    pub(super) groups: BTreeMap<String, TargetGroup>,
    pub(super) updates: mpsc::Receiver<Update>,
    task: AbortHandle,
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Follower {
    pub(super) fn start<R>(provider: ConfigHash, run: impl FnOnce(Metrics, Updates) -> R) -> Self
    where
        R: Future<Output = ()> + Send + 'static,
    {
        let (metrics, registry) = metrics();
        let (sender, updates) = mpsc::channel(8);
        let task = tokio::spawn(run(metrics, Updates { provider, sender })).abort_handle();
        Self { registry, groups: BTreeMap::new(), updates, task }
    }

    fn take(&mut self, update: Update) {
        for group in update.groups {
            if group.targets.is_empty() {
                self.groups.remove(&group.source);
            } else {
                self.groups.insert(group.source.clone(), group);
            }
        }
    }

    /// Waits for the next update.
    pub(super) async fn next_update(&mut self) {
        let update = timeout(DEADLINE, self.updates.recv()).await.expect("no update").unwrap();
        self.take(update);
    }

    /// Waits until the targets are `addresses`.
    pub(super) async fn expect(&mut self, addresses: &[&str]) {
        let end = Instant::now() + DEADLINE;
        while self.addresses() != addresses {
            match timeout_at(end, self.updates.recv()).await {
                Ok(update) => self.take(update.unwrap()),
                Err(_) => panic!("{:?} instead of {addresses:?}", self.addresses()),
            }
        }
    }

    pub(super) fn addresses(&self) -> Vec<&str> {
        let targets = self.groups.values().flat_map(|group| &group.targets);
        targets.map(|target| target.get("__address__").unwrap()).collect()
    }
}
