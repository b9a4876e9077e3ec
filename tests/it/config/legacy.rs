//! A config in the deprecated syntax works from end to end: alerts arrive as emails and PagerDuty
//! events, and `notify test` reaches its unrouted HipChat receiver.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::cli::notify_test::notify_test;
use crate::forwarding::transport::tunnel;
use crate::harness::{
    Authority, Behaviour, LOOPBACK, MailServer, MockServer, TocsinBuilder, ago, eventually, ok,
    server_config,
};

/// The config, pointed at the mock mail server and at a proxy that tunnels every host to one mock.
fn alertmanager_yml(mail: &MailServer, proxy: &str) -> String {
    let yaml = include_str!("../../fixtures/examples/legacy.yml");
    let services = format!(
        "smtp_smarthost: '{}'\n  smtp_tls_config: {{ca_file: ca.pem}}\n  \
         http_config: {{proxy_url: 'http://{proxy}', tls_config: {{ca_file: ca.pem, server_name: localhost}}}}",
        mail.address
    );
    let filled = yaml.replace("smtp_smarthost: 'localhost:25'", &services);
    assert_ne!(filled, yaml);
    filled
}

/// The recipient and the subject of each email, in order.
fn mails(mail: &MailServer) -> Vec<(String, String)> {
    let header = |lines: &[String], name: &str| {
        lines.iter().find_map(|line| line.strip_prefix(name)).unwrap_or_default().to_owned()
    };
    mail.mails().iter().map(|lines| (header(lines, "To: "), header(lines, "Subject: "))).collect()
}

/// The host, path, service key, type and description of each PagerDuty event, in order.
fn events(services: &MockServer) -> Vec<[String; 5]> {
    let event = |recorded: &crate::harness::RecordedRequest| {
        let body: Value = serde_json::from_slice(&recorded.body).unwrap_or_default();
        let text = |key: &str| body[key].as_str().unwrap_or_default().to_owned();
        let (host, path) = (recorded.header("host").to_owned(), recorded.uri.path().to_owned());
        [host, path, text("service_key"), text("event_type"), text("description")]
    };
    services.requests().iter().map(event).collect()
}

#[tokio::test]
async fn every_receiver_of_a_legacy_config_is_notified() {
    let authority = Authority::new("services");
    let mail = MailServer::start(Behaviour {
        extensions: vec!["STARTTLS", "AUTH PLAIN"],
        tls: Some(std::sync::Arc::new(server_config(&authority.issue(LOOPBACK), None))),
        ..Behaviour::default()
    })
    .await;
    let services = MockServer::start(|_| ok("taken")).await;
    services.set_tls(&authority.issue(LOOPBACK), None);
    let (proxy, _) = tunnel(services.address()).await;
    let tocsin = TocsinBuilder::new(&alertmanager_yml(&mail, &proxy))
        .file("ca.pem", &authority.pem)
        .start()
        .await;

    // Each alert's email recipient and PagerDuty service key.
    for (name, labels, to, key) in [
        ("TestRunFailed", &[("phase", "commissioning")][..], "site@contractor.example", ""),
        ("LampOut", &[("asset", "signal-12")], "", "signalling-key"),
        (
            "PointsJammed",
            &[("asset", "points-3"), ("line", "coastal"), ("impact", "stopped")],
            "officer@rail.example",
            "officer-key",
        ),
        ("HeaterOff", &[("asset", "points-3"), ("impact", "none")], "control@rail.example", ""),
        ("BreakerOpen", &[("asset", "substation"), ("impact", "stopped")], "", "power-key"),
        ("GateOpen", &[("asset", "substation")], "control@rail.example", ""),
    ] {
        let (mails_before, events_before) = (mails(&mail).len(), events(&services).len());
        let mut all: BTreeMap<&str, &str> = labels.iter().copied().collect();
        all.insert("alertname", name);
        // An alert that is older than `group_wait` is notified at once.
        assert_eq!(tocsin.push(&json!([{ "labels": all, "startsAt": ago(60) }])).await, Ok(200));
        let (wanted_mails, wanted_events) = (
            mails_before + usize::from(!to.is_empty()),
            events_before + usize::from(!key.is_empty()),
        );
        eventually(name, || async {
            let received = (mails(&mail).len(), events(&services).len());
            (received == (wanted_mails, wanted_events)).then_some(())
        })
        .await;
        if !to.is_empty() {
            let (received, subject) = mails(&mail).remove(mails_before);
            assert_eq!(received, to);
            assert!(subject.starts_with(&format!("[FIRING:1] {name}")), "{subject}");
        }
        if !key.is_empty() {
            let [host, path, received, kind, description] = events(&services).remove(events_before);
            assert_eq!((host.as_str(), kind.as_str()), ("events.pagerduty.com", "trigger"));
            assert_eq!(
                (path.as_str(), received.as_str()),
                ("/generic/2010-04-15/create_event.json", key)
            );
            assert!(description.starts_with(&format!("[FIRING:1] {name}")), "{description}");
        }
    }
    assert!(
        mail.received_lines().iter().any(|line| line.starts_with("AUTH PLAIN ")),
        "{:?}",
        mail.received_lines()
    );
    assert!(mail.received_lines().contains(&"[TLS]".to_owned()));
    eventually("every change is notified", || async {
        (tocsin.metric("tocsin_changes_pending", &[]).await? == 0.0).then_some(())
    })
    .await;
    tocsin.assert_balance().await;

    let arguments = ["--config.file=prometheus.yml", "--receiver=depot-chat"];
    let (code, printed, errors) = notify_test(tocsin.directory(), &arguments).await;
    let expected = "depot-chat/hipchat[0]: delivered: 200 OK: taken\n";
    assert_eq!((code, printed.as_str(), errors.as_str()), (Some(0), expected, ""));
    let recorded = services.requests();
    let room = recorded.last().expect("a message");
    assert_eq!(room.header("host"), "chat.rail.example");
    assert_eq!(
        room.uri.path_and_query().map(|path| path.as_str()),
        Some("/v2/room/412/notification?auth_token=depot-token")
    );
    let body: Value = serde_json::from_slice(&room.body).expect("JSON");
    assert_eq!((&body["message_format"], &body["notify"]), (&"html".into(), &true.into()));
    assert!(
        body["message"].as_str().is_some_and(|message| message.contains("TocsinTestNotification")),
        "{body}"
    );
}
