//! `--heartbeat.url`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use serde_json::{Value, json};

use super::setup::with_read_only_data;
use super::{mock_prometheus, paging};
use crate::harness::{
    Authority, LOOPBACK, MockServer, Reply, Sink, Tocsin, TocsinBuilder, eventually, firing,
    free_addr, ok, wait_for_check,
};

/// With this, the heartbeat is due at every verdict.
const FAST: &str = "--prometheus.poll-interval=100ms";
const SENT: &[&str] = &["✓ Heartbeat      last sent"];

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
    wait_for_check(&tocsin, 1, &["? Heartbeat      runs while the check passes; none sent yet"])
        .await;
    assert_eq!(switch.beats(), 0);
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    wait_for_check(&tocsin, 0, SENT).await;
    switch.wait_for_beat().await;

    sink.set_reply_at("/pager", Reply::Status(401));
    tocsin.command(&["check", "--drill"]).await;
    wait_for_check(&tocsin, 1, &["✗ Receivers", "Heartbeat      paused"]).await;
    assert_stopped(&switch).await;
    sink.set_reply_at("/pager", Reply::Ok);
    tocsin.command(&["check", "--drill"]).await;
    switch.wait_for_beat().await;
}

fn forwarder(alertmanager: &Sink, switch: &Switch) -> TocsinBuilder {
    let builder = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]);
    builder.flag(FAST).flag(format!("--heartbeat.url={}", switch.url("a")))
}

#[tokio::test]
async fn a_forwarders_heartbeat_runs_while_forwarding_works() {
    let (alertmanager, switch) = (Sink::start().await, Switch::start().await);
    let tocsin = forwarder(&alertmanager, &switch).start().await;
    let printed = wait_for_check(&tocsin, 0, SENT).await;
    assert!(printed.starts_with("Forwarding works\n"), "{printed}");

    alertmanager.set_reply(Reply::Status(503));
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    wait_for_check(&tocsin, 1, &["Forwarding fails", "paused until forwarding works"]).await;
    assert_stopped(&switch).await;
    alertmanager.set_reply(Reply::Ok);
    switch.wait_for_beat().await;

    switch.status.store(404, Ordering::Relaxed);
    wait_for_check(&tocsin, 0, &["Forwarding works, with warnings", "! Heartbeat"]).await;
    let output = tocsin.command(&["check", "--forwarding"]).await;
    assert!(output.status.success());
    assert!(String::from_utf8_lossy(&output.stdout).contains("404 Not Found"), "{output:?}");
}

/// Waits until `check --forwarding` prints `problem`. The exit code and the heartbeat must then both
/// follow `is_working`.
async fn assert_forwarding(tocsin: &Tocsin, switch: &Switch, problem: &str, is_working: bool) {
    let output = eventually(problem, || async {
        let output = tocsin.command(&["check", "--forwarding"]).await;
        let text = String::from_utf8_lossy(&output.stdout);
        let is_settled =
            text.contains(problem) && text.starts_with("Forwarding works") == is_working;
        is_settled.then_some(output)
    })
    .await;
    assert_eq!(output.status.code(), Some(i32::from(!is_working)), "{output:?}");

    if is_working {
        switch.wait_for_beat().await;
    } else {
        // Each verdict that allows a heartbeat starts one before the response.
        let verdict = tocsin.json("/api/v1/check").await;
        assert!(
            verdict["heartbeatPending"] == false && switch.beats() == 0,
            "{problem}: {verdict}"
        );
    }
}

#[tokio::test]
async fn the_same_problems_fail_the_forwarding_check_and_stop_the_heartbeat() {
    let (up, failing, hung) = (Sink::start().await, Sink::start().await, Sink::start().await);
    failing.set_handler(|_| Reply::Status(503));
    hung.set_handler(|_| Reply::Never);
    let [up, failing, hung] = [&up, &failing, &hung].map(|sink| sink.address().to_string());
    let down = free_addr().to_string();

    let entry = |targets: &[&String]| json!({ "static_configs": [{ "targets": targets }] });
    let to = |entries: &[&[&String]]| {
        let entries = Value::from_iter(entries.iter().copied().map(entry));
        TocsinBuilder::new(&json!({ "alerting": { "alertmanagers": entries } }).to_string())
    };
    let working = || to(&[&[&up]]);
    let jobs = "expected_alerts: [{name: export, matchers: [alertname=Export], within: 1s}]";

    for (builder, problem, is_working) in [
        (to(&[&[&down]]), "connection refused", false),
        (to(&[&[&failing]]), "503", false),
        (to(&[&[&hung]]), "? Alertmanagers", false),
        (to(&[&[&up], &[&down]]), "connection refused", false),
        (TocsinBuilder::forwarding_to(&[]), "✗ Alertmanagers", false),
        (with_read_only_data(working()), "✓ Alertmanagers  1 of 1 accept alerts\n✗ Storage", false),
        (to(&[&[&up, &down]]), "! Alertmanagers", true),
        (working().flag("--alerts.timeout-grace-except='A'"), "! Configuration", true),
        (working().file("jobs.yml", jobs).flag("--config.file=jobs.yml"), "overdue: export", true),
    ] {
        let switch = Switch::start().await;
        let builder = builder.flag(FAST).flag(format!("--heartbeat.url={}", switch.url("a")));
        assert_forwarding(&builder.start().await, &switch, problem, is_working).await;
    }
}

#[tokio::test]
async fn the_forwarding_check_shows_a_failed_reload_until_the_file_is_repaired() {
    let (alertmanager, switch) = (Sink::start().await, Switch::start().await);
    let builder = forwarder(&alertmanager, &switch).file("jobs.yml", "expected_alerts:");
    let tocsin = builder.flag("--config.file=jobs.yml").start().await;

    tocsin.set_file("jobs.yml", "expected_alerts: [{name: a, matchers: [b=c], within: 27 hours}]");
    let warning = "Forwarding works, with warnings\n\n✗ Configuration  the last reload failed";
    assert_forwarding(&tocsin, &switch, warning, true).await;
    wait_for_check(&tocsin, 1, &["FAILED  the last reload failed", "✗ Configuration"]).await;

    tocsin.set_file("jobs.yml", "expected_alerts:");
    assert_forwarding(&tocsin, &switch, "Forwarding works\n\n✓ Alertmanagers", true).await;
}

/// With the default poll interval, the command's own request causes the first heartbeat.
#[tokio::test]
async fn the_check_waits_for_the_first_heartbeats_result() {
    let (alertmanager, switch) = (Sink::start().await, Switch::start().await);
    for (url, line) in [(String::new(), "! Heartbeat"), (switch.url("a"), SENT[0])] {
        let builder = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]);
        let tocsin = builder.file("url", url).flag("--heartbeat.url-file=url").start().await;

        let output = tocsin.command(&["check", "--forwarding", "--wait=1m"]).await;
        let has_line = String::from_utf8_lossy(&output.stdout).contains(line);
        assert!(output.status.success() && has_line, "{output:?}");
    }
}

#[tokio::test]
async fn forwarding_does_not_hide_a_forgotten_backup() {
    let (alertmanager, switch) = (Sink::start().await, Switch::start().await);
    let tocsin = forwarder(&alertmanager, &switch)
        .flag("--delivery.pagers=webhook")
        .flag("--delivery.must-page=team=db")
        .start()
        .await;
    let printed = wait_for_check(&tocsin, 1, &["NOT PROTECTED  Mode"]).await;
    assert!(!printed.contains("Forwarding works"), "{printed}");

    let printed = tocsin.printed(&["check", "--forwarding"]).await;
    assert!(printed.contains("runs while the check passes; none sent yet"), "{printed}");
    assert_eq!(switch.beats(), 0);
}

#[tokio::test]
async fn a_forwarder_that_names_its_pagers_passes_and_sends_its_heartbeat() {
    let (alertmanager, switch) = (Sink::start().await, Switch::start().await);
    let builder = forwarder(&alertmanager, &switch).flag("--delivery.pagers=webhook");
    let tocsin = builder.flag("--delivery.fallback-on=team=db").start().await;
    let printed =
        wait_for_check(&tocsin, 0, &[SENT[0], "--delivery.fallback-on has no backup"]).await;
    assert!(!printed.contains("PROTECTED") && !printed.contains('✗'), "{printed}");
    assert_eq!(tocsin.metric("tocsin_protected", &["expected=\"true\""]).await, Some(1.0));
}

#[tokio::test]
async fn a_forwarder_that_polls_prometheus_passes_and_sends_its_heartbeat() {
    let (alertmanager, switch) = (Sink::start().await, Switch::start().await);
    let address = free_addr().to_string();
    let prometheus = mock_prometheus(address.clone(), "{}".to_owned()).await;
    let builder = forwarder(&alertmanager, &switch)
        .flag(format!("--web.listen-address={address}"))
        .flag(format!("--prometheus.url=http://{}", prometheus.address()));
    let tocsin = builder.start().await;
    let alert = serde_json::json!([{ "labels": { "alertname": "A" }, "generatorURL": "http://db-1/graph" }]);
    assert_eq!(tocsin.push(&alert).await, Ok(200));
    wait_for_check(&tocsin, 0, &["Forwarding works", SENT[0], "http://db-1 last pushed"]).await;
    assert_eq!(tocsin.metric("tocsin_protected", &["expected=\"true\""]).await, Some(1.0));
}

#[tokio::test]
async fn forwarding_does_not_hide_a_failing_receiver() {
    let (alertmanager, switch) = (Sink::start().await, Switch::start().await);
    let pager = Sink::start().await;
    let builder = forwarder(&alertmanager, &switch)
        .file("am.yml", paging(&pager, "/pager"))
        .flag("--config.file=am.yml")
        .flag("--delivery.local=always");
    let tocsin = protected(builder).await;
    wait_for_check(&tocsin, 0, SENT).await;

    pager.set_reply(Reply::Status(401));
    tocsin.command(&["check", "--drill"]).await;
    let lines = ["✓ Alertmanagers", "✗ Receivers", "paused until the check passes"];
    wait_for_check(&tocsin, 1, &lines).await;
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
    wait_for_check(&tocsin, 0, SENT).await;
    assert_eq!(switch.server.requests()[0].uri.path(), "/ping/hunter2");

    let builder = TocsinBuilder::new(&paging(&sink, "/pager"));
    let mut quoted = builder.flag(format!("--heartbeat.url='{}'", switch.url("hunter2"))).build();
    quoted.spawn();
    assert_eq!(quoted.exit_code().await, Some(2));
    assert!(quoted.log().contains("without quotes"), "{}", quoted.log());
    shown += &(tocsin.log() + &quoted.log());
    assert!(!shown.contains("hunter2"), "{shown}");
}

#[tokio::test]
async fn two_urls_or_a_url_in_place_of_the_file_are_errors_that_keep_it_secret() {
    let (sink, switch) = (Sink::start().await, Switch::start().await);
    let url = switch.url("hunter2");
    let mut shown = String::new();
    for separator in ["\n", " "] {
        let tocsin = protected(beating(&sink, "", &format!("{url}{separator}{url}\n"))).await;
        shown += &wait_for_check(&tocsin, 0, &["! Heartbeat", "only one URL"]).await;
        shown += &tocsin.log();
    }
    assert_eq!(switch.beats(), 0);

    let builder = TocsinBuilder::new(&paging(&sink, "/pager"));
    let mut tocsin = builder.flag(format!("--heartbeat.url-file={url}")).build();
    tocsin.spawn();
    assert_eq!(tocsin.exit_code().await, Some(2));
    shown += &tocsin.log();
    assert!(shown.contains("a path, not a URL") && !shown.contains("hunter2"), "{shown}");
}

/// `http_config` holds the keys of `global.http_config`.
fn beating(sink: &Sink, http_config: &str, url: &str) -> TocsinBuilder {
    let config = format!("global: {{http_config: {{{http_config}}}}}\n{}", paging(sink, "/pager"));
    TocsinBuilder::new(&config).file("url", url).flag(FAST).flag("--heartbeat.url-file=url")
}

async fn protected(builder: TocsinBuilder) -> Tocsin {
    let tocsin = builder.start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    tocsin
}

#[tokio::test]
async fn the_receivers_proxy_is_used_without_their_credentials_and_bypassed_if_it_fails() {
    let (sink, switch, proxy) = (Sink::start().await, Switch::start().await, Switch::start().await);
    let global = format!(
        "proxy_url: 'http://{}', authorization: {{credentials: hunter2}}, \
         http_headers: {{X-Key: {{secrets: [hunter2]}}}}",
        proxy.server.address()
    );
    let tocsin = protected(beating(&sink, &global, &switch.url("a"))).await;
    wait_for_check(&tocsin, 0, SENT).await;
    assert_eq!(switch.beats(), 0);
    assert_eq!(proxy.server.requests()[0].uri.to_string(), switch.url("a"));

    proxy.status.store(403, Ordering::Relaxed);
    switch.status.store(404, Ordering::Relaxed);
    wait_for_check(&tocsin, 0, &["403 Forbidden; without the proxy: 404"]).await;
    switch.status.store(200, Ordering::Relaxed);
    wait_for_check(&tocsin, 0, SENT).await;
    for request in [proxy.server.requests(), switch.server.requests()].concat() {
        assert_eq!([request.header("authorization"), request.header("x-key")], ["", ""]);
    }
}

#[tokio::test]
async fn the_heartbeats_own_proxy_replaces_the_receivers() {
    let (sink, switch) = (Sink::start().await, Switch::start().await);
    let (own, global) = (Switch::start().await, Switch::start().await);
    let through = |proxy: &Switch| format!("proxy_url: 'http://{}'", proxy.server.address());
    let builder = beating(&sink, &through(&global), &switch.url("a"))
        .file("http.yml", through(&own))
        .flag("--heartbeat.http.config.file=http.yml");
    wait_for_check(&protected(builder).await, 0, SENT).await;
    assert_eq!((global.beats(), switch.beats()), (0, 0));
    assert_eq!(own.server.requests()[0].uri.to_string(), switch.url("a"));
}

#[tokio::test]
async fn the_receivers_ca_is_trusted_beside_the_system_s_but_their_certificate_is_not_sent() {
    let (sink, switch) = (Sink::start().await, Switch::start().await);
    let (private, public) = (Authority::new("private"), Authority::new("public"));
    let client = private.issue(LOOPBACK);
    switch.server.set_tls(&private.issue(LOOPBACK), None);
    let global = "tls_config: {ca_file: ca.pem, cert_file: cert.pem, key_file: key.pem}";
    let builder = beating(&sink, global, &switch.url("a").replace("http:", "https:"))
        .file("ca.pem", &private.pem)
        .file("cert.pem", &client.cert)
        .file("key.pem", &client.key)
        .file("system.pem", &public.pem)
        .environment("SSL_CERT_FILE", "system.pem");
    let tocsin = protected(builder).await;
    wait_for_check(&tocsin, 0, SENT).await;
    switch.server.set_tls(&private.issue(LOOPBACK), Some(&private));
    wait_for_check(&tocsin, 0, &["! Heartbeat"]).await;
    switch.server.set_tls(&public.issue(LOOPBACK), None);
    wait_for_check(&tocsin, 0, SENT).await;
}

#[tokio::test]
async fn a_heartbeat_can_be_a_post_with_its_own_token() {
    let (sink, switch) = (Sink::start().await, Switch::start().await);
    let builder = beating(&sink, "authorization: {credentials: other}", &switch.url("a"))
        .file("http.yml", "authorization: {credentials_file: token}")
        .file("token", "own\n")
        .flag("--heartbeat.method=POST")
        .flag("--heartbeat.http.config.file=http.yml");
    wait_for_check(&protected(builder).await, 0, SENT).await;
    let request = &switch.server.requests()[0];
    assert_eq!(request.method, "POST");
    assert_eq!(request.header("authorization"), "Bearer own");
    assert_eq!(request.header("content-length"), "0");
}

#[tokio::test]
async fn a_200_that_records_no_ping_is_a_warning() {
    let switch = MockServer::start(|request| match request.uri.path() {
        "/unknown" => ok("OK (not found)"),
        "/paused" => ok(r#"{"ok":false}"#),
        "/private" => (302, vec![("location", "/login".to_owned())], String::new()),
        "/login" => ok("<!DOCTYPE html><title>Sign in</title>"),
        _ => (200, vec![("content-type", "text/html".to_owned())], "OK".to_owned()),
    });
    let (switch, sink) = (switch.await, Sink::start().await);
    let tocsin = protected(beating(&sink, "", "")).await;
    for (path, shown) in [
        ("unknown", &["! Heartbeat", "did not record it: OK (not found)"][..]),
        ("paused", &["! Heartbeat", "\"ok\" is false"]),
        ("private", &["! Heartbeat", "login page"]),
        ("known", SENT),
    ] {
        tocsin.set_file("url", &format!("http://{}/{path}", switch.address()));
        wait_for_check(&tocsin, 0, shown).await;
    }
}
