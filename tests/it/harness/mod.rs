//! Shared by the integration tests: processes, sites, mock servers, a proxy and waiting for
//! conditions.

mod api;
#[path = "../../../src/discovery/kubernetes/mock.rs"]
mod api_server;
#[path = "../../../src/net/testing/authority.rs"]
mod authority;
mod check;
mod in_process;
mod listener;
#[path = "../../../src/net/smtp/mock.rs"]
mod mail_server;
mod mock_server;
mod namespace;
mod peers;
mod preload;
mod proxy;
mod releases;
mod service;
mod signal;
mod sink;
mod site;
mod tocsin;

use std::collections::BTreeSet;
use std::future::Future;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

pub(crate) use api::{Api, silence};
pub(crate) use api_server::{ApiServer, Fault};
pub(crate) use authority::{Authority, CertifiedKey, self_signed};
pub(crate) use check::{prove, wait_for_check, wait_for_finding, wait_for_round_after};
pub(crate) use in_process::InProcess;
pub(crate) use listener::ANY_PORT;
pub(crate) use mail_server::{Behaviour, MailServer};
pub(crate) use mock_server::{
    LOOPBACK, MockResponse, MockServer, RecordedRequest, ok, server_config,
};
pub(crate) use namespace::{in_own_network, shell, spawn_logged};
pub(crate) use peers::{Alertmanager, NO_CLUSTERING, Prometheus, cluster_flags};
pub(crate) use preload::compile_library;
pub(crate) use proxy::{Proxy, ProxyMode};
pub(crate) use releases::{Package, Release, alertmanagers, peers_directory, program};
pub(crate) use service::Service;
pub(crate) use signal::send_signal;
pub(crate) use sink::{Received, Reply, Sink, notified, pages, wait_for_pages};
pub(crate) use site::{BACKUP_TIMERS, FALLBACK_AFTER, Site, backup, sidecar_flags};
pub(crate) use tocsin::{Tocsin, TocsinBuilder, binary};

/// How long a test waits for a condition. It is generous, so that a loaded machine passes.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

const MIN_POLL_INTERVAL: Duration = Duration::from_millis(20);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Whether tests run at full size (`TOCSIN_TESTS=full`). It scales a test up and never decides
/// whether one runs.
pub(crate) fn full() -> bool {
    std::env::var("TOCSIN_TESTS").is_ok_and(|length| length == "full")
}

/// Returns `size` with `TOCSIN_TESTS=full`, otherwise a tenth of it.
pub(crate) fn scaled(size: usize) -> usize {
    if full() { size } else { size.div_ceil(10) }
}

/// The time `seconds` ago, truncated to whole seconds, in RFC 3339.
pub(crate) fn ago(seconds: i64) -> String {
    let then = jiff::Timestamp::now() - jiff::SignedDuration::from_secs(seconds);
    then.strftime("%Y-%m-%dT%H:%M:%S.000Z").to_string()
}

/// Returns a loopback address that is free for TCP and UDP, and never the same one twice. The port
/// is below the ephemeral range, so no outgoing connection can take it while its server is down.
pub(crate) fn free_addr() -> SocketAddr {
    static USED: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
    // CI runs the ignored tests beside the others, in a process that does not share `USED`.
    let runs_ignored = std::env::args().any(|argument| argument == "--ignored");
    let ports = if runs_ignored { 10_000..21_000 } else { 21_000..32_000 };
    loop {
        let addr = SocketAddr::from(([127, 0, 0, 1], fastrand::u16(ports.clone())));
        let is_free = TcpListener::bind(addr).is_ok() && UdpSocket::bind(addr).is_ok();
        if is_free && USED.lock().expect("an unpoisoned lock").insert(addr.port()) {
            return addr;
        }
    }
}

/// The port of a [`free_addr`].
pub(crate) fn free_port() -> u16 {
    free_addr().port()
}

/// Updates the file `name` as the kubelet updates a ConfigMap: it writes a new directory and
/// renames a new symlink over `..data`. The caller creates the symlink from `name` to
/// `..data/name`.
pub(crate) fn swap_config_map(directory: &Path, name: &str, version: &str, text: &str) {
    let data = directory.join(format!("..{version}"));
    std::fs::create_dir(&data).expect("a directory");
    std::fs::write(data.join(name), text).expect("a file");
    symlink(format!("..{version}"), directory.join("..data_tmp")).expect("a link");
    std::fs::rename(directory.join("..data_tmp"), directory.join("..data")).expect("a rename");
}

/// Polls `condition` until it returns a value. Panics with `what` at the deadline.
pub(crate) async fn eventually<T, F, Fut>(what: &str, condition: F) -> T
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Option<T>>,
{
    eventually_within(DEADLINE, what, condition).await
}

/// Like [`eventually`], for a condition that waits for one of tocsin's longer timers.
pub(crate) async fn eventually_within<T, F, Fut>(limit: Duration, what: &str, mut condition: F) -> T
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Option<T>>,
{
    let start = Instant::now();
    loop {
        if let Some(value) = condition().await {
            return value;
        }
        assert!(start.elapsed() < limit, "not within {limit:?}: {what}");
        // A poll can cost a scrape or a process, so a long wait polls less often.
        let pause = (start.elapsed() / 10).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
        tokio::time::sleep(pause).await;
    }
}

/// An HTTP client without TLS roots: loading the system's costs more CPU time than most tests need
/// in total.
pub(crate) fn plain_client() -> reqwest::ClientBuilder {
    reqwest::Client::builder().no_proxy().tls_certs_only([])
}

/// Firing alerts, each with its number in the label `n`.
pub(crate) fn firing(numbers: Range<usize>) -> Value {
    alerts(numbers, "2100-01-01T00:00:00Z")
}

fn alerts(numbers: Range<usize>, ends_at: &str) -> Value {
    numbers
        .map(|number| {
            json!({
                "labels": { "alertname": format!("Alert{number}"), "n": number.to_string() },
                "annotations": { "summary": format!("number {number}") },
                "startsAt": "2026-01-01T00:00:00Z",
                "endsAt": ends_at,
            })
        })
        .collect()
}

/// The values of the label `n` in [`firing`].
pub(crate) fn numbers(range: Range<usize>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}
