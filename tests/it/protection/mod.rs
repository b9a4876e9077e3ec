//! `--prometheus.url` and `tocsin check`.

mod changes;
mod chores;
pub(crate) mod heartbeat;
mod mistakes;
mod modes;
mod recipe;
mod setup;
mod truth;
mod verdicts;

use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;
use tokio::time::Instant;

pub(crate) use self::mistakes::mock_prometheus;
use crate::harness::{
    Alertmanager, DEADLINE, Prometheus, Release, Sink, Tocsin, TocsinBuilder, eventually, free_addr,
};

/// Long enough for a healthy Alertmanager on a busy machine.
const FALLBACK_AFTER: Duration = Duration::from_secs(8);
const MUST_PAGE: &str = "--delivery.must-page=severity=\"critical\"";

/// `Watchdog` always fires. `DiskFull` must page, and fires if `is_firing`.
fn rules(is_firing: bool) -> String {
    format!(
        "groups: [{{name: all, rules: [{{alert: Watchdog, expr: vector(1)}}, \
         {{alert: DiskFull, expr: 'vector({}) > 0', labels: {{severity: critical}}}}]}}]",
        u8::from(is_firing)
    )
}

/// Pages `path` of the sink for critical alerts. It suits both an Alertmanager and the fallback.
pub(crate) fn paging(sink: &Sink, path: &str) -> String {
    format!(
        "route:
  receiver: none
  group_by: [alertname]
  group_wait: 0s
  group_interval: 1s
  routes: [{{matchers: ['severity=\"critical\"'], receiver: pager}}]
receivers: [{{name: none}}, {{name: pager, webhook_configs: [{{url: 'http://{}{path}'}}]}}]
",
        sink.address()
    )
}

/// The flags of the recipe with short timers, except those that `changed` replaces.
pub(crate) fn flags(prometheus: &str, changed: &[&str]) -> Vec<String> {
    let usual = [
        format!("--prometheus.url=http://{prometheus}"),
        MUST_PAGE.to_owned(),
        "--prometheus.poll-interval=500ms".to_owned(),
        "--delivery.confirm-interval=500ms".to_owned(),
        format!("--delivery.fallback-after={}s", FALLBACK_AFTER.as_secs()),
    ];
    let is_kept =
        |flag: &String| changed.iter().all(|it| it.split('=').next() != flag.split('=').next());
    usual.into_iter().filter(is_kept).chain(changed.iter().map(ToString::to_string)).collect()
}

/// A Prometheus with one Alertmanager. Its list of Alertmanagers can be changed.
struct Site {
    sink: Sink,
    alertmanager: Alertmanager,
    prometheus: Prometheus,
    directory: TempDir,
}

impl Site {
    /// `entry` holds further keys of Prometheus's entry in `alertmanagers`.
    async fn start(version: &str, entry: &str) -> Self {
        let sink = Sink::start().await;
        let alertmanager = start_alertmanager(&sink, &[]).await;
        let directory = tempfile::tempdir().expect("a directory");
        write_list(&directory, &[alertmanager.address()]);
        let prometheus = start_prometheus(version, &directory, entry).await;
        Self { sink, alertmanager, prometheus, directory }
    }

    /// With this `alertmanager.yml` and these rules.
    async fn start_with(sink: Sink, release: Release, config: &str, rules: &str) -> Self {
        let listen = format!("--cluster.listen-address={}", free_addr());
        let flags = [listen, "--cluster.settle-timeout=0s".to_owned()];
        let alertmanager = Alertmanager::start_with(release, config, &flags).await;
        let directory = tempfile::tempdir().expect("a directory");
        write_list(&directory, &[alertmanager.address()]);
        let prometheus = start_prometheus("3.", &directory, "").await;
        prometheus.set_rules(rules).await;
        Self { sink, alertmanager, prometheus, directory }
    }

    /// Starts a listed tocsin with this `fallback`. Only `changed` says what pages.
    async fn listed_with(&self, fallback: &str, changed: &[&str]) -> Tocsin {
        let mut flags = flags(&self.prometheus.api().address(), changed);
        flags.retain(|flag| flag != MUST_PAGE);
        let builder = flags.into_iter().fold(TocsinBuilder::new(fallback), TocsinBuilder::flag);
        let tocsin = builder.start().await;
        self.list(&[self.alertmanager.address(), tocsin.address()]);
        tocsin
    }

    fn list(&self, addresses: &[String]) {
        write_list(&self.directory, addresses);
    }

    fn tocsin(&self, changed: &[&str]) -> Tocsin {
        let flags = flags(&self.prometheus.api().address(), changed);
        let builder = TocsinBuilder::new(&paging(&self.sink, "/fallback"));
        flags.into_iter().fold(builder, TocsinBuilder::flag).build()
    }

    /// Starts a tocsin that Prometheus lists.
    async fn listed_tocsin(&self, changed: &[&str]) -> Tocsin {
        let mut tocsin = self.tocsin(changed);
        tocsin.start().await;
        self.list(&[self.alertmanager.address(), tocsin.address()]);
        tocsin
    }
}

pub(crate) async fn start_alertmanager(sink: &Sink, flags: &[String]) -> Alertmanager {
    let mut all = vec!["--cluster.settle-timeout=0s".to_owned()];
    if !flags.iter().any(|flag| flag.starts_with("--cluster.listen-address")) {
        all.push(format!("--cluster.listen-address={}", free_addr()));
    }
    all.extend_from_slice(flags);
    Alertmanager::start_with(Release::Newest, &paging(sink, "/alertmanager"), &all).await
}

async fn start_prometheus(version: &str, directory: &TempDir, entry: &str) -> Prometheus {
    let config = format!(
        "global: {{evaluation_interval: 1s, external_labels: {{site: eu, replica: a}}}}
rule_files: [rules.yml]
alerting:
  alert_relabel_configs: [{{action: labeldrop, regex: replica}}]
  alertmanagers: [{{file_sd_configs: [{{files: ['{}/list.json'], refresh_interval: 1s}}], {entry}}}]
",
        directory.path().display()
    );
    // Alerts are valid for four times the delay, which a busy machine must not exceed.
    let flags = ["--rules.alert.resend-delay=3s".to_owned()];
    Prometheus::start_with(version, &config, &rules(false), &flags).await
}

fn write_list(directory: &TempDir, addresses: &[String]) {
    let partial = directory.path().join("partial");
    std::fs::write(&partial, json!([{ "targets": addresses }]).to_string()).expect("a file");
    std::fs::rename(partial, directory.path().join("list.json")).expect("a rename");
}

/// The alerts that `path` has accepted, in order: `+A` is firing, and `-A` has resolved.
fn notified(sink: &Sink, path: &str) -> Vec<String> {
    let accepted = sink.received().into_iter().filter(|it| it.accepted && it.path == path);
    let alerts = accepted.flat_map(|it| it.body["alerts"].as_array().cloned().expect("alerts"));
    let describe = |alert: serde_json::Value| {
        let sign = if alert["status"] == "firing" { '+' } else { '-' };
        format!("{sign}{}", alert["labels"]["alertname"].as_str().expect("a name"))
    };
    alerts.map(describe).collect()
}

/// As [`notified`], without drills.
pub(crate) fn pages(sink: &Sink, path: &str) -> Vec<String> {
    let mut all = notified(sink, path);
    all.retain(|alert| !alert.ends_with("TocsinTestNotification"));
    all
}

pub(crate) async fn wait_for_pages(sink: &Sink, path: &str, wanted: &[&str]) {
    let what = format!("{wanted:?} at {path}");
    let enough = || async { Some(pages(sink, path)).filter(|all| all.len() >= wanted.len()) };
    assert_eq!(eventually(&what, enough).await, wanted);
}

/// Repeats `tocsin check` until it exits with `code` and prints all of `parts`.
pub(crate) async fn wait_for_check(tocsin: &Tocsin, code: i32, parts: &[&str]) -> String {
    let deadline = Instant::now() + DEADLINE;
    loop {
        let output = tocsin.command(&["check"]).await;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.code() == Some(code) && parts.iter().all(|part| text.contains(part)) {
            assert_eq!(text.starts_with("PROTECTED"), code == 0, "{text}");
            return text;
        }
        assert!(
            Instant::now() < deadline,
            "wanted {code} and {parts:?}:\n{text}\n{}",
            tocsin.log()
        );
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

/// Runs the drill, and waits for PROTECTED.
pub(crate) async fn prove(tocsin: &Tocsin) {
    let output = tocsin.command(&["check", "--drill", "--wait=1m"]).await;
    assert!(output.status.success(), "{}{output:?}", String::from_utf8_lossy(&output.stdout));
}
