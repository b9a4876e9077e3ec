//! tocsin checks and routes complete config files as the real amtool does.

use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;
use tocsin::config::alertmanager::AlertmanagerFile;
use tocsin::model::MatcherMode;
use tokio::process::Command;

use crate::harness::Release;

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/examples")
}

/// Runs `program`. Returns its stdout, and true if it succeeded.
async fn output(program: &Path, arguments: &[&str]) -> (String, bool) {
    let output = Command::new(program).args(arguments).current_dir(directory()).output().await;
    let output = output.expect("the program");
    (String::from_utf8_lossy(&output.stdout).into_owned(), output.status.success())
}

async fn tocsin(arguments: &[&str]) -> (String, bool) {
    output(Path::new(env!("CARGO_BIN_EXE_tocsin")), arguments).await
}

fn amtool() -> PathBuf {
    Release::Newest.amtool()
}

/// The expected output of `check-config`.
fn check_output(file: &str, rules: usize, receivers: usize, templates: usize) -> String {
    let success = if templates > 0 { "  SUCCESS\n" } else { "" };
    format!(
        "Checking '{file}'  SUCCESS\nFound:\n - global config\n - route\n - {rules} inhibit rules\n \
         - {receivers} receivers\n - {templates} templates\n{success}\n"
    )
}

/// Each file, with its numbers of inhibition rules, receivers and templates.
const FILES: [(&str, usize, usize, usize); 4] = [
    ("legacy.yml", 1, 6, 1),
    ("blackhole.yml", 3, 1, 1),
    ("overrides.yml", 0, 3, 0),
    ("implicit-tls.yml", 1, 1, 0),
];

/// Copies `file` without the HipChat keys, which amtool rejects.
fn copy_for_amtool(file: &str) -> NamedTempFile {
    let text = std::fs::read_to_string(directory().join(file)).expect("a file");
    let is_supported = |line: &&str| !line.contains("hipchat_") && !line.contains("room_id");
    temporary(&text.split_inclusive('\n').filter(is_supported).collect::<String>())
}

fn temporary(text: &str) -> NamedTempFile {
    let file = NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), text).expect("a writable file");
    file
}

fn parse(text: &str) -> AlertmanagerFile {
    let path = Path::new("/etc/alertmanager/alertmanager.yml");
    AlertmanagerFile::parse(path, text, MatcherMode::Fallback).expect("a valid config")
}

/// The config as `/api/v2/status` and `config show` print it.
fn printed(file: &str) -> String {
    parse(&std::fs::read_to_string(directory().join(file)).expect("a file")).to_yaml()
}

#[tokio::test]
async fn every_file_passes_the_check() {
    for (file, rules, receivers, templates) in FILES {
        let expected = check_output(file, rules, receivers, templates);
        let (stdout, success) = tocsin(&["check-config", file]).await;
        // amtool prints no warnings. Some of the files have receivers without integrations.
        let stdout: String =
            stdout.split_inclusive('\n').filter(|line| !line.starts_with(" - warning: ")).collect();
        assert_eq!((stdout, success), (expected, true), "{file}");
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn amtool_accepts_the_files() {
    for (file, rules, receivers, templates) in FILES {
        let copy = copy_for_amtool(file);
        let path = copy.path().to_string_lossy();
        let expected = check_output(&path, rules, receivers, templates);
        assert_eq!(output(&amtool(), &["check-config", &path]).await, (expected, true), "{file}");
    }
}

#[test]
fn a_printed_config_parses_to_the_same_config() {
    for (file, ..) in FILES {
        let printed = printed(file);
        insta::assert_snapshot!(file.trim_end_matches(".yml"), printed);
        // The comments at the end describe the original file.
        let reprinted = parse(&printed).to_yaml();
        assert_eq!(
            reprinted.split("# receiver").next(),
            printed.split("# receiver").next(),
            "{file}"
        );
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn amtool_accepts_a_printed_config() {
    for file in ["blackhole.yml", "overrides.yml", "implicit-tls.yml"] {
        let text = printed(file);
        let copy = temporary(&text);
        let (stdout, success) =
            output(&amtool(), &["check-config", &copy.path().to_string_lossy()]).await;
        assert!(success, "{file}: {stdout}\n{text}");
    }
}

/// A file, the labels of an alert, and its receivers according to amtool 0.33.
const ROUTES: [(&str, &[&str], &str); 15] = [
    ("legacy.yml", &["asset=signal-12"], "signalling"),
    ("legacy.yml", &["asset=signal-12b"], "control-room"),
    ("legacy.yml", &["asset=signal-12", "phase=commissioning"], "contractor"),
    ("legacy.yml", &["asset=points-3", "line=coastal", "impact=stopped"], "incident-officer"),
    ("legacy.yml", &["asset=points-3", "line=coastal", "impact=none"], "signalling"),
    ("legacy.yml", &["asset=points-3", "line=valley", "impact=none"], "control-room"),
    ("legacy.yml", &["asset=substation", "impact=stopped"], "traction-power"),
    ("legacy.yml", &["asset=substation"], "control-room"),
    ("overrides.yml", &["sensor=frost"], "night-watch"),
    ("overrides.yml", &["sensor=boiler_flow", "house=north"], "night-watch"),
    ("overrides.yml", &["sensor=defrost"], "logbook"),
    ("overrides.yml", &["house=north"], "nursery"),
    ("overrides.yml", &["crop=seedlings"], "nursery"),
    ("overrides.yml", &["crop=seedlings", "sensor=frost"], "nursery,night-watch"),
    ("blackhole.yml", &["pool=cpu-2", "preemptible=true"], "null"),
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
async fn every_alert_is_routed_to_its_receivers() {
    for case in ROUTES {
        assert_routed(Path::new(env!("CARGO_BIN_EXE_tocsin")), case).await;
    }
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn amtool_finds_the_same_receivers() {
    for (file, labels, receiver) in ROUTES {
        let copy = copy_for_amtool(file);
        assert_routed(&amtool(), (&copy.path().to_string_lossy(), labels, receiver)).await;
    }
}
