//! A revoked receiver from end to end, with a real Prometheus and every timer at its default.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Receivers, readiness};
use crate::harness::{
    Alertmanager, Prometheus, Release, TocsinBuilder, eventually_within, free_addr,
};

/// At a failing pager: `group_wait` plus 45s.
const DEADLINE: Duration = Duration::from_secs(75);
const INTERVAL: Duration = Duration::from_secs(15);
const STEP_LIMIT: Duration = Duration::from_mins(12);

fn rules(expression: &str) -> String {
    format!("groups: [{{name: shop, rules: [{{alert: Broken, expr: '{expression}'}}]}}]\n")
}

/// Waits for a step, and prints and returns how long it took.
async fn step(what: &str, is_done: impl AsyncFn() -> bool) -> Duration {
    let began = Instant::now();
    eventually_within(STEP_LIMIT, what, || async {
        sleep(Duration::from_millis(500)).await;
        is_done().await.then_some(())
    })
    .await;
    println!("{what}: after {:.0?}", began.elapsed());
    began.elapsed()
}

#[tokio::test]
#[ignore = "long"]
async fn a_failing_receiver_is_paged_by_the_deadline_and_one_read() {
    let receivers = Receivers::start().await;
    let config = |path: &str| {
        let url = format!("http://{}/{path}", receivers.0.address());
        format!(
            "route: {{receiver: a}}\nreceivers: [{{name: a, webhook_configs: [{{url: '{url}'}}]}}]\n"
        )
    };
    let cluster = format!("--cluster.listen-address={}", free_addr());
    let alertmanager =
        Alertmanager::start_with(Release::Newest, &config("broken"), &[cluster]).await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()])
        .file("alertmanager.yml", config("fallback"))
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.confirm")
        .start()
        .await;
    let prometheus_yml = format!(
        "rule_files: [rules.yml]\nalerting: {{alertmanagers: [{{static_configs: [{{targets: ['{}']}}]}}]}}\n",
        tocsin.address()
    );
    let prometheus = Prometheus::start_with("3", &prometheus_yml, &rules("vector(1)"), &[]).await;

    step("Alertmanager accepts the alert", async || !alertmanager.alerts().await.is_empty()).await;
    let paged =
        step("the fallback pages", async || !receivers.notified("/fallback").is_empty()).await;
    let slack = Duration::from_secs(10);
    assert!((DEADLINE - slack..DEADLINE + INTERVAL + slack).contains(&paged), "{paged:?}");

    receivers.repair();
    step("the repair is confirmed", async || readiness(&tocsin).await.contains("1 confirmed"))
        .await;
    assert_eq!(receivers.notified("/broken"), ["+Broken"]);

    prometheus.set_rules(&rules("vector(1) > 1")).await;
    step("the fallback resolves", async || receivers.notified("/fallback").len() > 1).await;
    assert_eq!(receivers.notified("/fallback"), ["+Broken", "-Broken"]);
}
