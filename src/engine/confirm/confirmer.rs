//! Runs the rounds of all entries.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use super::clock::Clock;
pub use super::decision::{ConfirmationCounts, ConfirmationStates, Decision};
use super::entry::Entry;
use super::forwarded::Forwarded;
use super::pagers::{Pagers, Routing, excludes_all};
use super::source::{ListedAlert, Reading};
use crate::engine::fallback::overdue::{EntryHash, OverdueChanges};
use crate::engine::routing::plan::Plan;
use crate::model::{
    AlertId, Confirmation, Destination, LabelSet, Matchers, Regex, Timestamp, Unreceived,
};

#[derive(Debug, Clone)]
pub struct ConfirmSettings {
    /// `--delivery.fallback-after`
    pub fallback_after: Duration,
    /// `--delivery.confirm-only`
    pub only: Option<Regex>,
    /// `--delivery.must-page`
    pub must_page: Vec<Matchers>,
}

/// Decides which alerts the Alertmanagers have delivered. A round calls, in order: [`Self::begin`],
/// [`Self::read`] for each of [`Self::destinations`], [`Self::listed`] for each of
/// [`Self::questions`], and [`Self::decide`].
#[derive(Debug)]
pub struct Confirmer {
    settings: ConfirmSettings,
    /// Of each entry, in this round.
    routings: Vec<Routing>,
    excludes_all: bool,
    clock: Clock,
    entries: BTreeMap<EntryHash, Entry>,
    /// What the fallback treated as overdue when the round began.
    overdue: Vec<(AlertId, EntryHash)>,
    states: ConfirmationStates,
}

impl Confirmer {
    #[must_use]
    pub fn new(settings: ConfirmSettings, started_at: Timestamp) -> Self {
        let fallback_after = settings.fallback_after;
        Self {
            settings,
            routings: Vec::new(),
            excludes_all: false,
            clock: Clock { began_at: started_at, running_since: started_at, fallback_after },
            entries: BTreeMap::new(),
            overdue: Vec::new(),
            states: ConfirmationStates::default(),
        }
    }

    /// Must precede the round's requests, so that they begin after every acceptance that counts.
    pub fn begin(&mut self, now: Timestamp, forwarded: Forwarded) {
        if now < self.clock.began_at {
            // The clock was set back, so no remembered time holds.
            self.entries.clear();
            self.clock.running_since = now;
        }
        let last_round = std::mem::replace(&mut self.clock.began_at, now);
        self.clock.running_since = self.clock.running_since.max(forwarded.running_since);
        self.overdue = forwarded.overdue;
        let mut old = std::mem::take(&mut self.entries);
        for forwarded in forwarded.entries {
            let set = forwarded.rules.set;
            let new = || Entry::new(Arc::clone(&forwarded.rules));
            let entry =
                self.entries.entry(set).or_insert_with(|| old.remove(&set).unwrap_or_else(new));
            entry.begin(self.clock, last_round, forwarded);
        }
    }

    #[must_use]
    pub fn destinations(&self) -> Vec<Destination> {
        let entries = self.entries.iter().flat_map(|(&set, entry)| {
            entry.sources.keys().map(move |url| Destination { set, url: Arc::clone(url) })
        });
        entries.collect()
    }

    /// An error says why the Alertmanager cannot be read, and what to change.
    pub fn read(&mut self, from: &Destination, reading: Result<Reading, Arc<str>>) {
        if let Some(entry) = self.entries.get_mut(&from.set) {
            entry.read(self.clock, &from.url, reading);
        }
    }

    /// The `alertname`s whose groups each Alertmanager is to list. An alert without one has `""`.
    pub fn questions(&mut self) -> Vec<(Destination, BTreeSet<SmolStr>)> {
        let routings = self.entries.values_mut().map(|entry| entry.update_routing(self.clock));
        let before = std::mem::replace(&mut self.routings, routings.collect());
        let is_same = |(old, new): (&Routing, &Routing)| {
            (old.rules.set, &old.plans) == (new.rules.set, &new.plans)
        };
        let is_reloaded =
            before.len() != self.routings.len() || !before.iter().zip(&self.routings).all(is_same);
        self.excludes_all = excludes_all(self.settings.only.as_ref(), &self.routings);
        let pagers = self.settings.pagers(&self.routings, self.excludes_all);
        let mut questions = Vec::new();
        for (&set, entry) in &mut self.entries {
            entry.ask(self.clock, pagers, is_reloaded);
            for (url, source) in &entry.sources {
                if !source.asked.is_empty() {
                    let to = Destination { set, url: Arc::clone(url) };
                    questions.push((to, source.asked.clone()));
                }
            }
        }
        questions
    }

    pub fn listed(&mut self, from: &Destination, alerts: Result<Vec<ListedAlert>, Arc<str>>) {
        let entry = self.entries.get_mut(&from.set);
        if let Some(source) = entry.and_then(|entry| entry.sources.get_mut(&from.url)) {
            source.listed(self.clock.began_at, alerts);
        }
    }

    pub fn decide(&mut self) -> Decision {
        let mut decision = Decision { excludes_all: self.excludes_all, ..Decision::default() };
        let pagers = self.settings.pagers(&self.routings, self.excludes_all);
        let mut changes = OverdueChanges::default();
        let mut states: HashMap<LabelSet, Arc<[Confirmation]>> = HashMap::new();
        let mut texts = HashSet::<Arc<str>>::new();
        for (&set, entry) in &mut self.entries {
            for (id, reason) in entry.decide(self.clock, pagers, &mut decision) {
                let reason = texts.get(&*reason).cloned().unwrap_or_else(|| reason.into());
                texts.insert(Arc::clone(&reason));
                changes.reasons.push((id, reason));
            }
            for (&id, firing) in &entry.alerts {
                let Some(sequence) = firing.forwarded.firing else { continue };
                match (firing.forwarded.is_overdue, firing.is_overdue()) {
                    (false, Some(true)) => changes.added.push((id, set, sequence.0)),
                    (true, Some(false)) => changes.removed.push((id, set)),
                    _ => {}
                }
                let labels = firing.forwarded.alert.labels.clone();
                let at_all_entries = match states.get(&labels) {
                    Some(known) => [&**known, &*firing.states].concat().into(),
                    None => Arc::clone(&firing.states),
                };
                states.insert(labels, at_all_entries);
            }
        }
        changes
            .removed
            .extend(self.overdue.iter().filter(|(_, set)| !self.entries.contains_key(set)));
        decision.overdue = changes.into_option();
        for of_alert in states.values() {
            decision.counts.add(of_alert);
        }
        self.states = ConfirmationStates(Arc::new(states));
        decision
    }

    #[must_use]
    pub fn states(&self) -> ConfirmationStates {
        self.states.clone()
    }

    /// The notifications since tocsin's startup of alerts that it has not received.
    #[must_use]
    pub fn unreceived(&self) -> Vec<Unreceived> {
        self.entries
            .values()
            .flat_map(|entry| entry.logs.unreceived.notifications.clone())
            .collect()
    }

    /// The configurations of all entries, as last read.
    #[must_use]
    pub fn plans(&self) -> Vec<Arc<Plan>> {
        self.routings.iter().flat_map(|entry| entry.plans.clone()).collect()
    }
}

impl ConfirmSettings {
    /// If `--delivery.confirm-only` excludes all integrations, the flag is wrong and not the routes.
    fn pagers<'a>(&'a self, entries: &'a [Routing], excludes_all: bool) -> Pagers<'a> {
        let must_page = if excludes_all { &[] } else { &self.must_page[..] };
        Pagers { only: self.only.as_ref(), must_page, entries }
    }
}
