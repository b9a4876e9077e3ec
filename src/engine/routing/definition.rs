//! The configuration as plain data, without secrets or message templates. The journal stores it as
//! JSON, so that a replay uses the configuration that was in effect.
//!
//! `plan` validates and compiles it. The *backup* is the receiver that tocsin pages when
//! Alertmanager does not. *Local routes* get every alert, beside the Alertmanagers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::alertmanager_entry::EntryDefinition;
use super::integration_set::MAX_INTEGRATIONS;
use super::role::Role;
use super::root::{LocalOffsets, Root};
use super::time_interval::ZoneError;
use crate::model::{
    EscalateWhen, GroupBy, MatchType, Matcher, NamedTimeInterval, RegexError, RelabelError,
};

#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct PlanDefinition {
    /// The route tree in pre-order. The first route is the root, whose `parent` is ignored.
    pub routes: Vec<RouteDefinition>,
    pub receivers: Vec<Receiver>,
    /// In file order.
    #[serde(default)]
    pub inhibit_rules: Vec<InhibitRuleDefinition>,
    #[serde(default)]
    pub time_intervals: Vec<NamedTimeInterval>,
    /// Set if there are both a backup and local routes.
    #[serde(default, rename = "second_root", skip_serializing_if = "Option::is_none")]
    pub local_offsets: Option<LocalOffsets>,
    /// The entries of `alertmanagers`, if tocsin is their backup or their silences mute local routes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entries: Vec<EntryDefinition>,
    /// The `escalations` of `tocsin.yml`, in file order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub escalations: Vec<EscalationDefinition>,
    #[serde(default)]
    pub options: Options,
}

impl PlanDefinition {
    /// Where the local routes begin. `None` if there are none.
    pub(super) fn local_start(&self) -> Option<LocalOffsets> {
        let Options { local_name, fallback_name, .. } = &self.options;
        let is_all_local = local_name.is_some() && fallback_name.is_none();
        self.local_offsets.or_else(|| is_all_local.then(LocalOffsets::default))
    }
}

/// A node of the route tree. Fields that are `None` are inherited.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct RouteDefinition {
    /// The parent's index in [`PlanDefinition::routes`], which must be lower than this route's.
    #[serde(default)]
    pub parent: usize,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub matchers: Vec<MatcherDefinition>,
    /// Whether later siblings are tried after this route has matched.
    #[serde(default, rename = "continue")]
    pub continues: bool,
    /// Required for the root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receiver: Option<Arc<str>>,
    /// The root defaults to a single group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_by: Option<GroupBy>,
    /// The root defaults to 30s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_wait: Option<Duration>,
    /// The root defaults to 5m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_interval: Option<Duration>,
    /// The root defaults to 4h.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeat_interval: Option<Duration>,
    /// Not inherited.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mute_time_intervals: Vec<Arc<str>>,
    /// Not inherited.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub active_time_intervals: Vec<Arc<str>>,
    /// Merged with the labels of its ancestors.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<SmolStr, String>,
}

/// An uncompiled matcher.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatcherDefinition {
    pub name: String,
    /// One of `=`, `!=`, `=~`, `!~`.
    pub op: String,
    pub value: String,
}

/// A receiver. One without integrations discards its notifications.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receiver {
    pub name: Arc<str>,
    /// At most 64.
    #[serde(default)]
    pub integrations: Vec<Integration>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Integration {
    /// For example `webhook`.
    pub kind: Arc<str>,
    /// Its index among the receiver's integrations of this kind.
    pub index: u32,
    pub send_resolved: bool,
    /// Whether it has a `timeout` of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_timeout: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct InhibitRuleDefinition {
    /// For display only. May be empty.
    #[serde(default)]
    pub name: String,
    #[serde(default)]
    pub source_matchers: Vec<MatcherDefinition>,
    #[serde(default)]
    pub target_matchers: Vec<MatcherDefinition>,
    /// The labels whose values must be the same. A missing label equals an empty one.
    #[serde(default)]
    pub equal: Vec<SmolStr>,
}

/// An escalation rule. Its receivers need not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EscalationDefinition {
    pub from: Vec<Arc<str>>,
    pub to: Arc<str>,
    pub when: EscalateWhen,
    pub after: Duration,
    #[serde(default)]
    pub matchers: Vec<MatcherDefinition>,
    pub file: Arc<str>,
    pub line: u32,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub active_time_intervals: Vec<Arc<str>>,
    /// Defaults to that of the source route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeat_interval: Option<Duration>,
}

/// The settings that come from flags.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Options {
    /// `--dispatch.max-aggregation-groups`. 0 means no limit.
    pub max_aggregation_groups: usize,
    /// `--dispatch.start-delay`: how long after startup no group flushes.
    pub start_delay: Duration,
    /// `--notify.resolve-when-muted`: whether an alert that was sent as firing is sent as resolved
    /// even while it is muted.
    pub resolve_when_muted: bool,
    /// `--data.retention`: how long expired silences are kept, and the maximum lifetime of a log
    /// entry.
    pub retention: Duration,
    /// `--data.maintenance-interval`: how often expired silences and log entries are removed.
    pub maintenance_interval: Duration,
    /// `--silences.max-silences`, including expired ones. 0 means no limit.
    pub max_silences: usize,
    /// `--silences.max-silence-size-bytes`, in the cluster's encoding. 0 means no limit.
    pub max_silence_size_bytes: usize,
    /// The feature `classic-mode`, which rejects UTF-8 label names.
    pub classic_mode: bool,
    /// `--delivery.fallback-after`; `None` unless tocsin is a backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fallback_after: Option<Duration>,
    /// `--delivery.fallback-name`; set together with `fallback_after`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fallback_name: Option<Arc<str>>,
    /// The name in the group keys of local routes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub local_name: Option<Arc<str>>,
    /// `--delivery.fallback-on`: one list of matchers per flag.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fallback_on: Vec<Vec<MatcherDefinition>>,
    /// `--delivery.confirm`, if tocsin is a backup.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub confirms: bool,
    /// `--delivery.pagers` as one regex, with a backup or local routes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pagers: Option<String>,
    /// `--delivery.must-page`; set together with a backup's `pagers`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub must_page: Vec<Vec<MatcherDefinition>>,
    /// `--alerts.dead-mans-switch`; also set together with a backup's `pagers`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub dead_mans_switches: Vec<String>,
    /// `--silences.copy=false` with both a backup and local routes: the Alertmanagers' silences
    /// mute only the backup.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub hides_copies: bool,
    /// `--delivery.local=shadow`: decide everything, but send nothing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub shadow: bool,
    /// The receivers of a file that was invalid at startup. Their groups keep their alerts, and do
    /// not flush.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub held_receivers: BTreeSet<Arc<str>>,
    /// `--cluster.peer-timeout`: how long each peer waits for the one before it.
    pub peer_timeout: Duration,
    /// The limit on concurrent notification requests, derived from the limit on open files.
    pub max_requests: usize,
}

impl Options {
    pub(super) fn role_of(&self, root: Root) -> Role {
        match root {
            Root::Main => self.fallback_name.clone().map_or(Role::Standalone, Role::Backup),
            Root::Local => self.local_name.clone().map_or(Role::Standalone, Role::Local),
        }
    }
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
            local_name: None,
            fallback_on: Vec::new(),
            confirms: false,
            pagers: None,
            must_page: Vec::new(),
            dead_mans_switches: Vec::new(),
            hides_copies: false,
            shadow: false,
            held_receivers: BTreeSet::new(),
            peer_timeout: Duration::from_secs(15),
            max_requests: usize::MAX,
        }
    }
}

/// Why a definition is invalid.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum PlanError {
    #[error("no routes provided")]
    NoRoutes,
    #[error("route {0} is defined before its parent")]
    Order(usize),
    #[error("root route must specify a default receiver")]
    NoDefaultReceiver,
    #[error("the root route receives every alert: move its matchers to a child route")]
    RootMatchers,
    #[error("cannot have continue in root route")]
    RootContinues,
    #[error("undefined receiver {0:?} used in route")]
    UndefinedReceiver(Arc<str>),
    #[error("notification config name {0:?} is not unique")]
    DuplicateReceiver(Arc<str>),
    #[error("receiver {0:?} has more than {MAX_INTEGRATIONS} integrations")]
    TooManyIntegrations(Arc<str>),
    #[error("undefined time interval {0:?} used in route")]
    UndefinedTimeInterval(Arc<str>),
    #[error("group_interval cannot be zero")]
    ZeroGroupInterval,
    #[error("repeat_interval cannot be zero")]
    ZeroRepeatInterval,
    #[error(
        "the routes take too much memory: each route copies the matchers, group_by and labels of \
         its ancestors; reduce their nesting or size"
    )]
    TooLarge,
    #[error(
        "the escalation rules take too much memory: each is copied for every route that leads to a \
         receiver in its `from`; use fewer rules"
    )]
    TooManyEscalations,
    #[error("matcher on label {name:?}: {error}")]
    Matcher { name: String, error: RegexError },
    #[error("--delivery.pagers: {0}")]
    Pagers(RegexError),
    #[error("unknown matcher operator {0:?}")]
    Operator(String),
    #[error(transparent)]
    Zone(#[from] ZoneError),
    /// An invalid rule in `alert_relabel_configs`.
    #[error(transparent)]
    Relabel(#[from] RelabelError),
}

impl MatcherDefinition {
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

pub(crate) fn compile(definitions: &[MatcherDefinition]) -> Result<Vec<Matcher>, PlanError> {
    definitions.iter().map(MatcherDefinition::compile).collect()
}
