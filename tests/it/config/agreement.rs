//! For any flags and files, `check-config` passes exactly if a first startup does.

use std::path::Path;
use std::process::Stdio;

use fastrand::Rng;
use serde_json::{Map, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use crate::harness::{DEADLINE, binary, free_addr};
use crate::seeds;

/// Each file with its valid contents, and then its invalid ones.
const FILES: [(&str, &[&str]); 7] = [
    (
        "prometheus.yml",
        &[
            "alerting: {alertmanagers: [{static_configs: [{targets: [PEER]}]}]}",
            "alerting: {alertmanagers: [{static_configs: [{targets: [OWN]}]}]}",
            "alerting: {alertmanagers: [{tls_config: {ca_file: none.pem}}]}",
        ],
    ),
    (
        "fallback.yml",
        &[
            "{route: {receiver: a}, receivers: [{name: a, webhook_configs: [{url: 'http://PEER/'}]}]}",
            "{route: {receiver: a}, receivers: [{name: a}], templates: [http.yml, '[']}",
            "route: {receiver: a}",
        ],
    ),
    ("routes.yml", &["{route: {receiver: b}, receivers: [{name: b}]}", "route: [", "alerting:"]),
    ("jobs.yml", &["expected_alerts:", "expected_alerts: [{name: a}]", "flags:"]),
    (
        "web.yml",
        &["{}", "basic_auth_users: {a: b}", "tls_server_config: {cert_file: a, key_file: b}"],
    ),
    ("http.yml", &["{}", "basic_auht: {}", "tls_config: {ca_file: none.pem}"]),
    ("tls.yml", &["tls_server_config: {}"]),
];

/// Each flag with the percentage of cases that have it. Its first value is valid, at least beside
/// some of the other flags.
const FLAGS: [(&str, u8, &[&str]); 23] = [
    ("config.file", 85, &["prometheus.yml", "none.yml"]),
    ("config.file", 60, &["fallback.yml", "routes.yml"]),
    ("config.file", 50, &["jobs.yml", "prometheus.yml"]),
    ("delivery.local-routes", 30, &["routes.yml", "fallback.yml"]),
    ("delivery.local", 10, &["always", "shadow", "never"]),
    ("delivery.pagers", 40, &["pagerduty", "(", "oncall"]),
    ("delivery.confirm", 10, &["false", "true"]),
    ("delivery.must-page", 15, &["severity=critical", "a=\""]),
    ("prometheus.url", 40, &["http://PEER", "http://a:b@PEER"]),
    ("prometheus.http.config.file", 15, &["http.yml", "none.yml"]),
    ("heartbeat.url", 15, &["http://PEER", "ftp://PEER"]),
    ("heartbeat.url-file", 30, &["none.url"]),
    ("heartbeat.http.config.file", 40, &["http.yml", "none.yml"]),
    ("web.config.file", 30, &["web.yml", "none.yml", ""]),
    ("web.listen-address", 30, &["unix:tocsin.sock", "OWN", "unix:LONG"]),
    ("web.socket-group", 8, &["no-such-group"]),
    ("web.external-url", 20, &["http://localhost/a", "%"]),
    ("cluster.listen-address", 100, &["127.0.0.1:0", "", "localhost:0"]),
    ("cluster.advertise-address", 20, &["127.0.0.1:0", "127.0.0.1"]),
    ("cluster.peer", 20, &["PEER", "a"]),
    ("cluster.label", 30, &["a", "LONG"]),
    ("cluster.peer-name", 20, &["a", "LONGLONG"]),
    ("cluster.tls-config", 10, &["", "tls.yml"]),
];

fn pick<'a>(rng: &mut Rng, values: &[&'a str]) -> &'a str {
    values[if rng.u8(..6) == 0 { rng.usize(..values.len()) } else { 0 }]
}

/// Writes the files of one case, and returns its command line. A flag is in either place.
fn generate(rng: &mut Rng, directory: &Path) -> Vec<String> {
    let (own, peer) = (free_addr().to_string(), free_addr().to_string());
    let fill = |text: &str| {
        text.replace("OWN", &own).replace("PEER", &peer).replace("LONG", &"a".repeat(300))
    };
    for (name, texts) in FILES {
        std::fs::write(directory.join(name), fill(pick(rng, texts))).expect("a file");
    }

    let mut arguments =
        vec!["--config.file=tocsin.yml".to_owned(), format!("--web.listen-address={own}")];
    let mut section = Map::new();
    for (name, percentage, values) in FLAGS {
        if rng.u8(..100) >= percentage {
            continue;
        }
        let value = fill(pick(rng, values));
        if rng.bool() && !section.contains_key(name) {
            section.insert(name.to_owned(), json!(value));
        } else {
            arguments.push(format!("--{name}={value}"));
        }
    }
    std::fs::write(directory.join("tocsin.yml"), json!({ "flags": section }).to_string())
        .expect("a file");
    arguments
}

fn command(directory: &Path) -> Command {
    let mut command = Command::new(binary());
    command.current_dir(directory).stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Returns whether tocsin became ready, and its log.
async fn start(directory: &Path, arguments: &[String]) -> (bool, String) {
    let mut child =
        command(directory).args(arguments).stderr(Stdio::piped()).spawn().expect("the binary");
    let mut lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
    let mut log = String::new();
    while !log.contains("Server is ready")
        && let Some(line) = lines.next_line().await.expect("UTF-8")
    {
        log += &line;
        log += "\n";
    }
    child.kill().await.expect("its end");
    (log.contains("Server is ready"), log)
}

#[tokio::test]
async fn check_config_and_a_first_startup_agree() {
    // `TOCSIN_TESTS=full` runs ten times as many.
    let cases = if seeds::is_sample() { 30 } else { crate::harness::scaled(1000) };
    let mut started = 0;
    for seed in 0..cases {
        let directory = tempfile::tempdir().expect("a directory");
        let directory = directory.path();
        let arguments = generate(&mut Rng::with_seed(seed as u64), directory);

        let checked = command(directory).arg("check-config").args(&arguments).output();
        let checked = checked.await.expect("the binary");
        assert!(!directory.join("data").exists() && !directory.join("tocsin.sock").exists());

        let startup = tokio::time::timeout(DEADLINE, start(directory, &arguments));
        let (is_ready, log) = startup.await.expect("a result");
        assert_eq!(
            checked.status.success(),
            is_ready,
            "seed {seed}: {arguments:?}\n{checked:?}\n{log}"
        );
        started += usize::from(is_ready);
    }
    println!("{started} of {cases} started");
    assert!((cases / 6..cases * 5 / 6).contains(&started), "{started} of {cases} started");
}
