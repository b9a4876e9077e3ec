//! Decodes and compiles relabeling rules.

use std::fmt;

use serde::ser::SerializeStruct as _;
use serde::{Serialize, Serializer};
use smol_str::SmolStr;

use super::expand::expand;
use super::warning::WarningCode;
use super::yaml::{Decode, Fields, Value};
use super::{Position, label_name, tenant};
use crate::model::{
    NameValidation, Regex, RelabelAction, RelabelConfig, RelabelError, RelabelRule,
};

/// A list of relabeling rules, both as configured and compiled.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct RelabelConfigs {
    rules: Vec<RelabelRule>,
    written: Vec<RelabelConfig>,
    positions: Vec<Position>,
    names: NameValidation,
    /// The tenant that the entry sends.
    tenant: Option<String>,
    /// How many of the first rules are those of `tenant::rules`. They are neither printed nor hashed.
    implicit: usize,
}

impl RelabelConfigs {
    /// The rules, for [`crate::model::relabel`].
    #[must_use]
    pub fn rules(&self) -> &[RelabelRule] {
        &self.rules
    }

    /// The rules as configured, with the label name validation scheme.
    #[must_use]
    pub fn configured(&self) -> (&[RelabelConfig], NameValidation) {
        (&self.written, self.names)
    }

    /// The position of each rule.
    #[must_use]
    pub fn positions(&self) -> &[Position] {
        &self.positions
    }

    /// Names the rule at this index of an entry's `alert_relabel_configs`, as the file has it.
    #[must_use]
    pub fn alert_rule_name(&self, rule: usize) -> String {
        match rule.checked_sub(self.implicit) {
            Some(index) => format!("alert_relabel_configs[{index}]"),
            None => tenant::TENANT_RULE.to_owned(),
        }
    }

    /// Those of an entry that sends this tenant, and has no rules of its own.
    #[cfg(test)]
    pub(crate) fn for_tenant(tenant: &str) -> Self {
        let mut configs = Self { tenant: Some(tenant.to_owned()), ..Self::default() };
        let position = Position::new(std::path::Path::new("prometheus.yml").into(), 1, 1);
        configs.select_tenant(None, &position).unwrap();
        configs
    }

    pub(super) fn has_implicit(&self) -> bool {
        self.implicit > 0
    }

    pub(crate) fn tenant(&self) -> Option<&str> {
        self.tenant.as_deref()
    }

    pub(super) fn set_tenant(&mut self, tenant: Option<String>) {
        self.tenant = tenant;
    }

    /// Adds the rules for the tenant of the entry at `position`. They come first, because a written
    /// rule could remove the tenant's label.
    pub(super) fn select_tenant(
        &mut self,
        sole: Option<&str>,
        position: &Position,
    ) -> Result<(), RelabelError> {
        for config in tenant::rules(self.tenant(), sole)? {
            self.rules.insert(self.implicit, config.compile(self.names)?);
            self.written.insert(self.implicit, config);
            self.positions.insert(self.implicit, position.clone());
            self.implicit += 1;
        }
        Ok(())
    }

    /// Decodes the list at `key`. `null_rule` is the error message for a null element.
    pub(super) fn decode_at(
        fields: &mut Fields<'_>,
        key: &'static str,
        null_rule: &str,
        names: NameValidation,
    ) -> Self {
        let mut configs = Self { names, ..Self::default() };
        for item in fields.non_null_items(key, null_rule) {
            if let Some((config, rule)) = item.fields(|fields| decode(fields, names)).flatten() {
                configs.written.push(config);
                configs.rules.push(rule);
                configs.positions.push(item.position());
            }
        }
        configs
    }
}

fn decode(fields: &mut Fields<'_>, names: NameValidation) -> Option<(RelabelConfig, RelabelRule)> {
    let defaults = RelabelConfig::default();
    let source_labels = fields.non_null("source_labels");
    let action = fields.value_of("action");
    let config = RelabelConfig {
        source_labels: source_labels.map(|value| decode_label_names(&value)),
        separator: fields.get_or("separator", defaults.separator),
        regex: fields.get("regex"),
        modulus: fields.get_or_default("modulus"),
        target_label: fields.get_or_default("target_label"),
        replacement: fields.get_or("replacement", defaults.replacement),
        action: match &action {
            Some(action) if action.is_null() => None,
            Some(action) => Some(RelabelAction::decode(action)?),
            None => defaults.action,
        },
    };

    match config.compile(names) {
        Ok(rule) => {
            check_rule(fields, &config);
            Some((config, rule))
        }
        Err(error) => {
            let key = match error {
                RelabelError::NoAction => "action",
                RelabelError::BadTarget { .. } => "target_label",
                RelabelError::BadReplacement { .. } | RelabelError::UnusedReplacement(_) => {
                    "replacement"
                }
                _ => "",
            };
            fields.error_at_value(key, &error.to_string());
            None
        }
    }
}

/// Warns about a valid rule that cannot do what its author meant.
fn check_rule(fields: &mut Fields<'_>, config: &RelabelConfig) {
    if let Some(action @ (RelabelAction::Drop | RelabelAction::LabelDrop)) = config.action
        && config.regex.is_none()
    {
        let message = format!("without regex, {action} matches everything and drops it; add regex");
        fields.value().warn(WarningCode::DropsEverything, message);
    }

    let Some(replacement) = fields.value_of("replacement") else { return };
    let regex = config.regex.as_ref().map_or("", Regex::source);
    expand(&config.replacement, |name| {
        let is_name = name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_');
        if is_name && !regex.contains(&format!("<{name}>")) {
            let flag = if replacement.expands_env() { "" } else { " and pass --config.expand-env" };
            let message = format!(
                "regex has no group {name}, so it is replaced with nothing; for an environment \
                 variable, write ${{{name}}}{flag}"
            );
            replacement.warn(WarningCode::UnexpandedVariable, message);
        }
        String::new()
    });

    if config.replacement.contains("$(") {
        let message = "$(NAME) is sent as it is; write ${NAME}, which --config.expand-env expands";
        replacement.warn(WarningCode::UnexpandedVariable, message);
    }
}

fn decode_label_names(value: &Value<'_>) -> Vec<SmolStr> {
    let names = value.items().into_iter().filter_map(|item| {
        let name = String::decode(&item)?;
        if name.is_empty() {
            item.error("\"\" is not a valid label name");
        }
        label_name::check(&item, &name);
        Some(SmolStr::new(name))
    });
    names.collect()
}

impl Decode for RelabelAction {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let action = String::decode(value)?.parse();
        action.map_err(|error: RelabelError| value.error(error.to_string())).ok()
    }
}

impl Decode for Regex {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let regex = Self::relabel(&String::decode(value)?);
        regex.map_err(|error| value.error(error.to_string())).ok()
    }

    /// As in Prometheus, null is the regex that matches only the empty string.
    fn null() -> Option<Self> {
        Self::relabel("").ok()
    }
}

impl fmt::Debug for RelabelConfigs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.written[self.implicit..]).finish()
    }
}

impl Serialize for RelabelConfigs {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let written = self.written[self.implicit..].iter();
        serializer.collect_seq(written.map(|config| HashedRule { config, names: self.names }))
    }
}

/// The form of a rule that goes into the config hash.
struct HashedRule<'a> {
    config: &'a RelabelConfig,
    names: NameValidation,
}

impl Serialize for HashedRule<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let config = self.config;
        let mut fields = serializer.serialize_struct("RelabelConfig", 8)?;
        fields.serialize_field("source_labels", &config.source_labels)?;
        fields.serialize_field("separator", &config.separator)?;
        fields.serialize_field("regex", &config.regex.as_ref().map(Regex::source))?;
        fields.serialize_field("modulus", &config.modulus)?;
        fields.serialize_field("target_label", &config.target_label)?;
        fields.serialize_field("replacement", &config.replacement)?;
        fields.serialize_field("action", &config.action.map(|action| action.to_string()))?;
        fields.serialize_field("legacy_names", &(self.names == NameValidation::Legacy))?;
        fields.end()
    }
}
