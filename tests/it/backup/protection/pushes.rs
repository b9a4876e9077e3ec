//! The check's warning of rejected pushes and lost events.

use reqwest::Method;
use serde_json::json;

use crate::harness::{Sink, TocsinBuilder, ago, eventually, firing, wait_for_check};

#[tokio::test]
async fn both_checks_name_the_client_and_the_reason() {
    let alertmanager = Sink::start().await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    let push = |client| tocsin.request(Method::POST, "/api/v2/alerts").header("user-agent", client);
    let number = json!([{ "labels": { "alertname": "ExportFailed", "exit_code": 2 } }]);
    for request in [push("export").json(&number), push("cron").body(""), push("cron").body("")] {
        assert!(request.send().await.expect("a response").status().is_client_error());
    }

    let warnings = [
        "Forwarding works, with warnings",
        "! Pushes",
        "rejected a push from export at 127.0.0.1: ExportFailed: ",
        "rejected a push from cron at 127.0.0.1: alerts in body is required",
    ];
    wait_for_check(&tocsin, 0, &warnings).await;
    wait_for_check(&tocsin, 0, &["! Senders", "ago; see Pushes"]).await;
    let output = tocsin.command(&["check", "--forwarding"]).await;
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{text}");
    assert_eq!(warnings.map(|warning| text.matches(warning).count()), [1; 4], "{text}");

    let note = tocsin.command(&["rejected"]).await.stderr;
    assert!(String::from_utf8_lossy(&note).contains("run `tocsin check`"));
}

#[tokio::test]
async fn a_full_store_and_an_oversized_body_are_named() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).flag("--alerts.max=1").start().await;
    assert_eq!(tocsin.push(&firing(0..2)).await, Ok(503));
    wait_for_check(&tocsin, 1, &["rejected a push", "the alert store is full"]).await;

    let oversized = "POST /api/v2/alerts HTTP/1.1\r\nHost: localhost\r\nUser-Agent: export\r\n\
                     Content-Type: application/json\r\nContent-Length: 1000000000\r\n\
                     Connection: close\r\n\r\n";
    assert!(tocsin.raw_request(oversized).await.starts_with("HTTP/1.1 413"));
    wait_for_check(&tocsin, 1, &["from export at 127.0.0.1: the request body is larger"]).await;
}

#[tokio::test]
async fn a_push_without_the_password_counts_unless_it_is_empty() {
    let users =
        format!("basic_auth_users: {{me: '{}'}}", bcrypt::hash("secret", 4).expect("a hash"));
    let builder = TocsinBuilder::forwarding_to(&[]).file("web.yml", users);
    let mut tocsin = builder.flag("--web.config.file=web.yml").build();
    tocsin.spawn();
    eventually("the port", || tocsin.get("/-/ready")).await;

    for (alerts, is_warned) in [(json!([]), false), (firing(0..1), true)] {
        assert_eq!(tocsin.push(&alerts).await, Ok(401));
        let check = tocsin.request(Method::GET, "/api/v1/check").basic_auth("me", Some("secret"));
        let text = check.send().await.expect("a response").text().await.expect("a body");
        assert_eq!(text.contains("at 127.0.0.1: 401 Unauthorized"), is_warned, "{text}");
    }
}

#[tokio::test]
async fn both_checks_name_a_lost_event_until_it_is_accepted() {
    let alertmanager = Sink::start().await;
    let mut tocsin =
        TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    let labels = json!({ "alertname": "LocalTime" });
    let ended = json!([
        { "labels": labels, "startsAt": ago(18_000), "endsAt": ago(14_400) },
        { "labels": { "alertname": "Succeeded" }, "endsAt": ago(60) },
    ]);
    wait_for_check(&tocsin, 0, &["Forwarding works"]).await;
    assert_eq!(tocsin.push(&ended).await, Ok(200));

    let warning = ["Forwarding works, with warnings", "  LocalTime had already ended on arrival"];
    wait_for_check(&tocsin, 0, &warning).await;
    tocsin.crash_and_restart().await;
    wait_for_check(&tocsin, 0, &warning).await;
    assert!(tocsin.printed(&["check", "--forwarding"]).await.contains(warning[1]));
    let path = &tocsin.json("/api/v1/check").await["path"];
    assert!(path["worst"].is_null() && path["notes"].to_string().contains("LocalTime"), "{path}");

    assert_eq!(tocsin.push(&json!([{ "labels": labels }])).await, Ok(200));
    eventually("the warning's end", || async {
        let text = tocsin.printed(&["check", "--forwarding"]).await;
        if text.contains("LocalTime") { None } else { Some(()) }
    })
    .await;
}
