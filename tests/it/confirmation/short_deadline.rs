//! A failing pager gets the short deadline. With `group_interval: 12h`, nothing else could page.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::lost_pages::reason;
use super::{Receivers, cluster_flags, wait_for_readiness};
use crate::harness::{Alertmanager, Release, Reply, ago, eventually};

/// Each failure is at another type of integration, or keeps recurring, so that none hides another.
fn config(receivers: &Receivers) -> String {
    let at = receivers.0.address();
    format!(
        "route:
  receiver: works
  group_by: [team]
  group_wait: 3s
  group_interval: 12h
  repeat_interval: 24h
  routes:
  - {{match: {{alertname: Forbidden}}, receiver: forbidden}}
  - {{match: {{alertname: Failing}}, receiver: failing}}
  - {{match: {{alertname: Recovers}}, receiver: recovers}}
  - {{match: {{alertname: Hangs}}, receiver: hangs, group_interval: 16s}}
inhibit_rules:
- {{source_match: {{alertname: First}}, target_match: {{inhibited: 'yes'}}}}
receivers:
- {{name: works, webhook_configs: [{{url: 'http://{at}/works'}}]}}
- {{name: forbidden, slack_configs: [{{api_url: 'http://{at}/forbidden', channel: ops}}]}}
- {{name: failing, webhook_configs: [{{url: 'http://{at}/failing'}}]}}
- {{name: recovers, webhook_configs: [{{url: 'http://{at}/recovers'}}]}}
- {{name: hangs, pagerduty_configs: [{{url: 'http://{at}/hangs', routing_key: key}}]}}
"
    )
}

async fn start(release: Release) -> (Receivers, Alertmanager) {
    let receivers = Receivers::start().await;
    receivers.0.set_reply_at("/forbidden", Reply::Status(403));
    receivers.0.set_reply_at("/failing", Reply::Status(500));
    receivers.0.set_reply_at("/recovers", Reply::Status(500));
    receivers.0.set_reply_at("/hangs", Reply::Never);
    let alertmanager =
        Alertmanager::start_with(release, &config(&receivers), &cluster_flags(&[])).await;
    (receivers, alertmanager)
}

fn alert(labels: Value) -> Value {
    json!({ "labels": labels, "startsAt": ago(0), "endsAt": ago(-3600) })
}

async fn only_a_failing_pager_is_replaced_early(release: Release) {
    let (receivers, alertmanager) = start(release).await;
    let tocsin = receivers.fallback(&[alertmanager.address()]).start().await;
    assert_eq!(tocsin.push(&json!([alert(json!({ "alertname": "First" }))])).await, Ok(200));
    wait_for_readiness(&tocsin, &["1 confirmed"]).await;

    let names = ["Forbidden", "Failing", "Recovers", "Hangs", "JoinsFirst"];
    let alerts = names.map(|name| alert(json!({ "alertname": name })));
    let pushed_at = Instant::now();
    assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
    eventually("a failed request", || async {
        receivers.0.received().into_iter().find(|request| request.path == "/recovers")
    })
    .await;
    receivers.0.set_reply_at("/recovers", Reply::Ok);

    receivers.wait_for_fallback(&["+Failing", "+Forbidden", "+Hangs"]).await;
    wait_for_readiness(&tocsin, &["2 confirmed, 1 waiting, 0 muted, 3 overdue"]).await;
    assert_eq!(
        reason(&receivers, "Forbidden"),
        "Alertmanager has not notified forbidden (slack), and reports failed slack requests"
    );
    // A request that hangs counts as failed only when the flush times out.
    let mut pages = receivers.0.received().into_iter().filter(|it| it.path == "/fallback");
    let page = pages.find(|it| it.body["commonLabels"]["alertname"] == "Hangs").expect("a page");
    assert!(page.at >= pushed_at + Duration::from_secs(16));
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_failing_pager_of_the_oldest_alertmanager_is_replaced_early() {
    only_a_failing_pager_is_replaced_early(Release::Oldest).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_failing_pager_of_the_middle_alertmanager_is_replaced_early() {
    only_a_failing_pager_is_replaced_early(Release::Middle).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_failing_pager_of_the_newest_alertmanager_is_replaced_early() {
    only_a_failing_pager_is_replaced_early(Release::Newest).await;
}

/// The name has too many alerts for one request, so only a filter on all labels finds the mute.
async fn alerts_in_a_storm_are_asked_about_by_their_labels(release: Release) {
    let (receivers, alertmanager) = start(release).await;
    let tocsin = receivers.fallback(&[alertmanager.address()]).start().await;
    let odd = "\"é\", {a\\.b}\n-c";
    let warning = |number: usize| {
        let labels = json!({ "alertname": "Failing", "team": "other", "inhibited": "yes" });
        let mut warning = alert(labels);
        warning["labels"]["number"] = format!("{number}{odd}").into();
        warning
    };
    let mut alerts = vec![alert(json!({ "alertname": "First" }))];
    alerts.extend((0..1001).map(warning));
    assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
    wait_for_readiness(&tocsin, &["1 confirmed"]).await;
    let critical = alert(json!({ "alertname": "Failing", "team": odd }));
    assert_eq!(tocsin.push(&json!([critical])).await, Ok(200));
    receivers.wait_for_fallback(&["+Failing"]).await;
    wait_for_readiness(&tocsin, &[" 1 overdue, 0 unknown"]).await;
    assert!(tocsin.metric("tocsin_confirmation_alerts", &["muted"]).await > Some(0.0));
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_storm_hides_no_page_at_the_oldest_alertmanager() {
    alerts_in_a_storm_are_asked_about_by_their_labels(Release::Oldest).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_storm_hides_no_page_at_the_newest_alertmanager() {
    alerts_in_a_storm_are_asked_about_by_their_labels(Release::Newest).await;
}
