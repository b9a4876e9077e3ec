//! What the rows, `explain` and `ack` say about the Alertmanagers' receivers.

use serde_json::{Value, json};

use super::{Receivers, fire};
use crate::harness::{Api, Tocsin, TocsinBuilder, cluster_flags, eventually};

/// Lines such as `overdue broken`.
fn lines(notifications: &Value) -> Vec<String> {
    let line = |one: &Value| format!("{} {}", one["state"], one["receiver"]).replace('"', "");
    notifications.as_array().into_iter().flatten().map(line).collect()
}

async fn wait_for_row(tocsin: &Api, name: &str, wanted: &[&str]) -> Value {
    eventually(&format!("{wanted:?} for {name}"), || async {
        let groups = tocsin.json(&format!("/api/v1/groups?filter=alertname={name}")).await;
        (lines(&groups["groups"][0]["notifications"]) == wanted).then_some(groups)
    })
    .await
}

/// Returns the Alertmanager, which is another tocsin, and its sidecar.
async fn start(receivers: &Receivers) -> (Tocsin, Tocsin) {
    let alertmanager = TocsinBuilder::new(&receivers.alertmanager_yml());
    let flags = cluster_flags(&[]).into_iter();
    let alertmanager = flags.fold(alertmanager, TocsinBuilder::flag).start().await;
    let sidecar = receivers.backup(&[alertmanager.address()]).start().await;
    (alertmanager, sidecar)
}

#[tokio::test]
async fn a_sidecar_shows_whom_the_alertmanager_has_and_has_not_notified() {
    let receivers = Receivers::start().await;
    let (_alertmanager, tocsin) = start(&receivers).await;
    fire(&tocsin, &["Delivered"]).await;
    let groups = wait_for_row(&tocsin, "Delivered", &["notified works"]).await;
    assert_eq!(groups["undelivered"], Value::Null);

    fire(&tocsin, &["Broken"]).await;
    wait_for_row(&tocsin, "Broken", &["overdue broken", "notified oncall"]).await;
    let groups = wait_for_row(&tocsin, "Delivered", &["notified works"]).await;
    assert_eq!(lines(&groups["undelivered"]), ["overdue broken", "notified oncall"]);
    assert_eq!(groups["undelivered"][0]["integration"], "webhook");
    assert_eq!(groups["undelivered"][0]["index"], 0);
    assert_eq!(groups["groups"][0]["covered"], true);

    let explain = async |receiver: &str| {
        tocsin
            .json(&format!("/api/v1/explain?filter=alertname=Delivered&receiver={receiver}"))
            .await
    };
    let notified = explain("works").await;
    let text = notified["verdict"]["text"].as_str().expect("a verdict");
    assert!(text.contains("Alertmanager notified works") && !text.contains("not to"), "{text}");
    let route = json!([{ "path": ["root route"], "receiver": "works" }]);
    assert_eq!(notified["alertmanagerRoutes"], route);
    let other = explain("dead").await;
    let text = other["verdict"]["text"].as_str().expect("a verdict");
    assert!(text.starts_with("Alertmanager routes the alert to works, not to dead."), "{text}");

    tocsin.wait_for_log(&["had not notified broken", "so tocsin paged oncall."]).await;
    let report = tocsin.printed(&["report"]).await;
    let row = |name: &str| report.lines().find(|line| line.starts_with(name)).expect(name);
    assert!(row("Broken").ends_with("Backup paged"), "{report}");
    assert!(row("  Broken{").contains("}: Alertmanager had not"), "{report}");
    assert!(row("Delivered").ends_with(" Paged"), "{report}");

    // The backup may yet page for an alert that it leaves to the Alertmanager.
    let covered = tocsin.json("/api/v1/acknowledgements?filter=alertname=Delivered").await;
    assert_eq!(covered["notifies"], "fallback");
    assert_eq!(covered["toAcknowledge"]["alerts"], 1);
    let printed = tocsin.printed(&["ack", "alertname=~\".+\""]).await;
    assert!(printed.contains("Broken") && printed.contains("Delivered"), "{printed}");
    assert!(printed.contains("This stops only the backup, and any local routes."), "{printed}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_row_names_the_integrations_of_a_receiver_that_is_only_partly_notified() {
    let receivers = Receivers::start().await;
    let (_alertmanager, tocsin) = start(&receivers).await;
    fire(&tocsin, &["HalfBroken"]).await;
    let wanted = ["overdue half", "notified half", "notified oncall"];
    let groups = wait_for_row(&tocsin, "HalfBroken", &wanted).await;
    let lines = &groups["groups"][0]["notifications"];
    assert_eq!([&lines[0]["integration"], &lines[1]["integration"]], ["slack", "webhook"]);
}
