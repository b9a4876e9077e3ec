//! What tocsin reads from `--prometheus.url`, and when it pages for Prometheus itself.

mod grace;
mod mocked;
mod outages;
mod setups;

use std::time::Duration;

use serde_json::Value;

use crate::backup::protection::{flags, paging, start_alertmanager};
use crate::harness::{Site, eventually, pages};

/// With this, `RuleEngineSilent` takes 12s. So does the timeout rule, as alerts are valid for 4s.
const POLL_INTERVAL: &str = "--prometheus.poll-interval=250ms";
const RESEND_DELAY: &str = "--rules.alert.resend-delay=1s";
const SILENT_AFTER: Duration = Duration::from_secs(12);

/// It would page, and never fires.
const IDLE: &str = "{alert: Idle, expr: 'vector(1) > 2', labels: {severity: critical}}";
/// It always fires, and pages no one.
const NOISY: &str = "{alert: Noisy, expr: vector(1), labels: {severity: info}}";
const DISK_FULL: &str = "{alert: DiskFull, expr: vector(1), labels: {severity: critical}}";

fn rules(rules: &[&str]) -> String {
    format!("groups: [{{name: all, rules: [{}]}}]", rules.join(", "))
}

/// An entry of `alertmanagers`. `keys` are further keys.
fn entry(address: &str, keys: &str) -> String {
    format!("{{static_configs: [{{targets: ['{address}']}}], {keys}}}")
}

/// A `prometheus.yml`. `keys` are further keys of `alerting`.
fn config(entries: &[String], keys: &str) -> String {
    format!(
        "global: {{evaluation_interval: 1s, scrape_interval: 1s}}\nrule_files: [rules.yml]\n\
         alerting: {{alertmanagers: [{}], {keys}}}\n",
        entries.join(", ")
    )
}

/// An Alertmanager. Prometheus and tocsin have not started yet.
async fn new_site() -> Site {
    let mut site = Site::new().await;
    site.alertmanagers.push(start_alertmanager(&site.sink, &[]).await);
    site
}

async fn start_prometheus(site: &mut Site, version: &str, config: &str, all: &[&str]) {
    site.prometheus.launch(version, config, &rules(all), &[RESEND_DELAY]).await;
}

/// Starts the whole recipe with these rules, and with the flags that `changed` replaces.
async fn start(rules: &[&str], changed: &[&str]) -> Site {
    let mut site = new_site().await;
    let config = config(&entries(&site), "");
    start_prometheus(&mut site, "3.", &config, rules).await;
    poll(&mut site, changed).await;
    site
}

/// The entries for the Alertmanager and for tocsin.
fn entries(site: &Site) -> [String; 2] {
    [entry(&site.alertmanagers[0].address(), ""), entry(&site.tocsin.address(), "")]
}

/// Starts tocsin with the recipe's flags, except those that `changed` replaces.
async fn poll(site: &mut Site, changed: &[&str]) {
    let flags = flags(&site.prometheus.api().address(), &[&[POLL_INTERVAL], changed].concat());
    site.start_tocsin(&paging(&site.sink, "/fallback"), &flags).await;
}

/// The timeout rule watches a sender from its second push on.
async fn wait_for_resend(site: &Site) {
    eventually("a resend", || async {
        let count = site.tocsin.metric("alertmanager_alerts_received_total", &["firing"]).await?;
        (count >= 3.0).then_some(())
    })
    .await;
}

/// The first `RuleEngineSilent` that a pager has received.
fn silent_alert(site: &Site) -> Value {
    let mut alerts = site.sink.bodies().into_iter().map(|body| body["alerts"][0].clone());
    alerts.find(|alert| alert["labels"]["alertname"] == "RuleEngineSilent").expect("the alert")
}

/// Waits for longer than either rule for `RuleEngineSilent` takes.
async fn assert_never_silent(site: &Site) {
    tokio::time::sleep(SILENT_AFTER + SILENT_AFTER / 2).await;
    let firing = site.tocsin.firing("alertname").await;
    assert!(!firing.contains(&"RuleEngineSilent".to_owned()), "{}", site.tocsin.log());
    assert_eq!(pages(&site.sink, "/alertmanager"), [""; 0]);
    assert_eq!(pages(&site.sink, "/fallback"), [""; 0]);
}
