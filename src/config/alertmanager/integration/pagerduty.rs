//! `pagerduty_configs`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::IntegrationContext;
use crate::config::alertmanager::settings::{Key, template};
use crate::config::duration::serialize_go_duration;
use crate::config::http::Source;
use crate::config::secret::Secret;
use crate::config::url::ServiceUrl;

settings! {
    /// Settings for the PagerDuty Events API.
    PagerdutyConfig(context: &IntegrationContext<'_>) {
        /// Also selects the API version.
        #[serde(rename = "")]
        key: PagerdutyKey => PagerdutyKey::decode,
        /// Used for Events API v2 only.
        url: ServiceUrl => |key| key.url_or(&context.global.pagerduty_url, "no global PagerDuty URL set"),
        client: String = template("pagerduty.default.client"),
        client_url: String = template("pagerduty.default.clientURL"),
        // Alertmanager's default has no space before the closing braces, and prints it that way.
        description: String = "{{ template \"pagerduty.default.description\" .}}".to_owned(),
        /// Always contains Alertmanager's four default details.
        details: BTreeMap<String, serde_json::Value> => |key| {
            let mut details: BTreeMap<String, serde_json::Value> = key.or_default();
            for (name, template) in DETAILS {
                details.entry(name.to_owned()).or_insert_with(|| template.into());
            }
            Some(details)
        },
        images: Vec<PagerdutyImage> => |key| key.blocks(PagerdutyImage::decode),
        links: Vec<PagerdutyLink> => |key| key.blocks(PagerdutyLink::decode),
        /// Defaults to `client`.
        source: String => |key| key.text_or(client.as_deref().unwrap_or_default()),
        /// Empty means `error`.
        severity: String,
        class: String,
        component: String,
        group: String,
        /// The timeout for one attempt. Zero means none.
        #[serde(serialize_with = "serialize_go_duration")]
        timeout: Duration => |key| key.go_duration(Duration::ZERO),
    }
}

impl PagerdutyConfig {
    /// The valid values of `severity`.
    pub const SEVERITIES: &[&str] = &["critical", "error", "warning", "info"];
}

/// The integration key, which selects the API version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PagerdutyKey {
    /// `service_key`: Events API v1. Takes precedence if both keys are set.
    ServiceKey(Source<Secret>),
    /// `routing_key`: Events API v2.
    RoutingKey(Source<Secret>),
}

impl PagerdutyKey {
    fn decode(key: Key<'_, '_>) -> Option<Self> {
        let service =
            Key::new(key.fields, "service_key", "service_key_file").source().map(Self::ServiceKey);
        let routing =
            Key::new(key.fields, "routing_key", "routing_key_file").source().map(Self::RoutingKey);
        let found = service.or(routing);
        if found.is_none() {
            key.fields.value().error("missing service or routing key in PagerDuty config");
        }
        found
    }
}

settings! {
    /// An attached image. Omitted if `src` renders empty.
    PagerdutyImage {
        src: String,
        alt: String,
        href: String,
    }
}

settings! {
    /// An attached link. Omitted if `href` renders empty.
    PagerdutyLink {
        href: String,
        text: String,
    }
}

/// The default details.
const DETAILS: [(&str, &str); 4] = [
    ("firing", "{{ .Alerts.Firing | toJson }}"),
    ("num_firing", "{{ .Alerts.Firing | len }}"),
    ("num_resolved", "{{ .Alerts.Resolved | len }}"),
    ("resolved", "{{ .Alerts.Resolved | toJson }}"),
];
