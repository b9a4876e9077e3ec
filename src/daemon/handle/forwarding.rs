//! The state of the Alertmanagers and their queues.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use super::Handle;
use crate::daemon::backup::alertmanagers::UpstreamStatus;
use crate::daemon::clock;
use crate::daemon::telemetry::queues::{ClusterMembers, JournalView, Queues};
use crate::discovery::Failure;
use crate::engine::{DeliveryActivity, PendingChange};
use crate::forward::QueueView;
use crate::model::{LabelSet, Silence};

/// How many dropped targets are listed. A Kubernetes cluster can have thousands.
const MAX_DROPPED: usize = 20;

/// Alertmanager's default.
const DEFAULT_RESOLVE_TIMEOUT: Duration = Duration::from_secs(300);

impl Handle {
    /// How long an alert without `endsAt` fires. A shorter time than the Alertmanagers' would send
    /// the backup a false resolve.
    #[must_use]
    pub fn resolve_timeout(&self) -> Duration {
        let own = self.intake_rules().borrow().resolve_timeout;
        own.or_else(|| self.manager.alertmanagers().resolve_timeout)
            .unwrap_or(DEFAULT_RESOLVE_TIMEOUT)
    }

    /// The chain of tocsin IDs, starting with this one, that leads to something that notifies.
    /// `asking` is the tocsin that sends alerts here. If two backups forward to each other, only
    /// the one with the lower ID claims to notify.
    #[must_use]
    pub fn notifying_path(&self, asking: &str) -> Option<String> {
        let notifies = match self.engine.notifying() {
            DeliveryActivity::Always => true,
            DeliveryActivity::Backup => *self.id < *asking || !self.manager.forwards_to(asking),
            DeliveryActivity::Inactive => false,
        };
        if notifies { Some(self.id.to_string()) } else { self.manager.path_to_notifier(asking) }
    }

    /// The push URLs of the active and the dropped Alertmanagers.
    #[must_use]
    pub fn alertmanagers(&self) -> (Vec<String>, Vec<String>) {
        let found = self.manager.alertmanagers();
        let list = |urls: &[Arc<str>]| urls.iter().map(ToString::to_string).collect();
        (list(&found.active), list(&found.dropped))
    }

    /// Returns true if discovery lists the Alertmanager with this push URL.
    pub(crate) fn is_discovered(&self, url: &str) -> bool {
        self.engine.active().borrow().iter().any(|to| *to.url == *url)
    }

    /// Asks the Alertmanagers with these push URLs what mutes an alert. Leaves out those that do
    /// not respond quickly.
    pub async fn upstream_statuses(
        &self,
        urls: &[Arc<str>],
        labels: &LabelSet,
    ) -> Vec<UpstreamStatus> {
        self.upstream.statuses(urls, labels).await
    }

    /// The silences of the Alertmanagers with these push URLs.
    pub async fn alertmanager_silences(&self, urls: &[Arc<str>]) -> Vec<(Arc<str>, Vec<Silence>)> {
        self.upstream.all_silences(urls).await
    }

    /// Returns true if Alertmanagers are configured but none is discovered.
    #[must_use]
    pub fn lacks_alertmanagers(&self) -> bool {
        self.reloader.status().reload.forwards && self.manager.alertmanagers().active.is_empty()
    }

    /// The relabeling rules that leave an entry without Alertmanagers.
    #[must_use]
    pub fn targets_dropped_by(&self) -> Vec<String> {
        self.manager.alertmanagers().dropped_by.iter().map(ToString::to_string).collect()
    }

    /// The sources of discovery that fail, and the targets that are not addresses.
    pub(crate) fn discovery_errors(&self) -> Vec<Failure> {
        let mut errors = self.discovery_failures.current();
        errors.extend(self.manager.alertmanagers().errors.iter().cloned());
        errors
    }

    /// The push URLs of the Alertmanagers whose requests currently fail.
    pub async fn failing_alertmanagers(&self) -> Vec<String> {
        let queues = self.manager.queues().await.into_iter();
        queues.filter(|queue| queue.failing).map(|queue| queue.alertmanager).collect()
    }

    /// The push URL of one Alertmanager per entry, and of a working one if there is any. The
    /// replicas of an entry share their silences.
    /// Each comes with the content of an `--http.config.file`, if it needs one.
    pub(crate) async fn one_alertmanager_per_entry(&self) -> Vec<(Arc<str>, Option<String>)> {
        let failing = self.failing_alertmanagers().await;
        let mut all = self.engine.active().borrow().clone();
        all.sort_by_key(|to| (to.set, failing.iter().any(|url| **url == *to.url)));
        all.dedup_by_key(|to| to.set);

        let config = Arc::clone(&self.prepared.borrow().config);
        let entries = || config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
        let login =
            |set| entries().find(|it| *it.hash().as_bytes() == set)?.http_client.login_file();
        all.into_iter().map(|to| (to.url, login(to.set))).collect()
    }

    /// The error of each Alertmanager whose last request failed, by push URL.
    pub async fn last_push_errors(&self) -> HashMap<String, String> {
        let errors = self.manager.queues().await.into_iter().filter_map(|queue| {
            let response = queue.last_response.filter(|response| !response.delivered)?;
            Some((queue.alertmanager, response.error))
        });
        errors.collect()
    }

    /// The data of `GET /api/v1/queues`.
    pub(crate) async fn queues(&self) -> Queues {
        let (queues, view) = tokio::join!(self.manager.queues(), self.engine.forwarding());
        let view = view.unwrap_or_default();

        // When an entry loses its last Alertmanager, the changes stay pending for the next one.
        let is_discovered = |url: &str| queues.iter().any(|queue| queue.alertmanager == url);
        let waiting = view.balances.iter().filter(|(to, _)| !is_discovered(&to.url));
        let undiscovered = waiting.map(|(_, balance)| balance.pending).sum();

        let complete = |queue: &QueueView| {
            let entry = queue.shares_url(&queues).then(|| self.entry_position(queue.set));
            view.complete(queue.clone(), entry.flatten())
        };
        let status = self.reloader.status();
        let found = self.manager.alertmanagers();
        let dropped = &found.dropped;
        Queues {
            alertmanagers: queues.iter().map(complete).collect(),
            confirmation: self.confirmation().map(|summary| summary.view()),
            discovery_errors: self.discovery_errors(),
            dropped_targets: dropped.iter().take(MAX_DROPPED).map(ToString::to_string).collect(),
            dropped_target_count: dropped.len(),
            dropped_target_rules: found.dropping_rules.iter().map(ToString::to_string).collect(),
            targets_dropped_by: self.targets_dropped_by(),
            held_entries: self.prepared.borrow().config.tenant_errors().collect(),
            undiscovered,
            forwards: status.reload.forwards,
            shadow: self.prepared.borrow().is_shadow(),
            reload_error: status.error().map(ToString::to_string),
            started: self.started.to_rfc3339_millis(),
            missed: view.missed,
            receivers: view.receivers(),
            journal: JournalView {
                durable: self.is_durable(),
                bytes: self.journal.stats().disk_bytes,
            },
            cluster: self.cluster().map(|cluster| ClusterMembers {
                status: cluster.status.as_str(),
                members: cluster.members.iter().map(|(name, _)| name.to_string()).collect(),
            }),
        }
    }

    /// Where the entry of `alerting.alertmanagers` with this hash is written.
    fn entry_position(&self, set: [u8; 16]) -> Option<String> {
        let file = self.prepared.borrow().config.prometheus.clone()?;
        let entry = file.alerting.alertmanagers.iter().find(|it| *it.hash().as_bytes() == set)?;
        Some(entry.position.to_string())
    }

    /// Up to `limit` of the changes that wait for an Alertmanager.
    pub(crate) async fn pending_changes(&self, limit: usize) -> Vec<PendingChange> {
        self.engine
            .read(move |state| state.engine.pending_changes(clock::now(), limit))
            .await
            .unwrap_or_default()
    }

    /// The labels of the alerts that an Alertmanager has permanently rejected.
    pub async fn rejected(&self) -> Vec<LabelSet> {
        let view = self.engine.forwarding().await.unwrap_or_default();
        view.rejected.into_iter().map(|(alert, _)| alert.labels).collect()
    }

    /// Resends the current state of these rejected alerts. Returns how many were queued, or `None`
    /// during shutdown.
    pub async fn retry_rejected(&self, wanted: Vec<LabelSet>) -> Option<usize> {
        self.engine.retry_rejected(wanted).await
    }
}
