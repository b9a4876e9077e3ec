//! A restart or suspension of tocsin causes no notification.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    alertmanager_yml, let_groups_flush, notifying, push, resolved, sync_outcomes,
    wait_for_notifications, wait_until_accepting,
};
use crate::harness::{Received, Reply, Sink, Tocsin, TocsinBuilder, ago, eventually, free_addr};

#[derive(Debug, Clone, Copy)]
enum Stop {
    Terminated,
    Killed,
}

impl Stop {
    async fn apply(self, tocsin: &mut Tocsin) {
        match self {
            Self::Terminated => assert_eq!(tocsin.stop().await, Some(0)),
            Self::Killed => tocsin.kill().await,
        }
    }
}

/// The link makes it a rule's alert. A restart does not prolong an event.
fn fires(job: &str, name: &str, seconds: f64) -> Value {
    let mut alert = super::fires(job, name, seconds);
    alert["generatorURL"] = json!("http://prometheus-0:9090/graph?g0.expr=up");
    alert
}

/// An alert without `endsAt`. It lasts however long its notification takes, and unlike an explicit
/// `endsAt`, the next push can shorten that.
fn open_ended(name: &str) -> Value {
    let mut alert = fires("shop", name, 0.0);
    alert.as_object_mut().expect("an alert").remove("endsAt");
    alert
}

/// An alert expires while tocsin is down, and its rule engine resends it only some time after the
/// restart.
async fn assert_expiry_while_down_is_not_notified(stop: Stop) {
    let hook = Sink::start().await;
    let mut tocsin = notifying(&alertmanager_yml(&hook)).start().await;
    push(&tocsin, &[open_ended("Down")]).await;
    wait_for_notifications(&hook, 1).await;
    sync_outcomes(&tocsin, &[fires("shop", "Down", 2.0)]).await;
    stop.apply(&mut tocsin).await;
    sleep(Duration::from_millis(2100)).await;
    tocsin.start().await;
    let_groups_flush(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team"), ["Down firing"], "before the rule engine resends");
    push(&tocsin, &[fires("shop", "Down", 60.0)]).await;
    let_groups_flush(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team"), ["Down firing"], "the alert is still firing");
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_eq!(wait_for_notifications(&hook, 2).await, ["Down firing", "Down resolved"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn an_expiry_during_a_clean_restart_is_not_notified() {
    assert_expiry_while_down_is_not_notified(Stop::Terminated).await;
}

#[tokio::test]
async fn an_expiry_after_a_kill_is_not_notified() {
    assert_expiry_while_down_is_not_notified(Stop::Killed).await;
}

/// The process is suspended for longer than the alert is valid, while a push waits in its socket.
#[tokio::test]
async fn an_expiry_during_a_suspension_is_not_notified() {
    let hook = Sink::start().await;
    let tocsin = notifying(&alertmanager_yml(&hook)).start().await;
    push(&tocsin, &[open_ended("Down")]).await;
    wait_for_notifications(&hook, 1).await;
    // A request that is still open would time out during the suspension, and be repeated.
    sync_outcomes(&tocsin, &[fires("shop", "Down", 4.0)]).await;
    tocsin.signal("STOP").await;
    let late = [fires("shop", "Down", 4.0), fires("shop", "New", 4.0)];
    let waiting = tokio::spawn({
        let api = (*tocsin).clone();
        async move { api.push(&late.into_iter().collect()).await }
    });
    sleep(Duration::from_secs(15)).await;
    tocsin.signal("CONT").await;
    assert_eq!(waiting.await.expect("a response"), Ok(503), "the sender has to retry");
    wait_until_accepting(&tocsin).await;
    let_groups_flush(&tocsin, &hook).await;
    push(&tocsin, &[fires("shop", "Down", 60.0)]).await;
    let_groups_flush(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team"), ["Down firing"]);
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_eq!(wait_for_notifications(&hook, 2).await, ["Down firing", "Down resolved"]);
}

/// Two alerts of one group are paged. After a restart, one resolves before the other is resent. A
/// notification with only the first would close the incident.
#[tokio::test]
async fn a_restored_alert_counts_as_firing_in_its_groups_notification() {
    let hook = Sink::start().await;
    let mut tocsin = notifying(&alertmanager_yml(&hook)).start().await;
    push(&tocsin, &["Down", "Slow"].map(open_ended)).await;
    assert_eq!(wait_for_notifications(&hook, 1).await, ["Down firing, Slow firing"]);
    sync_outcomes(&tocsin, &["Down", "Slow"].map(|name| fires("shop", name, 2.0))).await;
    tocsin.kill().await;
    sleep(Duration::from_millis(2100)).await;
    tocsin.start().await;
    push(&tocsin, &[resolved("shop", "Slow")]).await;
    assert_eq!(wait_for_notifications(&hook, 2).await[1..], ["Down firing, Slow resolved"]);
    let_groups_flush(&tocsin, &hook).await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_eq!(wait_for_notifications(&hook, 3).await[2..], ["Down resolved"]);
    let_groups_flush(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team").len(), 3);
}

/// tocsin is killed during `group_wait`. An alert that is still valid is paged after the restart,
/// and an expired one only when it is resent.
#[tokio::test]
async fn the_first_page_is_sent_after_a_restart_if_the_alert_is_valid() {
    let hook = Sink::start().await;
    let yaml = alertmanager_yml(&hook).replace("group_wait: 0s", "group_wait: 3s");
    let mut tocsin = notifying(&yaml).start().await;
    let new = |name: &str, seconds: f64| {
        let mut alert = fires(name, name, seconds);
        alert["startsAt"] = super::from_now(0.0).into();
        alert
    };
    push(&tocsin, &[new("Valid", 60.0), new("Expired", 1.0)]).await;
    tocsin.kill().await;
    sleep(Duration::from_secs(3)).await;
    tocsin.start().await;
    let_groups_flush(&tocsin, &hook).await;
    assert_eq!(wait_for_notifications(&hook, 1).await, ["Valid firing"]);
    push(&tocsin, &[fires("Expired", "Expired", 60.0)]).await;
    assert_eq!(wait_for_notifications(&hook, 2).await, ["Valid firing", "Expired firing"]);
    tocsin.assert_balance().await;
}

/// A standalone tocsin in a cluster of two.
fn peer(yaml: &str, own: std::net::SocketAddr, other: std::net::SocketAddr) -> TocsinBuilder {
    notifying(yaml)
        .flag(format!("--cluster.listen-address={own}"))
        .flag(format!("--cluster.peer={other}"))
        .flag("--cluster.peer-timeout=1s")
        // The cluster settles four times as fast.
        .flag("--cluster.gossip-interval=50ms")
}

async fn wait_until_settled(tocsin: &Tocsin) {
    eventually("the cluster has settled", || async {
        let status = tocsin.json("/api/v2/status").await;
        let peers = status["cluster"]["peers"].as_array()?.len();
        (status["cluster"]["status"] == "ready" && peers == 2).then_some(())
    })
    .await;
}

/// One peer is down for longer than its copy of the alert is valid, while the alert keeps firing at
/// the other.
#[tokio::test]
async fn a_restarted_peer_sends_no_false_resolve() {
    let hook = Sink::start().await;
    let (yaml, [one, two]) = (alertmanager_yml(&hook), [free_addr(), free_addr()]);
    let mut restarted = peer(&yaml, one, two).start().await;
    let other_peer = peer(&yaml, two, one).start().await;
    for tocsin in [&restarted, &other_peer] {
        wait_until_settled(tocsin).await;
    }
    push(&other_peer, &[fires("shop", "Down", 3600.0)]).await;
    wait_for_notifications(&hook, 1).await;
    let_groups_flush(&other_peer, &hook).await;
    push(&restarted, &[fires("shop", "Down", 3.0)]).await;
    restarted.kill().await;
    sleep(Duration::from_millis(3100)).await;
    let before = hook.messages("/team");
    restarted.start().await;
    wait_until_settled(&restarted).await;
    for _ in 0..2 {
        let_groups_flush(&restarted, &hook).await;
        assert_eq!(hook.messages("/team"), before);
        push(&restarted, &[fires("shop", "Down", 3600.0)]).await;
    }
    for tocsin in [&restarted, &other_peer] {
        push(tocsin, &[resolved("shop", "Down")]).await;
    }
    wait_for_notifications(&hook, before.len() + 1).await;
    let_groups_flush(&other_peer, &hook).await;
    assert_eq!(hook.messages("/team")[before.len()..], ["Down resolved"]);
}

/// One peer is down while the other notifies the resolve. It restarts with the alert stored as
/// firing.
#[tokio::test]
#[ignore = "slow"]
async fn a_restarted_peer_does_not_page_for_a_resolved_alert() {
    let hook = Sink::start().await;
    let (yaml, [one, two]) = (alertmanager_yml(&hook), [free_addr(), free_addr()]);
    let mut restarted = peer(&yaml, one, two).start().await;
    let other_peer = peer(&yaml, two, one).start().await;
    for tocsin in [&restarted, &other_peer] {
        wait_until_settled(tocsin).await;
    }
    for tocsin in [&restarted, &other_peer] {
        push(tocsin, &[fires("shop", "Down", 60.0)]).await;
    }
    wait_for_notifications(&hook, 1).await;
    for tocsin in [&restarted, &other_peer] {
        let_groups_flush(tocsin, &hook).await;
    }
    let before = hook.messages("/team").len();
    restarted.kill().await;
    push(&other_peer, &[resolved("shop", "Down")]).await;
    assert_eq!(wait_for_notifications(&hook, before + 1).await[before..], ["Down resolved"]);
    restarted.start().await;
    wait_until_settled(&restarted).await;
    for _ in 0..2 {
        let_groups_flush(&restarted, &hook).await;
    }
    assert_eq!(hook.messages("/team")[before..], ["Down resolved"]);
}

/// The first peer is suspended before it notifies, so the second one notifies.
#[tokio::test]
#[ignore = "long"]
async fn long_a_resumed_peer_syncs_before_it_notifies() {
    let (hook, [one, two]) = (Sink::start().await, [free_addr(), free_addr()]);
    let yaml = alertmanager_yml(&hook).replace("group_wait: 0s", "group_wait: 5s");
    let restarted = peer(&yaml, one, two).flag("--cluster.peer-name=a").start().await;
    let other_peer = peer(&yaml, two, one).flag("--cluster.peer-name=b").start().await;
    for tocsin in [&restarted, &other_peer] {
        wait_until_settled(tocsin).await;
    }
    let mut alerts = [fires("shop", "Down", 3600.0)];
    alerts[0]["startsAt"] = super::from_now(0.0).into();
    push(&restarted, &alerts).await;
    restarted.signal("STOP").await;
    push(&other_peer, &alerts).await;
    wait_for_notifications(&hook, 1).await;
    sleep(Duration::from_secs(12)).await;
    restarted.signal("CONT").await;
    wait_until_accepting(&restarted).await;
    let_groups_flush(&restarted, &hook).await;
    assert_eq!(hook.messages("/team"), ["Down firing"]);
}

/// A rule engine that stops sending has not resolved its alerts. tocsin raises an alert about it
/// until it sends again.
#[tokio::test]
async fn a_rule_engine_that_falls_silent_is_reported() {
    let hook = Sink::start().await;
    let tocsin = notifying(&alertmanager_yml(&hook)).start().await;
    let alerts = [fires("shop", "Down", 1.0), fires("shop", "Slow", 1.0)];
    // Only a sender that has resent an alert is expected to keep resending.
    push(&tocsin, &alerts).await;
    push(&tocsin, &alerts).await;
    let reported = |status: &'static str| {
        let hook = &hook;
        async move {
            let accepted = hook.deliveries();
            let mut alerts = accepted.iter().flat_map(Received::alerts);
            let is_report = |alert: &&Value| {
                alert["labels"]["alertname"] == "RuleEngineSilent"
                    && alert["labels"]["rule_engine"] == "http://prometheus-0:9090"
                    && alert["status"] == status
            };
            alerts.find(is_report).map(drop)
        }
    };
    eventually("RuleEngineSilent fires", || reported("firing")).await;
    let ready = tocsin.get("/-/ready?verbose").await.expect("a response");
    assert!(ready.contains("http://prometheus-0:9090 has been silent since"), "{ready}");
    let rule_engine = &["rule_engine=\"http://prometheus-0:9090\""];
    let silent_alerts = async |wanted: Option<f64>| {
        eventually(&format!("the gauge of silent alerts is {wanted:?}"), || async {
            let gauge = tocsin.metric("tocsin_rule_engine_silent_alerts", rule_engine).await;
            (gauge == wanted).then_some(())
        })
        .await;
    };
    silent_alerts(Some(2.0)).await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    eventually("RuleEngineSilent resolves", || reported("resolved")).await;
    silent_alerts(None).await;
}

/// No push follows the timer that sends the page, so only its own record shows that it was sent.
#[tokio::test]
async fn a_page_that_was_in_flight_at_a_crash_is_resolved() {
    let hook = Sink::start().await;
    hook.set_reply(Reply::Held);
    let config = format!(
        "route: {{receiver: team, group_wait: 1s, group_interval: 1s}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: 'http://{}'}}]}}]\n",
        hook.address()
    );
    let mut tocsin = notifying(&config).start().await;
    let labels = json!({ "alertname": "Down" });
    push(&tocsin, &[json!({ "labels": labels })]).await;
    hook.wait_for_body(|body| body["status"] == "firing").await;
    tocsin.kill().await;

    // A repeat that is delivered would be reason enough for the resolve.
    hook.set_reply(Reply::Status(400));
    tocsin.start().await;
    push(&tocsin, &[json!({ "labels": labels, "endsAt": ago(0) })]).await;
    hook.wait_for_body(|body| body["status"] == "resolved").await;
}
