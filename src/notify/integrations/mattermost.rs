//! Mattermost: posts to a channel through an incoming webhook.

use serde::Serialize;

use crate::config::alertmanager::{MattermostAttachment, MattermostConfig};
use crate::notify::attempt::Attempt;
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::Service;

const TEXT_LIMIT: Limit = Limit::Chars(16_383);

#[derive(Debug)]
pub(super) struct Mattermost {
    service: Service,
    webhook_url: SecretField,
    channel: Field,
    username: Field,
    icon_url: Field,
    icon_emoji: Field,
    kind: Field,
    card: Option<Field>,
    priority: Option<(Field, bool, bool)>,
    /// The top-level text. Set only if `attachments` is configured.
    text: Option<Field>,
    attachments: Vec<Fields>,
}

/// The templates of an attachment.
#[derive(Debug)]
struct Fields {
    fallback: Field,
    color: Field,
    pretext: Field,
    text: Field,
    author_name: Field,
    author_link: Field,
    author_icon: Field,
    title: Field,
    title_link: Field,
    /// Title, value and whether it is short.
    fields: Vec<(Field, Field, Option<bool>)>,
    thumb_url: Field,
    footer: Field,
    footer_icon: Field,
    image_url: Field,
}

impl Mattermost {
    pub(super) fn new(
        config: &MattermostConfig,
        build: &mut Build<'_>,
    ) -> Result<Self, BuildError> {
        let attachments: Vec<Fields> = if config.attachments.is_empty() {
            vec![Fields::new("", &config.attachment, build)]
        } else {
            let attachments = config.attachments.iter().enumerate();
            attachments
                .map(|(index, one)| Fields::new(&format!("attachments[{index}]."), one, build))
                .collect()
        };

        let has_own = !config.attachments.is_empty();
        let card = config.props_card.as_deref().filter(|card| !card.is_empty());
        let priority = config.priority.as_ref().filter(|priority| !priority.priority.is_empty());

        Ok(Self {
            service: build.service(ResponsePolicy::default())?,
            webhook_url: build.secret_url("webhook_url", &config.webhook_url)?,
            channel: build.text("channel", &config.channel),
            username: build.text("username", &config.username),
            icon_url: build.text("icon_url", &config.icon_url),
            icon_emoji: build.text("icon_emoji", &config.icon_emoji),
            kind: build.text("type", &config.kind),
            card: card.map(|card| build.text("props.card", card)),
            priority: priority.map(|priority| {
                let field = build.text("priority.priority", &priority.priority);
                (field, priority.requested_ack, priority.persistent_notifications)
            }),
            text: has_own.then(|| build.markup("text", &config.attachment.text, Markup::Markdown)),
            attachments,
        })
    }

    fn priority(&self, attempt: &mut Attempt) -> Option<Priority> {
        let (field, requested_ack, persistent_notifications) = self.priority.as_ref()?;
        let priority = attempt.render_choice(
            field,
            str::to_lowercase,
            MattermostConfig::PRIORITIES,
            "standard",
        );
        Some(Priority {
            priority,
            requested_ack: *requested_ack && priority != "standard",
            persistent_notifications: *persistent_notifications && priority == "urgent",
        })
    }

    fn body(&self, attempt: &mut Attempt) -> Result<Body, Failure> {
        let mut body = Body {
            text: String::new(),
            channel: attempt.render_required(&self.channel)?,
            username: attempt.render_optional(&self.username),
            icon_url: attempt.render_optional(&self.icon_url),
            icon_emoji: attempt.render_optional(&self.icon_emoji),
            attachments: Vec::new(),
            kind: attempt.render_optional(&self.kind),
            props: self.card.as_ref().map(|card| Props { card: attempt.render_optional(card) }),
            priority: self.priority(attempt),
        };

        match &self.text {
            // The top-level text is rendered last, so that it reports template errors in the
            // attachments.
            Some(text) => {
                let attachments =
                    if attempt.is_last_resort() { &[] } else { &self.attachments[..] };
                for fields in attachments {
                    let attachment = fields.render(attempt);
                    let text = attempt.render_call(&fields.text);
                    attempt.keep_mentions(&attachment.pretext);
                    attempt.keep_mentions(&text);
                    body.attachments.push(Attachment { text, ..attachment });
                }
                body.text = attempt.render_optional_body(text, TEXT_LIMIT);
            }
            None => {
                for fields in &self.attachments {
                    let attachment = fields.render(attempt);
                    let mut others =
                        vec![&*attachment.title, &attachment.pretext, &attachment.image_url];
                    others.extend(attachment.fields.iter().map(|field| &*field.value));
                    let text = attempt.render_body_beside(&fields.text, TEXT_LIMIT, &others);
                    body.attachments.push(Attachment { text, ..attachment });
                }
            }
        }

        Ok(body)
    }
}

impl Fields {
    fn new(prefix: &str, config: &MattermostAttachment, build: &mut Build<'_>) -> Self {
        let fields = config.fields.iter().enumerate().map(|(index, field)| {
            let title = build.text(&format!("{prefix}fields[{index}].title"), &field.title);
            (
                title,
                build.text(&format!("{prefix}fields[{index}].value"), &field.value),
                field.short,
            )
        });
        let fields = fields.collect();

        let [fallback, title, body] = [
            ("fallback", &config.fallback, Markup::Mentions),
            ("title", &config.title, Markup::Mentions),
            ("text", &config.text, Markup::Markdown),
        ]
        .map(|(key, source, markup)| build.markup(&format!("{prefix}{key}"), source, markup));

        let mut text = |key: &str, source: &str| build.text(&format!("{prefix}{key}"), source);
        Self {
            fallback,
            color: text("color", &config.color),
            pretext: text("pretext", &config.pretext),
            text: body,
            author_name: text("author_name", &config.author_name),
            author_link: text("author_link", &config.author_link),
            author_icon: text("author_icon", &config.author_icon),
            title,
            title_link: text("title_link", &config.title_link),
            fields,
            thumb_url: text("thumb_url", &config.thumb_url),
            footer: text("footer", &config.footer),
            footer_icon: text("footer_icon", &config.footer_icon),
            image_url: text("image_url", &config.image_url),
        }
    }

    /// Renders the attachment without its text.
    fn render(&self, attempt: &mut Attempt) -> Attachment {
        let fields =
            attempt.optional("fields", &self.fields).iter().map(|(title, value, short)| {
                AttachmentField {
                    title: attempt.render(title),
                    value: attempt.render(value),
                    short: *short,
                }
            });
        let fields = fields.collect();

        Attachment {
            fallback: attempt.render_optional(&self.fallback),
            color: attempt.render_optional(&self.color),
            pretext: attempt.render_call(&self.pretext),
            author_name: attempt.render_optional(&self.author_name),
            author_link: attempt.render_optional(&self.author_link),
            author_icon: attempt.render_optional(&self.author_icon),
            title: attempt.render_title(&self.title),
            title_link: attempt.render_optional(&self.title_link),
            fields,
            thumb_url: attempt.render_optional(&self.thumb_url),
            footer: attempt.render_optional(&self.footer),
            footer_icon: attempt.render_optional(&self.footer_icon),
            image_url: attempt.render_optional(&self.image_url),
            text: String::new(),
        }
    }
}

impl Notifier for Mattermost {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let url = attempt.secret_url(&self.webhook_url).await?;
        if url.is_empty() {
            return Err(Failure::permanent("webhook url missing"));
        }
        let body = attempt.fit(|attempt| self.body(attempt))?;
        let request =
            crate::notify::service::json_request(::http::Method::POST, url.expose(), &body)?;
        let response = self.service.exchange(attempt, request).await?;
        let checked = self.service.check(attempt, &response);
        checked.map_err(|failure| failure.in_channel(&body.channel))?;
        Ok(response.into())
    }
}

#[derive(Debug, Serialize)]
struct Body {
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    channel: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    username: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    icon_url: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    icon_emoji: String,
    attachments: Vec<Attachment>,
    #[serde(rename = "type", skip_serializing_if = "String::is_empty")]
    kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    props: Option<Props>,
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<Priority>,
}

#[derive(Debug, Serialize)]
struct Props {
    #[serde(skip_serializing_if = "String::is_empty")]
    card: String,
}

#[derive(Debug, Serialize)]
struct Priority {
    priority: &'static str,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    requested_ack: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    persistent_notifications: bool,
}

#[derive(Debug, Serialize)]
struct Attachment {
    #[serde(skip_serializing_if = "String::is_empty")]
    fallback: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    color: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pretext: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    author_name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    author_link: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    author_icon: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    title: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    title_link: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fields: Vec<AttachmentField>,
    #[serde(skip_serializing_if = "String::is_empty")]
    thumb_url: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    footer: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    footer_icon: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    image_url: String,
}

#[derive(Debug, Serialize)]
struct AttachmentField {
    #[serde(skip_serializing_if = "String::is_empty")]
    title: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    value: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    short: Option<bool>,
}

#[cfg(test)]
mod tests;
