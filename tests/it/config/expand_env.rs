//! `--config.expand-env`: values reach the receivers, and nothing else shows them.

use std::path::Path;

use serde_json::json;
use tokio::process::Command;

use crate::harness::{Sink, TocsinBuilder, firing};

const FLAG: &str = "--config.expand-env";
const CHAT: &str = "-70071234567";
/// Would end the string and add a key if it were expanded before parsing.
const TOKEN: &str = "Zq7xv' # }\nroute: x";

/// Runs a command with `VALUE` set. Returns its exit code and its output.
async fn run(directory: &Path, arguments: &[&str], value: &str) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
    command.args(arguments).current_dir(directory).env("VALUE", value).kill_on_drop(true);
    let output = command.output().await.expect("the binary");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
    (output.status.code(), text)
}

#[tokio::test]
async fn values_are_sent_but_not_shown_or_stored() {
    let sink = Sink::start().await;
    let config = "\
global: {telegram_api_url: 'http://${SINK}', smtp_hello: '${TOKEN}'}
route: {receiver: a, group_wait: 0s}
receivers:
  - name: a
    telegram_configs: [{bot_token: t, chat_id: '${CHAT}'}]
    webhook_configs:
      - url: http://${SINK}/
        max_alerts: ${LIMIT}
        body: '{{ $n := 1 }}{\"n\": {{ $n }}, \"literal\": \"$${CHAT}\"}'
        headers: {X-Word: '${WORD}'}
        http_config: {basic_auth: {username: u, password: '${TOKEN}'}}
";
    let mut tocsin = TocsinBuilder::new(config)
        .flag(FLAG)
        .environment("SINK", sink.address().to_string())
        .environment("CHAT", CHAT)
        .environment("TOKEN", TOKEN)
        .environment("LIMIT", "5")
        .environment("WORD", "null")
        .start()
        .await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    sink.wait_for_body(|body| body["chat_id"].to_string().contains(CHAT)).await;
    sink.wait_for_body(|body| *body == json!({ "n": 1, "literal": "${CHAT}" })).await;
    let hook = sink.received().into_iter().find(|request| request.path == "/").expect("a request");
    assert_eq!(hook.headers["x-word"], "null");
    let credentials =
        base64::Engine::encode(&base64::prelude::BASE64_STANDARD, format!("u:{TOKEN}"));
    assert_eq!(hook.headers["authorization"], format!("Basic {credentials}"));

    let mut shown = tocsin.get("/api/v2/status").await.expect("the status");
    assert!(shown.contains("environment variables are omitted"), "{shown}");
    let url = format!("--alertmanager.url={}", tocsin.url(""));
    let (code, routes) = run(tocsin.directory(), &["config", "routes", "show", &url], "").await;
    assert!(code == Some(0) && routes.contains("receiver: a"), "{routes}");

    tocsin.set_config(&config.replace("${LIMIT}", "${MISSING}"));
    let (status, error) = tocsin.reload().await;
    assert_eq!(status, 500);
    assert!(
        error.contains("prometheus.yml:8:21: environment variable MISSING is not set"),
        "{error}"
    );
    tocsin.stop().await;
    shown += &tocsin.log();
    let history = std::fs::read(tocsin.directory().join("data/history.db")).expect("the history");
    shown += &String::from_utf8_lossy(&history);
    assert!(!shown.contains(CHAT) && !shown.contains("Zq7xv"), "{shown}");
}

#[tokio::test]
async fn errors_and_warnings_do_not_show_values() {
    let directory = tempfile::tempdir().expect("a directory");
    let hook = |settings: &str| format!("webhook_configs: [{{url: 'http://x/', {settings}}}]");
    for (receiver, other, value, code, part) in [
        (hook("max_alerts: '${VALUE}'"), "", "Zq7xv", 1, r#"not the string "${VALUE}""#),
        (hook("max_alerts: '${VALUE}'"), "", &*"Zq7xv".repeat(20), 1, "max_alerts: invalid after"),
        (
            hook(""),
            "global: {jira_api_url: '${VALUE}'}",
            "Zq7xv://host",
            1,
            "jira_api_url: invalid after",
        ),
        (hook("http_config: {tls_config: {ca_file: '${VALUE}'}}"), "", "Zq7xv", 1, "${VALUE}"),
        (
            "email_configs: [{smarthost: 'x:25', from: a@x, to: '${VALUE}'}]".to_owned(),
            "",
            "Zq7xv b",
            0,
            "[invalid-address]",
        ),
        (
            "pagerduty_configs: [{routing_key: k, severity: '${VALUE}'}]".to_owned(),
            "",
            "Zq7xv",
            0,
            "[invalid-value]",
        ),
    ] {
        let config =
            format!("route: {{receiver: a}}\nreceivers: [{{name: a, {receiver}}}]\n{other}");
        std::fs::write(directory.path().join("a.yml"), config).expect("a file");
        let (found, text) = run(directory.path(), &["check-config", FLAG, "a.yml"], value).await;
        assert!(found == Some(code) && text.contains(part), "{part}: {text}");
        assert!(!text.to_lowercase().contains("zq7xv"), "{text}");
    }
}

#[tokio::test]
async fn commands_expand_only_with_the_flag() {
    let sink = Sink::start().await;
    let config = |wait: &str| {
        format!(
            "route: {{receiver: a, group_wait: '{wait}'}}\n\
             receivers: [{{name: a, webhook_configs: [{{url: 'http://{}/'}}]}}]",
            sink.address()
        )
    };
    let builder = TocsinBuilder::new(&config("0s"))
        .file("a.yml", config("${VALUE}"))
        .file("t.yml", "expected_alerts: [{name: w, matchers: [a=b], within: '5m${VALUE}'}]")
        .file(
            "p.yml",
            "alerting: {alertmanagers: [{timeout: '1m${VALUE}'}]}\nscrape_configs: ['${OTHER}']",
        )
        .file(
            "tests.yml",
            "tests: [{name: t, alerts: [{labels: {a: b}, expected_receivers: [a]}]}]",
        );
    let mut tocsin = builder.start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    sink.wait_for_body(|body| body["status"] == "firing").await;
    tocsin.stop().await;
    for command in [
        &["check-config", "p.yml"][..],
        &["check-config", "t.yml"],
        &["notify", "test", "--receiver=a", "--config.file=a.yml"],
        &["config", "routes", "show", "--config.file=a.yml"],
        &["test", "--config.file=a.yml", "tests.yml"],
        &["replay", "--config.file=a.yml"],
    ] {
        let (code, text) = run(tocsin.directory(), command, "0s").await;
        assert!(code != Some(0) && text.contains(FLAG), "{command:?}: {text}");
        let (code, text) = run(tocsin.directory(), &[command, &[FLAG]].concat(), "0s").await;
        assert_eq!(code, Some(0), "{command:?}: {text}");
    }
}

#[tokio::test]
async fn defaults_apply_and_a_final_line_break_is_not_sent() {
    let sink = Sink::start().await;
    let config = format!(
        "route: {{receiver: a}}\nreceivers: [{{name: a, pagerduty_configs: [{{url: \
         'http://{}/${{TOCSIN_UNSET:-page}}', routing_key: '${{VALUE:-other}}'}}]}}]",
        sink.address()
    );
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("a.yml"), &config).expect("a file");
    let test = ["notify", "test", FLAG, "--config.file=a.yml", "--receiver=a"];
    let (code, text) = run(directory.path(), &test, "abc\n").await;
    assert_eq!(code, Some(0), "{text}");
    let request = &sink.received()[0];
    assert_eq!((&*request.path, &request.body["routing_key"]), ("/page", &json!("abc")));

    std::fs::write(directory.path().join("a.yml"), config.replace(":-other", ":?"))
        .expect("a file");
    let (code, text) = run(directory.path(), &["check-config", "--lint", FLAG, "a.yml"], "x").await;
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("only ${NAME} and ${NAME:-default}") && !text.contains(FLAG), "{text}");
}
