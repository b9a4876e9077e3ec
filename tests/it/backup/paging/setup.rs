//! Warnings about setups that lose pages without any request failing.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use jiff::fmt::rfc2822::DateTimePrinter;

use super::{Pager, alertmanager_yml, sidecar};
use crate::harness::{MockServer, Tocsin, ago, eventually};

/// The part of an Alertmanager's `/api/v2/status` that tocsin reads.
pub(super) const STATUS: &str = r#"{"uptime":"2026-01-01T00:00:00.000Z"}"#;

async fn readiness(tocsin: &Tocsin) -> String {
    tocsin.get("/-/ready?verbose").await.expect("a response")
}

pub(super) async fn wait_for_readiness(tocsin: &Tocsin, text: &str) {
    let has_text = || async { readiness(tocsin).await.contains(text).then_some(()) };
    eventually(&format!("{text:?} in the readiness"), has_text).await;
}

#[tokio::test]
async fn a_clock_that_differs_from_the_alertmanagers_is_reported_until_it_agrees() {
    let ahead = Arc::new(AtomicI64::new(330));
    let offset = Arc::clone(&ahead);
    let alertmanager = MockServer::start(move |_| {
        let now = ago(-offset.load(Ordering::Relaxed)).parse().expect("a time");
        let date = DateTimePrinter::new().timestamp_to_rfc9110_string(&now).expect("a date");
        (200, vec![("date", date)], STATUS.to_owned())
    })
    .await;
    let pager = Pager::start().await;
    let tocsin = sidecar(&alertmanager.address(), &alertmanager_yml(&pager), "1s").start().await;
    tocsin.wait_for_log(&["level=WARN", "clock is 5m", "ahead of tocsin's"]).await;
    wait_for_readiness(&tocsin, "ahead of tocsin's").await;

    ahead.store(-90, Ordering::Relaxed);
    wait_for_readiness(&tocsin, "behind tocsin's").await;

    ahead.store(30, Ordering::Relaxed);
    let is_clean = || async { (!readiness(&tocsin).await.contains("setup:")).then_some(()) };
    eventually("no warning", is_clean).await;
    assert_eq!(tocsin.log().matches("Synchronize the clocks").count(), 1);
}
