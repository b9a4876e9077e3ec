//! `pagerduty_configs`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::Context;
use crate::config::alertmanager::settings::{Key, template};
use crate::config::go_duration::serialize_go_duration;
use crate::config::http::Source;
use crate::config::secret::Secret;
use crate::config::url::ServiceUrl;

settings! {
    /// Notifications by PagerDuty's events API.
    PagerdutyConfig(context: &Context<'_>) {
        /// It says which version of the API is used.
        #[serde(rename = "")]
        key: PagerdutyKey => PagerdutyKey::decode,
        /// Of the API, version 2 only.
        url: ServiceUrl => |key| key.url_or(&context.global.pagerduty_url, "no global PagerDuty URL set"),
        client: String = template("pagerduty.default.client"),
        client_url: String = template("pagerduty.default.clientURL"),
        // Without the blank that the others have, as Alertmanager has it and prints it.
        description: String = "{{ template \"pagerduty.default.description\" .}}".to_owned(),
        /// Alertmanager's own four are always there.
        details: BTreeMap<String, serde_json::Value> => |key| {
            let mut details: BTreeMap<String, serde_json::Value> = key.or_default();
            for (name, template) in DETAILS {
                details.entry(name.to_owned()).or_insert_with(|| template.into());
            }
            Some(details)
        },
        images: Vec<PagerdutyImage> => |key| key.blocks(PagerdutyImage::decode),
        links: Vec<PagerdutyLink> => |key| key.blocks(PagerdutyLink::decode),
        /// By default what `client` says.
        source: String => |key| key.text_or(client.as_deref().unwrap_or_default()),
        /// Empty: `error`.
        severity: String,
        class: String,
        component: String,
        group: String,
        /// Of one attempt; zero for none.
        #[serde(serialize_with = "serialize_go_duration")]
        timeout: Duration => |key| key.go_duration(Duration::ZERO),
    }
}

/// The key of an integration, and with it the version of the API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PagerdutyKey {
    /// `service_key`: version 1. It counts if both are given.
    ServiceKey(Source<Secret>),
    /// `routing_key`: version 2.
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
            key.fields.value().fault("missing service or routing key in PagerDuty config");
        }
        found
    }
}

settings! {
    /// An image with the notification; one whose `src` renders empty is left out.
    PagerdutyImage {
        src: String,
        alt: String,
        href: String,
    }
}

settings! {
    /// A link with the notification; one whose `href` renders empty is left out.
    PagerdutyLink {
        href: String,
        text: String,
    }
}

/// The details that every notification has.
const DETAILS: [(&str, &str); 4] = [
    ("firing", "{{ .Alerts.Firing | toJson }}"),
    ("num_firing", "{{ .Alerts.Firing | len }}"),
    ("num_resolved", "{{ .Alerts.Resolved | len }}"),
    ("resolved", "{{ .Alerts.Resolved | toJson }}"),
];
