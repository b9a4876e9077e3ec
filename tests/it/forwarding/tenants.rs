//! A multi-tenant Alertmanager, such as Cortex's, which takes the tenant from `X-Scope-OrgID`.

use std::collections::BTreeSet;

use reqwest::Method;
use serde_json::{Value, json};

use crate::harness::{
    MockServer, Sink, Tocsin, TocsinBuilder, ago, binary, eventually, firing, ok, shell,
    wait_for_check, wait_for_finding,
};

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

async fn try_push(tocsin: &Tocsin, tenant: &str, alert: Value) -> (u16, String) {
    let request = tocsin.request(Method::POST, "/api/v2/alerts").header("X-Scope-OrgID", tenant);
    let response = request.json(&[alert]).send().await.expect("a response");
    (response.status().as_u16(), response.text().await.expect("a body"))
}

fn named(name: &str) -> Value {
    json!({ "labels": { "alertname": name }, "endsAt": "2100-01-01T00:00:00Z" })
}

async fn push_as(tocsin: &Tocsin, tenant: &str, name: &str) {
    assert_eq!(try_push(tocsin, tenant, named(name)).await, (200, String::new()));
}

/// The alerts that have been sent. Each is its tenant and its label values.
fn sent(alertmanager: &MockServer) -> Vec<String> {
    let mut sent = Vec::new();
    for request in alertmanager.requests().iter().filter(|it| it.method == "POST") {
        for alert in serde_json::from_slice::<Vec<Value>>(&request.body).expect("a list") {
            let labels = alert["labels"].as_object().expect("labels");
            let values = Vec::from_iter(labels.values().filter_map(Value::as_str)).join(" ");
            sent.push(format!("{}: {values}", request.header("x-scope-orgid")));
        }
    }
    sent
}

fn posts_of(alertmanager: &MockServer, alert: &str) -> usize {
    sent(alertmanager).iter().filter(|it| *it == alert).count()
}

/// Waits until exactly these alerts have been sent.
async fn wait_for_sent(alertmanager: &MockServer, expected: &[&str]) {
    let sent = eventually("the alerts at the Alertmanager", || async {
        let sent = BTreeSet::from_iter(sent(alertmanager));
        expected.iter().all(|it| sent.contains(*it)).then_some(sent)
    });
    assert_eq!(Vec::from_iter(sent.await), expected);
}

#[tokio::test]
async fn a_tenants_alerts_go_only_to_its_own_entries() {
    let alertmanager = start_alertmanager().await;
    let headers = ["X-Scope-OrgID: {secrets: [a.b]}", "x-scope-orgid: {files: [tenant]}", ""];
    let tocsin = with_entries(&alertmanager, &headers).file("tenant", "a-b\n").start().await;
    push_as(&tocsin, "a.b", "First").await;
    push_as(&tocsin, "a-b", "Second").await;
    push_as(&tocsin, "", "Shared").await;

    let without_tenant = [": Shared", ": a-b Second", ": a.b First"];
    let with_tenant = ["a-b: Second", "a-b: Shared", "a.b: First", "a.b: Shared"];
    wait_for_sent(&alertmanager, &[&without_tenant[..], &with_tenant].concat()).await;
    eventually("forwarding works", || async { is_forwarding(&tocsin).await.then_some(()) }).await;

    push_as(&tocsin, "c", "Third").await;
    push_as(&tocsin, "", "Last").await;
    let later = [": Last", ": c Third", "a-b: Last", "a.b: Last"];
    let all = BTreeSet::from_iter([&without_tenant[..], &with_tenant, &later].concat());
    wait_for_sent(&alertmanager, &Vec::from_iter(all)).await;
    wait_for_check(&tocsin, 1, &["Forwarding fails: no entry sends the tenant \"c\","]).await;
}

#[tokio::test]
async fn one_tenant_does_not_resolve_anothers_alert_with_equal_labels() {
    let alertmanager = start_alertmanager().await;
    let headers = ["X-Scope-OrgID: {values: [a]}", "X-Scope-OrgID: {values: [b]}"];
    let tocsin = with_entries(&alertmanager, &headers).start().await;
    for tenant in ["a", "b"] {
        push_as(&tocsin, tenant, "Down").await;
    }
    wait_for_sent(&alertmanager, &["a: Down", "b: Down"]).await;

    let mut resolve = named("Down");
    resolve["endsAt"] = ago(0).into();
    assert_eq!(try_push(&tocsin, "a", resolve).await.0, 200);
    assert_eq!(tocsin.firing("__tenant__").await, ["b"]);
}

#[tokio::test]
async fn the_only_tenant_gets_the_placeholders_and_no_other_name() {
    let alertmanager = start_alertmanager().await;
    let headers = ["X-Scope-OrgID: {values: [ops]}", ""];
    let tocsin = with_entries(&alertmanager, &headers).start().await;
    for (tenant, name) in
        [("acme", "Own"), ("ops", "Own"), ("anonymous", "Load"), ("fake", "Errors")]
    {
        push_as(&tocsin, tenant, name).await;
    }
    let all = [": Errors", ": Load", ": Own", ": acme Own", "ops: Errors", "ops: Load", "ops: Own"];
    wait_for_sent(&alertmanager, &all).await;
    wait_for_check(&tocsin, 1, &[r#"sends the tenant "acme","#, "--alerts.rename-tenant"]).await;
}

#[tokio::test]
async fn a_flag_renames_a_tenant_once() {
    let alertmanager = start_alertmanager().await;
    let headers = ["X-Scope-OrgID: {values: [a]}", "X-Scope-OrgID: {values: [b]}"];
    let tocsin = with_entries(&alertmanager, &headers)
        .flag("--alerts.rename-tenant=older=b,old=a")
        .flag("--alerts.rename-tenant=a=b")
        .start()
        .await;
    push_as(&tocsin, "old", "First").await;
    push_as(&tocsin, "a", "Second").await;
    wait_for_sent(&alertmanager, &["a: First", "b: Second"]).await;
    eventually("forwarding works", || async { is_forwarding(&tocsin).await.then_some(()) }).await;
    let (status, cause) = try_push(&tocsin, "fake", named("Third")).await;
    assert!(status == 403 && cause.contains(r#"sends the tenant \"fake\""#), "{status} {cause}");
    assert_eq!(tocsin.firing("alertname").await, ["First", "Second"]);

    eventually("why the other entry lacks it", || async {
        let explained = tocsin.printed(&["explain", "First"]).await;
        assert!(!explained.contains("alert_relabel_configs"), "{explained}");
        explained.contains("another tenant's").then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_rename_to_an_unlisted_tenant_fails_the_check_before_any_push() {
    let alertmanager = start_alertmanager().await;
    let builder = with_entries(&alertmanager, &["X-Scope-OrgID: {values: [shop]}"]);
    let tocsin = builder.flag("--alerts.rename-tenant=logs=shop,traces=shpo").start().await;
    wait_for_check(&tocsin, 1, &[r#""shpo""#, "--alerts.rename-tenant"]).await;
}

#[tokio::test]
async fn an_unlisted_tenants_alert_reaches_the_local_routes_or_the_backup() {
    for flags in [
        &["--delivery.local-routes=routes.yml"][..],
        &["--config.file=routes.yml"],
        &["--config.file=routes.yml", "--delivery.pagers=pagerduty"],
    ] {
        let (alertmanager, receiver) = (start_alertmanager().await, Sink::start().await);
        let routes = format!(
            "route: {{receiver: own, group_by: [alertname], group_wait: 0s, group_interval: 1s}}
receivers: [{{name: own, webhook_configs: [{{url: 'http://{}/'}}]}}]",
            receiver.address()
        );
        let builder = with_entries(&alertmanager, &["X-Scope-OrgID: {values: [a]}"]);
        let builder = builder.file("routes.yml", routes).flag("--delivery.fallback-after=2s");
        let tocsin = flags.iter().fold(builder, |it, flag| it.flag(*flag)).start().await;

        // Every entry gets an alert with the second name that none would keep.
        for name in ["Down", "RuleEngineSilent"] {
            push_as(&tocsin, "b", name).await;
        }
        let is_down = |body: &Value| body["groupLabels"]["alertname"] == "Down";
        receiver.wait_for_body(is_down).await;
        wait_for_check(&tocsin, 1, &[r#"sends the tenant "b","#]).await;

        let mut resolve = named("Down");
        resolve["endsAt"] = ago(0).into();
        assert_eq!(try_push(&tocsin, "b", resolve).await.0, 200);
        receiver.wait_for_body(|body| is_down(body) && body["status"] == "resolved").await;
        push_as(&tocsin, "a", "Last").await;
        wait_for_sent(&alertmanager, &["a: Last"]).await;
    }
}

#[tokio::test]
async fn a_fifo_in_place_of_a_tenants_file_fails_check_config_and_holds_the_entry() {
    let alertmanager = start_alertmanager().await;
    let builder = with_entries(&alertmanager, &["X-Scope-OrgID: {files: [tenant]}"]);
    shell(&format!("mkfifo {}/tenant", builder.directory().display())).await;

    let mut command = tokio::process::Command::new("timeout");
    command.args(["60", &binary(), "check-config", "prometheus.yml"]);
    let output = command.current_dir(builder.directory()).output().await.expect("tocsin");
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.code() == Some(1) && printed.contains("not a regular file"), "{printed}");

    let queues = builder.start().await.printed(&["queues"]).await;
    assert!(queues.contains("Held entry: prometheus.yml:3"), "{queues}");
}

#[tokio::test]
async fn a_reload_follows_a_tenants_file() {
    let alertmanager = start_alertmanager().await;
    let headers = ["X-Scope-OrgID: {values: [a]}", "X-Scope-OrgID: {files: [tenant]}"];
    let tocsin = with_entries(&alertmanager, &headers).file("tenant", "b").start().await;
    std::fs::write(tocsin.directory().join("tenant"), "c").expect("a writable file");
    assert_eq!(tocsin.reload().await.0, 200);

    push_as(&tocsin, "c", "Down").await;
    wait_for_sent(&alertmanager, &["c: Down"]).await;
}

#[tokio::test]
async fn a_tenants_name_changes_only_with_a_reload_which_its_file_triggers() {
    let alertmanager = start_alertmanager().await;
    let headers = ["X-Scope-OrgID: {files: [tenant]}", ""];
    let tocsin = with_entries(&alertmanager, &headers).file("tenant", "b").start().await;
    tocsin.set_file("tenant", "\n");
    let (status, cause) = tocsin.reload().await;
    assert!(status == 500 && cause.contains("it is empty"), "{status} {cause}");
    push_as(&tocsin, "b", "First").await;
    wait_for_sent(&alertmanager, &[": First", "b: First"]).await;

    tocsin.set_file("tenant", "c");
    tocsin.wait_for_metric("alertmanager_config_last_reload_successful", 1.0).await;
    push_as(&tocsin, "b", "Second").await;
    push_as(&tocsin, "c", "Third").await;
    eventually("the new tenant's alert at both entries", || async {
        let has = |alert: &&str| posts_of(&alertmanager, alert) > 0;
        [": b Second", ": Third", "c: Third"].iter().all(has).then_some(())
    })
    .await;
    let sent = sent(&alertmanager);
    assert!(sent.iter().all(|it| !it.starts_with("c: ") || it == "c: Third"), "{sent:?}");
}

#[tokio::test]
async fn a_missing_tenant_file_fails_a_reload_and_holds_the_alerts_at_startup() {
    let alertmanager = start_alertmanager().await;
    let headers = ["X-Scope-OrgID: {values: [a]}", "X-Scope-OrgID: {files: [tenant]}"];
    let mut tocsin = with_entries(&alertmanager, &headers).file("tenant", "typo").start().await;
    push_as(&tocsin, "typo", "Down").await;

    std::fs::remove_file(tocsin.directory().join("tenant")).expect("a removable file");
    let (status, cause) = tocsin.reload().await;
    assert!(status == 500 && cause.contains("tenant"), "{status} {cause}");
    wait_for_finding(&tocsin, "the last reload failed").await;

    tocsin.crash_and_restart().await;
    for tenant in ["typo", "unknown"] {
        assert_eq!(try_push(&tocsin, tenant, named("Meanwhile")).await.0, 503);
    }
    push_as(&tocsin, "a", "Other").await;
    eventually("the other entry's alert", || async {
        (posts_of(&alertmanager, "a: Other") > 0).then_some(())
    })
    .await;
    let earlier = posts_of(&alertmanager, "typo: Down");
    tocsin.set_file("tenant", "typo");
    eventually("the held alert", || async {
        (posts_of(&alertmanager, "typo: Down") > earlier).then_some(())
    })
    .await;
    eventually("the alert that got a 503", || async {
        (posts_of(&alertmanager, "typo: Meanwhile") > 0).then_some(())
    })
    .await;
    assert_eq!(try_push(&tocsin, "unknown", named("Meanwhile")).await.0, 403);
}

#[tokio::test]
async fn two_tenants_are_a_warning_if_no_entry_sends_any() {
    let alertmanager = start_alertmanager().await;
    let tocsin = with_entries(&alertmanager, &[""]).start().await;
    for tenant in ["a", "b"] {
        push_as(&tocsin, tenant, "Down").await;
    }
    let warning = "! Pushes         tocsin merges the alerts of the tenants \"a\", \"b\"";
    wait_for_check(&tocsin, 0, &["Forwarding works, with warnings", warning]).await;
    assert!(is_forwarding(&tocsin).await);
}

#[tokio::test]
async fn an_alert_that_tocsin_raises_about_a_tenant_goes_only_to_it() {
    let alertmanager = start_alertmanager().await;
    let headers = ["X-Scope-OrgID: {values: [a]}", "X-Scope-OrgID: {values: [b]}"];
    let mut tocsin = with_entries(&alertmanager, &headers)
        .file("jobs.yml", "expected_alerts: [{name: up, matchers: [__tenant__=a], within: 1s}]")
        .flag("--config.file=jobs.yml")
        .build();
    let config =
        std::fs::read_to_string(tocsin.directory().join("prometheus.yml")).expect("a file");
    let drop_labels = "  alert_relabel_configs: [{action: labelkeep, regex: alertname}]\n";
    tocsin.set_config(&(config + drop_labels));
    tocsin.start().await;

    // The Alertmanager shows no routes, so `RuleEngineSilent` gets none of the Watchdog's labels.
    let mut watchdog = named("Watchdog");
    watchdog["endsAt"] = ago(-2).into();
    watchdog["generatorURL"] = "http://ruler/graph?g0.expr=up".into();
    assert_eq!(try_push(&tocsin, "a", watchdog).await.0, 200);
    eventually("both alerts", || async {
        let has = |alert: &&str| posts_of(&alertmanager, alert) > 0;
        ["a: ExpectedAlertMissing", "a: RuleEngineSilent"].iter().all(has).then_some(())
    })
    .await;

    // An entry's alerts are sent in order.
    push_as(&tocsin, "b", "Last").await;
    eventually("b's own", || async { (posts_of(&alertmanager, "b: Last") > 0).then_some(()) })
        .await;
    assert!(sent(&alertmanager).iter().all(|it| it.starts_with("a: ") || it == "b: Last"));
}
