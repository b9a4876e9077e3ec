//! Decides which tenant a push belongs to, and reports the tenants that are rejected or merged.
//! `config::tenant` leads a tenant's alerts to its entries.
//!
//! A tenant that no entry sends is rejected, because its alerts would page another tenant. The
//! exception is a renaming. A ruler without tenancy makes up a name, such as `fake`, and the only
//! entry sends `ops`. That differs from a missing entry in that `ops` has never pushed itself,
//! which `tenants.json` remembers across restarts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::HeaderMap;
use tokio::sync::{OnceCell, watch};

use crate::check::verdict::{Finding, list};
use crate::config::{Config, TENANT_HEADER};
use crate::daemon::storage::json_file::JsonFile;
use crate::daemon::{Handle, clock};
use crate::model::{Timestamp, truncate_for_display};

/// For how long a tenant's push counts in the check.
const PERIOD: Duration = Duration::from_hours(1);
const MAX_TENANTS: usize = 1000;

#[derive(Debug, thiserror::Error)]
#[error(
    "no entry of alerting.alertmanagers sends the tenant {0:?}; add one with that {TENANT_HEADER} \
     in its http_headers"
)]
pub(crate) struct UnknownTenant(String);

#[derive(Debug)]
pub(crate) struct Tenants {
    /// When each tenant last pushed, since startup.
    last_pushes: Mutex<BTreeMap<String, Timestamp>>,
    /// The tenants that have ever pushed while an entry sent them. The first tenant's push reads them.
    real: OnceCell<watch::Sender<BTreeSet<String>>>,
    file: JsonFile,
}

impl Tenants {
    pub(in crate::check) fn new(storage: &Path) -> Self {
        let file = JsonFile::new(storage.join("tenants.json"), "intake", "the list of tenants");
        Self { last_pushes: Mutex::default(), real: OnceCell::new(), file }
    }

    /// The tenant that a push's alerts belong to. `None` unless both the push and an entry name one.
    pub(crate) async fn tenant_of(
        &self,
        daemon: &Handle,
        headers: &HeaderMap,
    ) -> Result<Option<String>, UnknownTenant> {
        let Some(name) = headers.get(TENANT_HEADER).filter(|name| !name.is_empty()) else {
            return Ok(None);
        };
        let real = self.real.get_or_init(|| self.load()).await;

        let name = String::from_utf8_lossy(name.as_bytes());
        let prepared = daemon.prepared.borrow();
        let sent = sent_tenants(&prepared.config);
        if sent.contains(&*name) {
            real.send_if_modified(|real| real.insert(name.clone().into_owned()));
        }
        self.record(&name, clock::now());

        match self.recipient(&name, &sent) {
            Some(tenant) => Ok(Some(tenant.to_owned())),
            None if sent.is_empty() => Ok(None),
            // It may be the tenant whose file cannot be read yet.
            None if prepared.config.tenant_error().is_some() => Ok(Some(name.into_owned())),
            None => Err(UnknownTenant(truncate_for_display(&name).into_owned())),
        }
    }

    /// Reads the file, and keeps it up to date.
    async fn load(&self) -> watch::Sender<BTreeSet<String>> {
        let stored = self.file.load("a tenant without an entry may count as renamed").await;
        let (real, changes) = watch::channel(stored.unwrap_or_default());
        tokio::spawn(self.file.clone().save_changes(changes));
        real
    }

    fn last_pushes(&self) -> MutexGuard<'_, BTreeMap<String, Timestamp>> {
        self.last_pushes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, tenant: &str, at: Timestamp) {
        let mut all = self.last_pushes();
        all.insert(truncate_for_display(tenant).into_owned(), at);
        if all.len() > MAX_TENANTS {
            let oldest = all.values().min().copied();
            all.retain(|_, at| Some(*at) != oldest);
        }
    }

    /// Which of the `sent` tenants gets the alerts that are pushed under this name.
    fn recipient<'a>(&self, name: &str, sent: &BTreeSet<&'a str>) -> Option<&'a str> {
        let has_pushed = |name: &str| self.real.get().is_some_and(|it| it.borrow().contains(name));
        let is_renaming = |only: &&str| sent.len() == 1 && !only.is_empty() && !has_pushed(only);
        sent.get(name).copied().or_else(|| sent.first().copied().filter(is_renaming))
    }

    /// Only warns if no entry sends a tenant, because the Alertmanager then merges them anyway.
    pub(in crate::check) fn finding(&self, config: &Config, now: Timestamp) -> Option<Finding> {
        if let Some(error) = config.tenant_error() {
            return Some(Finding::failed(
                error,
                "Restore that file. The entry's alerts wait until then.",
            ));
        }

        let sent = sent_tenants(config);
        let mut unsent = self.last_pushes().clone();
        unsent.retain(|name, at| now.since(*at) < PERIOD && self.recipient(name, &sent).is_none());
        let names = list(unsent.keys().map(|name| format!("{name:?}")));

        if sent.is_empty() {
            return (unsent.len() > 1).then(|| {
                Finding::warning(
                    format!(
                        "tocsin merges the alerts of the tenants {names}, because no entry sends {TENANT_HEADER}"
                    ),
                    "Give each tenant's alerts a label of their own. Otherwise one tenant can resolve another's.",
                )
            });
        }
        (!unsent.is_empty()).then(|| {
            Finding::failed(
                format!("no entry sends the tenant {names}, whose pushes are rejected"),
                &format!("Give each tenant an entry with its {TENANT_HEADER} in http_headers."),
            )
        })
    }
}

fn sent_tenants(config: &Config) -> BTreeSet<&str> {
    config.prometheus.as_ref().map(|file| file.alerting.tenants()).unwrap_or_default()
}
