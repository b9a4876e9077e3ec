//! What `explain` and `history` show with `--delivery.confirm`. Another tocsin is the Alertmanager.

mod pagers;

use serde_json::json;

use crate::harness::{Reply, Sink, Tocsin, TocsinBuilder, ago, eventually, free_addr};

/// Waits until `tocsin explain` prints a verdict that starts with `start`. Returns its exit code.
async fn wait_for_verdict(tocsin: &Tocsin, alert: &str, start: &str) -> Option<i32> {
    eventually(&format!("the verdict on {alert} starts with {start}"), || async {
        let output = tocsin.command(&["explain", alert]).await;
        let printed = String::from_utf8_lossy(&output.stdout);
        println!("{}", printed.lines().next().unwrap_or_default());
        printed.starts_with(start).then(|| output.status.code())
    })
    .await
}

#[tokio::test]
async fn explain_and_history_show_what_the_alertmanager_did() {
    let sink = Sink::start().await;
    sink.set_reply_at("/broken", Reply::Status(404));
    let at = sink.address();
    let config = format!(
        "route:
  receiver: oncall
  group_by: [alertname]
  group_wait: 0s
  group_interval: 1s
  routes: [{{matchers: [alertname=Lost], receiver: broken}}]
receivers:
- {{name: oncall, webhook_configs: [{{url: 'http://{at}/works'}}]}}
- {{name: broken, webhook_configs: [{{url: 'http://{at}/broken'}}]}}
"
    );
    let alertmanager = TocsinBuilder::new(&config)
        .flag(format!("--cluster.listen-address={}", free_addr()))
        .flag("--cluster.settle-timeout=0s")
        .start()
        .await;
    let mut sidecar = TocsinBuilder::forwarding_to(&[alertmanager.address()])
        .flag("--delivery.confirm")
        .flag("--delivery.confirm-interval=500ms")
        .flag("--delivery.fallback-after=2s")
        .start()
        .await;
    let alert = |name| json!({ "labels": { "alertname": name }, "startsAt": ago(60), "endsAt": ago(-3600) });
    let alerts = json!([alert("Sent"), alert("Lost")]);
    assert_eq!(sidecar.push(&alerts).await, Ok(200));
    let notified = "PAGED   Alertmanager notified oncall (webhook).";
    assert_eq!(wait_for_verdict(&sidecar, "Sent", notified).await, Some(0));
    let overdue = "MISSED   Alertmanager did not notify broken (webhook)";
    assert_eq!(wait_for_verdict(&sidecar, "Lost", overdue).await, Some(1));

    // The restarted sidecar reads the first log entry again, before it finds the second.
    assert_eq!(sidecar.stop().await, Some(0));
    sink.set_reply_at("/broken", Reply::Ok);
    sidecar.start().await;
    assert_eq!(sidecar.push(&alerts).await, Ok(200));
    wait_for_verdict(&sidecar, "Lost", "PAGED   Alertmanager notified broken (webhook)").await;
    let listed = eventually("the history lists the second notification", || async {
        let listed = sidecar.printed(&["history"]).await;
        let is_sent =
            |line: &str| line.contains("Lost") && line.contains("notified by Alertmanager");
        listed.lines().any(is_sent).then_some(listed)
    })
    .await;
    assert!(listed.contains("2 notified by Alertmanager"), "{listed}");
    assert!(listed.contains("overdue at Alertmanager"), "{listed}");
}
