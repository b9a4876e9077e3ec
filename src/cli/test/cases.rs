//! The file format of `tocsin test`: alerts, silences, failures and the expected notifications.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cli::time::parse_fixed_time;
use crate::config::yaml::{Fields, read_with_remarks};
use crate::config::{ConfigError, Position, WarningCode};
use crate::model::{LabelSet, MatcherMode, Silence, SilenceMatcher, Timestamp};

/// The default `start_timestamp`.
const DEFAULT_START: Timestamp = Timestamp::from_unix(1_704_067_200, 0);

#[derive(Debug)]
pub(super) struct TestFile {
    /// `config_file`: the configuration under test.
    pub(super) config: Option<PathBuf>,
    /// `tocsin_file`: its escalation rules and expected alerts.
    pub(super) tocsin: Option<PathBuf>,
    pub(super) tests: Vec<Case>,
}

/// A test case. All durations are relative to its start.
#[derive(Debug)]
pub(super) struct Case {
    pub(super) name: String,
    pub(super) position: Position,
    pub(super) start: Timestamp,
    pub(super) alerts: Vec<TestAlert>,
    pub(super) silences: Vec<TestSilence>,
    pub(super) acknowledgements: Vec<TestSilence>,
    pub(super) failures: Vec<Outage>,
    /// The names of the `expected_alerts` that apply, so that other cases need not push them.
    pub(super) expected_alerts: Vec<String>,
    /// Every expected notification; `None` if the case does not check notifications.
    pub(super) notifications: Option<Vec<Expected>>,
}

#[derive(Debug)]
pub(super) struct TestAlert {
    pub(super) position: Position,
    pub(super) labels: LabelSet,
    pub(super) from: Duration,
    /// How long it has already been firing when it arrives.
    pub(super) fired_for: Duration,
    /// `None` if it fires until the test ends.
    pub(super) until: Option<Duration>,
    /// The expected receivers, in any order.
    pub(super) receivers: Option<Vec<String>>,
    /// Whether it is expected to be inhibited.
    pub(super) is_inhibited: Option<bool>,
}

#[derive(Debug)]
pub(super) struct TestSilence {
    pub(super) matchers: Vec<SilenceMatcher>,
    pub(super) from: Duration,
    pub(super) until: Option<Duration>,
}

/// A time during which a receiver rejects every notification.
#[derive(Debug)]
pub(super) struct Outage {
    pub(super) position: Position,
    pub(super) receiver: String,
    pub(super) from: Duration,
    pub(super) until: Option<Duration>,
}

/// An expected notification. Each label set matches one alert that has at least those labels.
#[derive(Debug)]
pub(super) struct Expected {
    pub(super) position: Position,
    pub(super) at: Duration,
    pub(super) receiver: String,
    pub(super) firing: Vec<LabelSet>,
    pub(super) resolved: Vec<LabelSet>,
}

impl TestFile {
    pub(super) fn parse(path: &Path, text: &str) -> Result<Self, ConfigError> {
        let (file, remarks) = read_with_remarks(path, text.into(), None, |root| {
            root.fields(|fields| Self {
                config: fields.get_if_set("config_file"),
                tocsin: fields.get_if_set("tocsin_file"),
                tests: fields.blocks("tests", Case::decode),
            })
        })?;
        // Tests that never run would look like tests that pass.
        let ignored =
            remarks.warnings.into_iter().find(|it| it.code == WarningCode::IgnoredDocument);
        ignored.map_or(Ok(file), |it| {
            Err(ConfigError::at(&it.position.unwrap_or_default(), it.message))
        })
    }
}

impl Case {
    fn decode(fields: &mut Fields<'_>) -> Self {
        let start = fields.value_of("start_timestamp").and_then(|value| {
            let text = value.scalar().map(|scalar| scalar.text.as_str()).unwrap_or_default();
            parse_fixed_time(text).map_err(|error| value.error(error)).ok()
        });
        let is_expected = fields.value_of("expected_notifications").is_some();
        let notifications = fields.blocks("expected_notifications", Expected::decode);
        let case = Self {
            name: fields.get_or_default("name"),
            position: fields.position(),
            start: start.unwrap_or(DEFAULT_START),
            alerts: fields.blocks("alerts", TestAlert::decode),
            silences: fields.blocks("silences", TestSilence::decode),
            acknowledgements: fields.blocks("acknowledgements", TestSilence::decode),
            failures: fields.blocks("failures", Outage::decode),
            expected_alerts: fields.get_or_default("watch_expected_alerts"),
            notifications: is_expected.then_some(notifications),
        };

        let has_expectation =
            |alert: &TestAlert| alert.receivers.is_some() || alert.is_inhibited.is_some();
        if !is_expected && !case.alerts.iter().any(has_expectation) {
            fields.value().error(
                "the test expects nothing: add expected_notifications, or an alert's \
                 expected_receivers or expected_inhibited",
            );
        }
        case
    }

    /// The time of the last input or expected notification.
    pub(super) fn last(&self) -> Duration {
        let alerts = self.alerts.iter().flat_map(|alert| [Some(alert.from), alert.until]);
        let silences = self.silences.iter().chain(&self.acknowledgements);
        let silences = silences.flat_map(|silence| [Some(silence.from), silence.until]);
        let outages = self.failures.iter().flat_map(|outage| [Some(outage.from), outage.until]);
        let expected = self.notifications.iter().flatten().map(|expected| Some(expected.at));
        alerts.chain(silences).chain(outages).chain(expected).flatten().max().unwrap_or_default()
    }
}

impl TestAlert {
    fn decode(fields: &mut Fields<'_>) -> Self {
        let (from, until) = span(fields);
        let alert = Self {
            position: fields.position(),
            labels: labels(&fields.get_or_default("labels")),
            from,
            fired_for: fields.get_or_default("fired_for"),
            until,
            receivers: fields.get("expected_receivers"),
            is_inhibited: fields.get("expected_inhibited"),
        };
        if alert.labels.is_empty() {
            fields.value().error("an alert needs labels");
        }
        alert
    }
}

impl TestSilence {
    fn decode(fields: &mut Fields<'_>) -> Self {
        let items = fields.items("matchers").into_iter();
        let matchers = items.filter_map(|item| {
            let text = item.scalar().map(|scalar| scalar.text.as_str()).unwrap_or_default();
            let matcher = MatcherMode::default().parse_one(text);
            let matcher = matcher.map(|matcher| SilenceMatcher::from(&matcher.value));
            matcher.map_err(|error| item.error(error.to_string())).ok()
        });
        let matchers: Vec<SilenceMatcher> = matchers.collect();
        let silence = Silence {
            matcher_sets: vec![matchers.clone()].into(),
            starts_at: DEFAULT_START,
            ends_at: DEFAULT_START + Duration::from_secs(1),
            ..Silence::default()
        };
        if let Err(error) = silence.validate(DEFAULT_START, false) {
            fields.value().error(error);
        }
        let (from, until) = span(fields);
        Self { matchers, from, until }
    }
}

impl Outage {
    fn decode(fields: &mut Fields<'_>) -> Self {
        let (from, until) = span(fields);
        Self {
            position: fields.position(),
            receiver: fields.get_or_default("receiver"),
            from,
            until,
        }
    }
}

impl Expected {
    fn decode(fields: &mut Fields<'_>) -> Self {
        let alerts = |list: Vec<BTreeMap<String, String>>| list.iter().map(labels).collect();
        let expected = Self {
            position: fields.position(),
            at: fields.get_or_default("at"),
            receiver: fields.get_or_default("receiver"),
            firing: alerts(fields.get_or_default("firing")),
            resolved: alerts(fields.get_or_default("resolved")),
        };
        if expected.firing.is_empty() && expected.resolved.is_empty() {
            fields
                .value()
                .error("an expected notification needs alerts: list them under firing or resolved");
        }
        expected
    }
}

/// Reads `from` and `until`.
fn span(fields: &mut Fields<'_>) -> (Duration, Option<Duration>) {
    let from: Duration = fields.get_or_default("from");
    let until: Option<Duration> = fields.get("until");
    if until.is_some_and(|until| until <= from) {
        fields.value().error("until must be later than from");
    }
    (from, until)
}

fn labels(pairs: &BTreeMap<String, String>) -> LabelSet {
    pairs.iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::yaml::schema_check::assert_schema_has_the_keys;

    #[test]
    fn the_json_schema_has_every_key() {
        let schema = include_str!("../../../schemas/tests.schema.json");
        assert_schema_has_the_keys(schema, |text| TestFile::parse(Path::new("a.yml"), text));
    }
}
