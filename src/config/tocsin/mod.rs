//! The `tocsin.yml` format: settings that Alertmanager would reject in an `alertmanager.yml`.

mod escalation;
mod expected_alert;
mod receiver_test;

use std::collections::HashMap;
use std::path::{Path, PathBuf};

pub use escalation::EscalationConfig;
pub use expected_alert::ExpectedAlertConfig;
pub use receiver_test::ReceiverTestConfig;

use self::escalation::Receivers;
use super::alertmanager::{AlertmanagerFile, ReceiverConfig};
use super::error::{ConfigError, read_file};
use super::flags;
use super::position::Position;
use super::variables;
use super::warning::Remarks;
use super::yaml::{Decode as _, Fields, Input, Value, read_with_remarks};
use crate::model::{LabelSet, MatcherMode};

/// These keys name receivers. Unlike `expected_alerts`, each may be in only one file.
const RECEIVER_KEYS: [&str; 3] = ["extra_receivers", "escalations", "receiver_tests"];

/// A `tocsin.yml`, or several that are joined.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TocsinFile {
    pub extra_receivers: Vec<ReceiverConfig>,
    /// The index of the root whose `global` and templates the extra receivers use.
    pub extends: usize,
    pub escalations: Vec<EscalationConfig>,
    pub expected_alerts: Vec<ExpectedAlertConfig>,
    pub receiver_tests: Vec<ReceiverTestConfig>,
    pub remarks: Remarks,
}

impl TocsinFile {
    /// Reads and joins files.
    pub fn load(
        paths: &[PathBuf],
        mode: MatcherMode,
        expand_env: bool,
        alertmanager: &AlertmanagerFile,
    ) -> Result<Self, ConfigError> {
        let texts = paths.iter().map(|path| read_file(path)).collect::<Result<Vec<_>, _>>()?;
        let lookup = variables::from_process(expand_env);
        let inputs = texts.iter().map(|text| Input::new(text, lookup));
        Self::join(paths.iter().map(PathBuf::as_path).zip(inputs), mode, &[alertmanager])
    }

    /// Parses `text`, the contents of `path`. `alertmanager` is the file that it extends.
    #[cfg(test)]
    pub fn parse<'a>(
        path: &Path,
        text: impl Into<Input<'a>>,
        mode: MatcherMode,
        alertmanager: Option<&AlertmanagerFile>,
    ) -> Result<Self, ConfigError> {
        Self::join([(path, text.into())], mode, alertmanager.as_slice())
    }

    /// Parses files as one. `roots` are the files that they extend.
    pub(super) fn join<'p, 't>(
        files: impl IntoIterator<Item = (&'p Path, Input<'t>)>,
        mode: MatcherMode,
        roots: &[&AlertmanagerFile],
    ) -> Result<Self, ConfigError> {
        // The extra receivers come first, because another file's rules and tests can name them.
        let mut files = Vec::from_iter(files);
        files.sort_by_cached_key(|(path, input)| !has_extra_receivers(path, input.text));

        let mut joined = Self::default();
        let mut seen_keys = HashMap::new();
        for (path, input) in files {
            let ((), remarks) = read_with_remarks(path, input, None, |root| {
                reject_repeated_keys(root, &mut seen_keys);
                // A receiver's paths must mean the same as in the `alertmanager.yml`.
                root.resolving_paths(false).fields(|fields| joined.decode(fields, mode, roots))?;
                let alertmanager = roots.get(joined.extends);
                if let Some((value, alertmanager)) = root.get("extra_receivers").zip(alertmanager)
                    && !root.has_errors()
                {
                    alertmanager.check_extra_receivers(&value, &joined.extra_receivers);
                }
                Some(())
            })?;
            joined.remarks.append(remarks);
        }
        Ok(joined)
    }

    /// Returns true if a rule escalates to this receiver.
    #[must_use]
    pub fn escalates_to(&self, receiver: &str) -> bool {
        self.escalations.iter().any(|rule| rule.to == receiver)
    }

    /// The entry of `receiver_tests` for this receiver.
    #[must_use]
    pub fn test_of(&self, receiver: &str) -> Option<&ReceiverTestConfig> {
        self.receiver_tests.iter().find(|test| test.receiver == receiver)
    }

    /// Adds the settings of one file.
    pub(super) fn decode(
        &mut self,
        fields: &mut Fields<'_>,
        mode: MatcherMode,
        roots: &[&AlertmanagerFile],
    ) {
        fields.ignore(&[flags::key::KEY]);
        let expected = expected_alert::decode_all(fields, mode, &self.expected_alerts);
        self.expected_alerts.extend(expected);

        if roots.is_empty() {
            for key in RECEIVER_KEYS {
                if !fields.items(key).is_empty() {
                    let message = format!(
                        "{key} need an alertmanager.yml with receivers; pass one together with \
                         this file. A forwarder can use only expected_alerts, so remove {key} there"
                    );
                    fields.error_at_keys(&[key], &message);
                }
            }
            return;
        }

        if !fields.items("extra_receivers").is_empty() {
            self.extends = escalating_root(fields, roots).unwrap_or(0);
        }
        self.extra_receivers.extend(decode_receivers(fields, roots, self.extends));
        let receivers = Receivers { roots, extra: &self.extra_receivers };
        self.escalations.extend(escalation::decode_all(fields, mode, &receivers));
        self.receiver_tests.extend(receiver_test::decode_all(fields, mode, &receivers));
    }
}

/// The index of the root from which the file's first rule escalates.
fn escalating_root(fields: &mut Fields<'_>, roots: &[&AlertmanagerFile]) -> Option<usize> {
    let from = fields.items("escalations").first()?.get("from")?.items().into_iter().next()?;
    let name = &from.scalar()?.text;
    roots.iter().position(|file| file.is_routed(name))
}

fn has_extra_receivers(path: &Path, text: &str) -> bool {
    let find = |root: &Value<'_>| root.get("extra_receivers").map(drop);
    read_with_remarks(path, text.into(), None, find).is_ok()
}

/// `seen` has the keys of the earlier files, and gets this file's.
fn reject_repeated_keys(root: &Value<'_>, seen: &mut HashMap<&'static str, Position>) {
    for key in RECEIVER_KEYS {
        if let Some(value) = root.get(key)
            && let Some(first) = seen.insert(key, value.position())
        {
            value.key_error_with_help(
                format!("already set in {}", first.file().display()),
                "move both lists into one file: only expected_alerts can be in several",
            );
        }
    }
}

/// Decodes `labels`, where the name `reserved` is an error with this `reason`. As in Prometheus, an
/// empty label is no label.
fn decode_labels(
    fields: &mut Fields<'_>,
    mode: MatcherMode,
    (reserved, reason): (&str, &str),
) -> LabelSet {
    let labels = fields.labels("labels").into_iter().filter_map(|(name, value)| {
        if !mode.is_label_name(name) {
            value.key_error(format!("invalid label name {name:?}"));
        } else if name == reserved {
            value.key_error_with_help(reason, "remove it");
        }
        Some((name, String::decode(&value).filter(|text| !text.is_empty())?))
    });
    labels.collect()
}

fn decode_receivers(
    fields: &mut Fields<'_>,
    roots: &[&AlertmanagerFile],
    extends: usize,
) -> Vec<ReceiverConfig> {
    let receivers = ReceiverConfig::decode_all(fields, "extra_receivers", &roots[extends].global);
    for (item, receiver) in fields.items("extra_receivers").iter().zip(&receivers) {
        if let Some(other) =
            roots.iter().flat_map(|file| &file.receivers).find(|other| other.name == receiver.name)
        {
            let message =
                format!("receiver {:?} is already defined at {}", other.name, other.position);
            item.error_with_help(
                message,
                "rename it, or remove it: rules can name either file's receivers",
            );
        }
    }
    receivers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::yaml::schema_check::assert_schema_has_the_keys;

    #[test]
    fn the_json_schema_has_every_key() {
        let path = Path::new("a.yml");
        let mode = MatcherMode::default();
        let base = "{route: {receiver: a}, receivers: [{name: a}]}";
        let base = AlertmanagerFile::parse(path, base, mode).unwrap();
        let schema = include_str!("../../../schemas/tocsin.schema.json");
        // The keys of `flags` are generated, and have their own test.
        let schema = schema.replace("#/definitions/flags", "#/definitions/text");
        assert_schema_has_the_keys(&schema, |text| {
            TocsinFile::parse(path, text, mode, Some(&base))
        });
    }

    /// The files are called `0.yml`, `1.yml` and so on.
    fn join(texts: &[&str]) -> Result<TocsinFile, String> {
        let mode = MatcherMode::default();
        let base = "{route: {receiver: a}, receivers: [{name: a}]}";
        let base = AlertmanagerFile::parse(Path::new("a.yml"), base, mode).unwrap();
        let paths = Vec::from_iter((0..texts.len()).map(|n| PathBuf::from(format!("{n}.yml"))));
        let lookup: variables::Lookup<'_> = &|_name| Some("hunter22".to_owned());
        let inputs = texts.iter().map(|text| Input::new(text, Some(lookup)));
        let files = paths.iter().map(PathBuf::as_path).zip(inputs);
        TocsinFile::join(files, mode, &[&base]).map_err(|error| error.to_string())
    }

    fn expecting(names: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
        let entry = |name| format!("\n- {{name: '{name}', matchers: [a=b], within: 5m}}");
        String::from("expected_alerts:") + &String::from_iter(names.into_iter().map(entry))
    }

    const EXTRA: &str = "extra_receivers: [{name: x, webhook_configs: [{url: 'http://x/'}]}]";
    const ESCALATIONS: &str = "escalations: [{from: [a], to: x, when: unacknowledged, after: 5m}]";
    const TESTS: &str = "receiver_tests: [{receiver: x, every: 1w}]";

    #[test]
    fn several_files_mean_the_same_as_one_in_any_order() {
        let (first, second) = (expecting(["${NAME}"]), expecting(["b", "c"]));
        let whole = [EXTRA, ESCALATIONS, TESTS, &expecting(["${NAME}", "b", "c"])].join("\n");
        let whole = join(&[&whole]).unwrap();
        assert_eq!(whole.expected_alerts.len(), 3);
        assert_eq!(whole.remarks.variables.redact("hunter22"), "${NAME}");

        for texts in [
            [EXTRA, ESCALATIONS, TESTS, &first, "expected_alerts:", &second],
            [&first, TESTS, ESCALATIONS, &second, EXTRA, "expected_alerts: []"],
        ] {
            assert_eq!(join(&texts).unwrap(), whole);
        }
    }

    #[test]
    fn a_repeated_key_or_name_is_an_error_that_names_both_files() {
        for text in [EXTRA, ESCALATIONS, TESTS, &expecting(["a"])] {
            let error = join(&[text, "expected_alerts:", text]).unwrap_err();
            assert!(error.starts_with("2.yml:") && error.contains(" 0.yml"), "{error}");
        }
    }

    #[test]
    fn the_limit_counts_the_entries_of_all_files() {
        assert!(join(&[&expecting(0..999), &expecting(999..1000)]).is_ok());
        let error = join(&[&expecting(0..999), &expecting(999..1001)]).unwrap_err();
        assert!(error.contains("more than 1000 entries"), "{error}");
    }

    #[test]
    fn a_blank_label_is_left_out() {
        let path = Path::new("a.yml");
        let mode = MatcherMode::default();
        let base = "{route: {receiver: a}, receivers: [{name: a}]}";
        let base = AlertmanagerFile::parse(path, base, mode).unwrap();
        let labels = "  labels:\n    team:\n    home: '~'\n";
        let text = format!(
            "receiver_tests:\n- receiver: a\n  every: 1w\n{labels}\
             expected_alerts:\n- name: a\n  matchers: [a=b]\n  within: 5m\n{labels}"
        );
        let file = TocsinFile::parse(path, &text, mode, Some(&base)).unwrap();
        let expected = LabelSet::from_iter([("home", "~")]);
        assert_eq!(file.receiver_tests[0].labels, expected);
        assert_eq!(file.expected_alerts[0].labels, expected);
    }
}
