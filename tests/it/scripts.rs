//! Pushes as shell scripts write them.

mod api_v1;

use reqwest::Method;

use crate::harness::{TocsinBuilder, ago};

const ROUTING: &str = "route: {receiver: a}\nreceivers: [{name: a}]\n";

#[tokio::test]
async fn an_empty_time_counts_as_not_given() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    for (path, body) in [
        ("/api/v2/alerts", r#"[{"labels":{"n":"compact"},"startsAt":"","endsAt":""}]"#),
        ("/api/v2/alerts", r#"[{"labels": {"n": "spaced"}, "startsAt": "", "endsAt": ""}]"#),
        ("/api/v1/alerts", r#"[{"labels": {"n": "v1"}, "startsAt": "", "endsAt": ""}]"#),
    ] {
        let push = tocsin.request(Method::POST, path).header("content-type", "application/json");
        assert_eq!(push.body(body).send().await.expect("a response").status(), 200);
    }
    tocsin.command(&["alert", "add", "n=command", "--start=", "--end="]).await;

    assert_eq!(tocsin.firing("n").await, ["command", "compact", "spaced", "v1"]);
    for alert in tocsin.json("/api/v2/alerts").await.as_array().expect("a list") {
        assert!(alert["startsAt"].as_str() > Some(ago(3600).as_str()), "{alert}");
    }
}
