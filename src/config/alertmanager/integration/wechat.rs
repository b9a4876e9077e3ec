//! `wechat_configs`.

use super::IntegrationContext;
use crate::config::alertmanager::settings::template;
use crate::config::http::Source;
use crate::config::secret::Secret;
use crate::config::url::ServiceUrl;

settings! {
    WechatConfig(context: &IntegrationContext<'_>) {
        api_secret: Source<Secret> => |key| key.source_or(
            &context.global.wechat_api_secret,
            "missing secret: set api_secret(_file), or wechat_api_secret(_file) in global",
        ),
        corp_id: String => |key| {
            let id = key.fields.text(key.name).or_else(|| Some(context.global.wechat_api_corp_id.clone()));
            key.require_inherited(id.filter(|id| !id.is_empty()), "no global Wechat CorpID set")
        },
        message: String = template("wechat.default.message"),
        /// Always ends with a slash.
        api_url: ServiceUrl => |key| {
            let url = key.url_or(&context.global.wechat_api_url, "no global Wechat URL set");
            url.map(ServiceUrl::with_trailing_slash)
        },
        to_user: String = template("wechat.default.to_user"),
        to_party: String = template("wechat.default.to_party"),
        to_tag: String = template("wechat.default.to_tag"),
        agent_id: String = template("wechat.default.agent_id"),
        /// `text` or `markdown`.
        message_type: String => |key| {
            let kind = key.fields.text(key.name).unwrap_or_else(|| "text".to_owned());
            if !matches!(kind.as_str(), "text" | "markdown") {
                let message =
                    format!("invalid message_type {kind:?}: use text or markdown");
                key.fields.error_at_value(key.name, &message);
            }
            Some(kind)
        },
    }
}
