//! Sites whose Alertmanagers, with or without clustering, route to mock services.

use serde_json::{Value, json};

use super::wait_for_readiness;
use crate::harness::{
    Api, NO_CLUSTERING, Release, Service, Sink, Site, TocsinBuilder, backup, eventually,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Clustering {
    /// Two Alertmanagers, whose logs tocsin reads.
    On,
    /// One Alertmanager, which has only its counters.
    Off,
}

/// A configuration with a route for each service and its `group_interval`.
pub(super) fn config(sink: &Sink, services: &[(Service, &str)]) -> Value {
    let mut routes = Vec::new();
    let mut all = vec![json!({ "name": "nobody" })];
    for (service, interval) in services {
        let name = service.name;
        routes
            .push(json!({ "match": { "to": name }, "receiver": name, "group_interval": interval }));
        all.push(service.receiver(sink.address()));
    }
    json!({
        "route": { "receiver": "nobody", "group_wait": "1s", "repeat_interval": "24h", "routes": routes },
        "receivers": all,
        "inhibit_rules": [
            { "source_match": { "alertname": "Source" }, "target_match": { "inhibited": "yes" } },
        ],
    })
}

pub(super) async fn start_alertmanagers(
    site: &mut Site,
    config: &Value,
    release: Release,
    clustering: Clustering,
    peer_timeout: &str,
) {
    let timeout = format!("--cluster.peer-timeout={peer_timeout}");
    let flags = if clustering == Clustering::On { vec![&*timeout; 2] } else { vec![NO_CLUSTERING] };
    for flag in flags {
        site.add_alertmanager(release, &config.to_string(), &[flag]).await;
    }
}

/// Starts a tocsin that forwards to `addresses`. `timers` are fields of the backup's route.
pub(super) async fn start_forwarder_for(
    site: &mut Site,
    addresses: &[String],
    timers: &str,
    flags: &[&str],
) {
    let builder = TocsinBuilder::forwarding_to(addresses)
        .file("fallback.yml", backup(&site.sink, timers))
        .flag("--config.file=fallback.yml");
    site.tocsin = flags.iter().copied().fold(builder, TocsinBuilder::flag).start().await;
}

/// Returns after the sidecar's first read.
pub(super) async fn start_forwarder(site: &mut Site, timers: &str, flags: &[&str]) {
    let addresses = site.addresses();
    start_forwarder_for(site, &addresses, timers, flags).await;
    let evidence = if site.is_clustered() {
        "2 of 2 notification logs are readable"
    } else {
        "by Alertmanager's failure counters"
    };
    wait_for_readiness(&site.tocsin, &["0 confirmed"]).await;
    eventually(evidence, || async {
        site.tocsin.get("/api/v1/check").await.filter(|verdict| verdict.contains(evidence))
    })
    .await;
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
