//! The files that hold the backup's tokens and passwords.

use serde_json::Value;

use crate::harness::{Sink, Tocsin, TocsinBuilder, eventually, wait_for_check};

async fn start(sink: &Sink, integrations: &str) -> Tocsin {
    let config =
        format!("route: {{receiver: backup}}\nreceivers: [{{name: backup, {integrations}}}]");
    let builder = TocsinBuilder::forwarding_to(&[sink.address().to_string()])
        .file("fallback.yml", config)
        .file("url", format!("http://{}/", sink.address()))
        .file("token", "first")
        .file("empty", "");
    builder.flag("--config.file=fallback.yml").start().await
}

fn webhook(http_config: &str) -> String {
    format!(
        "webhook_configs: [{{url_file: url, send_resolved: false, http_config: {{{http_config}}}}}]"
    )
}

#[tokio::test]
async fn a_file_that_is_gone_fails_the_check() {
    let sink = Sink::start().await;
    let address = sink.address();
    let oauth2 =
        format!("{{client_id: a, client_secret_file: token, token_url: 'http://{address}/'}}");
    let email =
        format!("to: a@example.org, from: b@example.org, smarthost: '{address}', auth_username: b");
    for integration in [
        webhook("authorization: {credentials_file: token}"),
        webhook("basic_auth: {username: a, password_file: token}"),
        webhook("http_headers: {X-Key: {files: [token]}}"),
        webhook(&format!("oauth2: {oauth2}")),
        format!("email_configs: [{{{email}, auth_xoauth2: {oauth2}}}]"),
    ] {
        let tocsin = start(&sink, &integration).await;
        std::fs::remove_file(tocsin.directory().join("token")).expect("the token");
        wait_for_check(&tocsin, 1, &["✗ Backup", "is unusable", "token: No such file"]).await;
    }
}

#[tokio::test]
async fn a_changed_token_warns_until_the_next_delivery_and_an_upgrade_is_no_change() {
    let sink = Sink::start().await;
    let login = "basic_auth: {username_file: token, password_file: empty}";
    let mut tocsin = start(&sink, &webhook(login)).await;
    tocsin.command(&["check", "--drill"]).await;
    wait_for_check(&tocsin, 1, &["✓ Backup"]).await;

    // 0.8.0 stored nothing about tokens.
    let mut stored = stored_evidence(&tocsin).await;
    tocsin.stop().await;
    let version = stored["integrations"]["backup/webhook[0]"].as_object_mut().expect("a version");
    version.remove("tokens").expect("its tokens");
    tocsin.set_file("data/check.json", &stored.to_string());
    tocsin.start().await;
    wait_for_check(&tocsin, 1, &["✓ Backup"]).await;

    tocsin.set_file("token", "second");
    wait_for_check(&tocsin, 1, &["! Backup", "since its token or password file changed"]).await;
    tocsin.command(&["check", "--drill"]).await;
    wait_for_check(&tocsin, 1, &["✓ Backup"]).await;
}

async fn stored_evidence(tocsin: &Tocsin) -> Value {
    let path = tocsin.directory().join("data/check.json");
    eventually("check.json", || async { serde_json::from_slice(&std::fs::read(&path).ok()?).ok() })
        .await
}
