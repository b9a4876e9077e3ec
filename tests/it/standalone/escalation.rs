//! Escalation rules with real processes and short timers.

use std::time::Duration;

use serde_json::{Value, json};

use crate::docs::markdown::Page;
use crate::harness::{
    Alertmanager, Api, Release, Reply, Sink, Tocsin, TocsinBuilder, ago, eventually, free_addr,
};
use crate::standalone::ntfy::start_ntfy;

const UNDELIVERED: &str = "- {from: [oncall], to: sms, when: undelivered, after: 1s}";
const UNACKNOWLEDGED: &str = "- {from: [oncall], to: lead, when: unacknowledged, after: 2s}";

fn alertmanager_yml(sink: &Sink) -> String {
    let address = sink.address();
    format!(
        "route: {{receiver: oncall, group_by: [alertname], group_wait: 0s, group_interval: 1s}}\n\
         receivers:\n\
         - {{name: oncall, webhook_configs: [{{url: 'http://{address}/oncall'}}]}}\n\
         - {{name: sms, webhook_configs: [{{url: 'http://{address}/sms'}}]}}\n"
    )
}

/// The first rule is in line 4.
fn tocsin_yml(sink: &Sink, rules: &[&str]) -> String {
    format!(
        "extra_receivers:\n- {{name: lead, webhook_configs: [{{url: 'http://{}/lead'}}]}}\n\
         escalations:\n{}\n",
        sink.address(),
        rules.join("\n")
    )
}

fn builder(sink: &Sink, rules: &[&str]) -> TocsinBuilder {
    TocsinBuilder::new(&alertmanager_yml(sink))
        .file("tocsin.yml", tocsin_yml(sink, rules))
        .flag("--config.file=tocsin.yml")
}

fn alert(is_firing: bool) -> Value {
    let ends_at = if is_firing { "2100-01-01T00:00:00Z".to_owned() } else { ago(0) };
    json!([{ "labels": { "alertname": "DiskFull" }, "startsAt": ago(60), "endsAt": ends_at }])
}

/// The notifications that a receiver has accepted.
fn accepted(sink: &Sink, receiver: &str) -> Vec<Value> {
    let requests = sink.received().into_iter();
    let own = requests.filter(|request| request.accepted && request.path == format!("/{receiver}"));
    own.map(|request| request.body).collect()
}

/// Waits for as many notifications as `expected` has, and compares their statuses.
async fn expect(sink: &Sink, receiver: &str, expected: &[&str]) {
    let bodies = eventually(&format!("{receiver} gets {expected:?}"), || async {
        Some(accepted(sink, receiver)).filter(|bodies| bodies.len() >= expected.len())
    })
    .await;
    let statuses: Vec<&Value> = bodies.iter().map(|body| &body["status"]).collect();
    assert_eq!(json!(statuses), json!(expected), "{receiver}");
}

async fn wait_for_output(tocsin: &Tocsin, arguments: &[&str], text: &str) -> String {
    eventually(&format!("{arguments:?} prints {text:?}"), || async {
        let output = tocsin.command(arguments).await;
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        printed.contains(text).then_some(printed)
    })
    .await
}

#[tokio::test]
async fn an_unacknowledged_alert_escalates_and_is_resolved_everywhere() {
    let sink = Sink::start().await;
    let later = "- {from: [oncall], to: sms, when: unacknowledged, after: 1h}";
    let tocsin = builder(&sink, &[UNACKNOWLEDGED, later]).start().await;
    tocsin.push(&alert(true)).await.unwrap();
    expect(&sink, "lead", &["firing"]).await;
    let (source, escalated) = (&accepted(&sink, "oncall")[0], &accepted(&sink, "lead")[0]);
    assert_ne!(escalated["groupKey"], source["groupKey"]);
    assert_eq!(escalated["groupLabels"], source["groupLabels"]);
    let route_labels = json!({ "escalated_from": "oncall", "escalated_when": "unacknowledged" });
    assert_eq!(escalated["routeLabels"], route_labels);
    assert_eq!(tocsin.json("/api/v2/alerts/groups").await.as_array().unwrap().len(), 1);
    tocsin.wait_for_metric("tocsin_escalations_total", 1.0).await;

    let view = tocsin.json("/api/v1/acknowledgements?receiver=lead").await;
    assert_eq!((&view["count"], &view["escalation"]["to"]), (&json!(1), &json!("sms")), "{view}");
    let explained = wait_for_output(&tocsin, &["explain", "DiskFull"], "Escalated to lead").await;
    let explained = explained.split_whitespace().collect::<Vec<_>>().join(" ");
    for text in ["Escalate to sms unless acknowledged (tocsin.yml:5)", "tocsin.yml:4"] {
        assert!(explained.contains(text), "{text:?} is not in {explained}");
    }

    tocsin.push(&alert(false)).await.unwrap();
    expect(&sink, "lead", &["firing", "resolved"]).await;
    expect(&sink, "oncall", &["firing", "resolved"]).await;
    expect(&sink, "sms", &[]).await;
    tocsin.assert_balance().await;
    tocsin.assert_replayed().await;
}

#[tokio::test]
async fn the_backup_is_notified_while_the_receiver_rejects() {
    let sink = Sink::start().await;
    sink.set_reply_at("/oncall", Reply::Status(401));
    let tocsin = builder(&sink, &[UNDELIVERED]).start().await;
    tocsin.push(&alert(true)).await.unwrap();
    expect(&sink, "sms", &["firing"]).await;
    sink.set_reply_at("/oncall", Reply::Ok);
    expect(&sink, "oncall", &["firing"]).await;

    // The rule arrives after the acknowledgement, so the machine's speed does not matter.
    tocsin.printed(&["ack", "DiskFull"]).await;
    tocsin.set_file("tocsin.yml", &tocsin_yml(&sink, &[UNDELIVERED, UNACKNOWLEDGED]));
    assert_eq!(tocsin.reload().await.0, 200);
    tocsin.push(&json!([{ "labels": { "alertname": "Later" } }])).await.unwrap();
    expect(&sink, "lead", &["firing"]).await;
    assert_eq!(accepted(&sink, "lead")[0]["groupLabels"]["alertname"], "Later");

    tocsin.push(&alert(false)).await.unwrap();
    let is_resolve = |body: &Value| body["receiver"] == "sms" && body["status"] == "resolved";
    sink.wait_for_body(is_resolve).await;
    expect(&sink, "lead", &["firing"]).await;
}

#[tokio::test]
async fn a_clock_survives_a_crash() {
    let sink = Sink::start().await;
    // No flush after the crash can start a new clock.
    let slow = alertmanager_yml(&sink).replace("group_interval: 1s", "group_interval: 1h");
    let mut tocsin = builder(&sink, &[&UNACKNOWLEDGED.replace("2s", "1h")]).build();
    tocsin.set_config(&slow);
    tocsin.start().await;
    tocsin.push(&alert(true)).await.unwrap();
    wait_for_output(&tocsin, &["explain", "DiskFull"], "Notified oncall").await;
    // A push is on disk when it returns, and so is everything before it.
    tocsin.push(&alert(true)).await.unwrap();
    tocsin.kill().await;

    tocsin.set_file("tocsin.yml", &tocsin_yml(&sink, &[UNACKNOWLEDGED]));
    tocsin.start().await;
    expect(&sink, "lead", &["firing"]).await;
    expect(&sink, "oncall", &["firing"]).await;
}

#[tokio::test]
async fn a_broken_or_removed_rule_sends_its_resolve() {
    let sink = Sink::start().await;
    let tocsin = builder(&sink, &[UNACKNOWLEDGED]).start().await;
    tocsin.push(&alert(true)).await.unwrap();
    expect(&sink, "lead", &["firing"]).await;

    tocsin.set_file("tocsin.yml", &tocsin_yml(&sink, &[&UNACKNOWLEDGED.replace("2s", "0s")]));
    let (status, error) = tocsin.reload().await;
    assert!(status == 500 && error.contains("tocsin.yml:4:"), "{status} {error}");
    tocsin.set_file("tocsin.yml", &tocsin_yml(&sink, &[&UNACKNOWLEDGED.replace("lead", "leed")]));
    assert_eq!(tocsin.reload().await.0, 200);
    tocsin.wait_for_metric("tocsin_escalation_rules_broken", 1.0).await;
    let ready = tocsin.get("/-/ready?verbose").await.unwrap();
    assert!(ready.contains("tocsin.yml:4 names the unknown receiver \"leed\""), "{ready}");

    tocsin.push(&alert(false)).await.unwrap();
    expect(&sink, "lead", &["firing", "resolved"]).await;
    expect(&sink, "oncall", &["firing", "resolved"]).await;
}

#[tokio::test]
async fn the_example_and_the_manuals_test_pass() {
    let sink = Sink::start().await;
    let example = |section: &str| {
        let page = Page::section(&format!("docs/replacing-alertmanager/README.md#{section}"));
        page.blocks[0].text.clone()
    };
    let default_timers =
        alertmanager_yml(&sink).replace(", group_wait: 0s, group_interval: 1s", "");
    let files = TocsinBuilder::forwarding_to(&[sink.address().to_string()])
        .file("alertmanager.yml", default_timers)
        .file("example.yml", include_str!("../../../examples/tocsin.yml"))
        .file("tocsin.yml", example("escalation"))
        .file("tests.yml", example("test-escalations"));
    for (arguments, is_success, expected) in [
        (
            "check-config example.yml alertmanager.yml",
            true,
            " - 2 escalation rules\n - 1 expected alerts\n\n",
        ),
        (
            "check-config prometheus.yml alertmanager.yml tocsin.yml",
            true,
            "while an Alertmanager is healthy",
        ),
        ("check-config tocsin.yml", false, "need an alertmanager.yml"),
        ("test tests.yml", true, "1 passed"),
        (
            "test tests.yml --fail-under=100",
            false,
            "tocsin.yml:7: no test covers the escalation to lead",
        ),
    ] {
        let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tocsin"));
        let output = command
            .args(arguments.split(' '))
            .current_dir(files.directory())
            .output()
            .await
            .unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.success() == is_success && printed.contains(expected),
            "{arguments}: {output:?}"
        );
    }
}

#[tokio::test]
async fn the_manuals_rotation_passes_its_test() {
    let directory = tempfile::tempdir().unwrap();
    for file in std::fs::read_dir("examples/rotation").unwrap() {
        let file = file.unwrap();
        std::fs::copy(file.path(), directory.path().join(file.file_name())).unwrap();
    }
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tocsin"));
    command.args(["test", "rotation.test.yml", "--fail-under=100"]).current_dir(directory.path());
    let output = command.output().await.unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && printed.contains("3 passed"), "{output:?}");

    // The sick day. `green` covers, and the alert still fires when `red` returns.
    let config = directory.path().join("alertmanager.yml");
    let calendar = std::fs::read_to_string(&config).unwrap();
    let calendar = calendar.replace("'1:7'", "'1:2', '4:7'").replace("'8:14'", "'3', '8:14'");
    std::fs::write(config, calendar).unwrap();
    let test = "{config_file: alertmanager.yml, tocsin_file: tocsin.yml, tests: [{name: sick,
        start_timestamp: '2027-03-03T23:50:00+01:00',
        alerts: [{labels: {alertname: A}}], acknowledgements: [{matchers: [alertname=A], from: 12m}],
        expected_notifications: [
          {at: 30s, receiver: team, firing: [{alertname: A}]},
          {at: 31s, receiver: green, firing: [{alertname: A}]},
          {at: 10m30s, receiver: red, firing: [{alertname: A}]},
          {at: 12m1s, receiver: team, firing: [{alertname: A}]}]}]}";
    std::fs::write(directory.path().join("sick.yml"), test).unwrap();
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tocsin"));
    let output = command.args(["test", "sick.yml"]).current_dir(directory.path()).output();
    let output = output.await.unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
async fn rules_with_time_intervals_and_acknowledgements_are_applied_and_explained() {
    let sink = Sink::start().await;
    let rules = [
        "- {from: [oncall], to: sms, when: unacknowledged, after: 1s, active_time_intervals: [past]}",
        "- {from: [oncall], to: lead, when: acknowledged}",
    ];
    let mut tocsin = builder(&sink, &rules).build();
    let intervals = "time_intervals: [{name: past, time_intervals: [{years: ['2001']}]}]";
    tocsin.set_config(&(alertmanager_yml(&sink) + intervals));
    tocsin.start().await;
    tocsin.push(&alert(true)).await.unwrap();
    expect(&sink, "oncall", &["firing"]).await;
    wait_for_output(&tocsin, &["explain", "DiskFull", "--receiver=sms"], "past").await;
    tocsin.printed(&["ack", "DiskFull", "--author=ana"]).await;
    expect(&sink, "lead", &["firing"]).await;
    assert_eq!(accepted(&sink, "lead")[0]["routeLabels"]["acknowledged_by"], "ana");
    tocsin.push(&alert(false)).await.unwrap();
    expect(&sink, "lead", &["firing", "resolved"]).await;
    expect(&sink, "oncall", &["firing", "resolved"]).await;
    expect(&sink, "sms", &[]).await;
    tocsin.assert_balance().await;
}

#[tokio::test]
#[ignore = "needs ntfy"]
async fn a_phone_shows_the_escalation_and_who_acknowledged() {
    let (sink, (_server, port)) = (Sink::start().await, start_ntfy().await);
    let rules = format!(
        "extra_receivers:\n\
         - {{name: lead, webhook_configs: [{{preset: ntfy, url: 'http://127.0.0.1:{port}/lead'}}]}}\n\
         escalations:\n{UNACKNOWLEDGED}\n- {{from: [oncall], to: lead, when: acknowledged}}\n"
    );
    let ntfy = Api::new(port);
    let messages = async |count: usize| {
        eventually(&format!("{count} messages"), || async {
            let lines = ntfy.get("/lead/json?poll=1").await?;
            let all: Vec<Value> = lines.lines().filter_map(|line| line.parse().ok()).collect();
            (all.len() >= count).then_some(all)
        })
        .await
    };

    let tocsin = builder(&sink, &[]).file("tocsin.yml", rules).start().await;
    tocsin.push(&alert(true)).await.unwrap();
    let page = &messages(1).await[0];
    assert_eq!(page["title"], "[ESCALATED: unacknowledged by oncall] [FIRING:1] DiskFull");
    let link = page["click"].as_str().unwrap();
    assert!(link.ends_with("/#/ack?receiver=lead&label.alertname=DiskFull"), "{link}");

    tocsin.printed(&["ack", "DiskFull", "--author=ana"]).await;
    let notice = &messages(2).await[1];
    let title = notice["title"].as_str().unwrap();
    assert!(title.starts_with("[ACKNOWLEDGED:1 by ana until 2"), "{title}");
    assert_eq!((&page["priority"], &notice["priority"]), (&json!(4), &json!(3)));

    tocsin.push(&alert(false)).await.unwrap();
    let titles: Vec<Value> =
        messages(4).await[2..].iter().map(|one| one["title"].clone()).collect();
    assert_eq!(titles, ["[RESOLVED] DiskFull"; 2]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn in_a_mixed_cluster_one_tocsin_escalates() {
    let sink = Sink::start().await;
    let gossip = [free_addr(), free_addr(), free_addr()];
    let flags = |index: usize| {
        let peers = gossip[..index].iter().map(|peer| format!("--cluster.peer={peer}"));
        let own = format!("--cluster.listen-address={}", gossip[index]);
        let timers =
            ["gossip-interval=50ms", "peer-timeout=3s"].map(|flag| format!("--cluster.{flag}"));
        peers.chain([own]).chain(timers).collect::<Vec<_>>()
    };
    let alertmanager =
        Alertmanager::start_with(Release::Newest, &alertmanager_yml(&sink), &flags(0)).await;
    let mut tocsins = Vec::new();
    for (index, name) in [(1, "x"), (2, "y")] {
        // Alertmanager's names start with a digit, so it comes first.
        let named = builder(&sink, &[UNDELIVERED, UNACKNOWLEDGED])
            .flag(format!("--cluster.peer-name={name}"));
        tocsins.push(flags(index).into_iter().fold(named, TocsinBuilder::flag).start().await);
    }
    for (tocsin, position) in tocsins.iter().zip([1.0, 2.0]) {
        tocsin.wait_for_metric("alertmanager_peer_position", position).await;
    }
    let api = Api::new(alertmanager.port());
    for (is_firing, expected) in [(true, &["firing"][..]), (false, &["firing", "resolved"])] {
        api.push(&alert(is_firing)).await.unwrap();
        expect(&sink, "oncall", expected).await;
        for tocsin in &tocsins {
            tocsin.push(&alert(is_firing)).await.unwrap();
        }
        expect(&sink, "lead", expected).await;
        // The last peer's turn comes one `peer-timeout` later.
        tokio::time::sleep(Duration::from_secs(5)).await;
        expect(&sink, "lead", expected).await;
        expect(&sink, "oncall", expected).await;
    }
    expect(&sink, "sms", &[]).await;
}
