//! What `explain` and `history` show about retries, truncation and rejected pushes.

use std::process::Stdio;

use serde_json::{Value, json};
use tokio::process::Command;

use super::{explain, firing};
use crate::harness::{MockServer, Reply, Sink, Tocsin, TocsinBuilder, ago, binary, eventually, ok};

async fn with_webhook(sink: &Sink, settings: &str) -> Tocsin {
    let yaml = format!(
        "route: {{receiver: team, group_wait: 0s}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: 'http://{}/', {settings}}}]}}]\n",
        sink.address()
    );
    TocsinBuilder::new(&yaml).flag("--history.retention.size=2GB").start().await
}

/// Waits until `tocsin explain` prints this headline. Returns the output and the exit code.
async fn wait_for_headline(tocsin: &Tocsin, alert: &str, headline: &str) -> (String, Option<i32>) {
    eventually(&format!("{alert} is {headline}"), || async {
        let output = tocsin.command(&["explain", alert]).await;
        let text = String::from_utf8(output.stdout).expect("UTF-8");
        text.starts_with(headline).then_some((text, output.status.code()))
    })
    .await
}

#[tokio::test]
async fn history_shows_the_retries_of_a_delivered_notification() {
    let sink = Sink::start().await;
    sink.set_reply(Reply::Status(503));
    let tocsin = with_webhook(&sink, "").await;
    tocsin.push(&firing("Disk")).await.expect("a response");
    eventually("three attempts", || async { (sink.count() >= 3).then_some(()) }).await;
    sink.set_reply(Reply::Ok);
    wait_for_headline(&tocsin, "Disk", "NOTIFIED").await;

    let listed = tocsin
        .printed(&["history", "--failed", &format!("--since={}", ago(600)), "--until=0s"])
        .await;
    assert!(
        listed.contains("team/webhook[0]")
            && listed.contains(&format!("; {} attempts", sink.count())),
        "{listed}"
    );
    assert!(listed.contains("last error: unexpected status code 503"), "{listed}");
    let entry = &tocsin.json("/api/v1/history?labels=true").await["events"][0];
    assert!(entry["deliveredAt"].as_str() > entry["at"].as_str(), "{entry}");
    assert_eq!(entry["labels"]["instance"], "db1");
    assert_eq!(tocsin.json("/api/v1/history?outcome=failed").await["events"], json!([]));
}

#[tokio::test]
async fn max_alerts_and_a_failed_template_are_reported() {
    let sink = Sink::start().await;
    let tocsin =
        with_webhook(&sink, r#"max_alerts: 1, payload: {text: '{{ index .Alerts 5 }}'}"#).await;
    tocsin.push(&json!([firing("A")[0], firing("B")[0]])).await.expect("a response");
    let (text, code) = wait_for_headline(&tocsin, "B", "NOT NOTIFIED").await;
    assert_eq!(explain(&tocsin, "B").await["verdict"]["label"], "TRUNCATED");
    assert!(text.contains("max_alerts") && code == Some(1), "{text}");
    let (text, _) = wait_for_headline(&tocsin, "A", "NOTIFIED").await;
    let listed = tocsin.printed(&["history"]).await;
    assert!(
        [&text, &listed].iter().all(|text| text.contains("the template of payload")),
        "{text}{listed}"
    );
}

#[tokio::test]
async fn a_rejected_push_is_logged_counted_and_explained() {
    let tocsin = with_webhook(&Sink::start().await, "").await;
    let alert = |name: &str, field: &str, value: Value| {
        let mut alerts = firing(name);
        alerts[0][field] = value;
        alerts
    };
    for (version, name, alerts, status, reason) in [
        (
            2,
            "Backwards",
            alert("Backwards", "endsAt", json!(ago(60))),
            400,
            "start time must be before",
        ),
        (2, "BadList", json!([firing("BadList")[0], null]), 422, "1 in body is required"),
        (3, "Lost", firing("Lost"), 404, "push to /api/v2/alerts"),
    ] {
        for _ in 0..2 {
            let push = tocsin.request(reqwest::Method::POST, &format!("/api/v{version}/alerts"));
            assert_eq!(push.json(&alerts).send().await.expect("a response").status(), status);
        }
        tocsin.wait_for_log(&["Rejected pushed alerts", name, reason]).await;
        let counted =
            tocsin.metric("tocsin_pushes_rejected_total", &[&format!("code=\"{status}\"")]).await;
        assert_eq!(counted, Some(2.0));
        let (text, code) = wait_for_headline(&tocsin, name, "REJECTED").await;
        assert!(text.contains(reason) && code == Some(1), "{text}");
    }
    tocsin.push(&json!("no alerts")).await.expect("a response");
    let (text, code) = wait_for_headline(&tocsin, "Other", "UNKNOWN").await;
    assert!(
        text.contains("rejected a push of unknown alerts with status 400") && code == Some(3),
        "{text}"
    );
}

#[tokio::test]
async fn a_404_from_the_alertmanager_is_shown_with_its_body() {
    const ERROR: &str = "404 Not Found: 404 page not found";
    let alertmanager =
        MockServer::start(|_| (404, Vec::new(), "404 page not found".to_owned())).await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    tocsin.push(&firing("Disk")).await.expect("a response");
    eventually("explain has the response", || async {
        explain(&tocsin, "Disk").await["verdict"]["text"].as_str()?.contains(ERROR).then_some(())
    })
    .await;
    let (text, code) = wait_for_headline(&tocsin, "Disk", "WAITING").await;
    assert!(
        text.contains(ERROR) && text.contains("If its sender also pushes") && code == Some(3),
        "{text}"
    );
    assert!(tocsin.printed(&["queues"]).await.contains(ERROR));
    tocsin.wait_for_log(&[ERROR]).await;
}

#[tokio::test]
#[ignore = "needs script"]
async fn the_timeline_omits_a_long_response_and_a_terminal_gets_narrow_rows() {
    let service = MockServer::start(|_| ok("echo ".repeat(30))).await;
    let config = format!(
        "route: {{receiver: database-team, group_wait: 0s}}\n\
         receivers: [{{name: database-team, webhook_configs: [{{url: 'http://{}/'}}]}}]",
        service.address()
    );
    let tocsin = TocsinBuilder::new(&config).start().await;
    let name = "PostgresReplicationLagIsAboveTheLimit";
    tocsin.push(&firing(name)).await.expect("a response");
    let text = eventually("the delivery", || async {
        let text = tocsin.printed(&["explain", name]).await;
        text.contains("webhook[0]: accepted").then_some(text)
    })
    .await;
    assert!(!text.contains("echo"), "{text}");

    let shown = on_terminal(&tocsin, "history").await;
    assert!(shown.contains("\n    200 OK in "), "{shown}");
    let piped = tocsin.printed(&["history"]).await;
    assert!(piped.contains("first notification  200 OK in "), "{piped}");
}

/// What a command prints to a terminal of 100 columns.
async fn on_terminal(tocsin: &Tocsin, arguments: &str) -> String {
    let flags = tocsin.connection_flags().join(" ");
    let command = format!("stty cols 100; '{}' {arguments} {flags}", binary());
    let mut script = Command::new("script");
    script.args(["-qc", &command, "/dev/null"]).stdin(Stdio::null());
    String::from_utf8(script.output().await.expect("script").stdout).expect("UTF-8")
}

#[tokio::test]
#[ignore = "needs script"]
async fn output_fits_a_terminal_and_a_pipe_gets_whole_lines() {
    let error = "the routing key of this service is unknown, so ask its owner for a new one today";
    let service = MockServer::start(move |_| (400, Vec::new(), error.to_owned())).await;
    let config = format!(
        "route: {{receiver: database-platform-on-call, group_wait: 0s}}\n\
         receivers: [{{name: database-platform-on-call, webhook_configs: [{{url: 'http://{}/'}}]}}]",
        service.address()
    );
    let tocsin = TocsinBuilder::new(&config).start().await;
    let labels = json!({ "alertname": "ReplicationLag", "instance": "db-".repeat(50) });
    tocsin.push(&json!([{ "labels": labels }])).await.expect("a response");
    wait_for_headline(&tocsin, "ReplicationLag", "NOT NOTIFIED").await;

    for command in ["history", "report", "explain ReplicationLag", "check --drill"] {
        let shown = on_terminal(&tocsin, command).await;
        let mut prose = shown.lines().filter(|line| !line.trim_start().starts_with('`'));
        assert!(prose.all(|line| line.chars().count() <= 100), "{shown}");
        assert!(Vec::from_iter(shown.split_whitespace()).join(" ").contains(error), "{shown}");

        let piped = tocsin.command(&Vec::from_iter(command.split(' '))).await.stdout;
        let piped = String::from_utf8(piped).expect("UTF-8");
        assert!(piped.lines().any(|line| line.len() > 100 && line.contains(error)), "{piped}");
    }
}
