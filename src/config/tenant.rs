//! The tenant that an entry of `alertmanagers` sends, and the implicit rules that keep other
//! tenants' alerts from it.
//!
//! Cortex's ruler pushes every tenant's alerts to one URL, and names the tenant in a header. tocsin
//! stores that name as a label, so that equal labels from two tenants are two alerts. Each entry
//! then selects its tenant with relabeling rules, which forwarding, the backup and the views all
//! apply already.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::{fs, io};

use super::http::{HeaderValue, HttpClientConfig};
use super::{AlertmanagerConfig, Config, Secret, text_file};
pub(crate) use crate::model::TENANT_LABEL;
use crate::model::{LabelSet, LabelSetBuilder, Regex, RelabelAction, RelabelConfig, RelabelError};

pub const TENANT_HEADER: &str = "X-Scope-OrgID";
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
            Some((from, to)) if !(from.chars().chain(to.chars())).all(is_in_name) => {
                Err("a tenant's name has only ASCII characters, and no space, quote, =, * or |")
            }
            Some((from, to)) => Ok(Self { from: from.to_owned(), to: to.to_owned() }),
        }
    }
}

/// The others are signs of a pattern, of another separator, or of quotes that no shell has removed.
fn is_in_name(character: char) -> bool {
    character.is_ascii_graphic() && !matches!(character, '=' | '*' | '|' | '"' | '\'')
}

impl TenantRename {
    pub(crate) fn target(&self) -> &str {
        &self.to
    }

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

    /// Returns true if an entry sends no tenant, and so gets the alerts of all.
    pub(crate) fn has_entry_for_all_tenants(&self) -> bool {
        self.entries().any(|entry| entry.alert_relabel_configs.tenant().is_none())
    }

    /// The files that name the entries' tenants.
    pub(crate) fn tenant_files(&self) -> Vec<PathBuf> {
        let files = self.entries().filter_map(|entry| match header(&entry.http_client)? {
            HeaderValue::File(path) | HeaderValue::Loaded { path, .. } => Some(path.clone()),
            HeaderValue::Plain(_) | HeaderValue::Secret(_) => None,
        });
        files.collect()
    }

    fn entries(&self) -> impl Iterator<Item = &AlertmanagerConfig> {
        self.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers)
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
        Some(HeaderValue::Secret(value) | HeaderValue::Loaded { value, .. }) => {
            value.expose().to_owned()
        }
        Some(HeaderValue::File(path)) => read_name(path).map_err(|error| {
            format!("cannot read the {TENANT_HEADER} in {}: {error}", path.display())
        })?,
    };
    Ok(Some(name.trim().to_owned()))
}

/// Like [`sent_by`], and makes the client send that name. If it read the file for each request, a
/// changed file would send one tenant's alerts as another's.
pub(super) fn load(client: &mut HttpClientConfig) -> Result<Option<String>, String> {
    let Some(name) = sent_by(client)? else { return Ok(None) };

    let headers = client.http_headers.iter_mut();
    let named = headers.filter(|header| header.name.eq_ignore_ascii_case(TENANT_HEADER));
    if let Some(first) = named.flat_map(|header| &mut header.values).next()
        && let HeaderValue::File(path) = first
    {
        *first = HeaderValue::Loaded { path: path.clone(), value: Secret::new(&name) };
    }
    Ok(Some(name))
}

fn read_name(path: &Path) -> io::Result<String> {
    // Opening a FIFO would block until something writes to it.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let text = text_file::read(path)?;
    match text.trim().lines().count() {
        0 => Err(io::Error::other("it is empty")),
        1 => Ok(text),
        _ => Err(io::Error::other("it has more than one line")),
    }
}

/// The rules for an entry that sends `tenant`, if all entries together name only the tenant `sole`.
pub(crate) fn rules(
    tenant: Option<&str>,
    sole: Option<&str>,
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
    match (tenant, sole) {
        // The empty name is that of an unreadable file.
        (Some(_), _) | (None, Some("")) => {
            rules.push(rule(RelabelAction::LabelDrop, TENANT_LABEL)?)
        }
        // An unlisted tenant keeps the label, or it could resolve the listed one's alerts.
        (None, Some(name)) => rules.push(RelabelConfig {
            source_labels: Some(vec![TENANT_LABEL.into()]),
            target_label: TENANT_LABEL.to_owned(),
            replacement: String::new(),
            ..rule(RelabelAction::Replace, &regex::escape(name))?
        }),
        // An entry that gets the alerts of several tenants needs the label to keep them apart.
        (None, None) => {}
    }
    Ok(rules)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rename_needs_two_names_that_a_tenant_can_have() {
        for text in ["a=b", " team-1.eu = Org_2 ", "a:b=c@d"] {
            assert!(text.parse::<TenantRename>().is_ok(), "{text}");
        }
        for text in ["a", "=b", "*=b", "'a=b'", "a=b;c=b", "a=b c=b", "a|c=b", "a==b", "“a=b”"]
        {
            assert!(text.parse::<TenantRename>().is_err(), "{text}");
        }
    }
}
