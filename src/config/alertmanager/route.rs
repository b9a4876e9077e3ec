//! `route`: the routing tree.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use serde::{Serialize, Serializer};
use smol_str::SmolStr;

use super::matchers::ConfiguredMatchers;
use crate::config::duration::serialize_optional_duration;
use crate::config::label_name;
use crate::config::position::Position;
use crate::config::yaml::{Decode, Fields, Value};
use crate::model::{GroupBy, MatcherMode, Matchers};

/// A node of the routing tree. Fields that are `None` are inherited from the parent, or take
/// Alertmanager's defaults at the root.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RouteConfig {
    /// `receiver`. Always set at the root.
    pub receiver: Option<Located<String>>,
    /// `group_by`.
    #[serde(serialize_with = "serialize_group_by")]
    pub group_by: Option<GroupBy>,
    #[serde(rename = "match")]
    equal: BTreeMap<String, String>,
    #[serde(rename = "match_re")]
    regex: BTreeMap<String, String>,
    #[serde(rename = "matchers")]
    list: Vec<String>,
    /// `mute_time_intervals`: the route is muted during these intervals.
    pub mute_time_intervals: Vec<Located<String>>,
    /// `active_time_intervals`: the route is muted outside these intervals.
    pub active_time_intervals: Vec<Located<String>>,
    /// `continue`: whether matching goes on with the following siblings.
    #[serde(rename = "continue", serialize_with = "crate::config::yaml::always")]
    pub continues: bool,
    /// `routes`, in matching order.
    pub routes: Vec<Self>,
    /// `group_wait`. Defaults to 30s.
    #[serde(serialize_with = "serialize_optional_duration")]
    pub group_wait: Option<Duration>,
    /// `group_interval`, never zero. Defaults to 5m.
    #[serde(serialize_with = "serialize_optional_duration")]
    pub group_interval: Option<Duration>,
    /// `repeat_interval`, never zero. Defaults to 4h.
    #[serde(serialize_with = "serialize_optional_duration")]
    pub repeat_interval: Option<Duration>,
    /// `labels`, merged with those of the parents; the values are templates.
    pub labels: BTreeMap<String, String>,
    /// What an alert must match: all of `match`, `match_re` and `matchers`, sorted.
    #[serde(skip)]
    pub matchers: Matchers,
    #[serde(skip)]
    pub position: Position,
}

/// The `group_interval` and `repeat_interval` in effect on a route.
#[derive(Debug, Clone, Copy)]
pub struct Intervals {
    pub group: Duration,
    pub repeat: Duration,
}

impl Intervals {
    /// What the root route inherits.
    pub const DEFAULT: Self =
        Self { group: Duration::from_mins(5), repeat: Duration::from_hours(4) };

    /// The intervals of a route that inherits these.
    pub(super) fn for_route(self, route: &RouteConfig) -> Self {
        Self {
            group: route.group_interval.unwrap_or(self.group),
            repeat: route.repeat_interval.unwrap_or(self.repeat),
        }
    }
}

/// A value with its file position, for errors that are found after decoding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Located<T> {
    pub value: T,
    #[serde(skip)]
    pub position: Position,
}

fn serialize_group_by<S: Serializer>(
    group_by: &Option<GroupBy>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let labels = group_by.as_ref().map(|by| match by {
        GroupBy::All => vec!["..."],
        GroupBy::Labels(labels) => labels.iter().map(SmolStr::as_str).collect(),
    });
    labels.serialize(serializer)
}

/// The receiver and interval names that routes may refer to.
pub(super) struct DefinedNames<'n> {
    pub(super) receivers: HashSet<&'n str>,
    pub(super) time_intervals: HashSet<&'n str>,
}

impl RouteConfig {
    /// Decodes the root route and rejects the keys that only child routes may have.
    pub(super) fn decode_root(
        value: &Value<'_>,
        names: &DefinedNames<'_>,
        mode: MatcherMode,
    ) -> Option<Self> {
        value.fields(|fields| {
            let root = Self::decode(fields, names, mode);

            if root.receiver.is_none() {
                fields.value().error("root route must specify a default receiver");
            }
            if !root.matchers.is_empty() {
                let message =
                    "the root route receives every alert: move its matchers to a child route";
                fields.error_at_keys(&["match", "match_re", "matchers"], message);
            }
            if !root.mute_time_intervals.is_empty() {
                let message =
                    "the root route cannot be muted: move mute_time_intervals to a child route";
                fields.error_at_keys(&["mute_time_intervals"], message);
            }
            if !root.active_time_intervals.is_empty() {
                let message =
                    "the root route is always active: move active_time_intervals to a child route";
                fields.error_at_keys(&["active_time_intervals"], message);
            }
            if root.continues {
                fields.error_at_keys(&["continue"], "cannot have continue in root route");
            }

            root
        })
    }

    fn decode(fields: &mut Fields<'_>, names: &DefinedNames<'_>, mode: MatcherMode) -> Self {
        let receiver = fields.value_of("receiver").and_then(|value| {
            let name = String::decode(&value).filter(|name| !name.is_empty())?;
            if !names.receivers.contains(name.as_str()) {
                value.error(format!("undefined receiver {name:?} used in route"));
            }
            Some(Located { value: name, position: value.position() })
        });
        let matchers = ConfiguredMatchers::decode(fields, ["match", "match_re", "matchers"], mode);

        Self {
            receiver,
            group_by: group_by(fields, mode),
            equal: matchers.equal,
            regex: matchers.regex,
            list: matchers.list,
            mute_time_intervals: interval_names(fields, "mute_time_intervals", names),
            active_time_intervals: interval_names(fields, "active_time_intervals", names),
            continues: fields.get_or_default("continue"),
            routes: fields.blocks("routes", |fields| Self::decode(fields, names, mode)),
            group_wait: fields.pointer("group_wait", None),
            group_interval: not_zero(fields, "group_interval"),
            repeat_interval: not_zero(fields, "repeat_interval"),
            labels: decode_labels(fields, mode),
            matchers: matchers.all,
            position: fields.position(),
        }
    }

    /// Returns true if the route has its own `group_interval` or `repeat_interval`.
    pub(super) fn sets_intervals(&self) -> bool {
        self.group_interval.is_some() || self.repeat_interval.is_some()
    }

    /// Iterates over this route and its descendants in pre-order.
    pub fn walk(&self) -> impl Iterator<Item = &Self> {
        let mut stack = vec![self];
        std::iter::from_fn(move || {
            let route = stack.pop()?;
            stack.extend(route.routes.iter().rev());
            Some(route)
        })
    }
}

fn interval_names(
    fields: &mut Fields<'_>,
    key: &'static str,
    names: &DefinedNames<'_>,
) -> Vec<Located<String>> {
    let used = fields.items(key).into_iter().filter_map(|item| {
        let name = String::decode(&item)?;
        if !names.time_intervals.contains(name.as_str()) {
            item.error(format!("undefined time interval {name:?} used in route"));
        }
        Some(Located { value: name, position: item.position() })
    });
    used.collect()
}

fn not_zero(fields: &mut Fields<'_>, key: &'static str) -> Option<Duration> {
    let interval = fields.pointer(key, None);
    if interval.is_some_and(|interval: Duration| interval.is_zero()) {
        fields.error_at_value(key, &format!("{key} cannot be zero"));
    }
    interval
}

fn decode_labels(fields: &mut Fields<'_>, mode: MatcherMode) -> BTreeMap<String, String> {
    let labels = fields.labels("labels").into_iter().filter_map(|(name, value)| {
        if !mode.is_label_name(name) {
            value.key_error(format!("invalid label name {name:?} in route labels"));
        }
        let text = String::decode(&value);
        text.map(|text| (name.to_owned(), text))
    });
    labels.collect()
}

pub(super) fn group_by(fields: &mut Fields<'_>, mode: MatcherMode) -> Option<GroupBy> {
    let value = fields.non_null("group_by")?;
    let mut labels: Vec<SmolStr> = Vec::new();
    let mut all = false;
    for item in value.items() {
        let name = String::decode(&item)?;
        if name == "..." {
            all = true;
            continue;
        }
        if !mode.is_label_name(&name) {
            item.error(format!("invalid label name {name:?} in group_by list"));
        } else if labels.iter().any(|label| *label == name) {
            item.error(format!("duplicated label {name:?} in group_by"));
        }
        label_name::check(&item, &name);
        labels.push(name.into());
    }
    if all && !labels.is_empty() {
        value.error("`...` groups by every label, so it must be the only item of group_by");
    }
    Some(if all { GroupBy::All } else { GroupBy::Labels(labels) })
}
