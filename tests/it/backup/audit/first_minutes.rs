//! What a new user runs before reading the manual.

use std::fs::File;

use tokio::process::Command;

use super::run;
use crate::harness::eventually;

#[tokio::test]
async fn a_bare_tocsin_prints_the_short_help_and_its_error() {
    run(&[]).await.assert(1, &["Commands: demo", "tocsin: prometheus.yml: No such file"]);
}

#[tokio::test]
async fn a_comment_among_the_flags_is_an_unexpected_argument() {
    let printed = run(&["--config.file=fallback.yml", "#", "--log.level=debug"]).await;
    printed.assert(2, &["unexpected argument '#'"]);
    run(&["--config.file=fallback.yml", "check"]).await.assert(2, &["subcommand 'check'"]);
}

#[tokio::test]
#[ignore = "slow"]
async fn the_commands_that_the_demo_prints_find_nothing_wrong_with_its_setup() {
    // The demo keeps running only on a terminal.
    let terminal = File::options().read(true).write(true).open("/dev/ptmx").expect("a terminal");
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("output");
    let mut demo = Command::new(env!("CARGO_BIN_EXE_tocsin"));
    demo.arg("demo").env("TMPDIR", directory.path()).stdin(terminal).kill_on_drop(true);
    let _running = demo.stdout(File::create(&path).expect("a file")).spawn().expect("the binary");
    let read = || async { std::fs::read_to_string(&path).ok().filter(|it| it.contains("curl -X")) };
    let story = eventually("the end of the story", read).await;
    let command = |start: &str| {
        let line = story.lines().find_map(|line| Some(&line[line.find(start)?..]));
        Vec::from_iter(line.expect("the command").split(' '))
    };
    let audited = run(&command("audit --")).await;
    audited.assert(
        0,
        &["sends to 1 Alertmanager.", "pager (webhook) 4", "not notified 1 DebugLoggingEnabled"],
    );
    // The pager is broken on purpose.
    let checked = run(&command("check --")).await;
    checked.assert(0, &["✓ Prometheus", "✓ Coverage 4 of"]);
    let is_about_pager = |line: &str| {
        line.starts_with("✗ Pagers")
            || line.starts_with("! Confirmation")
            || line.contains("not notified pager (webhook)")
    };
    assert!(checked.problems().iter().all(|it| is_about_pager(it)), "{}", checked.text);
}
