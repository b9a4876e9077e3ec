//! The disk has become read-only or full, and we are started on it.

use super::{Server, a_while, alertmanager_yml, fires, heard, notifying, push, resolved};

/// Starts its arguments, with `data` read-only if there is a file `read-only` beside it.
const ON_THE_DISK: &str = "if [ -e read-only ]; then mount --bind data data && mount -o remount,ro,bind data; fi; exec \"$@\"";

#[tokio::test]
#[ignore = "needs root"]
async fn a_full_disk_stops_journal_and_history_and_no_notification() {
    const FULL: &str = r#"mkdir data; mount -t tmpfs -o size=64k none data && cat /dev/zero >data/fill; exec "$@""#;
    let hook = Server::start().await;
    let tocsin = notifying(&alertmanager_yml(&hook))
        .launched_by(&["unshare", "--mount", "sh", "-c", FULL, "sh"])
        .start()
        .await;
    push(&tocsin, &[fires("a", "Down", 3600.0)]).await;
    assert_eq!(heard(&hook, 1).await, ["Down firing"]);
    tocsin.wait_for_log(&["The history cannot be written"]).await;
    let ready = tocsin.get("/-/ready?verbose").await.expect("an answer");
    assert!(ready.contains("not durable") && ready.contains("history: not written"), "{ready}");
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_read_only_disk_does_not_prevent_a_start() {
    let hook = Server::start().await;
    let mut tocsin = notifying(&alertmanager_yml(&hook))
        .launched_by(&["unshare", "--mount", "sh", "-c", ON_THE_DISK, "sh"])
        .start()
        .await;
    push(&tocsin, &[fires("a", "Before", 3600.0)]).await;
    heard(&hook, 1).await;
    assert_eq!(tocsin.stop().await, Some(0));
    tocsin.set_file("read-only", "");
    tocsin.start().await;
    let ready = tocsin.get("/-/ready?verbose").await.expect("an answer");
    assert!(ready.contains("not durable"), "{ready}");
    push(&tocsin, &[resolved("a", "Before"), fires("b", "After", 3600.0)]).await;
    let mut messages = heard(&hook, 3).await;
    messages[1..].sort();
    assert_eq!(messages, ["Before firing", "After firing", "Before resolved"]);
    a_while(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team").len(), 3);
    tocsin.assert_balance().await;
}
