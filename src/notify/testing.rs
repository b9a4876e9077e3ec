//! Helpers for the integrations' tests: a mock service, sample notifications and the checks that
//! every integration must pass.
//!
//! In an integration's YAML, `$URL` stands for the mock service's address.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::context::NotifyContext;
use super::failure::Failure;
use super::integration::Integration;
use super::metrics::{Metrics, SeriesLabels};
use super::notifier::{Build, Delivered, DynNotifier};
use crate::config::AlertmanagerFile;
use crate::config::alertmanager::{Integration as Settings, ReceiverConfig};
use crate::model::{
    Alert, DeliveryId, FailureReason, IntegrationId, LabelSet, MatcherMode, Notification,
    NotificationReason, Timestamp,
};
use crate::net::testing::{ClosedPort, MockResponse, RecordedRequest, Server, ok};
use crate::template::{TemplateSet, Zone};

/// 2026-11-21T14:00:10Z: the clock of all tests.
pub(crate) const NOW: Timestamp = Timestamp::from_unix(1_795_269_610, 0);

/// An alert that started ten seconds ago and resolved `ended` ago, or is firing if `ended` is zero.
pub(crate) fn alert(
    labels: &[(&str, &str)],
    annotations: &[(&str, &str)],
    ended: Duration,
) -> Arc<Alert> {
    let ends_at = if ended.is_zero() { NOW + Duration::from_secs(300) } else { NOW - ended };
    Arc::new(Alert {
        labels: LabelSet::from_pairs(&mut labels.to_vec()),
        annotations: LabelSet::from_pairs(&mut annotations.to_vec()),
        starts_at: Timestamp::from_unix(1_795_269_600, 123_000_000),
        ends_at,
        updated_at: NOW,
        generator_url: "http://prom/graph?g0.expr=a&b".into(),
        timeout: false,
    })
}

/// A notification about `alerts`, grouped by their name.
pub(crate) fn notification(alerts: Vec<Arc<Alert>>) -> Notification {
    let name = alerts.first().map(|alert| alert.name().to_owned()).unwrap_or_default();
    Notification {
        delivery: DeliveryId(1),
        attempt: 1,
        integration: IntegrationId { receiver: "team".into(), kind: "?".into(), index: 0 },
        group_key: format!("{{}}:{{alertname={name:?}}}").into(),
        group_labels: LabelSet::from_pairs(&mut [("alertname", name)]),
        route_id: "{}".into(),
        route_labels: Arc::default(),
        reason: NotificationReason::FirstNotification,
        at: NOW,
        alerts: alerts.into(),
        newly_firing: Arc::default(),
        previous_at: Timestamp::ZERO,
        receiver_data: None,
        deadline: NOW + Duration::from_secs(20),
        backup: false,
    }
}

const FIRING: [(&str, &str); 3] =
    [("alertname", "HighCPU"), ("cluster", "<eu>"), ("severity", "critical")];

/// One firing alert. The expected requests were captured from Alertmanager 0.33.1 with this alert.
pub(crate) fn firing() -> Notification {
    notification(vec![alert(&FIRING, &[("summary", "CPU ☃ is \"hot\"")], Duration::ZERO)])
}

/// The same alert, resolved.
pub(crate) fn resolved() -> Notification {
    let ended = vec![alert(&FIRING, &[("summary", "CPU ☃ is \"hot\"")], Duration::from_secs(5))];
    Notification { reason: NotificationReason::AllAlertsResolved, ..notification(ended) }
}

/// One firing and one resolved alert.
pub(crate) fn mixed() -> Notification {
    notification(vec![
        alert(&[("alertname", "HighCPU"), ("instance", "a:9100")], &[], Duration::ZERO),
        alert(&[("alertname", "HighCPU"), ("instance", "b:9100")], &[], Duration::from_secs(5)),
    ])
}

/// An alert whose `text` annotation has this many three-byte characters.
pub(crate) fn with_long_text(characters: usize) -> Notification {
    let text = "汉".repeat(characters);
    notification(vec![alert(&FIRING, &[("text", &text)], Duration::ZERO)])
}

pub(crate) fn context() -> Arc<NotifyContext> {
    Arc::new(NotifyContext {
        templates: TemplateSet::with_defaults().unwrap(),
        external_url: "http://am.example".into(),
        zone: Zone::Utc,
        clock: || NOW,
        allow_exec: false,
    })
}

/// The annotation of [`with_long_text`], shortened to `kept` characters and an ellipsis.
pub(crate) fn shortened_text(kept: usize) -> String {
    format!("{}…{}", "汉".repeat(kept / 2), "汉".repeat(kept.div_ceil(2)))
}

/// Parses the receiver `team` from `yaml`, such as `webhook_configs: [{url: …}]`. A `global`
/// section may come first, followed by a `---` line.
pub(crate) fn receiver(yaml: &str) -> ReceiverConfig {
    let (global, yaml) = yaml.split_once("---\n").unwrap_or(("", yaml));
    let indented: String = yaml.lines().map(|line| format!("  {line}\n")).collect();
    let text = format!("{global}route: {{receiver: team}}\nreceivers:\n- name: team\n{indented}");
    let file = AlertmanagerFile::parse(Path::new("alertmanager.yml"), &text, MatcherMode::Fallback);
    file.unwrap_or_else(|error| panic!("{error}\n{text}")).receivers.remove(0)
}

/// The first integration of [`receiver`].
pub(crate) fn integration(yaml: &str) -> Integration {
    Integration::new("team", &receiver(yaml).integrations[0], &context()).unwrap()
}

/// An integration whose notifier comes from `make`, for services with a hard-coded URL.
pub(crate) fn integration_with(
    yaml: &str,
    make: impl FnOnce(&Settings, &mut Build<'_>) -> Box<dyn DynNotifier>,
) -> Integration {
    Integration::with_notifier("team", &receiver(yaml).integrations[0], &context(), make)
}

pub(crate) async fn attempt(
    integration: &Integration,
    notification: Notification,
) -> Result<Delivered, Failure> {
    let notification = Notification { integration: integration.id().clone(), ..notification };
    integration.attempt(notification, &Metrics::new(SeriesLabels::default()).unwrap()).await
}

pub(crate) struct MockService(Server);

impl MockService {
    /// Starts a service that responds `ok` to every request.
    pub(crate) async fn start() -> Self {
        Self::with_handler(|_| ok("ok")).await
    }

    pub(crate) async fn with_handler(
        handler: impl Fn(&RecordedRequest) -> MockResponse + Send + Sync + 'static,
    ) -> Self {
        Self(Server::start(handler).await)
    }

    /// The base URL, without a trailing slash.
    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.0.address)
    }

    pub(crate) fn seen(&self) -> Vec<RecordedRequest> {
        self.0.requests()
    }

    pub(crate) async fn send(
        &self,
        yaml: &str,
        notification: Notification,
    ) -> Result<Delivered, Failure> {
        attempt(&integration(&yaml.replace("$URL", &self.url())), notification).await
    }
}

/// The result of one attempt and the requests that it made.
pub(crate) struct Sent {
    pub(crate) result: Result<Delivered, Failure>,
    pub(crate) seen: Vec<RecordedRequest>,
}

impl Sent {
    /// Asserts a single POST to `path` (including the query) with this content type and
    /// Alertmanager's user agent.
    #[track_caller]
    pub(crate) fn post(&self, path: &str, content_type: &str) {
        let [seen] = &self.seen[..] else {
            panic!("{} requests, {:?}", self.seen.len(), self.result)
        };
        assert_eq!((seen.method.as_str(), seen.uri.to_string().as_str()), ("POST", path));
        assert_eq!(seen.header("content-type"), Some(content_type));
        assert_eq!(seen.header("user-agent"), Some("Alertmanager/0.35.0"));
    }

    /// The body of the first request.
    #[track_caller]
    pub(crate) fn body(&self) -> String {
        let seen = self.seen.first().unwrap_or_else(|| panic!("no request: {:?}", self.result));
        String::from_utf8(seen.body.to_vec()).unwrap()
    }

    #[track_caller]
    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.body()).unwrap()
    }
}

/// Makes one attempt against a service that responds `ok`.
pub(crate) async fn send(yaml: &str, notification: Notification) -> Sent {
    send_with_handler(yaml, notification, |_| ok("ok")).await
}

/// Makes one attempt against a service that responds through `handler`.
pub(crate) async fn send_with_handler(
    yaml: &str,
    notification: Notification,
    handler: impl Fn(&RecordedRequest) -> MockResponse + Send + Sync + 'static,
) -> Sent {
    let service = MockService::with_handler(handler).await;
    let result = service.send(yaml, notification).await;
    Sent { result, seen: service.seen() }
}

/// Makes one attempt against a service that never responds. Use it with paused time.
pub(crate) async fn send_to_unresponsive(
    yaml: &str,
    notification: Notification,
) -> Result<Delivered, Failure> {
    let unresponsive = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", unresponsive.local_addr().unwrap());
    attempt(&integration(&yaml.replace("$URL", &url)), notification).await
}

/// Asserts that only 408, 429, 5xx, `retried` and a refused connection are retried, and checks each
/// failure's reason.
pub(crate) async fn assert_status_handling(yaml: &str, retried: &[u16]) {
    use FailureReason::{
        AuthError, ClientError, Overloaded, RateLimited, Redirected, ServerError, Unreachable,
    };
    for (status, reason) in [
        (300, Redirected),
        (400, ClientError),
        (401, AuthError),
        (403, AuthError),
        (404, ClientError),
        (408, ClientError),
        (429, RateLimited),
        (500, ServerError),
        (503, Overloaded),
    ] {
        let headers = vec![("retry-after", "7".to_owned())];
        let sent = send_with_handler(yaml, firing(), move |_| {
            (status, headers.clone(), "broken".to_owned())
        })
        .await;
        let failure = sent.result.expect_err("the service rejects the request");
        let retry = [408, 429].contains(&status) || status >= 500 || retried.contains(&status);
        assert_eq!(failure.retry, retry, "{status}: {failure:?}");
        assert_eq!(failure.reason, reason, "{status}: {failure:?}");
        assert_eq!(failure.unconfirmed, status >= 500, "{status}: {failure:?}");
        let expected = format!("unexpected status code {status}");
        assert!(failure.error.contains(&expected), "{failure:?}");
        assert_eq!(failure.retry_after, Some(Duration::from_secs(7)));
    }
    let failure = send_to_closed_port(yaml).await;
    assert!(failure.retry && failure.reason == Unreachable, "{failure:?}");
}

/// Makes one attempt against a closed port.
async fn send_to_closed_port(yaml: &str) -> Failure {
    let closed_port = ClosedPort::new();
    attempt(&integration(&yaml.replace("$URL", &closed_port.url())), firing())
        .await
        .expect_err("the port is closed")
}

/// Asserts that no secret appears in `Debug` output or in errors, even if the service echoes the
/// whole request or the error is truncated.
pub(crate) async fn assert_redacts(yaml: &str, secrets: &[&str]) {
    let echo = |seen: &RecordedRequest| {
        let body = String::from_utf8_lossy(&seen.body);
        (400, Vec::new(), format!("{} {:?} {body}", seen.uri, seen.headers))
    };
    let sent = send_with_handler(yaml, firing(), echo).await;
    assert!(!sent.seen.is_empty(), "{:?}", sent.result);
    let integration = format!("{:?}", integration(&yaml.replace("$URL", "http://127.0.0.1:1")));
    let texts = [
        sent.result.expect_err("the service rejects the request").error,
        send_to_closed_port(yaml).await.error,
        integration,
    ];
    for text in &texts {
        for secret in secrets {
            assert!(!text.contains(secret), "{secret} in {text}");
        }
    }
    for secret in secrets {
        assert_redacted_before_truncation(yaml, secret).await;
    }
}

/// The most characters that an error puts before the response text.
const MAX_PREFIX_CHARS: usize = 64;

/// The service echoes the request at increasing offsets, so that truncation would split the secret
/// if it came before redaction.
async fn assert_redacted_before_truncation(yaml: &str, secret: &str) {
    let requests = AtomicUsize::new(0);
    let expected = secret.to_owned();
    let handler = move |seen: &RecordedRequest| {
        let index = requests.fetch_add(1, Ordering::Relaxed);
        let echo =
            format!("{} {:?} {}", seen.uri, seen.headers, String::from_utf8_lossy(&seen.body));
        let at = echo.find(&expected).unwrap_or_default();
        let start = (0..=at.saturating_sub(300))
            .rfind(|start| echo.is_char_boundary(*start))
            .unwrap_or_default();
        let before = echo[start..at].chars().count();
        let text = format!(
            "{}{}",
            "_".repeat(1024 - MAX_PREFIX_CHARS + index * 2 - before),
            &echo[start..]
        );
        // Alternate between an error status and the error bodies that some services send with 200.
        let rejection = serde_json::json!({
            "ok": false, "success": false, "error": text, "description": text, "error_code": 400,
            "errcode": 1, "errmsg": text, "code": 1, "msg": text,
        });
        let json = vec![("content-type", "application/json".to_owned())];
        if index.is_multiple_of(2) {
            (400, Vec::new(), text)
        } else {
            (200, json, rejection.to_string())
        }
    };
    let service = MockService::with_handler(handler).await;
    let integration = integration(&yaml.replace("$URL", &service.url()));
    for _ in 0..MAX_PREFIX_CHARS / 2 {
        let Err(Failure { error, .. }) = attempt(&integration, firing()).await else { continue };
        let end = error.trim_end_matches('…');
        let half =
            (3..secret.len()).filter_map(|len| secret.get(..len)).find(|half| end.ends_with(half));
        assert!(half.is_none() && !error.contains(secret), "{half:?} of {secret} in {error}");
    }
}
