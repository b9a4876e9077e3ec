//! Microsoft Teams: posts a message card to a legacy connector.

use ::http::Method;
use serde::Serialize;

use super::teams::{self, MAX_REQUEST_BYTES};
use crate::config::alertmanager::MsTeamsConfig;
use crate::notify::attempt::Attempt;
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::service::{Service, json_request};

const RED: &str = "8C1A1A";
const GREEN: &str = "2DC72D";

#[derive(Debug)]
pub(super) struct MsTeams {
    service: Service,
    webhook_url: SecretField,
    title: Field,
    summary: Field,
    text: Field,
}

impl MsTeams {
    pub(super) fn new(config: &MsTeamsConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        Ok(Self {
            service: build.service(teams::policy())?,
            webhook_url: build.secret_url("webhook_url", &config.webhook_url)?,
            title: build.markup("title", &config.title, Markup::Unescapable),
            summary: build.text("summary", &config.summary),
            text: build.markup("text", &config.text, Markup::Markdown),
        })
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Card {
    #[serde(rename = "@context")]
    context: &'static str,
    #[serde(rename = "type")]
    kind: &'static str,
    title: String,
    summary: String,
    text: String,
    theme_color: &'static str,
}

impl Notifier for MsTeams {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let url = attempt.secret_url(&self.webhook_url).await?;
        let request = attempt.fit_request(MAX_REQUEST_BYTES, |attempt| {
            let title = attempt.render_title(&self.title);
            let summary = attempt.render_title(&self.summary);
            // A card needs a summary or a text, and shows only the title and the text.
            let shown = if summary.trim().is_empty() { "" } else { title.as_str() };
            let text = attempt.render_body_beside(&self.text, Limit::None, &[shown]);
            let card = Card {
                context: "http://schema.org/extensions",
                kind: "MessageCard",
                title,
                summary,
                text,
                theme_color: if attempt.is_firing() { RED } else { GREEN },
            };
            json_request(Method::POST, url.expose(), &card)
        })?;
        Ok(self.service.send(attempt, request).await?.into())
    }
}

#[cfg(test)]
mod tests {
    use crate::notify::testing::{self, firing, resolved};

    const MINIMAL_CONFIG: &str = "msteams_configs: [{webhook_url: '$URL/webhook/hunter2'}]";

    /// The expected request was captured from Alertmanager 0.33.1, which does not escape the label.
    #[tokio::test]
    async fn card_matches_alertmanager() {
        let sent = testing::send(MINIMAL_CONFIG, firing()).await;
        sent.post("/webhook/hunter2", "application/json");
        assert_eq!(
            sent.body(),
            concat!(
                r#"{"@context":"http://schema.org/extensions","type":"MessageCard","#,
                "\"title\":\"[FIRING:1] HighCPU (\\u003c\u{200b}eu\\u003e critical)\",",
                r#""summary":"[FIRING:1] HighCPU (\u003ceu\u003e critical)","#,
                r#""text":"\n\n# Alerts Firing:\n\nLabels:\n  - alertname = HighCPU\n  - cluster = \\\u003ceu\u003e\n"#,
                r#"  - severity = critical\n\nAnnotations:\n  - summary = CPU ☃ is \"hot\"\n\n"#,
                r#"Source: http://prom/graph?g0.expr=a\u0026b\n\n\n\n\n","themeColor":"8C1A1A"}"#,
                "\n"
            )
        );
    }

    #[tokio::test]
    async fn every_config_key_is_applied() {
        let yaml = "msteams_configs: [{webhook_url: '$URL/', title: t, summary: s, text: '{{ .Status }}'}]";
        let body = testing::send(yaml, resolved()).await.json();
        assert_eq!(
            (&body["title"], &body["summary"], &body["text"]),
            (&"t".into(), &"s".into(), &"resolved".into())
        );
        assert_eq!(body["themeColor"], "2DC72D");
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["hunter2"]).await;
    }
}
