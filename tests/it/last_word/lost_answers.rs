//! A receiver takes a message, and its answer is lost: it may have heard or not, and the next message must be right
//! in both cases.

use super::{
    Reply, Server, a_while, alertmanager_yml, assert_last_word, fires, heard, notifying, push,
    resolved,
};
use crate::harness::Tocsin;

/// "Resolved" is with the receiver, its answer is not here, and the alert fires again.
async fn resolved_without_an_answer(hook: &Server) -> Tocsin {
    let tocsin =
        notifying(&alertmanager_yml(hook)).flag("--alertmanager.drain-deadline=1s").start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    heard(hook, 1).await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    hook.answer(|request| if request.path == "/team" { Reply::Hold } else { Reply::Ok });
    push(&tocsin, &[resolved("shop", "Down")]).await;
    assert_eq!(heard(hook, 2).await, ["Down firing", "Down resolved"]);
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    tocsin
}

async fn assert_firing_then_resolved(tocsin: &Tocsin, hook: &Server) {
    assert_last_word(tocsin, hook, "Down firing").await;
    push(tocsin, &[resolved("shop", "Down")]).await;
    assert_last_word(tocsin, hook, "Down resolved").await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn killed_after_a_resolve_without_an_answer() {
    let hook = Server::start().await;
    let mut tocsin = resolved_without_an_answer(&hook).await;
    tocsin.kill().await;
    hook.answer(|_| Reply::Ok);
    tocsin.start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    assert_firing_then_resolved(&tocsin, &hook).await;
}

/// The stop waits for the answer as long as it may.
#[tokio::test]
async fn stopped_after_a_resolve_without_an_answer() {
    let hook = Server::start().await;
    let mut tocsin = resolved_without_an_answer(&hook).await;
    hook.answer(|_| Reply::Ok);
    assert_eq!(tocsin.stop().await, Some(0));
    tocsin.start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    assert_firing_then_resolved(&tocsin, &hook).await;
}

/// Without a restart: the request hangs until its group gives it up, which is after ten seconds at the least.
#[tokio::test]
async fn given_up_after_a_resolve_without_an_answer() {
    let hook = Server::start().await;
    let tocsin = resolved_without_an_answer(&hook).await;
    let failed = &["integration=\"webhook\"", "reason="];
    crate::harness::eventually("the request is given up", || async {
        let failed = tocsin.metric("alertmanager_notifications_failed_total", failed).await?;
        (failed >= 1.0).then_some(())
    })
    .await;
    hook.answer(|_| Reply::Ok);
    assert_firing_then_resolved(&tocsin, &hook).await;
}

/// A firing whose answer is lost by a kill owes the resolve, although nobody knows whether it was heard.
#[tokio::test]
async fn killed_after_a_page_without_an_answer() {
    let hook = Server::start().await;
    let mut tocsin = notifying(&alertmanager_yml(&hook)).start().await;
    hook.answer(|request| if request.path == "/team" { Reply::Hold } else { Reply::Ok });
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    heard(&hook, 1).await;
    push(&tocsin, &[resolved("shop", "Down")]).await;
    tocsin.kill().await;
    hook.answer(|_| Reply::Ok);
    tocsin.start().await;
    assert_last_word(&tocsin, &hook, "Down resolved").await;
    tocsin.assert_balance().await;
}

/// A clean stop waits for the notifications that are on their way: none is sent again.
#[tokio::test]
async fn a_clean_stop_waits_for_notifications_on_their_way() {
    let hook = Server::start().await;
    let mut tocsin = notifying(&alertmanager_yml(&hook)).start().await;
    hook.answer(|request| if request.path == "/team" { Reply::Hold } else { Reply::Ok });
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    heard(&hook, 1).await;
    tocsin.signal("TERM").await;
    // Time enough to end without the answer, if it did.
    tokio::time::sleep(std::time::Duration::from_millis(500)).await;
    hook.answer(|_| Reply::Ok);
    hook.release();
    assert_eq!(tocsin.exit_code().await, Some(0));
    tocsin.start().await;
    push(&tocsin, &[fires("shop", "Down", 3600.0)]).await;
    a_while(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team"), ["Down firing"]);
    tocsin.assert_balance().await;
}
