//! The configuration changes under alerts that fire: the old receiver hears the resolve once and nothing else, the new
//! one what Alertmanager would send it.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::sleep;

use super::{
    Reply, Server, a_while, assert_last_word, fires, heard, notifying, push, resolved, routes_yml,
};
use crate::harness::{Tocsin, eventually};

/// `repeat_interval` is short, so that a repeat that should not be shows soon.
fn repeating(yaml: &str) -> String {
    yaml.replace("repeat_interval: 1h", "repeat_interval: 1s")
}

async fn reload(tocsin: &Tocsin, alertmanager_yml: &str) {
    tocsin.set_config(alertmanager_yml);
    assert_eq!(tocsin.reload().await, (200, String::new()));
}

/// Waits until the receiver at `/other` has heard so many messages, and gives them.
async fn heard_other(hook: &Server, count: usize) -> Vec<String> {
    eventually(&format!("{count} messages at the other receiver"), || async {
        let messages = hook.messages("/other");
        (messages.len() >= count).then_some(messages)
    })
    .await
}

#[tokio::test]
async fn an_alert_that_is_led_to_another_team_is_repeated_there_only() {
    let hook = Server::start().await;
    let tocsin = notifying(&repeating(&routes_yml(&hook, ""))).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    heard(&hook, 1).await;
    reload(&tocsin, &repeating(&routes_yml(&hook, "- {matchers: [job=shop], receiver: other}")))
        .await;
    heard_other(&hook, 1).await;
    let old = hook.messages("/team").len();
    heard_other(&hook, 4).await;
    assert_eq!(hook.messages("/team").len(), old, "the old team is not paged again");
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_eq!(heard(&hook, old + 1).await[old..], ["Down resolved"]);
    eventually("the new team hears the resolve", || async {
        hook.messages("/other").contains(&"Down resolved".to_owned()).then_some(())
    })
    .await;
    let before = hook.taken().len();
    a_while(&tocsin, &hook).await;
    assert_eq!(hook.taken().len(), before + 1, "nobody hears any more of it");
    tocsin.assert_balance().await;
}

/// Both groups of old and new labels have incidents of their own: each is closed under the key that opened it.
#[tokio::test]
async fn a_changed_group_by_repeats_only_in_the_new_groups() {
    let hook = Server::start().await;
    let yaml = repeating(&routes_yml(&hook, ""));
    let tocsin = notifying(&yaml).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0), fires("shop", "Slow", 3600.0)]).await;
    heard(&hook, 1).await;
    reload(&tocsin, &yaml.replacen("group_by: [job]", "group_by: [job, alertname]", 1)).await;
    eventually("the new groups are notified", || async {
        hook.messages("/team").pop().filter(|message| !message.contains(','))
    })
    .await;
    let old = hook.messages("/team").len();
    let since = heard(&hook, old + 6).await.split_off(old);
    assert!(since.iter().all(|message| !message.contains(',')), "not in the old group: {since:?}");

    push(&tocsin, &[resolved("shop", "Down"), resolved("shop", "Slow")]).await;
    let closed = || {
        let keys = |status: &str| -> BTreeSet<String> {
            let taken = hook.taken();
            let of = taken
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

/// An edited matcher makes a new group. The alert is over for less than a group's interval, in which the old group has
/// its turn and the new one has not: the receiver must not be left with "resolved".
#[tokio::test]
async fn after_an_edited_matcher_the_last_word_is_not_resolved_while_it_fires() {
    let hook = Server::start().await;
    let tocsin =
        notifying(&routes_yml(&hook, "- {matchers: ['job=shop'], receiver: team}")).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    heard(&hook, 1).await;
    // Half an interval apart.
    sleep(Duration::from_millis(500)).await;
    reload(&tocsin, &routes_yml(&hook, "- {matchers: ['job=~\"shop|other\"'], receiver: team}"))
        .await;
    assert_eq!(heard(&hook, 2).await, ["Down firing", "Down firing"]);
    push(&tocsin, &[resolved("shop", "Down")]).await;
    sleep(Duration::from_millis(750)).await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    assert_last_word(&tocsin, &hook, "Down firing").await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_last_word(&tocsin, &hook, "Down resolved").await;
    tocsin.assert_balance().await;
}

/// A route goes, and its receiver stays defined although nothing leads to it. `restarts`: by a restart, else by a
/// reload with a restart after it.
async fn a_removed_route_owes_the_resolve(restarts: bool) {
    let hook = Server::start().await;
    let mut tocsin =
        notifying(&routes_yml(&hook, "- {matchers: [job=shop], receiver: other}")).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    heard_other(&hook, 1).await;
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
    assert_eq!(heard_other(&hook, 2).await, ["Down firing", "Down resolved"]);
    for _ in 0..2 {
        a_while(&tocsin, &hook).await;
    }
    assert_eq!(hook.messages("/other").len(), 2);
    let failed =
        tocsin.metric("alertmanager_notifications_failed_total", &[]).await.unwrap_or_default();
    assert_eq!(failed, 0.0, "{}", tocsin.log());
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_route_removed_by_a_restart_owes_the_resolve() {
    a_removed_route_owes_the_resolve(true).await;
}

#[tokio::test]
async fn a_route_removed_before_a_restart_owes_the_resolve() {
    a_removed_route_owes_the_resolve(false).await;
}

/// The certificate of a receiver that no route leads to any more is gone: it cannot be notified, which is no error for ever.
#[tokio::test]
async fn a_receiver_without_a_route_that_cannot_be_built_owes_nothing_for_ever() {
    let hook = Server::start().await;
    let mut tocsin =
        notifying(&routes_yml(&hook, "- {matchers: [job=shop], receiver: other}")).start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    heard_other(&hook, 1).await;
    assert_eq!(tocsin.stop().await, Some(0));
    let url = format!("'http://{}/other'", hook.address());
    let broken = format!("{url}, http_config: {{tls_config: {{ca_file: gone.pem}}}}");
    tocsin.set_config(&routes_yml(&hook, "").replace(&url, &broken));
    tocsin.start().await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    for _ in 0..2 {
        a_while(&tocsin, &hook).await;
    }
    assert_eq!(hook.messages("/other"), ["Down firing"]);
    assert!(!tocsin.log().contains("Notify for alerts failed"), "{}", tocsin.log());
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    tocsin.assert_balance().await;
}

/// The page is on its way when we are killed, and the route is gone at the start: the receiver may have it.
#[tokio::test]
async fn a_page_without_an_answer_owes_the_resolve_though_its_route_is_gone() {
    let hook = Server::start().await;
    let routes = "- {matchers: [job=shop], receiver: other}";
    let mut tocsin = notifying(&routes_yml(
        &hook,
        &format!("{routes}\n- {{matchers: [job=b], receiver: other}}"),
    ))
    .start()
    .await;
    hook.answer(|request| if request.path == "/other" { Reply::Hold } else { Reply::Ok });
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    heard_other(&hook, 1).await;
    tocsin.kill().await;
    hook.answer(|_| Reply::Ok);
    tocsin.set_config(&routes_yml(&hook, "- {matchers: [job=b], receiver: other}"));
    tocsin.start().await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    eventually("the resolve at the receiver that may have had the page", || async {
        (hook.messages("/other").pop()? == "Down resolved").then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}
