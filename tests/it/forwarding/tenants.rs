//! A multi-tenant Alertmanager, such as Cortex's, which takes the tenant from `X-Scope-OrgID`.

use reqwest::Method;
use serde_json::json;

use crate::harness::{MockServer, Tocsin, TocsinBuilder, eventually, firing, ok, wait_for_check};

const NOT_CONFIGURED: &str = "the Alertmanager is not configured";

/// It has no configuration for the tenant `typo`.
async fn start_alertmanager() -> MockServer {
    MockServer::start(|request| match request.header("x-scope-orgid") {
        "typo" => (404, Vec::new(), format!("{NOT_CONFIGURED}\n")),
        _ if request.method == "GET" => (404, Vec::new(), String::new()),
        _ => ok(""),
    })
    .await
}

/// Has one entry for each value of `http_headers`, from line 3 on.
fn with_entries(alertmanager: &MockServer, headers: &[&str]) -> TocsinBuilder {
    let targets = json!([{ "targets": [alertmanager.address()] }]);
    let mut config = "alerting:\n  alertmanagers:\n".to_owned();
    for headers in headers {
        let entry = format!("    - {{static_configs: {targets}, http_headers: {{{headers}}}}}\n");
        config.push_str(&entry);
    }
    TocsinBuilder::new(&config)
}

async fn is_forwarding(tocsin: &Tocsin) -> bool {
    tocsin.command(&["check", "--forwarding"]).await.status.success()
}

#[tokio::test]
async fn an_entry_that_fails_is_not_hidden_by_another_with_the_same_url() {
    let alertmanager = start_alertmanager().await;
    let headers = ["X-Scope-OrgID: {values: [a]}", "X-Scope-OrgID: {values: [typo]}"];
    let tocsin = with_entries(&alertmanager, &headers).start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));

    let printed = wait_for_check(&tocsin, 1, &["✗ Alertmanagers", NOT_CONFIGURED]).await;
    assert!(printed.contains("accepts no alerts from the entry at prometheus.yml:4"), "{printed}");
    assert!(!printed.contains("prometheus.yml:3") && !is_forwarding(&tocsin).await, "{printed}");

    eventually("each entry's own count", || async {
        let queues = tocsin.json("/api/v1/queues").await;
        let pending = |line: &str| {
            let mut all = queues["data"]["alertmanagers"].as_array()?.iter();
            let queue = all.find(|it| it["entry"].as_str().is_some_and(|at| at.contains(line)))?;
            queue["outcomes"]["pending"].as_u64()
        };
        ([pending(".yml:3")?, pending(".yml:4")?] == [0, 1]).then_some(())
    })
    .await;
    let queues = tocsin.printed(&["queues"]).await;
    assert!(queues.contains("\n  entry      prometheus.yml:4"), "{queues}");
}

async fn push_as(tocsin: &Tocsin, tenant: &str) {
    let request = tocsin.request(Method::POST, "/api/v2/alerts").header("X-Scope-OrgID", tenant);
    assert_eq!(request.json(&firing(0..1)).send().await.expect("a response").status(), 200);
}

#[tokio::test]
async fn the_check_fails_for_a_second_tenant_that_no_entry_sends() {
    let alertmanager = start_alertmanager().await;
    let headers = ["X-Scope-OrgID: {secrets: [a]}", "x-scope-orgid: {files: [tenant]}"];
    let tocsin = with_entries(&alertmanager, &headers).file("tenant", "b\n").start().await;
    for tenant in ["a", "b"] {
        push_as(&tocsin, tenant).await;
    }
    eventually("forwarding works", || async { is_forwarding(&tocsin).await.then_some(()) }).await;

    push_as(&tocsin, "c").await;
    wait_for_check(&tocsin, 1, &["Forwarding fails: no entry sends the tenant \"c\","]).await;
    assert!(!is_forwarding(&tocsin).await);
}

#[tokio::test]
async fn two_tenants_are_a_warning_if_no_entry_sends_any() {
    let alertmanager = start_alertmanager().await;
    let tocsin = with_entries(&alertmanager, &[""]).start().await;
    for tenant in ["a", "b"] {
        push_as(&tocsin, tenant).await;
    }
    let warning = "! Pushes         tocsin merges the alerts of the tenants \"a\", \"b\"";
    wait_for_check(&tocsin, 1, &["Forwarding works, with warnings", warning]).await;
    assert!(is_forwarding(&tocsin).await);
}
