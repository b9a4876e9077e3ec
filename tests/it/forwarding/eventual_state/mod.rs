//! Every receiver and Alertmanager ends up with the state that the rule engines report, and a
//! restored alert is never sent as new. Each file covers one kind of failure.
//!
//! Alerts have a short `endsAt` and groups a short interval. To show that nothing is notified,
//! tests use tocsin's own timers: a clock alert waits for [`FLUSH_WAIT`], during which every other
//! group flushes.

mod chains;
mod full_store;
mod lost_responses;
mod outages;
mod ownership;
mod read_only;
mod rejections;
mod reloads;
mod restarts;
mod retry_after;
mod sidecars;
mod storms;
mod timeout_grace;
mod truncated_config;
mod with_prometheus;

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Api, Sink, Tocsin, TocsinBuilder, eventually};

/// Longer than the interval of every group.
const FLUSH_WAIT: Duration = Duration::from_secs(2);

/// An Alertmanager that reports this start gets the events' earlier resolves without a wait.
const LONG_AGO: f64 = -3600.0;

/// The time `seconds` from now, in RFC 3339.
fn from_now(seconds: f64) -> String {
    let then = jiff::Timestamp::now() + jiff::SignedDuration::from_secs_f64(seconds);
    then.strftime("%Y-%m-%dT%H:%M:%S%.3fZ").to_string()
}

/// An alert of the group `job`, as a rule engine sends it.
fn alert(job: &str, name: &str, ends_at: &str) -> Value {
    json!({
        "labels": { "alertname": name, "job": job },
        "annotations": { "summary": format!("{name} of {job}") },
        "startsAt": "2026-01-01T00:00:00.000Z",
        "endsAt": ends_at,
    })
}

/// A firing alert that expires in `seconds` unless it is resent.
fn fires(job: &str, name: &str, seconds: f64) -> Value {
    alert(job, name, &from_now(seconds))
}

/// An alert that has just resolved.
fn resolved(job: &str, name: &str) -> Value {
    alert(job, name, &from_now(-0.1))
}

/// Routes everything to the path `/team` without a wait, except the clock alert.
fn alertmanager_yml(hook: &Sink) -> String {
    routes_yml(hook, "")
}

/// Like [`alertmanager_yml`] with more routes, one per line, such as `- {receiver: other}`. The
/// receivers `team` and `other` use the paths `/team` and `/other`.
fn routes_yml(hook: &Sink, routes: &str) -> String {
    let receiver = |name: &str| {
        format!(
            "  - {{name: {name}, webhook_configs: [{{url: 'http://{}/{name}'}}]}}\n",
            hook.address()
        )
    };
    let routes: String = routes.lines().map(|route| format!("    {}\n", route.trim())).collect();
    format!(
        "route:\n  receiver: team\n  group_by: [job]\n  group_wait: 0s\n  group_interval: 1s\n  repeat_interval: 1h\n  routes:\n    \
         - {{matchers: [job=clock], receiver: clock, group_by: [alertname], group_wait: {FLUSH_WAIT:?}}}\n{routes}\
         receivers:\n{}{}{}",
        receiver("team"),
        receiver("other"),
        receiver("clock")
    )
}

async fn mock_alertmanager() -> Sink {
    mock_alertmanager_at("127.0.0.1:0", LONG_AGO).await
}

/// An Alertmanager that reports its start as `start` seconds from now.
async fn mock_alertmanager_at(address: &str, start: f64) -> Sink {
    Sink::start_with_uptime(address.parse().expect("an address"), from_now(start)).await
}

/// A standalone tocsin.
fn notifying(alertmanager_yml: &str) -> TocsinBuilder {
    TocsinBuilder::new(alertmanager_yml).flag("--no-config.auto-reload")
}

async fn push(tocsin: &Api, alerts: &[Value]) {
    assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
}

/// For 1s after a suspension, tocsin rejects pushes, because they may have waited in its sockets.
async fn wait_until_accepting(tocsin: &Api) {
    let mut alerts = json!([fires("clock", "Awake", 3600.0)]);
    alerts[0]["generatorURL"] = "http://clock/graph?g0.expr=1".into();
    eventually("pushes are accepted", || async {
        (tocsin.push(&alerts).await == Ok(200)).then_some(())
    })
    .await;
}

/// Waits until [`FLUSH_WAIT`] has passed on tocsin's timers, so that every other group has flushed.
async fn let_groups_flush(tocsin: &Api, hook: &Sink) {
    let name = format!("Tick{}", fastrand::u64(..));
    push(tocsin, &[json!({ "labels": { "alertname": name, "job": "clock" } })]).await;
    eventually("the clock alert is notified", || async {
        hook.messages("/clock").contains(&format!("{name} firing")).then_some(())
    })
    .await;
}

/// Waits until the receiver at `/team` has at least `count` notifications, and returns them.
async fn wait_for_notifications(hook: &Sink, count: usize) -> Vec<String> {
    eventually(&format!("{count} notifications"), || async {
        let messages = hook.messages("/team");
        (messages.len() >= count).then_some(messages)
    })
    .await
}

/// Lets all groups flush, then waits until the last notification at `/team` is `expected`.
async fn assert_last_notification(tocsin: &Api, hook: &Sink, expected: &str) {
    let_groups_flush(tocsin, hook).await;
    eventually(&format!("{expected:?} follows {:?}", hook.messages("/team")), || async {
        (hook.messages("/team").pop()? == expected).then_some(())
    })
    .await;
}

/// Waits until every change has an outcome on disk. The journal is written in order, so one more
/// accepted push proves that.
async fn sync_outcomes(tocsin: &Tocsin, repeated: &[Value]) {
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    push(tocsin, repeated).await;
}

/// The alerts that an Alertmanager accepted, in order.
fn sent(alertmanager: &Sink) -> Vec<String> {
    let requests = alertmanager.messages("/api/v2/alerts");
    requests.iter().flat_map(|request| request.split(", ")).map(str::to_owned).collect()
}
