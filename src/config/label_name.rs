//! Warns about label names that are valid, but that no alert is likely to have.

use super::warning::WarningCode;
use super::yaml::Value;
use crate::model::{name_invisible, truncate_for_display};

/// Returns the entries of a map of labels. In `{source:cron}`, YAML reads one key without a value,
/// and an empty label is no label, so that gets a warning.
pub(crate) fn label_entries<'a>(map: &Value<'a>) -> Vec<(&'a str, Value<'a>)> {
    let entries = map.entries();
    for (key, value) in entries.iter().filter(|(_, value)| value.is_null()) {
        let key = truncate_for_display(key);
        if let Some((name, text)) = key.split_once([':', '='])
            && !name.is_empty()
            && !text.is_empty()
        {
            let message = format!(
                "this is read as a label name without a value; write `{name}: {text}`, with a space"
            );
            value.warn(WarningCode::LabelNameTypo, message);
        }
    }
    entries
}

/// Checks an item of a list of label names. Any UTF-8 string is a valid name, so a typo loads, and
/// the label that it names is empty on every alert.
pub(super) fn check(item: &Value<'_>, name: &str) {
    let name = truncate_for_display(name);
    // A dash between names is left by a list item that is indented too far.
    let parts = name.split(|c: char| c.is_whitespace() || ",;".contains(c));
    let parts: Vec<&str> = parts.filter(|part| !matches!(*part, "" | "-")).collect();
    let problem = if let Some(invisible) = name.chars().find_map(name_invisible) {
        format!("contains {invisible}; remove it")
    } else if name.contains(['\'', '"', '‘', '’', '“', '”', '=', '…']) {
        "is read as a label name, with its punctuation; write only the name".to_owned()
    } else if parts.iter().any(|part| *part != name) {
        let separator = if name.contains(',') { "comma" } else { "separator" };
        format!("is one label name, including the {separator}; write [{}]", parts.join(", "))
    } else {
        return;
    };
    item.warn(WarningCode::LabelNameTypo, format!("{name:?} {problem}"));
}
