//! `--delivery.pagers` beside a real Prometheus and real Alertmanagers, with short timers. The full
//! list of scenarios runs in virtual time in the engine's tests.
//!
//! Alertmanager sends `severity="page"` to PagerDuty, and the rest to a chat.

mod outages;
mod upgrades;

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{
    FALLBACK_AFTER, Received, Release, Site, backup, eventually, wait_for_round_after,
};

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
                "expr": format!("vector(time()) * {} > 0", u8::from(firing.contains(&name))),
                "labels": { "severity": severity, "number": number.to_string() },
            }));
        }
    }
    json!({ "groups": [{ "name": "all", "rules": rules }] }).to_string()
}

/// Returns when tocsin has read both Alertmanagers. `flags` are added to the recipe's.
async fn start(flags: &[&str]) -> Site {
    let mut site = Site::new().await;
    let config = format!(
        "global: {{evaluation_interval: 1s}}\nrule_files: [rules.yml]\n\
         alerting: {{alertmanagers: [{{{}}}]}}",
        site.discovery()
    );
    site.prometheus.launch("3.", &config, &rules(&[], 0), &["--rules.alert.resend-delay=5s"]).await;
    let backup = backup(&site.sink, "group_wait: 1s, group_interval: 1s");
    let usual = ["--delivery.pagers=pagerduty", "--prometheus.poll-interval=1s"];
    site.start_sidecar(&backup, &[&usual, flags].concat()).await;
    add_two_alertmanagers(&mut site).await;
    list(&site).await;
    site
}

async fn add_two_alertmanagers(site: &mut Site) {
    let at = site.sink.address();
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
    for _ in 0..2 {
        site.add_alertmanager(Release::Newest, &config, &["--cluster.peer-timeout=2s"]).await;
    }
}

/// Lists the Alertmanagers and tocsin in Prometheus, and waits until tocsin reads exactly those.
async fn list(site: &Site) {
    let url = |address| format!("http://{address}/api/v2/alerts");
    let wanted: BTreeSet<String> = site.addresses().into_iter().map(url).collect();
    site.list_all();
    wait_for_confirmation(site, "every log is read", |summary| {
        let logs = summary["logs"].as_array().into_iter().flatten();
        let read = logs.filter(|log| log["error"].is_null());
        read.filter_map(|log| log["alertmanager"].as_str()).eq(wanted.iter().map(|url| &**url))
    })
    .await;
}

async fn wait_for_confirmation(site: &Site, what: &str, is_wanted: impl Fn(&Value) -> bool) {
    eventually(what, || async {
        let queues = site.tocsin.json("/api/v1/queues").await;
        is_wanted(&queues["data"]["confirmation"]).then_some(())
    })
    .await;
}

async fn wait_for_state(site: &Site, state: &str, count: usize) {
    let what = format!("{count} {state}");
    wait_for_confirmation(site, &what, |summary| summary["alerts"][state] == count).await;
}

/// Waits for a round that begins more than `delay` from now, whatever its result.
async fn wait_for_round(site: &Site, delay: Duration) {
    wait_for_round_after(&site.tocsin, delay, |_| true).await;
}

/// The alerts that the backup has paged for, as `Name/number`.
fn pages(site: &Site) -> Vec<String> {
    let requests = site.sink.received();
    let alerts = requests.iter().filter(|it| it.path == "/fallback").flat_map(Received::alerts);
    let names = alerts.filter(|alert| alert["status"] == "firing").map(|alert| {
        let label = |name: &str| alert["labels"][name].as_str().unwrap_or("0").to_owned();
        format!("{}/{}", label("alertname"), label("number"))
    });
    Vec::from_iter(names.collect::<BTreeSet<_>>())
}

/// Waits until the backup has paged for `count` alerts, and for as long as any other could take.
async fn settled_pages(site: &Site, count: usize) -> Vec<String> {
    site.wait_until(&format!("{count} fallback pages"), || pages(site).len() >= count).await;
    wait_for_round(site, ALERT_DEADLINE).await;
    pages(site)
}

/// The events that PagerDuty has accepted about an alert, without repeats.
fn events(site: &Site, name: &str) -> Vec<String> {
    let requests = site.sink.deliveries().into_iter();
    let own = requests.filter(|it| it.body["payload"]["summary"] == name);
    let action = |body: &Value| body["event_action"].as_str().expect("an action").to_owned();
    let mut events: Vec<String> = own.map(|it| action(&it.body)).collect();
    events.dedup();
    events
}
