//! `tocsin replay`: what it says of another configuration is what a tocsin with that does.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Output;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::process::Command;

use crate::harness::{Sink, Tocsin, TocsinBuilder};

/// Alerts are pushed in the first half of such a time, and groups are due in the second: what is a moment earlier in the
/// replay is the same.
const PERIOD: Duration = Duration::from_secs(2);
const HALF: Duration = Duration::from_secs(1);
const STEPS: usize = 9;
/// How many runs may be discarded because the machine stalled. A run that is compared is never repeated.
const MAX_STALLS: usize = 5;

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
  group_interval: 2s
  repeat_interval: 1h
  {route}
{rules}
receivers: [{{name: nobody}}, {}]
",
        receivers.join(", ")
    )
}

const LAST: &str = "{matchers: [alertname=Last], receiver: last, group_wait: 0s}";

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

/// How far we are in the period.
fn phase() -> Duration {
    let now = jiff::Timestamp::now().as_millisecond().cast_unsigned();
    Duration::from_millis(now)
        - PERIOD * u32::try_from(u128::from(now) / PERIOD.as_millis()).expect("few")
}

/// Both live the same random life. Whether every step was in time.
async fn live(both: [&Tocsin; 2], random: &mut fastrand::Rng) -> bool {
    let mut firing: BTreeMap<(&str, usize), String> = BTreeMap::new();
    for step in 0..=STEPS {
        let begins = tokio::time::Instant::now() + (PERIOD - phase());
        tokio::time::sleep_until(begins).await;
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
            tocsin.push(&json!(alerts)).await.expect("an answer");
            if let Some(silence) = &silence {
                let set = tocsin
                    .request(reqwest::Method::POST, "/api/v2/silences")
                    .json(silence)
                    .send()
                    .await;
                assert!(set.expect("an answer").status().is_success());
            }
        }
        if begins.elapsed() >= HALF {
            return false;
        }
    }
    true
}

/// How often each receiver was notified, and who was notified that an alert fires, by its labels and when it began.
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

/// Runs a command where the tocsin's files are.
async fn run(tocsin: &Tocsin, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
    command.current_dir(tocsin.directory()).args(arguments).output().await.expect("the binary")
}

async fn replay(tocsin: &Tocsin, arguments: &[&str]) -> (Option<i32>, Value) {
    let output = run(tocsin, &[&["replay", "--json", "--since=1h"], arguments].concat()).await;
    let text = String::from_utf8_lossy(&output.stdout);
    let answer = serde_json::from_str(&text);
    let answer =
        answer.unwrap_or_else(|_| panic!("{text}{}", String::from_utf8_lossy(&output.stderr)));
    (output.status.code(), answer)
}

#[tokio::test]
async fn a_replay_decides_as_the_real_ones_did() {
    let seed = fastrand::u64(..);
    println!("seed {seed}");
    let mut random = fastrand::Rng::with_seed(seed);
    for _ in 0..MAX_STALLS {
        let sinks = [Sink::start().await, Sink::start().await];
        let old = alertmanager_yml(&sinks[0], &format!("group_wait: 1s\n  routes: [{LAST}]"), "");
        let routes = format!(
            "group_wait: 3s\n  routes: [{LAST}, {{matchers: [alertname=Lab], receiver: nobody}}, \
             {{matchers: [alertname=Net], receiver: chat}}]"
        );
        let rules = "inhibit_rules: [{source_matchers: [alertname=Down], target_matchers: [alertname=Disk], equal: [instance]}]";
        let new = alertmanager_yml(&sinks[1], &routes, rules);
        let before = TocsinBuilder::new(&old).file("new.yml", &new).start().await;
        let after = TocsinBuilder::new(&new).start().await;
        if !live([&before, &after], &mut random).await {
            println!("The machine stalled during a step; the run is discarded");
            continue;
        }
        // Whoever waits is notified.
        tokio::time::sleep(PERIOD * 4).await;
        for (tocsin, sink) in [&before, &after].into_iter().zip(&sinks) {
            tocsin.push(&json!([alert("Last", 0, &now(), false)])).await.expect("an answer");
            sink.wait_for_body(|body| body["groupLabels"]["alertname"] == "Last").await;
        }
        check(&before, &sinks).await;
        return;
    }
    panic!("the machine stalled in each of {MAX_STALLS} runs");
}

async fn check(tocsin: &Tocsin, sinks: &[Sink; 2]) {
    let all = crate::harness::eventually("the history has the last notification", || async {
        let (_, answer) = replay(tocsin, &[]).await;
        let last = answer["notifications"]
            .as_array()?
            .iter()
            .find(|row| row["to"] == "last/webhook[0]")?
            .clone();
        (last["now"] == 1).then_some(answer)
    })
    .await;
    assert_eq!(all["differences"], json!([]), "{all:#}");
    for row in all["notifications"].as_array().expect("a list") {
        assert_eq!(row["now"], row["new"], "{all:#}");
    }

    let (code, answer) = replay(tocsin, &["--config.file=new.yml"]).await;
    let copy = tocsin.directory().join("copy.db");
    assert!(
        tocsin.command(&["history", "export", copy.to_str().expect("text")]).await.status.success()
    );
    assert_eq!(replay(tocsin, &["copy.db", "--config.file=new.yml"]).await, (code, answer.clone()));
    let [(old, was), (new, is)] = [&sinks[0], &sinks[1]].map(notified);
    for row in answer["notifications"].as_array().expect("a list") {
        let to = row["to"].as_str().expect("a name");
        let real = [&old, &new].map(|counts| counts.get(to).copied().unwrap_or_default());
        assert_eq!(
            [&row["now"], &row["new"]],
            [&json!(real[0]), &json!(real[1])],
            "{to}: {answer:#}"
        );
    }
    let nobody = BTreeSet::new();
    let mut real = BTreeMap::new();
    for alert in was.keys().chain(is.keys()).collect::<BTreeSet<_>>() {
        let receivers = [&was, &is].map(|alerts| alerts.get(alert).unwrap_or(&nobody));
        let kind = match receivers {
            [was, is] if was == is => continue,
            [_, is] if is.is_empty() => "lost",
            [was, _] if was.is_empty() => "found",
            _ => "moved",
        };
        *real.entry(kind).or_insert(0) += 1;
    }
    let mut said = BTreeMap::new();
    for difference in answer["differences"].as_array().expect("a list") {
        *said.entry(difference["kind"].as_str().expect("a word")).or_insert(0) += 1;
    }
    said.retain(|kind, _| !matches!(*kind, "later" | "earlier"));
    assert_eq!(said, real, "{was:#?} {is:#?} {answer:#}");
    assert_eq!(code, Some(i32::from(real.contains_key("lost"))));
}
