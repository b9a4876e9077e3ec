//! The processes of an HA pair, and what they and the webhook observe.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

use super::case::{Case, Victim};
use crate::harness::{Api, Prometheus, Sink, Tocsin, TocsinBuilder, eventually, free_addr};

pub(super) const GROUP_WAIT: Duration = Duration::from_secs(2);
pub(super) const GROUP_INTERVAL: Duration = Duration::from_secs(2);
/// Long enough for a loaded machine to gossip the notification log entry.
pub(super) const PEER_TIMEOUT: Duration = Duration::from_secs(3);
/// The alerts of the rules, in order; each is a group of its own.
pub(super) const INCIDENTS: [&str; 2] = ["DiskFull", "InstanceDown"];

/// Where each Prometheus sends its alerts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wiring {
    /// Each Prometheus lists both tocsins.
    EachToBoth,
    /// Each Prometheus lists its own tocsin, and each tocsin lists the other.
    EachToItsOwn,
}

/// Both alerts fire until the Unix time `end`, so they resolve on both Prometheus servers at once.
fn rules(end: i64) -> String {
    let rule = |name: &str, instance: &str| {
        format!(
            "      - alert: {name}\n        expr: label_replace(vector(time()) < {end}, \"instance\", \"{instance}\", \"\", \"\")\n        \
             labels: {{severity: critical}}\n        annotations: {{summary: '{{{{ $labels.instance }}}} has a problem'}}\n"
        )
    };
    format!(
        "groups:\n  - name: hosts\n    interval: 2s\n    rules:\n{}{}",
        rule(INCIDENTS[0], "db1:9100"),
        rule(INCIDENTS[1], "web1:9100")
    )
}

fn prometheus_yml(replica: &str, tocsins: &[String]) -> String {
    format!(
        "global:\n  evaluation_interval: 2s\n  external_labels: {{site: eu1, replica: {replica}}}\nrule_files: [rules.yml]\n\
         alerting:\n  alertmanagers:\n    - static_configs:\n        - targets: {tocsins:?}\n"
    )
}

/// Drops `replica` before grouping, or the two peers would have different groups.
fn forwarding_yml(wiring: Wiring) -> String {
    let others = match wiring {
        Wiring::EachToBoth => "",
        Wiring::EachToItsOwn => {
            "  alertmanagers:\n    - file_sd_configs:\n        - files: [alertmanagers.json]\n"
        }
    };
    format!(
        "alerting:\n  alert_relabel_configs:\n    - action: labeldrop\n      regex: replica\n{others}"
    )
}

fn alertmanager_yml(webhook: &Sink) -> String {
    format!(
        "route:\n  receiver: hook\n  group_by: [alertname]\n  group_wait: {GROUP_WAIT:?}\n  group_interval: {GROUP_INTERVAL:?}\n  \
         repeat_interval: 1h\nreceivers:\n  - name: hook\n    webhook_configs:\n      - url: 'http://{}/'\n",
        webhook.address()
    )
}

pub(super) struct Pair {
    wiring: Wiring,
    webhook: Sink,
    tocsins: [Tocsin; 2],
    prometheus_servers: [Prometheus; 2],
    /// The process that is down.
    dead: Victim,
    rules: String,
}

impl Pair {
    /// Starts all four processes with no alert firing, and waits until the cluster has settled.
    pub(super) async fn start(wiring: Wiring) -> Self {
        let webhook = Sink::start().await;
        let gossip = [free_addr(), free_addr()];
        let tocsin = |side: usize| {
            TocsinBuilder::new(&forwarding_yml(wiring))
                .file("alertmanager.yml", alertmanager_yml(&webhook))
                .file("alertmanagers.json", "[]")
                .flag("--config.file=alertmanager.yml")
                .flag("--delivery.local=always")
                .flag(format!("--cluster.listen-address={}", gossip[side]))
                .flag(format!("--cluster.peer={}", gossip[1 - side]))
                .flag(format!("--cluster.peer-name={}", ["a", "b"][side]))
                .flag(format!("--cluster.peer-timeout={PEER_TIMEOUT:?}"))
                // The cluster settles four times as fast.
                .flag("--cluster.gossip-interval=50ms")
        };
        let tocsins = [tocsin(0).start().await, tocsin(1).start().await];
        let addresses = [tocsins[0].address(), tocsins[1].address()];
        let rules = rules(0);
        let prometheus = |side: usize| {
            let listed = match wiring {
                Wiring::EachToBoth => &addresses[..],
                Wiring::EachToItsOwn => &addresses[side..=side],
            };
            let yaml = prometheus_yml(["a", "b"][side], listed);
            let rules = &rules;
            async move { Prometheus::start("3.", &yaml, rules).await }
        };
        let prometheus_servers = [prometheus(0).await, prometheus(1).await];
        for side in [0, 1] {
            if wiring == Wiring::EachToItsOwn {
                tocsins[side].set_targets(&addresses[1 - side..=1 - side]);
                tocsins[side]
                    .wait_for_metric("prometheus_notifications_alertmanagers_discovered", 1.0)
                    .await;
            }
            wait_until_settled(&tocsins[side]).await;
        }
        Self { wiring, webhook, tocsins, prometheus_servers, dead: Victim::None, rules }
    }

    pub(super) async fn kill(&mut self, victim: Victim) {
        self.dead = victim;
        match victim {
            Victim::None => {}
            Victim::Prometheus(side) => self.prometheus_servers[side].kill().await,
            Victim::Tocsin(side) => self.tocsins[side].kill().await,
        }
    }

    pub(super) async fn revive(&mut self, victim: Victim) {
        self.dead = Victim::None;
        match victim {
            Victim::None => {}
            Victim::Prometheus(side) => {
                self.prometheus_servers[side].write_rules(&self.rules);
                self.prometheus_servers[side].start_again().await;
            }
            Victim::Tocsin(side) => {
                self.tocsins[side].start().await;
                wait_until_settled(&self.tocsins[side]).await;
            }
        }
    }

    fn live_tocsins(&self) -> impl Iterator<Item = (usize, &Tocsin)> {
        self.tocsins.iter().enumerate().filter(|(side, _)| self.dead != Victim::Tocsin(*side))
    }

    fn live_prometheus_servers(&self) -> impl Iterator<Item = (usize, &Prometheus)> {
        self.prometheus_servers
            .iter()
            .enumerate()
            .filter(|(side, _)| self.dead != Victim::Prometheus(*side))
    }

    pub(super) async fn incidents_begin(&mut self) {
        self.set_rules(i64::from(u32::MAX)).await;
    }

    pub(super) async fn incidents_end(&mut self) {
        self.set_rules(jiff::Timestamp::now().as_second() + 1).await;
    }

    async fn set_rules(&mut self, end: i64) {
        self.rules = rules(end);
        for (_, prometheus) in self.live_prometheus_servers() {
            prometheus.set_rules(&self.rules).await;
        }
    }

    /// Waits until every running tocsin has all alerts.
    pub(super) async fn wait_for_alerts(&self) {
        for (_, tocsin) in self.live_tocsins() {
            eventually("tocsin has the alerts", || async {
                (tocsin.firing("alertname").await == INCIDENTS).then_some(())
            })
            .await;
        }
    }

    /// The alert names of the notifications with this status, in order.
    pub(super) fn notified(&self, status: &str) -> Vec<String> {
        let bodies = self.webhook.bodies();
        let notified = bodies.iter().filter(|body| body["status"] == status);
        notified
            .filter_map(|body| body["groupLabels"]["alertname"].as_str().map(str::to_owned))
            .collect()
    }

    /// Waits until all incidents are notified with this status, and returns the time.
    pub(super) async fn wait_notified(&self, status: &str) -> Instant {
        eventually(&format!("all incidents are notified as {status}"), || async {
            let notified: BTreeSet<String> = self.notified(status).into_iter().collect();
            notified.iter().eq(INCIDENTS.iter()).then(Instant::now)
        })
        .await
    }

    /// Waits until the notification log entry of each incident has been gossiped.
    pub(super) async fn wait_log_shared(&self) {
        eventually("the log is shared", || async {
            let mut propagated = 0.0;
            for (_, tocsin) in self.live_tocsins() {
                propagated += tocsin
                    .metric("alertmanager_nflog_gossip_messages_propagated_total", &[])
                    .await?;
            }
            (propagated >= INCIDENTS.len() as f64).then_some(())
        })
        .await;
    }

    /// Asserts that every notification has one alert, with `site` and without `replica`.
    pub(super) fn assert_messages(&self, case: &Case) {
        for body in self.webhook.bodies() {
            let alerts = body["alerts"].as_array().expect("alerts");
            assert_eq!(alerts.len(), 1, "{case:?}: {body}");
            let labels = &alerts[0]["labels"];
            assert_eq!(
                (&labels["site"], &labels["replica"]),
                (&"eu1".into(), &Value::Null),
                "{case:?}: {body}"
            );
        }
    }

    /// An alert that one tocsin forwards comes back once and is rejected there. So neither sends
    /// more than it got from its own Prometheus, however often that resends.
    pub(super) async fn assert_no_loop(&self, case: &Case) {
        for (side, tocsin) in self.live_tocsins() {
            tocsin.assert_balance().await;
            let is_watched =
                self.wiring == Wiring::EachToItsOwn && case.victim != Victim::Prometheus(side);
            let prometheus = self.live_prometheus_servers().find(|(own, _)| *own == side);
            let Some((_, prometheus)) = prometheus.filter(|_| is_watched) else { continue };
            let given = prometheus.metric(SENT, &[]).await.unwrap_or(0.0);
            eventually("Prometheus resends the resolves", || async {
                let now = prometheus.metric(SENT, &[]).await?;
                (now >= given + 2.0 * INCIDENTS.len() as f64).then_some(())
            })
            .await;
            // A restarted peer is sent the firing alerts again, and its own counters start at 0.
            let again = if case.returns { 2.0 * INCIDENTS.len() as f64 } else { 0.0 };
            let sent = sent(tocsin).await;
            let given = prometheus.metric(SENT, &[]).await.unwrap_or(0.0);
            assert!(
                sent <= given + again,
                "{case:?}: sent {sent}, given {given}: {}",
                self.describe()
            );
        }
    }

    /// The notifications and both logs, for failure messages.
    pub(super) fn describe(&self) -> String {
        let mut describe = String::new();
        for body in self.webhook.bodies() {
            let by = body["externalURL"].as_str().unwrap_or_default();
            // Writing to a string does not fail.
            writeln!(
                describe,
                "\n{} {} by {by}: {}",
                body["groupLabels"]["alertname"], body["status"], body["alerts"]
            )
            .ok();
        }
        for (side, tocsin) in self.tocsins.iter().enumerate() {
            writeln!(describe, "--- tocsin {side} at {}\n{}", tocsin.address(), tocsin.log()).ok();
        }
        describe
    }
}

const SENT: &str = "prometheus_notifications_sent_total";

async fn sent(tocsin: &Api) -> f64 {
    tocsin.metric(SENT, &[]).await.unwrap_or(0.0)
}

/// Waits until the cluster is ready and has both peers.
async fn wait_until_settled(tocsin: &Tocsin) {
    eventually("the cluster has settled", || async {
        let status = tocsin.json("/api/v2/status").await;
        let peers = status["cluster"]["peers"].as_array()?.len();
        (status["cluster"]["status"] == "ready" && peers == 2).then_some(())
    })
    .await;
}
