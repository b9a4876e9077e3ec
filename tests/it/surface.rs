//! Nothing that a release offered to programs disappears.
//!
//! Each test probes the binary from outside and lists what it finds, one fact per line. Every line
//! in `tests/fixtures/surface/releases/` must still be found. `tests/fixtures/surface/README.md`
//! shows how to add a release.

mod command_line;
mod config_keys;
mod server;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use tokio::process::Command;

use crate::harness::DEADLINE;

type Facts = BTreeSet<String>;

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/surface")
}

/// Every line of `list` in every release, with the release's name.
fn released(list: &str) -> Vec<(String, String)> {
    let mut facts = Vec::new();
    for entry in std::fs::read_dir(fixtures().join("releases")).expect("the releases") {
        let entry = entry.expect("a release");
        let release = entry.file_name().into_string().expect("a name");
        let lines =
            std::fs::read_to_string(entry.path().join(list)).expect("a list for each release");
        facts.extend(lines.lines().map(|fact| (release.clone(), fact.to_owned())));
    }
    facts
}

/// Saves `found`, so that it can become a release's list, and asserts that it has every released
/// fact.
fn assert_nothing_missing(list: &str, found: &Facts) {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("surface");
    std::fs::create_dir_all(&directory).expect("a directory");
    let lines: String = found.iter().flat_map(|fact| [fact, "\n"]).collect();
    std::fs::write(directory.join(list), lines).expect("a file");

    let exceptions =
        std::fs::read_to_string(fixtures().join("exceptions.txt")).expect("the exceptions");
    let released = released(list);
    assert!(!released.is_empty(), "no release has a {list}");
    let missing = released.iter().filter(|(_, fact)| !found.contains(fact));
    let missing = missing.map(|(release, fact)| format!("{release}: {fact}"));
    let missing: Vec<String> =
        missing.filter(|fact| exceptions.lines().all(|line| line != fact)).collect();
    assert!(missing.is_empty(), "released, but missing from this binary:\n{}", missing.join("\n"));
}

/// Runs the binary in `directory`, which is also its home, so that no amtool configuration of the
/// user applies.
async fn run(directory: &Path, arguments: &str) -> Output {
    let binary =
        std::env::var_os("TOCSIN_BINARY").unwrap_or_else(|| env!("CARGO_BIN_EXE_tocsin").into());
    let mut command = Command::new(binary);
    command
        .args(arguments.split_whitespace())
        .current_dir(directory)
        .env("HOME", directory)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    tokio::time::timeout(DEADLINE, command.output())
        .await
        .expect("the command ends")
        .expect("the binary")
}

#[tokio::test]
async fn commands_flags_and_defaults_stay() {
    assert_nothing_missing("command_line.txt", &command_line::facts().await);
}

#[tokio::test]
#[ignore = "slow"]
async fn config_keys_stay() {
    assert_nothing_missing("config_keys.txt", &config_keys::facts().await);
}

#[tokio::test]
#[ignore = "slow"]
async fn exit_codes_routes_json_fields_and_metrics_stay() {
    assert_nothing_missing("server.txt", &server::facts().await);
}
