//! `slack_configs`.

use std::time::Duration;

use serde::Serialize;

use super::IntegrationContext;
use crate::config::alertmanager::settings::{Key, template};
use crate::config::duration::serialize_go_duration;
use crate::config::http::{Authentication, Authorization, Source};
use crate::config::secret::Secret;
use crate::config::url::{SecretUrl, ServiceUrl};
use crate::config::yaml::always;

/// The only API URL that supports `update_message` and `post_updates_to_thread`.
const POST_MESSAGE: &str = "https://slack.com/api/chat.postMessage";

settings! {
    SlackConfig(context: &mut IntegrationContext<'_>) {
        #[serde(rename = "")]
        target: SlackTarget => |key| SlackTarget::decode(key, context),
        channel: String,
        username: String = template("slack.default.username"),
        color: String = template("slack.default.color"),
        title: String = template("slack.default.title"),
        title_link: String = template("slack.default.titlelink"),
        pretext: String = template("slack.default.pretext"),
        text: String = template("slack.default.text"),
        /// The text outside of the attachment.
        message_text: String,
        fields: Vec<SlackField> => |key| key.blocks(|fields| SlackField::decode(fields, "Slack")),
        /// The default for each field's `short`.
        #[serde(serialize_with = "always")]
        short_fields: bool,
        footer: String = template("slack.default.footer"),
        fallback: String = template("slack.default.fallback"),
        callback_id: String = template("slack.default.callbackid"),
        icon_emoji: String = template("slack.default.iconemoji"),
        icon_url: String = template("slack.default.iconurl"),
        image_url: String,
        thumb_url: String,
        #[serde(serialize_with = "always")]
        link_names: bool,
        /// Empty means `fallback`, `pretext` and `text`.
        mrkdwn_in: Vec<String>,
        actions: Vec<SlackAction> => |key| key.blocks(SlackAction::decode),
        /// Whether later notifications edit the first message.
        #[serde(serialize_with = "always")]
        update_message: bool => |key| needs_bot_token(key, target.as_ref()),
        /// Whether later notifications reply to the first message.
        post_updates_to_thread: bool => |key| needs_bot_token(key, target.as_ref()),
        /// The timeout for one attempt. Zero means none.
        #[serde(serialize_with = "serialize_go_duration")]
        timeout: Duration => |key| key.go_duration(Duration::ZERO),
    }
}

/// Decodes a switch that works only with the Web API. A URL in a file is not known yet.
fn needs_bot_token(key: Key<'_, '_>, target: Option<&SlackTarget>) -> Option<bool> {
    let (fields, name) = (key.fields, key.name);
    let is_on = fields.get_or_default(name);
    let url = target.map(|target| &target.api_url);
    if is_on && matches!(url, Some(Source::Inline(url)) if url.expose() != POST_MESSAGE) {
        let message = format!("{name} needs a bot token, and the api_url {POST_MESSAGE}");
        fields.error_at_value(name, &message);
    }
    Some(is_on)
}

/// The URL and credentials for posting a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SlackTarget {
    /// `api_url` or `api_url_file`. With an app token this is `app_url`, and the HTTP client sends
    /// the token as its authorization.
    pub api_url: Source<SecretUrl>,
    /// `app_token` or its file.
    pub app_token: Option<Source<Secret>>,
    /// `app_url`: the API that accepts the app token.
    pub app_url: ServiceUrl,
}

impl SlackTarget {
    fn decode(key: Key<'_, '_>, context: &mut IntegrationContext<'_>) -> Option<Self> {
        let (fields, global) = (key.fields, context.global);
        let own_url: Option<Source<SecretUrl>> =
            Key::new(fields, "api_url", "api_url_file").source();
        let own_token: Option<Source<Secret>> =
            Key::new(fields, "app_token", "app_token_file").resolved_source();
        if own_url.is_some() && own_token.is_some() {
            fields.error_at_keys(
                &["app_token", "app_token_file"],
                "set either api_url(_file) or app_token(_file), not both",
            );
        }

        let app_url = Key::new(fields, "app_url", "")
            .url_or(&global.slack_app_url, "no global Slack App URL set");
        let inherits_token =
            own_url.is_none() && !(context.has_local_http && context.is_authorized());
        let app_token =
            own_token.or_else(|| global.slack_app_token.clone().filter(|_| inherits_token));
        let api_url = own_url.or_else(|| global.slack_api_url.clone());

        let Some(token) = app_token else {
            // A key that is present but invalid has already been reported.
            let api_url = if fields.present(&["app_token", "app_token_file"]).is_empty() {
                let missing = "missing Slack credentials: set api_url(_file) or app_token(_file), or their slack_ forms in global";
                Key::new(fields, "api_url", "api_url_file").require_inherited(api_url, missing)
            } else {
                api_url
            };
            return Some(Self { api_url: api_url?, app_token: None, app_url: app_url? });
        };

        if context.is_authorized() {
            fields.value().error("set either an app token or http_config.authorization, not both");
        }
        context.http.authentication = Some(Authentication::Authorization(Authorization {
            scheme: "Bearer".to_owned(),
            credentials: token.clone(),
            position: fields.position(),
        }));

        let app_url = app_url?;
        Some(Self {
            api_url: Source::Inline(SecretUrl::from(&app_url)),
            app_token: Some(token),
            app_url,
        })
    }
}

settings! {
    /// An attachment field. `chat` names the service in error messages.
    SlackField(chat: &str) {
        title: String => |key| key.text(&format!("missing title in {chat} field configuration")),
        value: String => |key| key.text(&format!("missing value in {chat} field configuration")),
        /// Whether the field is shown next to others. Defaults to `short_fields`.
        short: Option<bool> => |key| Some(key.pointer(None)),
    }
}

settings! {
    /// A button or a link. Links have no name, value or confirmation.
    SlackAction {
        kind as "type": String => |key| key.text("missing type in Slack action configuration"),
        text: String => |key| key.text("missing text in Slack action configuration"),
        url: String,
        style: String,
        name: String => |key| {
            let name: String = key.fields.get_or_default(key.name);
            if !is_link(&url) && name.is_empty() {
                key.fields.value().error("a Slack action needs a name or a url");
            }
            Some(if is_link(&url) { String::new() } else { name })
        },
        value: String => |key| {
            let value = key.or_default();
            Some(if is_link(&url) { String::new() } else { value })
        },
        confirm: Option<SlackConfirmation> => |key| {
            let confirm = key.fields.block(key.name, SlackConfirmation::decode);
            Some(confirm.filter(|_| !is_link(&url)))
        },
    }
}

fn is_link(url: &Option<String>) -> bool {
    url.as_ref().is_some_and(|url| !url.is_empty())
}

settings! {
    /// The confirmation dialog shown before an action.
    SlackConfirmation {
        text: String => |key| key.text("missing text in Slack confirmation configuration"),
        title: String,
        /// The label of the confirm button.
        ok_text: String,
        /// The label of the cancel button.
        dismiss_text: String,
    }
}
