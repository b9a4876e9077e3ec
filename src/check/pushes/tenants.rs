//! Decides which tenant a push belongs to, and reports the tenants that are unlisted or merged.
//! `config::tenant` leads a tenant's alerts to its entries.
//!
//! The alerts of a tenant that no entry sends never reach another tenant's entry. They are rejected
//! if nothing else can receive them.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::HeaderMap;

use crate::check::verdict::{Finding, list};
use crate::config::{Config, TENANT_HEADER, TenantRename};
use crate::daemon::{Handle, clock};
use crate::model::{Timestamp, truncate_for_display};

/// For how long a tenant's push counts in the check.
const PERIOD: Duration = Duration::from_hours(1);
const MAX_TENANTS: usize = 1000;

#[derive(Debug, thiserror::Error)]
#[error(
    "no entry of alerting.alertmanagers sends the tenant {0:?}; add one with that {TENANT_HEADER} \
     in its http_headers, or pass --alerts.rename-tenant"
)]
pub(crate) struct UnknownTenant(String);

/// The tenant that a push's alerts belong to.
#[derive(Debug)]
pub(crate) enum Tenant {
    /// An entry sends it.
    Sent(String),
    /// It may be the one whose file cannot be read. Rejecting its alerts could lose a page, and a
    /// 200 could be false. So they are stored, and the client is told to retry.
    Unverified(String),
    /// No entry sends it. Its alerts go to the entries without a tenant, and to tocsin's receivers.
    Unlisted(String),
}

impl Tenant {
    pub(crate) fn name(&self) -> &str {
        let (Self::Sent(name) | Self::Unverified(name) | Self::Unlisted(name)) = self;
        name
    }

    /// Why the client should retry.
    pub(crate) fn doubt(&self) -> Option<&'static str> {
        matches!(self, Self::Unverified(_)).then_some(
            "tocsin cannot read the file that names an entry's tenant; these alerts are stored, but \
             are forwarded only if it names this tenant",
        )
    }
}

#[derive(Debug)]
pub(crate) struct Tenants {
    /// When each tenant last pushed, since startup.
    last_pushes: Mutex<BTreeMap<String, Timestamp>>,
    renames: Vec<TenantRename>,
}

impl Tenants {
    pub(in crate::check) fn new(renames: Vec<TenantRename>) -> Self {
        Self { last_pushes: Mutex::default(), renames }
    }

    /// `None` unless both the push and an entry name a tenant.
    pub(crate) fn tenant_of(
        &self,
        daemon: &Handle,
        headers: &HeaderMap,
    ) -> Result<Option<Tenant>, UnknownTenant> {
        let Some(name) = headers.get(TENANT_HEADER).filter(|name| !name.is_empty()) else {
            return Ok(None);
        };
        let name = String::from_utf8_lossy(name.as_bytes());
        let name = TenantRename::apply(&self.renames, &name);
        self.record(name, clock::now());

        let prepared = daemon.prepared.borrow();
        let config = &prepared.config;
        let notifies = prepared.plan.is_some() && !prepared.is_shadow();
        match config.tenant_for(name) {
            Some(tenant) => Ok(Some(Tenant::Sent(tenant.to_owned()))),
            None if config.tenants().is_empty() => Ok(None),
            None if config.tenant_error().is_some() => {
                Ok(Some(Tenant::Unverified(name.to_owned())))
            }
            None if notifies || config.has_entry_for_all_tenants() => {
                Ok(Some(Tenant::Unlisted(name.to_owned())))
            }
            None => Err(UnknownTenant(truncate_for_display(name).into_owned())),
        }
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

    /// Only warns if no entry sends a tenant, because the Alertmanager then merges them anyway.
    pub(in crate::check) fn finding(&self, config: &Config, now: Timestamp) -> Option<Finding> {
        if let Some(error) = config.tenant_error() {
            return Some(Finding::failed(
                error,
                "Restore that file. The entry's alerts wait until then.",
            ));
        }

        let mut targets = self.renames.iter().map(TenantRename::target);
        if let Some(target) = targets.find(|name| config.tenant_for(name).is_none()) {
            return Some(Finding::failed(
                format!("no entry sends the tenant {target:?}, which --alerts.rename-tenant names"),
                &format!(
                    "Correct the flag, or add an entry with that {TENANT_HEADER} in http_headers."
                ),
            ));
        }

        let mut unsent = self.last_pushes().clone();
        unsent.retain(|name, at| now.since(*at) < PERIOD && config.tenant_for(name).is_none());
        let names = list(unsent.keys().map(|name| format!("{name:?}")));

        if config.tenants().is_empty() {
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
                format!("no entry sends the tenant {names}, which has pushed alerts"),
                &format!(
                    "Give each tenant an entry with its {TENANT_HEADER} in http_headers. To send one \
                     under another name, pass --alerts.rename-tenant=FROM=TO."
                ),
            )
        })
    }
}
