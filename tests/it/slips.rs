//! Mistakes in a deployment that lose or repeat pages are named where an operator looks.

use reqwest::Method;

use crate::harness::{TocsinBuilder, firing, plain_client};

const NO_RECEIVER: &str = "route: {receiver: a}\nreceivers: [{name: a}]\n";

#[tokio::test]
async fn a_push_to_a_wrong_path_is_told_the_right_one() {
    for (prefix, paths) in [
        ("", ["/mimir/api/v2/alerts", "/api/v2/alerts/api/v2/alerts", "/api/alerts/"]),
        ("/am", ["/api/v2/alerts", "/api/v1/alerts", "/am/am/api/v2/alerts"]),
    ] {
        let tocsin = TocsinBuilder::new(NO_RECEIVER).route_prefix(prefix).start().await;
        let hint = format!("push to {prefix}/api/v2/alerts");
        let client = plain_client().build().expect("a client");
        let request = |method, path: &str| {
            client.request(method, format!("http://127.0.0.1:{}{path}", tocsin.port()))
        };
        for (number, path) in paths.into_iter().enumerate() {
            let push = request(Method::POST, path).json(&firing(number..number + 1));
            let response = push.send().await.expect("a response");
            assert_eq!(response.status(), 404, "{path}");
            let body = response.text().await.expect("a body");
            assert!(body.contains(&hint), "{body}");
            let text = tocsin.printed(&["explain", &format!("n={number}")]).await;
            assert!(["REJECTED", path, &hint].iter().all(|part| text.contains(part)), "{text}");
        }
        tocsin.wait_for_log(&["Rejected pushed alerts", paths[0], &hint]).await;

        // None of these is a lost push.
        for other in [
            request(Method::GET, paths[0]),
            request(Method::POST, "/login"),
            request(Method::POST, paths[0]).header("origin", "http://other.example"),
        ] {
            assert_eq!(other.send().await.expect("a response").status(), 404);
        }
        assert_eq!(tocsin.metric("tocsin_pushes_rejected_total", &["404"]).await, Some(3.0));
    }
}
