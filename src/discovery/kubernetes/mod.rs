//! `kubernetes_sd_configs`: lists objects once, then watches them.
//!
//! Each namespace is watched separately, so a forbidden one does not affect the others.
//! [`Watcher`]s report changes, and [`Cluster`] builds targets from them.

mod access;
mod cluster;
mod collection;
mod endpoints;
mod http_config;
mod ingress;
mod kubeconfig;
mod labels;
#[cfg(test)]
pub(super) mod mock;
mod node;
mod object;
mod pod;
mod service;
mod watch;

use tokio::sync::mpsc;
use tokio::task::JoinSet;

use self::access::Access;
pub(super) use self::access::ServiceAccount;
use self::cluster::{Change, Cluster};
use self::collection::{Collection, Kind};
use self::watch::Watcher;
use super::metrics::Metrics;
use super::refresh::Updates;
use crate::config::KubernetesSdConfig;
use crate::net::NetError;

/// Changes buffered per namespace. When the buffer is full, the watchers stop reading.
const CHANGE_CAPACITY: usize = 256;

/// Discovers targets in a Kubernetes cluster.
#[derive(Debug)]
pub(super) struct KubernetesDiscovery {
    config: KubernetesSdConfig,
    access: Access,
    namespaces: Vec<Option<String>>,
    metrics: Metrics,
}

impl KubernetesDiscovery {
    pub(super) fn new(
        config: &KubernetesSdConfig,
        account: &ServiceAccount,
        metrics: Metrics,
    ) -> Result<Self, NetError> {
        let access = Access::new(config, account)?;
        let namespaces = access::namespaces(config, account)?;
        Ok(Self { config: config.clone(), access, namespaces, metrics })
    }

    pub(super) async fn run(self, updates: Updates) {
        // Dropping the set aborts its tasks.
        let mut tasks = JoinSet::new();
        for namespace in &self.namespaces {
            let collections =
                Collection::all(&self.config, &self.access.server, namespace.as_deref());
            let kinds: Vec<Kind> = collections.iter().map(|collection| collection.kind).collect();
            let (sender, changes) = mpsc::channel(CHANGE_CAPACITY);
            for collection in collections {
                let watcher = Watcher {
                    access: self.access.clone(),
                    collection,
                    changes: sender.clone(),
                    metrics: self.metrics.clone(),
                };
                tasks.spawn(watcher.run());
            }
            let cluster = Cluster::new(&kinds, self.config.attach_metadata);
            tasks.spawn(follow(cluster, changes, self.metrics.clone(), updates.clone()));
        }
        while tasks.join_next().await.is_some() {}
    }
}

/// Applies changes to `cluster` and sends the groups that changed.
async fn follow(
    mut cluster: Cluster,
    mut changes: mpsc::Receiver<(Kind, Change)>,
    metrics: Metrics,
    updates: Updates,
) {
    let apply = |cluster: &mut Cluster, (kind, change): (Kind, Change)| {
        cluster.apply(kind, change, |event| {
            metrics.kubernetes_events.with_label_values(&[kind.name(), event]).inc();
        });
    };
    while let Some(first) = changes.recv().await {
        apply(&mut cluster, first);
        // Batch the waiting changes into one update.
        while let Ok(next) = changes.try_recv() {
            apply(&mut cluster, next);
        }
        let groups = cluster.update();
        if !groups.is_empty() {
            updates.send(groups).await;
        }
    }
}
