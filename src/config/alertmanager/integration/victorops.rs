//! `victorops_configs`.

use std::collections::BTreeMap;

use super::IntegrationContext;
use crate::config::alertmanager::settings::template;
use crate::config::http::Source;
use crate::config::secret::Secret;
use crate::config::url::ServiceUrl;
use crate::config::yaml::always;

settings! {
    VictorOpsConfig(context: &IntegrationContext<'_>) {
        /// Overrides the global key, whether inline or from a file. Not a template.
        api_key: Source<Secret> => |key| {
            key.source_or(&context.global.victorops_api_key, "no global VictorOps API Key set")
        },
        /// Always ends with a slash.
        api_url: ServiceUrl => |key| {
            let url = key.url_or(&context.global.victorops_api_url, "no global VictorOps URL set");
            url.map(ServiceUrl::with_trailing_slash)
        },
        #[serde(serialize_with = "always")]
        routing_key: String => |key| key.text("missing Routing key in VictorOps config"),
        #[serde(serialize_with = "always")]
        message_type: String = "CRITICAL".to_owned(),
        #[serde(serialize_with = "always")]
        state_message: String = template("victorops.default.state_message"),
        #[serde(serialize_with = "always")]
        entity_display_name: String = template("victorops.default.entity_display_name"),
        #[serde(serialize_with = "always")]
        monitoring_tool: String = template("victorops.default.monitoring_tool"),
        custom_fields: BTreeMap<String, String> => |key| {
            let fields = key.fields.entries(key.name);
            for (name, value) in fields.iter().filter(|(name, _)| RESERVED.contains(name)) {
                value.key_error(format!(
                    "the custom field {name} has a reserved name: rename it"
                ));
            }
            Some(key.or_default())
        },
    }
}

impl VictorOpsConfig {
    /// The valid values of `message_type`.
    pub const MESSAGE_TYPES: &[&str] = &["INFO", "WARNING", "CRITICAL"];
}

/// Field names that `custom_fields` must not use.
const RESERVED: [&str; 7] = [
    "routing_key",
    "message_type",
    "state_message",
    "entity_display_name",
    "monitoring_tool",
    "entity_id",
    "entity_state",
];
