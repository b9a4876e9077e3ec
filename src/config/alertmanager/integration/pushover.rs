//! `pushover_configs`.

use std::time::Duration;

use super::IntegrationContext;
use crate::config::alertmanager::settings::template;
use crate::config::duration::serialize_go_duration_if_set;
use crate::config::http::Source;
use crate::config::secret::Secret;

settings! {
    PushoverConfig(_context: &IntegrationContext<'_>) {
        user_key: Source<Secret> => |key| key.required_source(),
        token: Source<Secret> => |key| key.required_source(),
        title: String = template("pushover.default.title"),
        /// HTML-escaped if `html` is set.
        message: String = template("pushover.default.message"),
        url: String = template("pushover.default.url"),
        url_title: String,
        device: String,
        sound: String,
        priority: String = "{{ if eq .Status \"firing\" }}2{{ else }}0{{ end }}".to_owned(),
        /// How often Pushover repeats an emergency notification.
        #[serde(serialize_with = "serialize_go_duration_if_set")]
        retry: Duration => |key| key.go_duration(Duration::from_mins(1)),
        /// When Pushover stops repeating it.
        #[serde(serialize_with = "serialize_go_duration_if_set")]
        expire: Duration => |key| key.go_duration(Duration::from_hours(1)),
        /// How long the message is kept. Zero means forever.
        #[serde(serialize_with = "serialize_go_duration_if_set")]
        ttl: Duration => |key| key.go_duration(Duration::ZERO),
        html: bool,
        monospace: bool => |key| {
            let monospace = key.fields.get_or_default(key.name);
            if monospace && html == Some(true) {
                key.fields.error_at_value(key.name, "set either monospace or html, not both");
            }
            Some(monospace)
        },
    }
}

impl PushoverConfig {
    /// The valid values of `priority`.
    pub const PRIORITIES: &[&str] = &["-2", "-1", "0", "1", "2"];
}
