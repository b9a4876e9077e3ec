//! The parsed configuration files, and the questions that span several of them.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::alerting::AlertmanagerConfig;
use super::alertmanager::{AlertmanagerFile, ReceiverConfig, lint};
use super::error::ConfigError;
use super::kind::FileKind;
use super::prometheus::PrometheusConfig;
use super::tocsin::TocsinFile;
use super::warning::{Remarks, Warning};
use crate::model::Timestamp;

/// The current configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Config {
    /// From a `prometheus.yml`. Enables forwarding.
    pub prometheus: Option<Arc<PrometheusConfig>>,
    /// From an `alertmanager.yml`: the backup, or the routes of a replacement or a shadow.
    pub alertmanager: Option<Arc<AlertmanagerFile>>,
    /// From `--delivery.local-routes`.
    pub local_routes: Option<Arc<AlertmanagerFile>>,
    /// From every file in the format of `tocsin.yml`.
    pub tocsin: Option<Arc<TocsinFile>>,
    /// The source files, each with its MD5.
    pub files: Vec<(FileKind, PathBuf, String)>,
    /// Those of the files for which a [stand-in](super::StandIn) was read.
    pub disabled: Vec<PathBuf>,
}

impl Config {
    /// The files with routes. The backup's comes first.
    pub fn roots(&self) -> impl Iterator<Item = &AlertmanagerFile> {
        self.alertmanager.iter().chain(&self.local_routes).map(Arc::as_ref)
    }

    /// The file whose global settings apply: the only one with routes, or else the backup's.
    #[must_use]
    pub fn leading_root(&self) -> Option<&Arc<AlertmanagerFile>> {
        self.alertmanager.as_ref().or(self.local_routes.as_ref())
    }

    /// Returns true if a [stand-in](super::StandIn) was read in place of this file.
    #[must_use]
    pub fn is_disabled(&self, path: &Path) -> bool {
        self.disabled.iter().any(|it| it == path)
    }

    /// The index of the root whose templates a receiver uses.
    #[must_use]
    pub fn root_of(&self, receiver: &str) -> usize {
        if self.roots().count() < 2 {
            return 0;
        }
        let own = self.roots().position(|file| file.receivers.iter().any(|it| it.name == receiver));
        own.or_else(|| Some(self.tocsin.as_ref()?.extends)).unwrap_or(0)
    }

    /// The history, the metrics and escalation rules know a receiver only by its name.
    pub(super) fn set_local_routes(&mut self, file: AlertmanagerFile) -> Result<(), ConfigError> {
        let of_backup = self.alertmanager.iter().flat_map(|file| &file.receivers);
        let by_name: HashMap<_, _> = of_backup.map(|it| (&it.name, it)).collect();
        for receiver in &file.receivers {
            if let Some(other) = by_name.get(&receiver.name)
                && !(receiver.integrations.is_empty() && other.integrations.is_empty())
            {
                let message = format!(
                    "receiver {:?} is also defined at {}; rename one of the two",
                    other.name, other.position
                );
                return Err(ConfigError::at(&receiver.position, message));
            }
        }
        self.local_routes = Some(Arc::new(file));
        Ok(())
    }

    /// Returns true if an alert can be delivered anywhere: Alertmanagers are configured, or a
    /// receiver with an integration is in use.
    #[must_use]
    pub fn delivers(&self) -> bool {
        let notifies = |receiver: &ReceiverConfig| {
            !receiver.integrations.is_empty() && self.uses(&receiver.name)
        };
        self.forwards() || self.receivers().any(notifies)
    }

    /// The `receivers` and the `extra_receivers`.
    pub fn receivers(&self) -> impl Iterator<Item = &ReceiverConfig> {
        let extra = self.tocsin.iter().flat_map(|file| &file.extra_receivers);
        self.roots().flat_map(|file| &file.receivers).chain(extra)
    }

    /// Returns true if a route or an escalation rule leads to this receiver.
    #[must_use]
    pub fn uses(&self, receiver: &str) -> bool {
        self.roots().any(|file| file.is_routed(receiver))
            || self.tocsin.as_ref().is_some_and(|file| file.escalates_to(receiver))
    }

    /// Returns true if `alerting.alertmanagers` has an entry.
    #[must_use]
    pub fn forwards(&self) -> bool {
        self.prometheus.as_ref().is_some_and(|file| !file.alerting.alertmanagers.is_empty())
    }

    /// The first of [`Self::tenant_errors`].
    #[must_use]
    pub fn tenant_error(&self) -> Option<String> {
        self.tenant_errors().next()
    }

    /// Why the tenants of entries are unknown, each with its entry's position.
    pub(crate) fn tenant_errors(&self) -> impl Iterator<Item = String> {
        let entries = self.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
        entries.filter_map(|it| Some(format!("{}: {}", it.position, it.tenant_error.as_ref()?)))
    }

    /// The warnings and file references of each file.
    pub fn remarks(&self) -> impl Iterator<Item = &Remarks> {
        let prometheus = self.prometheus.iter().map(|file| &file.remarks);
        let alertmanager = self.roots().map(|file| &file.remarks);
        prometheus.chain(alertmanager).chain(self.tocsin.iter().map(|file| &file.remarks))
    }

    /// Replaces the values of expanded environment variables in a message with their names.
    #[must_use]
    pub fn redact(&self, message: &str) -> String {
        self.remarks()
            .fold(message.to_owned(), |message, remarks| remarks.variables.redact(&message))
    }

    /// The findings that only `check-config --lint` reports.
    #[must_use]
    pub fn lint(&self, now: Timestamp) -> Vec<Warning> {
        let entries = self.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
        let mut findings: Vec<_> = entries.flat_map(AlertmanagerConfig::cluster_ports).collect();
        for file in self.roots() {
            findings.extend(lint::findings(file, |receiver| self.uses(receiver)));
            let rules = self.tocsin.as_ref().map_or(&[][..], |file| &file.escalations);
            findings.extend(lint::ended_intervals(file, rules, now));
        }
        findings.iter_mut().for_each(|found| found.message = self.redact(&found.message));
        findings
    }
}
