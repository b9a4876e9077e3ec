//! Every group of alerts yields a message that its service accepts.

use std::sync::Arc;
use std::time::Duration;

use super::services::{SERVICES, Sent, Service};
use crate::config::alertmanager::WebhookPreset;
use crate::model::{Alert, Notification, hash_labels};
use crate::net::smtp_mock::{Behaviour, MailServer};
use crate::notify::testing::{self, alert, notification};
use crate::notify::{Integration, KINDS, NotifyContext};
use crate::seeds;

const NAME: &str = "KubePodCrashLooping";

/// A Kubernetes alert. `detail` is both a label and part of the description.
fn pod(number: usize, detail: &str, description: &str, ended: Duration) -> Arc<Alert> {
    let pod = format!("checkout-api-7d9f8b6c5d-{number:05}");
    let labels = [
        ("alertname", NAME),
        ("cluster", "production-eu-west-1"),
        ("container", "checkout-api"),
        ("instance", "10.42.17.203:8080"),
        ("job", "kube-state-metrics"),
        ("namespace", "payments-production"),
        ("pod", &pod),
        ("reason", detail),
        ("severity", "warning"),
    ];
    let description = format!("Pod payments-production/{pod} is waiting ({detail}). {description}");
    let runbook = format!("https://runbooks.example.org/kubernetes/crash-looping?pod={number}");
    let summary = format!("Pod {pod} is crash looping.");
    let annotations =
        [("description", &*description), ("runbook_url", &runbook), ("summary", &summary)];
    alert(&labels, &annotations, ended)
}

fn pods(count: usize, detail: &str, description: &str) -> Notification {
    notification(
        (0..count).map(|number| pod(number, detail, description, Duration::ZERO)).collect(),
    )
}

/// Groups of several alerts have no common annotations.
fn groups() -> Vec<(&'static str, Notification)> {
    let reason = "CrashLoopBackOff";
    let trace = "\tat com.example.Cart.<init>(Cart.java:42) \u{1b}[31m\n".repeat(1250);
    let xml = "<a b=\"c\">&amp;</a>".repeat(400);
    let wide = "磁盘已满🔥".repeat(900);
    vec![
        ("1 alert", pods(1, reason, "")),
        ("12 alerts", pods(12, reason, "")),
        ("40 alerts", pods(40, reason, "")),
        ("1,000 alerts", pods(1000, reason, "")),
        ("a 60 KB stack trace", pods(1, reason, &trace)),
        ("XML", pods(3, "<error code=\"5\"/>", &xml)),
        ("CJK and emoji", pods(3, &"磁盘🔥".repeat(60), &wide)),
        ("line breaks", pods(2, "first\r\nsecond\n", "third\n\nfourth")),
        ("a 60 KB label", pods(2, &trace, "")),
        ("no annotations", notification(vec![alert(&[("alertname", NAME)], &[], Duration::ZERO)])),
    ]
}

/// Checks that the message was accepted at once, names an alert and accounts for the rest.
#[track_caller]
fn assert_fits(what: &str, sent: &Sent) {
    assert_eq!((sent.outcome.error(), &sent.log.rejected[..]), (None, &[][..]), "{what}");
    let message = sent.message();
    let text = message.to_string();
    assert!(text.contains(NAME), "{what}: {text}");
    let omitted = sent.receipt.omitted.len();
    let is_counted = text.contains(&format!("and {omitted} more: http://am.example/"))
        || message["truncatedAlerts"] == omitted;
    assert_eq!(
        is_counted,
        omitted > 0 || message.get("truncatedAlerts").is_some(),
        "{what}: {text}"
    );
    assert!(
        !sent.receipt.warnings.concat().contains("minimal"),
        "{what}: {:?}",
        sent.receipt.warnings
    );
}

#[test]
fn the_table_covers_every_integration_and_preset() {
    let names =
        KINDS.iter().map(|kind| kind.name).chain(WebhookPreset::ALL.map(WebhookPreset::name));
    let missing: Vec<_> =
        names.filter(|name| !SERVICES.iter().any(|(known, _)| known == name)).collect();
    // These two do not use HTTP, and have their own test below.
    assert_eq!(missing, ["email", "exec"]);
}

#[tokio::test]
#[ignore = "slow"]
async fn every_service_accepts_every_group() {
    let groups = groups();
    for (name, _) in SERVICES {
        let service = Service::start(name, "").await;
        for (group, notification) in &groups {
            assert_fits(&format!("{name}, {group}"), &service.send(notification.clone()).await);
        }
    }
}

#[tokio::test]
async fn email_and_exec_accept_every_group() {
    let server = MailServer::start(Behaviour::default()).await;
    let yaml = format!(
        "email_configs: [{{to: a@x, from: b@x, smarthost: '{}', require_tls: false}}]",
        server.address
    );
    let email = testing::integration(&yaml);
    let context = Arc::new(NotifyContext { allow_exec: true, ..(*testing::context()).clone() });
    let receiver = testing::receiver("exec_configs: [{command: [cat]}]");
    let exec = Integration::new("team", &receiver.integrations[0], &context).unwrap();
    for (group, notification) in groups() {
        let notification =
            Notification { deadline: testing::NOW + Duration::from_secs(600), ..notification };
        testing::attempt(&email, notification.clone()).await.unwrap();
        let lines = server.mails().pop().unwrap();
        assert!(lines.iter().any(|line| line.contains(NAME)), "{group}");
        let output = testing::attempt(&exec, notification).await.unwrap().response_text();
        assert!(output.contains(NAME), "{group}");
    }
}

fn random_text(random: &mut fastrand::Rng, max_pieces: usize) -> String {
    let pieces =
        ["a", "word ", "\n", "<", "&", "\"", "\\", "_", "[x](y)", "@all ", "汉", "🔥", "\u{1}"];
    // Few kinds of piece and a skewed length reach the extremes more often.
    let kinds = [(); 2].map(|()| pieces[random.usize(..pieces.len())]);
    let length = random.usize(..=max_pieces) >> random.usize(..8);
    (0..length).map(|_| kinds[random.usize(..2)]).collect()
}

#[tokio::test]
async fn every_service_accepts_random_groups() {
    let mut services = Vec::new();
    for (name, _) in SERVICES {
        services.push(Service::start(name, "").await);
    }
    for seed in seeds::up_to(16) {
        let random = &mut fastrand::Rng::with_seed(seed);
        let detail = random_text(random, 1000);
        let count = 1 + (random.usize(..60) >> random.usize(..4));
        let alerts = (0..count).map(|number| {
            // The first alert fires, because some services get no text with a resolve.
            let ended = Duration::from_secs(u64::from(number > 0 && random.u8(..4) == 0));
            pod(number, &detail, &random_text(random, 6000), ended)
        });
        let group = notification(alerts.collect());
        for service in &services {
            assert_fits(
                &format!("{}, seed {seed}", service.name),
                &service.send(group.clone()).await,
            );
        }
    }
}

#[tokio::test]
async fn as_many_whole_alerts_as_fit_are_sent_under_the_full_count() {
    for (name, pointer) in [
        ("telegram", "/text"),
        ("wecom", "/markdown/content"),
        ("msteams", "/text"),
        ("ntfy", "/message"),
    ] {
        let service = Service::start(name, "").await;
        let sent = service.send(pods(60, "Error", "")).await;
        let text = sent.message().pointer(pointer).unwrap().as_str().unwrap();
        let kept = text.matches("is crash looping.").count();
        let link = "\n\n[Acknowledge](http://am.example/#/ack?receiver=team&label.alertname=KubePodCrashLooping)";
        let link = if name == "wecom" { link } else { "" };
        let notice =
            format!("\n\nand {} more: http://am.example/#/alerts?receiver=team{link}", 60 - kept);
        assert!(kept > 1 && text.ends_with(&notice) && !text.contains('…'), "{name}: {text}");
        assert_eq!(
            sent.message().to_string().contains("[FIRING:60]"),
            name != "telegram",
            "{name}"
        );
        let warning =
            format!("the message exceeds the service's size limit; sent {kept} of 60 alerts");
        assert_eq!(sent.receipt.warnings, [warning]);
        // Two more alerts do not fit even without the notice.
        assert!(
            !service.send(pods(kept + 2, "Error", "")).await.receipt.omitted.is_empty(),
            "{name}"
        );
    }
}

#[tokio::test]
async fn firing_and_ordinary_alerts_are_kept_first() {
    let resolved = pod(0, "Error", "", Duration::from_secs(1));
    let huge = pod(1, "Error", &"x".repeat(9000), Duration::ZERO);
    let group = notification(vec![resolved, huge, pod(2, "Error", "", Duration::ZERO)]);
    let sent = Service::start("ntfy", "").await.send(group.clone()).await;
    assert!(sent.message()["message"].as_str().unwrap().contains("-00002 is crash looping."));
    assert_eq!(sent.receipt.omitted, [0, 1].map(|index| hash_labels(&group.alerts[index].labels)));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_shortened_message_lists_the_newly_firing_alert_first() {
    let group = pods(300, "Error", &"x".repeat(2000));
    let newly_firing = [group.alerts[299].fingerprint()].into();
    let group = Notification { newly_firing, ..group };
    let mut services = vec![Service::start("slack", "text: '{{ .Nope }}',").await];
    for (name, _) in SERVICES {
        services.push(Service::start(name, "").await);
    }
    let mut shortened = 0;
    for service in services {
        let text = service.send(group.clone()).await.message().to_string();
        if text.contains(" more") || text.contains(r#""version":"1""#) {
            shortened += 1;
            let first = text.split_once("7d9f8b6c5d-").map(|(_, rest)| &rest[..5]);
            assert_eq!(first, Some("00299"), "{}", service.name);
        }
    }
    // All but the plain webhook and the three whose default template lists no alerts.
    assert_eq!(shortened, 1 + SERVICES.len() - 4);
}

#[tokio::test]
#[ignore = "slow"]
async fn pagerduty_keeps_the_details_that_fit_and_the_full_count() {
    let sent =
        Service::start("pagerduty", "").await.send(pods(30, "Error", &"x".repeat(50_000))).await;
    let details = &sent.message()["payload"]["custom_details"];
    assert_eq!(
        (details["firing"].as_array().unwrap().len(), &details["num_firing"]),
        (10, &30.into())
    );
    assert!(details["truncated"].as_str().unwrap().starts_with("and 20 more"));
}

#[tokio::test]
async fn text_that_does_not_come_from_alerts_is_cut() {
    let keys = format!("parse_mode: '', message: {},", "x".repeat(5000));
    let sent = Service::start("telegram", &keys).await.send(pods(1, "Error", "")).await;
    assert_eq!(sent.message()["text"], format!("{}…", "x".repeat(4095)));
    // HTML is replaced, because cutting it could leave a tag open.
    let keys = format!("message: '<b>{}</b>',", "x".repeat(5000));
    let sent = Service::start("telegram", &keys).await.send(pods(1, "Error", "")).await;
    assert!(sent.message()["text"].as_str().unwrap().starts_with("[FIRING:1] KubePod"));
}

#[tokio::test]
async fn max_alerts_is_reported() {
    let sent = Service::start("webhook", "max_alerts: 1,").await.send(pods(4, "Error", "")).await;
    assert_eq!(sent.receipt.warnings, ["max_alerts left out 3 of 4 alerts"]);
    assert_eq!(sent.receipt.omitted.len(), 3);
}
