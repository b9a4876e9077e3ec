//! Alertmanager-compatible requests and tocsin's extensions.

use std::time::Duration;

use crate::model::FailureReason;
use crate::net::testing::RecordedRequest;
use crate::notify::testing::{self, MockService, alert, firing, mixed, notification};

const MINIMAL_CONFIG: &str = "webhook_configs: [{url: '$URL/hook'}]";

/// Captured from Alertmanager 0.33.1, plus the field that 0.34 added.
#[tokio::test]
async fn posts_alertmanagers_json() {
    let sent = testing::send(MINIMAL_CONFIG, firing()).await;
    sent.post("/hook", "application/json");
    assert_eq!(
            sent.body(),
            r#"{"receiver":"team","status":"firing","alerts":[{"status":"firing","labels":{"alertname":"HighCPU","#.to_owned()
                + r#""cluster":"\u003ceu\u003e","severity":"critical"},"annotations":{"summary":"CPU ☃ is \"hot\""},"#
                + r#""startsAt":"2026-11-21T14:00:00.123Z","endsAt":"0001-01-01T00:00:00Z","#
                + r#""generatorURL":"http://prom/graph?g0.expr=a\u0026b","fingerprint":"ac3df37169ad34ca"}],"#
                + r#""notification_reason":"first notification","groupLabels":{"alertname":"HighCPU"},"#
                + r#""commonLabels":{"alertname":"HighCPU","cluster":"\u003ceu\u003e","severity":"critical"},"#
                + r#""commonAnnotations":{"summary":"CPU ☃ is \"hot\""},"routeLabels":{},"#
                + r#""externalURL":"http://am.example","version":"4","groupKey":"{}:{alertname=\"HighCPU\"}","#
                + "\"truncatedAlerts\":0}\n"
        );
    assert_eq!(sent.result.unwrap().response_text(), "200 OK: ok");
}

#[tokio::test]
async fn the_body_starts_with_the_template_data_json() {
    let written =
        testing::send("webhook_configs: [{url: '$URL', body: '{{ toJson . }}'}]", mixed()).await;
    let written = written.body();
    let message = testing::send(MINIMAL_CONFIG, mixed()).await;
    assert!(
        message.body().starts_with(&format!(r#"{},"version""#, &written[..written.len() - 1])),
        "{written}"
    );
}

/// Omitted alerts are counted, but do not affect the common labels.
#[tokio::test]
async fn max_alerts_truncates_the_alert_list() {
    let sent = testing::send("webhook_configs: [{url: '$URL/hook', max_alerts: 1}]", mixed()).await;
    let body = sent.json();
    assert_eq!(
        (body["alerts"].as_array().unwrap().len(), &body["truncatedAlerts"]),
        (1, &1.into())
    );
    assert_eq!(body["status"], "firing");
    assert_eq!(body["commonLabels"]["instance"], "a:9100");
}

#[tokio::test]
async fn payload_and_url_are_templates() {
    let yaml = r#"webhook_configs:
- url: '$URL/{{ .Status | toUpper }}'
  payload:
    subject: '{{ template "__subject" . }}'
    alerts: '{{ .Alerts | toJson }}'
    count: '{{ len .Alerts }}'
    "{{ .Status }}": [x, true, 1.5, null, {deep: '{{ .ExternalURL }}'}]
"#;
    let sent = testing::send(yaml, firing()).await;
    sent.post("/FIRING", "application/json");
    assert_eq!(
        sent.body(),
        r#"{"alerts":[{"annotations":{"summary":"CPU ☃ is \"hot\""},"endsAt":"0001-01-01T00:00:00Z","#
            .to_owned()
            + r#""fingerprint":"ac3df37169ad34ca","generatorURL":"http://prom/graph?g0.expr=a\u0026b","#
            + r#""labels":{"alertname":"HighCPU","cluster":"\u003ceu\u003e","severity":"critical"},"#
            + r#""startsAt":"2026-11-21T14:00:00.123Z","status":"firing"}],"count":1,"#
            + r#""firing":["x",true,1.5,null,{"deep":"http://am.example"}],"#
            + "\"subject\":\"[FIRING:1] HighCPU (\\u003ceu\\u003e critical)\"}\n"
    );
}

#[tokio::test]
async fn a_template_that_fails_still_notifies() {
    let yaml =
        "webhook_configs: [{url: '$URL/', payload: {text: '{{ .Nope }}', other: '{{ .Status }}'}}]";
    let sent = testing::send(yaml, firing()).await;
    let body = sent.json();
    assert_eq!(body["other"], "firing");
    let text = body["text"].as_str().unwrap();
    assert!(
        text.starts_with("[FIRING:1] HighCPU\n\nfiring: alertname=HighCPU, cluster=<eu>"),
        "{text}"
    );
    assert!(text.contains("The template of payload.text failed: template: :1:3:"), "{text}");
    assert!(sent.result.is_ok());
}

#[tokio::test]
async fn without_a_url_nothing_is_sent() {
    for (url, error) in [
        ("{{ .Status | printf \"%.0s\" }}", "webhook url is empty"),
        ("http://x/{{ .Nope }}?key=hunter2", "url: the template fails at 1:12"),
    ] {
        let sent = testing::send(&format!("webhook_configs: [{{url: '{url}'}}]"), firing()).await;
        let failure = sent.result.unwrap_err();
        assert_eq!((failure.retry, failure.error.as_str()), (false, error));
        assert_eq!(sent.seen.len(), 0);
    }
}

#[tokio::test]
async fn the_url_is_read_from_a_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("url");
    let service = MockService::start().await;
    let yaml = format!("webhook_configs: [{{url_file: '{}'}}]", path.display());
    let failure = service.send(&yaml, firing()).await.unwrap_err();
    assert!(failure.retry && failure.error.contains("could not read"), "{failure:?}");
    std::fs::write(&path, format!("  {}/{{{{ .Status }}}}\n", service.url())).unwrap();
    service.send(&yaml, firing()).await.unwrap();
    assert_eq!(service.seen()[0].uri.path(), "/firing");
}

#[tokio::test]
async fn classifies_statuses_and_redacts_secrets() {
    testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
    testing::assert_redacts(
        "webhook_configs: [{url: '$URL/services/hunter2?key=k3y-'}]",
        &["hunter2", "k3y-"],
    )
    .await;
}

/// The service echoes the request headers: basic auth, tokens, custom headers and URL credentials.
#[tokio::test]
#[ignore = "slow"]
async fn http_config_secrets_are_redacted() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("password");
    std::fs::write(&file, "hunter2\n").unwrap();
    let encoded = "dGltOmh1bnRlcjI=";
    for http_config in [
        "basic_auth: {username: tim, password: hunter2}".to_owned(),
        format!("basic_auth: {{username: tim, password_file: '{}'}}", file.display()),
        "authorization: {credentials: hunter2}".to_owned(),
        format!("authorization: {{type: Token, credentials_file: '{}'}}", file.display()),
        "http_headers: {X-Key: {secrets: [hunter2]}}".to_owned(),
        format!("http_headers: {{X-Key: {{files: ['{}']}}}}", file.display()),
        "oauth2: {client_id: tim, client_secret: hunter2, token_url: '$URL/token'}".to_owned(),
    ] {
        let yaml = format!("webhook_configs: [{{url: '$URL/', http_config: {{{http_config}}}}}]");
        testing::assert_redacts(&yaml, &["hunter2", encoded]).await;
    }
    let service =
        MockService::with_handler(|seen| (400, Vec::new(), format!("{:?}", seen.headers))).await;
    let yaml = format!(
        "webhook_configs: [{{url: '{}'}}]",
        service.url().replace("//", "//tim:hunter%32@")
    );
    let failure = service.send(&yaml, firing()).await.unwrap_err();
    assert!(!failure.error.contains("hunter") && !failure.error.contains(encoded), "{failure:?}");
    assert!(failure.error.contains("Basic <redacted>"), "{failure:?}");
}

/// Truncation never splits a secret, and a secret that starts with another is fully redacted.
#[tokio::test]
async fn truncation_leaves_no_partial_secret() {
    for before in 970..1000 {
        let response = move |_: &RecordedRequest| {
            (400, Vec::new(), format!("{}hunter2-of-three", "x".repeat(before)))
        };
        let service = MockService::with_handler(response).await;
        let yaml = "http_headers: {X-A: {secrets: [hunter2]}, X-B: {secrets: [hunter2-of-three]}}";
        let yaml =
            format!("webhook_configs: [{{url: '{}', http_config: {{{yaml}}}}}]", service.url());
        let failure = service.send(&yaml, firing()).await.unwrap_err();
        assert!(!failure.error.contains("hu") && !failure.error.contains("three"), "{failure:?}");
    }
}

#[tokio::test]
async fn a_malformed_2xx_response_is_delivered() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    for (rest, closes) in [
        ("Content-Length: 9\r\n\r\nshort", true),
        ("\r\nnever ends", false),
        ("A: folded\r\n line\r\nB : b\r\nC c: c\r\nContent-Length: 0\r\n\r\n", false),
    ] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let yaml =
            MINIMAL_CONFIG.replace("$URL", &format!("http://{}", listener.local_addr().unwrap()));
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            while stream.read_u8().await.unwrap() != b'{' {}
            stream.write_all(format!("HTTP/1.1 200 OK\r\n{rest}").as_bytes()).await.unwrap();
            if closes {
                stream.shutdown().await.unwrap();
            }
            stream
        };
        let (_open, result) = tokio::join!(serve, testing::send_to_unresponsive(&yaml, firing()));
        assert!(result.is_ok(), "{rest:?}: {result:?}");
    }
}

#[tokio::test]
async fn only_the_body_of_a_response_is_redacted() {
    let yaml =
        "webhook_configs: [{url: '$URL/', http_config: {authorization: {credentials: Accepted}}}]";
    for (status, body, shown) in [
        (200, "", "200 OK"),
        (202, "", "202 Accepted"),
        (200, "token Accepted", "200 OK: token <redacted>"),
        (202, "token Accepted", "202 Accepted: token <redacted>"),
    ] {
        let service =
            MockService::with_handler(move |_| (status, Vec::new(), body.to_owned())).await;
        assert_eq!(service.send(yaml, firing()).await.unwrap().response_text(), shown);
    }
}

#[tokio::test(start_paused = true)]
async fn the_configured_timeout_applies() {
    let yaml = "webhook_configs: [{url: '$URL/', timeout: 1s}]";
    let failure = testing::send_to_unresponsive(yaml, firing()).await.unwrap_err();
    assert_eq!(
        (failure.retry, failure.reason, failure.unconfirmed),
        (true, FailureReason::Other, true)
    );
    let end = ": no response within 1s: configured webhook timeout reached (1s)";
    assert!(failure.error.starts_with("Post \"<redacted>\": 127.0.0.1:"), "{failure:?}");
    assert!(failure.error.ends_with(end), "{failure:?}");
    let failure = testing::send_to_unresponsive(MINIMAL_CONFIG, firing()).await.unwrap_err();
    assert_eq!((failure.retry, failure.reason), (true, FailureReason::ContextDeadlineExceeded));
}

#[tokio::test]
async fn route_labels_are_rendered() {
    let mut notification = notification(vec![alert(&[("alertname", "A")], &[], Duration::ZERO)]);
    let labels = [("owner", "{{ .GroupLabels.alertname }}-team"), ("broken", "{{ .Nope }}")];
    let labels = labels.map(|(name, value)| (name.into(), value.to_owned()));
    notification.route_labels = std::sync::Arc::new(labels.into_iter().collect());
    let sent = testing::send(MINIMAL_CONFIG, notification).await;
    assert_eq!(sent.json()["routeLabels"], serde_json::json!({"owner": "A-team"}));
}

#[tokio::test]
async fn method_headers_query_and_text() {
    let yaml = "webhook_configs:
- url: '$URL/x?a=b'
  method: put
  headers: {X-Status: '{{ .Status }}', X-Lines: \"a\\nb\"}
  query: {n: '{{ len .Alerts }}', q: 'a&b c'}
  content_type: text/markdown
  body: '# {{ .GroupLabels.alertname }} ☃'
";
    let sent = testing::send(yaml, firing()).await;
    let seen = &sent.seen[0];
    assert_eq!(
        (seen.method.as_str(), seen.uri.to_string().as_str()),
        ("PUT", "/x?a=b&n=1&q=a%26b+c")
    );
    let headers = ["x-status", "content-type", "x-lines"].map(|name| seen.header(name).unwrap());
    assert_eq!(headers, ["firing", "text/markdown", "a b"]);
    assert_eq!(sent.body(), "# HighCPU ☃");
    let plain =
        testing::send("webhook_configs: [{url: '$URL/', body: '{{ .Nope }}'}]", firing()).await;
    plain.post("/", "text/plain; charset=utf-8");
    assert!(plain.body().starts_with("[FIRING:1] HighCPU\n"), "{}", plain.body());
    let yaml =
        "webhook_configs: [{url: '$URL/', headers: {X-Token: 'hunter2'}, query: {key: 'k 3y'}}]";
    testing::assert_redacts(yaml, &["hunter2", "k 3y", "k+3y"]).await;
    let failing = "webhook_configs: [{url: '$URL/', headers: {X-Token: 'hunter2{{ .Nope }}'}}]";
    let failure = testing::send(failing, firing()).await.result.unwrap_err();
    assert_eq!(failure.error, "headers.X-Token: the template fails at 1:10");
}

#[tokio::test]
async fn forms_and_empty_bodies() {
    let yaml = "webhook_configs: [{url: '$URL/', form: {b: '{{ .Status }} ☃', a: 'x&y'}}]";
    let sent = testing::send(yaml, firing()).await;
    sent.post("/", "application/x-www-form-urlencoded");
    assert_eq!(sent.body(), "a=x%26y&b=firing+%E2%98%83");
    let failing = testing::send(
        "webhook_configs: [{url: '$URL/', form: {a: 'hunter2{{ .Nope }}'}}]",
        firing(),
    )
    .await;
    assert!(
        failing.body().contains("form.a") && !failing.body().contains("hunter2"),
        "{}",
        failing.body()
    );
    for keys in ["method: GET", "method: delete", "method: GET, body: ''"] {
        let sent =
            testing::send(&format!("webhook_configs: [{{url: '$URL/', {keys}}}]"), firing()).await;
        let seen = &sent.seen[0];
        assert_eq!((seen.body.len(), seen.header("content-type")), (0, None));
    }
    let sent = testing::send("webhook_configs: [{url: '$URL/', method: PATCH}]", firing()).await;
    assert_eq!((sent.seen[0].method.as_str(), &sent.json()["version"]), ("PATCH", &"4".into()));
}
