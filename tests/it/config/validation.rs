//! `check-config`, startup and reload report the same errors and warnings for a file.

mod text_files;
mod warnings;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Output;

use serde_json::Value;
use tokio::process::Command;

use crate::harness::{Tocsin, TocsinBuilder};

/// Invalid `alertmanager.yml` files.
const INVALID_ALERTMANAGER_FILES: [&str; 14] = [
    "",
    "global: {resolve_timeout: 5m}",
    "route: {receiver: b}\nreceivers: [{name: a}]",
    "route: {receiver: a}\nreceivers: [{name: a}, {name: a}]",
    "route: {receiver: a, group_interval: 0s}\nreceivers: [{name: a}]\nrecievers: []",
    "route: {receiver: a, routes: [{matchers: ['a=~\"(\"']}]}\nreceivers: [{name: a}]",
    "route: {receiver: a, routes: [{active_time_intervals: [night]}]}\nreceivers: [{name: a}]",
    "route: {receiver: a\nreceivers: [{name: a}]",
    "route: {receiver: a}\nreceivers: [{name: a, slack_configs: [{api_url: '${SLACK_URL}'}]}]",
    "route: {receiver: a}\nreceivers: [{name: a}]\ntemplates: [broken.tmpl]",
    "route: {receiver: a}\nreceivers: [{name: a, webhook_configs: [{url: 'http://x/', http_config: {tls_config: {ca_file: none.pem}}}]}]",
    "route: {receiver: a}\nreceivers: [{name: a, webhook_configs: [{url: 'http://x/', http_config: {tls_config: {ca_file: broken.tmpl}}}]}]",
    "global: {http_config: {tls_config: {cert_file: none.pem, key_file: none.pem}}}\nroute: {receiver: a}\n\
     receivers: [{name: a, webhook_configs: [{url: 'http://x/'}]}]",
    "route: {receiver: a}\nreceivers: [{name: a, webhook_configs: [{url: 'http://x/', http_config: {proxy_url: 'ftp://x'}}]}]",
];

/// Files that load with a warning, because the problem affects only one receiver.
const FILES_WITH_WARNINGS: [&str; 12] = [
    "route: {receiver: a, routes: [{matchers: [a=“b”]}, {}, {}]}\nreceivers: [{name: a, webhook_configs: [{url_file: none, payload: '{{ .Labels }}'}]}]",
    "route: {receiver: a}\nreceivers: [{name: a, pagerduty_configs: [{routing_key: '${PD_KEY}'}]}]",
    "route: {receiver: a}\nreceivers: [{name: a}]",
    "route: {receiver: a}\nreceivers: [{name: a, webhook_configs: [{url: 'http://svc.<NAMESPACE>.svc/'}]}]",
    "route: {receiver: a}\nreceivers: [{name: a, slack_configs: [{api_url: 'http://x:99999/'}]}]",
    "route: {receiver: a}\nreceivers: [{name: a, opsgenie_configs: [{api_key: x, api_url: 'http://10.0.0.256/'}]}]",
    "route: {receiver: a}\nreceivers: [{name: a, exec_configs: [{command: [page]}]}]",
    "route: {receiver: a}\nreceivers: [{name: a, sns_configs: [{topic_arn: x}]}]",
    "route: {receiver: a}\nreceivers: [{name: a, slack_configs: [{api_url: 'http://x/', title: '{{ if }}', text: '{{ template \"none\" }}'}]}]",
    "route: {receiver: a}\nreceivers: [{name: a, email_configs: [{to: a, from: b, smarthost: 'c:1', html: '{{ template \"none\" }}'}]}]",
    "route: {receiver: a, labels: {team: '{{ end }}'}}\nreceivers: [{name: a, webhook_configs: [{url: 'http://x/'}]}]",
    "route: {receiver: a}\nreceivers: [{name: a, webhook_configs: [{url: 'http://x/'}]}]\ntracing: {endpoint: x}",
];

/// Invalid `prometheus.yml` files.
const INVALID_PROMETHEUS_FILES: [&str; 7] = [
    "alerting: {alertmanagers: [{tiemout: 3s}]}",
    "alerting: {alertmanagers: [{tls_config: {ca_file: none.pem}}]}",
    "alerting: {alertmanagers: [{http_sd_configs: [{url: 'http://x/', tls_config: {ca_file: none.pem}}]}]}",
    "alerting: {alertmanagers: [{kubernetes_sd_configs: [{role: pod}]}]}",
    "alerting: {alert_relabel_configs: [{regex: '('}]}",
    "alerting: {alertmanagers: [{static_configs: [{targets: ['http://x/']}]}]}",
    "alerting: {alertmanagers: [{sigv4: {profile: none, region: x}}]}",
];

/// Hides any AWS settings that the machine has.
const ENVIRONMENT: [(&str, &str); 5] = [
    ("HOME", "/nonexistent"),
    ("AWS_REGION", ""),
    ("AWS_DEFAULT_REGION", ""),
    ("AWS_CONFIG_FILE", "/nonexistent"),
    ("AWS_EC2_METADATA_DISABLED", "true"),
];

/// The error for a config, or its warnings.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Rejected(String),
    Accepted(BTreeSet<String>),
}

fn builder(text: &str) -> TocsinBuilder {
    let builder = TocsinBuilder::new(text)
        .file("broken.tmpl", "{{ if }}")
        .flag("--log.format=json")
        .flag("--no-config.auto-reload")
        .flag("--cluster.listen-address=");
    ENVIRONMENT.iter().fold(builder, |builder, (name, value)| builder.environment(name, *value))
}

/// The config warnings in the log after the byte offset `from`.
fn warnings(log: &str, from: usize) -> BTreeSet<String> {
    let lines = log[from..].lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let warnings =
        lines.filter(|line| line["level"] == "WARN" && line["component"] == "configuration");
    warnings.filter_map(|line| line["msg"].as_str().map(str::to_owned)).collect()
}

async fn checked(directory: &Path) -> Verdict {
    let command = &mut Command::new(env!("CARGO_BIN_EXE_tocsin"));
    let command =
        command.args(["check-config", "prometheus.yml"]).envs(ENVIRONMENT).current_dir(directory);
    let Output { status, stdout, .. } =
        command.kill_on_drop(true).output().await.expect("the binary");
    let output = String::from_utf8(stdout).expect("UTF-8");
    match output.split_once("  FAILED: ") {
        Some((_, reason)) => {
            assert_eq!(status.code(), Some(1));
            Verdict::Rejected(reason.trim_end().to_owned())
        }
        None => {
            assert_eq!(status.code(), Some(0));
            let warnings = output.lines().filter_map(|line| line.strip_prefix(" - warning: "));
            Verdict::Accepted(warnings.map(str::to_owned).collect())
        }
    }
}

async fn started(text: &str, is_valid: bool) -> Verdict {
    let mut tocsin = builder(text).build();
    if is_valid {
        tocsin.start().await;
        return Verdict::Accepted(warnings(&tocsin.log(), 0));
    }
    tocsin.spawn();
    assert_eq!(tocsin.exit_code().await, Some(1), "{text}");
    let log = tocsin.log();
    let (_, reason) = log.split_once("\ntocsin: ").expect("a reason");
    Verdict::Rejected(reason.trim_end().to_owned())
}

async fn reloaded(tocsin: &Tocsin, text: &str) -> Verdict {
    let before = tocsin.log().len();
    tocsin.set_config(text);
    match tocsin.reload().await {
        (200, _) => Verdict::Accepted(warnings(&tocsin.log(), before)),
        (status, response) => {
            assert_eq!(status, 500);
            let reason = response.strip_prefix("failed to reload config: ").expect("a reason");
            Verdict::Rejected(reason.trim_end().to_owned())
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn check_config_startup_and_reload_agree() {
    let routing = builder("route: {receiver: a}\nreceivers: [{name: a}]").start().await;
    let forwarding = builder("alerting: {}").start().await;
    let invalid = INVALID_ALERTMANAGER_FILES.map(|text| (&routing, text, false)).into_iter();
    let invalid = invalid.chain(INVALID_PROMETHEUS_FILES.map(|text| (&forwarding, text, false)));
    for (running, text, is_valid) in
        invalid.chain(FILES_WITH_WARNINGS.map(|text| (&routing, text, true)))
    {
        let reloaded = reloaded(running, text).await;
        match &reloaded {
            Verdict::Rejected(_) => assert!(!is_valid, "{text}: {reloaded:?}"),
            Verdict::Accepted(warnings) => {
                assert!(is_valid && !warnings.is_empty(), "{text}: {reloaded:?}")
            }
        }
        assert_eq!(checked(running.directory()).await, reloaded, "{text}");
        assert_eq!(started(text, is_valid).await, reloaded, "{text}");
    }
}

#[tokio::test]
async fn a_second_document_fails_a_test_file_and_is_logged_for_a_target_file() {
    let tocsin = TocsinBuilder::new("alerting: {alertmanagers: [{file_sd_configs: [{files: [am.yml]}]}]}")
        .file("am.yml", "---\n[]\n---\n- targets: []\n")
        .file("a.yml", "route: {receiver: a}\nreceivers: [{name: a}]\n")
        .file("t.yml", "---\nconfig_file: a.yml\ntests: [{name: a, alerts: [{labels: {a: b}, expected_receivers: [a]}]}]\n".repeat(2))
        .start()
        .await;
    tocsin.wait_for_log(&["am.yml:4:", "second YAML document"]).await;
    let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
    let output = command.args(["test", "t.yml"]).current_dir(tocsin.directory()).output();
    let output = output.await.expect("the binary");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains("t.yml:5:1") && text.contains("second YAML document"), "{text}");
}
