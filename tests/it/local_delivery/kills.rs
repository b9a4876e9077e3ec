//! Kills, reloads and failing receivers at random: what people heard, and what the history says that they heard.

use std::collections::BTreeMap;
use std::time::Duration;

use rusqlite::Connection;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{alertmanager_yml, ended, firing, notifying};
use crate::harness::{Reply, Sink, Tocsin, eventually, scaled};

/// Alerts that begin and end while the process is killed again and again.
struct Load {
    random: fastrand::Rng,
    /// Those that fire.
    alive: Vec<String>,
    /// Those that are resolved: rule engines repeat that for a while.
    ended: Vec<String>,
    count: usize,
}

impl Load {
    /// The time between two kills: often shorter than the history gathers, sometimes longer.
    async fn live(&mut self, tocsin: &Tocsin, sink: &Sink, yaml: &str) {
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

    /// Pushes what a rule engine would: everything that fires, with a new alert or without one that fired until now,
    /// and what has ended. Whether the tocsin took it.
    async fn push(&mut self, tocsin: &Tocsin) -> bool {
        if self.alive.len() < 8 && self.random.bool() {
            self.alive.push(format!("Alert{}", self.count));
            self.count += 1;
        } else if self.alive.len() > 2 {
            let place = self.random.usize(..self.alive.len());
            self.ended.push(self.alive.swap_remove(place));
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

/// What each receiver was sent of each alert: the status, and how many requests had come before, for every message
/// that was taken.
fn stories(sink: &Sink) -> BTreeMap<(String, String), Vec<(String, usize)>> {
    let mut stories: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (place, request) in
        sink.received().into_iter().enumerate().filter(|(_, request)| request.taken)
    {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let name = text(&request.body["groupLabels"]["alertname"]);
        stories
            .entry((request.path, name))
            .or_default()
            .push((text(&request.body["status"]), place));
    }
    stories
}

/// After every kill nothing is lost, and for each kill at most one message of each group and receiver comes twice.
/// `TOCSIN_KILL_SECONDS` says for how long it goes on at least.
#[tokio::test]
async fn killed_again_and_again_nobody_is_left_with_a_stale_incident() {
    let sink = Sink::start().await;
    let yaml = alertmanager_yml(&sink, "0s", "1s").replace(
        "webhook_configs: [",
        &format!("webhook_configs: [{{url: 'http://{}/other'}}, ", sink.address()),
    );
    let mut tocsin = notifying(&yaml).await;
    let random = fastrand::Rng::with_seed(7);
    let mut load = Load { random, alive: Vec::new(), ended: Vec::new(), count: 0 };
    let mut kills = Vec::new();
    let asked = std::env::var("TOCSIN_KILL_SECONDS").ok().and_then(|seconds| seconds.parse().ok());
    let until = Instant::now() + Duration::from_secs(asked.unwrap_or(0));
    while kills.len() < scaled(200) || Instant::now() < until {
        load.live(&tocsin, &sink, &yaml).await;
        tocsin.kill().await;
        kills.push(sink.count());
        tocsin.start().await;
    }
    sink.set_reply_at("/hook", Reply::Ok);
    sink.set_reply_at("/other", Reply::Ok);
    assert!(load.push(&tocsin).await);
    eventually("everybody is notified of what fires", || async {
        let stories = stories(&sink);
        let received = |name: &String| {
            ["/hook", "/other"]
                .iter()
                .all(|&path| stories.contains_key(&(path.to_owned(), name.clone())))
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
    let stories = stories(&sink);
    for (of, story) in &stories {
        assert_eq!(
            story.last().map(|(status, _)| status.as_str()),
            Some("resolved"),
            "{of:?}: {story:?}"
        );
        for pair in story.windows(2) {
            let [(before, from), (after, to)] = pair else { continue };
            assert!(
                before != "resolved" || after == "resolved",
                "an older state later: {of:?}: {story:?}"
            );
            let killed = kills.iter().any(|kill| (from + 1..=*to).contains(kill));
            assert!(
                before != after || killed,
                "twice without a kill: {of:?}: {story:?}, kills at {kills:?}"
            );
        }
    }
    // An alert that fired and was resolved between two flushes that both failed need not have been notified at all.
    assert!(stories.len() > load.count, "{} stories of {} alerts", stories.len(), load.count);
    tocsin.assert_balance().await;
    assert_eq!(tocsin.stop().await, Some(0));
    println!("{} kills, {} requests", kills.len(), sink.count());
    assert_history_agrees(&tocsin, &sink);
    tocsin.assert_replayed().await;
}

/// Each request that came is in the history, and nothing else is, but for those at which tocsin was killed: they may have
/// come or not.
fn assert_history_agrees(tocsin: &Tocsin, sink: &Sink) {
    let mut came: BTreeMap<(String, String), [u32; 2]> = BTreeMap::new();
    // A kill may cut a request off.
    for request in sink.received().into_iter().filter(|request| !request.body.is_null()) {
        let integration = format!("webhook[{}]", u8::from(request.path == "/hook"));
        let name = request.body["groupLabels"]["alertname"].as_str().expect("a name").to_owned();
        let [requests, taken] = came.entry((integration, name)).or_default();
        (*requests, *taken) = (*requests + 1, *taken + u32::from(request.taken));
    }

    let history =
        Connection::open(tocsin.directory().join("data/history.db")).expect("the history");
    let sums = "SELECT integration, name, sum(attempts), sum(outcome IN ('notified', 'resolved')), sum(unconfirmed), \
                group_concat(concat_ws(' ', at, attempts, outcome, reason), '; ') FROM notifications GROUP BY 1, 2";
    let mut sums = history.prepare(sums).expect("a query");
    for row in sums.query_map([], |row| row.try_into()).expect("rows") {
        let (integration, name, attempts, answered, unknown, rows): (
            String,
            String,
            u32,
            u32,
            u32,
            String,
        ) = row.expect("a row");
        let of = (integration, name);
        let [requests, taken] = came.remove(&of).unwrap_or_default();
        let agrees = (attempts - unknown..=attempts).contains(&requests)
            && (answered..=answered + unknown).contains(&taken);
        assert!(agrees, "{of:?}: {requests} came, {taken} were taken: {rows}");
    }
    assert!(came.is_empty(), "not in the history: {came:?}");
}
