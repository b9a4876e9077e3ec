//! The tenant that an entry of `alertmanagers` sends, and the implicit rules that keep other
//! tenants' alerts from it.
//!
//! Cortex's ruler pushes every tenant's alerts to one URL, and names the tenant in a header. tocsin
//! stores that name as a label, so that equal labels from two tenants are two alerts. Each entry
//! then selects its tenant with relabeling rules, which forwarding, the backup and the views all
//! apply already.

use std::collections::BTreeSet;
use std::path::Path;
use std::str::FromStr;
use std::{fs, io};

use super::http::{HeaderValue, HttpClientConfig};
use super::{Config, text_file};
use crate::model::{LabelSet, LabelSetBuilder, Regex, RelabelAction, RelabelConfig, RelabelError};

pub const TENANT_HEADER: &str = "X-Scope-OrgID";
pub const TENANT_LABEL: &str = "__tenant__";
/// How the history names an entry's implicit rules.
pub(crate) const TENANT_RULE: &str = "http_headers.X-Scope-OrgID";
/// The names that a ruler without tenancy sends.
const PLACEHOLDERS: [&str; 2] = ["fake", "anonymous"];

/// A value of `--alerts.rename-tenant`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TenantRename {
    from: String,
    to: String,
}

impl FromStr for TenantRename {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split_once('=').map(|(from, to)| (from.trim(), to.trim())) {
            None | Some(("", _) | (_, "")) => Err("write FROM=TO, with two tenants' names"),
            Some((from, to)) => Ok(Self { from: from.to_owned(), to: to.to_owned() }),
        }
    }
}

impl TenantRename {
    /// Renames a tenant once, by the last value that names it.
    pub(crate) fn apply<'a>(all: &'a [Self], name: &'a str) -> &'a str {
        all.iter().rfind(|rename| rename.from == name).map_or(name, |rename| &rename.to)
    }
}

impl Config {
    /// The tenants that the entries send. One whose file is unreadable has an empty name.
    pub(crate) fn tenants(&self) -> BTreeSet<&str> {
        self.prometheus.as_ref().map(|file| file.alerting.tenants()).unwrap_or_default()
    }

    /// Which of those tenants gets the alerts that are pushed under this name.
    pub(crate) fn tenant_for(&self, name: &str) -> Option<&str> {
        let sent = self.tenants();
        let has_sole = sent.len() == 1 && PLACEHOLDERS.contains(&name);
        sent.into_iter().find(|tenant| !tenant.is_empty() && (has_sole || *tenant == name))
    }
}

/// Call this after relabeling, which could otherwise remove the label or name another tenant.
pub(crate) fn set_tenant(labels: &mut LabelSet, tenant: Option<&str>) {
    if let Some(tenant) = tenant {
        let mut builder = LabelSetBuilder::new(labels);
        builder.set(TENANT_LABEL, tenant);
        *labels = builder.build();
    }
}

/// The first value of the header, which is the one that Cortex reads.
pub(super) fn header(client: &HttpClientConfig) -> Option<&HeaderValue> {
    let headers = client.http_headers.iter();
    let named = headers.filter(|header| header.name.eq_ignore_ascii_case(TENANT_HEADER));
    named.flat_map(|header| &header.values).next()
}

/// Fails with a message if the header's file is unreadable.
pub(crate) fn sent_by(client: &HttpClientConfig) -> Result<Option<String>, String> {
    let name = match header(client) {
        None => return Ok(None),
        Some(HeaderValue::Plain(text)) => text.clone(),
        Some(HeaderValue::Secret(secret)) => secret.expose().to_owned(),
        Some(HeaderValue::File(path)) => read_name(path).map_err(|error| {
            format!("cannot read the {TENANT_HEADER} in {}: {error}", path.display())
        })?,
    };
    Ok(Some(name.trim().to_owned()))
}

fn read_name(path: &Path) -> io::Result<String> {
    // Opening a FIFO would block until something writes to it.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    text_file::read(path)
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
