//! Converts the server's flags to the options of the journal, the history and the engine.

use std::sync::Arc;

use super::clock;
use super::host::{memory, open_files};
use crate::engine::{self, MatcherDefinition, Pagers, PagingFlags, StoreLimits};
use crate::flags::Options;
use crate::model::{MatchType, Matcher, MatcherMode, Matchers};
use crate::{history, journal};

impl Options {
    /// The flags that say what pages.
    pub(crate) fn paging_flags(&self) -> PagingFlags {
        let pagers = self
            .backup
            .pagers
            .as_ref()
            .map_or(Pagers::All, |it| Pagers::Followed(it.regex.clone()));
        PagingFlags {
            pagers,
            must_page: self.backup.must_page.clone(),
            fallback_on: self.backup.fallback_on.clone(),
            dead_mans_switches: self.alerts.dead_mans_switches.clone(),
        }
    }

    pub(crate) fn journal(&self) -> journal::Options {
        journal::Options {
            retention_bytes: self.storage.journal_size,
            retention_age: self.storage.journal_time,
            ..journal::Options::default()
        }
    }

    /// Returns `None` if the history is disabled.
    pub(crate) fn history(&self) -> Option<history::Settings> {
        self.storage.history.then(|| history::Settings {
            directory: self.storage.path.clone(),
            retention_time: self.storage.history_time,
            retention_bytes: self.storage.history_size,
            rebuild_memory_bytes: self.store().max_bytes / 4,
            clock: clock::now,
        })
    }

    /// The limits of the alert store.
    pub fn store(&self) -> StoreLimits {
        let except =
            self.alerts.timeout_grace_except.iter().filter(|matchers| !matchers.is_empty());
        let flags = self.paging_flags();
        let switches = flags
            .switch_names()
            .filter_map(|name| Matcher::new(MatchType::Equal, "alertname", name).ok())
            .map(|matcher| Matchers::from(vec![matcher]));
        StoreLimits {
            max_alerts: self.alerts.max,
            max_bytes: self.alerts.max_bytes.unwrap_or_else(|| memory::available() / 2),
            per_alertname: usize::try_from(self.alerts.per_alertname_limit).unwrap_or(0),
            retry_resolved_for: self.forwarding.resolved_retention,
            late_max_age: self.forwarding.late_max_age,
            keep_resolved_for: self
                .alerts
                .gc_interval
                .unwrap_or_else(|| StoreLimits::default().keep_resolved_for),
            timeout_grace: self.alerts.timeout_grace,
            timeout_grace_except: except.cloned().chain(switches).collect(),
            switches: flags.switch_names().map(str::to_owned).collect(),
        }
    }

    /// The engine's options for a replacement of Alertmanager, or a shadow.
    pub fn delivery(&self) -> engine::Options {
        engine::Options {
            max_aggregation_groups: self.notifications.max_aggregation_groups,
            start_delay: self.notifications.start_delay,
            resolve_when_muted: self.notifications.resolve_when_muted,
            retention: self.storage.retention,
            maintenance_interval: self.storage.maintenance_interval,
            max_silences: self.notifications.max_silences,
            max_silence_size_bytes: self.notifications.max_silence_size,
            peer_timeout: self.cluster.peer_timeout,
            classic_mode: self.config.features.matcher_mode == MatcherMode::Classic,
            shadow: self.is_shadow(),
            max_requests: open_files::max_requests(),
            ..engine::Options::default()
        }
    }

    /// The engine's options for the local routes called `name`.
    pub(crate) fn local_routes(&self, name: Arc<str>) -> engine::Options {
        let pagers = self.backup.pagers.as_ref().map(|it| it.regex.source().to_owned());
        engine::Options { local_name: Some(name), pagers, ..self.delivery() }
    }

    /// The engine's options for the backup called `name`.
    pub(crate) fn backup(&self, name: Arc<str>) -> engine::Options {
        let definitions =
            |matchers: &Matchers| matchers.iter().map(MatcherDefinition::from).collect();
        let mut options = engine::Options {
            fallback_after: Some(self.backup.fallback_after),
            fallback_name: Some(name),
            fallback_on: self.backup.fallback_on.iter().map(definitions).collect(),
            confirms: self.backup.confirm,
            ..self.delivery()
        };
        if let Some(pagers) = &self.backup.pagers {
            options.pagers = Some(pagers.regex.source().to_owned());
            options.must_page = self.backup.must_page.iter().map(definitions).collect();
            options.dead_mans_switches.clone_from(&self.alerts.dead_mans_switches);
        }
        options
    }
}
