//! Delivery through a real ntfy server, which enforces its own limits.

use std::process::Stdio;

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::harness::{Api, TocsinBuilder, eventually, free_port};

/// The name of each group, its number of alerts and their description.
fn groups() -> [(&'static str, usize, String); 7] {
    let waiting = "The container is in a waiting state and restarts repeatedly. ".repeat(5);
    [
        ("One", 1, waiting.clone()),
        ("Twelve", 12, waiting.clone()),
        ("Thousand", 1000, waiting),
        ("StackTrace", 1, "\tat com.example.Cart.<init>(Cart.java:42)\n".repeat(1500)),
        ("Xml", 1, "<a>&</a>".repeat(275)),
        ("Colors", 1, "\u{1b}[0m".repeat(4700)),
        ("Wide", 3, "磁盘已满🔥".repeat(900)),
    ]
}

/// It stops when it is dropped.
pub(crate) struct NtfyServer {
    _process: Child,
    _directory: TempDir,
}

/// Returns the server and its port.
pub(crate) async fn start_ntfy() -> (NtfyServer, u16) {
    let directory = tempfile::tempdir().expect("a directory");
    let config = directory.path().join("server.yml");
    let port = free_port();
    // By default, ntfy responds with 429 after 60 requests, and polls count. Without a cache file,
    // it responds with 500 when a poll and a message coincide.
    let settings = format!(
        "listen-http: 127.0.0.1:{port}\nvisitor-request-limit-burst: 1000000\ncache-file: {}\n",
        directory.path().join("cache.db").display()
    );
    std::fs::write(&config, settings).expect("a file");
    let mut command = Command::new("ntfy");
    command.args(["serve", "--config"]).arg(&config).stderr(Stdio::null()).kill_on_drop(true);
    let process = command.spawn().expect("ntfy in PATH");
    let ntfy = Api::new(port);
    eventually("ntfy listens", || ntfy.get("/v1/health")).await;
    (NtfyServer { _process: process, _directory: directory }, port)
}

#[tokio::test]
#[ignore = "needs ntfy"]
async fn a_real_server_gets_a_receiver_test_and_its_resolve() {
    let (_server, port) = start_ntfy().await;
    let yaml = format!(
        "route: {{receiver: phone}}\nreceivers:\n- name: phone\n  webhook_configs:\n  \
         - {{preset: ntfy, url: 'http://127.0.0.1:{port}/pages'}}\n"
    );
    let tests = "receiver_tests: [{receiver: phone, every: 2s, labels: {team: db}}]";
    let builder = TocsinBuilder::new(&yaml).file("tocsin.yml", tests);
    let tocsin = builder.flag("--config.file=tocsin.yml").start().await;
    let ntfy = Api::new(port);
    let messages = eventually("two messages", || async {
        let lines = ntfy.get("/pages/json?poll=1").await?;
        let messages: Vec<Value> = lines.lines().filter_map(|line| line.parse().ok()).collect();
        (messages.len() >= 2).then_some(messages)
    })
    .await;
    for (message, state) in messages.iter().zip(["[FIRING:1]", "[RESOLVED]"]) {
        let title = message["title"].as_str().expect("a title");
        assert!(title.starts_with(&format!("{state} TocsinTestNotification db")), "{message}");
    }
    let ready = tocsin.get("/-/ready?verbose").await.expect("a response");
    assert!(ready.contains("last delivered: phone/webhook[0] at 2"), "{ready}");
}

#[tokio::test]
#[ignore = "needs ntfy"]
async fn a_real_server_accepts_every_group() {
    let (_server, port) = start_ntfy().await;
    let ntfy = Api::new(port);
    let yaml = format!(
        "route: {{receiver: phone, group_by: [alertname], group_wait: 5s}}\n\
         receivers:\n- name: phone\n  webhook_configs:\n  \
         - {{preset: ntfy, url: 'http://127.0.0.1:{port}/pages', payload: {{priority: 8}}}}\n"
    );
    let tocsin = TocsinBuilder::new(&yaml).start().await;
    let alerts = groups().into_iter().flat_map(|(name, count, description)| {
        (0..count).map(move |number| {
            let labels =
                json!({"alertname": name, "namespace": "payments", "pod": format!("api-{number}")});
            json!({"labels": labels, "annotations": {"description": description}})
        })
    });
    assert_eq!(tocsin.push(&alerts.collect()).await, Ok(200));

    let messages = eventually("a message for each group", || async {
        let lines = ntfy.get("/pages/json?poll=1").await?;
        let messages: Vec<Value> = lines.lines().filter_map(|line| line.parse().ok()).collect();
        (messages.len() == groups().len()).then_some(messages)
    })
    .await;
    for (name, count, _) in groups() {
        let title = format!("[FIRING:{count}] {name} ");
        let has_title = |message: &&Value| {
            message["title"].as_str().is_some_and(|text| text.starts_with(&title))
        };
        let message = messages.iter().find(has_title).unwrap_or_else(|| panic!("no {title}"));
        let text = message["message"].as_str().expect("a text");
        let omitted = count - text.matches("description: ").count();
        assert!(omitted < count && message.get("attachment").is_none(), "{message}");
        assert_eq!(text.contains(&format!("and {omitted} more: http")), count > 1, "{message}");
    }
    let warnings = async |kind| tocsin.metric("tocsin_notification_warnings_total", &[kind]).await;
    eventually("the repairs are counted", || async {
        (warnings("repaired").await? == 7.0).then_some(())
    })
    .await;
    assert_eq!(
        (warnings("truncated").await, warnings("last_resort").await),
        (Some(5.0), Some(0.0))
    );
    tocsin.wait_for_log(&["Notification warning", "payload.priority"]).await;
}
