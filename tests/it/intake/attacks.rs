//! Hostile input of every kind must not delay or lose the alerts of well-behaved senders.

mod attack;
mod services;

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Method;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::harness::{Alertmanager, Api, Release, Sink, TocsinBuilder, eventually, full};
use attack::Attack;
pub(crate) use attack::bomb;

/// The maximum latency of a notification, on a machine that also runs the attackers and other
/// tests.
const MAX_LATENCY: Duration = Duration::from_secs(60);

/// Routes the team `good` to `good`, and everything else through many integrations to `other`.
/// `more` holds additional routes and receivers.
fn alertmanager_yml(good: &Sink, other: &Sink, more: (&str, &str)) -> String {
    let (routes, receivers) = more;
    let (good, other) = (good.address(), other.address());
    let summary = "'{{ .CommonAnnotations.summary }}'";
    format!(
        "route:
  receiver: all
  group_by: [alertname, n]
  group_wait: 0s
  group_interval: 1s
  routes: [{{receiver: good, matchers: [team=good]}}, {routes}]
receivers:
  - name: good
    webhook_configs: [{{url: 'http://{good}/'}}]
  - name: all
    webhook_configs:
      - {{url: 'http://{other}/webhook'}}
      - {{url: 'http://{other}/payload', payload: {{text: {summary}}}}}
    pagerduty_configs: [{{routing_key: k, url: 'http://{other}/pagerduty', details: {{summary: {summary}}}}}]
    slack_configs: [{{channel: c, api_url: 'http://{other}/slack', text: {summary}}}]
    opsgenie_configs: [{{api_key: k, api_url: 'http://{other}/', details: {{summary: {summary}}}}}]
    victorops_configs: [{{api_key: k, routing_key: r, api_url: 'http://{other}/', custom_fields: {{x: {summary}}}}}]
    discord_configs: [{{webhook_url: 'http://{other}/discord', message: {summary}}}]
    msteams_configs: [{{webhook_url: 'http://{other}/msteams', text: {summary}}}]
    msteamsv2_configs: [{{webhook_url: 'http://{other}/msteamsv2', text: {summary}}}]
    telegram_configs: [{{bot_token: k, chat_id: 1, api_url: 'http://{other}', message: {summary}}}]
    mattermost_configs: [{{webhook_url: 'http://{other}/mattermost', text: {summary}}}]
    rocketchat_configs: [{{token: k, token_id: i, api_url: 'http://{other}', text: {summary}}}]
    incidentio_configs: [{{alert_source_token: k, url: 'http://{other}/incidentio'}}]
    webex_configs:
      - {{room_id: r, api_url: 'http://{other}/webex', message: {summary}, http_config: {{bearer_token: k}}}}
{receivers}"
    )
}

/// What well-behaved senders observed.
#[derive(Debug, Default)]
struct SenderStats {
    /// The highest latency of a push.
    push: Duration,
    /// Pushes that did not get a 200 in time. `failure` describes the last one.
    failed_pushes: usize,
    failure: String,
    /// The highest latency from a push to its notification.
    notification: Duration,
    /// Notifications that never arrived.
    missing: usize,
    /// Health checks that did not succeed within 1s.
    unhealthy: usize,
}

/// Pushes an alert every 100ms, and tracks its response and its notification.
async fn push_steadily(port: u16, good: &Sink, length: Duration, timeout: Duration) -> SenderStats {
    const TICK: Duration = Duration::from_millis(100);
    let known = good.received().len();
    let began = Instant::now();
    let mut pushes = JoinSet::new();
    let mut stats = SenderStats::default();
    let api = Api::new(port);
    let mut ticks = tokio::time::interval(TICK);
    for number in 0.. {
        ticks.tick().await;
        if began.elapsed() >= length {
            break;
        }
        let api = api.clone();
        let n = format!("{}-{number}", fastrand::u32(..));
        pushes.spawn(async move {
            let sent = Instant::now();
            let alert = json!([{ "labels": { "alertname": "Good", "team": "good", "n": n } }]);
            let response = tokio::time::timeout(timeout, api.push(&alert)).await;
            let took = sent.elapsed();
            let health =
                api.request(Method::GET, "/-/healthy").timeout(Duration::from_secs(1)).send().await;
            (n, sent, took, response, health.is_ok_and(|response| response.status() == 200))
        });
    }
    let mut sent = BTreeMap::new();
    while let Some(pushed) = pushes.join_next().await {
        let (n, at, took, response, is_healthy) = pushed.expect("a push");
        stats.unhealthy += usize::from(!is_healthy);
        if response == Ok(Ok(200)) {
            stats.push = stats.push.max(took);
            sent.insert(n, at);
        } else {
            stats.failed_pushes += 1;
            stats.failure = format!("{response:?}");
        }
    }
    let deadline = Instant::now() + timeout;
    loop {
        for request in good.received().iter().skip(known) {
            for alert in request.body["alerts"].as_array().into_iter().flatten() {
                if let Some(at) = sent.remove(alert["labels"]["n"].as_str().unwrap_or_default()) {
                    stats.notification = stats.notification.max(request.at.duration_since(at));
                }
            }
        }
        if sent.is_empty() || Instant::now() > deadline {
            break;
        }
        tokio::time::sleep(TICK).await;
    }
    stats.missing = sent.len();
    stats
}

/// The current and the peak resident memory of a process, in MB.
fn memory(id: u32) -> Option<(usize, usize)> {
    let status = std::fs::read_to_string(format!("/proc/{id}/status")).ok()?;
    let value = |name: &str| {
        let line = status.lines().find(|line| line.starts_with(name))?;
        Some(line.split_whitespace().nth(1)?.parse::<usize>().ok()? / 1024)
    };
    Some((value("VmRSS:")?, value("VmHWM:")?))
}

/// The median memory in each third of the run. Medians hide the spikes from large bodies.
async fn watch_memory(id: u32, length: Duration) -> [usize; 3] {
    let mut thirds = [[0; 100]; 3];
    for sample in thirds.iter_mut().flatten() {
        tokio::time::sleep(length / 300).await;
        *sample = memory(id).expect("a running process").0;
    }
    thirds.map(|mut samples| *samples.select_nth_unstable(50).1)
}

/// Runs for 10s, for 1m with `TOCSIN_TESTS=full`, or for `TOCSIN_ATTACK_SECONDS`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn all_at_once_lose_no_push_or_notification() {
    let requested =
        std::env::var("TOCSIN_ATTACK_SECONDS").ok().and_then(|seconds| seconds.parse().ok());
    let length = Duration::from_secs(requested.unwrap_or_else(|| if full() { 60 } else { 10 }));
    let (good, other) = (Sink::start().await, Sink::discarding().await);
    let mut attackers = JoinSet::new();
    let receivers =
        services::receivers(other.address(), services::mail_server(&mut attackers).await);
    let tocsin =
        TocsinBuilder::new(&alertmanager_yml(&good, &other, (services::ROUTES, &receivers)))
            .flag("--notify.allow-exec")
            .environment("MALLOC_ARENA_MAX", "1")
            .launched_by(&["sh", "-c", r#"ulimit -v 1048576; exec "$@""#, "sh"])
            .flag("--alerts.max-bytes=50000000")
            .start()
            .await;
    let (port, id) = (tocsin.port(), tocsin.id());
    for attack in Attack::ALL {
        attackers.spawn(attack.run(tocsin.address()));
    }
    let (stats, thirds) =
        tokio::join!(push_steadily(port, &good, length, MAX_LATENCY), watch_memory(id, length));
    eventually("requests of every kind of integration", || async {
        let body = tocsin.get("/metrics").await?;
        let requests = body
            .lines()
            .filter(|line| line.starts_with("alertmanager_notification_requests_total{"));
        requests.map(|line| !line.ends_with(" 0")).min()?.then_some(())
    })
    .await;
    attackers.shutdown().await;
    eprintln!("{length:?} of everything: {stats:?}; {thirds:?} MB");
    assert_eq!((stats.failed_pushes, stats.missing), (0, 0), "{stats:?}");
    assert!(stats.notification < MAX_LATENCY, "{stats:?}");
    assert!(thirds[2] < thirds[0] + 200, "memory grows: {thirds:?} MB");
    eventually("tocsin is still ready", || async {
        tocsin.get("/-/ready").await.filter(|body| body == "OK")
    })
    .await;
}

/// Prints a Markdown table that compares tocsin and Alertmanager under each attack:
/// `cargo test --test it attacks::long_side_by_side -- --ignored --nocapture`
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn long_side_by_side() {
    let baseline = [None].into_iter();
    let version = &Release::Newest.package().version;
    println!("| attack | tocsin | Alertmanager {version} |\n|---|---|---|");
    for attack in baseline.chain(Attack::ALL.map(Some)) {
        let mut row = Vec::new();
        let (good, other) = (Sink::start().await, Sink::start().await);
        let yaml = alertmanager_yml(&good, &other, ("", ""));
        let tocsin = TocsinBuilder::new(&yaml).start().await;
        row.push(measure(attack, tocsin.port(), tocsin.id(), &good).await);
        drop(tocsin);
        let alertmanager = Alertmanager::start(Release::Newest, &yaml).await;
        row.push(measure(attack, alertmanager.port(), alertmanager.id(), &good).await);
        println!("| {} | {} |", attack.map_or("none", Attack::name), row.join(" | "));
    }
}

async fn measure(attack: Option<Attack>, port: u16, id: u32, good: &Sink) -> String {
    let attacker = attack.map(|attack| tokio::spawn(attack.run(format!("127.0.0.1:{port}"))));
    let stats = push_steadily(port, good, Duration::from_secs(10), Duration::from_secs(10)).await;
    let memory = memory(id);
    if let Some(attacker) = attacker {
        attacker.abort();
        // Waiting for the task also drops its clients.
        drop(attacker.await);
    }
    let Some((_, peak)) = memory else { return "**the process exited**".to_owned() };
    let failures = [
        (stats.failed_pushes, "failed pushes"),
        (stats.missing, "notifications missing"),
        (stats.unhealthy, "failed health checks"),
    ];
    let failures = failures.iter().filter(|(count, _)| *count > 0);
    let failures: String = failures.map(|(count, what)| format!("; **{count} {what}**")).collect();
    let (push, notification) = (stats.push.as_secs_f64(), stats.notification.as_secs_f64());
    format!("{push:.2}s, {notification:.2}s, {peak} MB{failures}")
}
