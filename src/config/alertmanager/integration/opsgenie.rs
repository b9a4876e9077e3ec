//! `opsgenie_configs`.

use std::collections::BTreeMap;

use super::IntegrationContext;
use crate::config::alertmanager::settings::template;
use crate::config::http::Source;
use crate::config::secret::Secret;
use crate::config::url::ServiceUrl;

settings! {
    OpsGenieConfig(context: &IntegrationContext<'_>) {
        /// Overrides the global key, whether inline or from a file.
        api_key: Source<Secret> => |key| key.source_or(
            &context.global.opsgenie_api_key,
            "missing API key: set api_key(_file), or opsgenie_api_key(_file) in global",
        ),
        /// Always ends with a slash.
        api_url: ServiceUrl => |key| {
            let url = key.url_or(&context.global.opsgenie_api_url, "no global OpsGenie URL set");
            url.map(ServiceUrl::with_trailing_slash)
        },
        message: String = template("opsgenie.default.message"),
        description: String = template("opsgenie.default.description"),
        source: String = template("opsgenie.default.source"),
        details: BTreeMap<String, String>,
        entity: String,
        responders: Vec<OpsGenieResponder> => |key| key.blocks(OpsGenieResponder::decode),
        /// A comma-separated list.
        actions: String,
        /// A comma-separated list.
        tags: String,
        note: String,
        priority: String,
        /// Whether the message and description of an existing alert are updated.
        update_alerts: bool,
    }
}

impl OpsGenieConfig {
    /// The valid values of `priority`.
    pub const PRIORITIES: &[&str] = &["P1", "P2", "P3", "P4", "P5"];
}

settings! {
    /// A responder. At least one of `id`, `name` and `username` is set.
    OpsGenieResponder {
        id: String,
        name: String,
        username: String => |key| {
            if key.fields.present(&["id", "name", "username"]).is_empty() {
                let message = "a responder needs an id, a name or a username";
                key.fields.value().error(message);
            }
            Some(key.or_default())
        },
        /// A known type (case-insensitive) or a template. Sent as written.
        kind as "type": String => |key| {
            let kind: String = key.fields.get_or_default(key.name);
            let known = ["team", "teams", "user", "escalation", "schedule"];
            if !kind.contains("{{") && !known.contains(&kind.to_lowercase().as_str()) {
                let message = "type does not match valid options ^(team|teams|user|escalation|schedule)$";
                key.fields.error_at_value(key.name, message);
            }
            Some(kind)
        },
    }
}
