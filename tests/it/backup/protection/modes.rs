//! The check and the drill without `--prometheus.url`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use reqwest::Method;
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::timeout;

use super::paging;
use crate::harness::{
    DEADLINE, MockServer, Reply, Sink, Tocsin, TocsinBuilder, binary, eventually, firing,
    free_addr, notified, ok, wait_for_check, wait_for_finding,
};

#[tokio::test]
async fn a_standalone_tocsin_needs_a_push_from_a_rule_engine() {
    let sink = Sink::start().await;
    let mut tocsin = TocsinBuilder::new(&paging(&sink, "/pager")).start().await;
    assert!(tocsin.command(&["alert", "add", "Manual"]).await.status.success());
    wait_for_check(&tocsin, 1, &["? Senders        no sender has ever pushed"]).await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    let lines = ["The receivers work\n", "✓ Receivers      pager (webhook) has not failed"];
    wait_for_check(&tocsin, 0, &lines).await;
    tocsin.stop().await;
    tocsin.start().await;
    let verdict: Value =
        serde_json::from_str(&tocsin.printed(&["check", "--json"]).await).expect("JSON");
    assert_eq!(verdict["protected"], false);
    let links = verdict["links"].as_array().expect("links").iter();
    let links: Value = links.map(|link| json!([link["id"], link["status"]])).collect();
    assert_eq!(links, json!([["ruleEngine", "ok"], ["receivers", "ok"], ["storage", "ok"]]));
    assert_eq!(tocsin.metric("tocsin_protected", &["expected=\"false\""]).await, Some(1.0));
}

#[tokio::test]
async fn a_command_is_a_sender_until_tocsin_has_receivers() {
    let (alertmanager, pager) = (Sink::start().await, Sink::start().await);
    let mut tocsin =
        TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    let printed = wait_for_check(&tocsin, 0, &["? Senders"]).await;
    assert!(!printed.contains("Prometheus"), "{printed}");
    assert!(tocsin.command(&["alert", "add", "Hello"]).await.status.success());
    wait_for_check(&tocsin, 0, &["✓ Senders        last pushed"]).await;
    let senders = &tocsin.json("/api/v1/check").await["path"]["parts"][0];
    assert!(senders["figure"].to_string().contains("Pushed"), "{senders}");

    tocsin.stop().await;
    tocsin.start().await;
    wait_for_check(&tocsin, 0, &["✓ Senders        has pushed before"]).await;

    tocsin.stop().await;
    tocsin.set_file("am.yml", &paging(&pager, "/pager"));
    tocsin.set_flags(&["--config.file=am.yml", "--delivery.local=always"]);
    tocsin.start().await;
    assert!(tocsin.command(&["alert", "add", "Hello"]).await.status.success());
    wait_for_check(&tocsin, 1, &["NOT PROTECTED  Senders", "alert-on-failure` counts"]).await;

    run_a_job(&tocsin).await;
    wait_for_check(&tocsin, 0, &["✓ Senders"]).await;
}

#[tokio::test]
async fn a_push_just_before_a_restart_still_counts() {
    let alertmanager = Sink::start().await;
    let mut tocsin =
        TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    wait_for_check(&tocsin, 0, &["? Senders"]).await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));

    tocsin.stop().await;
    tocsin.start().await;
    wait_for_check(&tocsin, 0, &["✓ Senders        has pushed before"]).await;
}

async fn run_a_job(tocsin: &Tocsin) {
    let mut command = Command::new(binary());
    command.args(["alert-on-failure", "Export", "true"]).env("TOCSIN_URL", tocsin.url(""));
    let output = command.output().await.expect("the binary");
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
}

#[tokio::test]
async fn a_forwarder_looks_healthy_while_forwarding_works() {
    let alertmanager = Sink::start().await;
    let mut tocsin =
        TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    let checked = tocsin.command(&["check", "--forwarding", "--wait=1m"]).await;
    assert_eq!(
        checked.stdout,
        "Forwarding works\n\n✓ Alertmanagers  1 of 1 accept alerts\n".as_bytes()
    );
    assert!(checked.status.success());
    let waited = timeout(DEADLINE, tocsin.command(&["check", "--wait=1h"])).await.expect("an end");
    assert!(waited.status.success() && waited.stderr.is_empty(), "{waited:?}");
    let text = wait_for_check(&tocsin, 0, &["Forwarding works\n"]).await;
    assert!(!text.contains("PROTECTED") && !text.contains('✗'), "{text}");
    let verdict = tocsin.json("/api/v1/check").await;
    assert_eq!(
        (&verdict["protected"], &verdict["links"][0]["id"]),
        (&json!(false), &json!("mode"))
    );
    assert_eq!(tocsin.metric("tocsin_protected", &[]).await, Some(0.0));

    // This flag asks for protection.
    tocsin.stop().await;
    tocsin.set_flags(&["--delivery.pagers=webhook", "--delivery.must-page=team=db"]);
    tocsin.start().await;
    wait_for_check(&tocsin, 1, &["NOT PROTECTED  Mode: a sidecar without a backup"]).await;

    alertmanager.set_reply(Reply::Status(503));
    assert_eq!(tocsin.push(&firing(1..2)).await, Ok(200));
    wait_for_check(&tocsin, 1, &["✗ Alertmanagers", "503"]).await;
    assert_eq!(tocsin.command(&["check", "--forwarding"]).await.status.code(), Some(1));
    let output = tocsin.command(&["check", "--drill"]).await;
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("no route of the server leads to an integration"), "{error}");
}

#[tokio::test]
async fn an_outage_is_stated_once() {
    let replicas = [free_addr().to_string(), free_addr().to_string()];
    let forwarder = || TocsinBuilder::forwarding_to(&replicas);
    let backup = Sink::start().await;
    let sidecar =
        forwarder().file("am.yml", paging(&backup, "/pager")).flag("--config.file=am.yml");

    for (builder, symptom, verdict) in [
        (forwarder(), "2 failing", "Forwarding fails: "),
        (sidecar, "silences: cannot be read", "NOT PROTECTED  "),
    ] {
        let tocsin = builder.start().await;
        let readiness =
            || async { tocsin.get("/-/ready?verbose").await.filter(|it| it.contains(symptom)) };
        eventually(symptom, readiness).await;

        let headline = format!("{verdict}0 of 2 Alertmanagers accept alerts\n");
        let printed =
            wait_for_check(&tocsin, 1, &[&headline, "likewise", &replicas[0], &replicas[1]]).await;
        for words in ["connection refused", "Check that it runs"] {
            assert_eq!(printed.matches(words).count(), 1, "{printed}");
        }
    }
}

#[tokio::test]
async fn one_drill_runs_at_a_time_and_resolves_without_its_client() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&paging(&sink, "/pager")).start().await;
    let drill = |query: &str| tocsin.request(Method::POST, &format!("/api/v1/check/drill{query}"));
    let status = async |request: reqwest::RequestBuilder| {
        request.send().await.expect("a response").status().as_u16()
    };
    assert_eq!(status(drill("?receiver=none")).await, 400);
    assert_eq!(status(drill("").header("origin", "https://other.example.org")).await, 403);
    let first = tokio::spawn(drill("?receiver=pager").send());
    eventually("the test page", || async { (sink.count() == 1).then_some(()) }).await;
    first.abort();
    assert_eq!(status(drill("")).await, 409);
    eventually("its resolve", || async { (sink.count() == 2).then_some(()) }).await;
    assert_eq!(notified(&sink, "/pager"), ["+TocsinTestNotification", "-TocsinTestNotification"]);
    assert_eq!(tocsin.firing("alertname").await, [""; 0]);
}

#[tokio::test]
async fn an_alertmanager_that_accepts_only_empty_pushes_is_failing() {
    let is_blocking = Arc::new(AtomicBool::new(true));
    let blocks = Arc::clone(&is_blocking);
    let firewall = MockServer::start(move |request| match request.method {
        Method::POST if *request.body != *b"[]" && blocks.load(Ordering::Relaxed) => {
            (403, Vec::new(), String::new())
        }
        Method::POST => ok(""),
        _ => (404, Vec::new(), String::new()),
    })
    .await;
    let tocsin = TocsinBuilder::forwarding_to(&[firewall.address()]).start().await;
    assert_eq!(tocsin.push(&firing(0..4)).await, Ok(200));
    tocsin.wait_for_metric("tocsin_alertmanager_failing", 1.0).await;
    wait_for_check(&tocsin, 1, &["✗ Alertmanagers", "accepts no alerts", "403"]).await;
    is_blocking.store(false, Ordering::Relaxed);
    tocsin.wait_for_metric("tocsin_alertmanager_failing", 0.0).await;
}

/// A `prometheus.yml` with one entry for each sink.
fn with_long_timeouts(sinks: &[&Sink]) -> String {
    let entries = sinks.iter().map(|sink| {
        json!({ "timeout": "10m", "static_configs": [{ "targets": [sink.address().to_string()] }] })
    });
    json!({ "alerting": { "alertmanagers": Value::from_iter(entries) } }).to_string()
}

#[tokio::test]
async fn one_entry_that_works_does_not_hide_another_that_has_never_responded() {
    let (working, hung) = (Sink::start().await, Sink::start().await);
    hung.set_handler(|_| Reply::Never);
    let tocsin = TocsinBuilder::new(&with_long_timeouts(&[&working, &hung])).start().await;
    wait_for_finding(&tocsin, "1 of 1 accept alerts").await;
    assert_eq!(tocsin.command(&["check", "--forwarding"]).await.status.code(), Some(1));
}

#[tokio::test]
async fn alerts_that_wait_behind_a_hung_request_fail_the_check_before_its_timeout() {
    let sink = Sink::start().await;
    let config = with_long_timeouts(&[&sink]);
    let tocsin = TocsinBuilder::new(&config).flag("--delivery.fallback-after=1s").start().await;
    wait_for_finding(&tocsin, "1 of 1 accept alerts").await;
    sink.set_reply(Reply::Held);
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    sink.wait_for(1).await;
    assert_eq!(tocsin.push(&firing(1..2)).await, Ok(200));
    wait_for_check(&tocsin, 1, &["✗ Alertmanagers", "alerts are stuck in its queue"]).await;
}

#[tokio::test]
async fn a_config_that_notifies_no_one_is_not_protected() {
    let config = "route: {receiver: none}\nreceivers: [{name: none}]\n";
    let tocsin = TocsinBuilder::new(config).start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    wait_for_check(&tocsin, 1, &["no route leads to an integration"]).await;
}

#[tokio::test]
async fn a_drill_is_no_evidence_for_another_key() {
    let sink = Sink::start().await;
    for integration in [
        "webhook_configs: [{url: 'http://HOST/', headers: {X-Key: KEY}}]",
        "pagerduty_configs: [{url: 'http://me:KEY@HOST/', routing_key: k}]",
    ] {
        let config = |key| {
            let to = integration.replace("HOST", &sink.address().to_string()).replace("KEY", key);
            format!("route: {{receiver: pager}}\nreceivers: [{{name: pager, {to}}}]\n")
        };
        let builder = TocsinBuilder::forwarding_to(&[sink.address().to_string()]);
        let tocsin =
            builder.file("am.yml", config("old")).flag("--config.file=am.yml").start().await;
        wait_for_check(&tocsin, 1, &["has never delivered"]).await;
        tocsin.command(&["check", "--drill"]).await;
        wait_for_check(&tocsin, 1, &["✓ Backup"]).await;
        tocsin.set_file("am.yml", &config("new"));
        assert_eq!(tocsin.reload().await.0, 200);
        wait_for_check(&tocsin, 1, &["is not yet proven with its present settings"]).await;
    }
}

#[tokio::test]
async fn waiting_says_what_for_and_what_to_do_before_the_drill() {
    let sink = Sink::start().await;
    let config = paging(&sink, "/pager").replace("{url:", "{send_resolved: false, url:");
    let tocsin = TocsinBuilder::new(&config).flag("--prometheus.poll-interval=200ms").start().await;
    let reason = "Waiting. Senders: no sender has ever pushed\n         Let your rule engine post";
    for arguments in [&["check", "--wait=1s"][..], &["check", "--drill", "--wait=1s"]] {
        eventually("the reason", || async {
            tocsin.command(arguments).await.stderr.starts_with(reason.as_bytes()).then_some(())
        })
        .await;
    }
}
