//! `receivers` and their integrations.

use std::collections::{BTreeMap, HashSet};

use serde::ser::SerializeStruct as _;
use serde::{Serialize, Serializer};

use super::global::GlobalConfig;
use super::integration::{Integration, IntegrationContext, IntegrationKind, KINDS};
use crate::config::hash::ConfigHash;
use crate::config::http::HttpClientConfig;
use crate::config::position::Position;
use crate::config::yaml::{Always, Decode as _, Fields, Value};

/// A receiver. One without integrations discards notifications, which counts as success.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiverConfig {
    /// `name`, unique.
    pub name: String,
    /// `labels`, with the label `name` added.
    pub labels: BTreeMap<String, String>,
    /// All integrations in the order in which Alertmanager builds them: by kind, then as in the
    /// file.
    pub integrations: Vec<IntegrationConfig>,
    pub position: Position,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IntegrationConfig {
    /// The integration name in metrics and in the notification log, such as `webhook`.
    pub kind: &'static str,
    /// The zero-based index among the receiver's integrations of this kind.
    pub index: u32,
    /// `send_resolved`.
    pub send_resolved: bool,
    /// The integration's `http_config`, or else the global one. `None` for email and exec.
    pub http_config: Option<HttpClientConfig>,
    /// The settings specific to this kind.
    pub settings: Integration,
    pub position: Position,
}

impl IntegrationConfig {
    /// The settings with the extensions that are not printed.
    #[must_use]
    pub fn all_settings(&self) -> impl Serialize {
        AllSettings(self)
    }

    /// Changes with any setting, including secrets.
    #[must_use]
    pub fn hash(&self) -> ConfigHash {
        ConfigHash::of(&self.all_settings())
    }
}

struct AllSettings<'a>(&'a IntegrationConfig);

impl Serialize for AllSettings<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.0.settings {
            Integration::Webhook(webhook) => (self.0, &webhook.request).serialize(serializer),
            Integration::Email(email) => (self.0, &email.auth_xoauth2).serialize(serializer),
            Integration::HipChat(hipchat) => (&self.0.http_config, hipchat).serialize(serializer),
            Integration::Exec(exec) => exec.serialize(serializer),
            _ => self.0.serialize(serializer),
        }
    }
}

impl ReceiverConfig {
    /// Describes each extension in use, one per line. Alertmanager would reject these keys.
    pub(super) fn extensions(&self) -> impl Iterator<Item = String> {
        self.integrations.iter().filter_map(|config| match &config.settings {
            Integration::Webhook(webhook) => {
                let keys = webhook.request.keys();
                (!keys.is_empty())
                    .then(|| format!("webhook_configs[{}] has {}", config.index, keys.join(", ")))
            }
            Integration::HipChat(_) | Integration::Exec(_) => {
                Some(format!("{}_configs[{}] is a tocsin extension", config.kind, config.index))
            }
            _ => None,
        })
    }

    pub(in crate::config) fn decode_all(
        fields: &mut Fields<'_>,
        key: &'static str,
        global: &GlobalConfig,
    ) -> Vec<Self> {
        let mut names: HashSet<String> = HashSet::new();
        let receivers = fields.items(key).into_iter().filter_map(|item| {
            let receiver = item.fields(|fields| Self::decode(fields, global))?;
            if !receiver.name.is_empty() && !names.insert(receiver.name.clone()) {
                item.error(format!("notification config name {:?} is not unique", receiver.name));
            }
            Some(receiver)
        });
        receivers.collect()
    }

    fn decode(fields: &mut Fields<'_>, global: &GlobalConfig) -> Self {
        let name: String = fields.get_or_default("name");
        if name.is_empty() {
            fields.value().error("missing name in receiver");
        }
        let labels = fields.labels("labels").into_iter();
        let mut labels: BTreeMap<String, String> = labels
            .filter_map(|(name, value)| Some((name.to_owned(), String::decode(&value)?)))
            .collect();
        let label = labels.insert("name".to_owned(), name.clone());
        if let Some(label) = label.filter(|label| *label != name) {
            let message = format!(
                "the label `name` is {label:?}, but the receiver is {name:?}; remove the label"
            );
            fields.error_at_keys(&["labels"], &message);
        }
        let integrations = KINDS.iter().flat_map(|kind| {
            let items = fields.items(kind.key).into_iter().enumerate();
            items
                .filter_map(|(index, item)| IntegrationConfig::decode(&item, kind, index, global))
                .collect::<Vec<_>>()
        });
        Self { name, labels, integrations: integrations.collect(), position: fields.position() }
    }
}

impl IntegrationConfig {
    fn decode(
        item: &Value<'_>,
        kind: &IntegrationKind,
        index: usize,
        global: &GlobalConfig,
    ) -> Option<Self> {
        if item.is_null() {
            item.error(format!("missing {} config", kind.name));
            return None;
        }

        item.fields(|fields| {
            let local = if kind.has_http { fields.non_null("http_config") } else { None };
            let http = local
                .as_ref()
                .and_then(|value| value.resolving_paths(true).fields(HttpClientConfig::decode));
            let send_resolved = fields.get_or("send_resolved", kind.send_resolved);
            let http = http.unwrap_or_else(|| global.http_config.clone());

            let mut context = IntegrationContext { global, has_local_http: local.is_some(), http };
            let settings = (kind.decode)(fields, &mut context)?;
            Some(Self {
                kind: kind.name,
                index: u32::try_from(index).unwrap_or(u32::MAX),
                send_resolved,
                http_config: kind.has_http.then_some(context.http),
                settings,
                position: fields.position(),
            })
        })?
    }
}

impl Serialize for ReceiverConfig {
    /// Prints one list per kind, in Alertmanager's order.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("ReceiverConfig", KINDS.len() + 2)?;
        fields.serialize_field("name", &Always(&self.name))?;
        fields.serialize_field("labels", &self.labels)?;
        for name in PRINT_ORDER {
            let Some(kind) = KINDS.iter().find(|kind| kind.name == name) else { continue };
            let list: Vec<_> =
                self.integrations.iter().filter(|config| config.kind == name).collect();
            fields.serialize_field(kind.key, &list)?;
        }
        fields.end()
    }
}

/// The order in which Alertmanager prints the kinds, which differs from its build order. Other
/// kinds are omitted because amtool would fail to parse `/api/v2/status`.
const PRINT_ORDER: [&str; 18] = [
    "discord",
    "email",
    "incidentio",
    "pagerduty",
    "slack",
    "webhook",
    "opsgenie",
    "wechat",
    "pushover",
    "victorops",
    "sns",
    "telegram",
    "webex",
    "msteams",
    "msteamsv2",
    "jira",
    "rocketchat",
    "mattermost",
];

impl Serialize for IntegrationConfig {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("IntegrationConfig", 3)?;
        fields.serialize_field("send_resolved", &Always(self.send_resolved))?;
        fields.serialize_field("http_config", &self.http_config)?;
        // An empty field name flattens the value's keys into this mapping.
        fields.serialize_field("", &self.settings)?;
        fields.end()
    }
}
