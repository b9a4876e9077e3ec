//! Everything that may come from outside at its worst, beside alerts that have to arrive.

mod attack;
mod services;

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Method;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::harness::{Alertmanager, Api, Sink, TocsinBuilder, eventually, full};
use attack::Attack;
pub(crate) use attack::bomb;

/// Within what somebody is notified at the latest, on a machine that is busy with the attackers and with other tests.
const LATEST: Duration = Duration::from_secs(60);

/// The alerts of the team `good` go to `good`, all others through many integrations to `other`, or by `more` routes to
/// more receivers.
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

/// What well-behaved senders saw.
#[derive(Debug, Default)]
struct Seen {
    /// The longest that a push waited for its answer.
    push: Duration,
    /// Pushes without a good answer in time, and what the last of them saw.
    unanswered: usize,
    failure: String,
    /// The longest from a push to the notification.
    notification: Duration,
    /// How many notifications did not come.
    missing: usize,
    /// Health was not answered within a second.
    unhealthy: usize,
}

/// Pushes an alert each tenth of a second, and looks at what becomes of it.
async fn behave(port: u16, good: &Sink, length: Duration, patience: Duration) -> Seen {
    const TICK: Duration = Duration::from_millis(100);
    let known = good.received().len();
    let began = Instant::now();
    let mut pushes = JoinSet::new();
    let mut seen = Seen::default();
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
            let answer = tokio::time::timeout(patience, api.push(&alert)).await;
            let took = sent.elapsed();
            let health =
                api.request(Method::GET, "/-/healthy").timeout(Duration::from_secs(1)).send().await;
            (n, sent, took, answer, health.is_ok_and(|answer| answer.status() == 200))
        });
    }
    let mut sent = BTreeMap::new();
    while let Some(pushed) = pushes.join_next().await {
        let (n, at, took, answer, is_healthy) = pushed.expect("a push");
        seen.unhealthy += usize::from(!is_healthy);
        if answer == Ok(Ok(200)) {
            seen.push = seen.push.max(took);
            sent.insert(n, at);
        } else {
            seen.unanswered += 1;
            seen.failure = format!("{answer:?}");
        }
    }
    let deadline = Instant::now() + patience;
    loop {
        for request in good.received().iter().skip(known) {
            for alert in request.body["alerts"].as_array().into_iter().flatten() {
                if let Some(at) = sent.remove(alert["labels"]["n"].as_str().unwrap_or_default()) {
                    seen.notification = seen.notification.max(request.at.duration_since(at));
                }
            }
        }
        if sent.is_empty() || Instant::now() > deadline {
            break;
        }
        tokio::time::sleep(TICK).await;
    }
    seen.missing = sent.len();
    seen
}

/// The memory of a process in MB: now, and the most that it had.
fn memory(id: u32) -> Option<(usize, usize)> {
    let status = std::fs::read_to_string(format!("/proc/{id}/status")).ok()?;
    let value = |name: &str| {
        let line = status.lines().find(|line| line.starts_with(name))?;
        Some(line.split_whitespace().nth(1)?.parse::<usize>().ok()? / 1024)
    };
    Some((value("VmRSS:")?, value("VmHWM:")?))
}

/// The median of each third of the time: large bodies come and go.
async fn watch_memory(id: u32, length: Duration) -> [usize; 3] {
    let mut thirds = [[0; 100]; 3];
    for sample in thirds.iter_mut().flatten() {
        tokio::time::sleep(length / 300).await;
        *sample = memory(id).expect("it runs").0;
    }
    thirds.map(|mut samples| *samples.select_nth_unstable(50).1)
}

/// Ten seconds; a minute in a full run; `TOCSIN_ATTACK_SECONDS=1800` for as long as one likes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_at_once_hold_up_nobody() {
    let asked =
        std::env::var("TOCSIN_ATTACK_SECONDS").ok().and_then(|seconds| seconds.parse().ok());
    let length = Duration::from_secs(asked.unwrap_or_else(|| if full() { 60 } else { 10 }));
    let (good, other) = (Sink::start().await, Sink::forgetful().await);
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
    let (seen, thirds) =
        tokio::join!(behave(port, &good, length, LATEST), watch_memory(id, length));
    eventually("requests of every kind of integration", || async {
        let page = tocsin.get("/metrics").await?;
        let requests = page
            .lines()
            .filter(|line| line.starts_with("alertmanager_notification_requests_total{"));
        requests.map(|line| !line.ends_with(" 0")).min()?.then_some(())
    })
    .await;
    attackers.shutdown().await;
    eprintln!("{length:?} of everything: {seen:?}; {thirds:?} MB");
    assert_eq!((seen.unanswered, seen.missing), (0, 0), "{seen:?}");
    assert!(seen.notification < LATEST, "{seen:?}");
    assert!(thirds[2] < thirds[0] + 200, "memory grows: {thirds:?} MB");
    eventually("all is as before", || async {
        tocsin.get("/-/ready").await.filter(|page| page == "OK")
    })
    .await;
}

/// Prints the table of `docs/attacks.md`:
/// `cargo test --test it attacks::long_side_by_side -- --ignored --nocapture`
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn long_side_by_side() {
    let nobody = [None].into_iter();
    println!("| attack | tocsin | Alertmanager 0.33 |\n|---|---|---|");
    for attack in nobody.chain(Attack::ALL.map(Some)) {
        let mut row = Vec::new();
        let (good, other) = (Sink::start().await, Sink::start().await);
        let yaml = alertmanager_yml(&good, &other, ("", ""));
        let tocsin = TocsinBuilder::new(&yaml).start().await;
        row.push(measure(attack, tocsin.port(), tocsin.id(), &good).await);
        drop(tocsin);
        let alertmanager = Alertmanager::start("0.33", &yaml).await;
        row.push(measure(attack, alertmanager.port(), alertmanager.id(), &good).await);
        println!("| {} | {} |", attack.map_or("none", Attack::name), row.join(" | "));
    }
}

async fn measure(attack: Option<Attack>, port: u16, id: u32, good: &Sink) -> String {
    let attacker = attack.map(|attack| tokio::spawn(attack.run(format!("127.0.0.1:{port}"))));
    let seen = behave(port, good, Duration::from_secs(10), Duration::from_secs(10)).await;
    let memory = memory(id);
    if let Some(attacker) = attacker {
        attacker.abort();
        // Its hands end with it.
        drop(attacker.await);
    }
    let Some((_, most)) = memory else { return "**the process has ended**".to_owned() };
    let failures = [
        (seen.unanswered, "pushes without an answer"),
        (seen.missing, "notifications missing"),
        (seen.unhealthy, "checks of health failed"),
    ];
    let failures = failures.iter().filter(|(count, _)| *count > 0);
    let failures: String = failures.map(|(count, what)| format!("; **{count} {what}**")).collect();
    let (push, notification) = (seen.push.as_secs_f64(), seen.notification.as_secs_f64());
    format!("{push:.2} s, {notification:.2} s, {most} MB{failures}")
}
