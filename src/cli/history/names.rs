//! Names an entry by its alerts and its group labels.

use serde_json::Value;

use super::json::{list, text};
use crate::model::clip;
use crate::views::explain::is_internal_label;

/// The limits of the column. `tocsin history show` lists every alert.
const MAX_NAMES: usize = 3;
const MAX_LABELS_CHARS: usize = 60;

/// Formats an entry as `PostgresDown ×1 (new), HighLoad ×2 {namespace="db"}`. A single alert
/// also shows its `instance`.
pub(super) fn names(entry: &Value) -> String {
    let total = entry["count"].as_u64().unwrap_or_default();
    let shown: Vec<&Value> = list(&entry["names"]).take(MAX_NAMES).collect();
    let mut parts: Vec<String> = shown.iter().map(|alerts| name(alerts, total)).collect();
    let listed: u64 = shown.iter().filter_map(|alerts| alerts["count"].as_u64()).sum();
    parts.extend((listed < total).then(|| format!("and {} more", total - listed)));
    let mut labels = entry["groupLabels"].as_object().cloned().unwrap_or_default();
    if total == 1
        && let Some(instance) = entry["labels"].get("instance")
    {
        labels.insert("instance".to_owned(), instance.clone());
    }
    let labels = labels.iter().filter(|(name, _)| *name != "alertname" && !is_internal_label(name));
    let labels: Vec<String> = labels.map(|(name, value)| format!("{name}={value}")).collect();
    if labels.is_empty() {
        return parts.join(", ");
    }
    format!("{} {{{}}}", parts.join(", "), clip(&labels.join(","), MAX_LABELS_CHARS))
}

fn name(alerts: &Value, total: u64) -> String {
    let marks =
        ["new", "resolved"].into_iter().filter_map(|state| match alerts[state].as_u64()? {
            0 => None,
            // The other columns say what applies to the whole notification.
            number if number == total => None,
            number if alerts["count"] == number => Some(state.to_owned()),
            number => Some(format!("{number} {state}")),
        });
    let name = counted(&alerts["name"], &alerts["count"]);
    match Vec::from_iter(marks).join(", ").as_str() {
        "" => name,
        marks => format!("{name} ({marks})"),
    }
}

fn counted(name: &Value, count: &Value) -> String {
    match text(name) {
        "" => format!("(no name) ×{count}"),
        name => format!("{name} ×{count}"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::model::PagesMissed;

    #[test]
    fn pages_missed_shows_no_internal_label() {
        let labels = PagesMissed { receiver: "backup", route: 0 }.labels(7);
        let alerts = json!([{ "name": "PagesMissed", "count": 1 }]);
        let entry = json!({ "count": 1, "groupLabels": labels, "names": alerts });
        assert_eq!(names(&entry), r#"PagesMissed ×1 {severity="critical"}"#);
    }

    #[test]
    fn a_large_group_stays_short() {
        let entry = json!({
            "count": 71,
            "groupLabels": { "cluster": "eu", "pod": "p".repeat(100) },
            "names": [
                { "name": "A", "count": 10, "new": 2, "resolved": 1 },
                { "name": "B", "count": 1, "new": 0, "resolved": 1 },
                { "name": "", "count": 40, "new": 0, "resolved": 0 },
                { "name": "D", "count": 20, "new": 0, "resolved": 0 },
            ],
        });
        let alerts = "A ×10 (2 new, 1 resolved), B ×1 (resolved), (no name) ×40, and 20 more";
        let pod = "p".repeat(42);
        assert_eq!(names(&entry), format!("{alerts} {{cluster=\"eu\",pod=\"{pod}…}}"));
    }
}
