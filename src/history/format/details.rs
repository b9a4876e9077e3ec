//! The columns of `notifications` that are not plain values.

use rusqlite::Row;

use crate::history::records::Escalation;

/// Encodes `warnings` as a JSON array, or as NULL if there are none.
pub(crate) fn encode_warnings(warnings: &[String]) -> Option<String> {
    serde_json::to_string(warnings).ok().filter(|_| !warnings.is_empty())
}

pub(crate) fn warnings(row: &Row<'_>) -> rusqlite::Result<Vec<String>> {
    let json: Option<String> = row.get("warnings")?;
    Ok(json.and_then(|json| serde_json::from_str(&json).ok()).unwrap_or_default())
}

/// Encodes `omitted`: the label hashes of the alerts that a message left out.
pub(crate) fn encode_omitted(alerts: &[u64]) -> Option<Vec<u8>> {
    (!alerts.is_empty()).then(|| alerts.iter().flat_map(|alert| alert.to_le_bytes()).collect())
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
