//! Forwarding and silences against Alertmanagers that fail or return.

mod agreement;
mod changes;
mod entries;
mod handover;
mod origins;
mod polling;
mod restarts;

use serde_json::{Value, json};

use crate::harness::{Api, Sink, TocsinBuilder, ago, eventually};

fn alertmanager_yml(hook: &Sink) -> String {
    format!(
        "route: {{receiver: team, group_by: [job], group_wait: 0s, group_interval: 1s, repeat_interval: 1h}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: 'http://{}/team'}}]}}]\n",
        hook.address()
    )
}

/// A tocsin that falls back after a second. Its requests to the Alertmanagers time out after
/// `timeout`.
fn backup(alertmanagers: &[String], timeout: &str, hook: &Sink) -> TocsinBuilder {
    let entry = json!({ "timeout": timeout, "static_configs": [{ "targets": alertmanagers }] });
    TocsinBuilder::new(&format!("alerting:\n  alertmanagers:\n    - {entry}\n"))
        .file("alertmanager.yml", alertmanager_yml(hook))
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.local=fallback")
        .flag("--delivery.fallback-after=1s")
}

/// Pushes an alert of the job `shop` that ends in `ends_in` seconds.
async fn push(to: &Api, name: &str, ends_in: i64) {
    let labels = json!({ "alertname": name, "job": "shop" });
    let alerts =
        json!([{ "labels": labels, "startsAt": "2026-01-01T00:00:00Z", "endsAt": ago(-ends_in) }]);
    assert_eq!(to.push(&alerts).await, Ok(200));
}

/// A silence for the job `shop` that ends in `ends_in` seconds.
fn silence(ends_in: i64) -> Value {
    json!({
        "startsAt": ago(0), "endsAt": ago(-ends_in), "createdBy": "test", "comment": "maintenance",
        "matchers": [{ "name": "job", "value": "shop", "isRegex": false, "isEqual": true }],
    })
}

async fn active_silences(at: &Api) -> Vec<Value> {
    let listed = at.json("/api/v2/silences").await;
    listed
        .as_array()
        .into_iter()
        .flatten()
        .filter(|silence| silence["status"]["state"] == "active")
        .cloned()
        .collect()
}

/// Waits until all of `apis` have the same active silence and no other. Returns it as the first one
/// shows it.
async fn only_silence(apis: &[&Api]) -> Value {
    eventually("one active silence everywhere", || async {
        let mut all = Vec::new();
        for api in apis {
            let [silence] = <[Value; 1]>::try_from(active_silences(api).await).ok()?;
            all.push(silence);
        }
        all.iter().all(|silence| silence["id"] == all[0]["id"]).then(|| all[0].clone())
    })
    .await
}
