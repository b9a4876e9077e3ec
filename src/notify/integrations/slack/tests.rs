//! Slack requests, responses and message updates.

use std::sync::Arc;

use super::*;
use crate::config::alertmanager::Integration as Settings;
use crate::model::{FailureReason, Notification};
use crate::net::testing::MockResponse;
use crate::notify::Integration;
use crate::notify::testing::{
    self, MockService, firing, resolved, send, send_with_handler, with_long_text,
};

const MINIMAL_CONFIG: &str =
    "slack_configs: [{api_url: '$URL/services/T0/hunter2', channel: '#ops'}]";

/// The expected request was captured from Alertmanager 0.33.1. The only difference is that tocsin
/// escapes the label value `<eu>`.
#[tokio::test]
async fn default_request_matches_alertmanager() {
    let yaml = "slack_configs:\n- {api_url: '$URL/slack', fields: [{title: t, value: v}], \
                actions: [{type: button, text: t, url: 'http://x', name: n}]}";
    let sent = send(yaml, firing()).await;
    sent.post("/slack", "application/json");
    assert_eq!(
        sent.body(),
        concat!(
            r#"{"username":"Alertmanager","attachments":[{"title":"[FIRING:1] HighCPU (\u0026lt;eu\u0026gt; critical)","#,
            r#""title_link":"http://am.example/#/alerts?receiver=team","text":"","#,
            r#""fallback":"[FIRING:1] HighCPU (\u0026lt;eu\u0026gt; critical) | http://am.example/#/alerts?receiver=team","#,
            r#""callback_id":"","fields":[{"title":"t","value":"v","short":false}],"#,
            r#""actions":[{"type":"button","text":"t","url":"http://x"}],"footer":"","color":"danger","#,
            r#""mrkdwn_in":["fallback","pretext","text"]}]}"#,
            "\n"
        )
    );
    assert_eq!(send(yaml, resolved()).await.json()["attachments"][0]["color"], "good");
}

#[tokio::test]
async fn every_config_key_is_applied() {
    let yaml = r#"slack_configs:
- api_url: '$URL/'
  channel: '#{{ .Status }}'
  username: u
  color: c
  title: '{{ .CommonAnnotations.text }}'
  title_link: tl
  pretext: p
  text: t
  message_text: mt
  short_fields: true
  fields: [{title: a, value: b}, {title: c, value: '{{ .Status }}', short: false}]
  footer: f
  fallback: fb
  callback_id: ci
  icon_emoji: ':x:'
  icon_url: iu
  image_url: im
  thumb_url: th
  link_names: true
  mrkdwn_in: [text]
  actions: [{type: button, text: x, name: n, value: v, style: danger, confirm: {text: sure, title: s, ok_text: o, dismiss_text: d}}]
"#;
    let body = send(yaml, with_long_text(1025)).await.json();
    assert_eq!(
        body,
        serde_json::json!({"channel": "#firing", "username": "u", "icon_emoji": ":x:", "icon_url": "iu",
            "link_names": true, "text": "mt", "attachments": [{"title": format!("{}…", "汉".repeat(1023)),
            "title_link": "tl", "pretext": "p", "text": "t", "fallback": "fb", "callback_id": "ci",
            "fields": [{"title": "a", "value": "b", "short": true}, {"title": "c", "value": "firing", "short": false}],
            "actions": [{"type": "button", "text": "x", "style": "danger", "name": "n", "value": "v",
            "confirm": {"text": "sure", "title": "s", "ok_text": "o", "dismiss_text": "d"}}],
            "image_url": "im", "thumb_url": "th", "footer": "f", "color": "c", "mrkdwn_in": ["text"]}]})
    );
}

/// Alertmanager would post this message with empty fields.
#[tokio::test]
async fn a_template_that_fails_still_notifies() {
    let yaml = "slack_configs: [{api_url: '$URL/', title: '{{ .Nope }}', color: '{{ template \"none\" }}'}]";
    let attachment = send(yaml, firing()).await.json()["attachments"][0].clone();
    assert_eq!(attachment["title"], "[FIRING:1] HighCPU");
    let text = attachment["text"].as_str().unwrap();
    assert!(
        text.contains("firing: alertname=HighCPU") && text.contains("The template of title failed"),
        "{text}"
    );
    assert!(text.contains("The template of color failed"), "{text}");
}

fn json(body: &str) -> MockResponse {
    (200, vec![("content-type", "application/json; charset=utf-8".to_owned())], body.to_owned())
}

#[tokio::test]
async fn replies_are_classified() {
    let failure = async |response: MockResponse| {
        let sent = send_with_handler(MINIMAL_CONFIG, firing(), move |_| response.clone()).await;
        sent.result.map_err(|failure| (failure.retry, failure.reason, failure.error))
    };
    for success in [r#"{"ok":true}"#, r#"{"success":true}"#, r#"{"result":"success","msg":""}"#] {
        assert_eq!(failure(json(success)).await.err(), None, "{success}");
    }
    for (other, retry) in [
        (r#"{"success":false,"error":"no room"}"#, false),
        (r#"{"ok":false,"success":true}"#, false),
        (r#"{"result":"login required"}"#, true),
    ] {
        assert_eq!(failure(json(other)).await.unwrap_err().0, retry, "{other}");
    }
    let repeated = format!("{{\"ok\":true,\"message\":\"{}\"}}", "x".repeat(64 << 10));
    assert!(failure(json(&repeated)).await.is_ok());
    let text = |text: &str| format!("channel \"#ops\": {text}");
    assert_eq!(
        failure(json("{\"ok\":false,\"error\":\"channel_not_found\"}")).await,
        Err((
            false,
            FailureReason::ClientError,
            text("error response from Slack: channel_not_found")
        ))
    );
    assert_eq!(
        failure((200, Vec::new(), "no_text".to_owned())).await,
        Err((false, FailureReason::ClientError, text("error response from Slack: no_text")))
    );
    let (retry, reason, error) = failure(json("{")).await.unwrap_err();
    assert_eq!((retry, reason), (true, FailureReason::Other));
    assert!(error.starts_with("channel \"#ops\": could not unmarshal JSON response"), "{error}");
    assert_eq!(
        failure((404, Vec::new(), "no_team".to_owned())).await,
        Err((false, FailureReason::ClientError, text("unexpected status code 404: no_team")))
    );
}

#[tokio::test]
async fn classifies_statuses_and_redacts_secrets() {
    testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
    testing::assert_redacts(MINIMAL_CONFIG, &["hunter2"]).await;
    let token = "slack_configs: [{app_token: xoxb-hunter2, app_url: '$URL/api', channel: c}]";
    testing::assert_redacts(token, &["xoxb-hunter2"]).await;
    let sent = send(token, firing()).await;
    assert_eq!(sent.seen[0].header("authorization"), Some("Bearer xoxb-hunter2"));
    assert_eq!(sent.seen[0].uri.path(), "/api");
}

#[tokio::test(start_paused = true)]
async fn the_configured_timeout_applies() {
    let yaml = "slack_configs: [{api_url: '$URL/', timeout: 1s}]";
    let failure = testing::send_to_unresponsive(yaml, firing()).await.unwrap_err();
    assert!(
        failure.retry && failure.error.ends_with("configured slack timeout reached (1s)"),
        "{failure:?}"
    );
}

fn replacing(url: &str) -> Integration {
    following_up(url, "update_message: true")
}

/// An integration with a bot token and `keys` that uses `/post` and `/update` on a mock server.
fn following_up(url: &str, keys: &str) -> Integration {
    let yaml = &format!(
        "global: {{slack_api_url: 'https://slack.com/api/chat.postMessage'}}\n---\n\
         slack_configs: [{{channel: '#ops', {keys}, http_config: {{authorization: {{credentials: xoxb}}}}}}]"
    );
    testing::integration_with(yaml, |settings, build| {
        let Settings::Slack(config) = settings else { panic!("Slack") };
        let notifier = Slack::new(config, build).unwrap();
        assert_eq!(notifier.update_url, "https://slack.com/api/chat.update");
        let api_url =
            crate::config::Source::Inline(crate::config::Secret::new(&format!("{url}/post")));
        let api_url = SecretField::literal("api_url", &api_url);
        Box::new(Slack { api_url, update_url: format!("{url}/update"), ..notifier })
    })
}

#[tokio::test]
async fn an_uneditable_message_is_posted_again() {
    let service = MockService::with_handler(|seen| match seen.uri.path() {
        "/update" => json(r#"{"ok":false,"error":"message_not_found"}"#),
        _ => json(r#"{"ok":true,"ts":"18.5","channel":"C024"}"#),
    })
    .await;
    let text = |text: &str| ReceiverValue::Text(text.to_owned());
    let kept =
        [("channelId".to_owned(), text("C024")), ("threadTs".to_owned(), text("17.5"))].into();
    let later = Notification { receiver_data: Some(Arc::new(kept)), ..firing() };
    let again = testing::attempt(&replacing(&service.url()), later).await.unwrap();
    assert_eq!(again.receiver_data.unwrap()["threadTs"], text("18.5"));
    let body: serde_json::Value = serde_json::from_slice(&service.seen()[1].body).unwrap();
    assert_eq!((&body["channel"], &body["ts"]), (&"#ops".into(), &serde_json::Value::Null));
}

#[tokio::test]
async fn a_later_notification_replaces_the_message() {
    let service =
        MockService::with_handler(|_| json(r#"{"ok":true,"ts":"17.5","channel":"C024"}"#)).await;
    let integration = replacing(&service.url());
    let kept = testing::attempt(&integration, firing()).await.unwrap().receiver_data.unwrap();
    let text = |text: &str| ReceiverValue::Text(text.to_owned());
    assert_eq!(
        kept,
        [("channelId".to_owned(), text("C024")), ("threadTs".to_owned(), text("17.5"))].into()
    );
    let later = Notification { receiver_data: Some(Arc::new(kept.clone())), ..resolved() };
    let again = testing::attempt(&integration, later).await.unwrap();
    assert_eq!(again.receiver_data, None);
    let bodies: Vec<serde_json::Value> =
        service.seen().iter().map(|seen| serde_json::from_slice(&seen.body).unwrap()).collect();
    assert_eq!((service.seen()[0].uri.path(), service.seen()[1].uri.path()), ("/post", "/update"));
    assert_eq!(
        (&bodies[0]["channel"], &bodies[0]["ts"]),
        (&"#ops".into(), &serde_json::Value::Null)
    );
    assert_eq!((&bodies[1]["channel"], &bodies[1]["ts"]), (&"C024".into(), &"17.5".into()));
    // Incomplete receiver data leads to a new message.
    let half = [("threadTs".to_owned(), text("17.5"))].into();
    let new = Notification { receiver_data: Some(Arc::new(half)), ..firing() };
    testing::attempt(&integration, new).await.unwrap();
    assert_eq!(service.seen()[2].uri.path(), "/post");
}

#[tokio::test]
async fn later_notifications_reply_in_the_thread() {
    let first = r##"/post "#ops" null null"##;
    let (edit, reply) = (r#"/update "C024" "17.5" null"#, r#"/post "C024" null "17.5""#);
    for (keys, expected) in [
        ("post_updates_to_thread: true", vec![first, reply]),
        ("post_updates_to_thread: true, update_message: true", vec![first, edit, reply]),
    ] {
        let service =
            MockService::with_handler(|_| json(r#"{"ok":true,"ts":"17.5","channel":"C024"}"#))
                .await;
        let integration = following_up(&service.url(), keys);
        let kept = testing::attempt(&integration, firing()).await.unwrap().receiver_data;
        let later = Notification { receiver_data: kept.map(Arc::new), ..resolved() };
        // The first message stays the root of the thread.
        assert_eq!(testing::attempt(&integration, later).await.unwrap().receiver_data, None);
        let requests = service.seen().into_iter().map(|seen| {
            let body: serde_json::Value = serde_json::from_slice(&seen.body).unwrap();
            format!("{} {} {} {}", seen.uri, body["channel"], body["ts"], body["thread_ts"])
        });
        assert_eq!(requests.collect::<Vec<_>>(), expected);
    }
}

#[tokio::test]
async fn the_minimal_message_does_not_replace_a_full_one() {
    let service = MockService::with_handler(|seen| match seen.uri.path() {
        "/update" => json(r#"{"ok":false,"error":"msg_too_long"}"#),
        _ => json(r#"{"ok":true,"ts":"17.5","channel":"C024"}"#),
    })
    .await;
    let integration = replacing(&service.url());
    let kept = testing::attempt(&integration, firing()).await.unwrap().receiver_data;
    let later = Notification { receiver_data: kept.map(Arc::new), ..firing() };
    testing::attempt(&integration, later).await.unwrap();
    let paths: Vec<_> = service.seen().iter().map(|seen| seen.uri.path().to_owned()).collect();
    assert_eq!(paths, ["/post", "/update", "/post"]);
}
