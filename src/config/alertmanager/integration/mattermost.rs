//! `mattermost_configs`.

use std::collections::BTreeMap;

use serde::Serialize;

use super::IntegrationContext;
use super::slack::SlackField;
use crate::config::alertmanager::settings::template;
use crate::config::http::Source;
use crate::config::url::SecretUrl;

settings! {
    MattermostConfig(context: &IntegrationContext<'_>) {
        webhook_url: Source<SecretUrl> => |key| key.source_or(
            &context.global.mattermost_webhook_url,
            "missing webhook_url or webhook_url_file on mattermost_config",
        ),
        channel: String,
        username: String = template("mattermost.default.username"),
        /// The attachment that is sent if `attachments` is empty. Otherwise only its text is used.
        #[serde(rename = "")]
        attachment: MattermostAttachment => |key| MattermostAttachment::decode(key.fields, &defaults()),
        icon_url: String,
        icon_emoji: String,
        attachments: Vec<MattermostAttachment> => |key| {
            key.blocks(|fields| MattermostAttachment::decode(fields, &MattermostAttachment::default()))
        },
        kind as "type": String,
        /// `props.card`.
        #[serde(serialize_with = "serialize_props")]
        props_card as "props": Option<String> => |key| {
            Some(key.fields.block(key.name, |fields| Some(fields.get_or_default("card"))))
        },
        priority: Option<MattermostPriority> => |key| {
            Some(key.fields.block(key.name, MattermostPriority::decode))
        },
    }
}

impl MattermostConfig {
    /// The valid values of `priority.priority`, in any case.
    pub const PRIORITIES: &[&str] = &["urgent", "important", "standard"];
}

settings! {
    /// A message attachment.
    #[derive(Default)]
    MattermostAttachment(default: &Self) {
        text: String = default.text.clone(),
        fallback: String = default.fallback.clone(),
        color: String = default.color.clone(),
        pretext: String,
        author_name: String,
        author_link: String,
        author_icon: String,
        title: String = default.title.clone(),
        title_link: String = default.title_link.clone(),
        fields: Vec<SlackField> => |key| key.blocks(|fields| SlackField::decode(fields, "Mattermost")),
        thumb_url: String,
        footer: String,
        footer_icon: String,
        image_url: String,
    }
}

settings! {
    /// `priority` of a message.
    MattermostPriority {
        priority: String,
        requested_ack: bool,
        persistent_notifications: bool,
    }
}

fn defaults() -> MattermostAttachment {
    MattermostAttachment {
        text: template("mattermost.default.text"),
        fallback: template("mattermost.default.fallback"),
        color: template("mattermost.default.color"),
        title: template("mattermost.default.title"),
        title_link: template("mattermost.default.titlelink"),
        ..MattermostAttachment::default()
    }
}

fn serialize_props<S: serde::Serializer>(
    card: &Option<String>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    card.as_ref().map(|card| BTreeMap::from([("card", card)])).serialize(serializer)
}
