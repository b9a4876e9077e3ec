//! What `tocsin explain` prints about the time around a firing.

use serde_json::json;

use super::firing;
use crate::harness::{Reply, Sink, TocsinBuilder, ago, eventually};

#[tokio::test]
async fn earlier_firings_and_other_matches_are_listed() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&super::alertmanager_yml(&sink)).start().await;
    let mut first = firing("Disk");
    first[0]["startsAt"] = json!(ago(60));
    tocsin.push(&first).await.expect("a response");
    sink.wait_for_body(|body| body["status"] == "firing").await;
    first[0]["endsAt"] = json!(ago(0));
    tocsin.push(&first).await.expect("a response");
    sink.wait_for_body(|body| body["status"] == "resolved").await;
    tocsin.push(&firing("Disk")).await.expect("a response");
    tocsin.push(&firing("Nobody")).await.expect("a response");
    let expected = [
        ("Disk", "about      Disk on db1"),
        ("Disk", "  NOTIFIED: team at "),
        ("instance=db1", "firing    NOTIFIED      Disk{}"),
    ];
    for (alert, text) in expected {
        eventually(text, || async {
            tocsin.printed(&["explain", alert]).await.contains(text).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn a_past_outage_of_the_alertmanager_is_in_the_timeline() {
    let alertmanager = Sink::start().await;
    alertmanager.set_reply(Reply::Status(503));
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    tocsin.push(&firing("Disk")).await.expect("a response");
    let wait_for = async |text: &str| {
        eventually(text, || async {
            tocsin.printed(&["explain", "Disk"]).await.contains(text).then_some(())
        })
        .await;
    };
    wait_for("Cannot forward to").await;
    // Shorter outages are not shown.
    tokio::time::sleep(std::time::Duration::from_millis(2100)).await;
    alertmanager.set_reply(Reply::Ok);
    wait_for(" resumed").await;
    wait_for("503").await;
}

#[tokio::test]
async fn an_alert_is_firing_as_soon_as_its_silence_has_ended() {
    let yaml = "route: {receiver: team, group_wait: 1h}\nreceivers: [{name: team}]";
    let tocsin = TocsinBuilder::new(yaml).start().await;
    tocsin.push(&firing("Disk")).await.expect("a response");
    super::post_silence(&tocsin, "Disk", 3, json!({ "createdBy": "ana", "comment": "brief" }))
        .await;
    super::explain(&tocsin, "Disk").await;
    tokio::time::sleep(std::time::Duration::from_millis(3100)).await;
    assert_eq!(super::explain(&tocsin, "Disk").await["alert"]["state"], "firing");
}
