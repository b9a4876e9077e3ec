//! `tocsin replay` predicts what a real tocsin with the other config does.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Output;

use serde_json::{Value, json};
use tokio::process::Command;

use crate::harness::{Sink, Tocsin, TocsinBuilder};

const STEPS: usize = 9;

fn alertmanager_yml(sink: &Sink, route: &str, rules: &str) -> String {
    let receivers: Vec<String> = ["team", "chat", "last"]
        .map(|name| {
            format!(
                "{{name: {name}, webhook_configs: [{{url: 'http://{}/{name}'}}]}}",
                sink.address()
            )
        })
        .into();
    format!(
        "\
route:
  receiver: team
  group_by: [alertname]
  group_interval: 500ms
  repeat_interval: 1h
  {route}
{rules}
receivers: [{{name: nobody}}, {}]
",
        receivers.join(", ")
    )
}

/// A marker ends each step. It waits longer than any other group.
const MARKERS: &str =
    "{matchers: [alertname=Marker], receiver: last, group_by: [instance], group_wait: 1s}";

fn alert(name: &str, instance: usize, starts_at: &str, is_resolved: bool) -> Value {
    let mut alert = json!({ "labels": { "alertname": name, "instance": instance.to_string() }, "startsAt": starts_at });
    if is_resolved {
        alert["endsAt"] = json!(now());
    }
    alert
}

fn now() -> String {
    jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%S.%3fZ").to_string()
}

/// Sends the same seeded scenario to both. Every group flushes between two steps, so the
/// notifications do not depend on when a step runs.
async fn run_scenario(both: [&Tocsin; 2], sinks: &[Sink; 2]) {
    let mut random = fastrand::Rng::with_seed(1);
    let mut firing: BTreeMap<(&str, usize), String> = BTreeMap::new();
    for step in 0..=STEPS {
        let mut alerts = Vec::new();
        for name in ["Disk", "Net", "Down", "Lab"] {
            for instance in 0..2 {
                let since = firing.get(&(name, instance)).cloned();
                match since {
                    Some(since) if step == STEPS || random.u8(..) < 70 => {
                        alerts.push(alert(name, instance, &since, true));
                        firing.remove(&(name, instance));
                    }
                    None if step < STEPS && random.u8(..) < 90 => {
                        let since = now();
                        alerts.push(alert(name, instance, &since, false));
                        firing.insert((name, instance), since);
                    }
                    _ => {}
                }
            }
        }
        let silence = (step == STEPS / 2).then(|| {
            let ends_at = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(3600);
            json!({
                "matchers": [{ "name": "instance", "value": "1", "isRegex": false, "isEqual": true }],
                "startsAt": now(), "endsAt": ends_at.to_string(), "createdBy": "ops", "comment": "moving",
            })
        });
        for tocsin in both {
            if let Some(silence) = &silence {
                let set = tocsin
                    .request(reqwest::Method::POST, "/api/v2/silences")
                    .json(silence)
                    .send()
                    .await;
                assert!(set.expect("a response").status().is_success());
            }
            assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
            assert_eq!(
                tocsin.push(&json!([alert("Marker", 100 + step, &now(), false)])).await,
                Ok(200)
            );
        }
        let marker = json!({ "instance": (100 + step).to_string() });
        for sink in sinks {
            sink.wait_for_body(|body| body["groupLabels"] == marker).await;
        }
    }
}

/// The number of notifications per integration, and the receivers of each firing alert by its
/// labels and start time.
fn notified(sink: &Sink) -> (BTreeMap<String, u64>, BTreeMap<String, BTreeSet<String>>) {
    let (mut counts, mut alerts) = (BTreeMap::new(), BTreeMap::new());
    for request in sink.received() {
        *counts.entry(format!("{}/webhook[0]", &request.path[1..])).or_default() += 1;
        for alert in request.body["alerts"].as_array().expect("alerts") {
            if alert["status"] == "firing" && request.path != "/last" {
                let key = format!("{} {}", alert["labels"], alert["startsAt"]);
                let receivers: &mut BTreeSet<String> = alerts.entry(key).or_default();
                receivers.insert(request.path[1..].to_owned());
            }
        }
    }
    (counts, alerts)
}

/// Runs a subcommand in tocsin's working directory.
async fn run(tocsin: &Tocsin, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
    command.current_dir(tocsin.directory()).args(arguments).output().await.expect("the binary")
}

async fn replay(tocsin: &Tocsin, arguments: &[&str]) -> (Option<i32>, Value) {
    let output = run(tocsin, &[&["replay", "--json", "--since=1h"], arguments].concat()).await;
    let text = String::from_utf8_lossy(&output.stdout);
    let response = serde_json::from_str(&text);
    let response =
        response.unwrap_or_else(|_| panic!("{text}{}", String::from_utf8_lossy(&output.stderr)));
    (output.status.code(), response)
}

#[tokio::test]
async fn replay_predicts_the_notifications_of_real_instances() {
    let sinks = [Sink::start().await, Sink::start().await];
    let old = alertmanager_yml(&sinks[0], &format!("group_wait: 0s\n  routes: [{MARKERS}]"), "");
    let routes = format!(
        "group_wait: 500ms\n  routes: [{MARKERS}, {{matchers: [alertname=Lab], receiver: nobody}}, \
         {{matchers: [alertname=Net], receiver: chat}}]"
    );
    let rules = "inhibit_rules: [{source_matchers: [alertname=Down], target_matchers: [alertname=Disk], equal: [instance]}]";
    let new = alertmanager_yml(&sinks[1], &routes, rules);
    let before = TocsinBuilder::new(&old).file("new.yml", &new).start().await;
    let after = TocsinBuilder::new(&new).start().await;
    run_scenario([&before, &after], &sinks).await;
    check(&before, &sinks).await;
}

async fn check(tocsin: &Tocsin, sinks: &[Sink; 2]) {
    let all = crate::harness::eventually("the history has the last notification", || async {
        let (_, response) = replay(tocsin, &[]).await;
        let last = response["notifications"]
            .as_array()?
            .iter()
            .find(|row| row["to"] == "last/webhook[0]")?
            .clone();
        (last["now"] == STEPS + 1).then_some(response)
    })
    .await;
    assert_eq!(all["differences"], json!([]), "{all:#}");
    for row in all["notifications"].as_array().expect("a list") {
        assert_eq!(row["now"], row["new"], "{all:#}");
    }

    let (code, response) = replay(tocsin, &["--config.file=new.yml"]).await;
    let copy = tocsin.directory().join("copy.db");
    assert!(
        tocsin
            .command(&["history", "export", copy.to_str().expect("UTF-8")])
            .await
            .status
            .success()
    );
    assert_eq!(
        replay(tocsin, &["copy.db", "--config.file=new.yml"]).await,
        (code, response.clone())
    );
    let [(old, was), (new, is)] = [&sinks[0], &sinks[1]].map(notified);
    for row in response["notifications"].as_array().expect("a list") {
        let to = row["to"].as_str().expect("a name");
        let real = [&old, &new].map(|counts| counts.get(to).copied().unwrap_or_default());
        assert_eq!(
            [&row["now"], &row["new"]],
            [&json!(real[0]), &json!(real[1])],
            "{to}: {response:#}"
        );
    }
    let no_receivers = BTreeSet::new();
    let mut real = BTreeMap::new();
    for alert in was.keys().chain(is.keys()).collect::<BTreeSet<_>>() {
        let receivers = [&was, &is].map(|alerts| alerts.get(alert).unwrap_or(&no_receivers));
        let kind = match receivers {
            [was, is] if was == is => continue,
            [_, is] if is.is_empty() => "lost",
            [was, _] if was.is_empty() => "found",
            _ => "moved",
        };
        *real.entry(kind).or_insert(0) += 1;
    }
    let mut predicted = BTreeMap::new();
    for difference in response["differences"].as_array().expect("a list") {
        *predicted.entry(difference["kind"].as_str().expect("a kind")).or_insert(0) += 1;
    }
    predicted.retain(|kind, _| !matches!(*kind, "later" | "earlier"));
    assert_eq!(predicted, real, "{was:#?} {is:#?} {response:#}");
    assert!(real.contains_key("lost") && real.contains_key("moved"), "{real:?}");
    assert_eq!(code, Some(1));
}
