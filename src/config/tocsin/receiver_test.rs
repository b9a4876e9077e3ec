//! `receiver_tests`: test notifications that the server sends on a schedule.

use std::sync::Arc;
use std::time::Duration;

use super::escalation::Receivers;
use crate::config::alertmanager::ReceiverConfig;
use crate::config::suggest::nearest;
use crate::config::warning::WarningCode;
use crate::config::yaml::{Decode, Fields, Value};
use crate::model::{LabelSet, MatcherMode};

/// All entries can be due at once.
const MAX_ENTRIES: usize = 1_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiverTestConfig {
    /// The receiver need not exist.
    pub receiver: String,
    pub every: Duration,
    /// Added to the test alert.
    pub labels: LabelSet,
    /// A test starts only in one of these intervals, if there are any.
    pub active_time_intervals: Vec<Arc<str>>,
}

/// Unknown names cause only warnings, because a generated `alertmanager.yml` can lose one at any
/// time.
pub(super) fn decode_all(
    fields: &mut Fields<'_>,
    mode: MatcherMode,
    known: &Receivers<'_>,
) -> Vec<ReceiverTestConfig> {
    let items = fields.items("receiver_tests");
    if items.len() > MAX_ENTRIES {
        fields.error_at_value("receiver_tests", &format!("more than {MAX_ENTRIES} entries"));
        return Vec::new();
    }
    let receivers: Vec<_> = known.all().collect();
    let mut entries: Vec<ReceiverTestConfig> = Vec::new();
    for item in items {
        let Some(entry) = item.fields(|fields| decode(fields, mode, known)) else {
            continue;
        };
        let name = &entry.receiver;
        if name.is_empty() {
            item.error_with_help("receiver is missing", "add `receiver: backup`, for example");
        } else if entries.iter().any(|other| other.receiver == *name) {
            item.error_with_help(format!("{name:?} already has a test"), "remove one of them");
        } else {
            check_receiver(&item, name, &receivers);
        }
        entries.push(entry);
    }
    entries
}

fn decode(fields: &mut Fields<'_>, mode: MatcherMode, known: &Receivers<'_>) -> ReceiverTestConfig {
    let every = match fields.value_of("every") {
        Some(value) if !value.is_null() => Duration::decode(&value),
        _ => Some(Duration::ZERO),
    };
    if every == Some(Duration::ZERO) {
        let message = "every must be set and above zero; write `every: 1w`, for example";
        fields.error_at_value("every", message);
    }
    let intervals = fields.items("active_time_intervals");
    let receiver = fields.text("receiver").unwrap_or_default();
    ReceiverTestConfig {
        every: every.unwrap_or_default(),
        labels: super::decode_labels(
            fields,
            mode,
            ("alertname", "this label marks the alert as a test"),
        ),
        active_time_intervals: intervals
            .iter()
            .filter_map(|item| decode_interval(item, known, &receiver))
            .collect(),
        receiver,
    }
}

fn decode_interval(item: &Value<'_>, known: &Receivers<'_>, receiver: &str) -> Option<Arc<str>> {
    let name = String::decode(item)?;
    if !known.define_interval(receiver, &name) {
        let message = format!(
            "undefined time interval {name:?}, so no test is sent in it; define it in the \
             alertmanager.yml"
        );
        item.warn(WarningCode::NoEffect, message);
    }
    Some(name.into())
}

fn check_receiver(item: &Value<'_>, name: &str, receivers: &[&ReceiverConfig]) {
    match receivers.iter().find(|receiver| receiver.name == name) {
        Some(receiver) if receiver.integrations.is_empty() => {
            let message = format!("{name:?} has no integrations, so nothing is tested; add one");
            item.warn(WarningCode::NoEffect, message);
        }
        Some(_) => {}
        None => {
            let fix = match nearest(name, receivers.iter().map(|known| known.name.as_str())) {
                Some(near) => format!("did you mean {near:?}?"),
                None => "define the receiver, or correct the name".to_owned(),
            };
            let message = format!("unknown receiver {name:?}, so nothing is tested; {fix}");
            item.warn(WarningCode::UnknownReceiver, message);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::config::AlertmanagerFile;
    use crate::config::TocsinFile;

    const ALERTMANAGER: &str = "
route: {receiver: oncall}
time_intervals: [{name: day, time_intervals: [{weekdays: [monday]}]}]
receivers:
- {name: oncall, webhook_configs: [{url: 'http://a/'}]}
- {name: backup, webhook_configs: [{url: 'http://b/'}]}
- {name: nobody}";

    /// The errors or warnings about an entry in line 3.
    fn problems(entry: &str) -> String {
        let mode = MatcherMode::default();
        let alertmanager = AlertmanagerFile::parse(Path::new("a.yml"), ALERTMANAGER, mode).unwrap();
        let text = format!("receiver_tests:\n- {{receiver: oncall, every: 1d}}\n- {{{entry}}}\n");
        match TocsinFile::parse(Path::new("t.yml"), &text, mode, Some(&alertmanager)) {
            Ok(file) => file.remarks.warnings.iter().map(ToString::to_string).collect(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn problems_name_the_line_and_the_fix() {
        let valid = "receiver: backup, every: 1w, labels: {a: b}, active_time_intervals: [day]";
        assert_eq!(problems(valid), "");
        for (entry, expected) in [
            ("receiver: oncall, every: 1w", "remove one of them"),
            ("every: 1w", "add `receiver:"),
            ("receiver: backup", "write `every: 1w`"),
            ("receiver: backup, every: 0s", "write `every: 1w`"),
            ("receiver: backup, every: 1w, labels: {alertname: A}", "remove it"),
            ("receiver: backup, every: 1w, active_time_intervals: [night]", "yml [no-effect]"),
            ("receiver: nobody, every: 1w", "add one [no-effect]"),
            ("receiver: bakup, every: 1w", "did you mean \"backup\"? [unknown-receiver]"),
        ] {
            let found = problems(entry);
            assert!(found.starts_with("t.yml:3:") && found.contains(expected), "{entry}: {found}");
        }
    }
}
