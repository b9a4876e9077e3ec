//! The config changes while alerts fire. The old receiver gets exactly one resolve, and the new one
//! gets what Alertmanager would send.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::sleep;

use super::{
    assert_last_notification, fires, let_groups_flush, notifying, push, resolved, routes_yml,
    wait_for_notifications,
};
use crate::harness::{Reply, Sink, Tocsin, eventually};

/// Shortens `repeat_interval`, so that an unwanted repeat shows soon.
fn repeating(yaml: &str) -> String {
    yaml.replace("repeat_interval: 1h", "repeat_interval: 1s")
}

async fn reload(tocsin: &Tocsin, alertmanager_yml: &str) {
    tocsin.set_config(alertmanager_yml);
    assert_eq!(tocsin.reload().await, (200, String::new()));
}

/// Waits until the receiver at `/other` has at least `count` notifications, and returns them.
async fn wait_for_other(hook: &Sink, count: usize) -> Vec<String> {
    eventually(&format!("{count} notifications at the other receiver"), || async {
        let messages = hook.messages("/other");
        (messages.len() >= count).then_some(messages)
    })
    .await
}

#[tokio::test]
async fn an_alert_routed_to_another_team_repeats_only_there() {
    let hook = Sink::start().await;
    let tocsin = notifying(&repeating(&routes_yml(&hook, ""))).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    wait_for_notifications(&hook, 1).await;
    reload(&tocsin, &repeating(&routes_yml(&hook, "- {matchers: [job=shop], receiver: other}")))
        .await;
    wait_for_other(&hook, 1).await;
    let old = hook.messages("/team").len();
    wait_for_other(&hook, 4).await;
    assert_eq!(hook.messages("/team").len(), old, "the old team is not paged again");
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_eq!(wait_for_notifications(&hook, old + 1).await[old..], ["Down resolved"]);
    eventually("the new team receives the resolve", || async {
        hook.messages("/other").contains(&"Down resolved".to_owned()).then_some(())
    })
    .await;
    let before = hook.deliveries().len();
    let_groups_flush(&tocsin, &hook).await;
    assert_eq!(hook.deliveries().len(), before + 1, "only the clock alert is notified");
    tocsin.assert_balance().await;
}

/// The old and the new groups each have an incident, which must be resolved under the key that
/// opened it.
#[tokio::test]
async fn a_changed_group_by_repeats_only_in_the_new_groups() {
    let hook = Sink::start().await;
    let yaml = repeating(&routes_yml(&hook, ""));
    let tocsin = notifying(&yaml).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0), fires("shop", "Slow", 3600.0)]).await;
    wait_for_notifications(&hook, 1).await;
    reload(&tocsin, &yaml.replacen("group_by: [job]", "group_by: [job, alertname]", 1)).await;
    eventually("the new groups are notified", || async {
        hook.messages("/team").pop().filter(|message| !message.contains(','))
    })
    .await;
    let old = hook.messages("/team").len();
    let since = wait_for_notifications(&hook, old + 6).await.split_off(old);
    assert!(since.iter().all(|message| !message.contains(',')), "not in the old group: {since:?}");

    push(&tocsin, &[resolved("shop", "Down"), resolved("shop", "Slow")]).await;
    let closed = || {
        let keys = |status: &str| -> BTreeSet<String> {
            let accepted = hook.deliveries();
            let of = accepted
                .iter()
                .filter(|request| request.path == "/team" && request.body["status"] == status);
            of.map(|request| request.body["groupKey"].to_string()).collect()
        };
        (keys("resolved"), keys("firing"))
    };
    eventually("each incident is closed under its key", || async {
        let (closed, opened) = closed();
        (opened.len() == 3 && closed == opened).then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}

/// An edited matcher creates a new group. The alert resolves for less than `group_interval`, during
/// which only the old group flushes. The receiver must not be left with "resolved".
#[tokio::test]
async fn a_flapping_alert_ends_as_firing_after_a_matcher_is_edited() {
    let hook = Sink::start().await;
    let tocsin =
        notifying(&routes_yml(&hook, "- {matchers: ['job=shop'], receiver: team}")).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    wait_for_notifications(&hook, 1).await;
    // Offsets the new group's flushes by half an interval.
    sleep(Duration::from_millis(500)).await;
    reload(&tocsin, &routes_yml(&hook, "- {matchers: ['job=~\"shop|other\"'], receiver: team}"))
        .await;
    assert_eq!(wait_for_notifications(&hook, 2).await, ["Down firing", "Down firing"]);
    push(&tocsin, &[resolved("shop", "Down")]).await;
    sleep(Duration::from_millis(750)).await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    assert_last_notification(&tocsin, &hook, "Down firing").await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_last_notification(&tocsin, &hook, "Down resolved").await;
    tocsin.assert_balance().await;
}

/// A route is removed, and its receiver stays defined. With `restarts`, a restart applies the
/// change. Otherwise a reload does, and a restart follows.
async fn assert_a_removed_route_sends_its_resolve(restarts: bool) {
    let hook = Sink::start().await;
    let mut tocsin =
        notifying(&routes_yml(&hook, "- {matchers: [job=shop], receiver: other}")).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    wait_for_other(&hook, 1).await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    if restarts {
        assert_eq!(tocsin.stop().await, Some(0));
        tocsin.set_config(&routes_yml(&hook, ""));
    } else {
        reload(&tocsin, &routes_yml(&hook, "")).await;
        assert_eq!(tocsin.stop().await, Some(0));
    }
    tocsin.start().await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_eq!(wait_for_other(&hook, 2).await, ["Down firing", "Down resolved"]);
    for _ in 0..2 {
        let_groups_flush(&tocsin, &hook).await;
    }
    assert_eq!(hook.messages("/other").len(), 2);
    let failed =
        tocsin.metric("alertmanager_notifications_failed_total", &[]).await.unwrap_or_default();
    assert_eq!(failed, 0.0, "{}", tocsin.log());
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_route_removed_by_a_restart_sends_its_resolve() {
    assert_a_removed_route_sends_its_resolve(true).await;
}

#[tokio::test]
async fn a_route_removed_before_a_restart_sends_its_resolve() {
    assert_a_removed_route_sends_its_resolve(false).await;
}

/// A receiver loses both its route and its CA file. Its resolve cannot be sent, and must not be
/// retried forever.
#[tokio::test]
async fn the_resolve_for_a_broken_unrouted_receiver_is_dropped() {
    let hook = Sink::start().await;
    let mut tocsin =
        notifying(&routes_yml(&hook, "- {matchers: [job=shop], receiver: other}")).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    wait_for_other(&hook, 1).await;
    assert_eq!(tocsin.stop().await, Some(0));
    let url = format!("'http://{}/other'", hook.address());
    let broken = format!("{url}, http_config: {{tls_config: {{ca_file: gone.pem}}}}");
    tocsin.set_config(&routes_yml(&hook, "").replace(&url, &broken));
    tocsin.start().await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    for _ in 0..2 {
        let_groups_flush(&tocsin, &hook).await;
    }
    assert_eq!(hook.messages("/other"), ["Down firing"]);
    assert!(!tocsin.log().contains("Notify for alerts failed"), "{}", tocsin.log());
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    tocsin.assert_balance().await;
}

/// The page is in flight when tocsin is killed, so the receiver may have it. Its route is gone
/// after the restart.
#[tokio::test]
async fn a_page_in_flight_is_resolved_although_its_route_is_removed() {
    let hook = Sink::start().await;
    let routes = "- {matchers: [job=shop], receiver: other}";
    let mut tocsin = notifying(&routes_yml(
        &hook,
        &format!("{routes}\n- {{matchers: [job=b], receiver: other}}"),
    ))
    .start()
    .await;
    hook.set_handler(|request| if request.path == "/other" { Reply::Held } else { Reply::Ok });
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    wait_for_other(&hook, 1).await;
    tocsin.kill().await;
    hook.set_handler(|_| Reply::Ok);
    tocsin.set_config(&routes_yml(&hook, "- {matchers: [job=b], receiver: other}"));
    tocsin.start().await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    eventually("the resolve at the receiver that may have had the page", || async {
        (hook.messages("/other").pop()? == "Down resolved").then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}
