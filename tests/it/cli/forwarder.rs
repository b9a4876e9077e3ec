//! On a plain forwarder, every flag, `tocsin.yml` key and command works or says what it needs.
//! A new one fails these tests until it is listed here.

use std::collections::BTreeSet;
use std::process::Stdio;

use serde_json::{Value, json};
use tokio::process::Command;

use crate::harness::{Reply, Sink, Tocsin, TocsinBuilder, binary, eventually};

/// These need no receivers.
const WORKING_FLAGS: &str = "
    alertmanager.drain-deadline=1s alertmanager.drain-notification-queue-on-shutdown
    alertmanager.late-max-age=1h
    alertmanager.notification-batch-size=9 alertmanager.notification-queue-capacity=99
    alertmanager.resolved-retention=1h alerts.dead-mans-switch=Pulse alerts.gc-interval=1h
    alerts.max=99 alerts.max-bytes=9MB alerts.per-alertname-limit=9 alerts.relabel
    alerts.rename-tenant=a=b
    alerts.timeout-grace=15m alerts.timeout-grace-except=Pulse config.auto-reload config.expand-env
    delivery.fallback-after=9m history.enabled history.retention.size=2GB history.retention.time=9d
    journal.retention.size=2GB journal.retention.time=9d log.format=logfmt log.level=info
    prometheus.poll-interval=15s storage.path=data web.cors.origin=http://localhost
    web.external-url=http://localhost web.get-concurrency=9 web.max-body-size=9MB
    web.max-connections=99 web.page=read-only web.read-timeout=9m web.route-prefix=/
    web.socket-mode=0600 web.timeout=9m";

/// Neither do these, but they need a file, a server or a socket, and have tests of their own.
const FLAGS_WITH_A_SETUP: &str = "
    config.file delivery.local-routes
    heartbeat.http.config.file heartbeat.method heartbeat.url heartbeat.url-file
    web.config.file web.listen-address web.page-folder web.socket-group web.systemd-socket";

/// With these, tocsin watches Prometheus or the pagers.
const WATCHING_FLAGS: &str = "
    delivery.confirm delivery.must-page delivery.pagers
    prometheus.http.config.file prometheus.url";

const FLAGS_WITH_A_WARNING: &str = "
    cluster.advertise-address=127.0.0.1:9 cluster.allow-insecure-public-advertise-address-discovery
    cluster.gossip-interval=9s cluster.label=eu cluster.peer=127.0.0.1:9 cluster.peer-name=a
    cluster.peer-timeout=9s cluster.peers-resolve-timeout=9s cluster.probe-interval=9s
    cluster.probe-timeout=1s cluster.pushpull-interval=9s cluster.reconnect-interval=9s
    cluster.reconnect-timeout=9s cluster.settle-timeout=9s cluster.tcp-timeout=9s
    cluster.tls-config=tls.yml data.maintenance-interval=9m data.retention=9d
    delivery.confirm-interval=9s delivery.fallback-name=a delivery.fallback-on=Failing
    delivery.local=shadow dispatch.max-aggregation-groups=9 dispatch.start-delay=9m
    enable-feature=classic-mode,event-recorder log.silences notify.allow-exec
    notify.resolve-when-muted silences.copy silences.max-silence-size-bytes=9MB
    silences.max-silences=9
    web.user-from=basic-auth";

/// An empty value gets no warning. This one also keeps the other flags from starting a cluster.
const NO_CLUSTER: &str = "cluster.listen-address=";

const ONLY_FORWARDS: &str = "only forwards alerts";
/// Each command, its exit code, and a part of its output.
const COMMANDS: &[(&str, i32, &str)] = &[
    ("alert add Disk", 0, ""),
    ("alert-on-failure Export -- false", 1, ""),
    ("alert query --output=json", 0, "The job exited with status 1"),
    ("alert query", 0, "Disk"),
    ("alert query --receiver=db", 0, ONLY_FORWARDS),
    ("alert query --silenced", 0, ONLY_FORWARDS),
    ("ack Disk", 1, "create a silence there"),
    ("unack Disk", 1, ONLY_FORWARDS),
    ("check --forwarding --wait=1m", 0, "Forwarding works"),
    ("check --drill", 1, "alertmanager.yml"),
    ("check-config prometheus.yml", 0, "1 Alertmanager entries"),
    ("cluster show", 0, "disabled"),
    ("compare --timeout=1m", 3, "alertmanager.yml"),
    ("config show", 0, "1 Alertmanager entries"),
    ("config routes show", 1, ONLY_FORWARDS),
    ("config routes test team=db", 1, ONLY_FORWARDS),
    ("explain Disk --timeout=1m", 3, "Accepted by tocsin"),
    ("history --receiver=db --timeout=1m", 1, ONLY_FORWARDS),
    ("history export copy.db --timeout=1m", 0, ""),
    ("history show 1 --timeout=1m", 1, "no notification"),
    ("notify test --receiver=db --config.file=prometheus.yml", 1, "no receivers"),
    ("queues", 0, "/api/v2/alerts"),
    ("rejected retry Disk", 0, "0 resent"),
    ("replay --config.file=prometheus.yml", 1, "alertmanager.yml"),
    ("report --timeout=1m", 0, "Firings"),
    ("silence add Disk --author=ana --comment=Resizing", 1, ONLY_FORWARDS),
    ("silence expire 5c0b2d0e-0000-4000-8000-000000000000", 1, ONLY_FORWARDS),
    ("silence import silences.json", 1, ONLY_FORWARDS),
    ("silence query", 1, ONLY_FORWARDS),
    ("silence update 5c0b2d0e-0000-4000-8000-000000000000", 1, ONLY_FORWARDS),
    ("alert expire Disk", 0, "1 alerts resolved"),
];
/// These use neither a running tocsin nor a forwarder's files.
const INDEPENDENT_COMMANDS: [&str; 5] = ["audit", "completion", "demo", "template render", "test"];

fn forwarder(alertmanager: &Sink) -> TocsinBuilder {
    TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
}

/// Returns the exit code, and stdout followed by stderr.
async fn run(tocsin: &Tocsin, arguments: &str) -> (Option<i32>, String) {
    let mut command = Command::new(binary());
    command.args(arguments.split(' ')).current_dir(tocsin.directory());
    command.env("TOCSIN_URL", tocsin.url("")).stdin(Stdio::null());
    let output = command.output().await.expect("the binary");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
    (output.status.code(), text)
}

fn names(flags: &str) -> BTreeSet<&str> {
    flags.split_whitespace().filter_map(|flag| flag.split('=').next()).collect()
}

/// The flags that the log warns of.
fn warned(log: &str) -> BTreeSet<&str> {
    let warnings = log.lines().filter(|line| line.contains("[no-effect]"));
    warnings.filter_map(|line| line.split_once("--")?.1.split([' ', '=']).next()).collect()
}

#[test]
fn every_flag_is_listed() {
    let lists =
        [WORKING_FLAGS, FLAGS_WITH_A_SETUP, WATCHING_FLAGS, FLAGS_WITH_A_WARNING, NO_CLUSTER]
            .join(" ");
    for flag in tocsin::command().get_arguments() {
        let is_ignored = flag.get_help_heading() == Some("Accepted for Alertmanager compatibility");
        let name = flag.get_long().expect("a name");
        assert!(
            is_ignored || names(&lists).contains(name),
            "Try --{name} on a forwarder, and list it here. If it does nothing there, also add it \
             to src/daemon/reload/flag_needs.rs."
        );
    }
}

#[tokio::test]
async fn a_flag_that_needs_more_gets_a_warning_and_forwarding_works() {
    let alertmanager = Sink::start().await;
    let mut builder = forwarder(&alertmanager);
    for flag in [WORKING_FLAGS, FLAGS_WITH_A_WARNING, NO_CLUSTER].join(" ").split_whitespace() {
        builder = builder.flag(format!("--{flag}"));
    }
    let tocsin = builder.start().await;

    assert_eq!(tocsin.push(&json!([{ "labels": { "alertname": "Disk" } }])).await, Ok(200));
    alertmanager.wait_for(1).await;
    tocsin.wait_for_log(&["Server is ready"]).await;
    assert_eq!(warned(&tocsin.log()), names(FLAGS_WITH_A_WARNING));
}

#[tokio::test]
async fn with_a_backup_the_same_flags_get_no_warning() {
    let alertmanager = Sink::start().await;
    let backup = "{route: {receiver: backup}, receivers: [{name: backup}]}";
    let mut builder = forwarder(&alertmanager).file("fallback.yml", backup);
    let flags =
        format!("config.file=fallback.yml delivery.confirm {NO_CLUSTER} {FLAGS_WITH_A_WARNING}");
    // That one is only for local routes.
    let flags = flags.replace("silences.copy", "");
    for flag in flags.replace("shadow", "fallback").replace("tls.yml", "").split_whitespace() {
        builder = builder.flag(format!("--{flag}"));
    }
    let tocsin = builder.start().await;

    tocsin.wait_for_log(&["Server is ready"]).await;
    assert_eq!(warned(&tocsin.log()), BTreeSet::new());
}

#[tokio::test]
async fn expected_alerts_work_and_the_other_keys_need_receivers() {
    let alertmanager = Sink::start().await;
    let jobs = "expected_alerts: [{name: export, matchers: [alertname=Export], within: 1s}]";
    let builder = forwarder(&alertmanager).file("jobs.yml", jobs).flag("--config.file=jobs.yml");
    let tocsin = builder.start().await;
    assert_eq!(alertmanager.wait_for(1).await[0]["labels"]["alertname"], "ExpectedAlertMissing");

    let schema = include_str!("../../../schemas/tocsin.schema.json");
    let schema: Value = serde_json::from_str(schema).expect("JSON");
    let keys = schema["properties"].as_object().expect("the keys").keys();
    for key in keys.filter(|key| !["expected_alerts", "flags"].contains(&key.as_str())) {
        tocsin.set_file("more.yml", &format!("{jobs}\n{key}: [{{}}]"));
        let (code, text) = run(&tocsin, "check-config prometheus.yml more.yml").await;
        let is_explained =
            text.contains("with receivers") && text.contains(&format!("remove {key}"));
        assert!(code == Some(1) && is_explained, "{text}");
    }
}

fn assert_listed(prefix: &str, command: &clap::Command) {
    for subcommand in command.get_subcommands() {
        let name = format!("{prefix}{subcommand} ");
        let mut listed = COMMANDS.iter().map(|(line, ..)| *line).chain(INDEPENDENT_COMMANDS);
        assert!(listed.any(|line| format!("{line} ").starts_with(&name)), "not listed: {name}");
        assert_listed(&name, subcommand);
    }
}

#[tokio::test]
async fn every_command_works_or_says_what_it_needs() {
    assert_listed("", &tocsin::command());

    let alertmanager = Sink::start().await;
    let silences = json!([{
        "matchers": [{ "name": "team", "value": "db", "isRegex": false }], "createdBy": "ana",
        "comment": "Resizing", "startsAt": "2099-01-01T00:00:00Z", "endsAt": "2099-01-02T00:00:00Z",
    }]);
    let tocsin = forwarder(&alertmanager).file("silences.json", silences.to_string()).start().await;
    for (command, expected_code, part) in COMMANDS {
        let (code, text) = run(&tocsin, command).await;
        assert!(code == Some(*expected_code) && text.contains(part), "{command}: {code:?} {text}");
    }
}

#[tokio::test]
async fn plain_history_has_the_rows_of_failed() {
    let alertmanager = Sink::start().await;
    alertmanager.set_reply(Reply::Status(503));
    let tocsin = forwarder(&alertmanager).start().await;
    run(&tocsin, "alert add Export").await;

    let failed = eventually("the waiting event", || async {
        Some(tocsin.printed(&["history", "--failed"]).await).filter(|it| it.contains("waiting"))
    })
    .await;
    assert_eq!(tocsin.printed(&["history"]).await, failed);
}

#[tokio::test]
async fn explain_says_that_a_healthy_job_has_not_fired() {
    let alertmanager = Sink::start().await;
    let tocsin = forwarder(&alertmanager).start().await;
    run(&tocsin, "alert add Export --end=-1m").await;
    alertmanager.wait_for(1).await;

    let (code, text) = run(&tocsin, "explain Export --timeout=1m").await;
    assert!(text.starts_with("NOTHING FIRED   A resolve arrived at "), "{text}");
    assert!(code == Some(3) && !text.contains("clock"), "{text}");
}

#[tokio::test]
async fn explain_dates_the_last_push_of_a_sender_or_a_command() {
    let alertmanager = Sink::start().await;
    let mut tocsin = forwarder(&alertmanager).start().await;
    let has_hint = async |tocsin: &Tocsin| {
        run(tocsin, "explain Shop --json").await.1.contains("The last known push of any alert")
    };
    run(&tocsin, "alert add Export").await;
    assert!(has_hint(&tocsin).await);

    // A stored alert is no push.
    tocsin.crash_and_restart().await;
    assert!(!has_hint(&tocsin).await);
    assert_eq!(tocsin.push(&json!([{ "labels": { "alertname": "Disk" } }])).await, Ok(200));
    assert!(has_hint(&tocsin).await);
}

#[tokio::test]
async fn only_a_query_warns_of_a_pattern_in_a_label() {
    let alertmanager = Sink::start().await;
    let tocsin = forwarder(&alertmanager).start().await;
    assert_eq!(run(&tocsin, "alert add Export files=orders*").await, (Some(0), String::new()));
    assert!(run(&tocsin, "alert query files=orders*").await.1.contains("Warning: "));
}
