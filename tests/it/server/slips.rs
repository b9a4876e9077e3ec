//! Mistakes in a deployment that lose or repeat pages are named where an operator looks.

use jiff::{SignedDuration, Timestamp};
use reqwest::Method;
use serde_json::json;

use crate::harness::{Api, Sink, TocsinBuilder, ago, eventually, firing, plain_client};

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

#[tokio::test]
async fn a_401_counts_as_a_rejected_push_only_with_credentials() {
    let hash = bcrypt::hash("new", 4).expect("a hash");
    let mut tocsin = TocsinBuilder::forwarding_to(&[])
        .file("web.yml", format!("basic_auth_users: {{sender: '{hash}'}}"))
        .flag("--web.config.file=web.yml")
        .build();
    tocsin.spawn();
    let address = tocsin.address();
    let [anonymous, new, old] = ["", "sender:new@", "sender:old@"].map(|login| {
        let client = plain_client().build().expect("a client");
        Api::with_client(client, format!("http://{login}{address}"))
    });
    new.wait_for_metric("tocsin_pushes_rejected_total", 0.0).await;

    for (sender, alerts, status, count) in
        [(&anonymous, 1, 401, 0.0), (&new, 1, 200, 0.0), (&old, 0, 401, 0.0), (&old, 1, 401, 1.0)]
    {
        assert_eq!(sender.push(&firing(0..alerts)).await, Ok(status));
        assert_eq!(new.metric("tocsin_pushes_rejected_total", &["401"]).await, Some(count));
    }
}

#[tokio::test]
async fn a_client_that_resends_too_slowly_is_logged_once() {
    let config = format!("global: {{resolve_timeout: 1s}}\n{NO_RECEIVER}");
    let mut tocsin = TocsinBuilder::new(&config).start().await;
    let api = (*tocsin).clone();
    let push = async |client: &str, starts_at: Option<&str>, ends_at: Option<String>| {
        let alert =
            json!({ "labels": { "alertname": client }, "startsAt": starts_at, "endsAt": ends_at });
        let request = api.request(Method::POST, "/api/v2/alerts").header("user-agent", client);
        assert_eq!(request.json(&[alert]).send().await.expect("a response").status(), 200);
    };
    let start = ago(60);
    let start = Some(start.as_str());
    let soon = || Some((Timestamp::now() + SignedDuration::from_secs(1)).to_string());
    push("restarted", start, None).await;
    tocsin.stop().await;
    tocsin.start().await;
    for _round in 0..3 {
        push("cron", start, None).await;
        push("script", start, soon()).await;
        // Each push is a new firing, or follows an explicit resolve.
        push("events", None, None).await;
        push("flapping", start, None).await;
        push("flapping", start, Some(ago(1))).await;
        eventually("the alerts time out", || async {
            api.firing("alertname").await.iter().all(|name| name == "restarted").then_some(())
        })
        .await;
    }
    push("restarted", start, None).await;
    tocsin.stop().await;
    let log = tocsin.log();
    let lines: Vec<_> = log.lines().filter(|line| line.contains("before its client")).collect();
    let [cron, script] = lines[..] else { panic!("{log}") };
    for part in ["cron at 127.0.0.1", "valid_for=1s", "resent_after=", "resolve_timeout"] {
        assert!(cron.contains(part), "{cron}");
    }
    assert!(script.contains("script at 127.0.0.1") && script.contains("endsAt"), "{script}");
}

#[tokio::test]
async fn a_client_whose_alerts_have_always_ended_is_logged_once() {
    let mut tocsin = TocsinBuilder::new(NO_RECEIVER).start().await;
    let (start, end) = (ago(600), ago(300));
    for round in 0..6 {
        let advancing = ago(200 - 10 * round);
        for (client, starts_at, ends_at) in [
            ("behind", &start, &advancing),
            ("resolving", &start, &end),
            ("backfill", &advancing, &advancing),
        ] {
            let alert = json!({ "labels": { "alertname": client }, "startsAt": starts_at, "endsAt": ends_at });
            let request =
                tocsin.request(Method::POST, "/api/v2/alerts").header("user-agent", client);
            assert_eq!(request.json(&[alert]).send().await.expect("a response").status(), 200);
        }
    }
    tocsin.stop().await;
    let log = tocsin.log();
    let lines: Vec<_> = log.lines().filter(|line| line.contains("client's clock")).collect();
    assert!(matches!(lines[..], [line] if line.contains("behind at 127.0.0.1")), "{log}");
}

#[tokio::test]
async fn the_rule_that_drops_every_alertmanager_is_named() {
    let sink = Sink::start().await;
    let config = |key: &str| {
        format!(
            "alerting:\n  alertmanagers:\n    - static_configs: [{{targets: ['{}']}}]\n      \
             {key}: [{{action: keep, source_labels: [n], regex: '[0-9]'}}]\n",
            sink.address()
        )
    };
    let tocsin = TocsinBuilder::new(&config("relabel_configs")).start().await;
    tocsin.wait_for_log(&["prometheus.yml:4:", "[target-relabeling]"]).await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    let rule = "dropped by relabel_configs[0] of the entry at prometheus.yml:3:";
    for command in [&["queues"][..], &["explain", "n=0"]] {
        eventually(command[0], || async {
            tocsin.printed(command).await.contains(rule).then_some(())
        })
        .await;
    }
    tocsin.set_config(&config("alert_relabel_configs"));
    assert_eq!(tocsin.reload().await.0, 200);
    sink.wait_for(1).await;
    eventually("the rule is not listed", || async {
        (tocsin.json("/api/v1/queues").await["data"]["targetsDroppedBy"] == json!([])).then_some(())
    })
    .await;
}
