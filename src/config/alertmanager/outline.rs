//! The routes, integrations and mutes in another Alertmanager's `config.original`.
//!
//! That text is untrusted, has its secrets redacted, and may come from a newer version. So only the
//! keys that decide who is notified, and when, are read. All others are ignored, including every
//! file name and URL.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use super::inhibit::InhibitRuleConfig;
use super::matchers::{compile_regex, decode_matchers};
use super::route::group_by;
use super::time_interval;
use crate::config::ConfigError;
use crate::config::yaml::{Decode, Fields, Value, read_with_remarks};
use crate::model::{
    GroupBy, MatchType, Matcher, MatcherMode, Matchers, NamedTimeInterval, RegexBudget,
    TimeInterval,
};

/// Who an Alertmanager notifies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outline {
    pub route: RouteOutline,
    /// The kind of each integration, by receiver.
    pub integrations: BTreeMap<String, Vec<String>>,
    /// The receiver, kind and index of each integration with `send_resolved: true`.
    pub sends_resolved: BTreeSet<(String, String, u32)>,
    /// Those that could be read. Leaving one out can only cause a page.
    pub inhibit_rules: Vec<InhibitRuleConfig>,
    /// Likewise.
    pub time_intervals: Vec<NamedTimeInterval>,
}

/// Fields that are `None` are inherited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouteOutline {
    pub receiver: Option<String>,
    pub matchers: Matchers,
    pub continues: bool,
    /// Unreliable: Alertmanager does not print `group_by: []`.
    pub group_by: Option<GroupBy>,
    pub group_wait: Option<Duration>,
    pub group_interval: Option<Duration>,
    pub repeat_interval: Option<Duration>,
    pub mute_time_intervals: Vec<String>,
    pub active_time_intervals: Vec<String>,
    pub routes: Vec<Self>,
}

impl Outline {
    /// # Errors
    ///
    /// The text is not YAML, has no route, or has an invalid value at a key that is needed.
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        let budget = Some(RegexBudget::for_file());
        let read = read_with_remarks(Path::new("config.original"), text.into(), budget, |root| {
            let Some(route) = root.get("route") else {
                root.error("no route provided in config");
                return None;
            };
            let receivers = root.get("receivers").map(|list| list.items()).unwrap_or_default();
            let mut sends_resolved = BTreeSet::new();
            let receivers =
                receivers.iter().filter_map(|it| decode_receiver(it, &mut sends_resolved));
            let integrations = receivers.collect();
            // The routes come first, because an invalid regex in a mute uses up the budget.
            let route = route.fields(decode_route)?;
            let inhibit_rules = readable_items(root, "inhibit_rules", |item| {
                InhibitRuleConfig::decode(item, MatcherMode::default())
            });
            let mut time_intervals = readable_items(root, "mute_time_intervals", decode_interval);
            time_intervals.extend(readable_items(root, "time_intervals", decode_interval));
            Some(Self { route, integrations, sends_resolved, inhibit_rules, time_intervals })
        });
        read.map(|(outline, _)| outline)
    }
}

/// The items of the list at `key` that decode without an error. An unknown key is one, because it
/// may narrow a mute.
fn readable_items<T>(
    root: &Value<'_>,
    key: &str,
    decode: impl Fn(&Value<'_>) -> Option<T>,
) -> Vec<T> {
    let items = root.try_decode(|root| Some(root.get(key)?.items())).unwrap_or_default();
    items.iter().filter_map(|item| item.try_decode(&decode)).collect()
}

fn decode_interval(named: &Value<'_>) -> Option<NamedTimeInterval> {
    let name = String::decode(&named.get("name")?)?;
    let items = named.get("time_intervals")?.items();
    let intervals: Vec<_> = items.iter().map(time_interval::decode).collect::<Option<_>>()?;
    if intervals.iter().any(is_ambiguous) {
        return None;
    }
    Some(NamedTimeInterval { name: name.into(), intervals })
}

/// An interval with `weekdays: []` never matches, but is printed as one that always does. `Local`
/// is the Alertmanager's time zone, which may not be tocsin's.
fn is_ambiguous(interval: &TimeInterval) -> bool {
    let unrestricted = TimeInterval { location: interval.location.clone(), ..Default::default() };
    *interval == unrestricted || interval.location.as_deref() == Some("Local")
}

fn decode_route(fields: &mut Fields<'_>) -> RouteOutline {
    let route = RouteOutline {
        receiver: fields.text("receiver"),
        matchers: decode_all_matchers(fields),
        continues: fields.get_or_default("continue"),
        group_by: group_by(fields, MatcherMode::default()),
        group_wait: fields.pointer("group_wait", None),
        group_interval: fields.pointer("group_interval", None),
        repeat_interval: fields.pointer("repeat_interval", None),
        mute_time_intervals: fields.get_or_default("mute_time_intervals"),
        active_time_intervals: fields.get_or_default("active_time_intervals"),
        routes: fields.blocks("routes", decode_route),
    };
    fields.rest();
    route
}

fn decode_all_matchers(fields: &mut Fields<'_>) -> Matchers {
    let mut all = decode_matchers(fields, "matchers", MatcherMode::default()).as_slice().to_vec();
    for (name, value) in fields.entries("match") {
        all.extend(
            String::decode(&value)
                .and_then(|text| Matcher::new(MatchType::Equal, name, &text).ok()),
        );
    }
    for (name, value) in fields.entries("match_re") {
        all.extend(String::decode(&value).and_then(|text| compile_regex(name, &text, &value)));
    }
    all.sort();
    Matchers::from(all)
}

/// The notification log names every kind after its key, so a newer kind needs no decoder.
fn decode_receiver(
    receiver: &Value<'_>,
    sends_resolved: &mut BTreeSet<(String, String, u32)>,
) -> Option<(String, Vec<String>)> {
    let name = String::decode(&receiver.get("name")?)?;
    let mut kinds = Vec::new();
    for (key, list) in receiver.entries() {
        if let Some(kind) = key.strip_suffix("_configs") {
            for (index, item) in (0..).zip(list.items()) {
                kinds.push(kind.to_owned());
                if item.get("send_resolved").and_then(|it| bool::decode(&it)) == Some(true) {
                    sends_resolved.insert((name.clone(), kind.to_owned(), index));
                }
            }
        }
    }
    Some((name, kinds))
}
