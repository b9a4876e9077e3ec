//! What tocsin reads from `--prometheus.url`, and when it pages for Prometheus itself.

mod mocked;
mod outages;
mod relay;
mod setups;

use std::time::Duration;

use serde_json::Value;

use crate::harness::{Alertmanager, Prometheus, Sink, Tocsin, TocsinBuilder, eventually};
use crate::protection::{flags, pages, paging, start_alertmanager};

/// With this, `RuleEngineSilent` takes 12s. So does the timeout rule, as alerts are valid for 4s.
const POLL_INTERVAL: &str = "--prometheus.poll-interval=250ms";
const SILENT_AFTER: Duration = Duration::from_secs(12);

/// It must page, and never fires.
const IDLE: &str = "{alert: Idle, expr: 'vector(1) > 2', labels: {severity: critical}}";
/// It always fires, and pages no one.
const NOISY: &str = "{alert: Noisy, expr: vector(1), labels: {severity: warning}}";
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

async fn start_prometheus(version: &str, config: &str, all: &[&str], flags: &[&str]) -> Prometheus {
    let flags = ["--rules.alert.resend-delay=1s"].iter().chain(flags);
    let flags: Vec<String> = flags.map(ToString::to_string).collect();
    Prometheus::start_with(version, config, &rules(all), &flags).await
}

/// An Alertmanager, and a tocsin with a fallback that has not started yet.
struct Site {
    sink: Sink,
    alertmanager: Alertmanager,
    tocsin: Tocsin,
}

impl Site {
    async fn new() -> Self {
        let sink = Sink::start().await;
        let alertmanager = start_alertmanager(&sink, &[]).await;
        let tocsin = TocsinBuilder::new(&paging(&sink, "/fallback")).build();
        Self { sink, alertmanager, tocsin }
    }

    /// Starts the whole recipe with these rules.
    async fn start(rules: &[&str]) -> (Self, Prometheus) {
        let mut site = Self::new().await;
        let prometheus = start_prometheus("3.", &config(&site.entries(), ""), rules, &[]).await;
        site.poll(&prometheus.api().address(), &[]).await;
        (site, prometheus)
    }

    /// The entries for the Alertmanager and for tocsin.
    fn entries(&self) -> [String; 2] {
        [entry(&self.alertmanager.address(), ""), entry(&self.tocsin.address(), "")]
    }

    /// Starts tocsin with the recipe's flags, except those that `changed` replaces.
    async fn poll(&mut self, address: &str, changed: &[&str]) {
        let all = flags(address, &[&[POLL_INTERVAL], changed].concat());
        self.tocsin.set_flags(&all.iter().map(String::as_str).collect::<Vec<_>>());
        self.tocsin.start().await;
    }

    /// The timeout rule watches a sender from its second push on.
    async fn wait_for_resend(&self) {
        eventually("a resend", || async {
            let count =
                self.tocsin.metric("alertmanager_alerts_received_total", &["firing"]).await?;
            (count >= 3.0).then_some(())
        })
        .await;
    }

    /// The first `RuleEngineSilent` that a pager has received.
    fn silent_alert(&self) -> Value {
        let mut alerts = self.sink.bodies().into_iter().map(|body| body["alerts"][0].clone());
        alerts.find(|alert| alert["labels"]["alertname"] == "RuleEngineSilent").expect("the alert")
    }

    /// Waits for longer than either rule for `RuleEngineSilent` takes.
    async fn assert_never_silent(&self) {
        tokio::time::sleep(SILENT_AFTER + SILENT_AFTER / 2).await;
        let firing = self.tocsin.firing("alertname").await;
        assert!(!firing.contains(&"RuleEngineSilent".to_owned()), "{}", self.tocsin.log());
        assert_eq!(pages(&self.sink, "/alertmanager"), [""; 0]);
        assert_eq!(pages(&self.sink, "/fallback"), [""; 0]);
    }
}
