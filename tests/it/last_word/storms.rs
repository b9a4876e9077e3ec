//! Many notifications at once: none waits for another's answer, and none is sent twice.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{Reply, Server, alertmanager_yml, fires, notifying, push, routes_yml};
use crate::harness::{Tocsin, eventually, full};

/// Groups that wait long, so that nothing is mended by the next flush.
fn patient(alertmanager_yml: &str) -> String {
    alertmanager_yml.replace("group_interval: 1s", "group_interval: 1h")
}

/// An alert in each of so many groups.
fn storm(groups: usize) -> Vec<Value> {
    (0..groups).map(|group| fires(&format!("{group}"), "Storm", 3600.0)).collect()
}

/// The receiver answers, and has then heard of each group once.
async fn assert_each_once(tocsin: &Tocsin, hook: &Server, groups: usize) {
    hook.release();
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    let taken = hook.taken();
    let notified: BTreeSet<String> =
        taken.iter().map(|request| request.body["groupKey"].to_string()).collect();
    assert_eq!((notified.len(), taken.len()), (groups, groups));
    tocsin.assert_balance().await;
}

/// The receiver answers nobody before all have come.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_receiver_has_all_notifications_at_once() {
    rlimit::increase_nofile_limit(u64::MAX).expect("room for as many connections");
    let groups = if full() { 2000 } else { 400 };
    let hook = Server::start().await;
    hook.answer(|_| Reply::Hold);
    let tocsin = notifying(&patient(&alertmanager_yml(&hook))).start().await;
    push(&tocsin, &storm(groups)).await;
    eventually("all notifications are under way", || async {
        (hook.taken().len() >= groups).then_some(())
    })
    .await;
    assert_each_once(&tocsin, &hook, groups).await;
}

/// Requests that hang hold up only their own groups.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_critical_alert_does_not_wait_for_requests_that_hang() {
    let hook = Server::start().await;
    hook.answer(|request| {
        let is_critical =
            request.alerts().iter().any(|alert| alert["labels"]["alertname"] == "Critical");
        if is_critical { Reply::Ok } else { Reply::Hold }
    });
    let tocsin = notifying(&patient(&alertmanager_yml(&hook))).start().await;
    push(&tocsin, &storm(200)).await;
    eventually("the others hang", || async { (hook.taken().len() >= 200).then_some(()) }).await;
    push(&tocsin, &[fires("critical", "Critical", 3600.0)]).await;
    eventually("the critical alert is notified while the others hang", || async {
        hook.messages("/team").contains(&"Critical firing".to_owned()).then_some(())
    })
    .await;
}

/// Where few files may be open, requests that hang leave some to other receivers and to rule engines; the rest follows.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn few_open_files() {
    let hook = Server::start().await;
    hook.answer(|request| if request.path == "/team" { Reply::Hold } else { Reply::Ok });
    let routes = routes_yml(&hook, "- {matchers: [alertname=Critical], receiver: other}");
    let tocsin = notifying(&patient(&routes))
        .launched_by(&["sh", "-c", r#"ulimit -n 128; exec "$@""#, "sh"])
        .start()
        .await;
    push(&tocsin, &storm(200)).await;
    eventually("some hang", || async { (hook.taken().len() >= 10).then_some(()) }).await;
    push(&tocsin, &[fires("critical", "Critical", 3600.0)]).await;
    eventually("the critical alert is notified", || async {
        hook.messages("/other").contains(&"Critical firing".to_owned()).then_some(())
    })
    .await;
    assert!(hook.taken().len() < 128, "not all can be under way");
    assert_each_once(&tocsin, &hook, 201).await;
}
