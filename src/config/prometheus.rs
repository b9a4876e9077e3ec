//! The parts of `prometheus.yml` that concern sending alerts.
//!
//! Any file that Prometheus runs with loads unchanged. tocsin validates the top-level keys, the
//! `alerting` section and three keys of `global`. It ignores the rest, which changes with every
//! Prometheus release.

use std::path::Path;
use std::time::Duration;

use super::alerting::AlertingConfig;
use super::error::ConfigError;
use super::expand::expand;
use super::label_name::label_entries;
use super::suggest::nearest;
use super::warning::{Remarks, WarningCode};
use super::yaml::{Decode, Fields, Input, Value, read_with_remarks};
use crate::model::{LabelSet, NameValidation};

/// The part of a `prometheus.yml` that a notifier needs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PrometheusConfig {
    /// `global.external_labels`, with environment variables expanded. Labels that expand to an
    /// empty value are kept here but never attached to an alert.
    pub external_labels: LabelSet,
    /// `global.metric_name_validation_scheme`: which label names are valid in relabeling.
    pub name_validation: NameValidation,
    /// `global.resolve_timeout`, which only a forwarder's own file can have.
    pub resolve_timeout: Option<Duration>,
    /// `alerting`.
    pub alerting: AlertingConfig,
    pub remarks: Remarks,
}

/// Top-level sections that a notifier ignores.
const OTHER_SECTIONS: [&str; 9] = [
    "runtime",
    "rule_files",
    "scrape_config_files",
    "scrape_configs",
    "storage",
    "tracing",
    "remote_write",
    "remote_read",
    "otlp",
];

impl PrometheusConfig {
    /// Parses `text`, the contents of `path`. Relative paths are resolved against its directory.
    pub fn parse<'a>(
        path: &Path,
        text: impl Into<Input<'a>>,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, ConfigError> {
        let decode = |root: &Value<'_>| root.fields(|fields| Self::decode(fields, environment));
        // `external_labels` has Prometheus's own expansion, and the rest is not tocsin's to check.
        let input = Input { section: Some("alerting"), ..text.into() };
        let (config, remarks) = read_with_remarks(path, input, None, decode)?;
        Ok(Self { remarks, ..config })
    }

    pub(super) fn decode(
        fields: &mut Fields<'_>,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Self {
        let mut config = Self::default();
        if let Some(global) = fields.value_of("global") {
            config.decode_global(&global, environment);
        }
        let names = config.name_validation;
        config.alerting = fields
            .block("alerting", |fields| AlertingConfig::decode(fields, names))
            .unwrap_or_default();
        fields.ignore(&OTHER_SECTIONS);
        config
    }

    fn decode_global(&mut self, global: &Value<'_>, environment: &dyn Fn(&str) -> Option<String>) {
        let known = ["external_labels", "metric_name_validation_scheme"];
        for (key, value) in global.entries() {
            match (key, nearest(key, known)) {
                ("metric_name_validation_scheme", _) => {
                    self.name_validation = NameValidation::decode(&value).unwrap_or_default();
                }
                ("resolve_timeout", _) => self.resolve_timeout = value.try_decode(Duration::decode),
                ("external_labels", _) | (_, None) => {}
                (_, Some(near)) => {
                    let message = format!("field {key} not found");
                    value.key_error_with_help(message, format!("did you mean {near}?"));
                }
            }
        }
        let labels = global.entries().into_iter().find(|(key, _)| *key == "external_labels");
        if let Some((_, labels)) = labels {
            self.external_labels = external_labels(&labels, self.name_validation, environment);
        }
    }
}

/// Decodes external labels and expands environment variables in their values.
fn external_labels(
    value: &Value<'_>,
    names: NameValidation,
    environment: &dyn Fn(&str) -> Option<String>,
) -> LabelSet {
    let labels = label_entries(value).into_iter().filter_map(|(name, value)| {
        if !names.is_label_name(name) {
            value.key_error(format!("{name:?} is not a valid label name"));
        }
        let text = String::decode(&value)?;
        let mut is_unsupported = text.replace("$$", "").contains("$(");
        let text = expand(&text, |variable| {
            is_unsupported |= variable.contains(':');
            expand_variable(variable, environment)
        });
        if is_unsupported {
            let message = "Prometheus expands neither $(NAME) nor a default here; write ${NAME}";
            value.warn(WarningCode::UnexpandedVariable, message);
        }
        Some((name, text))
    });
    labels.collect()
}

fn expand_variable(name: &str, environment: &dyn Fn(&str) -> Option<String>) -> String {
    if name == "$" {
        return "$".to_owned();
    }
    let value = environment(name).unwrap_or_default();
    if value.is_empty() {
        tracing::warn!(name, "Empty environment variable");
    }
    value
}

impl Decode for NameValidation {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let text = String::decode(value)?;
        let name = if text.is_empty() { "utf8" } else { &text };
        let schemes = [("utf8", Self::Utf8), ("legacy", Self::Legacy)];
        value.choose(name, &schemes, format!("unrecognized ValidationScheme: {text:?}"))
    }
}
