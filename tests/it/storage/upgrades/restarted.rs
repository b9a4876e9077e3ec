//! Data written just after an Alertmanager's restart: a held resolve, and two lost events.

use serde_json::json;
use tocsin::engine::Loss;

use super::virtual_time::{Running, recovered};
use super::{ALERTMANAGER, Fixture};
use crate::harness::{Sink, ago, eventually, in_own_network};

/// The start time that the fixture's Alertmanager reported last.
const STARTED_AT: &str = "2100-01-01T00:00:00.000Z";

#[test]
fn lost_events_are_remembered() {
    for fixture in Fixture::all("restarted") {
        let running = Running::start(recovered(fixture));
        let lost = running.engine.ledger().lost_events().iter();
        assert_eq!(
            Vec::from_iter(lost.map(|(name, event)| (name.as_str(), event.loss))),
            [("Ended", Loss::ArrivedEnded), ("Rejected", Loss::Rejected)]
        );
    }
}

fn has_resolve(alertmanager: &Sink, name: &str) -> bool {
    alertmanager.messages("/api/v2/alerts").concat().contains(&format!("{name} resolved"))
}

async fn wait_for_resolve(alertmanager: &Sink, name: &str) {
    let has_arrived = || async { has_resolve(alertmanager, name).then_some(()) };
    eventually(&format!("the resolve of {name}"), has_arrived).await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_held_resolve_keeps_waiting_and_is_not_lost() {
    in_own_network(module_path!(), "a_held_resolve_keeps_waiting_and_is_not_lost", async {
        for fixture in Fixture::all("restarted") {
            let address = ALERTMANAGER.parse().expect("an address");
            let restarted = Sink::start_with_uptime(address, STARTED_AT.to_owned()).await;
            let receiver = Sink::start().await;
            // In the first day of a fixture, the lost firing would be delivered late.
            let builder = fixture.builder(restarted.address().to_string(), &receiver);
            let mut tocsin = builder.flag("--alertmanager.late-max-age=0s").build();
            tocsin.start().await;
            restarted.wait_for_body(|body| body.to_string().contains("Firing")).await;

            // A rule engine's resolve does not wait. Without the hold, the older one would be sent first.
            let fresh = json!([{
                "labels": { "alertname": "Fresh" },
                "endsAt": ago(1),
                "generatorURL": "http://prometheus:9090/graph?g0.expr=up",
            }]);
            assert_eq!(tocsin.push(&fresh).await, Ok(200));
            wait_for_resolve(&restarted, "Fresh").await;
            assert!(!has_resolve(&restarted, "Held"));

            // This one has run for long enough.
            tocsin.kill().await;
            drop(restarted);
            let settled = Sink::start_at(address).await;
            tocsin.start().await;
            wait_for_resolve(&settled, "Held").await;
            assert_eq!(tocsin.stop().await, Some(0));
        }
    })
    .await;
}
