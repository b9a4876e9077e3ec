//! Runs real Prometheus servers and Alertmanagers from the directory that `tests/peers.sh` fills.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::Value;
use tempfile::TempDir;
use tokio::process::{Child, Command};

use super::{Api, Release, eventually, free_addr, free_port, plain_client, program, send_signal};

/// Debian's builds read their templates and web assets from `/usr/share/prometheus`. The package is
/// only unpacked, so its copy is bind-mounted there, in a private mount namespace.
const WITH_SHARE: &str =
    r#"mkdir -p /usr/share/prometheus && mount --bind "$0" /usr/share/prometheus && exec "$@""#;

fn spawn(program: &Path, directory: &Path, arguments: &[String]) -> Child {
    let log = std::fs::OpenOptions::new()
        .create(true)
        .append(true)
        .open(directory.join("log"))
        .expect("a log");
    let package = program.ancestors().nth(3).expect("the package");
    Command::new("unshare")
        .args(["--mount", "sh", "-c", WITH_SHARE])
        .arg(package.join("usr/share/prometheus"))
        .arg(program)
        .args(arguments)
        .current_dir(directory)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log)
        .kill_on_drop(true)
        .spawn()
        .expect("the peer")
}

async fn terminate(child: &mut Option<Child>) {
    if let Some(mut child) = child.take() {
        send_signal(child.id().expect("a running peer"), "TERM");
        child.wait().await.expect("the process exits");
    }
}

pub(crate) const NO_CLUSTERING: &str = "--cluster.listen-address=";

/// Turns clustering on, unless `flags` has a listen address.
pub(crate) fn cluster_flags(flags: &[String]) -> Vec<String> {
    let mut all = vec!["--cluster.settle-timeout=0s".to_owned()];
    if !flags.iter().any(|flag| flag.starts_with("--cluster.listen-address")) {
        all.push(format!("--cluster.listen-address={}", free_addr()));
    }
    all.extend_from_slice(flags);
    all
}

/// A real Alertmanager process.
#[derive(Debug)]
pub(crate) struct Alertmanager {
    release: Release,
    directory: TempDir,
    port: u16,
    flags: Vec<String>,
    child: Option<Child>,
}

impl Alertmanager {
    /// Starts it without clustering.
    pub(crate) async fn start(release: Release, alertmanager_yml: &str) -> Self {
        Self::start_with(release, alertmanager_yml, &[NO_CLUSTERING.to_owned()]).await
    }

    /// Like [`Self::start`], with custom flags. Clustering is on unless a flag disables it.
    pub(crate) async fn start_with(
        release: Release,
        alertmanager_yml: &str,
        flags: &[String],
    ) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::write(directory.path().join("alertmanager.yml"), alertmanager_yml)
            .expect("the config file");
        let mut alertmanager =
            Self { release, directory, port: free_port(), flags: flags.to_vec(), child: None };
        alertmanager.start_again().await;
        alertmanager
    }

    /// Restarts it on the same data after [`Self::kill`] or [`Self::stop`].
    pub(crate) async fn start_again(&mut self) {
        let mut arguments = vec![
            "--config.file=alertmanager.yml".to_owned(),
            "--storage.path=data".to_owned(),
            format!("--web.listen-address=127.0.0.1:{}", self.port),
        ];
        arguments.extend_from_slice(&self.flags);
        self.child = Some(spawn(&self.release.server(), self.directory.path(), &arguments));
        let prefix = self.flags.iter().find_map(|flag| flag.strip_prefix("--web.route-prefix="));
        let ready = format!("{}/-/ready", prefix.unwrap_or_default());
        eventually("the Alertmanager is ready", || async { self.get(&ready).await }).await;
    }

    /// Gives it another address from its next startup on.
    pub(crate) fn change_port(&mut self) {
        self.port = free_port();
    }

    /// Replaces the config file without reloading it.
    pub(crate) fn set_config(&self, alertmanager_yml: &str) {
        std::fs::write(self.directory.path().join("alertmanager.yml"), alertmanager_yml)
            .expect("the config file");
    }

    /// `kill -9`
    pub(crate) async fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().await.expect("a process to kill");
        }
    }

    /// Stops it with SIGTERM, which makes it write its notification log.
    pub(crate) async fn stop(&mut self) {
        terminate(&mut self.child).await;
    }

    /// `127.0.0.1:PORT`
    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    pub(crate) fn api(&self) -> Api {
        Api::new(self.port)
    }

    pub(super) fn release(&self) -> Release {
        self.release
    }

    /// The value of `--cluster.listen-address`, or `None` if clustering is off.
    pub(crate) fn cluster_address(&self) -> Option<&str> {
        let mut flags = self.flags.iter();
        let address = flags.find_map(|flag| flag.strip_prefix("--cluster.listen-address="));
        address.filter(|address| !address.is_empty())
    }

    /// The process ID.
    pub(crate) fn id(&self) -> u32 {
        self.child.as_ref().and_then(Child::id).expect("a running Alertmanager")
    }

    /// The directory with `alertmanager.yml`, `data` and `log`.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    async fn get(&self, path: &str) -> Option<String> {
        let client = plain_client().build().expect("a client");
        let response = client.get(format!("http://{}{path}", self.address())).send().await.ok()?;
        response.error_for_status().ok()?.text().await.ok()
    }

    /// See [`Api::metric`].
    pub(crate) async fn metric(&self, name: &str, labels: &[&str]) -> Option<f64> {
        self.api().metric(name, labels).await
    }

    /// The response to `GET /api/v2/alerts`, or an empty list if the request fails.
    pub(crate) async fn alerts(&self) -> Vec<Value> {
        let text = self.get("/api/v2/alerts").await.unwrap_or_default();
        serde_json::from_str(&text).unwrap_or_default()
    }
}

/// A real Prometheus process.
#[derive(Debug)]
pub(crate) struct Prometheus {
    program: PathBuf,
    directory: TempDir,
    api: Api,
    flags: Vec<String>,
    child: Option<Child>,
}

impl Prometheus {
    /// Starts the newest release whose version begins with `version`.
    pub(crate) async fn start(version: &str, prometheus_yml: &str, rules_yml: &str) -> Self {
        Self::start_with(
            version,
            prometheus_yml,
            rules_yml,
            &["--rules.alert.resend-delay=1s".to_owned()],
        )
        .await
    }

    /// Like [`Self::start`], with these flags instead of the short resend delay.
    pub(crate) async fn start_with(
        version: &str,
        prometheus_yml: &str,
        rules_yml: &str,
        flags: &[String],
    ) -> Self {
        let mut prometheus = Self::new();
        prometheus.launch(version, prometheus_yml, rules_yml, flags).await;
        prometheus
    }

    /// Reserves a port and a directory for [`Self::launch`].
    pub(super) fn new() -> Self {
        Self {
            program: PathBuf::new(),
            directory: tempfile::tempdir().expect("a directory"),
            api: Api::new(free_port()),
            flags: Vec::new(),
            child: None,
        }
    }

    /// Like [`Self::start_with`], for the Prometheus of a [`super::Site`].
    pub(crate) async fn launch(
        &mut self,
        version: &str,
        prometheus_yml: &str,
        rules_yml: &str,
        flags: &[impl ToString],
    ) {
        self.program = program("prometheus", version, "prometheus");
        self.flags = flags.iter().map(ToString::to_string).collect();
        self.write_config(prometheus_yml);
        self.write_rules(rules_yml);
        self.start_again().await;
    }

    /// Restarts it on the same data after [`Self::kill`].
    pub(crate) async fn start_again(&mut self) {
        let mut arguments = vec![
            "--config.file=prometheus.yml".to_owned(),
            "--storage.tsdb.path=data".to_owned(),
            "--web.enable-lifecycle".to_owned(),
            format!("--web.listen-address={}", self.api.address()),
        ];
        arguments.extend_from_slice(&self.flags);
        self.child = Some(spawn(&self.program, self.directory.path(), &arguments));
        eventually("Prometheus is ready", || async {
            let response = self.api.request(reqwest::Method::GET, "/-/ready").send().await.ok()?;
            response.status().is_success().then_some(())
        })
        .await;
    }

    /// `kill -9`
    pub(crate) async fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().await.expect("a process to kill");
        }
    }

    /// Replaces the rule file without reloading it.
    pub(crate) fn write_rules(&self, rules_yml: &str) {
        std::fs::write(self.directory.path().join("rules.yml"), rules_yml).expect("the rule file");
    }

    /// Replaces the rule file and reloads it.
    pub(crate) async fn set_rules(&self, rules_yml: &str) {
        self.write_rules(rules_yml);
        let (status, text) = self.api.reload().await;
        assert_eq!(status, 200, "{text}");
    }

    /// Replaces the config file without reloading it.
    pub(crate) fn write_config(&self, prometheus_yml: &str) {
        std::fs::write(self.directory.path().join("prometheus.yml"), prometheus_yml)
            .expect("the config file");
    }

    /// Replaces the config file and reloads it.
    pub(crate) async fn set_config(&self, prometheus_yml: &str) {
        self.write_config(prometheus_yml);
        let (status, text) = self.api.reload().await;
        assert_eq!(status, 200, "{text}");
    }

    /// The process ID.
    pub(crate) fn id(&self) -> u32 {
        self.child.as_ref().and_then(Child::id).expect("a running Prometheus")
    }

    pub(crate) fn api(&self) -> &Api {
        &self.api
    }

    /// See [`Api::metric`].
    pub(crate) async fn metric(&self, name: &str, labels: &[&str]) -> Option<f64> {
        self.api.metric(name, labels).await
    }
}
