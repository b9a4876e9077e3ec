//! Follows the setup guides word for word, in the private namespaces that
//! `sandbox.sh` prepares. `docs/dev/testing.md` says how each kind of code block is treated.

use std::path::Path;
use std::process::Stdio;

use tokio::process::Command;

use super::markdown::{Block, Page, root};
use crate::harness::{DEADLINE, Release, program};

/// Quotes `text` for the shell.
fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// The path in the comment on a file's first line.
fn file_name(block: &Block) -> &str {
    let first_line = block.text.lines().next().unwrap_or_default();
    first_line.strip_prefix("# ").expect("a file starts with a comment that names it")
}

/// Translates a `console` block. A command is repeated until its output matches what the page
/// shows, where `…` stands for any text.
fn console_script(text: &str) -> String {
    let text = format!("\n{text}");
    let steps = text.split("\n$ ").skip(1).map(|step| match step.trim_end().split_once('\n') {
        None => format!("{}\n", step.trim_end()),
        Some((command, output)) => {
            let pattern = output.split('…').map(quote).collect::<Vec<_>>().join("*");
            format!("step() {{ output=$({command}) && [[ $output == {pattern} ]]; }}\nretry step\n")
        }
    });
    steps.collect()
}

/// Translates a page into a shell script.
fn script(page: &Page) -> String {
    let steps = page.blocks.iter().map(|block| match block.language.as_str() {
        "yaml" | "ini" => format!("save {} {}\n", quote(file_name(block)), quote(&block.text)),
        "bash" => block.text.clone(),
        "console" => console_script(&block.text),
        // Build commands, and diagrams.
        "sh" if block.text.lines().all(|line| line.starts_with("cargo ")) => String::new(),
        "text" if !block.text.lines().any(|line| line.starts_with("tocsin ")) => String::new(),
        language => panic!("no test would run this {language} block:\n{}", block.text),
    });
    steps.collect()
}

const FORWARDING: [&str; 4] = [
    "docs/setup.md#1-install-the-service",
    "docs/setup.md#2-connect-a-switch",
    "docs/setup.md#3-list-your-alertmanagers",
    "docs/setup.md#4-check-forwarding",
];

/// Follows each linked section or page, between the sandbox's functions `before_NAME` and
/// `after_NAME`.
async fn follow(name: &str, links: &[&str]) {
    let steps: String = links.iter().map(|link| script(&Page::section(link))).collect();
    run_in_sandbox(name, &steps).await;
}

async fn run_in_sandbox(name: &str, steps: &str) {
    let binary = std::env::var_os("TOCSIN_BINARY");
    let script = format!(
        ". {}\nbefore_{name}\nset -x\n{steps}after_{name}\n",
        quote(&root().join("tests/it/docs/sandbox.sh").to_string_lossy()),
    );
    let directory = tempfile::tempdir().expect("a directory");
    let output = Command::new("unshare")
        .args(["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"])
        .args(["bash", "-euo", "pipefail", "-c", &script])
        .env("ROOT", root())
        .env("TOCSIN", binary.unwrap_or_else(|| env!("CARGO_BIN_EXE_tocsin").into()))
        .env(
            "RULE_ENGINE",
            Path::new(env!("CARGO_BIN_EXE_tocsin")).with_file_name("examples/rule_engine"),
        )
        .env("ALERTMANAGER", Release::Newest.server())
        .env("PROMETHEUS", program("prometheus", "3.", "prometheus"))
        .env("VMALERT", program("victoria-metrics", "", "vmalert"))
        .current_dir(&directory)
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output =
        tokio::time::timeout(5 * DEADLINE, output).await.expect("the end").expect("unshare");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn choosing_what_pages_works() {
    let sections = [
        "docs/backup/how-it-works.md#alerts-that-should-not-page-the-backup",
        "docs/backup/how-it-works.md#alerts-that-must-page",
    ];
    follow("choosing", &sections).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_trial_and_the_rehearsal_work() {
    let sections = [
        "docs/backup/README.md#a-trial-week",
        "docs/backup/README.md#rehearse-a-failing-pager",
        "docs/backup/README.md#end-the-trial",
    ];
    follow("trial", &sections).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn every_deployment_works() {
    let sections = [
        "docs/setup.md#5-send-prometheuss-alerts",
        "docs/notifier/README.md#only-to-tocsin",
        "docs/setup.md#add-tocsin-to-prometheus",
        "docs/backup/other-setups.md#list-the-alertmanagers-yourself",
        "docs/replacing-alertmanager/README.md#standalone-mode",
    ];
    follow("deployment", &[&FORWARDING, &sections[..]].concat()).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_migration_and_its_rollback_work() {
    follow("migration", &["docs/replacing-alertmanager/README.md#migrate-from-alertmanager"]).await;
}

#[tokio::test]
#[ignore = "needs real peers, and `cargo build --example rule_engine`"]
async fn the_rust_rule_engine_fires_and_resolves_over_the_socket() {
    run_in_sandbox("rust_rule_engine", "\"$RULE_ENGINE\" --socket=tocsin.sock --once\n").await;
}

#[tokio::test]
#[ignore = "needs real peers and systemd"]
async fn the_notifier_works_as_a_service_with_the_python_rule_engine() {
    let sections = [
        "docs/setup.md#7-add-a-rule-engine",
        "docs/setup.md#10-add-local-routes",
        "docs/setup.md#8-watch-a-cron-job",
    ];
    follow("service", &[&FORWARDING, &sections[..]].concat()).await;
}

#[tokio::test]
#[ignore = "needs real peers and systemd"]
async fn the_whole_setup_works_and_shows_who_was_paged() {
    let setup = script(&Page::read("docs/setup.md"));
    let history = script(&Page::section("docs/on-call.md#find-out-who-was-paged"));
    let steps = format!("{setup}fire_from_every_sender\n{history}");
    run_in_sandbox("whole_setup", &steps).await;
}

#[tokio::test]
#[ignore = "needs real peers and systemd"]
async fn a_host_with_variables_upgrades_and_moves_its_flags() {
    follow("move", &["CHANGELOG.md#move-the-flags-into-tocsinyml"]).await;
}

#[tokio::test]
#[ignore = "needs real peers and systemd"]
async fn an_alertmanager_is_added_and_another_drained() {
    follow("draining", &["docs/operations.md#add-or-drain-an-alertmanager"]).await;
}

#[tokio::test]
#[ignore = "needs real peers and systemd"]
async fn rotating_alertmanagers_password_loses_no_alert() {
    follow("rotation", &["docs/operations.md#rotate-alertmanagers-password"]).await;
}

#[tokio::test]
#[ignore = "needs real peers and systemd"]
async fn forwarding_for_vmalert_works() {
    follow("vmalert", &["docs/notifier/README.md#forward-for-vmalert"]).await;
}

#[tokio::test]
#[ignore = "needs real peers and systemd"]
async fn a_pair_with_local_routes_pages_once() {
    let sections =
        ["docs/install.md#open-the-port", "docs/notifier/README.md#an-ha-pair-with-local-routes"];
    follow("pair", &sections).await;
}

/// `.ci/run` runs the README's demo and test commands.
#[tokio::test]
#[ignore = "needs real peers"]
async fn the_readme_works() {
    let mut page = Page::read("README.md");
    let backup = page.blocks.pop().expect("the backup's command").text;
    run_in_sandbox("readme", &format!("without_root {}\n{backup}", quote(&script(&page)))).await;
}

#[tokio::test]
#[ignore = "needs real peers, systemd and docker-compose"]
async fn the_systemd_and_compose_recipes_work() {
    let sections = [
        "docs/setup.md#8-watch-a-cron-job",
        "docs/scripts.md",
        "docs/backup/README.md#name-your-pagers",
        "docs/setup.md#5-send-prometheuss-alerts",
        "docs/setup.md#9-name-your-pagers",
        "docs/setup.md#11-add-a-backup",
        "docs/backup/README.md#change-the-backup",
        "docs/install.md#page-a-backup-with-docker-compose",
    ];
    follow("permanent", &[&FORWARDING, &sections[..]].concat()).await;
}

#[tokio::test]
async fn the_config_test_example_prints_what_the_docs_show() {
    let page = Page::section("docs/replacing-alertmanager/README.md#unit-tests-for-routes");
    let directory = tempfile::tempdir().expect("a directory");
    for file in page.blocks.iter().filter(|block| block.language == "yaml") {
        std::fs::write(directory.path().join(file_name(file)), &file.text).expect("a file");
    }
    let example = page.blocks.iter().find(|block| block.language == "console").expect("an example");
    let (command, printed) = example.text.split_once('\n').expect("a command and its output");
    let output = Command::new(env!("CARGO_BIN_EXE_tocsin"))
        .args(command.strip_prefix("$ tocsin ").expect("a command").split_whitespace())
        .current_dir(&directory)
        .output()
        .await
        .expect("the binary");
    assert_eq!(String::from_utf8_lossy(&output.stdout), printed);
    assert_eq!(output.status.code(), Some(1));
}
