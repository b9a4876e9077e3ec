//! The Grafana dashboard: every query returns data from a real Prometheus that scrapes a busy
//! tocsin.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::harness::{Prometheus, Reply, Sink, TocsinBuilder, eventually, firing};

const DASHBOARD: &str = include_str!("../../../examples/grafana.json");

fn panels(dashboard: &Value) -> &[Value] {
    dashboard["panels"].as_array().expect("panels")
}

/// Grafana accepts overlapping panels and shows only one of them.
#[test]
fn panels_have_unique_ids_and_do_not_overlap() {
    let dashboard: Value = serde_json::from_str(DASHBOARD).expect("JSON");
    let (mut ids, mut occupied) = (BTreeSet::new(), BTreeSet::new());
    for panel in panels(&dashboard) {
        assert!(ids.insert(panel["id"].as_u64().expect("an id")), "{panel}");
        let [x, y, width, height] =
            ["x", "y", "w", "h"].map(|key| panel["gridPos"][key].as_u64().expect("a number"));
        assert!(x + width <= 24, "{panel}");
        for cell in (x..x + width).flat_map(|x| (y..y + height).map(move |y| (x, y))) {
            assert!(occupied.insert(cell), "{panel}");
        }
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn every_query_returns_data() {
    let (healthy, rejecting, alertmanager) =
        (Sink::start().await, Sink::start().await, Sink::start().await);
    rejecting.set_reply(Reply::Status(400));
    let receivers = format!(
        "route: {{receiver: a, group_wait: 0s}}\nreceivers:\n  - name: a\n    webhook_configs: [{{url: 'http://{}/'}}]\n    \
         discord_configs: [{{webhook_url: 'http://{}/'}}]\n",
        healthy.address(),
        rejecting.address()
    );
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .file("alertmanager.yml", receivers)
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.local=always")
        .flag("--delivery.confirm")
        .flag("--delivery.confirm-interval=1s")
        .start()
        .await;
    let yaml = format!(
        "global: {{scrape_interval: 2s, scrape_timeout: 2s}}\nscrape_configs:\n  - job_name: tocsin\n    \
         static_configs: [{{targets: ['{}']}}]\n",
        tocsin.address()
    );
    let prometheus = Prometheus::start("3.", &yaml, "").await;
    let count_series = async |query: &str| {
        let query: String = url::form_urlencoded::byte_serialize(query.as_bytes()).collect();
        let response = prometheus.api().json(&format!("/api/v1/query?query={query}")).await;
        assert_eq!(response["status"], "success", "{query}: {response}");
        response["data"]["result"].as_array().expect("series").len()
    };
    // `rate` needs a sample from before the counters increase.
    eventually("tocsin is scraped", || async {
        (count_series("tocsin_journal_durable").await > 0).then_some(())
    })
    .await;
    assert_eq!(tocsin.push(&firing(0..3)).await, Ok(200));

    let dashboard: Value = serde_json::from_str(DASHBOARD).expect("JSON");
    let targets =
        panels(&dashboard).iter().filter_map(|panel| panel["targets"].as_array()).flatten();
    let mut count = 0;
    for target in targets {
        let query = target["expr"].as_str().expect("a query").replace("$__rate_interval", "1m");
        let query = query.replace("$job", "tocsin").replace("$instance", ".*");
        assert!(!query.contains('$'), "{query}");
        eventually(&query, || async { (count_series(&query).await > 0).then_some(()) }).await;
        count += 1;
    }
    assert!(count > 20, "{count}");
}
