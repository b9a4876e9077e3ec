//! The last word that a receiver or an Alertmanager hears is what the rule engines say, and nothing that is only
//! remembered is sent as new. One file for each way in which this can go wrong.
//!
//! Alerts carry a short `endsAt` and groups a short interval. That nothing is notified is shown by a clock which the
//! tocsin itself keeps: an alert whose group waits for [`A_WHILE`], during which all others come to their turn.

mod chains;
mod configuration;
mod full_store;
mod lost_answers;
mod outages;
mod read_only;
mod refusals;
mod reloads;
mod restarts;
mod retry_after;
mod server;
mod sidecars;
mod storms;
mod with_prometheus;

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Api, Tocsin, TocsinBuilder, eventually};
use server::{Reply, Server};

/// Longer than the interval of every group.
const A_WHILE: Duration = Duration::from_secs(2);

/// A time so many seconds from now, as alerts carry it.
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

/// One that fires, and is over in so many seconds unless it is repeated.
fn fires(job: &str, name: &str, seconds: f64) -> Value {
    alert(job, name, &from_now(seconds))
}

/// One that has just been resolved.
fn resolved(job: &str, name: &str) -> Value {
    alert(job, name, &from_now(-0.1))
}

/// A route for all to the path `/team`, without a wait, and the one that the clock needs.
fn alertmanager_yml(hook: &Server) -> String {
    routes_yml(hook, "")
}

/// The same with more routes, each a line of YAML such as `- {receiver: other}`, to the paths `/team` and `/other`.
fn routes_yml(hook: &Server, routes: &str) -> String {
    let receiver = |name: &str| {
        format!(
            "  - {{name: {name}, webhook_configs: [{{url: 'http://{}/{name}'}}]}}\n",
            hook.address()
        )
    };
    let routes: String = routes.lines().map(|route| format!("    {}\n", route.trim())).collect();
    format!(
        "route:\n  receiver: team\n  group_by: [job]\n  group_wait: 0s\n  group_interval: 1s\n  repeat_interval: 1h\n  routes:\n    \
         - {{matchers: [job=clock], receiver: clock, group_by: [alertname], group_wait: {A_WHILE:?}}}\n{routes}\
         receivers:\n{}{}{}",
        receiver("team"),
        receiver("other"),
        receiver("clock")
    )
}

/// A tocsin that notifies, alone.
fn notifying(alertmanager_yml: &str) -> TocsinBuilder {
    TocsinBuilder::new(alertmanager_yml).flag("--no-config.auto-reload")
}

async fn push(tocsin: &Api, alerts: &[Value]) {
    assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
}

/// After a gap in its time a tocsin refuses for a second what may have waited in its sockets.
async fn listens_again(tocsin: &Api) {
    let alerts = json!([{ "labels": { "alertname": "Awake", "job": "clock" } }]);
    eventually("pushes are taken", || async {
        (tocsin.push(&alerts).await == Ok(200)).then_some(())
    })
    .await;
}

/// Returns when the tocsin has let [`A_WHILE`] pass: whatever its other groups had to say is said.
async fn a_while(tocsin: &Api, hook: &Server) {
    let name = format!("Tick{}", fastrand::u64(..));
    push(tocsin, &[json!({ "labels": { "alertname": name, "job": "clock" } })]).await;
    eventually("the clock strikes", || async {
        hook.messages("/clock").contains(&format!("{name} firing")).then_some(())
    })
    .await;
}

/// Waits until the receiver at `/team` has heard exactly so many messages, and gives them.
async fn heard(hook: &Server, count: usize) -> Vec<String> {
    eventually(&format!("{count} messages"), || async {
        let messages = hook.messages("/team");
        (messages.len() >= count).then_some(messages)
    })
    .await
}

/// What the team hears last is this, and stays so.
async fn assert_last_word(tocsin: &Api, hook: &Server, word: &str) {
    a_while(tocsin, hook).await;
    eventually(&format!("{word:?} is the last word of {:?}", hook.messages("/team")), || async {
        (hook.messages("/team").pop()? == word).then_some(())
    })
    .await;
}

/// Waits until every change has its outcome, and that is on disk: what is journaled goes there in order.
async fn all_recorded(tocsin: &Tocsin, repeated: &[Value]) {
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    push(tocsin, repeated).await;
}

/// What an Alertmanager was sent, alert by alert, in order.
fn sent(alertmanager: &Server) -> Vec<String> {
    let requests = alertmanager.messages("/api/v2/alerts");
    requests.iter().flat_map(|request| request.split(", ")).map(str::to_owned).collect()
}
