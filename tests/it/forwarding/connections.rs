//! Addresses, proxies and load balancers between tocsin and its targets.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;

use crate::harness::{
    ANY_PORT, MockServer, Proxy, TocsinBuilder, eventually, firing, in_own_network, ok, shell,
};

#[tokio::test]
async fn a_target_without_a_host_is_on_localhost() {
    let server = MockServer::start(|_| ok("")).await;
    let tocsin = TocsinBuilder::forwarding_to(&[server.address().replace("127.0.0.1", "")]);
    let tocsin = tocsin.start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    server.wait_for(1).await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_host_name_may_be_a_number() {
    in_own_network(module_path!(), "a_host_name_may_be_a_number", async {
        let server = MockServer::start(|_| ok("")).await;
        let address = server.address().replace("127.0.0.1", "770011223344");
        let tocsin = TocsinBuilder::forwarding_to(std::slice::from_ref(&address))
            .file("hosts", "127.0.0.1 770011223344\n");
        shell(&format!("mount --bind {}/hosts /etc/hosts", tocsin.directory().display())).await;
        let tocsin = tocsin.start().await;
        assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
        server.wait_for(1).await;
        assert_eq!(server.pushes()[0].header("host"), address);
    })
    .await;
}

#[tokio::test]
async fn a_connection_that_only_gets_503_is_replaced() {
    let gone = MockServer::start(|_| (503, Vec::new(), String::new())).await;
    let healthy = MockServer::start(|_| ok("")).await;
    // Like a service mesh, the proxy ties each connection to one backend.
    let (mut backend, next) = (gone.address(), healthy.address());
    let proxy =
        Proxy::start_at(ANY_PORT, move || std::mem::replace(&mut backend, next.clone())).await;
    let tocsin = TocsinBuilder::forwarding_to(&[proxy.address()]).start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    healthy.wait_for(1).await;
    assert!(gone.requests().iter().any(|request| request.method == "POST"));
    assert_eq!(healthy.requests()[0].uri.path(), "/api/v2/status", "it may have restarted");
}

#[tokio::test]
async fn the_reason_in_an_error_response_is_logged() {
    let server = MockServer::start(|_| (401, Vec::new(), "no tenant given\n".to_owned())).await;
    let tocsin = TocsinBuilder::forwarding_to(&[server.address()]).start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    tocsin.wait_for_log(&["401 Unauthorized: no tenant given"]).await;
}

#[tokio::test]
async fn an_address_that_balances_over_alertmanagers_is_reported() {
    let statuses = AtomicUsize::new(0);
    let server = MockServer::start(move |request| {
        if request.method == "POST" {
            return (200, vec![("connection", "close".to_owned())], String::new());
        }
        let day = statuses.fetch_add(1, Ordering::Relaxed) % 2 + 1;
        ok(json!({ "uptime": format!("2026-01-0{day}T00:00:00Z") }).to_string())
    })
    .await;
    let tocsin = TocsinBuilder::forwarding_to(&[server.address()]).start().await;
    eventually("the setup line", || async {
        assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
        let text = tocsin.get("/-/ready?verbose").await?;
        text.lines()
            .any(|line| line.contains("setup") && line.contains("balances over"))
            .then_some(())
    })
    .await;
    let printed = tocsin.printed(&["check"]).await;
    let is_warning = |line: &str| line.starts_with("! Alertmanagers") && line.contains("balances");
    assert!(printed.lines().any(is_warning), "{printed}");
}

#[tokio::test]
async fn a_webhook_that_is_too_large_suggests_max_alerts() {
    let server = MockServer::start(|_| (413, Vec::new(), "x".repeat(2000))).await;
    let config = format!(
        "route: {{receiver: a, group_wait: 0s}}\n\
         receivers: [{{name: a, webhook_configs: [{{url: 'http://{}/'}}]}}]",
        server.address().replace("127.0.0.1", "")
    );
    let tocsin = TocsinBuilder::new(&config).start().await;
    assert_eq!(tocsin.push(&firing(0..2)).await, Ok(200));
    tocsin.wait_for_log(&["status code 413", "set max_alerts"]).await;
}
