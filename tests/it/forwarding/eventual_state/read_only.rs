//! Startup on a disk that is read-only or full.

use super::{
    alertmanager_yml, fires, let_groups_flush, notifying, push, resolved, wait_for_notifications,
};
use crate::harness::Sink;

/// Executes its arguments, with `data` mounted read-only if the file `read-only` exists.
const MAYBE_READ_ONLY: &str = "if [ -e read-only ]; then mount --bind data data && mount -o remount,ro,bind data; fi; exec \"$@\"";

#[tokio::test]
#[ignore = "needs root"]
async fn a_full_disk_stops_the_journal_and_history_but_not_notifications() {
    const FULL: &str = r#"mkdir data; mount -t tmpfs -o size=64k none data && cat /dev/zero >data/fill; exec "$@""#;
    let hook = Sink::start().await;
    let tocsin = notifying(&alertmanager_yml(&hook))
        .launched_by(&["unshare", "--mount", "sh", "-c", FULL, "sh"])
        .start()
        .await;
    push(&tocsin, &[fires("a", "Down", 3600.0)]).await;
    assert_eq!(wait_for_notifications(&hook, 1).await, ["Down firing"]);
    tocsin.wait_for_log(&["The history cannot be written"]).await;
    let ready = tocsin.get("/-/ready?verbose").await.expect("a response");
    assert!(ready.contains("not durable") && ready.contains("history: not recording"), "{ready}");
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_read_only_disk_does_not_prevent_startup() {
    let hook = Sink::start().await;
    let mut tocsin = notifying(&alertmanager_yml(&hook))
        .launched_by(&["unshare", "--mount", "sh", "-c", MAYBE_READ_ONLY, "sh"])
        .start()
        .await;
    push(&tocsin, &[fires("a", "Before", 3600.0)]).await;
    wait_for_notifications(&hook, 1).await;
    assert_eq!(tocsin.stop().await, Some(0));
    tocsin.set_file("read-only", "");
    tocsin.start().await;
    let ready = tocsin.get("/-/ready?verbose").await.expect("a response");
    assert!(ready.contains("not durable"), "{ready}");
    push(&tocsin, &[resolved("a", "Before"), fires("b", "After", 3600.0)]).await;
    let mut messages = wait_for_notifications(&hook, 3).await;
    messages[1..].sort();
    assert_eq!(messages, ["Before firing", "After firing", "Before resolved"]);
    let_groups_flush(&tocsin, &hook).await;
    assert_eq!(hook.messages("/team").len(), 3);
    tocsin.assert_balance().await;
}
