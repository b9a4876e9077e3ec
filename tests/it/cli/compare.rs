//! `tocsin compare`, with two shadows beside a real Alertmanager: one has its file, and the other
//! sends the alerts of team `b` to another receiver.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::harness::{
    Alertmanager, Api, Release, Sink, Tocsin, TocsinBuilder, eventually, free_addr,
};

struct Trial {
    sink: Sink,
    alertmanager: Api,
    _process: Alertmanager,
    same: Tocsin,
    changed: Tocsin,
}

fn alertmanager_yml(sink: &Sink, group_interval: &str, team_b: &str) -> String {
    let receivers = ["a", "b", "c"].map(|name| {
        format!("{{name: {name}, webhook_configs: [{{url: 'http://{}/{name}'}}]}}", sink.address())
    });
    format!(
        "route: {{receiver: a, group_by: [alertname], group_wait: 1s, group_interval: {group_interval}, \
           routes: [{{matchers: [team=b], receiver: {team_b}}}]}}\n\
         inhibit_rules: [{{source_matchers: [alertname=Source], target_matchers: [alertname=Target], equal: [node]}}]\n\
         receivers: [{}]\n",
        receivers.join(", ")
    )
}

impl Trial {
    async fn start(group_interval: &str, margin: &str) -> Self {
        let sink = Sink::start().await;
        let flags = [
            format!("--cluster.listen-address={}", free_addr()),
            "--cluster.settle-timeout=0s".to_owned(),
        ];
        let config = alertmanager_yml(&sink, group_interval, "b");
        let alertmanager = Alertmanager::start_with(Release::Newest, &config, &flags).await;
        let shadow = |team_b| {
            TocsinBuilder::forwarding_to(&[alertmanager.address()])
                .file("alertmanager.yml", alertmanager_yml(&sink, group_interval, team_b))
                .flag("--config.file=alertmanager.yml")
                .flag("--delivery.local=shadow")
                .flag("--delivery.confirm")
                .flag("--delivery.confirm-interval=1s")
                .flag(format!("--delivery.fallback-after={margin}"))
                .start()
        };
        let (same, changed) = tokio::join!(shadow("b"), shadow("c"));
        Self {
            sink,
            alertmanager: Api::new(alertmanager.port()),
            _process: alertmanager,
            same,
            changed,
        }
    }

    /// Sends to all three, as Prometheus does.
    async fn push(&self, alerts: &Value) {
        let all: [&Api; 3] = [&self.alertmanager, &self.same, &self.changed];
        for target in all {
            assert_eq!(target.push(alerts).await, Ok(200));
        }
    }

    /// Returns true if the receiver shows that Alertmanager took this firing for a repeat: it got
    /// neither its page nor the previous one's resolve, which was muted. tocsin pages again.
    fn is_lost_refire(&self, difference: &Value) -> bool {
        let start = |alert: &Value| {
            let at = alert["startsAt"].as_str().and_then(|at| at.parse::<Timestamp>().ok());
            at.expect("a time").as_millisecond()
        };
        let (bodies, began) = (self.sink.bodies(), start(difference));
        let bodies = bodies.iter().filter(|body| body["receiver"] == difference["receiver"]);
        let mut sent = bodies.flat_map(|body| body["alerts"].as_array().expect("alerts"));
        let last = sent.rfind(|alert| {
            alert["labels"] == difference["labels"]
                && (start(alert) < began || (start(alert) == began && alert["status"] == "firing"))
        });
        difference["only"] == "tocsin"
            && last.is_some_and(|alert| start(alert) < began && alert["status"] == "firing")
    }
}

async fn silence(api: &Api, label: &str, value: &str, length: Duration) {
    let silence = json!({
        "matchers": [{ "name": label, "value": value, "isRegex": false }],
        "startsAt": Timestamp::now().to_string(),
        "endsAt": (Timestamp::now() + length).to_string(),
        "createdBy": "test",
        "comment": "test",
    });
    let request = api.request(reqwest::Method::POST, "/api/v2/silences");
    let request = request.header("content-type", "application/json").body(silence.to_string());
    assert_eq!(request.send().await.expect("a response").status(), 200);
}

/// The exit code and the report.
async fn compare(shadow: &Tocsin) -> (Option<i32>, Value) {
    let output = shadow.command(&["compare", "--json"]).await;
    (output.status.code(), serde_json::from_slice(&output.stdout).expect("JSON"))
}

/// Each difference as `ID SIDE RECEIVER`.
fn differences(report: &Value) -> BTreeSet<String> {
    let describe = |one: &Value| {
        [&one["labels"]["id"], &one["only"], &one["receiver"]]
            .map(|text| text.as_str().expect("a string"))
            .join(" ")
    };
    report["differences"].as_array().expect("a list").iter().map(describe).collect()
}

fn rerouted<'a>(ids: impl Iterator<Item = &'a str>) -> BTreeSet<String> {
    ids.flat_map(|id| [format!("{id} alertmanager b"), format!("{id} tocsin c")]).collect()
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_shadow_lists_exactly_the_alerts_that_it_would_notify_differently() {
    let trial = Trial::start("1s", "1s").await;
    let Trial { sink, alertmanager, same, changed, .. } = &trial;
    assert_eq!(compare(same).await.0, Some(3));

    silence(changed, "id", "muted", Duration::from_hours(1)).await;
    // `compare` tolerates a mute that began less than 2s before a notification.
    sleep(Duration::from_secs(2)).await;
    let alerts = [("kept", "a"), ("muted", "a"), ("moved", "b")]
        .map(|(id, team)| json!({ "labels": { "alertname": id, "id": id, "team": team } }));
    trial.push(&json!(alerts)).await;

    let mut expected = rerouted(["moved"].into_iter());
    expected.insert("muted alertmanager a".to_owned());
    let report = eventually("the deadline has passed", || async {
        let (_, report) = compare(changed).await;
        (report["counts"]["both"] == 1 && differences(&report) == expected).then_some(report)
    })
    .await;
    assert_eq!(report["counts"]["timing"], 0, "{report:#}");
    let output = changed.command(&["compare"]).await;
    let printed = String::from_utf8_lossy(&output.stdout);
    println!("{printed}");
    assert_eq!(output.status.code(), Some(1));
    for reason in
        ["tocsin routes it to c", "Alertmanager routes it to b webhook[0]", "silenced by test"]
    {
        assert!(printed.contains(reason), "{reason} is not in {printed}");
    }

    eventually("the other shadow agrees", || async {
        let (code, report) = compare(same).await;
        (code == Some(0) && report["counts"]["both"] == 3).then_some(())
    })
    .await;
    assert_eq!(alertmanager.json("/api/v2/silences").await, json!([]));
    let peers = alertmanager.json("/api/v2/status").await["cluster"]["peers"].take();
    assert_eq!(peers.as_array().map(Vec::len), Some(1));
    assert_eq!(sink.count(), 3);

    let foreign = json!([{ "labels": { "alertname": "Foreign" } }]);
    assert_eq!(alertmanager.push(&foreign).await, Ok(200));
    eventually("the shadow misses an alert", || async {
        (compare(same).await.0 == Some(3)).then_some(())
    })
    .await;
    let printed = String::from_utf8(same.command(&["compare"]).await.stdout).expect("UTF-8");
    assert!(printed.contains("never received") && printed.contains("Foreign"), "{printed}");
}

#[tokio::test]
async fn a_tocsin_that_is_no_shadow_says_what_comparing_needs() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).start().await;
    let output = tocsin.command(&["compare"]).await;
    assert_eq!(output.status.code(), Some(3));
    assert!(String::from_utf8_lossy(&output.stdout).contains("--delivery.local=shadow"));
}

/// An alert that fires and resolves at random.
struct Flapping {
    labels: Value,
    /// Set while it fires.
    starts_at: Option<Timestamp>,
    changes_at: Instant,
}

impl Flapping {
    /// Changes the state if that is due. Returns what to push.
    fn evaluate(&mut self, random: &mut fastrand::Rng, is_resend: bool) -> Option<Value> {
        let (now, is_due) = (Timestamp::now(), Instant::now() >= self.changes_at);
        let starts_at = if is_due { *self.starts_at.get_or_insert(now) } else { self.starts_at? };
        let resolves = is_due && starts_at < now;
        if is_due {
            // Some periods are shorter than a group interval, and some longer than the deadline.
            let seconds = if random.bool() { random.u64(1..8) } else { random.u64(8..90) };
            self.changes_at = Instant::now() + Duration::from_secs(seconds);
            self.starts_at.take_if(|_| resolves);
        }
        (is_due || is_resend).then(|| self.pushed(starts_at, resolves))
    }

    fn pushed(&self, starts_at: Timestamp, resolves: bool) -> Value {
        let ends_at = Timestamp::now() + Duration::from_mins(if resolves { 0 } else { 4 });
        json!({ "labels": self.labels, "startsAt": starts_at.to_string(), "endsAt": ends_at.to_string() })
    }
}

/// `TOCSIN_COMPARE_SECONDS` sets the duration.
#[tokio::test]
#[ignore = "long"]
async fn long_shadows_follow_flapping_alerts_silences_and_inhibition() {
    let seconds =
        std::env::var("TOCSIN_COMPARE_SECONDS").map_or(1800, |text| text.parse().unwrap());
    // The margin covers the 10s between two copies of the silences. The deadline is 26s.
    let trial = Trial::start("5s", "20s").await;
    let mut random = fastrand::Rng::with_seed(1);
    let names = ["Source", "Target", "Disk", "Load"];
    let mut alerts: Vec<_> = (0..40_usize)
        .map(|id| {
            let team = if id % 5 == 0 { "b" } else { "a" };
            let (name, node) = (names[id % 4], (id / 4).to_string());
            let labels =
                json!({ "alertname": name, "id": id.to_string(), "node": node, "team": team });
            let changes_at = Instant::now() + Duration::from_secs(random.u64(0..20));
            Flapping { labels, starts_at: None, changes_at }
        })
        .collect();
    for tick in 0..seconds {
        let due = alerts.iter_mut().filter_map(|alert| alert.evaluate(&mut random, tick % 30 == 0));
        trial.push(&due.collect()).await;
        if tick % 15 == 7 {
            let (node, length) = (random.u8(0..10).to_string(), random.u64(3..60));
            silence(&trial.alertmanager, "node", &node, Duration::from_secs(length)).await;
        }
        sleep(Duration::from_secs(1)).await;
    }

    // Each rerouted alert fires for a whole deadline at least once, after all mutes have ended.
    let is_moved = |alert: &&Flapping| alert.labels["team"] == "b";
    let ended = alerts.iter().filter_map(|alert| Some(alert.pushed(alert.starts_at?, true)));
    trial.push(&ended.collect()).await;
    sleep(Duration::from_secs(75)).await;
    let last = alerts.iter().filter(is_moved).map(|alert| alert.pushed(Timestamp::now(), false));
    trial.push(&last.collect()).await;
    sleep(Duration::from_secs(45)).await;

    let moved = alerts.iter().filter(is_moved).map(|alert| alert.labels["id"].as_str().unwrap());
    for (shadow, expected) in [(&trial.same, BTreeSet::new()), (&trial.changed, rerouted(moved))] {
        let (code, mut report) = compare(shadow).await;
        println!("{}", report["counts"]);
        assert_eq!(code, Some(i32::from(!differences(&report).is_empty())), "{report:#}");
        assert!(!expected.is_empty() || report["counts"]["unknown"] == 0, "{report:#}");
        let listed = report["differences"].as_array_mut().expect("a list");
        listed.retain(|difference| !trial.is_lost_refire(difference));
        assert_eq!(differences(&report), expected, "{report:#}");
    }
}
