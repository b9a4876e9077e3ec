//! The columns of `notifications` that are not plain values.

use std::collections::{BTreeMap, HashSet};

use rusqlite::Row;

use crate::history::records::Escalation;
use crate::model::{FailureReason, LabelSet};

/// The `group_labels` of a group that has all labels of its alert.
const ALL_LABELS: &str = "...";

/// Rewrites `group_labels` as JSON in an export, whose `alerts` table has the values.
pub(crate) const EXPAND_GROUP_LABELS: &str = "
UPDATE main.notifications SET group_labels = (
  SELECT (SELECT json_group_object(key, value) FROM json_each(labels)
          WHERE group_labels = '...' OR instr(',' || group_labels || ',', ',' || key || ','))
  FROM alerts WHERE alerts.id = notifications.alert)
WHERE group_labels NOT LIKE '{%'";

/// Encodes `warnings` as a JSON array, or as NULL if there are none.
pub(crate) fn encode_warnings(warnings: &[String]) -> Option<String> {
    serde_json::to_string(warnings).ok().filter(|_| !warnings.is_empty())
}

pub(crate) fn warnings(row: &Row<'_>) -> rusqlite::Result<Vec<String>> {
    let json: Option<String> = row.get("warnings")?;
    Ok(json.and_then(|json| serde_json::from_str(&json).ok()).unwrap_or_default())
}

/// Encodes `failure` as the name of the variant.
pub(crate) fn encode_failure(reason: FailureReason) -> Option<String> {
    serde_json::to_value(reason).ok()?.as_str().map(str::to_owned)
}

/// Returns `None` if no attempt failed, or the row is older than schema 12.
pub(crate) fn failure(row: &Row<'_>) -> rusqlite::Result<Option<FailureReason>> {
    let name: Option<String> = row.get("failure")?;
    Ok(name.and_then(|name| serde_json::from_value(name.into()).ok()))
}

/// Encodes `omitted`: the label hashes of the alerts that a message left out.
pub(crate) fn encode_omitted(alerts: &[u64]) -> Option<Vec<u8>> {
    (!alerts.is_empty()).then(|| alerts.iter().flat_map(|alert| alert.to_le_bytes()).collect())
}

pub(crate) fn omitted(row: &Row<'_>) -> rusqlite::Result<HashSet<u64>> {
    let hashes = row.get_ref("omitted")?.as_blob_or_null()?.unwrap_or_default();
    Ok(hashes.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect())
}

pub(crate) fn is_omitted(row: &Row<'_>, alert: u64) -> rusqlite::Result<bool> {
    let hashes = row.get_ref("omitted")?.as_blob_or_null()?.unwrap_or_default();
    Ok(hashes.as_chunks().0.contains(&alert.to_le_bytes()))
}

pub(crate) fn escalation(row: &Row<'_>) -> rusqlite::Result<Option<Escalation>> {
    let Some(from) = row.get("escalated_from")? else { return Ok(None) };
    Ok(Some(Escalation {
        from,
        when: row.get("escalated_when")?,
        file: row.get("escalation_file")?,
        line: row.get("escalation_line")?,
    }))
}

/// Encodes `group_labels` as a list of names, because the row's `alert` has the values. With the
/// values, a row could be twice as large. JSON is for the rest: an Alertmanager groups by the
/// labels after `alert_relabel_configs`.
pub(crate) fn encode_group_labels(group: &LabelSet, alert: &LabelSet) -> String {
    if group == alert {
        return ALL_LABELS.to_owned();
    }
    let mut names = String::new();
    for (name, value) in group {
        let is_ambiguous = name.is_empty() || name == ALL_LABELS || name.contains([',', '{']);
        if is_ambiguous || alert.get(name) != Some(value) {
            return serde_json::to_string(&group.shortened()).unwrap_or_default();
        }
        if !names.is_empty() {
            names.push(',');
        }
        names.push_str(name);
    }
    names
}

/// Decodes `group_labels` with the labels of any alert of the row, if those are still known.
pub(crate) fn decode_group_labels(stored: &str, alert: Option<&LabelSet>) -> Option<LabelSet> {
    if stored.starts_with('{') {
        let labels: BTreeMap<String, String> = serde_json::from_str(stored).ok()?;
        return Some(labels.iter().collect());
    }
    Some(alert?.only(|name| stored == ALL_LABELS || stored.split(',').any(|by| by == name)))
}

/// Encodes `new_alerts`: the label hashes of the new alerts, unless `new_count` says it all.
pub(crate) fn encode_new_alerts(new: &[usize], alerts: &[(u64, bool)]) -> Option<Vec<u8>> {
    let firing = alerts.iter().filter(|(_, is_firing)| *is_firing).count();
    let hashes = new.iter().filter_map(|index| alerts.get(*index));
    (1..firing)
        .contains(&new.len())
        .then(|| hashes.flat_map(|(key, _)| key.to_le_bytes()).collect())
}

/// Which alerts of a notification were new to its integration.
#[derive(Debug, Clone, Default)]
pub(crate) enum NewAlerts {
    #[default]
    Unknown,
    AllFiring,
    Only(HashSet<u64>),
}

impl NewAlerts {
    pub(crate) fn of(row: &Row<'_>) -> rusqlite::Result<Self> {
        let count: Option<i64> = row.get("new_count")?;
        Ok(match (count, row.get_ref("new_alerts")?.as_blob_or_null()?) {
            (None, _) => Self::Unknown,
            (Some(1..), None) => Self::AllFiring,
            (_, hashes) => {
                let hashes = hashes.unwrap_or_default().as_chunks().0.iter();
                Self::Only(hashes.map(|hash| u64::from_le_bytes(*hash)).collect())
            }
        })
    }

    pub(crate) fn contains(&self, alert: u64, is_firing: bool) -> Option<bool> {
        match self {
            Self::Unknown => None,
            Self::AllFiring => Some(is_firing),
            Self::Only(alerts) => Some(alerts.contains(&alert)),
        }
    }
}
