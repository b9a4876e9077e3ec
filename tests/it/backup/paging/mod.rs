//! The backup, checked by what a pager shows: incidents by group key.
//!
//! The full list of scenarios runs in virtual time in the engine's tests. Silence handover between
//! clusters is in `upstream`.

mod flags;
mod interruptions;
mod long_partition;
mod long_soak;
mod message;
mod outages;
mod pager;
mod proxies;
mod recipe;
mod setup;
mod silences;
mod stranding;
mod visibility;

use reqwest::Method;
use serde_json::{Value, json};

use crate::harness::{Api, Tocsin, TocsinBuilder, ago, eventually};
use pager::Pager;

/// The group key of the test alerts at an Alertmanager, or at a tocsin that is not a backup.
const REGULAR: &str = r#"{}:{job="shop"}"#;
/// Their group key at the backup called `a`.
const BACKUP: &str = r#"{}:{job="shop", tocsin="fallback:a"}"#;

/// A `--delivery.fallback-after` that a healthy Alertmanager does not exceed, even on a busy
/// machine.
const AFTER: &str = "5s";
/// A validity, in seconds, that outlasts every test.
const HOUR: i64 = 3600;

/// Routes everything to the pager, grouped by `job`.
fn alertmanager_yml(pager: &Pager) -> String {
    format!(
        "route: {{receiver: team, group_by: [job], group_wait: 0s, group_interval: 1s, repeat_interval: 1h}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: '{}'}}]}}]\n",
        pager.url()
    )
}

/// A sidecar with a backup, under the default name.
fn unnamed_sidecar(alertmanager: &str, alertmanager_yml: &str, after: &str) -> TocsinBuilder {
    TocsinBuilder::forwarding_to(&[alertmanager.to_owned()])
        .file("alertmanager.yml", alertmanager_yml)
        .flag("--config.file=alertmanager.yml")
        .flag(format!("--delivery.fallback-after={after}"))
        .flag("--log.level=debug")
}

/// A sidecar that notifies under [`FALLBACK`].
fn sidecar(alertmanager: &str, alertmanager_yml: &str, after: &str) -> TocsinBuilder {
    unnamed_sidecar(alertmanager, alertmanager_yml, after).flag("--delivery.fallback-name=a")
}

/// Pushes alerts of the job `shop` that end in `ends_in` seconds.
async fn push(to: &Api, names: &[&str], ends_in: i64) {
    assert_eq!(to.push(&alerts(names, ends_in)).await, Ok(200));
}

async fn fire(to: &Api, names: &[&str]) {
    push(to, names, HOUR).await;
}

async fn resolve(to: &Api, names: &[&str]) {
    push(to, names, 0).await;
}

fn alerts(names: &[&str], ends_in: i64) -> Value {
    let alert = |name: &&str| {
        let labels = json!({ "alertname": name, "job": "shop" });
        json!({ "labels": labels, "startsAt": "2026-01-01T00:00:00Z", "endsAt": ago(-ends_in) })
    };
    names.iter().map(alert).collect()
}

/// Silences the alert `name` for an hour.
async fn silence(at: &Api, name: &str) {
    let silence = json!({
        "startsAt": ago(0), "endsAt": ago(-HOUR), "createdBy": "test", "comment": "maintenance",
        "matchers": [{ "name": "alertname", "value": name, "isRegex": false, "isEqual": true }],
    });
    post_silence(at, &silence).await;
}

async fn post_silence(at: &Api, silence: &Value) {
    let response = at.request(Method::POST, "/api/v2/silences").json(silence).send().await;
    assert_eq!(response.expect("a response").status(), 200);
}

/// Waits for three more flushes of a sidecar's group, so that an unwanted notification has arrived.
/// It reads the debug log, because an idle backup would not notify a marker alert.
async fn let_groups_flush(sidecar: &Tocsin) {
    let flushes = || sidecar.log().matches("msg=flushing").count();
    let wanted = flushes() + 3;
    eventually("three flushes", || async { (flushes() >= wanted).then_some(()) }).await;
}
