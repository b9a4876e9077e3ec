//! The top level of an `alertmanager.yml`.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::event_recorder::EventRecorderConfig;
use super::global::GlobalConfig;
use super::inhibit::InhibitRuleConfig;
use super::receiver::ReceiverConfig;
use super::route::{DefinedNames, RouteConfig};
use super::{receiver_checks, route_checks, time_interval};
use crate::config::error::{ConfigError, read_file};
use crate::config::glob::is_valid;
use crate::config::http::TlsConfig;
use crate::config::variables;
use crate::config::warning::{Remarks, Warning, WarningCode};
use crate::config::yaml::{Decode, Fields, Input, Value, read_with_remarks, to_yaml_without};
use crate::model::{MatcherMode, NamedTimeInterval};

/// An `alertmanager.yml`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AlertmanagerFile {
    /// `global` with its defaults.
    pub global: GlobalConfig,
    #[serde(skip)]
    pub sets_resolve_timeout: bool,
    /// `route`: the root of the routing tree.
    pub route: RouteConfig,
    /// `inhibit_rules`.
    pub inhibit_rules: Vec<InhibitRuleConfig>,
    /// `receivers`.
    pub receivers: Vec<ReceiverConfig>,
    /// `templates`: glob patterns, resolved against the directory of this file.
    #[serde(serialize_with = "crate::config::yaml::always")]
    pub templates: Vec<PathBuf>,
    /// `mute_time_intervals`, the deprecated name of `time_intervals`.
    #[serde(serialize_with = "time_interval::serialize")]
    pub mute_time_intervals: Vec<NamedTimeInterval>,
    /// `time_intervals`.
    #[serde(serialize_with = "time_interval::serialize")]
    pub time_intervals: Vec<NamedTimeInterval>,
    /// `event_recorder`.
    pub event_recorder: Option<EventRecorderConfig>,
    #[serde(skip)]
    pub remarks: Remarks,
    /// The lint findings about time intervals, which do not keep their positions.
    #[serde(skip)]
    pub(super) interval_gaps: Vec<Warning>,
    #[serde(skip)]
    expanded: ExpandedParts,
}

/// The parts of a file that may hold the value of an environment variable.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct ExpandedParts {
    /// Top-level keys.
    sections: Vec<String>,
    /// The indexes of the receivers whose integrations may.
    receivers: Vec<usize>,
}

impl ExpandedParts {
    fn of(root: &Value<'_>) -> Self {
        let is_expanded =
            |parent: &Value<'_>, key| parent.get(key).is_some_and(|value| value.is_expanded());
        let receivers = root.get("receivers").map(|list| list.items()).unwrap_or_default();
        let has_expanded_name =
            receivers.iter().any(|item| is_expanded(item, "name") || is_expanded(item, "labels"));
        let sections = root.entries().into_iter().filter(|(key, value)| {
            value.is_expanded() && (*key != "receivers" || has_expanded_name)
        });
        // Integrations inherit from `global`.
        let inherits = is_expanded(root, "global");
        Self {
            sections: sections.map(|(key, _)| key.to_owned()).collect(),
            receivers: (0..receivers.len())
                .filter(|index| inherits || receivers[*index].is_expanded())
                .collect(),
        }
    }
}

impl AlertmanagerFile {
    /// Reads and parses a file.
    pub fn load(path: &Path, mode: MatcherMode, expand_env: bool) -> Result<Self, ConfigError> {
        let text = read_file(path)?;
        Self::parse(path, Input::new(&text, variables::from_process(expand_env)), mode)
    }

    /// Parses `text`, the contents of `path`. `mode` selects the matcher grammar and the valid
    /// label names.
    pub fn parse<'a>(
        path: &Path,
        text: impl Into<Input<'a>>,
        mode: MatcherMode,
    ) -> Result<Self, ConfigError> {
        let (file, remarks) = read_with_remarks(path, text.into(), None, |root| {
            // Alertmanager resolves only a few relative paths against the file's directory.
            let mut file =
                root.resolving_paths(false).fields(|fields| Self::decode(fields, mode))??;
            if !root.has_errors() {
                route_checks::check(&root.get("route")?, &file.route);
                receiver_checks::check(&root.get("receivers")?, &file.receivers, &file.global);
                file.expanded = ExpandedParts::of(root);
                let lists = ["mute_time_intervals", "time_intervals"].map(|key| root.get(key));
                for named in lists.iter().flatten().flat_map(Value::items) {
                    file.interval_gaps.extend(time_interval::gaps(&named));
                }
            }
            Some(file)
        })?;
        Ok(Self { remarks, ..file })
    }

    /// Prints the configuration like Alertmanager's `/api/v2/status` does, with defaults filled in
    /// and secrets redacted. Extensions are listed in trailing comments, so that amtool can still
    /// parse the result. Parts with environment variables are omitted whole, because printing
    /// reformats and copies values.
    #[must_use]
    pub fn to_yaml(&self) -> String {
        let ExpandedParts { sections, receivers } = &self.expanded;
        let mut shown = self.clone();
        for index in receivers {
            if let Some(receiver) = shown.receivers.get_mut(*index) {
                receiver.integrations.clear();
            }
        }
        let mut text = to_yaml_without(&shown, sections);
        if self.expanded != ExpandedParts::default() {
            text.push_str(
                "# Sections and integrations that use environment variables are omitted.\n",
            );
        }
        for receiver in &shown.receivers {
            let lines = receiver
                .extensions()
                .map(|line| format!("# receiver {:?}: {line}\n", receiver.name));
            text.extend(lines);
        }
        text
    }

    /// Returns true if a route uses this receiver. Unused receivers are validated but need not be
    /// built.
    #[must_use]
    pub fn is_routed(&self, receiver: &str) -> bool {
        self.route
            .walk()
            .any(|route| route.receiver.as_ref().is_some_and(|used| used.value == receiver))
    }

    /// Warns about the receivers of a `tocsin.yml` as about this file's own.
    pub(in crate::config) fn check_extra_receivers(
        &self,
        value: &Value<'_>,
        receivers: &[ReceiverConfig],
    ) {
        receiver_checks::check(value, receivers, &self.global);
    }

    pub(in crate::config) fn decode(fields: &mut Fields<'_>, mode: MatcherMode) -> Option<Self> {
        let global = fields.non_null("global");
        let sets_resolve_timeout =
            global.as_ref().is_some_and(|it| it.get("resolve_timeout").is_some());
        // A missing block has the same defaults as an empty one.
        let global = match global {
            Some(value) => value.fields(GlobalConfig::decode_checked),
            None => fields.empty_block(GlobalConfig::decode_checked),
        };
        let global = global??;
        let receivers = ReceiverConfig::decode_all(fields, "receivers", &global);
        let mute_time_intervals = time_interval::decode_all(
            fields,
            "mute_time_intervals",
            "missing name in mute time interval",
        );
        let time_intervals =
            time_interval::decode_all(fields, "time_intervals", "missing name in time interval");
        check_unique(fields, &mute_time_intervals, &time_intervals);

        let intervals = mute_time_intervals.iter().chain(&time_intervals);
        let names = DefinedNames {
            receivers: receivers.iter().map(|receiver| receiver.name.as_str()).collect(),
            time_intervals: intervals.map(|interval| &*interval.name).collect(),
        };
        fields.reject(&["routes"], "field routes not found", "it belongs under `route`");
        let route = fields.non_null("route");
        if route.is_none() {
            fields.value().error_with_help(
                "no route provided in config",
                "write at least `route: {receiver: NAME}` and a receiver of that name",
            );
        }
        let route = route.and_then(|value| RouteConfig::decode_root(&value, &names, mode));
        let inhibit_rules = fields.items("inhibit_rules");
        let inhibit_rules =
            inhibit_rules.iter().filter_map(|item| InhibitRuleConfig::decode(item, mode)).collect();
        let templates = decode_templates(fields);
        check_tracing(fields);
        let event_recorder = fields.block("event_recorder", EventRecorderConfig::decode_supported);
        Some(Self {
            global,
            sets_resolve_timeout,
            route: route?,
            inhibit_rules,
            receivers,
            templates,
            mute_time_intervals,
            time_intervals,
            event_recorder,
            remarks: Remarks::default(),
            interval_gaps: Vec::new(),
            expanded: ExpandedParts::default(),
        })
    }
}

/// Decodes `templates`. A pattern that matches no file is not an error.
fn decode_templates(fields: &mut Fields<'_>) -> Vec<PathBuf> {
    let patterns = fields.items("templates").into_iter().filter_map(|item| {
        // As in Alertmanager, an empty pattern is not an error.
        let pattern = String::decode(&item)?;
        if !is_valid(Path::new(&pattern)) {
            item.error_with_help(
                format!("syntax error in pattern {pattern:?}"),
                "close `[` with `]`, or write `\\\\[` for the character itself",
            );
        }
        PathBuf::decode(&item.resolving_paths(true))
    });
    patterns.collect()
}

/// Interval names must be unique across both lists.
fn check_unique(
    fields: &mut Fields<'_>,
    mutes: &[NamedTimeInterval],
    intervals: &[NamedTimeInterval],
) {
    let mut seen: HashSet<&str> = HashSet::new();
    for (key, list, what) in [
        ("mute_time_intervals", mutes, "mute time interval"),
        ("time_intervals", intervals, "time interval"),
    ] {
        for (item, interval) in fields.items(key).iter().zip(list) {
            if !seen.insert(&interval.name) {
                item.error(format!("{what} {:?} is not unique", interval.name));
            }
        }
    }
}

/// Validates `tracing` like Alertmanager does, so that existing files load. tocsin sends no traces.
fn check_tracing(fields: &mut Fields<'_>) {
    let Some(value) = fields.non_null("tracing") else { return };
    let checked = value.fields(|fields| {
        match fields.text("client_type").as_deref() {
            None | Some("http" | "grpc") => {}
            Some(other) => fields.error_at_value(
                "client_type",
                &format!("expected tracing client type to be http or grpc, but got {other}"),
            ),
        }
        if fields.text("endpoint").is_none() {
            fields.value().error("tracing endpoint must be set");
        }

        let _sampling: Option<f64> = fields.get("sampling_fraction");
        let _insecure: Option<bool> = fields.get("insecure");
        let _tls = TlsConfig::decode_at(fields, "tls_config");
        fields.ignore(&["headers"]);
        if fields.text("compression").is_some_and(|compression| compression != "gzip") {
            fields.error_at_value("compression", "invalid compression type, valid options: gzip");
        }
        let _timeout: Option<std::time::Duration> = fields.get("timeout");
    });

    if checked.is_some() {
        value.warn(
            WarningCode::NoEffect,
            "ignored, because tocsin does not send traces; remove the section",
        );
    }
}
