//! `--delivery.confirm` against real Alertmanagers. The full list of scenarios runs in virtual time
//! in the engine's tests.
//!
//! To show that an alert pages no one, a test waits for a read that began after its deadline.

mod counters;
mod failing_pagers;
mod long_cost;
mod long_default_timers;
mod long_failing_pagers;
mod long_late_retry;
mod long_pauses;
mod long_polling_cost;
mod long_shared_counters;
mod lost_pages;
mod ports;
mod reading;
mod services;
mod shared_counters;
mod status;
mod unknown;
mod verdicts;
mod views;

use std::time::Duration;

use serde_json::json;

use crate::harness::{
    Alertmanager, Api, DEADLINE, FALLBACK_AFTER, Release, Reply, Sink, Tocsin, TocsinBuilder, ago,
    cluster_flags, eventually, notified, wait_for_round_after,
};

/// With the `group_interval` of [`Receivers::alertmanager_yml`].
const ALERT_DEADLINE: Duration = FALLBACK_AFTER.saturating_add(Duration::from_secs(1));

/// The webhooks of the Alertmanagers and of the backup.
struct Receivers(Sink);

impl Receivers {
    async fn start() -> Self {
        let sink = Sink::start().await;
        sink.set_reply_at("/broken", Reply::Status(404));
        sink.set_reply_at("/dead", Reply::Status(404));
        Self(sink)
    }

    fn repair(&self) {
        self.0.set_reply_at("/broken", Reply::Ok);
    }

    /// An alert's name says what happens to it. Any other alert is delivered.
    fn alertmanager_yml(&self) -> String {
        let at = self.0.address();
        format!(
            "route:
  receiver: works
  group_by: [alertname]
  group_wait: 0s
  group_interval: 1s
  routes:
  - {{matchers: ['alertname=\"Broken\"'], receiver: broken}}
  - {{match: {{alertname: HalfBroken}}, receiver: half, group_by: []}}
  - {{match_re: {{alertname: Discarded, team: ''}}, receiver: nobody}}
  - {{matchers: ['alertname=~\"Silenced|Inhibited.*\"'], receiver: dead}}
  - {{matchers: ['alertname=\"OffHours\"'], receiver: dead, mute_time_intervals: [always]}}
inhibit_rules:
- {{source_matchers: ['alertname=\"Delivered\"'], target_matchers: ['alertname=~\"Inhibited.*\"']}}
time_intervals:
- {{name: always, time_intervals: [{{times: [{{start_time: '00:00', end_time: '24:00'}}]}}]}}
receivers:
- {{name: works, webhook_configs: [{{url: 'http://{at}/works'}}]}}
- {{name: broken, webhook_configs: [{{url: 'http://{at}/broken'}}]}}
- {{name: dead, webhook_configs: [{{url: 'http://{at}/dead'}}]}}
- {{name: nobody}}
- name: half
  webhook_configs: [{{url: 'http://{at}/half'}}]
  slack_configs: [{{api_url: 'http://{at}/dead', channel: ops}}]
"
        )
    }

    /// A clustered Alertmanager that notifies these receivers.
    async fn alertmanager(&self, release: Release, flags: &[String]) -> Alertmanager {
        Alertmanager::start_with(release, &self.alertmanager_yml(), &cluster_flags(flags)).await
    }

    /// A sidecar with a backup and `--delivery.confirm`.
    fn backup(&self, alertmanagers: &[String]) -> TocsinBuilder {
        let config = format!(
            "route: {{receiver: oncall, group_by: [alertname], group_wait: 0s, group_interval: 1s}}\n\
             receivers: [{{name: oncall, webhook_configs: [{{url: 'http://{}/fallback'}}]}}]\n",
            self.0.address()
        );
        sidecar(alertmanagers)
            .file("alertmanager.yml", config)
            .flag("--config.file=alertmanager.yml")
    }

    fn notified(&self, path: &str) -> Vec<String> {
        sorted_alerts(&self.0, path)
    }

    async fn wait_for_backup(&self, wanted: &[&str]) {
        wait_for_backup(&self.0, wanted).await;
    }
}

/// As [`notified`], sorted.
fn sorted_alerts(sink: &Sink, path: &str) -> Vec<String> {
    let mut alerts = notified(sink, path);
    alerts.sort();
    alerts
}

/// Waits for as many backup notifications as `wanted` has, and compares them.
async fn wait_for_backup(sink: &Sink, wanted: &[&str]) {
    let enough =
        || async { Some(sorted_alerts(sink, "/fallback")).filter(|all| all.len() >= wanted.len()) };
    assert_eq!(eventually(&format!("{wanted:?} from the fallback"), enough).await, wanted);
}

fn sidecar(alertmanagers: &[String]) -> TocsinBuilder {
    TocsinBuilder::forwarding_to(alertmanagers)
        .flag("--delivery.confirm")
        .flag("--delivery.confirm-interval=500ms")
        .flag(format!("--delivery.fallback-after={}s", FALLBACK_AFTER.as_secs()))
}

async fn push(to: &Api, names: &[&str], ends_at: &str) {
    let alert = |name: &&str| json!({ "labels": { "alertname": name }, "startsAt": "2026-01-01T00:00:00Z", "endsAt": ends_at });
    assert_eq!(to.push(&names.iter().map(alert).collect()).await, Ok(200));
}

async fn fire(to: &Api, names: &[&str]) {
    push(to, names, &ago(-3600)).await;
}

async fn resolve(to: &Api, names: &[&str]) {
    push(to, names, &ago(0)).await;
}

async fn readiness(tocsin: &Tocsin) -> String {
    tocsin.get("/-/ready?verbose").await.expect("a response")
}

/// Waits for a line of `/-/ready?verbose` that contains all of `parts`.
async fn wait_for_readiness(tocsin: &Tocsin, parts: &[&str]) {
    let deadline = tokio::time::Instant::now() + DEADLINE;
    loop {
        let text = readiness(tocsin).await;
        if text.lines().any(|line| parts.iter().all(|part| line.contains(part))) {
            return;
        }
        assert!(tokio::time::Instant::now() < deadline, "no line with {parts:?} in:\n{text}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Waits for a round that begins more than `delay` from now, and reads each Alertmanager's log or
/// counters.
async fn wait_for_read_after(tocsin: &Tocsin, delay: Duration) {
    wait_for_round_after(tocsin, delay, |log| log["error"].is_null() || log["byCounters"] == true)
        .await;
}
