//! The tenant that an entry of `alertmanagers` sends, and the implicit rules that keep other
//! tenants' alerts from it.
//!
//! Cortex's ruler pushes every tenant's alerts to one URL, and names the tenant in a header. tocsin
//! stores that name as a label, so that equal labels from two tenants are two alerts. Each entry
//! then selects its tenant with relabeling rules, which forwarding, the backup and the views all
//! apply already.

use super::http::{HeaderValue, HttpClientConfig};
use super::text_file;
use crate::model::{Regex, RelabelAction, RelabelConfig, RelabelError};

pub const TENANT_HEADER: &str = "X-Scope-OrgID";
pub const TENANT_LABEL: &str = "__tenant__";

/// The first value of the header, which is the one that Cortex reads.
pub(super) fn header(client: &HttpClientConfig) -> Option<&HeaderValue> {
    let headers = client.http_headers.iter();
    let named = headers.filter(|header| header.name.eq_ignore_ascii_case(TENANT_HEADER));
    named.flat_map(|header| &header.values).next()
}

/// Fails with a message if the header's file is unreadable.
pub(super) fn sent_by(client: &HttpClientConfig) -> Result<Option<String>, String> {
    let name = match header(client) {
        None => return Ok(None),
        Some(HeaderValue::Plain(text)) => text.clone(),
        Some(HeaderValue::Secret(secret)) => secret.expose().to_owned(),
        Some(HeaderValue::File(path)) => text_file::read(path).map_err(|error| {
            format!("cannot read the {TENANT_HEADER} in {}: {error}", path.display())
        })?,
    };
    Ok(Some(name.trim().to_owned()))
}

/// The rules for an entry that sends `tenant`, if all entries together name so many `tenants`.
pub(crate) fn rules(
    tenant: Option<&str>,
    tenants: usize,
) -> Result<Vec<RelabelConfig>, RelabelError> {
    let rule = |action, regex: &str| {
        let regex = Some(Regex::relabel(regex)?);
        Ok::<_, RelabelError>(RelabelConfig { action: Some(action), regex, ..Default::default() })
    };

    let mut rules = Vec::new();
    if let Some(name) = tenant {
        // An alert that was pushed without a tenant goes to every entry.
        let keep = rule(RelabelAction::Keep, &format!("|{}", regex::escape(name)))?;
        rules.push(RelabelConfig { source_labels: Some(vec![TENANT_LABEL.into()]), ..keep });
    }
    // An entry that gets the alerts of several tenants needs the label to keep them apart.
    if tenant.is_some() || tenants == 1 {
        rules.push(rule(RelabelAction::LabelDrop, TENANT_LABEL)?);
    }
    Ok(rules)
}
