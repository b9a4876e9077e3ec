//! Chat integrations with few settings: Telegram, Discord, Webex and Microsoft Teams.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use super::IntegrationContext;
use crate::config::alertmanager::settings::{Key, template};
use crate::config::duration::serialize_go_duration_if_set;
use crate::config::http::{Proxy, ProxyAddress, Source};
use crate::config::secret::Secret;
use crate::config::url::{SecretUrl, ServiceUrl};
use crate::config::yaml::{Scalar, always};

settings! {
    /// Settings for a Telegram bot.
    TelegramConfig(context: &IntegrationContext<'_>) {
        api_url: ServiceUrl => |key| key.url_or(&context.global.telegram_api_url, "no global Telegram URL set"),
        bot_token: Source<Secret> => |key| key.source_or(
            &context.global.telegram_bot_token,
            "missing bot_token or bot_token_file on telegram_config",
        ),
        chat_id: Source<i64> => chat_id,
        /// 0 means no thread.
        message_thread_id: i64,
        /// HTML-escaped if `parse_mode` is HTML.
        message: String = template("telegram.default.message"),
        disable_notifications: bool,
        /// Not a template.
        parse_mode: String => |key| key.one_of(
            "HTML",
            &["", "Markdown", "MarkdownV2", "HTML"],
            "invalid parse_mode: use HTML, Markdown or MarkdownV2, or leave it empty",
        ),
        /// The timeout for one request. Zero means none.
        #[serde(serialize_with = "serialize_go_duration_if_set")]
        timeout: Duration => |key| key.go_duration(Duration::ZERO),
    }
}

fn chat_id(key: Key<'_, '_>) -> Option<Source<i64>> {
    let fields = key.fields;
    let number: i64 = fields.get_or_default("chat_id");
    let file: Option<PathBuf> = fields.get_if_set("chat_id_file");
    // A non-numeric value is reported by its decoder. 0 counts as unset.
    let is_zero = |value: &Scalar| value.as_integer() == Some(0);
    let is_written =
        fields.present(&["chat_id"]).iter().any(|value| !value.scalar().is_some_and(is_zero));
    if number != 0 && file.is_some() {
        fields.error_at_value("chat_id", "set either chat_id or chat_id_file, not both");
    } else if !is_written && file.is_none() {
        fields.value().error("missing chat_id or chat_id_file on telegram_config");
    }
    Some(file.map_or(Source::Inline(number), Source::File))
}

settings! {
    DiscordConfig(_context: &IntegrationContext<'_>) {
        webhook_url: Source<SecretUrl> => |key| key.required_source(),
        content: String,
        title: String = template("discord.default.title"),
        message: String = template("discord.default.message"),
        /// Not a template.
        username: String,
        /// Not a template.
        avatar_url: String,
    }
}

settings! {
    /// Settings for Webex. The token comes from `authorization` in the integration's own
    /// `http_config`.
    WebexConfig(context: &IntegrationContext<'_>) {
        api_url: ServiceUrl => |key| key.url_or(&context.global.webex_api_url, "no global Webex URL set"),
        message: String = template("webex.default.message"),
        #[serde(serialize_with = "always")]
        room_id: String => |key| {
            if !(context.has_local_http && context.is_authorized()) {
                key.fields.value().error("missing webex_configs.http_config.authorization");
            }
            key.text("missing room_id on webex_config")
        },
    }
}

settings! {
    /// Settings for the retired Microsoft Teams connectors.
    MsTeamsConfig(_context: &IntegrationContext<'_>) {
        webhook_url: Source<SecretUrl> => |key| key.required_source(),
        title: String = template("msteams.default.title"),
        summary: String = template("msteams.default.summary"),
        text: String = template("msteams.default.text"),
    }
}

settings! {
    /// Settings for Microsoft Teams workflows.
    MsTeamsV2Config(context: &mut IntegrationContext<'_>) {
        webhook_url: Source<SecretUrl> => |key| {
            inherit_proxy(context);
            key.required_source()
        },
        title: String = template("msteamsv2.default.title"),
        text: String = template("msteamsv2.default.text"),
    }
}

/// Only this integration inherits the global `proxy_url` when it has its own `http_config`.
fn inherit_proxy(context: &mut IntegrationContext<'_>) {
    if let (None, Some(proxy)) = (&context.http.proxy, &context.global.http_config.proxy)
        && let ProxyAddress::Url { proxy_url, .. } = &proxy.address
    {
        let address = ProxyAddress::Url { proxy_url: proxy_url.clone(), no_proxy: String::new() };
        context.http.proxy = Some(Proxy { address, connect_header: BTreeMap::new() });
    }
}
