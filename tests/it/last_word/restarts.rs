//! We are away, and come back: nobody hears of it.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    Server, a_while, alertmanager_yml, all_recorded, fires, heard, listens_again, notifying, push,
    resolved,
};
use crate::harness::{Tocsin, TocsinBuilder, eventually, free_addr};

/// How we go.
#[derive(Debug, Clone, Copy)]
enum Stop {
    Terminated,
    Killed,
}

impl Stop {
    async fn meet(self, tocsin: &mut Tocsin) {
        match self {
            Self::Terminated => assert_eq!(tocsin.stop().await, Some(0)),
            Self::Killed => tocsin.kill().await,
        }
    }
}

/// An alert times out while we are away, and its rule engine is heard some time after our start, or never.
async fn a_timeout_while_away_is_not_notified(stop: Stop) {
    let hook = Server::start().await;
    let mut tocsin = notifying(&alertmanager_yml(&hook)).start().await;
    push(&tocsin, &[fires("shop", "Down", 2.0)]).await;
    heard(&hook, 1).await;
    all_recorded(&tocsin, &[fires("shop", "Down", 2.0)]).await;
    stop.meet(&mut tocsin).await;
    sleep(Duration::from_millis(2100)).await;
    tocsin.start().await;
    a_while(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team"), ["Down firing"], "before the rule engine is heard");
    push(&tocsin, &[fires("shop", "Down", 60.0)]).await;
    a_while(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team"), ["Down firing"], "it fires on");
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_eq!(heard(&hook, 2).await, ["Down firing", "Down resolved"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_timeout_while_we_were_stopped_is_not_notified() {
    a_timeout_while_away_is_not_notified(Stop::Terminated).await;
}

#[tokio::test]
async fn a_timeout_while_we_were_killed_is_not_notified() {
    a_timeout_while_away_is_not_notified(Stop::Killed).await;
}

/// The process stands still for longer than the alert is valid. A push waits in its socket meanwhile.
#[tokio::test]
async fn a_timeout_while_we_were_suspended_is_not_notified() {
    let hook = Server::start().await;
    let tocsin = notifying(&alertmanager_yml(&hook)).start().await;
    push(&tocsin, &[fires("shop", "Down", 4.0)]).await;
    heard(&hook, 1).await;
    // A request that is still open would time out during the suspension, and be repeated.
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    tocsin.signal("STOP").await;
    let late = [fires("shop", "Down", 4.0), fires("shop", "New", 4.0)];
    let waiting = tokio::spawn({
        let api = (*tocsin).clone();
        async move { api.push(&late.into_iter().collect()).await }
    });
    sleep(Duration::from_secs(15)).await;
    tocsin.signal("CONT").await;
    assert_eq!(waiting.await.expect("an answer"), Ok(503), "its sender will repeat it");
    listens_again(&tocsin).await;
    a_while(&tocsin, &hook).await;
    push(&tocsin, &[fires("shop", "Down", 60.0)]).await;
    a_while(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team"), ["Down firing"]);
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_eq!(heard(&hook, 2).await, ["Down firing", "Down resolved"]);
}

/// Two alerts of one group are paged. After our start one is resolved before the other is heard: a message about the
/// first alone would read "all resolved", and close the incident.
#[tokio::test]
async fn what_is_not_confirmed_counts_as_firing_in_the_message() {
    let hook = Server::start().await;
    let mut tocsin = notifying(&alertmanager_yml(&hook)).start().await;
    let both = || [fires("shop", "Down", 2.0), fires("shop", "Slow", 2.0)];
    push(&tocsin, &both()).await;
    assert_eq!(heard(&hook, 1).await, ["Down firing, Slow firing"]);
    all_recorded(&tocsin, &both()).await;
    tocsin.kill().await;
    sleep(Duration::from_millis(2100)).await;
    tocsin.start().await;
    push(&tocsin, &[resolved("shop", "Slow")]).await;
    assert_eq!(heard(&hook, 2).await[1..], ["Down firing, Slow resolved"]);
    a_while(&tocsin, &hook).await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_eq!(heard(&hook, 3).await[2..], ["Down resolved"]);
    a_while(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team").len(), 3);
}

/// An alert whose group still waits when we are killed is paged if it is still valid, and forgotten until it is heard
/// again if it is not.
#[tokio::test]
async fn the_first_page_is_owed_while_the_alert_is_valid() {
    let hook = Server::start().await;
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
    a_while(&tocsin, &hook).await;
    assert_eq!(heard(&hook, 1).await, ["Valid firing"]);
    push(&tocsin, &[fires("Expired", "Expired", 60.0)]).await;
    assert_eq!(heard(&hook, 2).await, ["Valid firing", "Expired firing"]);
    tocsin.assert_balance().await;
}

/// A member of a cluster that notifies.
fn member(yaml: &str, own: std::net::SocketAddr, other: std::net::SocketAddr) -> TocsinBuilder {
    notifying(yaml)
        .flag(format!("--cluster.listen-address={own}"))
        .flag(format!("--cluster.peer={other}"))
        .flag("--cluster.peer-timeout=1s")
        // It settles four times as fast.
        .flag("--cluster.gossip-interval=50ms")
}

async fn settled(tocsin: &Tocsin) {
    eventually("the cluster has settled", || async {
        let status = tocsin.json("/api/v2/status").await;
        let members = status["cluster"]["peers"].as_array()?.len();
        (status["cluster"]["status"] == "ready" && members == 2).then_some(())
    })
    .await;
}

/// One member is away for longer than the alert is valid, while the other hears of it all the time.
#[tokio::test]
async fn a_member_that_comes_back_closes_nothing() {
    let hook = Server::start().await;
    let (yaml, [one, two]) = (alertmanager_yml(&hook), [free_addr(), free_addr()]);
    let mut away = member(&yaml, one, two).start().await;
    let stays = member(&yaml, two, one).start().await;
    for tocsin in [&away, &stays] {
        settled(tocsin).await;
    }
    push(&stays, &[fires("shop", "Down", 3600.0)]).await;
    heard(&hook, 1).await;
    a_while(&stays, &hook).await;
    push(&away, &[fires("shop", "Down", 3.0)]).await;
    away.kill().await;
    sleep(Duration::from_millis(3100)).await;
    let before = hook.messages("/team");
    away.start().await;
    settled(&away).await;
    for _ in 0..2 {
        a_while(&away, &hook).await;
        assert_eq!(hook.messages("/team"), before);
        push(&away, &[fires("shop", "Down", 3600.0)]).await;
    }
    for tocsin in [&away, &stays] {
        push(tocsin, &[resolved("shop", "Down")]).await;
    }
    heard(&hook, before.len() + 1).await;
    a_while(&stays, &hook).await;
    assert_eq!(hook.messages("/team")[before.len()..], ["Down resolved"]);
}

/// One member is away while an alert is resolved, and the other says so: the one that is back remembers that it fires.
#[tokio::test]
async fn a_member_that_comes_back_does_not_page_for_what_is_over() {
    let hook = Server::start().await;
    let (yaml, [one, two]) = (alertmanager_yml(&hook), [free_addr(), free_addr()]);
    let mut away = member(&yaml, one, two).start().await;
    let stays = member(&yaml, two, one).start().await;
    for tocsin in [&away, &stays] {
        settled(tocsin).await;
    }
    for tocsin in [&away, &stays] {
        push(tocsin, &[fires("shop", "Down", 60.0)]).await;
    }
    heard(&hook, 1).await;
    for tocsin in [&away, &stays] {
        a_while(tocsin, &hook).await;
    }
    let before = hook.messages("/team").len();
    away.kill().await;
    push(&stays, &[resolved("shop", "Down")]).await;
    assert_eq!(heard(&hook, before + 1).await[before..], ["Down resolved"]);
    away.start().await;
    settled(&away).await;
    for _ in 0..2 {
        a_while(&away, &hook).await;
    }
    assert_eq!(hook.messages("/team")[before..], ["Down resolved"]);
}

/// The member whose turn is first stands still before it notifies, and the other one does it.
#[tokio::test]
#[ignore = "long"]
async fn long_a_member_that_was_suspended_listens_before_it_notifies() {
    let (hook, [one, two]) = (Server::start().await, [free_addr(), free_addr()]);
    let yaml = alertmanager_yml(&hook).replace("group_wait: 0s", "group_wait: 5s");
    let away = member(&yaml, one, two).flag("--cluster.peer-name=a").start().await;
    let stays = member(&yaml, two, one).flag("--cluster.peer-name=b").start().await;
    for tocsin in [&away, &stays] {
        settled(tocsin).await;
    }
    let mut alerts = [fires("shop", "Down", 3600.0)];
    alerts[0]["startsAt"] = super::from_now(0.0).into();
    push(&away, &alerts).await;
    away.signal("STOP").await;
    push(&stays, &alerts).await;
    heard(&hook, 1).await;
    sleep(Duration::from_secs(12)).await;
    away.signal("CONT").await;
    listens_again(&away).await;
    a_while(&away, &hook).await;
    assert_eq!(hook.messages("/team"), ["Down firing"]);
}

/// A rule engine that has fallen silent has not resolved its alerts: people are notified of that, until it is heard again.
#[tokio::test]
async fn a_rule_engine_that_falls_silent_is_reported() {
    let hook = Server::start().await;
    let tocsin = notifying(&alertmanager_yml(&hook)).start().await;
    let of_prometheus = |mut alert: Value| {
        alert["generatorURL"] = json!("http://prometheus-0:9090/graph?g0.expr=up");
        alert
    };
    let alerts = [fires("shop", "Down", 1.0), fires("shop", "Slow", 1.0)].map(of_prometheus);
    // Who says it once need not repeat it.
    push(&tocsin, &alerts).await;
    push(&tocsin, &alerts).await;
    let reported = |status: &'static str| {
        let hook = &hook;
        async move {
            let taken = hook.taken();
            let mut alerts = taken.iter().flat_map(super::server::Request::alerts);
            let is_it = |alert: &&Value| {
                alert["labels"]["alertname"] == "RuleEngineSilent"
                    && alert["labels"]["rule_engine"] == "http://prometheus-0:9090"
                    && alert["status"] == status
            };
            alerts.find(is_it).map(drop)
        }
    };
    eventually("an alert of our own", || reported("firing")).await;
    let ready = tocsin.get("/-/ready?verbose").await.expect("an answer");
    assert!(ready.contains("http://prometheus-0:9090 is silent since"), "{ready}");
    let rule_engine = &["rule_engine=\"http://prometheus-0:9090\""];
    let silent_alerts = async |wanted: Option<f64>| {
        eventually(&format!("the gauge of silent alerts is {wanted:?}"), || async {
            let gauge = tocsin.metric("tocsin_rule_engine_silent_alerts", rule_engine).await;
            (gauge == wanted).then_some(())
        })
        .await;
    };
    silent_alerts(Some(2.0)).await;
    push(&tocsin, &[of_prometheus(fires("shop", "Down", 3600.0))]).await;
    eventually("its end", || reported("resolved")).await;
    silent_alerts(None).await;
}
