//! `inhibit_rules`.

use std::collections::BTreeMap;

use serde::Serialize;

use super::matchers::ConfiguredMatchers;
use crate::config::label_name;
use crate::config::position::Position;
use crate::config::yaml::{Decode, Fields, Value};
use crate::model::{MatcherMode, Matchers};

/// Mutes alerts that match the target while an alert fires that matches the source and has the same
/// values for the `equal` labels.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct InhibitRuleConfig {
    /// `name`, for display only. May be empty.
    pub name: String,
    source_match: BTreeMap<String, String>,
    source_match_re: BTreeMap<String, String>,
    #[serde(rename = "source_matchers")]
    source_list: Vec<String>,
    target_match: BTreeMap<String, String>,
    target_match_re: BTreeMap<String, String>,
    #[serde(rename = "target_matchers")]
    target_list: Vec<String>,
    /// `equal`.
    pub equal: Vec<String>,
    /// What a source must match: all of `source_match`, `source_match_re` and `source_matchers`.
    #[serde(skip)]
    pub source_matchers: Matchers,
    /// What a target must match: all of `target_match`, `target_match_re` and `target_matchers`.
    #[serde(skip)]
    pub target_matchers: Matchers,
    #[serde(skip)]
    pub position: Position,
}

impl InhibitRuleConfig {
    /// Decodes an element of `inhibit_rules`. Null is a rule without matchers, which inhibits
    /// nothing.
    pub(super) fn decode(item: &Value<'_>, mode: MatcherMode) -> Option<Self> {
        item.fields(|fields| Self::decode_fields(fields, mode))
    }

    fn decode_fields(fields: &mut Fields<'_>, mode: MatcherMode) -> Self {
        let source = ConfiguredMatchers::decode(
            fields,
            ["source_match", "source_match_re", "source_matchers"],
            mode,
        );
        let target = ConfiguredMatchers::decode(
            fields,
            ["target_match", "target_match_re", "target_matchers"],
            mode,
        );

        for item in fields.items("equal") {
            let name = String::decode(&item).unwrap_or_default();
            if !mode.is_label_name(&name) {
                item.error(format!("invalid label name {name:?} in equal list"));
            }
            label_name::check(&item, &name);
        }

        Self {
            name: fields.get_or_default("name"),
            source_match: source.equal,
            source_match_re: source.regex,
            source_list: source.list,
            target_match: target.equal,
            target_match_re: target.regex,
            target_list: target.list,
            equal: fields.get_or_default("equal"),
            source_matchers: source.all,
            target_matchers: target.all,
            position: fields.position(),
        }
    }
}
