//! Random kills, reloads and receiver failures: checks what the receivers got, and that the history
//! agrees.

use std::collections::BTreeMap;
use std::time::Duration;

use rusqlite::Connection;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{alertmanager_yml, ended, firing, notifying};
use crate::harness::{Reply, Sink, Tocsin, eventually, scaled};

/// Alerts that fire and resolve while the process is killed repeatedly.
struct Load {
    random: fastrand::Rng,
    /// The firing alerts.
    alive: Vec<String>,
    /// The resolved alerts, which rule engines resend for a while.
    ended: Vec<String>,
    count: usize,
}

impl Load {
    /// Runs until the next kill: usually for less than the history's batching interval, sometimes
    /// for longer.
    async fn run(&mut self, tocsin: &Tocsin, sink: &Sink, yaml: &str) {
        let longest = if self.random.u8(..3) == 0 { 2000 } else { 400 };
        let until = Instant::now() + Duration::from_millis(self.random.u64(20..longest));
        while Instant::now() < until {
            for path in ["/hook", "/other"] {
                let fails = self.random.u8(..4) == 0;
                sink.set_reply_at(path, if fails { Reply::Status(503) } else { Reply::Ok });
            }
            if self.random.u8(..30) == 0 {
                let interval = format!("group_interval: {}ms", self.random.u32(900..1000));
                tocsin.set_config(&yaml.replace("group_interval: 1s", &interval));
                assert_eq!(tocsin.reload().await.0, 200);
            }
            self.push(tocsin).await;
            tokio::time::sleep(Duration::from_millis(self.random.u64(..30))).await;
        }
    }

    /// Starts or resolves one alert, then pushes all firing and recently resolved alerts. Returns
    /// true if tocsin accepted them.
    async fn push(&mut self, tocsin: &Tocsin) -> bool {
        if self.alive.len() < 8 && self.random.bool() {
            self.alive.push(format!("Alert{}", self.count));
            self.count += 1;
        } else if self.alive.len() > 2 {
            let index = self.random.usize(..self.alive.len());
            self.ended.push(self.alive.swap_remove(index));
        }
        let alerts = |names: &[String], ends: bool| -> Vec<Value> {
            let alert =
                |name: &String| if ends { ended(name)[0].clone() } else { firing(name)[0].clone() };
            names.iter().map(alert).collect()
        };
        let mut all = alerts(&self.alive, false);
        all.extend(alerts(&self.ended[self.ended.len().saturating_sub(50)..], true));
        tocsin.push(&json!(all)).await == Ok(200)
    }
}

/// For each receiver path and alert, the status and the request index of every accepted
/// notification.
fn timelines(sink: &Sink) -> BTreeMap<(String, String), Vec<(String, usize)>> {
    let mut timelines: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (index, request) in
        sink.received().into_iter().enumerate().filter(|(_, request)| request.accepted)
    {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let name = text(&request.body["groupLabels"]["alertname"]);
        timelines
            .entry((request.path, name))
            .or_default()
            .push((text(&request.body["status"]), index));
    }
    timelines
}

/// No notification is lost, and each kill causes at most one duplicate per group and receiver.
/// `TOCSIN_KILL_SECONDS` sets the minimum duration.
#[tokio::test]
async fn repeated_kills_leave_no_stale_incident() {
    let sink = Sink::start().await;
    let yaml = alertmanager_yml(&sink, "0s", "1s").replace(
        "webhook_configs: [",
        &format!("webhook_configs: [{{url: 'http://{}/other'}}, ", sink.address()),
    );
    let mut tocsin = notifying(&yaml).await;
    let random = fastrand::Rng::with_seed(7);
    let mut load = Load { random, alive: Vec::new(), ended: Vec::new(), count: 0 };
    let mut kills = Vec::new();
    let requested =
        std::env::var("TOCSIN_KILL_SECONDS").ok().and_then(|seconds| seconds.parse().ok());
    let until = Instant::now() + Duration::from_secs(requested.unwrap_or(0));
    let rounds = if crate::seeds::is_sample() { 5 } else { scaled(200) };
    while kills.len() < rounds || Instant::now() < until {
        load.run(&tocsin, &sink, &yaml).await;
        tocsin.kill().await;
        kills.push(sink.count());
        tocsin.start().await;
    }
    sink.set_reply_at("/hook", Reply::Ok);
    sink.set_reply_at("/other", Reply::Ok);
    assert!(load.push(&tocsin).await);
    eventually("both receivers are notified of all firing alerts", || async {
        let timelines = timelines(&sink);
        let received = |name: &String| {
            ["/hook", "/other"]
                .iter()
                .all(|&path| timelines.contains_key(&(path.to_owned(), name.clone())))
        };
        load.alive.iter().all(received).then_some(())
    })
    .await;
    for name in load.alive.iter().chain(&load.ended) {
        assert_eq!(tocsin.push(&ended(name)).await, Ok(200));
    }
    eventually("every change is notified", || async {
        (tocsin.metric("tocsin_changes_pending", &[]).await? == 0.0).then_some(())
    })
    .await;
    let timelines = timelines(&sink);
    for (key, timeline) in &timelines {
        assert_eq!(
            timeline.last().map(|(status, _)| status.as_str()),
            Some("resolved"),
            "{key:?}: {timeline:?}"
        );
        for pair in timeline.windows(2) {
            let [(before, from), (after, to)] = pair else { continue };
            assert!(
                before != "resolved" || after == "resolved",
                "firing after resolved: {key:?}: {timeline:?}"
            );
            let killed = kills.iter().any(|kill| (from + 1..=*to).contains(kill));
            assert!(
                before != after || killed,
                "a duplicate without a kill: {key:?}: {timeline:?}, kills at {kills:?}"
            );
        }
    }
    // An alert that fired and resolved between two failed flushes may never be notified.
    assert!(
        timelines.len() > load.count,
        "{} timelines for {} alerts",
        timelines.len(),
        load.count
    );
    tocsin.assert_balance().await;
    assert_eq!(tocsin.stop().await, Some(0));
    println!("{} kills, {} requests", kills.len(), sink.count());
    assert_history_agrees(&tocsin, &sink);
    tocsin.assert_replayed().await;
}

/// Asserts that the history has exactly the requests that arrived. Those in flight during a kill
/// may or may not have arrived.
fn assert_history_agrees(tocsin: &Tocsin, sink: &Sink) {
    let mut arrived: BTreeMap<(String, String), [u32; 2]> = BTreeMap::new();
    // A kill may cut a request off.
    for request in sink.received().into_iter().filter(|request| !request.body.is_null()) {
        let integration = format!("webhook[{}]", u8::from(request.path == "/hook"));
        let name = request.body["groupLabels"]["alertname"].as_str().expect("a name").to_owned();
        let [requests, accepted] = arrived.entry((integration, name)).or_default();
        (*requests, *accepted) = (*requests + 1, *accepted + u32::from(request.accepted));
    }

    let history =
        Connection::open(tocsin.directory().join("data/history.db")).expect("the history");
    let sums = "SELECT integration, name, sum(attempts), sum(outcome IN ('notified', 'resolved')), sum(unconfirmed), \
                group_concat(concat_ws(' ', at, attempts, outcome, reason), '; ') FROM notifications GROUP BY 1, 2";
    let mut sums = history.prepare(sums).expect("a query");
    for row in sums.query_map([], |row| row.try_into()).expect("rows") {
        let (integration, name, attempts, delivered, unknown, rows): (
            String,
            String,
            u32,
            u32,
            u32,
            String,
        ) = row.expect("a row");
        let key = (integration, name);
        let [requests, accepted] = arrived.remove(&key).unwrap_or_default();
        let agrees = (attempts - unknown..=attempts).contains(&requests)
            && (delivered..=delivered + unknown).contains(&accepted);
        assert!(agrees, "{key:?}: {requests} arrived, {accepted} were accepted: {rows}");
    }
    assert!(arrived.is_empty(), "not in the history: {arrived:?}");
}
