//! A preview renders the whole message, and neither opens a connection nor starts a program.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::sync::Arc;

use super::services::{SERVICES, Service};
use crate::model::Notification;
use crate::notify::testing::{self, firing, resolved, with_long_text};
use crate::notify::{Integration, Metrics, NotifyContext, SeriesLabels};

async fn preview(integration: &Integration, notification: Notification) -> Vec<String> {
    let metrics = Metrics::new(SeriesLabels::default()).unwrap();
    integration.preview(notification, &metrics).await.warnings
}

#[tokio::test]
#[ignore = "slow"]
async fn a_preview_has_the_warnings_of_a_real_message_and_makes_no_request() {
    let mut with_warnings = 0;
    for (name, _) in SERVICES {
        let service = Service::start(name, "").await;
        assert_eq!(preview(&service.integration, resolved()).await, [""; 0], "{name}");
        let warnings = preview(&service.integration, with_long_text(40_000)).await;
        assert!(service.server.seen().is_empty(), "{name}");
        assert_eq!(warnings, service.send(with_long_text(40_000)).await.receipt.warnings, "{name}");
        with_warnings += usize::from(!warnings.is_empty());
    }
    assert!(with_warnings > 0);
}

#[tokio::test]
async fn a_preview_reports_errors_without_fetching_a_token() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let oauth2 = "{client_id: i, client_secret: s, token_url: 'http://HOST/token'}";
    for (yaml, field) in [
        (
            "webhook_configs: [{url: 'http://HOST', payload: {a: BAD}, http_config: {oauth2: OAUTH}}]",
            "payload.a",
        ),
        (
            "wechat_configs: [{api_url: 'http://HOST', api_secret: s, corp_id: c, message: BAD}]",
            "message",
        ),
        (
            "jira_configs: [{api_url: 'http://HOST', project: P, issue_type: Bug, summary: BAD}]",
            "summary",
        ),
        ("jira_configs: [{api_url: 'http://HOST', project: BAD, issue_type: Bug}]", "project"),
        ("email_configs: [{smarthost: 'HOST', from: a@b.org, to: c@d.org, html: BAD}]", "html"),
        (
            "email_configs: [{smarthost: 'HOST', from: a@b.org, to: c@d.org, html: BAD, auth_username: u, auth_xoauth2: OAUTH}]",
            "html",
        ),
    ] {
        let yaml = yaml.replace("OAUTH", oauth2).replace("BAD", "'{{ .Nope }}'");
        let yaml = yaml.replace("HOST", &listener.local_addr().unwrap().to_string());
        let warnings = preview(&testing::integration(&yaml), firing()).await;
        let [error] = &warnings[..] else { panic!("{yaml}: {warnings:?}") };
        assert!(error.starts_with("cannot be rendered: "), "{error}");
        assert!(error.contains(field) && error.contains("Nope"), "{error}");
        assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock, "{yaml}");
    }
}

#[tokio::test]
async fn a_preview_starts_no_program() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("ran");
    let yaml = format!("exec_configs: [{{command: [/bin/sh, -c, ': > {}']}}]", file.display());
    let context = Arc::new(NotifyContext { allow_exec: true, ..(*testing::context()).clone() });
    let config = &testing::receiver(&yaml).integrations[0];
    let integration = Integration::new("team", config, &context).unwrap();
    assert_eq!(preview(&integration, firing()).await, [""; 0]);
    assert!(!file.exists());
    testing::attempt(&integration, firing()).await.unwrap();
    assert!(file.exists());
}
