//! A receiver gets a notification, but its response is lost. tocsin cannot know whether it was
//! delivered, so the next notification must be correct in both cases.

use super::{
    alertmanager_yml, assert_last_notification, fires, let_groups_flush, notifying, push, resolved,
    wait_for_notifications,
};
use crate::harness::{Reply, Sink, Tocsin};

/// The receiver has the resolve but has not responded, and the alert fires again.
async fn resolved_without_a_response(hook: &Sink) -> Tocsin {
    let tocsin =
        notifying(&alertmanager_yml(hook)).flag("--alertmanager.drain-deadline=1s").start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    wait_for_notifications(hook, 1).await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    hook.set_handler(|request| if request.path == "/team" { Reply::Held } else { Reply::Ok });
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_eq!(wait_for_notifications(hook, 2).await, ["Down firing", "Down resolved"]);
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    tocsin
}

async fn assert_firing_then_resolved(tocsin: &Tocsin, hook: &Sink) {
    assert_last_notification(tocsin, hook, "Down firing").await;
    push(tocsin, &[resolved("shop", "Down")]).await;
    assert_last_notification(tocsin, hook, "Down resolved").await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_refiring_alert_is_notified_after_a_kill_with_a_resolve_in_flight() {
    let hook = Sink::start().await;
    let mut tocsin = resolved_without_a_response(&hook).await;
    tocsin.kill().await;
    hook.set_handler(|_| Reply::Ok);
    tocsin.start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    assert_firing_then_resolved(&tocsin, &hook).await;
}

/// The shutdown waits for the response until the drain deadline.
#[tokio::test]
async fn a_refiring_alert_is_notified_after_a_shutdown_with_a_resolve_in_flight() {
    let hook = Sink::start().await;
    let mut tocsin = resolved_without_a_response(&hook).await;
    hook.set_handler(|_| Reply::Ok);
    assert_eq!(tocsin.stop().await, Some(0));
    tocsin.start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    assert_firing_then_resolved(&tocsin, &hook).await;
}

/// The request hangs until the group's flush times out, which takes at least 10s.
#[tokio::test]
async fn a_refiring_alert_is_notified_after_a_resolve_timed_out() {
    let hook = Sink::start().await;
    let tocsin = resolved_without_a_response(&hook).await;
    let failed = &["integration=\"webhook\"", "reason="];
    crate::harness::eventually("the request times out", || async {
        let failed = tocsin.metric("alertmanager_notifications_failed_total", failed).await?;
        (failed >= 1.0).then_some(())
    })
    .await;
    hook.set_handler(|_| Reply::Ok);
    assert_firing_then_resolved(&tocsin, &hook).await;
}

/// The page may have been delivered, so its resolve must be sent.
#[tokio::test]
async fn a_resolve_is_sent_after_a_kill_with_the_page_in_flight() {
    let hook = Sink::start().await;
    let mut tocsin = notifying(&alertmanager_yml(&hook)).start().await;
    hook.set_handler(|request| if request.path == "/team" { Reply::Held } else { Reply::Ok });
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    wait_for_notifications(&hook, 1).await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    tocsin.kill().await;
    hook.set_handler(|_| Reply::Ok);
    tocsin.start().await;
    assert_last_notification(&tocsin, &hook, "Down resolved").await;
    tocsin.assert_balance().await;
}

/// No notification is sent again after the restart.
#[tokio::test]
async fn a_clean_shutdown_waits_for_notifications_in_flight() {
    let hook = Sink::start().await;
    let mut tocsin = notifying(&alertmanager_yml(&hook)).start().await;
    hook.set_handler(|request| if request.path == "/team" { Reply::Held } else { Reply::Ok });
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    wait_for_notifications(&hook, 1).await;
    tocsin.signal("TERM").await;
    // A tocsin that did not wait for the response would exit in this time.
    tokio::time::sleep(std::time::Duration::from_millis(500)).await;
    hook.set_handler(|_| Reply::Ok);
    hook.release();
    assert_eq!(tocsin.exit_code().await, Some(0));
    tocsin.start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    let_groups_flush(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team"), ["Down firing"]);
    tocsin.assert_balance().await;
}
