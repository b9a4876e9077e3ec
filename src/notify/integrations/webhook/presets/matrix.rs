//! Matrix: sends to an unencrypted room through a homeserver. The URL holds the server and the room
//! ID: `https://matrix.example.org/!room:example.org`.

use ::http::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::config::Secret;
use crate::net::Response;
use crate::notify::attempt::Attempt;
use crate::notify::data::key_hash;
use crate::notify::integrations::webhook::preset::{
    Draft, Preset, Role, TEXT, TEXT_LINK, TITLE, merged,
};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::response::ResponsePolicy;

/// An event may have 65,536 bytes, including what the server adds.
const MAX_REQUEST_BYTES: usize = 60_000;
/// The limit for each of the text and the HTML.
const MAX_TEXT_BYTES: usize = 20_000;

const HTML: &str = "{{ template \"_tocsin.preset.matrix\" . }}";

#[derive(Debug)]
pub(super) struct Matrix;

impl Preset for Matrix {
    fn body(&self) -> Value {
        json!({
            "msgtype": "m.text",
            "body": format!("{TITLE}\n{TEXT}"),
            "format": "org.matrix.custom.html",
            "formatted_body": HTML,
        })
    }

    fn message_link(&self) -> Option<&'static str> {
        Some(TEXT_LINK)
    }

    fn method(&self) -> Method {
        Method::PUT
    }

    fn routing(&self, _given: &Value) -> &'static [&'static str] {
        &["m.mentions"]
    }

    fn roles(&self) -> Vec<(&'static str, Role)> {
        vec![
            ("/body", Role::Message(Limit::Bytes(MAX_TEXT_BYTES), Markup::Mentions)),
            ("/formatted_body", Role::Html),
        ]
    }

    fn max_request_bytes(&self) -> usize {
        MAX_REQUEST_BYTES
    }

    /// An empty `m.mentions` stops clients from finding mentions in the text. A configured `body`
    /// may contain some on purpose.
    fn merge(&self, given: Value) -> Value {
        let mentions =
            if given.get("body").is_none() { json!({"m.mentions": {}}) } else { Value::Null };
        merged(merged(self.body(), mentions), given)
    }

    fn finish(&self, attempt: &mut Attempt, _secret: Option<&Secret>, draft: &mut Draft) {
        if let Value::Object(fields) = &mut draft.body {
            // Send only the text if the HTML is too long to send, since it cannot be truncated, or
            // if a template failed, since only the text reports that.
            let html = fields.get("formatted_body").and_then(Value::as_str).unwrap_or_default();
            if html.is_empty()
                || html.len() > MAX_TEXT_BYTES
                || !attempt.template_errors().is_empty()
            {
                fields.remove("format");
                fields.remove("formatted_body");
            }
        }
        let path = draft.url.path().trim_end_matches('/');
        let (server, room) = path.rsplit_once('/').unwrap_or(("", path));
        let api = "_matrix/client/v3/rooms";
        let path = format!("{server}/{api}/{room}/send/m.room.message/{}", transaction(attempt));
        draft.url.set_path(&path);
    }

    fn policy(&self) -> ResponsePolicy {
        ResponsePolicy { details, ..ResponsePolicy::default() }
    }
}

/// The transaction ID. Retries of one delivery share it, so the server deduplicates them.
fn transaction(attempt: &Attempt) -> String {
    let notification = attempt.notification();
    let at = notification.at.unix_seconds();
    key_hash(&format!(
        "{}\n{}\n{at}\n{}",
        notification.group_key, notification.integration, notification.delivery
    ))
}

/// Extracts the message from a Matrix error response.
fn details(response: &Response) -> String {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct ErrorResponse {
        errcode: String,
        error: String,
    }
    match serde_json::from_slice(&response.body) {
        Ok(ErrorResponse { errcode, error }) if !errcode.is_empty() => {
            format!("{errcode}: {error}")
        }
        _ => String::from_utf8_lossy(&response.body).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::model::DeliveryId;
    use crate::notify::testing::{self, MockService, firing, with_long_text};

    const MINIMAL_CONFIG: &str = "webhook_configs: [{preset: matrix, url: '$URL/!r:example.org', \
        http_config: {authorization: {credentials: hunter2}}}]";

    #[tokio::test]
    async fn puts_an_event() {
        let sent = testing::send(MINIMAL_CONFIG, firing()).await;
        let seen = &sent.seen[0];
        let (path, transaction) = seen.uri.path().rsplit_once('/').unwrap();
        assert_eq!(seen.method.as_str(), "PUT");
        assert_eq!(path, "/_matrix/client/v3/rooms/!r:example.org/send/m.room.message");
        assert_eq!(transaction.len(), 64);
        assert_eq!(seen.header("authorization"), Some("Bearer hunter2"));
        assert_eq!(seen.header("content-type"), Some("application/json"));
        assert_eq!(
            sent.body(),
            r#"{"body":"[FIRING:1] HighCPU (<eu> critical)\nFIRING HighCPU <eu> critical\n"#
                .to_owned()
                + r#"summary: CPU ☃ is \"hot\"\n\n"#
                + "Acknowledge: http://am.example/#/ack?receiver=team&label.alertname=HighCPU"
                + r#"","format":"org.matrix.custom.html","formatted_body":"#
                + r#""<b>[FIRING:1] HighCPU (&lt;eu&gt; critical)</b><ul><li>"#
                + r#"<b>FIRING</b> HighCPU &lt;eu&gt; critical<br>summary: "#
                + r#"CPU ☃ is &#34;hot&#34;<br><a href=\""#
                + r#"http://prom/graph?g0.expr=a&amp;b\">Source</a></li></ul>"#
                + r#"<a href=\"http://am.example/#/ack?receiver=team&label.alertname=HighCPU\">"#
                + r#"Acknowledge</a>","#
                + "\"m.mentions\":{},\"msgtype\":\"m.text\"}\n"
        );
        assert!(sent.result.is_ok());
    }

    #[tokio::test]
    async fn retries_reuse_the_transaction_id() {
        let service = MockService::start().await;
        let integration = testing::integration(&MINIMAL_CONFIG.replace("$URL", &service.url()));
        let mut notification = firing();
        testing::attempt(&integration, notification.clone()).await.unwrap();
        (notification.attempt, notification.deadline) =
            (2, notification.deadline + Duration::from_secs(9));
        testing::attempt(&integration, notification.clone()).await.unwrap();
        notification.delivery = DeliveryId(2);
        testing::attempt(&integration, notification).await.unwrap();
        let seen = service.seen();
        assert_eq!(seen[0].uri, seen[1].uri);
        assert_ne!(seen[0].uri, seen[2].uri);
    }

    #[tokio::test]
    async fn payload_overrides_preset_fields() {
        let keys = "payload: {msgtype: m.notice, body: '{{ .Status }}', formatted_body: ''}, url: '$URL/base/%23{{ .Status }}/'";
        let sent =
            testing::send(&MINIMAL_CONFIG.replace("url: '$URL/!r:example.org'", keys), firing())
                .await;
        let path = sent.seen[0].uri.path();
        assert!(
            path.starts_with("/base/_matrix/client/v3/rooms/%23firing/send/m.room.message/"),
            "{path}"
        );
        assert_eq!(sent.body(), "{\"body\":\"firing\",\"msgtype\":\"m.notice\"}\n");
    }

    #[tokio::test]
    async fn long_text_is_truncated_and_long_html_omitted() {
        let text = "payload: {body: 'x{{ .CommonAnnotations.text }}', formatted_body: '<b>{{ .CommonAnnotations.text }}</b>'}, url:";
        let body =
            testing::send(&MINIMAL_CONFIG.replace("url:", text), with_long_text(7000)).await.json();
        assert_eq!(body["body"], format!("x{}", testing::shortened_text(6665)));
        assert_eq!((body.get("formatted_body"), body.get("format")), (None, None));
    }

    #[tokio::test]
    async fn a_template_that_fails_still_notifies() {
        let keys = "payload: {formatted_body: '{{ .Nope }}'}, url:";
        let body = testing::send(&MINIMAL_CONFIG.replace("url:", keys), firing()).await.json();
        assert!(body["body"].as_str().unwrap().starts_with("[FIRING:1] HighCPU"), "{body}");
        assert_eq!(body.get("formatted_body"), None);
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["hunter2"]).await;
        let sent = testing::send_with_handler(MINIMAL_CONFIG, firing(), |_| {
            (403, Vec::new(), r#"{"errcode":"M_FORBIDDEN","error":"not in room"}"#.to_owned())
        });
        let failure = sent.await.result.unwrap_err();
        assert_eq!(failure.error, "unexpected status code 403: M_FORBIDDEN: not in room");
    }
}
