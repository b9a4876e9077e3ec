//! Slack: posts a message with one attachment through a webhook or the Web API. Later notifications
//! of the group can edit that message (`update_message`) and reply to it
//! (`post_updates_to_thread`).

mod reply;

use ::http::Method;
use serde::Serialize;

use self::reply::Reply;
use crate::config::alertmanager::{SlackAction, SlackConfig};
use crate::model::{ReceiverData, ReceiverValue};
use crate::net::Response;
use crate::notify::attempt::Attempt;
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::service::{Service, json_request};

const UPDATE_URL: &str = "https://slack.com/api/chat.update";
const TITLE_LIMIT: Limit = Limit::Chars(1024);
/// Keys in the notification log's receiver data that identify the group's first message.
const THREAD: &str = "threadTs";
const CHANNEL: &str = "channelId";

#[derive(Debug)]
pub(super) struct Slack {
    service: Service,
    api_url: SecretField,
    update_url: String,
    token: Option<SecretField>,
    update_message: bool,
    post_updates_to_thread: bool,
    link_names: bool,
    mrkdwn_in: Vec<String>,
    channel: Field,
    username: Field,
    icon_emoji: Field,
    icon_url: Field,
    message_text: Field,
    title: Field,
    title_link: Field,
    pretext: Field,
    text: Field,
    fallback: Field,
    callback_id: Field,
    image_url: Field,
    thumb_url: Field,
    footer: Field,
    color: Field,
    fields: Vec<(Field, Field, bool)>,
    actions: Vec<ActionFields>,
}

impl Slack {
    pub(super) fn new(config: &SlackConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        let fields = config.fields.iter().enumerate();
        let fields = fields.map(|(index, field)| {
            let title = build.text(&format!("fields[{index}].title"), &field.title);
            let value = build.text(&format!("fields[{index}].value"), &field.value);
            (title, value, field.short.unwrap_or(config.short_fields))
        });
        let fields = fields.collect();

        let actions = config.actions.iter().enumerate();
        let actions =
            actions.map(|(index, action)| ActionFields::new(index, action, build)).collect();

        let mrkdwn_in = match &config.mrkdwn_in[..] {
            [] => ["fallback", "pretext", "text"].map(str::to_owned).to_vec(),
            given => given.to_vec(),
        };

        Ok(Self {
            service: build.service_with(reply::policy(), config.timeout)?,
            api_url: build.secret_url("api_url", &config.target.api_url)?,
            update_url: UPDATE_URL.to_owned(),
            token: config
                .target
                .app_token
                .as_ref()
                .map(|token| SecretField::literal("app_token", token)),
            update_message: config.update_message,
            post_updates_to_thread: config.post_updates_to_thread,
            link_names: config.link_names,
            mrkdwn_in,
            channel: build.text("channel", &config.channel),
            username: build.text("username", &config.username),
            icon_emoji: build.text("icon_emoji", &config.icon_emoji),
            icon_url: build.text("icon_url", &config.icon_url),
            message_text: build.text("message_text", &config.message_text),
            title: build.markup("title", &config.title, Markup::Slack),
            title_link: build.text("title_link", &config.title_link),
            pretext: build.text("pretext", &config.pretext),
            text: build.markup("text", &config.text, Markup::Slack),
            fallback: build.markup("fallback", &config.fallback, Markup::Slack),
            callback_id: build.text("callback_id", &config.callback_id),
            image_url: build.text("image_url", &config.image_url),
            thumb_url: build.text("thumb_url", &config.thumb_url),
            footer: build.text("footer", &config.footer),
            color: build.text("color", &config.color),
            fields,
            actions,
        })
    }

    fn message(&self, attempt: &mut Attempt) -> Result<Message<'_>, Failure> {
        let text = attempt.render_call(&self.message_text);
        Ok(Message {
            channel: attempt.render_required(&self.channel)?,
            ts: String::new(),
            thread_ts: String::new(),
            username: attempt.render_optional(&self.username),
            icon_emoji: attempt.render_optional(&self.icon_emoji),
            icon_url: attempt.render_optional(&self.icon_url),
            link_names: self.link_names,
            attachments: [self.attachment(attempt, &text)],
            text,
        })
    }

    fn attachment(&self, attempt: &mut Attempt, message_text: &str) -> Attachment<'_> {
        let fields =
            attempt.optional("fields", &self.fields).iter().map(|(title, value, short)| {
                AttachmentField {
                    title: attempt.render(title),
                    value: attempt.render(value),
                    short: *short,
                }
            });
        let fields: Vec<_> = fields.collect();
        for field in &fields {
            attempt.keep_mentions(&field.value);
        }

        let actions = attempt
            .optional("actions", &self.actions)
            .iter()
            .map(|action| action.render(attempt))
            .collect();

        let attachment = Attachment {
            title: attempt.render_title_within(&self.title, TITLE_LIMIT),
            title_link: attempt.render_optional(&self.title_link),
            pretext: attempt.render_call(&self.pretext),
            text: String::new(),
            fallback: attempt.render_title(&self.fallback),
            callback_id: attempt.render_optional(&self.callback_id),
            fields,
            actions,
            image_url: attempt.render_optional(&self.image_url),
            thumb_url: attempt.render_optional(&self.thumb_url),
            footer: attempt.render_optional(&self.footer),
            color: attempt.render_optional(&self.color),
            mrkdwn_in: &self.mrkdwn_in,
        };

        let Attachment { title, pretext, footer, image_url, fields, actions, .. } = &attachment;
        let mut others = vec![message_text, title, pretext, footer, image_url];
        others.extend(fields.iter().map(|field| &*field.value));
        others.extend(actions.iter().map(|action| &*action.text));
        let text = attempt.render_body_beside(&self.text, Limit::None, &others);
        Attachment { text, ..attachment }
    }

    async fn exchange(
        &self,
        attempt: &Attempt,
        url: &str,
        message: &Message<'_>,
    ) -> Result<Response, Failure> {
        self.service.exchange(attempt, json_request(Method::POST, url, message)?).await
    }

    /// Edits the group's first message, replies to it, or both. Returns `None` if a new message is
    /// needed instead.
    async fn follow_up(
        &self,
        attempt: &Attempt,
        url: &str,
        message: &Message<'_>,
    ) -> Result<Option<Delivered>, Failure> {
        let Some((ts, channel)) = first_message(attempt) else { return Ok(None) };
        let message = || Message { channel: channel.clone(), ..message.clone() };

        // The minimal message must not replace a full one.
        let edit = (self.update_message && !attempt.is_last_resort())
            .then(|| (self.update_url.as_str(), Message { ts: ts.clone(), ..message() }));
        let reply = self
            .post_updates_to_thread
            .then(|| (url, Message { thread_ts: ts.clone(), ..message() }));

        let mut delivered = None;
        for request in [edit, reply] {
            let Some((url, message)) = request else { continue };
            let response = self.exchange(attempt, url, &message).await?;
            if Reply::read(&response).is_ok_and(|reply| reply.needs_new_message()) {
                return Ok(None);
            }
            let checked = self.service.check(attempt, &response);
            checked.map_err(|failure| failure.in_channel(&message.channel))?;
            delivered = Some(response.into());
        }
        Ok(delivered)
    }
}

/// The timestamp and channel of the group's first message, if they were stored.
fn first_message(attempt: &Attempt) -> Option<(String, String)> {
    let data = attempt.notification().receiver_data.as_ref()?;
    let text = |name| match data.get(name) {
        Some(ReceiverValue::Text(text)) if !text.is_empty() => Some(text.clone()),
        _ => None,
    };
    Some((text(THREAD)?, text(CHANNEL)?))
}

/// What [`first_message`] reads.
fn receiver_data(response: &Response) -> Option<ReceiverData> {
    let Reply { ts, channel, .. } = Reply::read(response).ok()?;
    let is_known = !ts.is_empty() && !channel.is_empty();
    let values = [(THREAD, ts), (CHANNEL, channel)];
    is_known.then(|| values.map(|(name, text)| (name.to_owned(), ReceiverValue::Text(text))).into())
}

impl Notifier for Slack {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let url = attempt.secret_url(&self.api_url).await?;
        if let Some(token) = &self.token {
            // The HTTP client sends the token. This only registers it for redaction.
            attempt.secret(token).await?;
        }
        let message = self.message(attempt)?;
        if let Some(delivered) = self.follow_up(attempt, url.expose(), &message).await? {
            return Ok(delivered);
        }
        let response = self.exchange(attempt, url.expose(), &message).await?;
        let checked = self.service.check(attempt, &response);
        checked.map_err(|failure| failure.in_channel(&message.channel))?;
        let is_followed_up = self.update_message || self.post_updates_to_thread;
        let receiver_data = if is_followed_up { receiver_data(&response) } else { None };
        Ok(Delivered { receiver_data, ..response.into() })
    }
}

#[derive(Debug, Clone, Serialize)]
struct Message<'a> {
    #[serde(skip_serializing_if = "String::is_empty")]
    channel: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    ts: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    thread_ts: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    username: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    icon_emoji: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    icon_url: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    link_names: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    attachments: [Attachment<'a>; 1],
}

#[derive(Debug, Clone, Serialize)]
struct Attachment<'a> {
    #[serde(skip_serializing_if = "String::is_empty")]
    title: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    title_link: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pretext: String,
    text: String,
    fallback: String,
    callback_id: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fields: Vec<AttachmentField>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    actions: Vec<Action>,
    #[serde(skip_serializing_if = "String::is_empty")]
    image_url: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    thumb_url: String,
    footer: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    color: String,
    mrkdwn_in: &'a [String],
}

#[derive(Debug, Clone, Serialize)]
struct AttachmentField {
    #[serde(skip_serializing_if = "String::is_empty")]
    title: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    value: String,
    short: bool,
}

#[derive(Debug)]
struct ActionFields {
    kind: Field,
    text: Field,
    url: Field,
    style: Field,
    name: Field,
    value: Field,
    confirm: Option<[Field; 4]>,
}

impl ActionFields {
    fn new(index: usize, action: &SlackAction, build: &mut Build<'_>) -> Self {
        let mut text = |key: &str, text: &str| build.text(&format!("actions[{index}].{key}"), text);
        Self {
            kind: text("type", &action.kind),
            text: text("text", &action.text),
            url: text("url", &action.url),
            style: text("style", &action.style),
            name: text("name", &action.name),
            value: text("value", &action.value),
            confirm: action.confirm.as_ref().map(|confirm| {
                [
                    text("confirm.text", &confirm.text),
                    text("confirm.title", &confirm.title),
                    text("confirm.ok_text", &confirm.ok_text),
                    text("confirm.dismiss_text", &confirm.dismiss_text),
                ]
            }),
        }
    }

    fn render(&self, attempt: &mut Attempt) -> Action {
        Action {
            kind: attempt.render(&self.kind),
            text: attempt.render(&self.text),
            url: attempt.render(&self.url),
            style: attempt.render(&self.style),
            name: attempt.render(&self.name),
            value: attempt.render(&self.value),
            confirm: self.confirm.as_ref().map(|fields| {
                let [text, title, ok_text, dismiss_text] =
                    fields.each_ref().map(|field| attempt.render(field));
                Confirm { text, title, ok_text, dismiss_text }
            }),
        }
    }
}

#[derive(Debug, Clone, Serialize)]
struct Action {
    #[serde(rename = "type", skip_serializing_if = "String::is_empty")]
    kind: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    url: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    style: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    value: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    confirm: Option<Confirm>,
}

#[derive(Debug, Clone, Serialize)]
struct Confirm {
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    title: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    ok_text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    dismiss_text: String,
}

#[cfg(test)]
mod tests;
