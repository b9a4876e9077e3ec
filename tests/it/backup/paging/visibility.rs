//! Where an operator sees that the backup is active.

use serde_json::{Value, json};

use super::{AFTER, BACKUP, Pager, alertmanager_yml, fire, let_groups_flush, resolve, sidecar};
use crate::harness::{Reply, Sink, Tocsin, eventually};

/// What each view says about the backup and the alert `A`.
async fn views(tocsin: &Tocsin) -> Value {
    let ready = tocsin.get("/-/ready?verbose").await.expect("a response");
    let explained = tocsin.json("/api/v1/explain?filter=alertname=%22A%22").await;
    let printed = tocsin.printed(&["explain", "A"]).await;
    let log = tocsin.log();
    json!({
        "gauge": tocsin.metric("tocsin_fallback_stranded_alerts", &[]).await,
        "ready": ready.lines().find_map(|line| line.strip_prefix("fallback: ")),
        "groups": tocsin.json("/api/v1/groups").await.get("stranded"),
        "explain": explained["alert"]["stranded"],
        "explain command": printed.contains("needs the backup"),
        "log": [usize::from(log.contains("is missed or needs")), log.matches("No firing alert needs").count()],
    })
}

/// Prints each state on the way, so that a failure shows which view is wrong.
async fn wait_for_views(tocsin: &Tocsin, wanted: &Value) {
    let last = std::cell::RefCell::new(Value::Null);
    eventually(&format!("the views show {wanted}"), || async {
        let seen = views(tocsin).await;
        if last.replace(seen.clone()) != seen {
            println!("{seen}");
        }
        (seen == *wanted).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn every_view_shows_the_start_and_the_end_of_a_backup() {
    let (pager, alertmanager) = (Pager::start().await, Sink::start().await);
    let tocsin = sidecar(&alertmanager.address().to_string(), &alertmanager_yml(&pager), AFTER)
        .start()
        .await;
    let idle = |log: [usize; 2]| {
        json!({
            "gauge": 0.0, "ready": "idle: no alert needs the backup", "groups": null,
            "explain": false, "explain command": false, "log": log,
        })
    };
    let active = |count: u8, text: &str| {
        json!({
            "gauge": f64::from(count), "ready": format!("active as a: {text}"), "groups": count,
            "explain": true, "explain command": true, "log": [1, 0],
        })
    };
    fire(&tocsin, &["A"]).await;
    alertmanager.wait_for(1).await;
    wait_for_views(&tocsin, &idle([0, 0])).await;

    alertmanager.set_reply(Reply::Status(503));
    wait_for_views(&tocsin, &active(1, "1 alert needs the backup")).await;
    fire(&tocsin, &["B", "C"]).await;
    wait_for_views(&tocsin, &active(3, "3 alerts need the backup")).await;
    resolve(&tocsin, &["C"]).await;
    wait_for_views(&tocsin, &active(2, "2 alerts need the backup")).await;

    // A push younger than the limit is covered as soon as the Alertmanager is back. It could reach
    // the limit before its retry, which would start a second backup.
    tokio::time::sleep(tocsin::model::parse_duration(AFTER).expect("a duration")).await;
    alertmanager.set_reply(Reply::Ok);
    wait_for_views(&tocsin, &idle([1, 1])).await;
    let_groups_flush(&tocsin).await;
    assert_eq!(views(&tocsin).await, idle([1, 1]));
}

#[tokio::test]
async fn webhooks_mark_the_group_and_leave_the_alerts_unchanged() {
    let (pager, alertmanager) = (Pager::start().await, Sink::start().await);
    alertmanager.set_reply(Reply::Status(503));
    let tocsin =
        sidecar(&alertmanager.address().to_string(), &alertmanager_yml(&pager), "1s").start().await;
    fire(&tocsin, &["A"]).await;
    pager.wait_for(BACKUP, 1).await;
    let listed = tocsin.json("/api/v2/alerts").await;
    resolve(&tocsin, &["A"]).await;
    assert_eq!(pager.wait_for(BACKUP, 2).await, ["+A", "-A"]);

    let labels = json!({ "alertname": "A", "job": "shop" });
    for body in pager.notifications().iter().map(|notification| &notification.body) {
        assert_eq!(body["fallback"], true);
        assert_eq!(body["groupLabels"], json!({ "job": "shop", "tocsin": "fallback:a" }));
        assert_eq!(body["commonLabels"], labels);
        assert_eq!(body["alerts"][0]["labels"], labels);
        assert_eq!(body["alerts"][0]["fingerprint"], listed[0]["fingerprint"]);
    }
}
