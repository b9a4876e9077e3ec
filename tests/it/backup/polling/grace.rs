//! What the polled rules decide about the timeout grace.

use serde_json::json;

use super::{POLL_INTERVAL, rules, start, wait_for_resend};
use crate::harness::{MockServer, Sink, TocsinBuilder, ago, eventually, ok};

const GRACE: &str = "--alerts.timeout-grace=15m";

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_grace_of_an_edited_rules_old_alert_ends() {
    let rule = |severity: &str, wait: &str| {
        format!(
            "{{alert: Disk, expr: vector(time()), for: {wait}, labels: {{severity: {severity}}}}}"
        )
    };
    let mut site = start(&[&rule("critical", "0s"), &rule("minor", "0s")], &[GRACE]).await;
    wait_for_resend(&site).await;

    // After the restart, `minor` is pending and keeps its grace.
    site.prometheus.kill().await;
    site.prometheus.write_rules(&rules(&[&rule("warning", "0s"), &rule("minor", "5m")]));
    site.prometheus.start_again().await;
    eventually("only the old alert has ended", || async {
        let mut severities = site.tocsin.firing("severity").await;
        severities.sort();
        (severities == ["minor", "warning"]).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_constant_rule_of_vmalert_gets_no_grace() {
    let vmalert = MockServer::start(|request| match request.uri.path() {
        "/-/ready" => ok(""),
        "/api/v1/rules" => {
            let rules = [("Heartbeat", "vector(1)"), ("Down", "up == 0")].map(|(name, query)| {
                json!({ "type": "alerting", "name": name, "query": query, "state": "firing", "health": "ok" })
            });
            ok(json!({ "data": { "groups": [{ "rules": rules }] } }).to_string())
        }
        _ => (400, Vec::new(), String::new()),
    })
    .await;
    let alertmanager = Sink::start().await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .flag(format!("--prometheus.url=http://{}", vmalert.address()))
        .flag(POLL_INTERVAL)
        .flag(GRACE)
        .start()
        .await;
    eventually("the first poll has ended", || async {
        let polls = vmalert.requests().into_iter().filter(|it| it.uri.path() == "/-/ready");
        (polls.count() > 1).then_some(())
    })
    .await;

    let (ends_at, link) = (ago(-240), "http://vmalert/vmalert/alert?group_id=1&alert_id=2");
    let alerts = ["Heartbeat", "Down"].map(|name| {
        json!({ "labels": { "alertname": name }, "startsAt": ago(0), "endsAt": ends_at, "generatorURL": link })
    });
    assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
    for forwarded in alertmanager.wait_for(2).await {
        let is_constant = forwarded["labels"]["alertname"] == "Heartbeat";
        assert_eq!(forwarded["endsAt"] == *ends_at, is_constant, "{forwarded}");
    }
}
