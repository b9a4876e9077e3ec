//! The processes of a pair, and what they and the webhook have seen.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

use super::case::{Case, Victim};
use crate::harness::{Api, Prometheus, Sink, Tocsin, TocsinBuilder, eventually, free_addr};

pub(super) const GROUP_WAIT: Duration = Duration::from_secs(2);
pub(super) const GROUP_INTERVAL: Duration = Duration::from_secs(2);
/// Long enough that a busy machine does not come too late with the log entry.
pub(super) const PEER_TIMEOUT: Duration = Duration::from_secs(3);
/// The alerts of the rules, in order; each is a group of its own.
pub(super) const INCIDENTS: [&str; 2] = ["DiskFull", "InstanceDown"];

/// Who pushes to whom.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wiring {
    /// Each Prometheus lists both tocsins.
    EachToBoth,
    /// Each Prometheus lists the tocsin beside it, and each tocsin lists the other.
    EachToItsOwn,
}

/// Both incidents last until `end`, in seconds since 1970: for both Prometheus servers at the same moment.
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

/// The replica's name must be gone before alerts are grouped, or the two would hold different groups.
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
    /// Who is down.
    dead: Victim,
    rules: String,
}

impl Pair {
    /// Starts all four, without incidents as yet, and waits until the cluster has settled.
    pub(super) async fn start(wiring: Wiring) -> Self {
        let webhook = Sink::start().await;
        let members = [free_addr(), free_addr()];
        let tocsin = |side: usize| {
            TocsinBuilder::new(&forwarding_yml(wiring))
                .file("alertmanager.yml", alertmanager_yml(&webhook))
                .file("alertmanagers.json", "[]")
                .flag("--config.file=alertmanager.yml")
                .flag("--delivery.local=always")
                .flag(format!("--cluster.listen-address={}", members[side]))
                .flag(format!("--cluster.peer={}", members[1 - side]))
                .flag(format!("--cluster.peer-name={}", ["a", "b"][side]))
                .flag(format!("--cluster.peer-timeout={PEER_TIMEOUT:?}"))
                // It settles four times as fast.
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
            settled(&tocsins[side]).await;
        }
        Self { wiring, webhook, tocsins, prometheus_servers, dead: Victim::Nobody, rules }
    }

    pub(super) async fn kill(&mut self, victim: Victim) {
        self.dead = victim;
        match victim {
            Victim::Nobody => {}
            Victim::Prometheus(side) => self.prometheus_servers[side].kill().await,
            Victim::Tocsin(side) => self.tocsins[side].kill().await,
        }
    }

    pub(super) async fn revive(&mut self, victim: Victim) {
        self.dead = Victim::Nobody;
        match victim {
            Victim::Nobody => {}
            Victim::Prometheus(side) => {
                self.prometheus_servers[side].write_rules(&self.rules);
                self.prometheus_servers[side].start_again().await;
            }
            Victim::Tocsin(side) => {
                self.tocsins[side].start().await;
                settled(&self.tocsins[side]).await;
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

    /// Waits until every tocsin knows of all incidents.
    pub(super) async fn wait_known(&self) {
        for (_, tocsin) in self.live_tocsins() {
            eventually("the incidents are known", || async {
                (tocsin.firing("alertname").await == INCIDENTS).then_some(())
            })
            .await;
        }
    }

    /// The incidents of which the webhook took messages with this status, in order.
    pub(super) fn notified(&self, status: &str) -> Vec<String> {
        let bodies = self.webhook.bodies();
        let notified = bodies.iter().filter(|body| body["status"] == status);
        notified
            .filter_map(|body| body["groupLabels"]["alertname"].as_str().map(str::to_owned))
            .collect()
    }

    /// Waits until all incidents were notified so, and gives when that was seen.
    pub(super) async fn wait_notified(&self, status: &str) -> Instant {
        eventually(&format!("all incidents are notified as {status}"), || async {
            let notified: BTreeSet<String> = self.notified(status).into_iter().collect();
            notified.iter().eq(INCIDENTS.iter()).then(Instant::now)
        })
        .await
    }

    /// Waits until one tocsin has heard from the other what was notified of each incident.
    pub(super) async fn wait_log_shared(&self) {
        eventually("the log is shared", || async {
            let mut heard = 0.0;
            for (_, tocsin) in self.live_tocsins() {
                heard += tocsin
                    .metric("alertmanager_nflog_gossip_messages_propagated_total", &[])
                    .await?;
            }
            (heard >= INCIDENTS.len() as f64).then_some(())
        })
        .await;
    }

    /// Every message is of one incident, by the name that both Prometheus servers give it.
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

    /// What one tocsin sends the other comes back to it once, and is refused there: neither sends more than its own
    /// Prometheus gave it, however often that repeats the resolves.
    pub(super) async fn assert_nothing_goes_round(&self, case: &Case) {
        for (side, tocsin) in self.live_tocsins() {
            tocsin.assert_balance().await;
            let is_watched =
                self.wiring == Wiring::EachToItsOwn && case.victim != Victim::Prometheus(side);
            let prometheus = self.live_prometheus_servers().find(|(own, _)| *own == side);
            let Some((_, prometheus)) = prometheus.filter(|_| is_watched) else { continue };
            let given = prometheus.metric(SENT, &[]).await.unwrap_or(0.0);
            eventually("Prometheus repeats the resolves", || async {
                let now = prometheus.metric(SENT, &[]).await?;
                (now >= given + 2.0 * INCIDENTS.len() as f64).then_some(())
            })
            .await;
            // Who has been away hears what fires, and who has been away counts from then on.
            let again = if case.returns { 2.0 * INCIDENTS.len() as f64 } else { 0.0 };
            let sent = sent(tocsin).await;
            let given = prometheus.metric(SENT, &[]).await.unwrap_or(0.0);
            assert!(
                sent <= given + again,
                "{case:?}: sent {sent}, given {given}: {}",
                self.story()
            );
        }
    }

    /// What has happened, for whoever reads of a failure.
    pub(super) fn story(&self) -> String {
        let mut story = String::new();
        for body in self.webhook.bodies() {
            let by = body["externalURL"].as_str().unwrap_or_default();
            // Writing to a string does not fail.
            writeln!(
                story,
                "\n{} {} by {by}: {}",
                body["groupLabels"]["alertname"], body["status"], body["alerts"]
            )
            .ok();
        }
        for (side, tocsin) in self.tocsins.iter().enumerate() {
            writeln!(story, "--- tocsin {side} at {}\n{}", tocsin.address(), tocsin.log()).ok();
        }
        story
    }
}

const SENT: &str = "prometheus_notifications_sent_total";

async fn sent(tocsin: &Api) -> f64 {
    tocsin.metric(SENT, &[]).await.unwrap_or(0.0)
}

/// Waits until the tocsin may notify, with both members in the cluster unless the other is down.
async fn settled(tocsin: &Tocsin) {
    eventually("the cluster has settled", || async {
        let status = tocsin.json("/api/v2/status").await;
        let members = status["cluster"]["peers"].as_array()?.len();
        (status["cluster"]["status"] == "ready" && members == 2).then_some(())
    })
    .await;
}
