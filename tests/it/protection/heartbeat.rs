//! `--heartbeat.url`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use super::{paging, wait_for_check};
use crate::harness::{MockServer, Reply, Sink, Tocsin, TocsinBuilder, eventually, firing};

/// With this, the heartbeat is due at every verdict.
const FAST: &str = "--prometheus.poll-interval=100ms";

/// An external dead man's switch.
pub(crate) struct Switch {
    server: MockServer,
    status: Arc<AtomicU16>,
}

impl Switch {
    pub(crate) async fn start() -> Self {
        let status = Arc::new(AtomicU16::new(200));
        let shared = Arc::clone(&status);
        let respond = move |_: &_| (shared.load(Ordering::Relaxed), Vec::new(), String::new());
        Self { server: MockServer::start(respond).await, status }
    }

    pub(crate) fn url(&self, token: &str) -> String {
        format!("http://{}/ping/{token}", self.server.address())
    }

    fn beats(&self) -> usize {
        self.server.requests().len()
    }

    pub(crate) async fn wait_for_beat(&self) {
        let before = self.beats();
        eventually("a heartbeat", || async { (self.beats() > before).then_some(()) }).await;
    }

    /// `period` is the heartbeat's. One request may still be in flight.
    pub(crate) async fn assert_stopped(&self, period: Duration) {
        let before = self.beats();
        tokio::time::sleep(period * 3).await;
        assert!(self.beats() <= before + 1, "{before} heartbeats, then {}", self.beats());
    }
}

async fn assert_stopped(switch: &Switch) {
    switch.assert_stopped(Duration::from_millis(700)).await;
}

async fn standalone(sink: &Sink, flag: String) -> Tocsin {
    TocsinBuilder::new(&paging(sink, "/pager")).flag(FAST).flag(flag).start().await
}

#[tokio::test]
async fn the_heartbeat_follows_the_verdict() {
    let (sink, switch) = (Sink::start().await, Switch::start().await);
    let tocsin = standalone(&sink, format!("--heartbeat.url={}", switch.url("a"))).await;
    wait_for_check(&tocsin, 1, &["✓ Heartbeat      starts once tocsin is protected"]).await;
    assert_eq!(switch.beats(), 0);
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    wait_for_check(&tocsin, 0, &["✓ Heartbeat      last sent"]).await;
    switch.wait_for_beat().await;

    sink.set_reply_at("/pager", Reply::Status(401));
    tocsin.command(&["check", "--drill"]).await;
    wait_for_check(&tocsin, 1, &["✗ Receivers", "Heartbeat      paused"]).await;
    assert_stopped(&switch).await;
    sink.set_reply_at("/pager", Reply::Ok);
    tocsin.command(&["check", "--drill"]).await;
    switch.wait_for_beat().await;
}

#[tokio::test]
async fn a_failed_heartbeat_is_a_warning_that_keeps_the_url_secret() {
    let (sink, switch) = (Sink::start().await, Switch::start().await);
    let tocsin = standalone(&sink, "--heartbeat.url-file=url".to_owned()).await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    wait_for_check(&tocsin, 0, &["! Heartbeat", "--heartbeat.url-file url: No such file"]).await;
    tocsin.set_file("url", "hunter2:token");
    let mut shown = wait_for_check(&tocsin, 0, &["not an HTTP or HTTPS URL"]).await;
    switch.status.store(404, Ordering::Relaxed);
    tocsin.set_file("url", &format!("{}\n", switch.url("hunter2")));
    shown += &wait_for_check(&tocsin, 0, &["! Heartbeat", "failed: 404 Not Found"]).await;
    switch.status.store(200, Ordering::Relaxed);
    wait_for_check(&tocsin, 0, &["✓ Heartbeat      last sent"]).await;
    assert_eq!(switch.server.requests()[0].uri.path(), "/ping/hunter2");

    let builder = TocsinBuilder::new(&paging(&sink, "/pager"));
    let mut quoted = builder.flag(format!("--heartbeat.url='{}'", switch.url("hunter2"))).build();
    quoted.spawn();
    assert_eq!(quoted.exit_code().await, Some(2));
    assert!(quoted.log().contains("without quotes"), "{}", quoted.log());
    shown += &(tocsin.log() + &quoted.log());
    assert!(!shown.contains("hunter2"), "{shown}");
}
