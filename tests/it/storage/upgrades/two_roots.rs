//! The data of a release that had one root starts with both.

use serde_json::{Value, json};

use super::{FIRING, Fixture, let_groups_flush, notifications, resend, text};
use crate::harness::{Reply, Sink, Tocsin, ago, eventually};

/// Starts with the fixture's routes under the flag `old`, and others under `new`. Alertmanager is down.
async fn start(
    fixture: Fixture,
    [old, new]: [&str; 2],
    [receiver, added, alertmanager]: [&Sink; 3],
) -> Tocsin {
    alertmanager.set_reply(Reply::Status(503));
    let routes = format!(
        "route: {{receiver: added, group_by: [alertname], group_wait: 1s, group_interval: 1s}}
receivers: [{{name: added, webhook_configs: [{{url: 'http://{}/'}}]}}]",
        added.address()
    );
    let mut tocsin = fixture.tocsin(alertmanager, receiver);
    tocsin.set_file("added.yml", &routes);
    tocsin.set_flags(&[
        &format!("--{old}=alertmanager.yml"),
        &format!("--{new}=added.yml"),
        "--delivery.fallback-after=1s",
        "--data.retention=36500d",
    ]);
    tocsin.start().await;
    tocsin
}

#[tokio::test]
async fn nothing_repeats_and_an_open_incident_closes_under_its_key() {
    let (backup, local) = ("config.file", "delivery.local-routes");
    for (scenario, flags, firing, incident, pending) in [
        ("fallback", [backup, local], &["Forwarded", "Incident"][..], "Incident", &[][..]),
        (
            "always",
            [local, backup],
            &FIRING,
            "Notified",
            &["team firing Unnotified", "team resolved Resolving"],
        ),
    ] {
        for ending in ["clean", "killed"] {
            let fixture = Fixture { release: "95c8a392", scenario, ending };
            let [receiver, added, alertmanager] =
                [Sink::start().await, Sink::start().await, Sink::start().await];
            let tocsin = start(fixture, flags, [&receiver, &added, &alertmanager]).await;
            resend(&tocsin, firing).await;
            let_groups_flush(&tocsin, &receiver).await;
            let is_incident = |body: &Value| body["groupLabels"]["alertname"] == incident;
            added.wait_for_body(is_incident).await;
            let sent =
                || async { Some(notifications(&receiver)).filter(|it| it.len() >= pending.len()) };
            assert_eq!(eventually("the pending notifications", sent).await, pending);

            let resolve = json!([{ "labels": { "alertname": incident }, "endsAt": ago(0) }]);
            assert_eq!(tocsin.push(&resolve).await, Ok(200));
            let keys = std::fs::read(tocsin.directory().join("group-keys.json")).expect("the keys");
            let keys: Value = serde_json::from_slice(&keys).expect("JSON");
            let closes = |body: &Value| is_incident(body) && body["status"] == "resolved";
            receiver
                .wait_for_body(|it| closes(it) && it["groupKey"] == text(&keys[incident]))
                .await;
            added.wait_for_body(closes).await;
        }
    }
}
