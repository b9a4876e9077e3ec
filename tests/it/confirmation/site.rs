//! Real Alertmanagers with or without clustering, and the mock services that they notify.

use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Receivers, cluster_flags, wait_for_readiness};
use crate::harness::{
    Alertmanager, Api, Release, Reply, Tocsin, TocsinBuilder, ago, eventually, free_addr,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Clustering {
    /// Two Alertmanagers, whose logs tocsin reads.
    On,
    /// One Alertmanager, which has only its counters.
    Off,
}

/// A receiver with one integration.
#[derive(Debug, Clone, Copy)]
pub(super) struct Service {
    pub(super) name: &'static str,
    pub(super) kind: &'static str,
}

impl Service {
    pub(super) fn receiver(self, address: impl std::fmt::Display) -> Value {
        let url = format!("http://{address}/{}/", self.name);
        let mut settings = match self.kind {
            "pagerduty" => json!({ "url": url, "routing_key": "key" }),
            "opsgenie" => json!({ "api_url": url, "api_key": "key" }),
            "victorops" => json!({ "api_url": url, "api_key": "key", "routing_key": "team" }),
            "slack" => json!({ "api_url": format!("{url}slack-webhook") }),
            "discord" => json!({ "webhook_url": url }),
            _ => json!({ "url": url }),
        };
        settings["send_resolved"] = (self.kind != "webhook").into();
        json!({ "name": self.name, format!("{}_configs", self.kind): [settings] })
    }

    pub(super) fn path(self) -> String {
        let suffix = match self.kind {
            "opsgenie" => "v2/alerts",
            "victorops" => "key/team",
            "slack" => "slack-webhook",
            _ => "",
        };
        format!("/{}/{suffix}", self.name)
    }

    /// An alert that is routed here. All such alerts form one group.
    pub(super) fn alert(self, name: &str) -> Value {
        json!({
            "labels": { "alertname": name, "to": self.name },
            "startsAt": jiff::Timestamp::now().to_string(),
            "endsAt": ago(-3600),
        })
    }
}

/// A configuration with a route for each service and its `group_interval`.
pub(super) fn config(receivers: &Receivers, services: &[(Service, &str)]) -> Value {
    let mut routes = Vec::new();
    let mut all = vec![json!({ "name": "nobody" })];
    for (service, interval) in services {
        let name = service.name;
        routes
            .push(json!({ "match": { "to": name }, "receiver": name, "group_interval": interval }));
        all.push(service.receiver(receivers.0.address()));
    }
    json!({
        "route": { "receiver": "nobody", "group_wait": "1s", "repeat_interval": "24h", "routes": routes },
        "receivers": all,
        "inhibit_rules": [
            { "source_match": { "alertname": "Source" }, "target_match": { "inhibited": "yes" } },
        ],
    })
}

pub(super) struct Site {
    pub(super) receivers: Receivers,
    pub(super) alertmanagers: Vec<Alertmanager>,
    pub(super) clustering: Clustering,
    /// For the messages of failed assertions.
    pub(super) name: String,
}

impl Site {
    pub(super) async fn start(
        receivers: Receivers,
        config: &Value,
        release: Release,
        clustering: Clustering,
        peer_timeout: &str,
    ) -> Self {
        let config = config.to_string();
        let mut alertmanagers = Vec::new();
        if clustering == Clustering::Off {
            alertmanagers.push(Alertmanager::start(release, &config).await);
        } else {
            let first = free_addr();
            for own in [first, free_addr()] {
                let flags = cluster_flags(&[
                    format!("--cluster.listen-address={own}"),
                    format!("--cluster.peer={first}"),
                    format!("--cluster.peer-timeout={peer_timeout}"),
                ]);
                alertmanagers.push(Alertmanager::start_with(release, &config, &flags).await);
            }
        }
        let name = format!("{release:?} Alertmanager, clustering {clustering:?}");
        Self { receivers, alertmanagers, clustering, name }
    }

    /// `timers` are fields of the fallback's route.
    pub(super) async fn sidecar_for(
        &self,
        addresses: &[String],
        timers: &str,
        flags: &[&str],
    ) -> Tocsin {
        let fallback = format!(
            "route: {{receiver: backup, group_by: [alertname], {timers}}}\n\
             receivers: [{{name: backup, webhook_configs: [{{url: 'http://{}/fallback'}}]}}]\n",
            self.receivers.0.address()
        );
        let builder = TocsinBuilder::forwarding_to(addresses)
            .file("fallback.yml", fallback)
            .flag("--config.file=fallback.yml");
        flags.iter().copied().fold(builder, TocsinBuilder::flag).start().await
    }

    pub(super) fn addresses(&self) -> Vec<String> {
        self.alertmanagers.iter().map(Alertmanager::address).collect()
    }

    /// Returns after the sidecar's first read.
    pub(super) async fn sidecar(&self, timers: &str, flags: &[&str]) -> Tocsin {
        let tocsin = self.sidecar_for(&self.addresses(), timers, flags).await;
        let evidence = match self.clustering {
            Clustering::On => "2 of 2 notification logs are readable",
            Clustering::Off => "by Alertmanager's failure counters",
        };
        wait_for_readiness(&tocsin, &["0 confirmed"]).await;
        eventually(evidence, || async {
            tocsin.get("/api/v1/check").await.filter(|verdict| verdict.contains(evidence))
        })
        .await;
        tocsin
    }

    pub(super) fn apis(&self) -> Vec<Api> {
        self.alertmanagers.iter().map(|alertmanager| Api::new(alertmanager.port())).collect()
    }

    pub(super) fn set_reply(&self, service: Service, reply: Reply) {
        self.receivers.0.set_reply_at(&service.path(), reply);
    }

    pub(super) fn requests(&self, service: Service) -> usize {
        let path = service.path();
        self.receivers.0.received().iter().filter(|request| request.path == path).count()
    }

    pub(super) async fn wait_for_requests(&self, service: Service, count: usize) {
        self.wait_until(&format!("{count} requests to {service:?}"), || {
            self.requests(service) >= count
        })
        .await;
    }

    /// When the backup was first paged for an alert.
    pub(super) fn paged_at(&self, name: &str) -> Option<Instant> {
        let mut pages = self.receivers.0.received().into_iter().filter(|it| it.path == "/fallback");
        pages.find(|page| page.body["commonLabels"]["alertname"] == name).map(|page| page.at)
    }

    pub(super) async fn wait_for_page(&self, name: &str) {
        self.wait_until(&format!("a page for {name}"), || self.paged_at(name).is_some()).await;
    }

    async fn wait_until(&self, what: &str, condition: impl Fn() -> bool) {
        eventually(&format!("{}: {what}", self.name), || async {
            // Each call copies all requests, and many scenarios wait at once.
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
            condition().then_some(())
        })
        .await;
    }
}

pub(super) async fn wait_for_failed_requests(at: &[Api], service: Service, count: f64) {
    let name = "alertmanager_notification_requests_failed_total";
    for api in at {
        eventually("a failed request", || async {
            api.metric(name, &[service.kind]).await.filter(|failed| *failed >= count)
        })
        .await;
    }
}

pub(super) async fn send(to: &Api, alert: Value) {
    assert_eq!(to.push(&json!([alert])).await, Ok(200));
}
