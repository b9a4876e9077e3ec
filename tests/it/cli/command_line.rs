//! The command line: help, errors, exit codes and subcommands.

mod client_config;
mod drop_in;
mod hints;
mod urls;

use std::path::Path;
use std::process::{Output, Stdio};

use reqwest::Method;
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::Command;

use crate::harness::{Reply, Sink, TocsinBuilder, eventually, firing, free_port};

/// Runs tocsin to completion. Returns the exit code, stdout and stderr.
async fn run(directory: &Path, arguments: &[&str]) -> (Option<i32>, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
    let Output { status, stdout, stderr } = command
        .args(arguments)
        .current_dir(directory)
        .kill_on_drop(true)
        .output()
        .await
        .expect("the binary");
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
    (status.code(), text(stdout), text(stderr))
}

fn directory_with(files: &[(&str, &str)]) -> TempDir {
    let directory = tempfile::tempdir().expect("a directory");
    for (name, text) in files {
        std::fs::write(directory.path().join(name), text).expect("a file");
    }
    directory
}

#[tokio::test]
async fn the_version_is_the_crates() {
    let (code, version, _) = run(Path::new("."), &["--version"]).await;
    assert_eq!((code, version), (Some(0), format!("tocsin {}\n", env!("CARGO_PKG_VERSION"))));
}

#[tokio::test]
async fn the_short_help_fits_one_screen_and_names_real_commands() {
    let here = Path::new(".");
    let (code, short, errors) = run(here, &["-h"]).await;
    assert_eq!((code, errors.as_str()), (Some(0), ""));
    assert!(short.lines().count() < 24 && short.lines().all(|line| line.len() <= 80), "{short}");
    assert_eq!(run(here, &["help"]).await.1, short);
    let (_, full, _) = run(here, &["--help"]).await;
    for flag in short.split([' ', '=', '`', '\n']).filter(|word| word.starts_with("--")) {
        assert!(full.contains(flag), "{flag}");
    }
    let (_, commands) = short.split_once("Commands:\n").expect("a list of commands");
    for line in commands.lines().take_while(|line| !line.is_empty()) {
        let command = line.split_whitespace().next().expect("a name");
        let (code, help, _) = run(here, &["help", command]).await;
        assert!(code == Some(0) && help.contains(&format!("Usage: tocsin {command}")), "{help}");
    }
}

#[tokio::test]
async fn bash_completes_commands_and_flags() {
    let script = r#"source <("$0" completion bash)
        COMP_CWORD=$# COMP_WORDS=(tocsin "$@")
        _tocsin tocsin "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"
        echo "${COMPREPLY[@]}""#;
    for (words, expected) in [
        (&["expl"][..], "explain\n"),
        (&["silence", "up"][..], "update\n"),
        (&["check-config", "--hel"][..], "--help\n"),
        (&["history", "show", "--http"][..], "--http.config.file\n"),
    ] {
        let mut bash = Command::new("bash");
        bash.args(["-c", script, env!("CARGO_BIN_EXE_tocsin")]).args(words);
        let output = bash.output().await.expect("bash");
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{output:?}");
    }
    for (shell, code) in [("zsh", 0), ("fish", 0), ("cobol", 2)] {
        let (status, script, _) = run(Path::new("."), &["completion", shell]).await;
        assert_eq!((status, script.contains("tocsin.url")), (Some(code), code == 0), "{shell}");
    }
}

#[tokio::test]
async fn the_demo_exits_after_notifying_and_leaves_no_files() {
    let (temporary, set_up) = (directory_with(&[]), directory_with(&[]));
    let mut demo = Command::new(env!("CARGO_BIN_EXE_tocsin"));
    demo.arg("demo").env("TMPDIR", temporary.path()).stdin(Stdio::null()).kill_on_drop(true);
    let Output { status, stdout, stderr } = demo.output().await.expect("the binary");
    let (stdout_text, errors) =
        (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    assert!(status.success() && errors.is_empty(), "{stdout_text}{errors}");
    for arrived in [
        "active   http://127.0.0.1:",
        "alertmanager  failed    ExportFailed",
        "queued   1 of",
        "chat          firing    ExportFailed",
        "alertmanager  firing    ExportFailed",
        "queued   0 of",
        "backup        [FIRING:1] TocsinTestNotification",
        "`tocsin check` confirms that the whole path works.\n   PROTECTED  If Alertmanager does not page, tocsin does.",
        "pager         failed    ShopDown",
        "7. Alertmanager accepted ShopDown",
        "backup        [FIRING:1] ShopDown: The shop does not respond",
        "│ Sent by tocsin because ",
        "8. Backup paged",
    ] {
        assert!(stdout_text.contains(arrived), "{arrived:?} is not in {stdout_text}");
    }
    for invitation in [" explain ShopDown", "Open http://"] {
        assert!(!stdout_text.contains(invitation), "its server is gone: {stdout_text}");
    }
    let (_, story) = stdout_text.split_once("\n4. ").expect("the second part");
    assert!(!story.contains("  chat  "), "other alerts interrupt the story: {story}");
    assert_eq!(std::fs::read_dir(temporary.path()).expect("a directory").count(), 0);

    // `--write` saves the demo's config files, and does not overwrite them.
    let (code, stdout_text, errors) = run(set_up.path(), &["demo", "--write=mine"]).await;
    assert_eq!((code, errors.as_str()), (Some(0), ""));
    assert!(stdout_text.contains("--config.file=mine/prometheus.yml"), "{stdout_text}");
    let files = ["check-config", "mine/prometheus.yml", "mine/alertmanager.yml"];
    assert_eq!(run(set_up.path(), &files).await.0, Some(0));
    assert_eq!(run(set_up.path(), &["demo", "--write=mine"]).await.0, Some(1));
}

#[tokio::test]
async fn invalid_arguments_exit_with_2() {
    let cases: [(&[&str], &str); 9] = [
        (&["--no-such-flag"], "--no-such-flag"),
        (&["no-such-command"], "no-such-command"),
        (&["--web.listen-address=unix:"], "--web.listen-address"),
        (&["--web.listen-address=localhost"], "--web.listen-address"),
        (&["--web.socket-mode=999"], "octal"),
        (&["--log.level=loud"], "--log.level"),
        (&["--alertmanager.drain-deadline=soon"], "--alertmanager.drain-deadline"),
        (
            &["--alertmanager.notification-queue-capacity=many"],
            "--alertmanager.notification-queue-capacity",
        ),
        (&["queues", "--timeout=soon"], "--timeout"),
    ];
    let nowhere = directory_with(&[]);
    for (arguments, expected) in cases {
        let (code, output, errors) = run(nowhere.path(), arguments).await;
        assert_eq!((code, output.as_str()), (Some(2), ""), "{arguments:?}");
        assert!(errors.contains(expected), "{arguments:?}: {errors}");
    }
    assert_eq!(
        std::fs::read_dir(nowhere.path()).expect("the directory").count(),
        0,
        "no file was created"
    );
}

#[tokio::test]
async fn a_failed_startup_exits_with_1_and_gives_the_reason() {
    let directory = directory_with(&[
        ("bad.yml", "alerting:\n  alertmanagers:\n    - tiemout: 3s\n"),
        ("v1.yml", "alerting:\n  alertmanagers:\n    - api_version: v1\n"),
        ("nomad.yml", "alerting:\n  alertmanagers:\n    - nomad_sd_configs: [{ server: x }]\n"),
        ("good.yml", "alerting: {}\n"),
    ]);
    let listen = format!("--web.listen-address=127.0.0.1:{}", free_port());
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a loopback port");
    let busy = format!("--web.listen-address={}", listener.local_addr().expect("a local address"));
    let cases: [(&[&str], &[&str]); 6] = [
        (&["--config.file=missing.yml", &listen], &["missing.yml"]),
        (&["--config.file=bad.yml", &listen], &["bad.yml:3:7", "tiemout", "timeout"]),
        (&["--config.file=v1.yml", &listen], &["v1.yml:3:", "v2"]),
        (&["--config.file=nomad.yml", &listen], &["nomad.yml:3:", "nomad_sd_configs"]),
        (&["--config.file=good.yml", "--config.file=bad.yml", &listen], &["good.yml", "bad.yml"]),
        (&["--config.file=good.yml", &busy], &["cannot listen on"]),
    ];
    for (arguments, expected) in cases {
        let (code, output, errors) = run(directory.path(), arguments).await;
        assert_eq!((code, output.as_str()), (Some(1), ""), "{arguments:?}: {errors}");
        for part in expected {
            assert!(errors.contains(part), "{arguments:?}: {part:?} is not in {errors}");
        }
    }
}

#[tokio::test]
async fn check_config_reports_the_errors_of_a_startup() {
    let directory = directory_with(&[
        (
            "good.yml",
            "global: { external_labels: { a: b } }\nscrape_configs: [{ job_name: x }]\nalerting:\n  alertmanagers:\n    - static_configs: [{ targets: ['am:9093'] }]\n",
        ),
        ("bad.yml", "alerting:\n  alertmanagers:\n    - tiemout: 3s\n"),
        ("no-ca.yml", "alerting:\n  alertmanagers:\n    - tls_config: { ca_file: missing.pem }\n"),
    ]);
    let (code, output, errors) = run(directory.path(), &["check-config", "good.yml"]).await;
    assert_eq!((code, errors.as_str()), (Some(0), ""));
    assert_eq!(
        output,
        "Checking 'good.yml'  SUCCESS\nFound:\n - 1 external labels\n - 0 alert relabelling rules\n - 1 Alertmanager entries\n\n"
    );
    let all = ["check-config", "good.yml", "bad.yml", "no-ca.yml"];
    let (code, output, errors) = run(directory.path(), &all).await;
    assert_eq!(code, Some(1));
    for verdict in ["'good.yml'  SUCCESS\n", "'bad.yml'  FAILED", "'no-ca.yml'  FAILED"] {
        assert!(output.contains(&format!("Checking {verdict}")), "{verdict:?} is not in {output}");
    }
    assert!(errors.contains("failed to validate 2 file(s)"), "{errors}");
    for part in ["bad.yml:3:7", "tiemout", "timeout", "no-ca.yml:3:", "missing.pem"] {
        assert!(output.contains(part), "{part:?} is not in {output}");
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (code, _, errors) = run(root, &["check-config", "prometheus.yml.example"]).await;
    assert_eq!(code, Some(0), "{errors}");
}

#[tokio::test]
async fn queues_shows_pending_alerts_and_the_last_error() {
    let sink = Sink::start().await;
    sink.set_reply(Reply::Status(503));
    let tocsin = TocsinBuilder::forwarding_to(&[sink.address().to_string()]).start().await;
    assert_eq!(tocsin.push(&firing(0..3)).await, Ok(200));
    eventually("a failed request", || async { (!sink.received().is_empty()).then_some(()) }).await;

    let here = tocsin.directory().to_owned();
    let by_tcp = format!("--tocsin.url=http://{}", tocsin.address());
    let by_socket = format!("--tocsin.url=unix:{}", tocsin.socket().display());
    for url in [&by_tcp, &by_socket] {
        let stdout_text = eventually("the failure is shown", || async {
            let (code, stdout_text, errors) = run(&here, &["queues", url]).await;
            assert_eq!((code, errors.as_str()), (Some(0), ""));
            // Alerts in flight do not count as queued.
            (stdout_text.contains("503") && stdout_text.contains("queued     3 "))
                .then_some(stdout_text)
        })
        .await;
        let lines: Vec<_> = stdout_text.lines().map(str::trim).collect();
        assert_eq!(lines[0], format!("http://{}/api/v2/alerts", sink.address()));
        assert!(lines[1].starts_with("queued     3 of 10000, "), "{stdout_text}");
        assert!(
            stdout_text.contains("response   failed at 2")
                && stdout_text.contains("503 Service Unavailable"),
            "{stdout_text}"
        );
        assert!(stdout_text.contains("oldest     2"), "{stdout_text}");
    }
    let (code, json) = eventually("no request in flight", || async {
        let (code, json, _) = run(&here, &["queues", &by_tcp, "--json"]).await;
        let json: Value = serde_json::from_str(&json).expect("JSON");
        (json["alertmanagers"][0]["inFlight"] == 0).then_some((code, json))
    })
    .await;
    assert_eq!((code, &json["alertmanagers"][0]["length"]), (Some(0), &Value::from(3)));

    sink.set_reply(Reply::Ok);
    sink.wait_for(3).await;
    eventually("the delivery is shown", || async {
        let (_, stdout_text, _) = run(&here, &["queues", &by_tcp]).await;
        (stdout_text.contains("queued     0 of 10000, 0 in flight")
            && stdout_text.contains("response   accepted at 2"))
        .then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn the_help_of_a_command_names_its_exit_codes() {
    for (command, code) in [
        ("explain", "3 unknown"),
        ("test", "1 if a test fails"),
        ("replay", "1 if the new config drops an alert"),
    ] {
        let (_, help, _) = run(Path::new("."), &[command, "--help"]).await;
        assert!(help.replace("\n", " ").contains(code), "{help}");
    }
}

#[tokio::test]
async fn queues_exits_with_1_without_a_tocsin() {
    let (code, output, errors) =
        run(Path::new("."), &["queues", &format!("--tocsin.url=http://127.0.0.1:{}", free_port())])
            .await;
    assert_eq!((code, output.as_str()), (Some(1), ""));
    assert!(errors.starts_with("tocsin: no response from http://127.0.0.1:"), "{errors}");
    let sink = Sink::start().await;
    sink.set_reply(Reply::Status(404));
    let (code, _, errors) =
        run(Path::new("."), &["queues", &format!("--tocsin.url=http://{}", sink.address())]).await;
    assert_eq!(code, Some(1));
    assert!(errors.contains("returned 404"), "{errors}");
}

#[tokio::test]
async fn logs_are_logfmt_or_json() {
    let logfmt = TocsinBuilder::forwarding_to(&[]).start().await;
    let line = logfmt.wait_for_log(&["Server is ready to receive alerts."]).await;
    assert!(line.starts_with("time=2") && line.contains(" level=INFO "), "{line}");
    assert!(line.contains(r#" msg="Server is ready to receive alerts.""#), "{line}");
    let json = TocsinBuilder::forwarding_to(&[]).flag("--log.format=json").start().await;
    let line = json.wait_for_log(&["Server is ready to receive alerts."]).await;
    let line: Value = serde_json::from_str(&line).expect("JSON");
    assert_eq!(line["level"], "INFO");
    assert_eq!(line["msg"], "Server is ready to receive alerts.");
    let quiet = TocsinBuilder::forwarding_to(&[]).flag("--log.level=error").start().await;
    assert_eq!(
        quiet.request(Method::GET, "/-/healthy").send().await.expect("a response").status(),
        200
    );
    assert_eq!(quiet.log(), "");
}
