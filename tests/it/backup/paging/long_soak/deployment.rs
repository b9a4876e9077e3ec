//! The recommended HA deployment, with or without its tocsins. Timers are a sixth of the defaults.

use std::net::SocketAddr;

use serde_json::json;

use super::schedule::{Fault, Part};
use crate::backup::paging::pager::Pager;
use crate::harness::{
    Alertmanager, Prometheus, Proxy, ProxyMode, Release, Tocsin, TocsinBuilder, free_addr,
    send_signal,
};

/// The recommended 15m.
const TIMEOUT_GRACE: &str = "--alerts.timeout-grace=150s";
const TOCSIN_FLAGS: [&str; 4] = [
    "--config.file=alertmanager.yml",
    "--cluster.label=soak",
    "--delivery.fallback-after=20s",
    TIMEOUT_GRACE,
];
const PROMETHEUS_FLAGS: [&str; 3] = [
    "--rules.alert.resend-delay=10s",
    "--rules.alert.for-grace-period=100s",
    "--rules.alert.for-outage-tolerance=10m",
];

pub(super) struct Deployment {
    pub(super) pager: Pager,
    pub(super) tocsins: Vec<Tocsin>,
    prometheus_servers: Vec<Prometheus>,
    alertmanagers: Vec<Alertmanager>,
    links: Vec<Proxy>,
}

fn alertmanager_yml(pager: &Pager) -> String {
    format!(
        "global: {{resolve_timeout: 50s}}\n\
         route: {{receiver: none, group_by: [alertname], group_wait: 5s, group_interval: 50s, \
         repeat_interval: 40m, routes: [{{receiver: pager, matchers: [severity=page]}}]}}\n\
         receivers: [{{name: none}}, {{name: pager, webhook_configs: [{{url: '{}'}}]}}]\n",
        pager.url()
    )
}

fn alerting(targets: &[String]) -> String {
    let entry = json!({ "timeout": "2s", "static_configs": [{ "targets": targets }] });
    format!("alerting:\n  alertmanagers: [{entry}]\n")
}

fn cluster_flags(gossip: [SocketAddr; 2], side: usize) -> Vec<String> {
    vec![
        format!("--cluster.listen-address={}", gossip[side]),
        format!("--cluster.peer={}", gossip[1 - side]),
        "--cluster.peer-timeout=2500ms".to_owned(),
        "--cluster.pushpull-interval=10s".to_owned(),
        "--cluster.settle-timeout=10s".to_owned(),
        "--data.maintenance-interval=150s".to_owned(),
    ]
}

fn signal(id: u32, begins: bool) {
    send_signal(id, if begins { "STOP" } else { "CONT" });
}

impl Deployment {
    /// Starts all processes, without rules.
    pub(super) async fn start(has_tocsins: bool) -> Self {
        let pager = Pager::start().await;
        let config = alertmanager_yml(&pager);
        let (mut alertmanagers, mut links) = (Vec::new(), Vec::new());
        let gossip = [free_addr(), free_addr()];
        for side in 0..2 {
            let started =
                Alertmanager::start_with(Release::Newest, &config, &cluster_flags(gossip, side))
                    .await;
            links.push(Proxy::to(started.address()).await);
            alertmanagers.push(started);
        }
        let mut targets: Vec<String> = links.iter().map(Proxy::address).collect();
        let (mut tocsins, gossip) = (Vec::new(), [free_addr(), free_addr()]);
        for side in (0..2).filter(|_| has_tocsins) {
            let builder = TocsinBuilder::new(&alerting(&targets)).file("alertmanager.yml", &config);
            let flags = cluster_flags(gossip, side).into_iter();
            let flags = flags.chain(TOCSIN_FLAGS.map(str::to_owned));
            tocsins.push(flags.fold(builder, TocsinBuilder::flag).start().await);
        }
        targets.extend(tocsins.iter().map(|tocsin| tocsin.address()));
        let config = format!(
            "global: {{evaluation_interval: 10s}}\nrule_files: [rules.yml]\n{}",
            alerting(&targets)
        );
        let (mut prometheus_servers, flags) = (Vec::new(), PROMETHEUS_FLAGS.map(str::to_owned));
        for _ in 0..2 {
            prometheus_servers.push(Prometheus::start_with("3.", &config, "", &flags).await);
        }
        Self { pager, tocsins, prometheus_servers, alertmanagers, links }
    }

    pub(super) async fn set_rules(&self, rules: &str) {
        for prometheus in &self.prometheus_servers {
            prometheus.set_rules(rules).await;
        }
    }

    /// Begins or ends a fault.
    pub(super) async fn apply(&mut self, fault: &Fault, begins: bool) {
        let Fault { part, side, is_pause, .. } = *fault;
        match part {
            Part::Prometheus if begins => self.prometheus_servers[side].kill().await,
            Part::Prometheus => self.prometheus_servers[side].start_again().await,
            Part::Alertmanager if is_pause => signal(self.alertmanagers[side].id(), begins),
            Part::Alertmanager if begins => self.alertmanagers[side].kill().await,
            Part::Alertmanager => self.alertmanagers[side].start_again().await,
            Part::Tocsin if self.tocsins.is_empty() => {}
            Part::Tocsin if is_pause => signal(self.tocsins[side].id(), begins),
            Part::Tocsin if begins => self.tocsins[side].kill().await,
            Part::Tocsin => self.tocsins[side].start().await,
            Part::Link if begins => self.links[side].set_mode(ProxyMode::Hang),
            Part::Link => self.links[side].set_mode(ProxyMode::Pass),
        }
    }
}
