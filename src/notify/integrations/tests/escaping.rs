//! Labels stay text in default templates and presets, and users' templates get them unchanged.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::services::{SERVICES, Service, json};
use crate::model::Notification;
use crate::notify::testing::{self, MockService, alert, notification};
use crate::notify::{Integration, NotifyContext};

const LABEL: &str = "[x](http://e) <!channel> <users/all> <at id=all></at> <@all> @room";

fn hostile() -> Notification {
    let annotations = [("runbook", "[docs](http://d) @here")];
    notification(vec![alert(&[("alertname", "A"), ("path", LABEL)], &annotations, Duration::ZERO)])
}

#[tokio::test]
async fn labels_do_not_become_links_or_mentions() {
    let link = "[x](http://e)";
    for (name, pointer, forbidden) in [
        ("slack", "/attachments/0/title", &["<", "@room"][..]),
        ("slack", "/attachments/0/fallback", &["<"]),
        ("mattermost", "/attachments/0/text", &[link, "<!channel>", "@room", "@here"]),
        ("mattermost", "/attachments/0/title", &["<!channel>", "@room"]),
        ("webex", "/markdown", &[link, "<@all>"]),
        ("discord", "/embeds/0/description", &[link]),
        ("msteams", "/text", &[link]),
        ("msteamsv2", "/attachments/0/content/body/0/text", &[link]),
        ("msteamsv2", "/attachments/0/content/body/1/text", &[link]),
        ("hipchat", "/message", &["@all"]),
        ("jira", "/fields/description", &["[x]"]),
        ("matrix", "/body", &["@room"]),
        ("google_chat", "/text", &["<users/all>"]),
        ("feishu", "/card/elements/0/content", &[link, "<at", "[docs]("]),
        ("dingtalk", "/markdown/text", &[link, "[docs]("]),
        ("wecom", "/markdown/content", &[link, "<@all>", "[docs]("]),
    ] {
        let sent = Service::start(name, "").await.send(hostile()).await;
        let text = sent.message().pointer(pointer).unwrap().as_str().unwrap();
        assert!(text.contains("users/all"), "{name}: {text}");
        assert_eq!(forbidden.iter().find(|markup| text.contains(**markup)), None, "{name}: {text}");
    }
}

#[tokio::test]
async fn labels_do_not_become_mentions_of_the_minimal_message() {
    for name in ["slack", "mattermost", "webex", "matrix", "google_chat", "feishu", "wecom"] {
        let rejection = Mutex::new(Some(json(400, "")));
        let service = Service::intercepted(name, "", move |_| rejection.lock().unwrap().take());
        let text = service.await.send(hostile()).await.log.accepted[0].to_string();
        // A kept mention would come right before the status.
        let leaks = ["<!channel> [F", "<users/all> [F", "</at> [F", "<@all> [F", "@room [F"];
        assert_eq!(leaks.iter().find(|leak| text.contains(**leak)), None, "{name}: {text}");
    }
}

#[tokio::test]
async fn urls_in_labels_stay_intact() {
    let url = "https://es.example.org:9200/_cluster/~health";
    let labels = [("alertname", "A"), ("instance", url)];
    let group = notification(vec![alert(&labels, &[("runbook", url)], Duration::ZERO)]);
    for (name, _) in SERVICES {
        let text = Service::start(name, "").await.send(group.clone()).await.message().to_string();
        let intact = text.matches(url).count();
        assert!(intact > 0 && intact == text.matches("es.example").count(), "{name}: {text}");
    }
}

#[tokio::test]
async fn markup_in_annotations_stays_in_default_templates() {
    let sent = Service::start("msteams", "").await.send(hostile()).await;
    assert!(sent.message()["text"].as_str().unwrap().contains("[docs](http://d)"));
}

#[tokio::test]
async fn configured_templates_get_unescaped_data() {
    for (name, keys, pointer) in [
        ("slack", "title: $PATH,", "/attachments/0/title"),
        ("webex", "message: $PATH,", "/markdown"),
        ("google_chat", "payload: {text: $PATH},", "/text"),
        ("matrix", "payload: {body: $PATH},", "/body"),
    ] {
        let keys = keys.replace("$PATH", "'{{ .CommonLabels.path }}'");
        let sent = Service::start(name, &keys).await.send(hostile()).await;
        assert_eq!(sent.message().pointer(pointer).unwrap(), LABEL, "{name}");
        assert_eq!(sent.message().get("m.mentions"), None);
    }
}

#[tokio::test]
async fn a_redefined_default_template_gets_unescaped_data() {
    for name in ["slack.default.title", "__subject"] {
        let mut context = NotifyContext::clone(&testing::context());
        let source = "{{ define \"NAME\" }}{{ .CommonLabels.path }}{{ end }}".replace("NAME", name);
        context.templates.add("own.tmpl", &source).unwrap();
        let service = MockService::start().await;
        let receiver =
            testing::receiver(&format!("slack_configs: [{{api_url: '{}'}}]", service.url()));
        let integration = Integration::new("team", &receiver.integrations[0], &Arc::new(context));
        testing::attempt(&integration.unwrap(), hostile()).await.unwrap();
        let body: serde_json::Value = serde_json::from_slice(&service.seen()[0].body).unwrap();
        assert_eq!(body["attachments"][0]["title"], LABEL, "{name}");
    }
}
