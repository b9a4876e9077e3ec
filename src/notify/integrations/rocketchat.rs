//! Rocket.Chat: posts to a channel through the REST API.

use ::http::Method;
use serde::{Deserialize, Serialize};
use url::Url;

use crate::config::alertmanager::RocketchatConfig;
use crate::model::{FailureReason, quote};
use crate::net::Response;
use crate::notify::attempt::{Attempt, Part};
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::{self, Service};

const TITLE_LIMIT: Limit = Limit::Chars(1024);
/// The default of the server's `Message_MaxAllowedSize`.
const MESSAGE_TEXT_LIMIT: Limit = Limit::Utf16(5000);

#[derive(Debug)]
pub(super) struct Rocketchat {
    service: Service,
    url: Url,
    token_id: SecretField,
    token: SecretField,
    channel: Field,
    emoji: Field,
    icon_url: Field,
    message_text: Field,
    title: Field,
    title_link: Field,
    text: Field,
    image_url: Field,
    thumb_url: Field,
    color: Field,
    /// `short`, `title` and `value`.
    fields: Vec<(bool, Field, Field)>,
    /// `text`, `url` and `msg`.
    actions: Vec<[Field; 3]>,
}

impl Rocketchat {
    pub(super) fn new(
        config: &RocketchatConfig,
        build: &mut Build<'_>,
    ) -> Result<Self, BuildError> {
        let url = build.url("api_url", &config.api_url)?;
        let url = service::join_path(&url, &["api", "v1", "chat.postMessage"]);

        let fields = config.fields.iter().enumerate().map(|(index, field)| {
            let short = field.short.unwrap_or(config.short_fields);
            let title = build.text(&format!("fields[{index}].title"), &field.title);
            (short, title, build.text(&format!("fields[{index}].value"), &field.value))
        });
        let fields = fields.collect();

        let actions = config.actions.iter().enumerate().map(|(index, action)| {
            [("text", &action.text), ("url", &action.url), ("msg", &action.msg)]
                .map(|(key, source)| build.text(&format!("actions[{index}].{key}"), source))
        });
        let actions = actions.collect();

        Ok(Self {
            service: build.service(ResponsePolicy { check_body, ..ResponsePolicy::default() })?,
            url,
            token_id: SecretField::literal("token_id", &config.token_id),
            token: SecretField::literal("token", &config.token),
            channel: build.text("channel", &config.channel),
            emoji: build.text("emoji", &config.emoji),
            icon_url: build.text("icon_url", &config.icon_url),
            message_text: build.text("message_text", &config.message_text),
            title: build.markup("title", &config.title, Markup::Mentions),
            title_link: build.text("title_link", &config.title_link),
            text: build.markup("text", &config.text, Markup::Markdown),
            image_url: build.text("image_url", &config.image_url),
            thumb_url: build.text("thumb_url", &config.thumb_url),
            color: build.text("color", &config.color),
            fields,
            actions,
        })
    }

    fn attachment(&self, attempt: &mut Attempt, message_text: &str) -> Attachment {
        let fields =
            attempt.optional("fields", &self.fields).iter().map(|(short, title, value)| {
                AttachmentField {
                    short: *short,
                    title: attempt.render(title),
                    value: attempt.render(value),
                }
            });
        let fields = fields.collect();

        let actions = attempt.optional("actions", &self.actions).iter().map(|texts| {
            let [text, url, msg] = texts.each_ref().map(|field| attempt.render(field));
            Action { kind: "button", text, url, is_webview: false, msg, msg_in_chat_window: false }
        });
        let actions = actions.collect();

        let attachment = Attachment {
            title: attempt.render_title_within(&self.title, TITLE_LIMIT),
            title_link: attempt.render_optional(&self.title_link),
            image_url: attempt.render_optional(&self.image_url),
            thumb_url: attempt.render_optional(&self.thumb_url),
            color: attempt.render_optional(&self.color),
            fields,
            actions,
            text: String::new(),
        };

        let mut others = vec![message_text, &attachment.title, &attachment.image_url];
        others.extend(attachment.fields.iter().map(|field| &*field.value));
        let text = attempt.render_body_beside(&self.text, Limit::None, &others);
        Attachment { text, ..attachment }
    }

    async fn post(&self, attempt: &mut Attempt, body: &Body) -> Result<Response, Failure> {
        let mut request = service::json_request(Method::POST, self.url.as_str(), body)?;
        for (name, key, field) in
            [("x-auth-token", "token", &self.token), ("x-user-id", "token_id", &self.token_id)]
        {
            let secret = attempt.secret(field).await?;
            request.headers.insert(name, service::secret_header(&secret, key)?);
        }
        self.service.exchange(attempt, request).await
    }
}

impl Notifier for Rocketchat {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let channel = attempt.render_required(&self.channel)?;
        let emoji = attempt.render_optional(&self.emoji);
        let mut avatar = attempt.render_optional(&self.icon_url);
        if !avatar.is_empty() && !attempt.includes("avatar", Part::Decoration) {
            avatar.clear();
        }
        let text = attempt.render_call(&self.message_text);
        let text = attempt.truncate(&self.message_text, text, MESSAGE_TEXT_LIMIT);
        let attachments = [self.attachment(attempt, &text)];
        let body = Body { channel, text, emoji, avatar, attachments };
        let response = self.post(attempt, &body).await?;
        let checked = self.service.check(attempt, &response);
        checked.map_err(|failure| failure.in_channel(&body.channel))?;
        Ok(response.into())
    }
}

/// Checks the body, because Rocket.Chat also reports errors with status 200.
fn check_body(response: &Response) -> Result<(), Failure> {
    #[derive(Deserialize)]
    struct Accepted {
        success: bool,
        #[serde(default)]
        error: String,
    }
    let failure = match serde_json::from_slice(&response.body) {
        Ok(Accepted { success: true, .. }) => return Ok(()),
        Ok(Accepted { error, .. }) => {
            Failure::permanent(format!("error response from Rocketchat: {error}"))
                .content_rejected()
        }
        Err(error) => {
            let body = String::from_utf8_lossy(&response.body);
            Failure::unreadable(format!(
                "could not unmarshal JSON response {}: {error}",
                quote(&*body)
            ))
        }
    };
    Err(failure.with_reason(FailureReason::ClientError))
}

#[derive(Debug, Serialize)]
struct Body {
    #[serde(skip_serializing_if = "String::is_empty")]
    channel: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    emoji: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    avatar: String,
    attachments: [Attachment; 1],
}

#[derive(Debug, Serialize)]
struct Attachment {
    #[serde(skip_serializing_if = "String::is_empty")]
    title: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    title_link: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    image_url: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    thumb_url: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    color: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fields: Vec<AttachmentField>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    actions: Vec<Action>,
}

#[derive(Debug, Serialize)]
struct AttachmentField {
    short: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    title: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    value: String,
}

#[derive(Debug, Serialize)]
struct Action {
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    url: String,
    is_webview: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    msg: String,
    msg_in_chat_window: bool,
}

#[cfg(test)]
mod tests {
    use crate::model::{FailureReason, Notification};
    use crate::net::testing::ok;
    use crate::notify::testing::{self, Sent, firing, resolved, with_long_text};

    const MINIMAL_CONFIG: &str =
        "rocketchat_configs: [{api_url: '$URL/', token: hunter2, token_id: us3r}]";

    async fn sent(yaml: &str, notification: Notification) -> Sent {
        testing::send_with_handler(yaml, notification, |_| ok(r#"{"success":true}"#)).await
    }

    #[tokio::test]
    async fn posts_an_attachment() {
        let posted = sent(MINIMAL_CONFIG, firing()).await;
        posted.post("/api/v1/chat.postMessage", "application/json");
        assert_eq!(posted.seen[0].header("x-auth-token"), Some("hunter2"));
        assert_eq!(posted.seen[0].header("x-user-id"), Some("us3r"));
        assert_eq!(
            posted.body(),
            r#"{"attachments":[{"title":"[FIRING:1] HighCPU (\u003ceu\u003e critical)","#
                .to_owned()
                + r#""title_link":"http://am.example/#/alerts?receiver=team","color":"red"}]}"#
                + "\n"
        );
        assert!(posted.result.is_ok());
        let yaml = MINIMAL_CONFIG.replace("token:", "send_resolved: true, token:");
        assert_eq!(sent(&yaml, resolved()).await.json()["attachments"][0]["color"], "green");
    }

    #[tokio::test]
    async fn every_config_key_is_applied() {
        let yaml = "rocketchat_configs: [{api_url: '$URL/chat', token: t0ken, token_id: us3r, channel: '#{{ .Status }}', \
            message_text: m, title: t, title_link: l, text: '{{ .CommonLabels.cluster }}', emoji: e, icon_url: i, image_url: p, thumb_url: s, \
            color: c, short_fields: true, fields: [{title: '{{ len .Alerts }}', value: v}, {title: w, short: false}], \
            actions: [{text: x, url: u, msg: '{{ .Status }}', type: link, iswebview: true}], link_names: true}]";
        let posted = sent(yaml, firing()).await;
        posted.post("/chat/api/v1/chat.postMessage", "application/json");
        assert_eq!(
            posted.body(),
            r##"{"channel":"#firing","text":"m","emoji":"e","avatar":"i","attachments":[{"title":"t","title_link":"l","##
                .to_owned()
                + r#""text":"\u003ceu\u003e","image_url":"p","thumb_url":"s","color":"c","#
                + r#""fields":[{"short":true,"title":"1","value":"v"},{"short":false,"title":"w"}],"#
                + r#""actions":[{"type":"button","text":"x","url":"u","is_webview":false,"msg":"firing","#
                + "\"msg_in_chat_window\":false}]}]}\n"
        );
    }

    #[tokio::test]
    async fn long_titles_are_truncated() {
        let yaml =
            MINIMAL_CONFIG.replace("token:", "title: '{{ .CommonAnnotations.text }}', token:");
        let title =
            sent(&yaml, with_long_text(1025)).await.json()["attachments"][0]["title"].clone();
        assert_eq!(title, format!("{}…", "汉".repeat(1023)));
        let title =
            sent(&yaml, with_long_text(1024)).await.json()["attachments"][0]["title"].clone();
        assert_eq!(title, "汉".repeat(1024));
    }

    #[tokio::test]
    async fn a_template_that_fails_still_notifies() {
        let yaml = MINIMAL_CONFIG.replace("token:", "title: '{{ .Nope }}', token:");
        let body = sent(&yaml, firing()).await.json();
        assert_eq!(body["attachments"][0]["title"], "[FIRING:1] HighCPU");
        let text = body["attachments"][0]["text"].as_str().unwrap();
        assert!(
            text.contains("firing: alertname=HighCPU") && text.contains("title failed"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn errors_in_a_200_response_are_failures() {
        let yaml = MINIMAL_CONFIG.replace("token:", "channel: '#ops', token:");
        for (body, retry, error) in [
            (
                r#"{"success":false,"error":"no such room"}"#,
                false,
                "error response from Rocketchat: no such room",
            ),
            (
                "{}",
                true,
                "could not unmarshal JSON response \"{}\": missing field `success` at line 1 column 2",
            ),
        ] {
            let failure = testing::send_with_handler(&yaml, firing(), move |_| ok(body))
                .await
                .result
                .unwrap_err();
            assert_eq!((failure.retry, failure.reason), (retry, FailureReason::ClientError));
            assert_eq!(failure.error, format!("channel \"#ops\": {error}"));
        }
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["hunter2", "us3r"]).await;
    }
}
