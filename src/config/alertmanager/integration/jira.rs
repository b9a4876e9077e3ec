//! `jira_configs`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::IntegrationContext;
use crate::config::alertmanager::settings::{Key, template};
use crate::config::url::ServiceUrl;
use crate::config::yaml::NodeKind;

settings! {
    /// Settings for Jira issues.
    JiraConfig(context: &IntegrationContext<'_>) {
        /// Includes the API path.
        api_url: ServiceUrl => |key| key.url_or(&context.global.jira_api_url, "no global Jira Cloud URL set"),
        /// Not a template.
        api_type: String => |key| key.one_of(
            "auto",
            &["auto", "cloud", "datacenter"],
            "invalid api_type: use auto, cloud or datacenter",
        ),
        project: String => |key| key.text("missing project in jira_config"),
        summary: JiraField => JiraField::decode,
        description: JiraField => JiraField::decode,
        labels: Vec<String>,
        priority: String = template("jira.default.priority"),
        issue_type: String => |key| key.text("missing issue_type in jira_config"),
        /// The transition that reopens an issue. Empty disables reopening.
        reopen_transition: String,
        /// The transition that resolves an issue. Empty disables resolving.
        resolve_transition: String,
        /// Issues with this resolution are not reopened.
        wont_fix_resolution: String,
        /// How long after its resolution an issue can be reopened.
        #[serde(serialize_with = "serialize_if_set")]
        reopen_duration: Duration,
        /// Additional issue fields. String values are templates.
        fields: BTreeMap<String, serde_json::Value>,
    }
}

/// A field of the issue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct JiraField {
    pub template: String,
    /// Whether the field is updated on existing issues. Defaults to true.
    pub enable_update: Option<bool>,
}

fn serialize_if_set<S: serde::Serializer>(
    duration: &Duration,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let shown = (!duration.is_zero()).then(|| crate::model::format_duration(*duration));
    shown.serialize(serializer)
}

impl JiraField {
    /// Accepts a string or a mapping.
    fn decode(key: Key<'_, '_>) -> Option<Self> {
        let default = template(&format!("jira.default.{}", key.name));
        let value = key.fields.value_of(key.name);
        match value.filter(|value| matches!(value.kind(), NodeKind::Mapping(_))) {
            Some(value) => value.fields(|fields| Self {
                template: fields.get_or("template", default),
                enable_update: fields.pointer("enable_update", None),
            }),
            None => Some(Self { template: key.or(default), enable_update: None }),
        }
    }
}
