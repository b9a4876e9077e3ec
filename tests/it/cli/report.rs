//! `tocsin report` against a running server.

use reqwest::Method;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::harness::{Reply, Sink, Tocsin, TocsinBuilder, ago, eventually};

/// An alert name that is markup, ends a table cell and a code span, and clears the terminal.
const HOSTILE: &str = "<b>|`[x](http://a)\n\u{1b}[2J";

async fn start(sink: &Sink) -> Tocsin {
    let url = |path| format!("{{url: 'http://{}/{path}'}}", sink.address());
    let config = format!(
        "route: {{receiver: oncall, group_wait: 0s, group_by: [team], \
           routes: [{{matchers: [team=b], receiver: broken}}]}}\n\
         receivers:\n\
         - {{name: oncall, webhook_configs: [{}, {}]}}\n\
         - {{name: broken, webhook_configs: [{}]}}\n\
         - {{name: tested, webhook_configs: [{}]}}\n",
        url("phone"),
        url("chat"),
        url("broken"),
        url("tested"),
    );
    TocsinBuilder::new(&config)
        .file("tocsin.yml", "receiver_tests: [{receiver: tested, every: 1w}]")
        .flag("--config.file=tocsin.yml")
        .start()
        .await
}

/// The rows of text tables, with single spaces.
fn rows(printed: &str) -> Vec<String> {
    printed.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

#[tokio::test]
async fn the_report_counts_pages_and_keeps_labels_as_text() {
    let sink = Sink::start().await;
    sink.set_reply_at("/broken", Reply::Status(400));
    let tocsin = start(&sink).await;
    let alerts = [("DiskFull", "a"), (HOSTILE, "a"), ("Lag", "b")]
        .map(|(name, team)| json!({ "labels": { "alertname": name, "team": team } }));
    assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
    // Both integrations of `oncall`, and the test.
    eventually("the history has every notification", || async {
        let counts = tocsin.json("/api/v1/history").await["counts"].take();
        (counts["notified"] == 3 && counts["failed"] == 1).then_some(())
    })
    .await;
    assert!(tocsin.command(&["ack", "DiskFull", "-a", "ana"]).await.status.success());

    let report = eventually("the acknowledgement is recorded", || async {
        let printed = tocsin.printed(&["report", "--json"]).await;
        let report: Value = serde_json::from_str(&printed).expect("JSON");
        (report["totals"]["acknowledged"]["current"] == 1).then_some(report)
    })
    .await;
    let once = json!({ "current": 1, "previous": null });
    assert_eq!(report["receivers"], json!([{ "name": "oncall", "pages": once }]), "{report:#}");

    let text = tocsin.printed(&["report", "--since", "7d"]).await;
    println!("{text}");
    let escaped = r"<b>|`[x](http://a) \u001b[2J 1";
    for row in ["Notifications 1", "Not delivered 1", "Firings 3", "DiskFull 1", escaped] {
        assert!(rows(&text).iter().any(|found| found == row), "{row} is not in {text}");
    }
    let failure = "not delivered broken/webhook[0] Lag";
    assert!(rows(&text).iter().any(|found| found.contains(failure)), "{text}");
    assert!(rows(&text).join(" ").contains("the previous one is unknown"), "{text}");
    let markdown = tocsin.printed(&["report", "--markdown"]).await;
    println!("{markdown}");
    let row = r"| `<b>\|'[x](http://a) \u001b[2J` | 1 |";
    assert!(markdown.lines().any(|found| found == row), "{markdown}");

    assert_eq!(tocsin.json("/api/v1/report?tz=Asia/Tokyo").await["timeZone"], "Asia/Tokyo");
    let empty = tocsin.command(&["report", "--since=1h", "--until=1960-01-01"]).await;
    assert_eq!(empty.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&empty.stderr).contains("the period is empty"), "{empty:?}");
}

#[tokio::test]
async fn waiting_reports_keep_no_other_reader_out() {
    let tocsin = TocsinBuilder::new("route: {receiver: team}\nreceivers: [{name: team}]\n")
        .flag("--web.get-concurrency=1")
        .start()
        .await;
    let mut requests = JoinSet::new();
    let paths = ["v1/report", "v1/compare", "v1/queues"].repeat(8).into_iter().chain(["v2/alerts"]);
    for path in paths {
        let request = tocsin.request(Method::GET, &format!("/api/{path}")).send();
        requests.spawn(async move { (path, request.await.expect("a response").status()) });
    }
    for (path, status) in requests.join_all().await {
        assert_eq!(status, 200, "{path}");
    }
}

#[tokio::test]
async fn a_forwarder_names_the_firings_that_no_alertmanager_accepted() {
    let sink = Sink::start().await;
    sink.set_reply(Reply::Status(503));
    // Otherwise `Lost` would be late if a request happened to fail before its resolve.
    let builder = TocsinBuilder::forwarding_to(&[sink.address().to_string()]);
    let tocsin = builder.flag("--alertmanager.late-max-age=0s").start().await;
    let firing = |name| json!([{ "labels": { "alertname": name } }]);
    let resolved = |name| json!([{ "labels": { "alertname": name }, "endsAt": ago(0) }]);

    for alerts in [firing("Lost"), resolved("Lost"), firing("Late")] {
        assert_eq!(tocsin.push(&alerts).await, Ok(200));
    }
    // A request with the firing may still be in flight until one has its successor.
    eventually("a request has the last push", || async {
        sink.bodies().iter().any(|body| body.to_string().contains("Late")).then_some(())
    })
    .await;
    for (name, headline, listed) in [
        ("Late", "WAITING   No Alertmanager has accepted it yet", "tocsin is retrying"),
        ("Lost", "NOT FORWARDED", "stopped retrying"),
    ] {
        let output = tocsin.command(&["explain", name]).await;
        assert!(output.stdout.starts_with(headline.as_bytes()), "{output:?}");
        assert_eq!(output.status.code(), Some(3));
        let failed = tocsin.printed(&["history", "--failed", name]).await;
        assert!(failed.contains(listed), "{failed}");
    }

    sink.set_reply(Reply::Ok);
    sink.wait_for(2).await;
    assert_eq!(tocsin.push(&resolved("Late")).await, Ok(200));
    sink.wait_for(3).await;

    let report = rows(&tocsin.printed(&["report"]).await).join("\n");
    assert!(report.contains("Not forwarded Firings Last\nLost 1 "), "{report}");
    let failed = tocsin.printed(&["history", "--failed"]).await;
    assert!(failed.contains("Lost") && failed.ends_with("\n1 not forwarded.\n"), "{failed}");
    assert!(!tocsin.printed(&["history", "--failed", "Late"]).await.contains("not forwarded"));
}
