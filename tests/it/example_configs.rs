//! Files as people have them: what the real programs make of them, ours makes of them too.

use std::path::{Path, PathBuf};

use tocsin::config::alertmanager::AlertmanagerFile;
use tocsin::model::MatcherMode;
use tokio::process::Command;

use crate::harness::program;

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/examples")
}

/// What `program` prints, and whether it succeeds.
async fn output(program: &Path, arguments: &[&str]) -> (String, bool) {
    let output = Command::new(program).args(arguments).current_dir(directory()).output().await;
    let output = output.expect("the program");
    (String::from_utf8_lossy(&output.stdout).into_owned(), output.status.success())
}

async fn tocsin(arguments: &[&str]) -> (String, bool) {
    output(Path::new(env!("CARGO_BIN_EXE_tocsin")), arguments).await
}

fn amtool() -> PathBuf {
    program("prometheus-alertmanager", "0.33", "amtool")
}

/// What `check-config` prints: how many inhibition rules, receivers and templates it finds.
fn found(file: &str, rules: usize, receivers: usize, templates: usize) -> String {
    let success = if templates > 0 { "  SUCCESS\n" } else { "" };
    format!(
        "Checking '{file}'  SUCCESS\nFound:\n - global config\n - route\n - {rules} inhibit rules\n \
         - {receivers} receivers\n - {templates} templates\n{success}\n"
    )
}

/// Each file, with its numbers of inhibition rules, receivers and templates.
const FILES: [(&str, usize, usize, usize); 4] = [
    ("teams.yml", 1, 6, 1),
    ("null-receiver.yml", 3, 1, 1),
    ("databases.yml", 0, 3, 0),
    ("mail-and-inhibition.yml", 1, 1, 0),
];

/// amtool rejects this file because of its HipChat keys.
const WITH_HIPCHAT: &str = "teams.yml";

#[tokio::test]
async fn every_file_passes_the_check() {
    for (file, rules, receivers, templates) in FILES {
        let expected = found(file, rules, receivers, templates);
        let (page, success) = tocsin(&["check-config", file]).await;
        // Warnings are more than amtool has: one file notifies nobody on purpose.
        let page: String =
            page.split_inclusive('\n').filter(|line| !line.starts_with(" - warning: ")).collect();
        assert_eq!((page, success), (expected, true), "{file}");
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_real_tools_accept_the_files() {
    for (file, rules, receivers, templates) in
        FILES.into_iter().filter(|(file, ..)| *file != WITH_HIPCHAT)
    {
        let expected = found(file, rules, receivers, templates);
        assert_eq!(output(&amtool(), &["check-config", file]).await, (expected, true), "{file}");
    }
    let promtool = program("prometheus", "2.42", "promtool");
    let (text, success) = output(&promtool, &["check", "rules", "rules.yml"]).await;
    assert!(success && text.contains("3 rules found"), "{text}");
}

/// What `/api/v2/status` and `config show` print.
#[tokio::test]
#[ignore = "needs real peers"]
async fn a_printed_configuration_is_one_for_amtool() {
    let amtool = amtool();
    for name in ["null-receiver.yml", "databases.yml", "mail-and-inhibition.yml"] {
        let path = directory().join(name);
        let text = std::fs::read_to_string(&path).expect("a file");
        let file =
            AlertmanagerFile::parse(&path, &text, MatcherMode::Fallback).expect("a configuration");
        let printed = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(printed.path(), file.to_yaml()).expect("the printed form");
        let (said, success) =
            output(&amtool, &["check-config", &printed.path().to_string_lossy()]).await;
        assert!(success, "{name}: {said}\n{}", file.to_yaml());
    }
}

/// A file, the labels of an alert, and its receiver.
const ROUTES: [(&str, &[&str], &str); 12] = [
    ("teams.yml", &["service=cart", "severity=critical"], "web-pager"),
    ("teams.yml", &["service=search", "severity=warning"], "web-mails"),
    ("teams.yml", &["service=files", "severity=critical"], "files-pager"),
    ("teams.yml", &["service=database", "owner=files"], "files-pager"),
    ("teams.yml", &["service=database", "owner=none"], "db-pager"),
    ("teams.yml", &["service=other"], "web-mails"),
    ("databases.yml", &["service=mysql"], "database-pager"),
    ("databases.yml", &["service=cassandra"], "database-pager"),
    ("databases.yml", &["team=frontend"], "frontend-pager"),
    ("databases.yml", &["service=mysql", "team=frontend"], "database-pager"),
    ("databases.yml", &["x=y"], "default-receiver"),
    ("null-receiver.yml", &["alertname=Watchdog"], "null"),
];

async fn assert_routed(program: &Path, (file, labels, receiver): (&str, &[&str], &str)) {
    let configuration = format!("--config.file={file}");
    let arguments = [&["config", "routes", "test", &configuration], labels].concat();
    assert_eq!(
        output(program, &arguments).await,
        (format!("{receiver}\n"), true),
        "{file} {labels:?}"
    );
}

#[tokio::test]
async fn every_alert_finds_its_receiver() {
    for case in ROUTES {
        assert_routed(Path::new(env!("CARGO_BIN_EXE_tocsin")), case).await;
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn amtool_finds_the_same_receivers() {
    for case in ROUTES.into_iter().filter(|(file, ..)| *file != WITH_HIPCHAT) {
        assert_routed(&amtool(), case).await;
    }
}
