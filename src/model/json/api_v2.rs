//! The request and response types of API v2, named as in the OpenAPI specification. Fields are in
//! Alertmanager's output order. Unknown fields are ignored.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};

use smol_str::SmolStr;

use super::ApiTime;
use crate::model::{MatchType, Silence, SilenceMatcher, Timestamp};

/// Labels or annotations.
pub type ApiLabelSet = BTreeMap<String, String>;

/// An alert as the API returns it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GettableAlert {
    /// The annotations.
    #[serde(default)]
    pub annotations: ApiLabelSet,
    /// When the alert ends or ended.
    pub ends_at: ApiTime,
    /// The fingerprint of the labels, in hexadecimal.
    pub fingerprint: String,
    /// The receivers that the alert is routed to.
    #[serde(default)]
    pub receivers: Vec<ReceiverReference>,
    /// When the alert started firing.
    pub starts_at: ApiTime,
    /// Whether the alert is suppressed, and by what.
    pub status: AlertStatus,
    /// When the server last received the alert.
    pub updated_at: ApiTime,
    /// A link to the alert's source. May be empty.
    #[serde(rename = "generatorURL", default, skip_serializing_if = "String::is_empty")]
    pub generator_url: String,
    /// The labels that identify the alert.
    pub labels: ApiLabelSet,
}

/// A receiver's name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceiverReference {
    /// The name.
    pub name: String,
}

/// The suppression state of an alert. Lists that an older server omits are `None`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AlertStatus {
    /// The fingerprints of the alerts that inhibit it.
    pub inhibited_by: Option<Vec<String>>,
    /// The time intervals that mute it.
    pub muted_by: Option<Vec<String>>,
    /// The ids of the silences that silence it.
    pub silenced_by: Option<Vec<String>>,
    /// `unprocessed`, `active` or `suppressed`.
    pub state: String,
}

/// An alert to post.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PostableAlert {
    /// The annotations.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: ApiLabelSet,
    /// When the alert ends. Defaults to the server's `resolve_timeout` from now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<ApiTime>,
    /// When the alert started firing. Defaults to now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub starts_at: Option<ApiTime>,
    /// A link to the alert's source. May be empty.
    #[serde(rename = "generatorURL", skip_serializing_if = "String::is_empty")]
    pub generator_url: String,
    /// The labels that identify the alert.
    pub labels: ApiLabelSet,
}

/// A silence as the API returns it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GettableSilence {
    /// The silence's UUID.
    pub id: String,
    /// Whether the silence is pending, active or expired.
    pub status: SilenceStatus,
    /// When the silence was last updated.
    pub updated_at: ApiTime,
    /// Free-form metadata.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: ApiLabelSet,
    /// The reason for the silence.
    pub comment: String,
    /// The author.
    pub created_by: String,
    /// When the silence ends.
    pub ends_at: ApiTime,
    /// The matchers that select the silenced alerts. Alertmanager 0.33.0 can list `null`, and
    /// tocsin's copy then mutes nothing.
    #[serde(default, deserialize_with = "empty_if_null")]
    pub matchers: Vec<ApiMatcher>,
    /// When the silence starts.
    pub starts_at: ApiTime,
    /// Only from tocsin: why the silence does not mute the Alertmanagers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

fn empty_if_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<ApiMatcher>, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// The state of a silence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SilenceStatus {
    /// `pending`, `active` or `expired`.
    pub state: String,
}

/// A matcher of a silence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiMatcher {
    /// False negates the matcher. Servers before 0.22 omit the field, which means true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_equal: Option<bool>,
    /// Whether the value is a regular expression.
    pub is_regex: bool,
    /// The label's name.
    pub name: String,
    /// The value or the regular expression.
    pub value: String,
}

/// A silence to create or update. The server validates that the required fields are set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PostableSilence {
    /// The silence to update, or `None` to create one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Free-form metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub annotations: Option<ApiLabelSet>,
    /// The reason for the silence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    /// The author.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_by: Option<String>,
    /// When the silence ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<ApiTime>,
    /// The matchers that select the silenced alerts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub matchers: Option<Vec<PostableMatcher>>,
    /// When the silence starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub starts_at: Option<ApiTime>,
}

/// A matcher of a [`PostableSilence`]. The server validates that the required fields are set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PostableMatcher {
    /// False negates the matcher. Defaults to true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_equal: Option<bool>,
    /// Whether the value is a regular expression.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_regex: Option<bool>,
    /// The label's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The value or the regular expression.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
}

impl From<&GettableSilence> for PostableSilence {
    fn from(silence: &GettableSilence) -> Self {
        let matchers = silence.matchers.iter().map(|matcher| PostableMatcher {
            is_equal: matcher.is_equal,
            is_regex: Some(matcher.is_regex),
            name: Some(matcher.name.clone()),
            value: Some(matcher.value.clone()),
        });
        Self {
            id: Some(silence.id.clone()),
            annotations: Some(silence.annotations.clone())
                .filter(|annotations| !annotations.is_empty()),
            comment: Some(silence.comment.clone()),
            created_by: Some(silence.created_by.clone()),
            ends_at: Some(silence.ends_at),
            matchers: Some(matchers.collect()),
            starts_at: Some(silence.starts_at),
        }
    }
}

impl GettableSilence {
    /// Converts a silence as of `now`. Only its first matcher set is included, because API v2
    /// supports one.
    #[must_use]
    pub fn new(silence: &Silence, now: Timestamp) -> Self {
        Self {
            id: silence.id.to_string(),
            status: SilenceStatus { state: silence.api_state_at(now).as_str().to_owned() },
            updated_at: ApiTime::utc(silence.updated_at),
            annotations: silence.annotations.clone(),
            comment: silence.comment.clone(),
            created_by: silence.created_by.clone(),
            ends_at: ApiTime::utc(silence.ends_at),
            matchers: silence.matcher_sets.iter().take(1).flatten().map(ApiMatcher::from).collect(),
            starts_at: ApiTime::utc(silence.starts_at),
            note: None,
        }
    }
}

impl From<&SilenceMatcher> for ApiMatcher {
    fn from(matcher: &SilenceMatcher) -> Self {
        Self {
            is_equal: Some(matcher.kind.is_positive()),
            is_regex: matcher.kind.is_regex(),
            name: matcher.name.to_string(),
            value: matcher.value.to_string(),
        }
    }
}

impl From<ApiMatcher> for SilenceMatcher {
    fn from(matcher: ApiMatcher) -> Self {
        let kind = match (matcher.is_equal.unwrap_or(true), matcher.is_regex) {
            (true, false) => MatchType::Equal,
            (false, false) => MatchType::NotEqual,
            (true, true) => MatchType::Regex,
            (false, true) => MatchType::NotRegex,
        };
        Self { kind, name: matcher.name.into(), value: matcher.value.into() }
    }
}

impl From<GettableSilence> for Silence {
    fn from(silence: GettableSilence) -> Self {
        Self {
            id: SmolStr::new(silence.id),
            matcher_sets: vec![silence.matchers.into_iter().map(SilenceMatcher::from).collect()]
                .into(),
            starts_at: silence.starts_at.at,
            ends_at: silence.ends_at.at,
            updated_at: silence.updated_at.at,
            created_by: silence.created_by,
            comment: silence.comment,
            annotations: silence.annotations,
            wire: None,
        }
    }
}

/// The response of `GET /api/v2/status`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AlertmanagerStatus {
    /// The server's view of the cluster.
    pub cluster: ClusterStatus,
    /// The active configuration.
    pub config: AlertmanagerConfig,
    /// When the server started.
    pub uptime: ApiTime,
    /// The server's build information.
    pub version_info: VersionInfo,
}

/// One peer's view of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// The peer's own name. Empty if clustering is disabled.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// All peers. Older servers omit the list if clustering is disabled.
    pub peers: Option<Vec<PeerStatus>>,
    /// `ready`, `settling` or `disabled`.
    pub status: String,
}

/// A cluster peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerStatus {
    /// `IP:PORT`
    pub address: String,
    /// The peer's name.
    pub name: String,
}

/// A server's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlertmanagerConfig {
    /// The configuration as YAML, with secrets redacted.
    pub original: String,
}

/// A server's build information.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VersionInfo {
    /// The branch it was built from.
    pub branch: String,
    /// When it was built.
    pub build_date: String,
    /// Who built it.
    pub build_user: String,
    /// The Go version it was built with.
    pub go_version: String,
    /// The commit it was built from.
    pub revision: String,
    /// Its version, such as `0.34.0`.
    pub version: String,
}
