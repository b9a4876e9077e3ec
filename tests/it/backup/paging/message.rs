//! The backup's default message and its drill, as a phone gets them.

use reqwest::Method;
use serde_json::Value;

use super::{fire, resolve, sidecar};
use crate::harness::{MockServer, eventually, free_addr, ok};

/// Returns the drill and the page that ntfy gets from a sidecar on loopback with this flag.
async fn drill_and_page(flag: &str) -> (Value, Value) {
    let ntfy = MockServer::start(|_| ok("{}")).await;
    let config = format!(
        "route: {{receiver: team, group_wait: 0s}}\n\
         receivers: [{{name: team, webhook_configs: \
         [{{preset: ntfy, url: 'http://{}/topic', send_resolved: false}}]}}]\n",
        ntfy.address()
    );
    let tocsin = sidecar(&free_addr().to_string(), &config, "1s").flag(flag).start().await;
    let drill = tocsin.request(Method::POST, "/api/v1/check/drill").send().await;
    assert_eq!(drill.expect("a response").status(), 200);
    fire(&tocsin, &["ShopDown"]).await;
    let page = eventually("the page", || async { ntfy.pushes().get(1).cloned() }).await;
    let parse = |body: &[u8]| serde_json::from_slice(body).expect("JSON");
    (parse(&ntfy.pushes()[0].body), parse(&page.body))
}

#[tokio::test]
async fn a_sidecar_on_loopback_links_to_itself_only_with_an_external_url() {
    let (drill, page) = drill_and_page("--delivery.local=fallback").await;
    assert!(drill["message"].to_string().contains("because this is a test"), "{drill}");
    assert_eq!(page["title"], "[FIRING:1] ShopDown");
    assert!(
        page["message"].to_string().starts_with("\"Sent by tocsin because Alertmanager is down"),
        "{page}"
    );
    assert_eq!(page.get("click"), None);

    let (_, page) = drill_and_page("--web.external-url=http://localhost:9095").await;
    assert_eq!(page.get("click"), None);

    let (_, page) = drill_and_page("--web.external-url=https://tocsin.example.org").await;
    assert!(page["click"].to_string().contains("https://tocsin.example.org/#/ack?"), "{page}");
}

#[tokio::test]
async fn local_delivery_keeps_the_usual_message() {
    let (drill, page) = drill_and_page("--delivery.local=always").await;
    assert!(!drill.to_string().contains("Sent by tocsin"), "{drill}");
    assert_eq!(page["message"], "FIRING ShopDown shop\n");
    assert!(page["click"].is_string(), "{page}");
}

#[tokio::test]
async fn the_log_and_the_history_have_the_pages_reason_and_the_resolve_says_what_is_broken() {
    const DOWN: &str = "Alertmanager is down or unreachable";
    let ntfy = MockServer::start(|_| ok("{}")).await;
    let config = format!(
        "route: {{receiver: team, group_wait: 0s, group_interval: 1s}}\n\
         receivers: [{{name: team, webhook_configs: [{{preset: ntfy, url: 'http://{}/topic'}}]}}]\n",
        ntfy.address()
    );
    let tocsin = sidecar(&free_addr().to_string(), &config, "1s").start().await;
    let message = async |index: usize| {
        let push = eventually("a message", || async { ntfy.pushes().get(index).cloned() }).await;
        String::from_utf8_lossy(&push.body).into_owned()
    };
    fire(&tocsin, &["ShopDown"]).await;
    let page = message(0).await;
    let command = format!("tocsin ack --tocsin.url=http://{} ShopDown", tocsin.address());
    assert!(page.contains("Firing since Jan 1 00:00 UTC.") && page.contains(&command), "{page}");
    let reason = format!("reason=\"{DOWN}\"");
    tocsin.wait_for_log(&["Sending a page to the backup", "alert=ShopDown", &reason]).await;
    eventually("the reason in the history", || async {
        (tocsin.json("/api/v1/history").await["events"][0]["fallbackReason"] == DOWN).then_some(())
    })
    .await;
    resolve(&tocsin, &["ShopDown"]).await;
    let resolved = message(1).await;
    assert!(resolved.contains(&format!("to close its own page. {DOWN}.")), "{resolved}");
}
