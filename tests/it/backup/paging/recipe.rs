//! The manual's recipe for `--delivery.fallback-on`, read from the manual.

use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;

use super::{BACKUP, HOUR, Pager, alertmanager_yml, fire, let_groups_flush, sidecar};
use crate::harness::{
    Alertmanager, Prometheus, Release, Reply, Sink, Tocsin, ago, eventually_within,
};

const MANUAL: &str = include_str!("../../../../docs/backup/other-setups.md");
const RULES: &str = include_str!("../../../../examples/fallback.rules.yml");

/// The manual's code block that contains `text`, without its language.
fn block(text: &str) -> &'static str {
    let (_, section) = MANUAL.split_once("\n## Without named pagers").expect("the section");
    let block = section.split("```").skip(1).step_by(2).find(|block| block.contains(text));
    block.and_then(|block| block.split_once('\n')).expect("a code block").1
}

/// A sidecar with the recipe's flags. Only they can start its backup.
async fn start_sidecar(alertmanager: &str, pager: &Pager) -> Tocsin {
    let flags = block("--delivery.fallback-on=").lines().map(|flag| flag.replace('\'', ""));
    let builder = sidecar(alertmanager, &alertmanager_yml(pager), "1h");
    flags.fold(builder, |builder, flag| builder.flag(flag)).start().await
}

/// Returns how long the page took, with an Alertmanager whose receiver rejects every request.
async fn time_to_page(rules: &str, global: &str, flags: &[String], limit: Duration) -> Duration {
    let (pager, broken) = (Pager::start().await, Sink::start().await);
    broken.set_reply(Reply::Status(403));
    let config =
        alertmanager_yml(&pager).replace(&pager.url(), &format!("http://{}/", broken.address()));
    let alertmanager = Alertmanager::start(Release::Newest, &config).await;
    let tocsin = start_sidecar(&alertmanager.address(), &pager).await;
    let recipe = block("job_name: alertmanager")
        .replace("fallback.rules.yml", "rules.yml")
        .replace("alertmanager-0:9093\", \"alertmanager-1:9093", &alertmanager.address());
    let targets = [tocsin.address(), alertmanager.address()];
    let config = format!(
        "{global}\n{recipe}alerting: {{alertmanagers: [{{static_configs: [{{targets: {targets:?}}}]}}]}}\n"
    );
    let rules = format!(
        "{rules}\n  - {{name: shop, rules: [{{alert: A, expr: vector(1), labels: {{job: shop}}}}]}}\n"
    );
    let _prometheus = Prometheus::start_with("", &config, &rules, flags).await;
    let start = Instant::now();
    eventually_within(limit, "a page", || async { pager.history(BACKUP).pop() }).await;
    assert_eq!(pager.history(BACKUP), ["+A"]);
    assert!(broken.count() > 0);
    start.elapsed()
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_alertmanager_whose_receiver_fails_causes_a_page() {
    let global = "global: {scrape_interval: 1s, evaluation_interval: 1s}";
    let flags = ["--rules.alert.resend-delay=1s".to_owned()];
    time_to_page(&RULES.replace("for: 5m", "for: 1s"), global, &flags, Duration::from_mins(2))
        .await;
}

#[tokio::test]
#[ignore = "long"]
async fn long_the_unchanged_rules_page_with_the_default_timers_of_prometheus() {
    println!("paged after {:.0?}", time_to_page(RULES, "", &[], Duration::from_mins(15)).await);
}

#[tokio::test]
async fn only_critical_alerts_about_the_alertmanagers_start_the_backup() {
    let (pager, alertmanager) = (Pager::start().await, Sink::start().await);
    let tocsin = start_sidecar(&alertmanager.address().to_string(), &pager).await;
    let push = async |name: &str, job: &str, severity: &str| {
        let labels = json!({ "alertname": name, "job": job, "severity": severity });
        let alerts = json!([{ "labels": labels, "endsAt": ago(-HOUR) }]);
        assert_eq!(tocsin.push(&alerts).await, Ok(200));
    };
    fire(&tocsin, &["A"]).await;
    push("AlertmanagerClusterFailedToSendAlerts", "alertmanager", "warning").await;
    push("AlertmanagerClusterFailedToSendAlerts", "tocsin", "critical").await;
    push("AlertmanagerClusterCrashlooping", "tocsin", "critical").await;
    let_groups_flush(&tocsin).await;
    assert_eq!(tocsin.metric("tocsin_fallback_stranded_alerts", &[]).await, Some(0.0));
    push("AlertmanagerClusterCrashlooping", "alertmanager", "critical").await;
    assert_eq!(pager.wait_for(BACKUP, 1).await, ["+A"]);
}
