//! An SMS stays within ten segments, and in GSM-7 unless its alerts need more.

use std::sync::Arc;
use std::time::Duration;

use crate::model::Notification;
use crate::notify::testing::{self, MockService, alert, notification};
use crate::notify::{Integration, NotifyContext};
use crate::template::{BackupAccess, UiLinks};

const REASON: &str =
    "Alertmanager has not notified oncall (pagerduty), and reports failed requests";
const TWILIO: &str = "webhook_configs: [{preset: twilio, url: $URL, form: {To: a}}]";
const SNS: &str = "sns_configs: [{api_url: $URL, phone_number: '+1', \
    sigv4: {region: r, access_key: a, secret_key: s}}]";

fn page(count: usize, summary: &str, labels: &[(&str, &str)]) -> Notification {
    let alerts = (0..count).map(|number| {
        let instance = format!("rack-{number}.example.org:9100");
        let mut all = vec![("alertname", "RackHot"), ("instance", instance.as_str())];
        all.extend_from_slice(labels);
        alert(&all, &[("fallback_reason", REASON), ("summary", summary)], Duration::ZERO)
    });
    Notification { backup: true, ..notification(alerts.collect()) }
}

/// The text that a backup with this integration sends.
async fn text_of(yaml: &str, page: Notification) -> String {
    let context = NotifyContext::clone(&testing::context());
    let access =
        BackupAccess { links: UiLinks::Included, host: "prom-1".into(), flags: String::new() };
    let templates = context.templates.clone().with_backup_defaults(&access).unwrap();
    let context = Arc::new(NotifyContext { templates, ..context });

    let accepted = if yaml == TWILIO {
        r#"{"status":"queued"}"#
    } else {
        "<PublishResult><MessageId>1</MessageId></PublishResult>"
    };
    let service = MockService::with_handler(move |_| (200, Vec::new(), accepted.to_owned())).await;
    let receiver = testing::receiver(&yaml.replace("$URL", &service.url()));
    let integration = Integration::new("team", &receiver.integrations[0], &context).unwrap();
    testing::attempt(&integration, page).await.unwrap();

    let requests = service.seen();
    let mut fields = url::form_urlencoded::parse(&requests[0].body);
    fields.find(|(name, _)| name == "Body" || name == "Message").unwrap().1.into_owned()
}

async fn texts(page: Notification) -> [String; 2] {
    [text_of(TWILIO, page.clone()).await, text_of(SNS, page).await]
}

#[tokio::test]
async fn a_shortened_text_stays_in_gsm_and_fills_ten_segments() {
    for page in [page(60, "Run `sensors`.", &[]), page(1, &"{hot} ".repeat(900), &[])] {
        for text in texts(page).await {
            assert!(text.is_ascii() && !text.contains('`'), "{text}");
            let septets = text.len() + text.matches(['[', ']', '{', '}']).count();
            assert_eq!(septets.div_ceil(153), 10, "{text}");
        }
    }
}

#[tokio::test]
async fn a_unicode_text_keeps_its_summary_and_reason_in_ten_segments() {
    let summary = "The inlet of the rack has been above 35°C for a quarter of an hour.";
    let long = "x".repeat(250);
    let mut long_link = page(1, summary, &[("path", &long), ("query", &long)]);
    long_link.group_labels = long_link.alerts[0].labels.clone();

    for page in [page(15, summary, &[]), long_link] {
        for text in texts(page).await {
            assert!(text.encode_utf16().count() <= 630, "{text}");
            assert!(text.contains(summary) && text.contains(REASON), "{text}");
        }
    }
}

#[tokio::test]
async fn a_jobs_output_keeps_its_last_line() {
    let error = "FATAL: disk quota exceeded";
    let output = "copied table ‘orders’\n".repeat(40) + error;
    let labels = [
        ("alertname", "ExportFailed"),
        ("instance", "db-1.example.org"),
        ("severity", "critical"),
        ("source", "cron"),
    ];
    let annotations = [
        ("description", output.as_str()),
        ("fallback_reason", REASON),
        ("summary", "The job exited with status 1"),
    ];
    let alerts = vec![alert(&labels, &annotations, Duration::ZERO)];

    for text in texts(Notification { backup: true, ..notification(alerts) }).await {
        assert!(text.contains(error) && text.encode_utf16().count() <= 630, "{text}");
    }
}

#[tokio::test]
async fn a_configured_text_has_the_services_limit_and_stays_in_gsm() {
    let yaml = SNS.replace("api_url", &format!("message: {}, api_url", "x".repeat(2000)));
    assert_eq!(text_of(&yaml, testing::firing()).await, "x".repeat(1597) + "...");
}
