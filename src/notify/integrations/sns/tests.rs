//! SNS requests for each kind of target, and error handling.

use crate::config::{HttpClientConfig, Source, TlsConfig};
use crate::model::{Alert, FailureReason, Notification};
use crate::net::testing::ok;
use crate::notify::testing::{self, firing, mixed, with_long_text};

const MINIMAL_CONFIG: &str = "sns_configs: [{api_url: '$URL/', topic_arn: 'arn:aws:sns:us-east-1:1:ops', \
    sigv4: {region: us-east-1, access_key: AKID, secret_key: hunter2}}]";
const FORM: &str = "application/x-www-form-urlencoded";

async fn send(yaml: &str, notification: Notification) -> testing::Sent {
    testing::send_with_handler(yaml, notification, |_| ok("<MessageId>1</MessageId>")).await
}

/// The decoded `name=value` parameters of the request, in order.
fn parameters(sent: &testing::Sent) -> Vec<String> {
    let body = sent.body();
    let pairs = url::form_urlencoded::parse(body.as_bytes());
    pairs.map(|(name, value)| format!("{name}={value}")).collect()
}

#[tokio::test]
async fn publishes_to_a_topic() {
    let sent = send(MINIMAL_CONFIG, firing()).await;
    sent.post("/", FORM);
    assert_eq!(
        sent.body(),
        "Action=Publish&Message=CPU+%E2%98%83+is+%22hot%22%0A%0AAlerts+Firing%3A%0ALabels%3A%0A+-+alertname+%3D+HighCPU\
         %0A+-+cluster+%3D+%3Ceu%3E%0A+-+severity+%3D+critical%0AAnnotations%3A%0A+-+summary+%3D+CPU+%E2%98%83+is+%22hot\
         %22%0ASource%3A+http%3A%2F%2Fprom%2Fgraph%3Fg0.expr%3Da%26b%0A%0A%0A%0A&Subject=%5BFIRING%3A1%5D+HighCPU+\
         %28%3Ceu%3E+critical%29&TopicArn=arn%3Aaws%3Asns%3Aus-east-1%3A1%3Aops&Version=2010-03-31"
    );
    let seen = &sent.seen[0];
    let authorization = seen.header("authorization").unwrap();
    assert!(authorization.starts_with("AWS4-HMAC-SHA256 Credential=AKID/"), "{authorization}");
    assert!(
        authorization.contains(
            "/us-east-1/sns/aws4_request, SignedHeaders=content-type;host;x-amz-date, Signature="
        ),
        "{authorization}"
    );
    assert!(seen.header("x-amz-date").is_some());
    assert!(sent.result.is_ok());
}

#[tokio::test]
async fn a_fifo_topic_gets_the_groups_hash() {
    let yaml = MINIMAL_CONFIG.replace(":ops'", ":{{ .Status }}.fifo', message: m, subject: ''");
    let sent = send(&yaml, firing()).await;
    let hash = crate::notify::data::key_hash(&firing().group_key);
    let mut parameters = parameters(&sent);
    assert!(parameters.remove(2).starts_with("MessageDeduplicationId="));
    assert_eq!(
        parameters,
        [
            "Action=Publish".to_owned(),
            "Message=m".to_owned(),
            format!("MessageGroupId={hash}"),
            "TopicArn=arn:aws:sns:us-east-1:1:firing.fifo".to_owned(),
            "Version=2010-03-31".to_owned(),
        ]
    );
}

#[tokio::test]
async fn a_fifo_topic_deduplicates_only_retries() {
    let yaml = MINIMAL_CONFIG.replace(":ops'", ":ops.fifo'");
    let retry = Notification { attempt: 2, ..firing() };
    let restarted = Alert { starts_at: testing::NOW, ..Alert::clone(&firing().alerts[0]) };
    let again = testing::notification(vec![restarted.into()]);
    let same_start = Notification { previous_at: testing::NOW, ..firing() };
    let mut ids = Vec::new();
    for notification in [firing(), retry, mixed(), testing::resolved(), again, same_start] {
        ids.push(parameters(&send(&yaml, notification).await).remove(2));
    }
    assert_eq!(ids[0], ids[1]);
    assert_eq!(ids.iter().collect::<std::collections::BTreeSet<_>>().len(), 5, "{ids:?}");
}

#[tokio::test]
async fn phones_and_other_targets_with_attributes() {
    let topic = "topic_arn: 'arn:aws:sns:us-east-1:1:ops'";
    let yaml = MINIMAL_CONFIG
        .replace(topic, "phone_number: '+1{{ len .Alerts }}', message: m, subject: s");
    let expected =
        ["Action=Publish", "Message=m", "PhoneNumber=+12", "Subject=s", "Version=2010-03-31"];
    assert_eq!(parameters(&send(&yaml, mixed()).await), expected);
    let yaml = MINIMAL_CONFIG.replace(
        topic,
        "target_arn: 'arn:t', message: m, subject: '', attributes: {'b{{ .Status }}': '{{ .Receiver }}', a: x}",
    );
    assert_eq!(
        parameters(&send(&yaml, firing()).await),
        [
            "Action=Publish",
            "Message=m",
            "MessageAttributes.entry.1.Name=a",
            "MessageAttributes.entry.1.Value.DataType=String",
            "MessageAttributes.entry.1.Value.StringValue=x",
            "MessageAttributes.entry.2.Name=bfiring",
            "MessageAttributes.entry.2.Value.DataType=String",
            "MessageAttributes.entry.2.Value.StringValue=team",
            "TargetArn=arn:t",
            "Version=2010-03-31",
        ]
    );
}

#[tokio::test]
async fn long_messages_are_truncated_at_a_character_boundary() {
    let message = "message: '{{ .CommonAnnotations.text }}', subject: ''";
    // The `truncated` attribute counts toward the limit of a topic or target.
    for (target, whole, cut) in [
        ("phone_number: '+1'", 533, 532),
        ("topic_arn: t", 87_381, 87_374),
        ("target_arn: t", 87_381, 87_374),
    ] {
        let yaml = MINIMAL_CONFIG
            .replace("topic_arn: 'arn:aws:sns:us-east-1:1:ops'", &format!("{target}, {message}"));
        let sent = send(&yaml, with_long_text(whole)).await;
        assert_eq!(parameters(&sent)[1].len(), "Message=".len() + whole * 3);
        let sent = send(&yaml, with_long_text(whole + 1)).await;
        let parameters = parameters(&sent);
        assert_eq!(parameters[1], format!("Message={}", testing::shortened_text(cut)));
        assert_eq!(parameters[2], "MessageAttributes.entry.1.Name=truncated");
        assert_eq!(parameters[4], "MessageAttributes.entry.1.Value.StringValue=true");
    }
}

#[tokio::test]
async fn failing_templates_are_handled() {
    let yaml = MINIMAL_CONFIG
        .replace("api_url:", "subject: '{{ .Nope }}', attributes: {a: '{{ .Nope }}'}, api_url:");
    let parameters = parameters(&send(&yaml, firing()).await);
    assert!(
        parameters[1].contains("subject failed") && parameters[1].contains("attributes.a failed")
    );
    assert_eq!(parameters[2], "Subject=[FIRING:1] HighCPU");
    let yaml = MINIMAL_CONFIG.replace(":ops'", ":{{ .Nope }}'");
    assert!(!send(&yaml, firing()).await.result.unwrap_err().retry);
}

#[tokio::test]
async fn aws_errors_are_parsed() {
    let error = |code: &str| {
        format!(
            "<ErrorResponse><Error><Code>{code}</Code><Message>no &lt;way&gt;</Message></Error></ErrorResponse>"
        )
    };
    for (status, code, retry, reason) in [
        (400, "InvalidParameter", false, FailureReason::ClientError),
        (403, "AuthorizationError", false, FailureReason::AuthError),
        (400, "Throttling", true, FailureReason::RateLimited),
        (429, "Throttled", true, FailureReason::RateLimited),
        (500, "InternalError", true, FailureReason::ServerError),
    ] {
        let body = error(code);
        let sent = testing::send_with_handler(MINIMAL_CONFIG, firing(), move |_| {
            (status, Vec::new(), body.clone())
        })
        .await;
        let failure = sent.result.unwrap_err();
        assert_eq!((failure.retry, failure.reason), (retry, reason), "{code}");
        assert_eq!(failure.error, format!("unexpected status code {status}: no <way>"));
    }
}

#[tokio::test]
async fn classifies_statuses_and_redacts_secrets() {
    testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
    testing::assert_redacts(MINIMAL_CONFIG, &["hunter2"]).await;
}

#[test]
fn aws_client_keeps_only_tls_and_proxy_settings() {
    let tls_config = TlsConfig { server_name: Some("x".to_owned()), ..TlsConfig::default() };
    let http =
        HttpClientConfig { tls_config, follow_redirects: false, ..HttpClientConfig::default() };
    let notifier = super::aws_client_config(http, Some("/ca.pem".into()));
    assert!(notifier.follow_redirects);
    assert_eq!(notifier.tls_config.server_name.as_deref(), Some("x"));
    assert_eq!(notifier.tls_config.ca, Some(Source::File("/ca.pem".into())));
}

/// Without `api_url`, the regional endpoint is used.
#[test]
fn the_default_endpoint_is_regional() {
    let config =
        testing::receiver(&MINIMAL_CONFIG.replace("api_url: '$URL/', ", "")).integrations.remove(0);
    let crate::config::alertmanager::Integration::Sns(settings) = &config.settings else {
        panic!()
    };
    let options = crate::net::ClientOptions {
        sigv4: Some(settings.sigv4.clone()),
        ..crate::net::ClientOptions::default()
    };
    let client = crate::net::HttpClient::new(&HttpClientConfig::default(), options).unwrap();
    assert_eq!(client.aws_endpoint().unwrap().as_str(), "https://sns.us-east-1.amazonaws.com/");
}
