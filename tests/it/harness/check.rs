//! Waits for a sidecar's check and for its reads of the Alertmanagers.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use tokio::time::Instant;

use super::{DEADLINE, Tocsin, eventually};

/// Repeats `tocsin check` until it exits with `code` and prints all of `parts`.
pub(crate) async fn wait_for_check(tocsin: &Tocsin, code: i32, parts: &[&str]) -> String {
    let deadline = Instant::now() + DEADLINE;
    loop {
        let output = tocsin.command(&["check"]).await;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.code() == Some(code) && parts.iter().all(|part| text.contains(part)) {
            let passing =
                ["PROTECTED", "Forwarding works", "Forwarding and the", "The receivers work"];
            let passes = passing.iter().any(|start| text.starts_with(start));
            assert_eq!(passes, code == 0, "{text}");
            return text;
        }
        assert!(
            Instant::now() < deadline,
            "wanted {code} and {parts:?}:\n{text}\n{}",
            tocsin.log()
        );
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

/// Waits until the check's JSON has `finding`. Its text omits healthy findings under a warning.
pub(crate) async fn wait_for_finding(tocsin: &Tocsin, finding: &str) {
    let has_finding =
        || async { tocsin.printed(&["check", "--json"]).await.contains(finding).then_some(()) };
    eventually(finding, has_finding).await;
}

/// Runs the drill, and waits for PROTECTED.
pub(crate) async fn prove(tocsin: &Tocsin) {
    let output = tocsin.command(&["check", "--drill", "--wait=1m"]).await;
    assert!(output.status.success(), "{}{output:?}", String::from_utf8_lossy(&output.stdout));
}

/// Waits for a round that begins more than `delay` from now, and has a wanted result for each
/// Alertmanager.
pub(crate) async fn wait_for_round_after(
    tocsin: &Tocsin,
    delay: Duration,
    is_wanted: fn(&Value) -> bool,
) {
    let wanted = Timestamp::now() + delay;
    tokio::time::sleep(delay).await;
    eventually("a later read", || async {
        let queues = tocsin.json("/api/v1/queues").await;
        let round = &queues["data"]["confirmation"];
        let read_at: Timestamp = round["readAt"].as_str()?.parse().expect("a time");
        let logs = round["logs"].as_array().expect("the logs");
        (read_at > wanted && logs.iter().all(is_wanted)).then_some(())
    })
    .await;
}
