//! The `tocsin.yml` format: settings that Alertmanager would reject in an `alertmanager.yml`.

mod escalation;
mod expected_alert;
mod receiver_test;

use std::path::Path;

pub use escalation::EscalationConfig;
pub use expected_alert::ExpectedAlertConfig;
pub use receiver_test::ReceiverTestConfig;

use self::escalation::Receivers;
use super::alertmanager::{AlertmanagerFile, ReceiverConfig};
use super::error::{ConfigError, read_file};
use super::variables;
use super::warning::Remarks;
use super::yaml::{Decode as _, Fields, Input, read_with_remarks};
use crate::model::{LabelSet, MatcherMode};

/// A `tocsin.yml`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TocsinFile {
    pub extra_receivers: Vec<ReceiverConfig>,
    pub escalations: Vec<EscalationConfig>,
    pub expected_alerts: Vec<ExpectedAlertConfig>,
    pub receiver_tests: Vec<ReceiverTestConfig>,
    pub remarks: Remarks,
}

impl TocsinFile {
    /// Reads and parses a file.
    pub fn load(
        path: &Path,
        mode: MatcherMode,
        expand_env: bool,
        alertmanager: &AlertmanagerFile,
    ) -> Result<Self, ConfigError> {
        let text = read_file(path)?;
        Self::parse(
            path,
            Input::new(&text, variables::from_process(expand_env)),
            mode,
            Some(alertmanager),
        )
    }

    /// Parses `text`, the contents of `path`. `alertmanager` is the file that it extends.
    pub fn parse<'a>(
        path: &Path,
        text: impl Into<Input<'a>>,
        mode: MatcherMode,
        alertmanager: Option<&AlertmanagerFile>,
    ) -> Result<Self, ConfigError> {
        let (file, remarks) = read_with_remarks(path, text.into(), None, |root| {
            // A receiver's paths must mean the same in both files.
            let file = root
                .resolving_paths(false)
                .fields(|fields| Self::decode(fields, mode, alertmanager))?;
            if let Some((value, alertmanager)) = root.get("extra_receivers").zip(alertmanager)
                && !root.has_errors()
            {
                alertmanager.check_extra_receivers(&value, &file.extra_receivers);
            }
            Some(file)
        })?;
        Ok(Self { remarks, ..file })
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

    pub(super) fn decode(
        fields: &mut Fields<'_>,
        mode: MatcherMode,
        alertmanager: Option<&AlertmanagerFile>,
    ) -> Self {
        let expected_alerts = expected_alert::decode_all(fields, mode);
        let Some(alertmanager) = alertmanager else {
            for key in ["extra_receivers", "escalations", "receiver_tests"] {
                if !fields.items(key).is_empty() {
                    let message = format!(
                        "{key} need an alertmanager.yml with receivers; pass one together with \
                         this file. A forwarder can use only expected_alerts, so remove {key} there"
                    );
                    fields.error_at_keys(&[key], &message);
                }
            }
            return Self { expected_alerts, ..Self::default() };
        };
        let extra_receivers = decode_receivers(fields, alertmanager);
        let receivers = Receivers { alertmanager, extra: &extra_receivers };
        let escalations = escalation::decode_all(fields, mode, &receivers);
        let receiver_tests =
            receiver_test::decode_all(fields, mode, alertmanager, &extra_receivers);
        Self { extra_receivers, escalations, expected_alerts, receiver_tests, ..Self::default() }
    }
}

/// Decodes `labels`, where the name `reserved` is an error with this `reason`. As in Prometheus, an
/// empty label is no label.
fn decode_labels(
    fields: &mut Fields<'_>,
    mode: MatcherMode,
    (reserved, reason): (&str, &str),
) -> LabelSet {
    let labels = fields.entries("labels").into_iter().filter_map(|(name, value)| {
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
    alertmanager: &AlertmanagerFile,
) -> Vec<ReceiverConfig> {
    let receivers = ReceiverConfig::decode_all(fields, "extra_receivers", &alertmanager.global);
    for (item, receiver) in fields.items("extra_receivers").iter().zip(&receivers) {
        if let Some(other) = alertmanager.receivers.iter().find(|other| other.name == receiver.name)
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
        assert_schema_has_the_keys(schema, |text| TocsinFile::parse(path, text, mode, Some(&base)));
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
