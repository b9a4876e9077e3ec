//! Signals from a supervisor and from a terminal.

use std::process::Stdio;

use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};

use super::{ROUTING, job_command, only_alert};
use crate::harness::{DEADLINE, Tocsin, TocsinBuilder, eventually, shell};

/// The end of each job. It runs until the test removes `hold`.
const HOLD: &str = ": >started; while [ -e hold ]; do sleep 0.1; done; echo ended >&2";

/// Runs `words` with the script `job`, and waits until that has started.
async fn start(tocsin: &Tocsin, words: &[&str], job: &str) -> Child {
    tocsin.set_file("hold", "");
    tocsin.set_file("job", &format!("{job}\n{HOLD}"));

    // A test that runs in the background inherits ignored signals.
    let mut command = job_command(tocsin, "env");
    command.arg("--default-signal").args(words).current_dir(tocsin.directory());
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    let child = command.spawn().expect("env");
    wait_for_file(tocsin, "started").await;
    child
}

async fn wait_for_file(tocsin: &Tocsin, name: &str) {
    eventually(name, || async { tocsin.directory().join(name).exists().then_some(()) }).await;
}

async fn wait_for_alert(tocsin: &Tocsin) {
    eventually("the alert", || async { tocsin.firing("alertname").await.pop() }).await;
}

async fn exit_code(mut child: Child) -> Option<i32> {
    let status = tokio::time::timeout(DEADLINE, child.wait()).await;
    status.expect("the end of the job").expect("a status").code()
}

fn release(tocsin: &Tocsin) {
    std::fs::remove_file(tocsin.directory().join("hold")).expect("the file");
}

/// Docker and supervisord send SIGKILL if the job takes too long.
#[tokio::test]
async fn a_stop_signal_fires_at_once_and_the_status_follows() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let words = ["tocsin", "alert-on-failure", "--include-stderr", "Export", "--", "sh", "job"];
    let child = start(&tocsin, &words, "trap ': >signaled' TERM").await;

    let pid = child.id().expect("a process").to_string();
    assert!(Command::new("kill").arg(pid).status().await.expect("kill").success());
    wait_for_file(&tocsin, "signaled").await;
    wait_for_alert(&tocsin).await;
    let alert = only_alert(&tocsin).await;
    assert_eq!(alert["annotations"]["summary"], "The job was told to stop by SIGTERM");

    release(&tocsin);
    assert_eq!(exit_code(child).await, Some(0));
    let alert = only_alert(&tocsin).await;
    assert_eq!(alert["annotations"]["summary"], "The job exited with status 0 after SIGTERM");
    let description = &alert["annotations"]["description"];
    assert!(description.as_str().is_some_and(|text| text.ends_with(":\nended")), "{description}");
}

#[tokio::test]
async fn any_other_signal_is_passed_on_and_the_status_decides() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    // 40 and 64 are real-time signals.
    let signals = "USR1 USR2 ALRM VTALRM PROF ABRT TRAP SYS XCPU XFSZ IO PWR 40 64";
    let words = ["tocsin", "alert-on-failure", "Export", "--", "bash", "job"];
    let job = format!(r#"for signal in {signals}; do trap ": >$signal" $signal; done"#);
    let child = start(&tocsin, &words, &job).await;

    for signal in signals.split(' ') {
        shell(&format!("bash -c 'kill -{signal} {}'", child.id().expect("a process"))).await;
        wait_for_file(&tocsin, signal).await;
    }
    assert_eq!(tocsin.firing("alertname").await, [""; 0]);

    release(&tocsin);
    assert_eq!(exit_code(child).await, Some(0));
    assert_eq!(tocsin.firing("alertname").await, [""; 0]);
}

/// Runs `command` under the wrapper in a terminal, and presses Ctrl-C.
async fn interrupt(tocsin: &Tocsin, command: &str, job: &str) -> Child {
    let line = format!("trap : INT; tocsin alert-on-failure Export -- {command}; exit $?");
    let mut child = start(tocsin, &["script", "-qec", &line, "/dev/null"], job).await;
    child.stdin.as_mut().expect("a pipe").write_all(b"\x03").await.expect("the terminal");
    child
}

#[tokio::test]
#[ignore = "needs script"]
async fn ctrl_c_stops_a_job_under_timeout() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let child = interrupt(&tocsin, "timeout 1h sh job", "").await;

    assert_eq!(exit_code(child).await, Some(130));
    assert_eq!(tocsin.firing("alertname").await, ["Export"]);
}

#[tokio::test]
#[ignore = "needs script"]
async fn ctrl_c_is_not_repeated_to_a_job_that_got_it_too() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    // The wrapper is suspended until the job has handled the signal, so that two cannot merge.
    let job = "trap 'echo once >>signals; kill -CONT $PPID' INT; kill -STOP $PPID";
    let child = interrupt(&tocsin, "sh job", job).await;

    wait_for_alert(&tocsin).await;
    release(&tocsin);
    assert_eq!(exit_code(child).await, Some(0));
    assert_eq!(std::fs::read_to_string(tocsin.directory().join("signals")).unwrap(), "once\n");
}
