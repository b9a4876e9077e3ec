//! A sender whose password tocsin no longer accepts.

use std::process::Output;

use reqwest::Method;
use serde_json::json;
use tokio::process::Command;

use super::heartbeat::Switch;
use super::{RESEND_DELAY, rules};
use crate::harness::{
    Prometheus, Sink, Tocsin, TocsinBuilder, binary, eventually, firing, free_addr,
};

/// With this, a lockout begins after 3s.
const FAST: &str = "--prometheus.poll-interval=500ms";

/// A forwarder that requires no password yet.
fn forwarder(alertmanager: &Sink) -> TocsinBuilder {
    let builder = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]);
    builder.file("web.yml", "{}").flag("--web.config.file=web.yml").flag(FAST)
}

/// The password of `admin` never changes.
fn set_password(tocsin: &Tocsin, password: &str) {
    let hash = |password| bcrypt::hash(password, 4).expect("a hash");
    let users = json!({ "basic_auth_users": { "admin": hash("admin"), "sender": hash(password) } });
    tocsin.set_file("web.yml", &users.to_string());
}

async fn run_as(tocsin: &Tocsin, (user, password): (&str, &str), arguments: &[&str]) -> Output {
    let client = json!({ "basic_auth": { "username": user, "password": password } });
    tocsin.set_file("client.yml", &client.to_string());
    let mut command = Command::new(binary());
    command.args(arguments).env("TOCSIN_URL", tocsin.url(""));
    command.env("TOCSIN_HTTP_CONFIG_FILE", tocsin.directory().join("client.yml"));
    command.output().await.expect("the binary")
}

async fn wait_for(tocsin: &Tocsin, arguments: &[&str], code: Option<i32>, part: &str) -> String {
    eventually(part, || async {
        let output = run_as(tocsin, ("admin", "admin"), arguments).await;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        (code.is_none_or(|it| output.status.code() == Some(it)) && text.contains(part))
            .then_some(text)
    })
    .await
}

async fn push(tocsin: &Tocsin, agent: &str, password: &str) -> u16 {
    let request = tocsin.request(Method::POST, "/api/v2/alerts").header("user-agent", agent);
    let request = request.basic_auth("sender", Some(password)).json(&firing(0..1));
    request.send().await.expect("a response").status().as_u16()
}

#[tokio::test]
async fn only_a_sender_that_has_logged_in_before_fails_the_check_with_its_401s() {
    let (alertmanager, switch) = (Sink::start().await, Switch::start().await);
    let builder = forwarder(&alertmanager).flag(format!("--heartbeat.url={}", switch.url("a")));
    let mut tocsin = builder.start().await;
    set_password(&tocsin, "old");
    assert_eq!(push(&tocsin, "vmalert/1", "old").await, 200);
    assert!(run_as(&tocsin, ("sender", "old"), &["alert", "add", "A"]).await.status.success());
    switch.wait_for_beat().await;

    tocsin.stop().await;
    set_password(&tocsin, "new");
    tocsin.spawn();
    wait_for(&tocsin, &["check"], Some(0), "Forwarding works").await;
    assert!(!run_as(&tocsin, ("sender", "old"), &["alert", "add", "A"]).await.status.success());
    for agent in ["stranger/1", "vmalert/2"] {
        assert_eq!(push(&tocsin, agent, "old").await, 401);
    }

    let text = wait_for(&tocsin, &["check"], Some(1), "FAILED  vmalert with UID ").await;
    assert!(
        text.lines().filter(|it| it.contains("is locked out")).all(|it| it.contains("vmalert"))
    );
    wait_for(&tocsin, &["check"], Some(1), "paused until").await;

    assert_eq!(push(&tocsin, "vmalert/2", "new").await, 200);
    wait_for(&tocsin, &["check"], Some(0), "Forwarding works").await;
    switch.wait_for_beat().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_prometheus_that_is_locked_out_of_its_only_path_raises_rule_engine_silent() {
    let (alertmanager, address) = (Sink::start().await, free_addr().to_string());
    let config = json!({
        "global": { "evaluation_interval": "1s" },
        "rule_files": ["rules.yml"],
        "alerting": { "alertmanagers": [{
            "static_configs": [{ "targets": [address] }],
            "basic_auth": { "username": "sender", "password": "old" },
        }] },
    });
    let prometheus = Prometheus::start_with(
        "3.",
        &config.to_string(),
        &rules(false),
        &[RESEND_DELAY.to_owned()],
    )
    .await;
    let builder = forwarder(&alertmanager).flag(format!("--web.listen-address={address}"));
    let url = format!("--prometheus.url=http://{}", prometheus.api().address());
    let tocsin = builder.flag(url).start().await;
    set_password(&tocsin, "old");
    wait_for(&tocsin, &["check"], Some(0), "ready, and last pushed").await;

    set_password(&tocsin, "new");
    prometheus.set_rules(&rules(true)).await;
    let summary = "is locked out of tocsin (401). Firing: DiskFull, Watchdog";
    let is_raised = || alertmanager.bodies().iter().any(|it| it.to_string().contains(summary));
    eventually(summary, || async { is_raised().then_some(()) }).await;
    wait_for(&tocsin, &["check"], Some(1), "Prometheus is locked out").await;
    wait_for(&tocsin, &["explain", "DiskFull"], None, "with status 401").await;

    // Only the resolve arrives.
    prometheus.set_rules(&rules(false)).await;
    wait_for(&tocsin, &["explain", "DiskFull"], None, "Its rule is inactive").await;
    set_password(&tocsin, "old");
    wait_for(&tocsin, &["check"], Some(0), "Forwarding works").await;
    let text = wait_for(&tocsin, &["explain", "DiskFull"], None, "Before the alert arrived").await;
    assert!(text.contains("status 401") && !text.contains("clock"), "{text}");
}
