//! Slack: posts a message with one attachment through a webhook or the Web API. With
//! `update_message`, later notifications of the group edit that message.

use ::http::header;
use serde::{Deserialize, Serialize};

use crate::config::alertmanager::{SlackAction, SlackConfig};
use crate::model::{FailureReason, ReceiverData, ReceiverValue, quote};
use crate::net::Response;
use crate::notify::attempt::Attempt;
use crate::notify::failure::{Failure, StatusPolicy, body_text};
use crate::notify::field::{Field, SecretField};
use crate::notify::notifier::{BoxFuture, Build, BuildError, Delivered, Notifier};
use crate::notify::service::Service;
use crate::notify::truncate;

const UPDATE_URL: &str = "https://slack.com/api/chat.update";
const MAX_TITLE_CHARS: usize = 1024;
/// Keys in the notification log's receiver data that identify the message to edit.
const THREAD: &str = "threadTs";
const CHANNEL: &str = "channelId";

#[derive(Debug)]
pub(super) struct Slack {
    service: Service,
    api_url: SecretField,
    update_url: String,
    token: Option<SecretField>,
    update_message: bool,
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
            service: build.service_with(StatusPolicy::default(), config.timeout)?,
            api_url: build.secret_url("api_url", &config.target.api_url)?,
            update_url: UPDATE_URL.to_owned(),
            token: config
                .target
                .app_token
                .as_ref()
                .map(|token| SecretField::literal("app_token", token)),
            update_message: config.update_message,
            link_names: config.link_names,
            mrkdwn_in,
            channel: build.text("channel", &config.channel),
            username: build.text("username", &config.username),
            icon_emoji: build.text("icon_emoji", &config.icon_emoji),
            icon_url: build.text("icon_url", &config.icon_url),
            message_text: build.text("message_text", &config.message_text),
            title: build.text("title", &config.title),
            title_link: build.text("title_link", &config.title_link),
            pretext: build.text("pretext", &config.pretext),
            text: build.text("text", &config.text),
            fallback: build.text("fallback", &config.fallback),
            callback_id: build.text("callback_id", &config.callback_id),
            image_url: build.text("image_url", &config.image_url),
            thumb_url: build.text("thumb_url", &config.thumb_url),
            footer: build.text("footer", &config.footer),
            color: build.text("color", &config.color),
            fields,
            actions,
        })
    }

    fn attachment(&self, attempt: &mut Attempt) -> Attachment<'_> {
        let fields = self.fields.iter().map(|(title, value, short)| AttachmentField {
            title: attempt.render(title),
            value: attempt.render(value),
            short: *short,
        });
        let fields = fields.collect();
        let actions = self.actions.iter().map(|action| action.render(attempt)).collect();
        let mut attachment = Attachment {
            title: truncate::chars(&attempt.render_title(&self.title), MAX_TITLE_CHARS),
            title_link: attempt.render(&self.title_link),
            pretext: attempt.render(&self.pretext),
            text: String::new(),
            fallback: attempt.render_title(&self.fallback),
            callback_id: attempt.render(&self.callback_id),
            fields,
            actions,
            image_url: attempt.render(&self.image_url),
            thumb_url: attempt.render(&self.thumb_url),
            footer: attempt.render(&self.footer),
            color: attempt.render(&self.color),
            mrkdwn_in: &self.mrkdwn_in,
        };
        attachment.text = attempt.render_message(&self.text);
        attachment
    }

    async fn send(
        &self,
        attempt: &Attempt,
        target: &str,
        message: &Message<'_>,
    ) -> Result<(Response, Reply), Failure> {
        let request = crate::notify::service::json_request(::http::Method::POST, target, message)?;
        let response = self.service.exchange(attempt, request).await?;
        let checked =
            self.service.check_status(attempt, &response).and_then(|()| Reply::read(&response));
        let reply = checked.map_err(|failure| failure.prefixed(&in_channel(message)))?;
        Ok((response, reply))
    }

    /// The timestamp and channel of the message to edit, if there is one.
    fn sent_before(&self, attempt: &Attempt) -> Option<(String, String)> {
        let data = attempt.notification().receiver_data.as_ref().filter(|_| self.update_message)?;
        let text = |name| match data.get(name) {
            Some(ReceiverValue::Text(text)) if !text.is_empty() => Some(text.clone()),
            _ => None,
        };
        Some((text(THREAD)?, text(CHANNEL)?))
    }
}

fn in_channel(message: &Message<'_>) -> String {
    format!("channel {}: ", quote(&message.channel))
}

impl Notifier for Slack {
    fn notify<'a>(&'a self, attempt: &'a mut Attempt) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(async move {
            let url = attempt.secret_url(&self.api_url).await?;
            if let Some(token) = &self.token {
                // The HTTP client sends the token. This only registers it for redaction.
                attempt.secret(token).await?;
            }
            let mut message = Message {
                channel: attempt.render_required(&self.channel)?,
                ts: String::new(),
                username: attempt.render(&self.username),
                icon_emoji: attempt.render(&self.icon_emoji),
                icon_url: attempt.render(&self.icon_url),
                link_names: self.link_names,
                text: attempt.render(&self.message_text),
                attachments: [self.attachment(attempt)],
            };
            let mut updated = None;
            if let Some((ts, channel)) = self.sent_before(attempt) {
                let new_channel = std::mem::replace(&mut message.channel, channel);
                message.ts = ts;
                let sent = self.send(attempt, &self.update_url, &message).await?;
                updated = Some(sent).filter(|(_, reply)| !reply.is_past_editing());
                if updated.is_none() {
                    message.channel = new_channel;
                    message.ts.clear();
                }
            }
            let (response, reply) = match updated {
                Some(updated) => updated,
                None => self.send(attempt, url.expose(), &message).await?,
            };
            let reply =
                reply.accepted().map_err(|failure| failure.prefixed(&in_channel(&message)))?;
            let receiver_data = if self.update_message { reply.receiver_data() } else { None };
            Ok(Delivered { receiver_data, ..response.into() })
        })
    }
}

/// Slack's response body.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Reply {
    ok: bool,
    error: String,
    ts: String,
    channel: String,
}

impl Reply {
    /// Parses a 2xx response, which can still report an error.
    fn read(response: &Response) -> Result<Self, Failure> {
        let kind = response.headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
        if !kind.is_some_and(|kind| kind.starts_with("application/json")) {
            let body = body_text(response);
            return Ok(Self { ok: body == "ok", error: body, ..Self::default() });
        }
        serde_json::from_slice(&response.body).map_err(|error| {
            Failure::retryable(format!("could not unmarshal JSON response: {error}"))
        })
    }

    /// Returns true if the message was deleted or is too old to edit. A new one is then posted.
    fn is_past_editing(&self) -> bool {
        !self.ok
            && ["message_not_found", "edit_window_closed", "cant_update_message"]
                .contains(&&*self.error)
    }

    fn accepted(self) -> Result<Self, Failure> {
        if self.ok {
            return Ok(self);
        }
        let failure = Failure::permanent(format!("error response from Slack: {}", self.error));
        Err(failure.with_reason(FailureReason::ClientError))
    }

    fn receiver_data(self) -> Option<ReceiverData> {
        let Self { ts, channel, .. } = self;
        let known = !ts.is_empty() && !channel.is_empty();
        let values = [(THREAD, ts), (CHANNEL, channel)];
        known.then(|| {
            values
                .into_iter()
                .map(|(name, text)| (name.to_owned(), ReceiverValue::Text(text)))
                .collect()
        })
    }
}

#[derive(Debug, Serialize)]
struct Message<'a> {
    #[serde(skip_serializing_if = "String::is_empty")]
    channel: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    ts: String,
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

#[derive(Debug, Serialize)]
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

#[derive(Debug, Serialize)]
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

#[derive(Debug, Serialize)]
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

#[derive(Debug, Serialize)]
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
