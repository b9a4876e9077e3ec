//! A backup's default messages: what broke, why tocsin sent it, and links that work.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::services::{SERVICES, Service};
use crate::model::{Alert, LabelSet, Notification};
use crate::net::smtp_mock::{Behaviour, MailServer};
use crate::notify::testing::{self, NOW, alert, notification};
use crate::notify::{Integration, NotifyContext, Sample};
use crate::template::{BackupAccess, UiLinks};

const TITLE: &str = "[FIRING:1] VolumeFillingUp: A volume is filling up.";
const DESCRIPTION: &str = "data-postgres-0 in shop has 2% free.";
const REASON: &str = "Alertmanager has not notified oncall (pagerduty)";
const WHY: &str = "Sent by tocsin because Alertmanager has not notified oncall (pagerduty).";
const SINCE: &str = "Firing since Nov 21 14:00 UTC.";
const STOP: &str = "To stop repeats, run on prom-1: tocsin ack VolumeFillingUp";
const RUNBOOK: &str = "https://runbooks.example.org/volumes";
const SOURCE: &str = "http://prom/graph?g0.expr=a&b";
const LABELS: &str = "Labels: alertname=VolumeFillingUp, claim=data-postgres-0, namespace=shop, \
                      severity=critical, tocsin=fallback:eu";

fn context(links: UiLinks) -> Arc<NotifyContext> {
    let context = NotifyContext::clone(&testing::context());
    let access = BackupAccess { links, host: "prom-1".into(), flags: String::new() };
    let templates = context.templates.clone().with_backup_defaults(&access).unwrap();
    Arc::new(NotifyContext { templates, ..context })
}

fn volume(claim: &str, description: &str) -> Arc<Alert> {
    let labels = [
        ("alertname", "VolumeFillingUp"),
        ("claim", claim),
        ("namespace", "shop"),
        ("severity", "critical"),
    ];
    let annotations = [
        ("description", description),
        ("fallback_reason", REASON),
        ("runbook_url", RUNBOOK),
        ("summary", "A volume is filling up."),
    ];
    alert(&labels, &annotations, Duration::ZERO)
}

fn page_of(alerts: Vec<Arc<Alert>>) -> Notification {
    let page = notification(alerts);
    let group_labels: LabelSet =
        page.group_labels.iter().chain([("tocsin", "fallback:eu")]).collect();
    Notification { group_labels, backup: true, ..page }
}

fn page() -> Notification {
    page_of(vec![volume("data-postgres-0", DESCRIPTION)])
}

fn drill() -> Notification {
    Sample::Firing.notification(page().integration, NOW)
}

async fn send(name: &'static str, keys: &str, links: UiLinks, page: Notification) -> Value {
    let sent = Service::with_context(name, keys, &context(links)).await.send(page).await;
    let failed = sent.receipt.warnings.iter().find(|warning| warning.contains("template"));
    assert_eq!(failed, None, "{name}");
    sent.message().clone()
}

/// Webhooks and incident.io get the alerts as JSON, and have no message.
fn services_with_a_message() -> impl Iterator<Item = &'static str> {
    let names = SERVICES.into_iter().map(|(name, _)| name);
    names.filter(|name| !["webhook", "incidentio"].contains(name))
}

/// Returns the email's subject and its HTML.
async fn email(links: UiLinks, page: Notification) -> (String, String) {
    let server = MailServer::start(Behaviour::default()).await;
    let receiver = testing::receiver(&format!(
        "email_configs: [{{smarthost: '{}', from: a@example.org, to: b@example.org, require_tls: false}}]",
        server.address
    ));
    let integration = Integration::new("team", &receiver.integrations[0], &context(links)).unwrap();
    assert_eq!(testing::attempt(&integration, page).await.unwrap().warnings, []);
    let mail = server.mails().remove(0).join("\n");
    let subject = mail.lines().find_map(|line| line.strip_prefix("Subject: ")).unwrap().to_owned();
    let html = &mail[mail.find("<body").unwrap()..];
    (subject, html.replace("=\n", "").replace("=3D", "="))
}

#[tokio::test]
async fn every_service_says_what_broke_and_why_tocsin_sent_it() {
    for name in services_with_a_message() {
        for (page, what, why) in [
            (page(), "VolumeFillingUp: A volume is filling up.", WHY),
            (drill(), "This is a test notification", "Sent by tocsin because this is a test"),
        ] {
            let message = send(name, "", UiLinks::Included, page).await.to_string();
            assert!(message.contains(what) && message.contains(why), "{name}: {message}");
            assert!(!message.contains("\"Alertmanager\""), "{name}: {message}");
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_page_has_one_link_to_tocsin_unless_that_is_unreachable() {
    let storm = (0..80).map(|index| volume(&format!("data-{index}"), DESCRIPTION)).collect();
    let storm = page_of(storm);
    for name in services_with_a_message() {
        for page in [page(), storm.clone()] {
            let linked = send(name, "", UiLinks::Included, page.clone()).await.to_string();
            let links = ["am.example", "am.example/#/ack?"].map(|it| linked.matches(it).count());
            assert_eq!(links, [usize::from(name != "hipchat"); 2], "{name}: {linked}");
            let message = send(name, "", UiLinks::Omitted, page).await.to_string();
            assert!(!message.contains("am.example") && !message.contains("Acknowledge"), "{name}");
            assert!(message.contains(WHY) && message.contains(STOP), "{name}: {message}");
            assert_eq!(message.contains(RUNBOOK), name != "hipchat", "{name}: {message}");
        }
    }
}

#[tokio::test]
async fn slack_has_a_title_and_named_links() {
    let message = send("slack", "", UiLinks::Omitted, page()).await;
    let attachment = &message["attachments"][0];
    assert_eq!((&message["username"], &attachment["title"]), (&json!("tocsin"), &json!(TITLE)));
    assert_eq!(attachment["fallback"], format!("{TITLE} | {WHY}"));
    assert_eq!(attachment.get("title_link"), None);
    let text = format!(
        "{DESCRIPTION}\n{WHY}\n{SINCE}\n{STOP}\n\n{LABELS}\n<{RUNBOOK}|Runbook>\n<{SOURCE}|Source>"
    );
    assert_eq!(attachment["text"], text);
}

#[tokio::test]
async fn phones_get_plain_text() {
    let text = format!(
        "{DESCRIPTION}\n{WHY}\n{SINCE}\n{STOP}\n\n{LABELS}\nRunbook: {RUNBOOK}\nSource: {SOURCE}"
    );
    for keys in ["", "parse_mode: MarkdownV2,"] {
        let telegram = send("telegram", keys, UiLinks::Omitted, page()).await;
        assert_eq!(telegram["text"], format!("{TITLE}\n{text}"));
        assert_eq!(telegram.get("parse_mode"), None);
    }
    let ntfy = send("ntfy", "", UiLinks::Omitted, page()).await;
    assert_eq!((&ntfy["title"], &ntfy["message"]), (&json!(TITLE), &json!(text)));
    assert_eq!(ntfy.get("click"), None);
    let pushover = send("pushover", "", UiLinks::Omitted, page()).await;
    assert_eq!((&pushover["title"], &pushover["message"]), (&json!(TITLE), &json!(text)));
    assert_eq!(pushover["url"], SOURCE);
}

#[tokio::test]
async fn pagerduty_keeps_its_key_and_details() {
    let event = send("pagerduty", "", UiLinks::Omitted, page()).await;
    assert_eq!(event["payload"]["summary"], format!("{TITLE} | {WHY} {SINCE} {STOP}"));
    let links = json!([{"href": RUNBOOK, "text": "Runbook"}, {"href": SOURCE, "text": "Source"}]);
    assert_eq!((&event["client"], &event["links"]), (&json!("tocsin"), &links));
    let usual = Service::start("pagerduty", "").await.send(page()).await;
    for pointer in ["/dedup_key", "/payload/custom_details"] {
        assert_eq!(event.pointer(pointer).unwrap(), usual.message().pointer(pointer).unwrap());
    }
}

#[tokio::test]
async fn the_email_reads_in_the_same_order() {
    let (subject, html) = email(UiLinks::Omitted, page()).await;
    assert_eq!(subject, TITLE);
    let parts = [TITLE, DESCRIPTION, WHY, STOP, "namespace=<b>shop</b>", RUNBOOK, ">Source<"];
    assert!(parts.map(|part| html.find(part).expect(part)).is_sorted(), "{html}");
    assert!(!html.contains("am.example"), "{html}");
    let (subject, html) = email(UiLinks::Included, drill()).await;
    assert!(subject.contains("This is a test notification"), "{subject}");
    assert!(
        html.contains("because this is a test") && html.contains("Acknowledge in tocsin"),
        "{html}"
    );
}

#[tokio::test]
async fn a_group_lists_what_differs() {
    let page = page_of(vec![volume("a", "a has 2% free."), volume("b", "b has 1% free.")]);
    let message = send("ntfy", "", UiLinks::Omitted, page).await;
    assert_eq!(message["title"], "[FIRING:2] VolumeFillingUp: A volume is filling up.");
    let list = "\n\nFIRING claim=a: a has 2% free.\nFIRING claim=b: b has 1% free.\nLabels: ";
    assert!(message["message"].as_str().unwrap().contains(list), "{message}");
}

#[tokio::test]
async fn slack_lists_the_start_of_a_storm() {
    let storm = (0..25).map(|index| volume(&format!("data-{index}"), DESCRIPTION)).collect();
    let message = send("slack", "", UiLinks::Omitted, page_of(storm)).await;
    let text = message["attachments"][0]["text"].as_str().unwrap();
    assert!(text.contains("\nFIRING claim=data-19\nand more, 25 in all\nLabels: "), "{text}");
}

#[tokio::test]
async fn resolved_alerts_do_not_crowd_out_a_firing_one() {
    let ended = |index| alert(&[("claim", &format!("a{index}"))], &[], Duration::from_secs(5));
    let alerts = (0..22).map(ended).chain([alert(&[("claim", "z")], &[], Duration::ZERO)]);
    let message = send("slack", "", UiLinks::Omitted, page_of(alerts.collect())).await;
    let text = message["attachments"][0]["text"].as_str().unwrap();
    assert!(text.contains("\nFIRING claim=z\nand more, 23 in all\n"), "{text}");
}

#[tokio::test]
async fn the_opening_needs_no_annotations() {
    let labels = [("alertname", "Down"), ("instance", "db:9100")];
    let outage = [("fallback_reason", "No reachable Alertmanager has accepted this alert")];
    for (annotations, ended, opening) in [
        (&outage[..], 0, "[FIRING:1] Down on db:9100\nSent by tocsin because no reachable Alert"),
        (&[], 0, "[FIRING:1] Down on db:9100\nSent by tocsin because it has paged for this alert"),
        (&[], 5, "[RESOLVED] Down on db:9100\nSent by tocsin to close its own page."),
        (&[("message", "db is\ndown")], 0, "[FIRING:1] Down: db is down\nSent by tocsin because"),
    ] {
        let page = page_of(vec![alert(&labels, annotations, Duration::from_secs(ended))]);
        let message = send("telegram", "", UiLinks::Omitted, page).await;
        assert!(message["text"].as_str().unwrap().starts_with(opening), "{message}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_long_description_leaves_room_for_the_reason() {
    for name in services_with_a_message() {
        let page = page_of(vec![volume("a", &"汉".repeat(12_000))]);
        let message = send(name, "", UiLinks::Included, page).await.to_string();
        assert!(message.contains("VolumeFillingUp: A volume") && message.contains(WHY), "{name}");
    }
}

#[tokio::test]
async fn annotations_and_labels_stay_text() {
    let text = "[x](http://e) <!channel> <b>";
    let annotations = [("summary", text), ("description", "<!here>"), ("runbook", "!channel")];
    let labels = [("alertname", "A"), ("path", text)];
    let hostile = page_of(vec![alert(&labels, &annotations, Duration::ZERO)]);
    for (name, forbidden) in [
        ("slack", &["<!", "<b>"][..]),
        ("google_chat", &["<!", "<b>"]),
        ("discord", &["[x](http", "<!"]),
        ("webex", &["[x](http", "<!"]),
        ("msteams", &["[x](http", "<!"]),
    ] {
        let mut message = send(name, "", UiLinks::Included, hostile.clone()).await;
        // Teams shows its summary as plain text.
        message.as_object_mut().unwrap().remove("summary");
        let message = message.to_string();
        assert!(message.contains("channel"), "{name}: {message}");
        assert_eq!(forbidden.iter().find(|it| message.contains(**it)), None, "{name}: {message}");
    }
    let (_, html) = email(UiLinks::Included, hostile).await;
    assert!(html.contains("&lt;!channel&gt; &lt;b&gt;") && !html.contains("<!"), "{html}");
}

#[tokio::test]
async fn configured_templates_and_webhooks_do_not_change() {
    let own = "'{{ template \"__subject\" . }} {{ template \"tocsin.ack_url\" . }}'";
    for (name, keys, pointer) in [
        ("slack", format!("title: {own},"), "/attachments/0/title"),
        ("ntfy", format!("payload: {{click: {own}}},"), "/click"),
        ("webhook", String::new(), ""),
    ] {
        let message = send(name, &keys, UiLinks::Omitted, page()).await;
        let usual = Service::start(name, &keys).await.send(page()).await;
        assert_eq!(message.pointer(pointer).unwrap(), usual.message().pointer(pointer).unwrap());
    }

    let mut context = NotifyContext::clone(&context(UiLinks::Omitted));
    context.templates.add("own.tmpl", "{{ define \"__subject\" }}Ours{{ end }}").unwrap();
    let sent = Service::with_context("slack", "", &Arc::new(context)).await.send(page()).await;
    assert_eq!(sent.message()["attachments"][0]["title"], "Ours");
}

#[tokio::test]
async fn a_redefined_slack_text_keeps_its_mentions() {
    let mut context = NotifyContext::clone(&context(UiLinks::Omitted));
    let own = "{{ define \"slack.default.text\" }}{{ .CommonLabels.notify }}{{ end }}";
    context.templates.add("own.tmpl", own).unwrap();
    let page = page_of(vec![alert(&[("notify", "<!here>")], &[], Duration::ZERO)]);
    let sent = Service::with_context("slack", "", &Arc::new(context)).await.send(page).await;
    assert_eq!(sent.message()["attachments"][0]["text"], "<!here>");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_page_leads_with_the_new_alert() {
    let disk = |host: &str| {
        let labels = [("alertname", "DiskFull"), ("instance", host)];
        alert(&labels, &[("summary", &format!("{host} is full"))], Duration::ZERO)
    };
    let latest = Arc::new(Alert { starts_at: NOW, ..Alert::clone(&disk("db3")) });
    let first = page_of(vec![disk("db1"), disk("db2"), latest]);
    let added = Notification { newly_firing: [disk("db2").fingerprint()].into(), ..first.clone() };
    for name in services_with_a_message() {
        for (page, title) in [(&first, "DiskFull: db3 is full"), (&added, "DiskFull: db2 is full")]
        {
            let message = send(name, "", UiLinks::Omitted, page.clone()).await.to_string();
            assert!(message.contains(title), "{name}: {message}");
        }
    }
    let webhook = send("webhook", "", UiLinks::Omitted, added).await;
    assert_eq!(webhook["alerts"][0]["labels"]["instance"], "db1");
}

#[tokio::test]
async fn the_command_is_safe_to_paste() {
    for (name, argument) in [
        ("Disk full", "'Disk full'"),
        ("a'; id", "ALERT"),
        ("-h", "ALERT"),
        ("Shop | Errors (5xx)", "'Shop | Errors (5xx)'"),
        ("[EU] Störung >= 5%", "'[EU] Störung >= 5%'"),
        ("Can't connect", "\"Can't connect\""),
        ("a' $(id)", "ALERT"),
        ("a&#39;|id", "ALERT"),
        ("a\u{2bc}|id", "ALERT"),
        ("a\nid", "ALERT"),
        ("a\\", "ALERT"),
        ("team = db", "ALERT"),
    ] {
        let page = page_of(vec![alert(&[("alertname", name)], &[], Duration::ZERO)]);
        let message = send("ntfy", "", UiLinks::Omitted, page).await;
        let command = format!(": tocsin ack {argument}\n");
        assert!(message["message"].as_str().unwrap().contains(&command), "{message}");
    }
}

#[tokio::test]
async fn a_quoted_name_stays_escaped_for_the_service() {
    let page = page_of(vec![alert(&[("alertname", "<b> | [a](b)")], &[], Duration::ZERO)]);
    for (service, argument) in
        [("slack", "'&lt;b&gt; | [a](b)'"), ("discord", r"'\\<b> \\| \\[a\\](b)'")]
    {
        let json = send(service, "", UiLinks::Omitted, page.clone()).await.to_string();
        assert!(json.contains(&format!("tocsin ack {argument}")), "{json}");
    }
}

#[tokio::test]
async fn pages_missed_has_one_next_step_and_no_labels() {
    const LINE: &str = "Disk on db1 fired Jan 6 03:10 to 03:11 UTC: It is full";
    const NEXT: &str = "The pager fails. Run on prom-1: tocsin check";
    let labels = [("alertname", "PagesMissed"), ("tocsin_batch", "00c0ffee")];
    let notes =
        [("description", LINE), ("fallback_status", "The pager fails"), ("summary", "Disk")];
    let page = |ended| page_of(vec![alert(&labels, &notes, Duration::from_secs(ended))]);

    let expired = "This notice has expired, which does not mean that the pager is repaired. ";
    for (ended, status, notice) in [(0, "FIRING:1", ""), (5, "EXPIRED", expired)] {
        let message = send("telegram", "", UiLinks::Omitted, page(ended)).await;
        assert_eq!(
            message["text"],
            format!("[{status}] PagesMissed: Disk\n{LINE}\n{notice}{NEXT}")
        );
    }
    for name in services_with_a_message() {
        let message = send(name, "", UiLinks::Omitted, page(0)).await.to_string();
        assert!(message.contains(NEXT) && !message.contains("tocsin ack"), "{name}: {message}");
    }
    let (_, html) = email(UiLinks::Omitted, page(0)).await;
    assert!(html.contains(NEXT) && !html.contains("00c0ffee"), "{html}");
}
