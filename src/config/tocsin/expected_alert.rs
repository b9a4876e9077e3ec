//! `expected_alerts`: alerts that must keep arriving.

use std::cell::RefCell;
use std::collections::HashMap;
use std::time::Duration;

use crate::config::alertmanager::decode_matchers;
use crate::config::position::Position;
use crate::config::warning::WarningCode;
use crate::config::yaml::{Decode, Fields};
use crate::model::{LabelSet, MatcherMode, Matchers};

/// Every pushed alert is compared with every entry.
const MAX_ENTRIES: usize = 1_000;
/// By default, Prometheus resends a firing alert at the first evaluation after 1m, and evaluates
/// every minute.
const MAX_RESEND_INTERVAL: Duration = Duration::from_mins(2);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpectedAlertConfig {
    pub name: String,
    pub matchers: Matchers,
    /// The longest acceptable time between two matching pushes.
    pub within: Duration,
    /// Whether a resolve counts too, as for a job that resolves its alert after each success.
    pub count_resolved: bool,
    /// Added to the alert that is raised.
    pub labels: LabelSet,
    pub position: Position,
}

/// `earlier` has the entries of other files.
pub(super) fn decode_all(
    fields: &mut Fields<'_>,
    mode: MatcherMode,
    earlier: &[ExpectedAlertConfig],
) -> Vec<ExpectedAlertConfig> {
    let names = earlier.iter().map(|entry| (entry.name.clone(), entry.position.clone()));
    let names = RefCell::new(names.collect::<HashMap<_, _>>());
    let entries = fields.blocks("expected_alerts", |fields| {
        let entry = decode(fields, mode);
        let name = &entry.name;
        if !name.is_empty()
            && let Some(other) = names.borrow_mut().insert(name.clone(), entry.position.clone())
        {
            let message = format!("{name:?} is already in use at {other}; choose a unique name");
            fields.error_at_value("name", &message);
        }
        entry
    });

    if earlier.len() + entries.len() > MAX_ENTRIES {
        let message = format!("more than {MAX_ENTRIES} entries in all files");
        fields.error_at_value("expected_alerts", &message);
    }
    entries
}

fn decode(fields: &mut Fields<'_>, mode: MatcherMode) -> ExpectedAlertConfig {
    let name = fields.text("name").unwrap_or_default();
    if name.is_empty() {
        fields.value().error_with_help("name is missing", "add `name: prometheus-eu`, for example");
    }
    if fields.items("matchers").is_empty() {
        let help = "add `matchers: ['alertname=\"Watchdog\"']`, for example";
        fields.value().error_with_help("matchers is missing, so any alert would count", help);
    }

    let within = match fields.value_of("within") {
        Some(value) if !value.is_null() => Duration::decode(&value),
        _ => Some(Duration::ZERO),
    };
    if within == Some(Duration::ZERO) {
        let message = "within must be set and above zero; write `within: 5m`, for example";
        fields.error_at_value("within", message);
    } else if within.is_some_and(|within| within < MAX_RESEND_INTERVAL)
        && let Some(value) = fields.value_of("within")
    {
        let message = "by default Prometheus resends an alert only every 1m to 2m, so it would be \
                       reported missing in between; write `within: 5m`";
        value.warn(WarningCode::ShortWithin, message);
    }

    ExpectedAlertConfig {
        name,
        matchers: decode_matchers(fields, "matchers", mode),
        within: within.unwrap_or_default(),
        count_resolved: fields.get_or_default("count_resolved"),
        labels: super::decode_labels(
            fields,
            mode,
            ("expected", "tocsin sets this label to the entry's name"),
        ),
        position: fields.position(),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::config::TocsinFile;
    use crate::model::MatcherMode;

    #[test]
    fn errors_name_the_line_and_the_fix() {
        let valid = "{name: a, matchers: [b=c], within: 5m}";
        for (entry, expected) in [
            (valid, "choose a unique name"),
            ("{matchers: [b=c], within: 5m}", "add `name:"),
            ("{name: b, within: 5m}", "add `matchers:"),
            ("{name: b, matchers: [b=c]}", "write `within: 5m`"),
            ("{name: b, matchers: [b=c], within: 0s}", "write `within: 5m`"),
            ("{name: b, matchers: [b=c], within: 5m, labels: {expected: x}}", "remove it"),
            ("{name: b, matchers: [b=c], within: 5m, label: {}}", "labels"),
        ] {
            let text = format!("expected_alerts:\n- {valid}\n- {entry}\n");
            let parsed = TocsinFile::parse(Path::new("t.yml"), &text, MatcherMode::default(), None);
            let error = parsed.unwrap_err().to_string();
            assert!(error.starts_with("t.yml:3:") && error.contains(expected), "{entry}: {error}");
        }
    }
}
