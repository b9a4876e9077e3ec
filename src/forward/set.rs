//! The Alertmanagers of one `alerting.alertmanagers` entry.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::alertmanager::Alertmanager;
use super::config::SetConfig;
use super::post::Post;
use super::target::{alertmanagers_from_group, is_own};
use super::view::TargetRule;
use crate::discovery::{Failure, TargetGroup};
use crate::model::{Accepted, Alert, RelabelRule, relabel_for_entry};

/// How many invalid targets of a set are reported.
const MAX_ERRORS: usize = 10;
/// Each Alertmanager has a queue and a state for every alert, so the wrong discovery file would stall
/// the engine.
const MAX_TARGETS: usize = 200;

/// The changes found by [`AlertmanagerSet::sync`].
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Synced {
    pub(super) appeared: Vec<Arc<str>>,
    pub(super) disappeared: Vec<Arc<str>>,
    /// Targets dropped because they are this tocsin's own listeners.
    pub(super) own: Vec<Arc<str>>,
    /// Targets that are not addresses, and were not there at the last sync.
    pub(super) errors: Vec<Failure>,
}

/// A config entry and the client for its Alertmanagers.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) config: SetConfig,
    pub(super) client: Arc<dyn Post>,
    /// The `alert_relabel_configs` of every entry.
    all_rules: Arc<[Vec<RelabelRule>]>,
}

impl Entry {
    /// Applies `alert_relabel_configs`. Returns the kept and the dropped states.
    pub(super) fn relabel(&self, states: Vec<Accepted>) -> (Vec<Accepted>, Vec<Accepted>) {
        if !self.relabels() {
            return (states, Vec::new());
        }

        let (mut kept, mut dropped) = (Vec::with_capacity(states.len()), Vec::new());
        for mut state in states {
            let all = self.all_rules.iter().map(Vec::as_slice);
            match relabel_for_entry(&self.config.alert_relabel_configs, all, &state.alert.labels) {
                Some(labels) => {
                    if labels != state.alert.labels {
                        state.alert = Arc::new(Alert { labels, ..Alert::clone(&state.alert) });
                    }
                    kept.push(state);
                }
                None => dropped.push(state),
            }
        }
        (kept, dropped)
    }

    /// Whether the entry has `alert_relabel_configs`.
    pub(super) fn relabels(&self) -> bool {
        !self.config.alert_relabel_configs.is_empty()
    }
}

/// The Alertmanagers discovered for one config entry.
#[derive(Debug)]
pub(super) struct AlertmanagerSet {
    pub(super) entry: Arc<Entry>,
    pub(super) alertmanagers: BTreeMap<Arc<str>, Alertmanager>,
    /// The dropped targets, by their URLs before relabeling.
    pub(super) dropped: Vec<Arc<str>>,
    /// The rules that dropped them.
    pub(super) dropped_by: BTreeSet<TargetRule>,
    /// The targets that are not addresses.
    pub(super) errors: Vec<Failure>,
    /// The longest `resolve_timeout` of its Alertmanagers, as last read.
    pub(super) resolve_timeout: Option<Duration>,
}

impl AlertmanagerSet {
    pub(super) fn new(config: SetConfig, client: Arc<dyn Post>) -> Self {
        Self {
            entry: Arc::new(Entry { config, client, all_rules: Arc::default() }),
            alertmanagers: BTreeMap::new(),
            dropped: Vec::new(),
            dropped_by: BTreeSet::new(),
            errors: Vec::new(),
            resolve_timeout: None,
        }
    }

    /// An unchanged entry outlives a reload, which may change the others, and with them its own
    /// implicit `rules`.
    pub(super) fn set_rules(
        &mut self,
        rules: Vec<RelabelRule>,
        all_rules: Arc<[Vec<RelabelRule>]>,
    ) {
        let config = SetConfig { alert_relabel_configs: rules, ..self.entry.config.clone() };
        let client = Arc::clone(&self.entry.client);
        self.entry = Arc::new(Entry { config, client, all_rules });
    }

    /// The Alertmanagers that alerts are sent to.
    pub(super) fn active(&self) -> impl Iterator<Item = &Alertmanager> {
        self.alertmanagers.values()
    }

    pub(super) fn active_mut(&mut self) -> impl Iterator<Item = &mut Alertmanager> {
        self.alertmanagers.values_mut()
    }

    /// Computes the active and dropped targets of `groups`. Existing Alertmanagers are left
    /// unchanged: the caller inserts those that appeared and removes those that disappeared.
    pub(super) fn sync(&mut self, groups: &[TargetGroup], listeners: &[SocketAddr]) -> Synced {
        let mut synced = Synced::default();
        let mut active: BTreeSet<Arc<str>> = BTreeSet::new();
        self.dropped.clear();
        self.dropped_by.clear();
        let known_errors = std::mem::take(&mut self.errors);

        for group in groups {
            let urls = alertmanagers_from_group(group, &self.entry.config);
            active.extend(urls.active);
            self.dropped.extend(urls.dropped);
            self.dropped_by.extend(urls.dropped_by);
            for error in urls.errors.iter().take(MAX_ERRORS - self.errors.len()) {
                let source = match group.file() {
                    Some(path) => format!("file {path}"),
                    None => format!("the entry at {}", self.entry.config.position),
                };
                self.errors.push(Failure { source, error: error.to_string() });
            }
        }

        if active.len() > MAX_TARGETS {
            let source = format!("the entry at {}", self.entry.config.position);
            let error = format!(
                "{} Alertmanagers were discovered, but the limit is {MAX_TARGETS}; keeping the \
                 previous ones. Check that discovery lists only Alertmanagers",
                active.len()
            );
            self.errors.push(Failure { source, error });
            active = self.alertmanagers.keys().cloned().collect();
        }

        synced.errors.extend(self.errors.iter().filter(|it| !known_errors.contains(it)).cloned());

        let (own, active): (BTreeSet<_>, BTreeSet<_>) =
            active.into_iter().partition(|url| is_own(url, listeners));
        self.dropped.extend(own.iter().cloned());
        synced.own.extend(own);

        synced
            .appeared
            .extend(active.iter().filter(|url| !self.alertmanagers.contains_key(*url)).cloned());
        synced
            .disappeared
            .extend(self.alertmanagers.keys().filter(|url| !active.contains(*url)).cloned());
        synced
    }
}
