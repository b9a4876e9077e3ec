//! `rocketchat_configs`.

use super::IntegrationContext;
use crate::config::alertmanager::settings::template;
use crate::config::http::Source;
use crate::config::secret::Secret;
use crate::config::url::ServiceUrl;
use crate::config::yaml::always;

settings! {
    RocketchatConfig(context: &IntegrationContext<'_>) {
        api_url: ServiceUrl => |key| key.url_or(&context.global.rocketchat_api_url, "no global Rocketchat URL set"),
        /// Overrides the global token ID, whether inline or from a file.
        token_id: Source<Secret> => |key| key.source_or(
            &context.global.rocketchat_token_id,
            "missing token ID: set token_id(_file), or rocketchat_token_id(_file) in global",
        ),
        /// Overrides the global token, whether inline or from a file.
        token: Source<Secret> => |key| key.source_or(
            &context.global.rocketchat_token,
            "missing token: set token(_file), or rocketchat_token(_file) in global",
        ),
        channel: String,
        color: String = "{{ if eq .Status \"firing\" }}red{{ else }}green{{ end }}".to_owned(),
        title: String = template("rocketchat.default.title"),
        title_link: String = template("rocketchat.default.titlelink"),
        text: String = template("rocketchat.default.text"),
        /// The text outside of the attachment.
        message_text: String,
        /// Title and value may be empty.
        fields: Vec<RocketchatField> => |key| key.blocks(RocketchatField::decode),
        /// The default for each field's `short`.
        #[serde(serialize_with = "always")]
        short_fields: bool,
        emoji: String = template("rocketchat.default.emoji"),
        icon_url: String = template("rocketchat.default.iconurl"),
        image_url: String,
        thumb_url: String,
        /// Accepted but unused, as in Alertmanager.
        #[serde(serialize_with = "always")]
        link_names: bool,
        actions: Vec<RocketchatAction> => |key| key.blocks(RocketchatAction::decode),
    }
}

settings! {
    /// A field of the message.
    RocketchatField {
        /// Whether the field is shown next to others. Defaults to `short_fields`.
        #[serde(serialize_with = "always")]
        short: Option<bool> => |key| Some(key.pointer(None)),
        #[serde(serialize_with = "always")]
        title: String,
        #[serde(serialize_with = "always")]
        value: String,
    }
}

settings! {
    /// A button. Alertmanager spells these keys without underscores and sends only `text`, `url`
    /// and `msg`.
    RocketchatAction {
        /// Always sent as `button`.
        #[serde(serialize_with = "always")]
        kind as "type": String,
        #[serde(serialize_with = "always")]
        text: String,
        #[serde(serialize_with = "always")]
        url: String,
        #[serde(serialize_with = "always")]
        image_url as "imageurl": String,
        #[serde(serialize_with = "always")]
        is_web_view as "iswebview": bool,
        #[serde(serialize_with = "always")]
        webview_height_ratio as "webviewheightratio": String,
        #[serde(serialize_with = "always")]
        msg: String,
        #[serde(serialize_with = "always")]
        msg_in_chat_window as "msginchatwindow": bool,
        #[serde(serialize_with = "always")]
        msg_processing_type as "msgprocessingtype": String,
    }
}
