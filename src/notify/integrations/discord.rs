//! Discord: posts a message with one embed to a webhook.

use ::http::Method;
use serde::Serialize;
use url::Url;

use crate::config::alertmanager::DiscordConfig;
use crate::notify::attempt::{Attempt, Part};
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::{self, Service};

const TITLE_LIMIT: Limit = Limit::Chars(256);
const DESCRIPTION_LIMIT: Limit = Limit::Chars(4096);
const CONTENT_LIMIT: Limit = Limit::Chars(2000);
/// Not documented, but larger requests are reported to fail with status 500.
const MAX_REQUEST_BYTES: usize = 9000;
const RED: u32 = 0x99_2d22;
const GREEN: u32 = 0x2e_cc71;

#[derive(Debug)]
pub(super) struct Discord {
    service: Service,
    webhook_url: SecretField,
    content: Field,
    title: Field,
    message: Field,
    username: String,
    /// Empty if the configured value is not a URL.
    avatar_url: String,
}

impl Discord {
    pub(super) fn new(config: &DiscordConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        let avatar_url = &config.avatar_url;
        Ok(Self {
            service: build.service(ResponsePolicy::default())?,
            webhook_url: build.secret_url("webhook_url", &config.webhook_url)?,
            content: build.text("content", &config.content),
            title: build.markup("title", &config.title, Markup::Markdown),
            message: build.markup("message", &config.message, Markup::Markdown),
            username: config.username.clone(),
            avatar_url: if Url::parse(avatar_url).is_ok() {
                avatar_url.clone()
            } else {
                String::new()
            },
        })
    }

    fn message(&self, attempt: &mut Attempt) -> Message<'_> {
        let content = attempt.render_call(&self.content);
        let content = attempt.truncate(&self.content, content, CONTENT_LIMIT);
        let title = attempt.render_title_within(&self.title, TITLE_LIMIT);
        let description = attempt.render_body_beside(&self.message, DESCRIPTION_LIMIT, &[&title]);
        let color = if attempt.is_firing() { RED } else { GREEN };
        let [username, avatar_url] =
            [("username", &self.username), ("avatar_url", &self.avatar_url)].map(|(name, text)| {
                let is_kept = !text.is_empty() && attempt.includes(name, Part::Decoration);
                if is_kept { text.as_str() } else { "" }
            });
        Message { content, embeds: [Embed { title, description, color }], username, avatar_url }
    }
}

#[derive(Debug, Serialize)]
struct Message<'a> {
    content: String,
    embeds: [Embed; 1],
    #[serde(skip_serializing_if = "str::is_empty")]
    username: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    avatar_url: &'a str,
}

#[derive(Debug, Serialize)]
struct Embed {
    title: String,
    description: String,
    color: u32,
}

impl Notifier for Discord {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let url = attempt.secret_url(&self.webhook_url).await?;
        let mut url = service::parse(&Method::POST, url.expose())?;
        // Without `wait`, Discord also returns 204 for a message that it does not save.
        if !url.query_pairs().any(|(name, _)| name == "wait") {
            url.query_pairs_mut().append_pair("wait", "true");
        }
        let request = attempt.fit_request(MAX_REQUEST_BYTES, |attempt| {
            service::json_request(Method::POST, url.as_str(), &self.message(attempt))
        })?;
        Ok(self.service.send(attempt, request).await?.into())
    }
}

#[cfg(test)]
mod tests {
    use crate::notify::testing::{self, firing, resolved};

    const MINIMAL_CONFIG: &str = "discord_configs: [{webhook_url: '$URL/api/webhooks/1/hunter2'}]";

    /// The expected request was captured from Alertmanager 0.33.1, which does not escape the label.
    #[tokio::test]
    async fn request_matches_alertmanager() {
        let yaml = "discord_configs: [{webhook_url: '$URL/discord', username: '{{ u }}', avatar_url: 'http://x/y.png'}]";
        let sent = testing::send(yaml, firing()).await;
        sent.post("/discord?wait=true", "application/json");
        assert_eq!(
            sent.body(),
            concat!(
                r#"{"content":"","embeds":[{"title":"[FIRING:1] HighCPU (\\\u003ceu\u003e critical)","#,
                r#""description":"\n\nAlerts Firing:\nLabels:\n - alertname = HighCPU\n - cluster = \\\u003ceu\u003e\n"#,
                r#" - severity = critical\nAnnotations:\n - summary = CPU ☃ is \"hot\"\n"#,
                r#"Source: http://prom/graph?g0.expr=a\u0026b\n\n\n\n","color":10038562}],"#,
                r#""username":"{{ u }}","avatar_url":"http://x/y.png"}"#,
                "\n"
            )
        );
        let yaml = yaml.replace("http://x/y.png", "not a url");
        let body = testing::send(&yaml, resolved()).await.json();
        assert_eq!(
            (&body["embeds"][0]["color"], &body["avatar_url"]),
            (&3_066_993.into(), &serde_json::Value::Null)
        );
    }

    #[tokio::test]
    async fn size_limits_are_applied() {
        let text = "'{{ .CommonAnnotations.text }}'";
        let yaml = format!(
            "discord_configs: [{{webhook_url: '$URL/', title: {text}, message: {text}, content: {text}}}]"
        );
        let text = "x".repeat(4097);
        let long =
            testing::alert(&[("alertname", "A")], &[("text", &text)], std::time::Duration::ZERO);
        let body = testing::send(&yaml, testing::notification(vec![long])).await.json();
        let cut = |limit: usize| serde_json::Value::from(format!("{}…", "x".repeat(limit - 1)));
        let description = format!("{}…{}", "x".repeat(2047), "x".repeat(2048));
        let embed = &body["embeds"][0];
        assert_eq!(
            (&body["content"], &embed["title"], &embed["description"]),
            (&cut(2000), &cut(256), &description.into())
        );
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["hunter2"]).await;
    }
}
