//! The key `flags` of `tocsin.yml`, and what `check-config`, a reload and the check say about flags.

use tokio::process::Command;

use crate::harness::{Sink, Tocsin, TocsinBuilder, binary, eventually, shell, wait_for_check};

const BACKUP: &str =
    "{route: {receiver: backup}, receivers: [{name: backup}], templates: [page.tmpl]}";

fn forwarder(alertmanager: &Sink, tocsin_yml: &str) -> TocsinBuilder {
    TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .file("tocsin.yml", tocsin_yml)
        .file("jobs.yml", "expected_alerts:")
        .file("fallback.yml", BACKUP)
        .flag("--config.file=tocsin.yml")
}

/// Returns whether it passed, and its output.
async fn check_config(tocsin: &Tocsin, arguments: &str) -> (bool, String) {
    let mut command = Command::new(binary());
    command.arg("check-config").args(arguments.split(' ')).current_dir(tocsin.directory());
    let output = command.output().await.expect("the binary");
    (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
}

#[tokio::test]
async fn a_changed_flag_needs_a_restart_and_a_wrong_one_fails_the_check() {
    let alertmanager = Sink::start().await;
    let mut tocsin = forwarder(&alertmanager, "flags: {config.file: jobs.yml}").start().await;
    wait_for_check(&tocsin, 0, &["Forwarding works\n"]).await;

    tocsin.set_file("tocsin.yml", "flags: {config.file: jobs.yml, log.levl: debug}");
    assert_eq!(tocsin.reload().await.0, 500);
    wait_for_check(&tocsin, 1, &["✗ Configuration  the last reload failed", "mean log.level?"])
        .await;

    // The test is invalid without the backup that the new flags add.
    let secret = format!("http://{}/hunter2", alertmanager.address());
    let flags =
        format!("flags: {{config.file: [jobs.yml, fallback.yml], heartbeat.url: '{secret}'}}");
    tocsin.set_file(
        "tocsin.yml",
        &format!("{flags}\nreceiver_tests: [{{receiver: backup, every: 1w}}]"),
    );
    assert_eq!(tocsin.reload().await.0, 200);
    let warning = "! Configuration  restart needed for config.file, heartbeat.url";
    let printed = wait_for_check(&tocsin, 0, &[warning]).await;
    tocsin.wait_for_log(&["restart needed", "config.file, heartbeat.url"]).await;
    assert!(!printed.contains("Heartbeat"), "{printed}");

    // A file that only the new flags name is checked too, and watched.
    tocsin.set_file("fallback.yml", "route: {receiver: backup}");
    wait_for_check(&tocsin, 1, &["the last reload failed", "fallback.yml:1:"]).await;
    tocsin.set_file("fallback.yml", BACKUP);

    tocsin.stop().await;
    tocsin.start().await;
    let printed = tocsin.printed(&["check"]).await;
    assert!(printed.contains("Heartbeat") && !printed.contains("restart needed"), "{printed}");
    let status = tocsin.get("/api/v2/status").await.expect("the status");
    assert!(![printed, status, tocsin.log()].concat().contains("hunter2"));
}

#[tokio::test]
async fn the_check_warns_of_an_overridden_key_and_fails_must_page_without_pagers() {
    let alertmanager = Sink::start().await;
    let flags = "flags: {storage.path: a, delivery.confirm: true, delivery.must-page: team=db}";
    let tocsin = forwarder(&alertmanager, flags).flag("--config.file=fallback.yml").start().await;

    let findings =
        ["✗ Configuration  --delivery.must-page needs --delivery.pagers", "overrides storage.path"];
    wait_for_check(&tocsin, 1, &findings).await;
    assert!(!tocsin.directory().join("a").exists());
}

#[tokio::test]
async fn check_config_follows_the_flags_and_checks_other_files_alone() {
    let flags = "flags: {config.file: [prometheus.yml, jobs.yml]}";
    let tocsin = forwarder(&Sink::start().await, flags)
        .file("routes.yml", "{route: {receiver: a}, receivers: [{name: a}]}")
        .file("targets", "- targets: [a:9093]")
        .file("bad-targets", "- target: [a:9093]")
        .file("web", "basic_auth_users: {}")
        .file("bad-web", "basic_auth_user: {}")
        .build();

    for (arguments, is_valid, text) in [
        ("tocsin.yml", true, "Checking 'prometheus.yml', 'jobs.yml', 'tocsin.yml'  SUCCESS"),
        (
            "--config.file=tocsin.yml --log.level=warn --log.level=info",
            true,
            "1 Alertmanager entries",
        ),
        ("tocsin.yml --cluster.peer=a", false, "is not host:port"),
        ("tocsin.yml fallback.yml --delivery.local-routes=routes.yml", true, "SUCCESS"),
        ("fallback.yml --delivery.local-routes=routes.yml", false, "tocsin is in standalone mode"),
        ("targets web alertmanagers.json", true, "Checking 'web'  SUCCESS"),
        ("bad-targets", false, "bad-targets:1:3: "),
        ("bad-web", false, "did you mean basic_auth_users?"),
    ] {
        let (passed, output) = check_config(&tocsin, arguments).await;
        assert!(passed == is_valid && output.contains(text), "{arguments}: {output}");
    }

    // A restart would leave tocsin without these Alertmanagers.
    let targets = std::fs::read_to_string(tocsin.directory().join("alertmanagers.json")).unwrap();
    tocsin.set_file("alertmanagers.json", r#"{"targets": ["a:9093"]}"#);
    let (passed, output) = check_config(&tocsin, "tocsin.yml").await;
    assert!(!passed && output.contains("alertmanagers.json: "), "{output}");
    tocsin.set_file("alertmanagers.json", &targets);

    for (jobs, error) in
        [("expected_alerts: 1", "jobs.yml:1:18: "), ("flags: {}", "only in a regular file")]
    {
        tocsin.set_file("jobs.yml", jobs);
        let (passed, output) = check_config(&tocsin, "tocsin.yml").await;
        assert!(!passed && output.contains(error), "{output}");
    }
}

#[tokio::test]
async fn a_fifo_in_place_of_any_file_fails_the_reload() {
    let alertmanager = Sink::start().await;
    let flags = "flags: {config.file: [jobs.yml, fallback.yml], web.config.file: web.yml, \
                 heartbeat.url-file: none, heartbeat.http.config.file: http.yml}";
    let builder = forwarder(&alertmanager, flags).file("web.yml", "{}").file("http.yml", "{}");
    let tocsin = builder.file("page.tmpl", "").start().await;

    let directory = tocsin.directory().display();
    for name in [
        "prometheus.yml",
        "tocsin.yml",
        "jobs.yml",
        "fallback.yml",
        "page.tmpl",
        "web.yml",
        "http.yml",
    ] {
        shell(&format!("cd {directory} && mv {name} kept && mkfifo {name}")).await;
        let (status, error) = tocsin.reload().await;
        assert!(status == 500 && error.contains(&format!("{name}: it is a FIFO")), "{error}");

        shell(&format!("cd {directory} && mv kept {name}")).await;
        eventually("a reload", || async { (tocsin.reload().await.0 == 200).then_some(()) }).await;
    }
}
