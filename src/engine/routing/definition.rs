//! The configuration as plain data, without secrets or message templates. The journal stores it as
//! JSON, so that a replay uses the configuration that was in effect.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::alertmanager_entry::EntryDefinition;
use super::integration_set::MAX_INTEGRATIONS;
use super::time_interval::ZoneError;
use crate::model::{GroupBy, MatchType, Matcher, NamedTimeInterval, RegexError, RelabelError};

/// What the configuration says to the engine.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct PlanDefinition {
    /// The routing tree, parents before their children, siblings in the order of the file; the
    /// first is the root, whose `parent` does not matter.
    pub routes: Vec<RouteDefinition>,
    /// The receivers that routes may name.
    pub receivers: Vec<Receiver>,
    /// The inhibition rules in the order of the file.
    #[serde(default)]
    pub inhibit_rules: Vec<InhibitRuleDefinition>,
    /// The time intervals that routes may name.
    #[serde(default)]
    pub time_intervals: Vec<NamedTimeInterval>,
    /// The entries of `alertmanagers`, if tocsin is their fallback.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entries: Vec<EntryDefinition>,
    /// What flags set.
    #[serde(default)]
    pub options: Options,
}

/// A node of the routing tree; what is `None` is inherited.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct RouteDefinition {
    /// The place of the parent in [`PlanDefinition::routes`], before this one's.
    #[serde(default)]
    pub parent: usize,
    /// All of these must match; sorted when the tree is built.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub matchers: Vec<MatcherDefinition>,
    /// Whether later siblings are tried after this one matched.
    #[serde(default, rename = "continue")]
    pub continues: bool,
    /// Who is notified; the root must say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receiver: Option<Arc<str>>,
    /// By what alerts are grouped; the root's default is one group for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_by: Option<GroupBy>,
    /// How long a new group waits; 30 s at the root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_wait: Option<Duration>,
    /// How long a group waits after a flush; 5 min at the root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_interval: Option<Duration>,
    /// After how long a group notifies again although nothing has changed; 4 h at the root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeat_interval: Option<Duration>,
    /// The time intervals in which the route is silent; not inherited.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mute_time_intervals: Vec<Arc<str>>,
    /// The time intervals outside of which it is silent; not inherited.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub active_time_intervals: Vec<Arc<str>>,
    /// Labels of the route, merged with those of its parents.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<SmolStr, String>,
}

/// A matcher as it is written down.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatcherDefinition {
    /// The label's name.
    pub name: String,
    /// One of `=`, `!=`, `=~`, `!~`.
    pub op: String,
    /// What the label's value is compared with.
    pub value: String,
}

/// A receiver and what it is made of. One without integrations acknowledges everything, and nobody
/// hears it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receiver {
    /// The name that routes use.
    pub name: Arc<str>,
    /// In the order in which they are built; at most [`MAX_INTEGRATIONS`].
    #[serde(default)]
    pub integrations: Vec<Integration>,
}

/// One integration of a receiver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Integration {
    /// Its kind, such as `webhook`.
    pub kind: Arc<str>,
    /// Its place among the receiver's integrations of this kind.
    pub index: u32,
    /// Whether it wants to hear of ends.
    pub send_resolved: bool,
}

/// While a source fires, targets with the same values of `equal` are not notified.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct InhibitRuleDefinition {
    /// The rule's name, for people; may be empty.
    #[serde(default)]
    pub name: String,
    /// What a source must match.
    #[serde(default)]
    pub source_matchers: Vec<MatcherDefinition>,
    /// What a target must match.
    #[serde(default)]
    pub target_matchers: Vec<MatcherDefinition>,
    /// The labels whose values must be the same; a missing label and an empty value are the same.
    #[serde(default)]
    pub equal: Vec<SmolStr>,
}

/// What flags set, and not the file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Options {
    /// How many aggregation groups there may be (`--dispatch.max-aggregation-groups`); 0 for any
    /// number.
    pub max_aggregation_groups: usize,
    /// How long after a start all groups are held back (`--dispatch.start-delay`).
    pub start_delay: Duration,
    /// Whether what was notified as firing is notified as resolved although it is silenced,
    /// inhibited or muted (`--notify.resolve-when-muted`).
    pub resolve_when_muted: bool,
    /// How long silences are kept after their end, and the most that log entries are
    /// (`--data.retention`).
    pub retention: Duration,
    /// How often what has expired is removed (`--data.maintenance-interval`).
    pub maintenance_interval: Duration,
    /// How many silences there may be, expired ones included (`--silences.max-silences`); 0 for any
    /// number.
    pub max_silences: usize,
    /// How large a silence may be in the cluster's encoding (`--silences.max-silence-size-bytes`);
    /// 0 for any size.
    pub max_silence_size_bytes: usize,
    /// Whether names of labels must be of the classic kind (feature `classic-mode`).
    pub classic_mode: bool,
    /// `--delivery.fallback-after`; `None` unless tocsin is a fallback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fallback_after: Option<Duration>,
    /// `--delivery.fallback-name`; set together with `fallback_after`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fallback_name: Option<Arc<str>>,
    /// `--delivery.fallback-on`: one list of matchers per flag.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fallback_on: Vec<Vec<MatcherDefinition>>,
    /// Whether everything is decided and nobody is notified (`--delivery.local=shadow`).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub shadow: bool,
    /// How long each peer waits for the one before it (`--cluster.peer-timeout`).
    pub peer_timeout: Duration,
    /// How many notifications may be on their way at once: as many as there are files to open for
    /// them.
    pub max_requests: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            max_aggregation_groups: 0,
            start_delay: Duration::ZERO,
            resolve_when_muted: false,
            retention: Duration::from_hours(120),
            maintenance_interval: Duration::from_mins(15),
            max_silences: 0,
            max_silence_size_bytes: 0,
            classic_mode: false,
            fallback_after: None,
            fallback_name: None,
            fallback_on: Vec::new(),
            shadow: false,
            peer_timeout: Duration::from_secs(15),
            max_requests: usize::MAX,
        }
    }
}

/// Why a definition is no plan.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum PlanError {
    /// There is no route at all.
    #[error("no routes provided")]
    NoRoutes,
    /// A route's parent does not stand before it.
    #[error("route {0} stands before its parent")]
    Order(usize),
    /// The root route names no receiver.
    #[error("root route must specify a default receiver")]
    NoDefaultReceiver,
    /// The root route has matchers, so that nobody would be notified of some alerts.
    #[error("root route must not have any matchers")]
    RootMatchers,
    /// The root route continues, which means nothing.
    #[error("cannot have continue in root route")]
    RootContinues,
    /// A route names a receiver that is not there.
    #[error("undefined receiver {0:?} used in route")]
    UndefinedReceiver(Arc<str>),
    /// Two receivers of one name.
    #[error("notification config name {0:?} is not unique")]
    DuplicateReceiver(Arc<str>),
    /// A receiver with more integrations than the engine counts.
    #[error("receiver {0:?} has more than {MAX_INTEGRATIONS} integrations")]
    TooManyIntegrations(Arc<str>),
    /// A route names a time interval that is not there.
    #[error("undefined time interval {0:?} used in route")]
    UndefinedTimeInterval(Arc<str>),
    /// A group interval of zero would flush without end.
    #[error("group_interval cannot be zero")]
    ZeroGroupInterval,
    /// A repeat interval of zero means nothing.
    #[error("repeat_interval cannot be zero")]
    ZeroRepeatInterval,
    #[error(
        "the routes take too much memory: each has the matchers, group_by and labels of all above it"
    )]
    TooLarge,
    /// A matcher that cannot be compiled.
    #[error("matcher on label {name:?}: {error}")]
    Matcher {
        /// The label's name.
        name: String,
        /// What is wrong.
        error: RegexError,
    },
    /// An operator that is none.
    #[error("unknown matcher operator {0:?}")]
    Operator(String),
    /// A time interval in a time zone that nobody knows.
    #[error(transparent)]
    Zone(#[from] ZoneError),
    /// An invalid rule in `alert_relabel_configs`.
    #[error(transparent)]
    Relabel(#[from] RelabelError),
}

impl MatcherDefinition {
    /// The matcher, compiled.
    pub fn compile(&self) -> Result<Matcher, PlanError> {
        let kind = match self.op.as_str() {
            "=" => MatchType::Equal,
            "!=" => MatchType::NotEqual,
            "=~" => MatchType::Regex,
            "!~" => MatchType::NotRegex,
            other => return Err(PlanError::Operator(other.to_owned())),
        };
        Matcher::new(kind, &self.name, &self.value)
            .map_err(|error| PlanError::Matcher { name: self.name.clone(), error })
    }
}

impl From<&Matcher> for MatcherDefinition {
    fn from(matcher: &Matcher) -> Self {
        Self {
            name: matcher.name().to_owned(),
            op: matcher.kind().as_str().to_owned(),
            value: matcher.value().to_owned(),
        }
    }
}

/// Compiles all of `definitions`.
pub(crate) fn compile(definitions: &[MatcherDefinition]) -> Result<Vec<Matcher>, PlanError> {
    definitions.iter().map(MatcherDefinition::compile).collect()
}
