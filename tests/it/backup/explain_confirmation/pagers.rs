//! With `--delivery.pagers`, every view of a sidecar starts from the Alertmanager's side.

use serde_json::{Value, json};

use super::wait_for_verdict;
use crate::harness::{Sink, Tocsin, TocsinBuilder, ago, eventually, free_addr};

/// Returns the Alertmanager, which is another tocsin, and its sidecar.
async fn start(sink: &Sink) -> (Tocsin, Tocsin) {
    let at = sink.address();
    let timers = "group_by: [alertname], group_wait: 0s, group_interval: 1s";
    let config = format!(
        "route: {{receiver: chat, {timers}, routes: [{{matchers: [severity=page], receiver: oncall}}]}}
receivers:
- {{name: chat, webhook_configs: [{{url: 'http://{at}/chat'}}]}}
- {{name: oncall, webhook_configs: [{{url: 'http://{at}/pager'}}]}}
inhibit_rules: [{{source_matchers: [alertname=Paged], target_matchers: [alertname=Inhibited]}}]
"
    );
    let alertmanager = TocsinBuilder::new(&config)
        .flag(format!("--cluster.listen-address={}", free_addr()))
        .flag("--cluster.settle-timeout=0s")
        .start()
        .await;
    let backup = format!(
        "route: {{receiver: backup, {timers}}}
receivers: [{{name: backup, webhook_configs: [{{url: 'http://{at}/backup'}}]}}]
"
    );
    let sidecar = TocsinBuilder::forwarding_to(&[alertmanager.address()])
        .file("fallback.yml", backup)
        .flag("--config.file=fallback.yml")
        .flag("--delivery.pagers=oncall/webhook")
        .flag("--delivery.confirm-interval=500ms")
        .flag("--delivery.fallback-after=8s")
        .start()
        .await;
    (alertmanager, sidecar)
}

async fn fire(tocsin: &Tocsin, alerts: &[(&str, &str)]) {
    let alerts = alerts.iter().map(|(name, severity)| {
        json!({ "labels": { "alertname": name, "severity": severity }, "endsAt": ago(-3600) })
    });
    assert_eq!(tocsin.push(&alerts.collect()).await, Ok(200));
}

fn sum(counts: &Value) -> u64 {
    counts.as_array().expect("a list").iter().filter_map(Value::as_u64).sum()
}

async fn assert_routes_and_rows(tocsin: &Tocsin) {
    let routes = tocsin.json("/api/v1/routes?filter=severity=page").await;
    let (tree, matched) =
        (&routes["alertmanagers"][0]["tree"], &routes["alertmanagers"][0]["matched"]);
    assert_eq!([&tree["pager"], &tree["routes"][0]["pager"]], [false, true], "{routes:#}");
    assert_eq!(*matched, json!([tree["routes"][0]["id"]]));
    assert_eq!([&routes["notifies"], &routes["tree"]["receiver"]], ["fallback", "backup"]);

    let rows = tocsin.json("/api/v1/groups?receiver=oncall").await["groups"].take();
    assert_eq!(rows.as_array().map(Vec::len), Some(1), "{rows:#}");
    assert_eq!(rows[0]["labels"]["alertname"], "Paged");

    let timeline = tocsin.json("/api/v1/timeline").await;
    for (name, pages) in [("Paged", 1), ("Chatty", 0)] {
        let strip = &timeline["groups"][json!({ "alertname": name }).to_string()];
        assert_eq!([sum(&strip["started"]), sum(&strip["pages"])], [1, pages], "{timeline}");
    }
    let fingerprint = rows[0]["alerts"][0]["fingerprint"].as_str().expect("a fingerprint");
    let one = tocsin.json(&format!("/api/v1/timeline?fingerprint={fingerprint}&slots=288")).await;
    assert_eq!(one["alerts"][fingerprint]["firing"][287], 1, "{one}");
}

#[tokio::test]
async fn the_views_tell_pages_from_chat_before_and_during_an_outage() {
    let sink = Sink::start().await;
    let (mut alertmanager, tocsin) = start(&sink).await;
    fire(&tocsin, &[("Paged", "page"), ("Chatty", "warning")]).await;
    eventually("both notifications are recorded", || async {
        let history = tocsin.json("/api/v1/history").await;
        (history["counts"]["alertmanager_notified"] == 2).then_some(())
    })
    .await;
    assert_routes_and_rows(&tocsin).await;

    alertmanager.kill().await;
    fire(&tocsin, &[("Stranded", "page"), ("Warning", "warning"), ("Inhibited", "page")]).await;
    assert_eq!(wait_for_verdict(&tocsin, "Stranded", "BACKUP PAGED").await, Some(0));
    for (alert, why) in [
        ("Warning", "Alertmanager's routes led to chat (webhook), and to no pager."),
        ("Inhibited", "The alert Paged inhibited it."),
    ] {
        wait_for_verdict(&tocsin, alert, &format!("NO PAGE DUE   {why}")).await;
    }

    let warning = tocsin.json("/api/v1/explain?filter=alertname=Warning").await;
    let route = json!([{ "path": ["root route"], "receiver": "chat" }]);
    assert_eq!(warning["alertmanagerRoutes"], route, "{warning:#}");

    let report = tocsin.printed(&["report"]).await;
    let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
    let rows: Vec<String> = report.lines().map(words).collect();
    let row = |part: &str| rows.iter().position(|row| row.contains(part)).expect(&report);
    assert!(row("ongoing http://127.0.0.1") < row("Pages, with repeats 2"), "{report}");
    assert_eq!(row("Notifications 3"), row("Pages, with repeats 2") + 1, "{report}");
    assert!(!report.contains("Chatty"), "{report}");
}
