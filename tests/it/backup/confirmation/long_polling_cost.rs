//! The CPU time that sidecars cost an Alertmanager with 200 receivers, with default timers.
//! `TOCSIN_BINARY` measures another release.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use super::long_cost::cpu_time;
use super::services::send;
use super::wait_for_readiness;
use crate::backup::protection::paging;
use crate::harness::{
    Alertmanager, Api, Prometheus, Release, Service, Sink, TocsinBuilder, cluster_flags,
};

const PAGER: Service = Service { name: "team0", kind: "pagerduty" };
const SETTLE: Duration = Duration::from_secs(90);
const WINDOW: Duration = Duration::from_mins(5);

fn config(sink: &Sink) -> String {
    let (mut routes, mut receivers) = (Vec::new(), Vec::new());
    for name in (0..200).map(|number| format!("team{number}")) {
        routes.push(json!({ "match": { "to": name }, "receiver": name }));
        let mut receiver = PAGER.receiver(sink.address());
        receiver["name"] = name.into();
        receivers.push(receiver);
    }
    let route = json!({ "receiver": "team0", "group_interval": "1h", "routes": routes });
    json!({ "route": route, "receivers": receivers }).to_string()
}

/// Prints the Alertmanager's CPU usage, and returns its status requests per minute.
async fn measure(sidecars: usize, has_waiting_alert: bool) -> f64 {
    let sink = Sink::start().await;
    let alertmanager =
        Alertmanager::start_with(Release::Newest, &config(&sink), &cluster_flags(&[])).await;
    let entry = json!({ "static_configs": [{ "targets": [alertmanager.address()] }] });
    let listing = json!({ "alerting": { "alertmanagers": [entry] } }).to_string();
    let prometheus = Prometheus::start("3.", &listing, "").await;
    let mut tocsins = Vec::new();
    for _ in 0..sidecars {
        let builder = TocsinBuilder::new(&paging(&sink, "/fallback"))
            .flag(format!("--prometheus.url=http://{}", prometheus.api().address()))
            .flag("--delivery.pagers=pagerduty");
        tocsins.push(builder.start().await);
    }
    if has_waiting_alert {
        wait_for_readiness(&tocsins[0], &["0 confirmed"]).await;
        send(&tocsins[0], PAGER.alert("First")).await;
        sink.wait_for_body(|_| true).await;
        send(&tocsins[0], PAGER.alert("Joins")).await;
    }
    sleep(SETTLE).await;
    let api = Api::new(alertmanager.port());
    let requests = async || {
        let name = "alertmanager_http_request_duration_seconds_count";
        api.metric(name, &["/status"]).await.unwrap_or_default()
    };
    let (requests_before, cpu_before) = (requests().await, cpu_time(alertmanager.id()));
    sleep(WINDOW).await;
    let millicores = (cpu_time(alertmanager.id()) - cpu_before) / WINDOW.as_secs_f64() * 1000.0;
    let per_minute = (requests().await - requests_before) / WINDOW.as_secs_f64() * 60.0;
    println!(
        "{sidecars} sidecars, waiting alert {has_waiting_alert}: {millicores:.1} millicores, \
         {per_minute:.1} status requests a minute"
    );
    per_minute
}

#[tokio::test]
#[ignore = "long"]
async fn a_sidecar_requests_the_status_once_a_minute() {
    let (_, idle, waiting, twenty) =
        tokio::join!(measure(0, false), measure(1, false), measure(1, true), measure(20, false));
    for per_minute in [idle, waiting, twenty / 20.0] {
        assert!((0.5..1.5).contains(&per_minute), "{per_minute}");
    }
}
