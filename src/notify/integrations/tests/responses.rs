//! What a response means: a retry, the last resort, or the end.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::Value;

use super::services::{SERVICES, Service, json};
use crate::model::{DeliveryOutcome, FailureReason, Notification};
use crate::net::Response;
use crate::notify::failure::{Cause, Failure};
use crate::notify::response::ResponsePolicy;
use crate::notify::testing::{firing, mixed, with_long_text};

/// A plain webhook has no minimal form. Signal and WeChat reject with other responses than 400.
const WITHOUT_LAST_RESORT_ON_400: [&str; 3] = ["webhook", "signal", "wechat"];

/// The fields that identify an incident or a thread.
const KEYS: [&str; 6] =
    ["/dedup_key", "/alias", "/entity_id", "/groupKey", "/fields/labels", "/thread"];

#[tokio::test]
async fn rejected_content_is_followed_by_a_minimal_message_with_the_same_key() {
    for (name, _) in
        SERVICES.into_iter().filter(|(name, _)| !WITHOUT_LAST_RESORT_ON_400.contains(name))
    {
        let full = Service::start(name, "").await.send(mixed()).await;
        let rejection = Mutex::new(Some(json(400, "bad content")));
        let service =
            Service::intercepted(name, "", move |_| rejection.lock().unwrap().take()).await;
        let sent = service.send(mixed()).await;
        assert_eq!((sent.outcome.error(), sent.log.accepted.len()), (None, 1), "{name}");
        let minimal = &sent.log.accepted[0];
        let text = minimal.to_string();
        assert!(
            text.contains("HighCPU") && text.contains("a:9100") && !text.contains("b:9100"),
            "{name}: {text}"
        );
        assert_eq!(
            KEYS.map(|key| minimal.pointer(key)),
            KEYS.map(|key| full.message().pointer(key)),
            "{name}"
        );
        let warnings = &sent.receipt.warnings;
        assert!(
            warnings[0].starts_with("tried a minimal message after a rejection: "),
            "{name}: {warnings:?}"
        );
        assert_eq!(sent.receipt.omitted.len(), 1, "{name}");
    }
}

#[tokio::test]
async fn the_last_resort_is_sent_once_and_only_for_content() {
    for (name, status, body, requests) in [
        ("pagerduty", 400, "", 2),
        ("pagerduty", 401, "", 1),
        ("slack", 404, "", 1),
        ("slack", 200, r#"{"ok":false,"error":"msg_too_long"}"#, 2),
        ("slack", 200, r#"{"ok":false,"error":"channel_not_found"}"#, 1),
        ("wechat", 200, r#"{"errcode":45002}"#, 2),
        ("wecom", 200, r#"{"errcode":40058}"#, 2),
        (
            "msteams",
            200,
            "Webhook message delivery failed with error: HTTP error 413 with ContextId",
            2,
        ),
        ("webhook", 400, "", 1),
    ] {
        let service = Service::intercepted(name, "", move |_| Some(json(status, body))).await;
        let sent = service.send(firing()).await;
        assert!(matches!(sent.outcome, DeliveryOutcome::Failed { .. }), "{name}: {sent:?}");
        assert_eq!(sent.log.rejected.len(), requests, "{name}: {status} {body}");
    }
}

#[tokio::test]
async fn the_last_resort_of_a_preset_keeps_only_where_it_goes() {
    let keys = "payload: {topic: other, priority: 5, actions: nonsense},";
    let reject = |message: &Value| message.get("actions").map(|_| json(400, "invalid"));
    let sent = Service::intercepted("ntfy", keys, reject).await.send(firing()).await;
    let minimal = &sent.log.accepted[0];
    assert_eq!((&minimal["topic"], &minimal["priority"]), (&"other".into(), &5.into()));
}

#[tokio::test]
async fn a_shortened_message_that_was_rejected_is_not_reported_as_sent() {
    let rejection = Mutex::new(Some(json(413, "")));
    let service =
        Service::intercepted("discord", "", move |_| rejection.lock().unwrap().take()).await;
    let warnings = service.send(with_long_text(5000)).await.receipt.warnings;
    assert_eq!(warnings, ["tried a minimal message after a rejection: unexpected status code 413"]);
}

#[tokio::test]
async fn transient_errors_are_retried() {
    for (name, status, body) in [
        ("slack", 200, r#"{"ok":false,"error":"internal_error"}"#),
        ("slack", 200, r#"{"ok":false,"error":"service_unavailable"}"#),
        ("slack", 200, r#"{"ok":false,"error":"request_timeout"}"#),
        ("slack", 200, r#"{"ok":false,"error":"rate_limited"}"#),
        ("wechat", 200, r#"{"errcode":-1}"#),
        ("wechat", 200, r#"{"errcode":45009}"#),
        ("signal", 400, "Failed to send message"),
        ("msteams", 200, "Microsoft Teams endpoint returned HTTP error 429 with ContextId"),
        ("msteamsv2", 200, "Microsoft Teams endpoint returned HTTP error 429 with ContextId"),
        ("pagerduty", 408, ""),
    ] {
        let service = Service::intercepted(name, "", move |_| Some(json(status, body))).await;
        // A second attempt shows that the body was understood, not just unreadable.
        let sent = service.send(Notification { attempt: 2, ..firing() }).await;
        assert!(matches!(sent.outcome, DeliveryOutcome::Retry { .. }), "{name}: {sent:?}");
        assert_eq!(sent.log.rejected.len(), 1, "{name}");
    }
}

#[tokio::test]
async fn a_rate_limit_is_recognized_in_each_services_own_form() {
    let teams = "Microsoft Teams endpoint returned HTTP error 429 with ContextId";
    for (name, status, body, is_rate_limit) in [
        ("sns", 400, "<ErrorResponse><Error><Code>Throttling</Code></Error></ErrorResponse>", true),
        ("wechat", 200, r#"{"errcode":45009}"#, true),
        ("feishu", 400, r#"{"code":9499,"msg":"too many requests"}"#, true),
        ("dingtalk", 200, r#"{"errcode":130101}"#, true),
        ("msteams", 200, teams, true),
        ("wechat", 200, r#"{"errcode":-1}"#, false),
        ("dingtalk", 200, r#"{"errcode":-1}"#, false),
        ("feishu", 200, r#"{"code":2200}"#, false),
        ("webhook", 400, "upstream: unexpected status code 429", false),
        ("webhook", 503, "", false),
    ] {
        let service = Service::intercepted(name, "", move |_| Some(json(status, body))).await;
        let outcome = service.send(firing()).await.outcome;
        assert_eq!(outcome.rate_limit().is_some(), is_rate_limit, "{name}: {outcome:?}");
    }
}

#[tokio::test]
async fn the_reason_does_not_depend_on_what_the_body_quotes() {
    for (status, body, reason) in [
        (502, "unexpected status code 503", FailureReason::ServerError),
        (503, "unexpected status code 502", FailureReason::Overloaded),
        (200, "<html>unexpected status code 429</html>", FailureReason::Unrecognized),
    ] {
        let headers = vec![("retry-after", "3".to_owned())];
        let respond = move |_: &Value| Some((status, headers.clone(), body.to_owned()));
        let service = Service::intercepted("slack", "", respond).await;
        assert_eq!(service.send(firing()).await.outcome.reason(), Some(reason), "{status}");
    }
}

const LOGIN_PAGES: [&str; 3] = [
    "<!DOCTYPE html>\n<html><body>Sign in</body></html>",
    "\u{feff}\r\n<!-- gateway --><HTML lang=en>Sign in",
    "<script>location = '/login'</script>",
];

/// The services whose response body confirms the delivery.
const CONFIRMING: [&str; 8] =
    ["slack", "sns", "telegram", "rocketchat", "wechat", "dingtalk", "feishu", "wecom"];

/// Sends through a proxy that first responds 200 with each of `bodies`, and then recovers.
async fn assert_arrives_after(name: &'static str, bodies: &'static [&'static str]) {
    let requests = AtomicUsize::new(0);
    let proxy = move |_: &Value| {
        let body = bodies.get(requests.fetch_add(1, Ordering::Relaxed))?;
        let kind = if body.starts_with('{') { "application/json" } else { "text/html" };
        Some((200, vec![("content-type", kind.to_owned())], (*body).to_owned()))
    };
    let service = Service::intercepted(name, "", proxy).await;
    for (attempt, body) in (1..).zip(bodies) {
        let sent = service.send(Notification { attempt, ..firing() }).await;
        assert!(matches!(sent.outcome, DeliveryOutcome::Retry { .. }), "{name}, {body}: {sent:?}");
    }
    let sent = service.send(Notification { attempt: 9, ..firing() }).await;
    assert!(sent.message().to_string().contains("HighCPU"), "{name}");
}

#[tokio::test]
async fn every_message_arrives_after_a_proxy_responded_with_a_web_page() {
    for (name, _) in SERVICES.into_iter().filter(|(name, _)| *name != "webhook") {
        assert_arrives_after(name, &LOGIN_PAGES).await;
    }
}

#[tokio::test]
async fn a_complete_response_in_a_foreign_format_is_retried() {
    for name in CONFIRMING {
        assert_arrives_after(name, &["Please sign in", r#"{"login":"/sso"}"#, "<denied/>"]).await;
    }
}

#[tokio::test]
async fn a_plain_webhook_may_respond_with_a_web_page() {
    let service = Service::intercepted("webhook", "", |_| Some(json(200, LOGIN_PAGES[0]))).await;
    let sent = service.send(firing()).await;
    assert_eq!(sent.outcome.error(), None);
    assert_eq!(sent.receipt.warnings, ["counted as delivered, but the response is a web page"]);
}

#[tokio::test]
async fn an_empty_or_broken_off_body_is_retried_at_most_once() {
    for (name, _) in SERVICES {
        for body in ["", r#"{"ok":tr"#] {
            let service = Service::intercepted(name, "", move |_| Some(json(200, body))).await;
            let first = service.send(firing()).await.outcome;
            if first.error().is_none() {
                continue;
            }
            assert!(matches!(first, DeliveryOutcome::Retry { unconfirmed: true, .. }), "{name}");
            let second = service.send(Notification { attempt: 2, ..firing() }).await;
            assert_eq!(second.outcome.error(), None, "{name}: {body}");
            assert!(second.receipt.warnings[0].starts_with("counted as delivered"), "{name}");
        }
    }
}

#[test]
fn a_body_that_the_connection_cut_is_incomplete_unless_it_is_a_web_page() {
    let policy = ResponsePolicy {
        check_body: |_| Err(Failure::unreadable("")),
        ..ResponsePolicy::default()
    };
    for (body, truncated, cause) in [
        ("<PublishResponse", true, Cause::Incomplete),
        ("<PublishResponse", false, Cause::Unreadable),
        ("<html", true, Cause::Unreadable),
    ] {
        let (status, headers) = (::http::StatusCode::OK, ::http::HeaderMap::new());
        let response = Response { status, headers, body: body.into(), truncated };
        assert_eq!(policy.check(&response).unwrap_err().cause, cause, "{body}");
    }
}
