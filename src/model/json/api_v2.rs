//! What API v2 sends and takes, by the names of its document; members in the order in which Alertmanager writes
//! them. Reading ignores members that it does not know.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use smol_str::SmolStr;

use super::ApiTime;
use super::alerts::{RequestError, decode};
use crate::model::{MatchType, Silence, SilenceMatcher, Timestamp};

/// Labels or annotations.
pub type ApiLabelSet = BTreeMap<String, String>;

/// An alert that the server shows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GettableAlert {
    /// What describes it.
    #[serde(default)]
    pub annotations: ApiLabelSet,
    /// When it ends or ended.
    pub ends_at: ApiTime,
    /// The fingerprint of its labels, in hexadecimal digits.
    pub fingerprint: String,
    /// The receivers that are notified.
    #[serde(default)]
    pub receivers: Vec<ReceiverReference>,
    /// When it began.
    pub starts_at: ApiTime,
    /// Active, or suppressed and by what.
    pub status: AlertStatus,
    /// When the server heard of it last.
    pub updated_at: ApiTime,
    /// Where it comes from.
    #[serde(rename = "generatorURL", default, skip_serializing_if = "String::is_empty")]
    pub generator_url: String,
    /// What identifies it.
    pub labels: ApiLabelSet,
}

/// A receiver's name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceiverReference {
    /// The name.
    pub name: String,
}

/// Whether an alert is notified, and if not why. Lists that an old server does not know are `None`.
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

/// An alert to add.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PostableAlert {
    /// What describes it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: ApiLabelSet,
    /// When it ends; by itself after the server's `resolve_timeout`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<ApiTime>,
    /// When it began; now if not said.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub starts_at: Option<ApiTime>,
    /// Where it comes from.
    #[serde(rename = "generatorURL", skip_serializing_if = "String::is_empty")]
    pub generator_url: String,
    /// What identifies it.
    pub labels: ApiLabelSet,
}

/// A silence that the server shows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GettableSilence {
    /// Its id, a UUID.
    pub id: String,
    /// Whether it is in force.
    pub status: SilenceStatus,
    /// When it was last changed.
    pub updated_at: ApiTime,
    /// Whatever its creator noted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: ApiLabelSet,
    /// Why it was made.
    pub comment: String,
    /// Who made it.
    pub created_by: String,
    /// When it ends.
    pub ends_at: ApiTime,
    /// Which alerts it silences.
    pub matchers: Vec<ApiMatcher>,
    /// When it begins.
    pub starts_at: ApiTime,
}

/// Whether a silence is in force.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SilenceStatus {
    /// `pending`, `active` or `expired`.
    pub state: String,
}

/// A condition of a silence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiMatcher {
    /// Whether a match is wanted, not its absence; servers before 0.22 do not say and mean yes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_equal: Option<bool>,
    /// Whether the value is a regular expression.
    pub is_regex: bool,
    /// The label's name.
    pub name: String,
    /// The value or the regular expression.
    pub value: String,
}

/// A silence to create or change. What is missing is left to the server to refuse.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PostableSilence {
    /// The silence to change; a new one if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Whatever its creator noted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub annotations: Option<ApiLabelSet>,
    /// Why it is made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    /// Who makes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_by: Option<String>,
    /// When it ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<ApiTime>,
    /// Which alerts it silences.
    #[serde(
        default,
        deserialize_with = "super::alerts::list",
        skip_serializing_if = "Option::is_none"
    )]
    pub matchers: Option<Vec<PostableMatcher>>,
    /// When it begins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub starts_at: Option<ApiTime>,
}

/// A condition of a silence to create. What is missing is left to the server to refuse.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PostableMatcher {
    /// Whether a match is wanted, not its absence; yes if not said.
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
    /// A silence as it is shown at `now`: of its sets of matchers the first, since API v2 knows no others.
    #[must_use]
    pub(crate) fn new(silence: &Silence, now: Timestamp) -> Self {
        Self {
            id: silence.id.to_string(),
            status: SilenceStatus { state: silence.shown_state_at(now).as_str().to_owned() },
            updated_at: ApiTime::utc(silence.updated_at),
            annotations: silence.annotations.clone(),
            comment: silence.comment.clone(),
            created_by: silence.created_by.clone(),
            ends_at: ApiTime::utc(silence.ends_at),
            matchers: silence.matcher_sets.iter().take(1).flatten().map(ApiMatcher::from).collect(),
            starts_at: ApiTime::utc(silence.starts_at),
        }
    }
}

#[cfg(feature = "internals")]
impl Silence {
    /// For fuzz targets. A public `GettableSilence::new` would make `Silence` part of the library's API.
    #[must_use]
    pub fn to_gettable(&self, now: Timestamp) -> GettableSilence {
        GettableSilence::new(self, now)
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

/// Reads the body of `POST /api/v2/silences`, and checks what the API's document asks for, in the order of the members'
/// names. The silence has no time of change; an empty id means that there is none.
pub fn decode_silence(body: &[u8]) -> Result<Silence, RequestError> {
    let posted: PostableSilence = decode("silence", body)?.unwrap_or_default();
    let comment = posted.comment.ok_or_else(|| RequestError::required("comment"))?;
    let created_by = posted.created_by.ok_or_else(|| RequestError::required("createdBy"))?;
    let ends_at = posted.ends_at.ok_or_else(|| RequestError::required("endsAt"))?;
    let matchers = posted.matchers.ok_or_else(|| RequestError::required("matchers"))?;
    if matchers.is_empty() {
        return Err(RequestError::invalid(
            612,
            "matchers in body should have at least 1 items".to_owned(),
        ));
    }
    let matchers = matchers.into_iter().enumerate().map(|(place, matcher)| {
        let missing = |member: &str| RequestError::required(&format!("matchers.{place}.{member}"));
        Ok(SilenceMatcher::from(ApiMatcher {
            is_equal: matcher.is_equal,
            is_regex: matcher.is_regex.ok_or_else(|| missing("isRegex"))?,
            name: matcher.name.ok_or_else(|| missing("name"))?,
            value: matcher.value.ok_or_else(|| missing("value"))?,
        }))
    });
    Ok(Silence {
        matcher_sets: vec![matchers.collect::<Result<_, _>>()?].into(),
        id: SmolStr::new(posted.id.unwrap_or_default()),
        starts_at: posted.starts_at.ok_or_else(|| RequestError::required("startsAt"))?.at,
        ends_at: ends_at.at,
        updated_at: Timestamp::ZERO,
        created_by,
        comment,
        annotations: posted.annotations.unwrap_or_default(),
        wire: None,
    })
}

/// What the server says of itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AlertmanagerStatus {
    /// The cluster as it sees it.
    pub cluster: ClusterStatus,
    /// Its configuration.
    pub config: AlertmanagerConfig,
    /// Since when it runs.
    pub uptime: ApiTime,
    /// Which program it is.
    pub version_info: VersionInfo,
}

/// A cluster as one of its members sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// The member's own name; empty without clustering.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// All members. `None` where an old server without clustering does not say.
    pub peers: Option<Vec<PeerStatus>>,
    /// `ready`, `settling` or `disabled`.
    pub status: String,
}

/// A member of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerStatus {
    /// `IP:PORT`
    pub address: String,
    /// Its name.
    pub name: String,
}

/// A server's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlertmanagerConfig {
    /// The text, without its secrets.
    pub original: String,
}

/// Which program a server is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VersionInfo {
    /// The branch it was built from.
    pub branch: String,
    /// When it was built.
    pub build_date: String,
    /// Who built it.
    pub build_user: String,
    /// With which version of Go.
    pub go_version: String,
    /// The commit it was built from.
    pub revision: String,
    /// Its version, such as `0.34.0`.
    pub version: String,
}
