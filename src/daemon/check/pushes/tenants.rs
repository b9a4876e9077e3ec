//! Notices when the alerts of several tenants are merged.
//!
//! Cortex's ruler pushes every tenant's alerts to the same URL, and names the tenant in a header.
//! tocsin drops that header, and sends the one in each entry's `http_headers`. So if the only entry
//! sends the tenant `a`, the alerts of `b` page `a`, and `b` gets nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use crate::config::{Config, HeaderValue, text_file};
use crate::daemon::check::verdict::{Finding, list};
use crate::model::Timestamp;

pub(crate) const TENANT_HEADER: &str = "X-Scope-OrgID";
/// For how long a tenant's push counts.
const PERIOD: Duration = Duration::from_hours(1);
const MAX_TENANTS: usize = 1000;
/// Cortex and Loki allow no longer name.
const MAX_NAME_BYTES: usize = 150;

/// When each tenant last pushed, since startup.
#[derive(Debug, Default)]
pub(in crate::daemon::check) struct Tenants(Mutex<BTreeMap<String, Timestamp>>);

impl Tenants {
    pub(in crate::daemon::check) fn record(&self, tenant: &str, at: Timestamp) {
        if tenant.is_empty() || tenant.len() > MAX_NAME_BYTES {
            return;
        }
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(tenant.to_owned(), at);
        if all.len() > MAX_TENANTS {
            let oldest = all.values().min().copied();
            all.retain(|_, at| Some(*at) != oldest);
        }
    }

    /// Only warns if no entry sends a tenant, because the Alertmanager then merges them anyway.
    /// This blocks, because a header's value may be in a file.
    pub(in crate::daemon::check) fn finding(
        &self,
        config: &Config,
        now: Timestamp,
    ) -> Option<Finding> {
        let pushed = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if pushed.len() < 2 {
            return None;
        }

        let sent = sent_tenants(config);
        let merged = merged(&pushed, &sent, now)?;
        Some(if sent.is_empty() {
            Finding::warning(
                format!(
                    "tocsin merges the alerts of the tenants {merged}, because it ignores {TENANT_HEADER}"
                ),
                "Give each tenant's alerts a label of their own. Otherwise one tenant can resolve another's.",
            )
        } else {
            Finding::failed(
                format!(
                    "no entry sends the tenant {merged}, whose alerts go to another tenant or to none"
                ),
                &format!(
                    "Label each tenant's alerts, and give each tenant an entry with its {TENANT_HEADER} \
                     and with alert_relabel_configs that keep only its alerts."
                ),
            )
        })
    }
}

/// Lists the tenants that have pushed lately and that no entry sends. A lone tenant does not count:
/// a ruler without tenancy makes up a name, which an entry may well replace.
fn merged(
    pushed: &BTreeMap<String, Timestamp>,
    sent: &BTreeSet<String>,
    now: Timestamp,
) -> Option<String> {
    let recent = pushed.iter().filter(|(_, at)| now.since(**at) < PERIOD);
    let unsent = Vec::from_iter(recent.map(|(name, _)| name).filter(|name| !sent.contains(*name)));

    let has_sent_tenant = pushed.keys().any(|name| sent.contains(name));
    let is_merged = unsent.len() + usize::from(has_sent_tenant) >= 2;
    is_merged.then(|| list(unsent.into_iter().map(|name| format!("{name:?}"))))
}

/// An unreadable file is left out, because it makes the entry's requests fail.
fn sent_tenants(config: &Config) -> BTreeSet<String> {
    let entries = config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
    let headers = entries.flat_map(|entry| &entry.http_client.http_headers);
    let headers = headers.filter(|header| header.name.eq_ignore_ascii_case(TENANT_HEADER));

    let read = |value: &HeaderValue| match value {
        HeaderValue::Plain(text) => Some(text.clone()),
        HeaderValue::Secret(secret) => Some(secret.expose().to_owned()),
        HeaderValue::File(path) => Some(text_file::read(path).ok()?.trim().to_owned()),
    };
    headers.flat_map(|header| &header.values).filter_map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_second_tenant_that_pushed_lately_and_has_no_entry_is_merged() {
        let now = Timestamp::from_unix(1_000_000, 0);
        // Each tenant pushed so many minutes ago.
        for (pushed, sent, expected) in [
            (&[("a", 0), ("b", 0)][..], &["a"][..], Some(r#""b""#)),
            (&[("a", 600), ("b", 59)], &["a"], Some(r#""b""#)),
            (&[("a", 0), ("b", 60)], &["a"], None),
            (&[("a", 0), ("b", 0)], &["a", "b"], None),
            (&[("fake", 0), ("old", 60)], &["a"], None),
            (&[("a", 0), ("b", 0)], &[], Some(r#""a", "b""#)),
        ] {
            let at =
                |(name, ago): &(&str, u64)| ((*name).to_owned(), now - Duration::from_mins(*ago));
            let sent = sent.iter().map(ToString::to_string).collect();
            let found = merged(&pushed.iter().map(at).collect(), &sent, now);
            assert_eq!(found.as_deref(), expected, "{pushed:?} {sent:?}");
        }
    }
}
