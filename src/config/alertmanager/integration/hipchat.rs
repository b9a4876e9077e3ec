//! `hipchat_configs`, which Alertmanager supported up to 0.20.

use super::IntegrationContext;
use crate::config::alertmanager::settings::template;
use crate::config::secret::Secret;
use crate::config::url::ServiceUrl;

settings! {
    HipChatConfig(context: &IntegrationContext<'_>) {
        /// Always ends with a slash.
        api_url: ServiceUrl => |key| {
            let url = key.url_or(&context.global.hipchat_api_url, "no global Hipchat API URL set");
            url.map(ServiceUrl::with_trailing_slash)
        },
        auth_token: Secret => |key| {
            let token = key.fields.get_if_set(key.name).or_else(|| context.global.hipchat_auth_token.clone());
            key.require_inherited(token, "no global Hipchat Auth Token set")
        },
        room_id: String => |key| key.text("missing room id in Hipchat config"),
        from: String = template("hipchat.default.from"),
        notify: bool,
        /// HTML-escaped if `message_format` is `html`.
        message: String = template("hipchat.default.message"),
        /// Not a template.
        message_format: String = "text".to_owned(),
        color: String = "{{ if eq .Status \"firing\" }}red{{ else }}green{{ end }}".to_owned(),
    }
}
