//! Pushes as shell scripts write them.

mod api_v1;
mod both_apis;
mod generated;
mod wrapper;

use reqwest::Method;

use crate::harness::{Api, TocsinBuilder, ago};

pub(crate) const ROUTING: &str = "route: {receiver: a}\nreceivers: [{name: a}]\n";
/// What `curl -d` sends.
const FORM: (&str, &str) = ("content-type", "application/x-www-form-urlencoded");
const PATHS: [&str; 4] =
    ["/api/v1/alerts", "/api/v2/alerts", "//api/v1/alerts", "/api//v2/alerts/"];

/// Returns the response's status and body. Fails if there was a redirect, which curl does not follow.
async fn post(api: &Api, path: &str, headers: &[(&str, &str)], body: &str) -> (u16, String) {
    let mut request = api.request(Method::POST, path).body(body.to_owned());
    for (name, value) in headers {
        request = request.header(*name, *value);
    }

    let response = request.send().await.expect("a response");
    assert_eq!(response.url().path(), path);
    (response.status().as_u16(), response.text().await.expect("a body"))
}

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

#[tokio::test]
async fn alert_add_accepts_any_text_as_an_annotation() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let unchanged = [
        r#"database "shop" does not exist"#,
        r#""nightly" is read-only"#,
        r#"{"path": "C:\new", "a=b": 1}"#,
        "unset ${HOME}",
        "export failed\n\"disk\" is full\n",
        "~5 errors",
        "~(",
    ];
    let as_in_amtool = [(r#""a \"b\"""#, r#"a "b""#), (r"a\nb", "a\nb")];
    for (typed, expected) in unchanged.map(|text| (text, text)).into_iter().chain(as_in_amtool) {
        let flag = format!("--annotation=summary={typed}");
        let output = tocsin.command(&["alert", "add", "ExportFailed", &flag]).await;
        assert!(output.status.success(), "{output:?}");
        assert_eq!(tocsin.json("/api/v2/alerts").await[0]["annotations"]["summary"], expected);
    }

    for invalid in ["summary", "=text", "summary!=text"] {
        let output = tocsin.command(&["alert", "add", "A", "--annotation", invalid]).await;
        assert_eq!(output.status.code(), Some(1), "{invalid}");
    }
}
