//! Many notifications at once: none waits for another's response, and none is sent twice.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{alertmanager_yml, fires, notifying, push, routes_yml};
use crate::harness::{Reply, Sink, Tocsin, eventually, full};

/// Lengthens `group_interval`, so that a later flush cannot hide a lost notification.
fn with_long_interval(alertmanager_yml: &str) -> String {
    alertmanager_yml.replace("group_interval: 1s", "group_interval: 1h")
}

/// One alert in each of `groups` groups.
fn storm(groups: usize) -> Vec<Value> {
    (0..groups).map(|group| fires(&format!("{group}"), "Storm", 3600.0)).collect()
}

/// Releases the held requests, and asserts that each group was notified once.
async fn assert_each_once(tocsin: &Tocsin, hook: &Sink, groups: usize) {
    hook.release();
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    let accepted = hook.deliveries();
    let notified: BTreeSet<String> =
        accepted.iter().map(|request| request.body["groupKey"].to_string()).collect();
    assert_eq!((notified.len(), accepted.len()), (groups, groups));
    tocsin.assert_balance().await;
}

/// The receiver responds only after all requests have arrived.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_slow_receiver_has_all_notifications_at_once() {
    rlimit::increase_nofile_limit(u64::MAX).expect("a higher limit on open files");
    let groups = if full() { 2000 } else { 400 };
    let hook = Sink::start().await;
    hook.set_handler(|_| Reply::Held);
    let tocsin = notifying(&with_long_interval(&alertmanager_yml(&hook))).start().await;
    push(&tocsin, &storm(groups)).await;
    eventually("all notifications are in flight", || async {
        (hook.deliveries().len() >= groups).then_some(())
    })
    .await;
    assert_each_once(&tocsin, &hook, groups).await;
}

/// Hanging requests delay only their own groups.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_critical_alert_does_not_wait_for_requests_that_hang() {
    let hook = Sink::start().await;
    hook.set_handler(|request| {
        let is_critical =
            request.alerts().iter().any(|alert| alert["labels"]["alertname"] == "Critical");
        if is_critical { Reply::Ok } else { Reply::Held }
    });
    let tocsin = notifying(&with_long_interval(&alertmanager_yml(&hook))).start().await;
    push(&tocsin, &storm(200)).await;
    eventually("the others hang", || async { (hook.deliveries().len() >= 200).then_some(()) })
        .await;
    push(&tocsin, &[fires("critical", "Critical", 3600.0)]).await;
    eventually("the critical alert is notified while the others hang", || async {
        hook.messages("/team").contains(&"Critical firing".to_owned()).then_some(())
    })
    .await;
}

/// With a low limit on open files, hanging requests leave descriptors for other receivers and for
/// pushes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_hanging_receiver_does_not_exhaust_file_descriptors() {
    let hook = Sink::start().await;
    hook.set_handler(|request| if request.path == "/team" { Reply::Held } else { Reply::Ok });
    let routes = routes_yml(&hook, "- {matchers: [alertname=Critical], receiver: other}");
    let tocsin = notifying(&with_long_interval(&routes))
        .launched_by(&["sh", "-c", r#"ulimit -n 128; exec "$@""#, "sh"])
        .start()
        .await;
    push(&tocsin, &storm(200)).await;
    eventually("some hang", || async { (hook.deliveries().len() >= 10).then_some(()) }).await;
    push(&tocsin, &[fires("critical", "Critical", 3600.0)]).await;
    eventually("the critical alert is notified", || async {
        hook.messages("/other").contains(&"Critical firing".to_owned()).then_some(())
    })
    .await;
    assert!(hook.deliveries().len() < 128, "the requests in flight are limited");
    assert_each_once(&tocsin, &hook, 201).await;
}

/// A backlog of retries would otherwise use up a rate limit, even under a silence.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_page_passes_a_rate_limited_storm_which_a_silence_ends() {
    let hook = Sink::start().await;
    hook.set_handler(|_| Reply::Status(429));
    let tocsin = notifying(&with_long_interval(&routes_yml(&hook, ""))).start().await;
    push(&tocsin, &storm(50)).await;
    let failed = || tocsin.metric("alertmanager_notification_requests_failed_total", &["webhook"]);
    eventually("each group is rejected", || async {
        failed().await.filter(|count| *count >= 50.0)
    })
    .await;
    let silence = serde_json::json!({
        "matchers": [{ "name": "alertname", "value": "Critical", "isEqual": false, "isRegex": false }],
        "startsAt": "2000-01-01T00:00:00Z", "endsAt": "2100-01-01T00:00:00Z",
        "createdBy": "ops", "comment": "storm",
    });
    let created = tocsin.request(reqwest::Method::POST, "/api/v2/silences").json(&silence).send();
    assert_eq!(created.await.expect("a response").status(), 200);
    hook.set_handler(|_| Reply::Ok);
    push(&tocsin, &[fires("critical", "Critical", 3600.0)]).await;
    eventually("every flush has ended", || async {
        let log = tocsin.log();
        (log.matches("notify failed after").count() >= 50 && !hook.deliveries().is_empty())
            .then_some(())
    })
    .await;
    assert_eq!(hook.messages("/team"), ["Critical firing"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_that_resolve_while_they_wait_for_open_files_are_sent() {
    let hook = Sink::start().await;
    hook.set_handler(|_| Reply::Held);
    let tocsin = notifying(&with_long_interval(&routes_yml(&hook, "")))
        .launched_by(&["sh", "-c", r#"ulimit -n 128; exec "$@""#, "sh"])
        .start()
        .await;
    push(&tocsin, &storm(60)).await;
    eventually("every group has flushed", || async {
        let started = tocsin.metric("alertmanager_notifications_total", &["webhook"]).await;
        started.filter(|count| *count >= 60.0)
    })
    .await;
    let mut resolved = storm(60);
    resolved.iter_mut().for_each(|alert| alert["endsAt"] = crate::harness::ago(0).into());
    push(&tocsin, &resolved).await;
    hook.release();
    let messages = eventually("every page is sent", || async {
        Some(hook.messages("/team")).filter(|messages| messages.len() >= 60)
    });
    assert_eq!(messages.await, ["Storm firing"; 60]);
}
