//! Runs a test in its own network, mount and process namespaces. There it can use fixed ports and
//! private addresses, reaches no other host, and leaves no process behind.

use std::path::Path;
use std::process::Stdio;

use tokio::process::{Child, Command};

const INSIDE: &str = "TOCSIN_TEST_IN_NAMESPACE";

/// Restarts the test `function` of `module` (`module_path!()`) in new namespaces, and runs `body`
/// there.
pub(crate) async fn in_own_network(module: &str, function: &str, body: impl Future<Output = ()>) {
    if std::env::var_os(INSIDE).is_some() {
        shell("ip link set lo up").await;
        return body.await;
    }
    let (_crate_name, module) = module.split_once("::").expect("a module path");
    let output = Command::new("unshare")
        .args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"])
        .arg(std::env::current_exe().expect("the test binary"))
        .args(["--include-ignored", "--exact", &format!("{module}::{function}")])
        .env(INSIDE, "1")
        .kill_on_drop(true)
        .output()
        .await
        .expect("unshare");
    let report = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && report.contains("ok. 1 passed"), "{report}");
}

/// Runs a shell script, which must succeed.
pub(crate) async fn shell(script: &str) {
    let output = Command::new("sh").args(["-ec", script]).output().await.expect("a shell");
    assert!(output.status.success(), "{script}: {output:?}");
}

/// Starts `command` in `directory`, with its output appended to the file `log` there.
pub(crate) fn spawn_logged(command: &mut Command, directory: &Path) -> Child {
    let log = std::fs::OpenOptions::new().create(true).append(true).open(directory.join("log"));
    let log = log.expect("a log");
    command
        .current_dir(directory)
        .stdin(Stdio::null())
        .stdout(log.try_clone().expect("a descriptor"))
        .stderr(log)
        .kill_on_drop(true)
        .spawn()
        .unwrap_or_else(|error| panic!("{:?}: {error}", command.as_std().get_program()))
}
