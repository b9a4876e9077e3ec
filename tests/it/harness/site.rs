//! A deployment of real programs: a Prometheus, a cluster of Alertmanagers and a tocsin. One sink
//! stands in for all of their receivers.

use std::time::Duration;

use tempfile::TempDir;
use tokio::time::Instant;

use super::tocsin::write_targets;
use super::{
    Alertmanager, Api, Prometheus, Release, Reply, Service, Sink, Tocsin, TocsinBuilder,
    cluster_flags, eventually,
};

/// Long enough for a healthy Alertmanager on a busy machine.
pub(crate) const FALLBACK_AFTER: Duration = Duration::from_secs(8);
/// With these fields of its route, the backup is paged at once.
pub(crate) const BACKUP_TIMERS: &str = "group_wait: 0s, group_interval: 1s";

/// The guide's backup, which pages the sink's path `/fallback`. `timers` are fields of its route.
pub(crate) fn backup(sink: &Sink, timers: &str) -> String {
    format!(
        "route: {{receiver: backup, group_by: [alertname], {timers}}}\n\
         receivers: [{{name: backup, webhook_configs: [{{url: 'http://{}/fallback'}}]}}]\n",
        sink.address()
    )
}

/// The flags of a sidecar that polls `prometheus`, with short timers. `changed` adds to them or
/// replaces them.
pub(crate) fn sidecar_flags(prometheus: &str, changed: &[&str]) -> Vec<String> {
    let usual = [
        format!("--prometheus.url=http://{prometheus}"),
        "--prometheus.poll-interval=500ms".to_owned(),
        "--delivery.confirm-interval=500ms".to_owned(),
        format!("--delivery.fallback-after={}s", FALLBACK_AFTER.as_secs()),
    ];
    let is_kept =
        |flag: &String| changed.iter().all(|it| it.split('=').next() != flag.split('=').next());
    usual.into_iter().filter(is_kept).chain(changed.iter().map(ToString::to_string)).collect()
}

/// A test starts the programs that it needs, in any order. Prometheus and tocsin have their
/// addresses before they start, so each can be in the other's config.
pub(crate) struct Site {
    pub(crate) sink: Sink,
    pub(crate) alertmanagers: Vec<Alertmanager>,
    pub(crate) prometheus: Prometheus,
    pub(crate) tocsin: Tocsin,
    /// Holds the file of [`Self::list`].
    directory: TempDir,
}

impl Site {
    /// Only the sink is running.
    pub(crate) async fn new() -> Self {
        Self {
            sink: Sink::start().await,
            alertmanagers: Vec::new(),
            prometheus: Prometheus::new(),
            tocsin: TocsinBuilder::new("").build(),
            directory: tempfile::tempdir().expect("a directory"),
        }
    }

    /// Starts an Alertmanager, which joins the first one. Clustering is on unless a flag disables it.
    pub(crate) async fn add_alertmanager(
        &mut self,
        release: Release,
        config: &str,
        flags: &[&str],
    ) {
        let mut flags = Vec::from_iter(flags.iter().map(ToString::to_string));
        let peer = self.alertmanagers.first().and_then(Alertmanager::cluster_address);
        flags.extend(peer.map(|peer| format!("--cluster.peer={peer}")));
        let alertmanager = Alertmanager::start_with(release, config, &cluster_flags(&flags)).await;
        self.alertmanagers.push(alertmanager);
    }

    pub(crate) async fn kill_alertmanagers(&mut self) {
        for alertmanager in &mut self.alertmanagers {
            alertmanager.kill().await;
        }
    }

    /// Of the Alertmanagers.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.alertmanagers.iter().map(Alertmanager::address).collect()
    }

    /// Of the Alertmanagers.
    pub(crate) fn apis(&self) -> Vec<Api> {
        self.alertmanagers.iter().map(Alertmanager::api).collect()
    }

    pub(crate) fn is_clustered(&self) -> bool {
        self.alertmanagers[0].cluster_address().is_some()
    }

    /// For the messages of failed assertions, where several sites run side by side.
    pub(crate) fn name(&self) -> String {
        let (count, release) = (self.alertmanagers.len(), self.alertmanagers[0].release());
        format!("{count} {release:?} Alertmanager, clustered: {}", self.is_clustered())
    }

    /// Starts tocsin with this config file and exactly these flags.
    pub(crate) async fn start_tocsin(&mut self, config: &str, flags: &[String]) {
        self.tocsin.set_config(config);
        self.tocsin.set_flags(&Vec::from_iter(flags.iter().map(String::as_str)));
        self.tocsin.start().await;
    }

    /// Starts tocsin with the [`sidecar_flags`] for the site's Prometheus.
    pub(crate) async fn start_sidecar(&mut self, backup: &str, changed: &[&str]) {
        let flags = sidecar_flags(&self.prometheus.api().address(), changed);
        self.start_tocsin(backup, &flags).await;
    }

    /// The key of an entry in Prometheus's `alertmanagers` that discovers what [`Self::list`] lists.
    pub(crate) fn discovery(&self) -> String {
        let file = self.directory.path().join("alertmanagers.json");
        format!("file_sd_configs: [{{files: ['{}'], refresh_interval: 1s}}]", file.display())
    }

    pub(crate) fn list(&self, addresses: &[String]) {
        write_targets(self.directory.path(), addresses);
    }

    /// Lists the Alertmanagers and tocsin.
    pub(crate) fn list_all(&self) {
        self.list(&[self.addresses(), vec![self.tocsin.address()]].concat());
    }

    pub(crate) fn set_reply(&self, service: Service, reply: Reply) {
        self.sink.set_reply_at(&service.path(), reply);
    }

    pub(crate) fn requests(&self, service: Service) -> usize {
        let path = service.path();
        self.sink.received().iter().filter(|request| request.path == path).count()
    }

    pub(crate) async fn wait_for_requests(&self, service: Service, count: usize) {
        let what = format!("{count} requests to {service:?}");
        self.wait_until(&what, || self.requests(service) >= count).await;
    }

    /// When the [`backup`] was first paged for an alert.
    pub(crate) fn paged_at(&self, name: &str) -> Option<Instant> {
        let mut pages = self.sink.received().into_iter().filter(|it| it.path == "/fallback");
        pages.find(|page| page.body["commonLabels"]["alertname"] == name).map(|page| page.at)
    }

    pub(crate) async fn wait_for_page(&self, name: &str) {
        self.wait_until(&format!("a page for {name}"), || self.paged_at(name).is_some()).await;
    }

    pub(crate) async fn wait_until(&self, what: &str, condition: impl Fn() -> bool) {
        eventually(&format!("{}: {what}", self.name()), || async {
            // A condition often copies all requests, and many scenarios wait at once.
            tokio::time::sleep(Duration::from_millis(200)).await;
            condition().then_some(())
        })
        .await;
    }
}
