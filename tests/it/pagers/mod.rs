//! `--delivery.pagers` beside a real Prometheus and real Alertmanagers, with short timers. The full
//! list of scenarios runs in virtual time in the engine's tests.
//!
//! Alertmanager sends `severity="page"` to PagerDuty, and the rest to a chat.

mod outages;
mod upgrades;

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::harness::{
    Alertmanager, Api, Prometheus, Release, Sink, Tocsin, TocsinBuilder, ago, eventually, free_addr,
};

/// Long enough for a healthy Alertmanager on a busy machine.
const FALLBACK_AFTER: Duration = Duration::from_secs(8);
/// With Alertmanager's `group_interval`, and a second to spare.
const ALERT_DEADLINE: Duration = FALLBACK_AFTER.saturating_add(Duration::from_secs(2));
/// When `RuleEngineSilent` fires, with one poll per second. Longer than any upgrade here.
const SILENT_AFTER: Duration = Duration::from_secs(48);
const NOTHING: [&str; 0] = [];

/// One rule for each name, or `targets` of them for `Target`. Only those in `firing` fire.
fn rules(firing: &[&str], targets: usize) -> String {
    let names = ["Page", "New", "Ended", "Source", "Target", "Warning", "Watchdog"];
    let mut rules = Vec::new();
    for name in names {
        let severity = if name.starts_with('W') { "warning" } else { "page" };
        for number in 0..if name == "Target" { targets } else { 1 } {
            rules.push(json!({
                "alert": name,
                "expr": format!("vector({}) > 0", u8::from(firing.contains(&name))),
                "labels": { "severity": severity, "number": number.to_string() },
            }));
        }
    }
    json!({ "groups": [{ "name": "all", "rules": rules }] }).to_string()
}

struct Site {
    sink: Sink,
    /// The cluster address of the first Alertmanager.
    peer: String,
    alertmanagers: Vec<Alertmanager>,
    prometheus: Prometheus,
    tocsin: Tocsin,
    targets: usize,
    directory: TempDir,
}

impl Site {
    /// Returns when tocsin has read both Alertmanagers. `flags` are added to the recipe's.
    async fn start(targets: usize, flags: &[&str]) -> Self {
        let sink = Sink::start().await;
        let directory = tempfile::tempdir().expect("a directory");
        let config = format!(
            "global: {{evaluation_interval: 1s}}\nrule_files: [rules.yml]\n\
             alerting: {{alertmanagers: [{{file_sd_configs: [{{files: ['{}/list.json'], \
             refresh_interval: 1s}}]}}]}}",
            directory.path().display()
        );
        let delay = ["--rules.alert.resend-delay=5s".to_owned()];
        let prometheus = Prometheus::start_with("3.", &config, &rules(&[], targets), &delay).await;
        let fallback = format!(
            "route: {{receiver: backup, group_by: [alertname], group_wait: 1s, group_interval: 1s}}\n\
             receivers: [{{name: backup, webhook_configs: [{{url: 'http://{}/fallback'}}]}}]",
            sink.address()
        );
        let builder = TocsinBuilder::new(&fallback)
            .flag(format!("--prometheus.url=http://{}", prometheus.api().address()))
            .flag("--delivery.pagers=pagerduty")
            .flag("--prometheus.poll-interval=1s")
            .flag("--delivery.confirm-interval=500ms")
            .flag(format!("--delivery.fallback-after={}s", FALLBACK_AFTER.as_secs()));
        let tocsin = flags.iter().fold(builder, |builder, flag| builder.flag(*flag)).start().await;
        let peer = free_addr().to_string();
        let alertmanagers = Vec::new();
        let mut site = Self { sink, peer, alertmanagers, prometheus, tocsin, targets, directory };
        for address in [site.peer.clone(), free_addr().to_string()] {
            let alertmanager = site.alertmanager(&address).await;
            site.alertmanagers.push(alertmanager);
        }
        site.list().await;
        site
    }

    /// Starts an Alertmanager that joins the first one.
    async fn alertmanager(&self, cluster_address: &str) -> Alertmanager {
        let at = self.sink.address();
        let config = format!(
            "route:
  receiver: chat
  group_by: [alertname]
  group_wait: 1s
  group_interval: 1s
  routes: [{{matchers: [severity=page], receiver: oncall}}]
inhibit_rules:
- {{source_matchers: [alertname=Source], target_matchers: [alertname=Target], equal: [severity]}}
receivers:
- {{name: chat, webhook_configs: [{{url: 'http://{at}/chat'}}]}}
- name: oncall
  pagerduty_configs:
  - {{routing_key: key, url: 'http://{at}/pager', description: '{{{{ .GroupLabels.alertname }}}}'}}
"
        );
        let flags = [
            format!("--cluster.listen-address={cluster_address}"),
            format!("--cluster.peer={}", self.peer),
            "--cluster.settle-timeout=0s".to_owned(),
            "--cluster.peer-timeout=2s".to_owned(),
        ];
        Alertmanager::start_with(Release::Newest, &config, &flags).await
    }

    /// Lists the Alertmanagers and tocsin in Prometheus, and waits until tocsin reads exactly those.
    async fn list(&self) {
        let mut addresses: Vec<_> = self.alertmanagers.iter().map(Alertmanager::address).collect();
        let urls = addresses.iter().map(|address| format!("http://{address}/api/v2/alerts"));
        let wanted: BTreeSet<String> = urls.collect();
        addresses.push(self.tocsin.address());
        let partial = self.directory.path().join("partial");
        std::fs::write(&partial, json!([{ "targets": addresses }]).to_string()).expect("a file");
        std::fs::rename(partial, self.directory.path().join("list.json")).expect("a rename");
        self.wait_for_confirmation("every log is read", |summary| {
            let logs = summary["logs"].as_array().into_iter().flatten();
            let read = logs.filter(|log| log["error"].is_null());
            read.filter_map(|log| log["alertmanager"].as_str()).eq(wanted.iter().map(|url| &**url))
        })
        .await;
    }

    async fn wait_for_confirmation(&self, what: &str, is_wanted: impl Fn(&Value) -> bool) {
        eventually(what, || async {
            let queues = self.tocsin.json("/api/v1/queues").await;
            is_wanted(&queues["data"]["confirmation"]).then_some(())
        })
        .await;
    }

    async fn wait_for_state(&self, state: &str, count: usize) {
        let what = format!("{count} {state}");
        self.wait_for_confirmation(&what, |summary| summary["alerts"][state] == count).await;
    }

    /// Waits for the result of a round that begins more than `delay` from now.
    async fn wait_for_round_after(&self, delay: Duration) {
        let wanted = Timestamp::now() + delay;
        self.wait_for_confirmation("a later round", |summary| {
            let read_at = summary["readAt"].as_str();
            read_at.is_some_and(|at| at.parse::<Timestamp>().expect("a time") > wanted)
        })
        .await;
    }

    async fn fire(&self, names: &[&str]) {
        self.prometheus.set_rules(&rules(names, self.targets)).await;
    }

    /// Returns the ID of the new silence.
    async fn silence(&self, name: &str) -> String {
        let silence = json!({
            "startsAt": ago(0), "endsAt": ago(-3600), "createdBy": "test", "comment": "maintenance",
            "matchers": [{ "name": "alertname", "value": name, "isRegex": false }],
        });
        let request = self.api(0).request(reqwest::Method::POST, "/api/v2/silences");
        let response = request.json(&silence).send().await.expect("a response");
        let created: Value = response.json().await.expect("JSON");
        created["silenceID"].as_str().expect("an ID").to_owned()
    }

    fn api(&self, index: usize) -> Api {
        Api::new(self.alertmanagers[index].port())
    }

    async fn kill_alertmanagers(&mut self) {
        for alertmanager in &mut self.alertmanagers {
            alertmanager.kill().await;
        }
    }

    async fn restart_tocsin(&mut self) {
        self.tocsin.kill().await;
        self.tocsin.start().await;
    }

    /// The alerts that the fallback has paged for, as `Name/number`.
    fn pages(&self) -> Vec<String> {
        let requests = self.sink.received().into_iter().filter(|it| it.path == "/fallback");
        let alerts = requests.flat_map(|it| it.body["alerts"].as_array().cloned().expect("alerts"));
        let names = alerts.filter(|alert| alert["status"] == "firing").map(|alert| {
            let label = |name: &str| alert["labels"][name].as_str().unwrap_or("0").to_owned();
            format!("{}/{}", label("alertname"), label("number"))
        });
        Vec::from_iter(names.collect::<BTreeSet<_>>())
    }

    /// Waits until the fallback has paged for `count` alerts, and for as long as any other could take.
    async fn settled_pages(&self, count: usize) -> Vec<String> {
        let what = format!("{count} fallback pages");
        eventually(&what, || async { (self.pages().len() >= count).then_some(()) }).await;
        self.wait_for_round_after(ALERT_DEADLINE).await;
        self.pages()
    }

    /// The events that PagerDuty has accepted about an alert, without repeats.
    fn events(&self, name: &str) -> Vec<String> {
        let requests = self.sink.received().into_iter().filter(|it| it.accepted);
        let own = requests.filter(|it| it.body["payload"]["summary"] == name);
        let action = |body: &Value| body["event_action"].as_str().expect("an action").to_owned();
        let mut events: Vec<String> = own.map(|it| action(&it.body)).collect();
        events.dedup();
        events
    }
}
