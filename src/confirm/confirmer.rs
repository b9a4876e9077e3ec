//! The interface of confirmation: it takes what the daemon reads from the Alertmanagers, and
//! returns which alerts are overdue.
//!
//! One read of every Alertmanager is a *round*. The `Confirmer` does no I/O, so the daemon and the
//! tests drive the same code. It runs outside the engine and is never replayed. Each round
//! therefore ends by comparing its conclusions with what the engine has stored, and sends the
//! differences as inputs. After a restart, the first round continues from the stored values.

mod changes;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use super::clock::RoundClock;
use super::configs::{Configs, ReadConfig};
use super::decision::{
    AlertmanagerStatus, ConfirmationCounts, ConfirmationStates, Decision, PagerHealth,
};
use super::entry::Entry;
use super::facts::FactReader;
use super::listing::answers::{ListedAlert, Purpose, Question};
use super::margins::Margins;
use super::pagers::{PagerRouting, Routing};
use super::source::Reading;
use super::unknown::UnknownReason;
use crate::engine::SilenceTable;
use crate::engine::backup::failing_pagers::{FailingPager, FailingPagers};
use crate::engine::backup::forwarded::{Forwarded, ForwardedEntry, StoredReads};
use crate::engine::backup::need::overdue::EntryHash;
use crate::engine::backup::need::stored_evidence::StaleEntryGuard;
use crate::engine::backup::pagers::copies::Copies;
use crate::engine::{Paging, PagingFlags};
use crate::model::{
    AlertId, Confirmation, Destination, IntegrationId, LabelSet, Timestamp, Unreceived,
};

#[derive(Debug, Clone)]
pub struct ConfirmSettings {
    /// `--delivery.fallback-after`
    pub fallback_after: Duration,
    pub flags: PagingFlags,
}

/// Decides which alerts the Alertmanagers have delivered. A round calls, in order:
///
/// 1. [`Self::begin`].
/// 2. [`Self::configured`] and [`Self::read`] for each of [`Self::destinations`].
/// 3. [`Self::listed`] for each question of [`Self::apply_logs_and_ask`], and [`Self::decide`]. That
///    settles all pages.
/// 4. [`Self::listed`] for each of [`Self::view_questions`], and [`Self::decide_views`].
#[derive(Debug)]
pub struct Confirmer {
    settings: ConfirmSettings,
    /// Where each entry of `alerting.alertmanagers` sends alerts, in this round.
    routings: Vec<Routing>,
    /// The Alertmanagers' configurations.
    configs: Configs,
    /// Which alerts page under those configurations.
    paging: Arc<Paging>,
    /// What keeps an old log entry from confirming a new firing.
    stale_guard: StaleEntryGuard,
    /// What the engine had stored when the round began. `None` unless tocsin has a backup and
    /// confirms.
    stored: Option<StoredReads>,
    /// The failing pagers that the engine had stored when the round began.
    stored_failing: FailingPagers,
    /// See [`Self::recall_failing`].
    recalled: Vec<FailingPager>,
    clock: RoundClock,
    entries: BTreeMap<EntryHash, Entry>,
    /// The alerts that the engine treated as overdue when the round began.
    overdue: Vec<(AlertId, EntryHash)>,
    /// Records what each firing's outcome rests on.
    facts: FactReader,
    /// The purpose of the last questions, to which `listed` takes the answers.
    purpose: Purpose,
    /// The results of the last round, for the views and the metrics.
    states: ConfirmationStates,
    counts: ConfirmationCounts,
}

impl Confirmer {
    #[must_use]
    pub fn new(settings: ConfirmSettings, started_at: Timestamp) -> Self {
        let margins = Margins::new(settings.fallback_after);
        let paging = Paging::new(settings.flags.clone(), &[], &Copies::default());
        Self {
            settings,
            routings: Vec::new(),
            configs: Configs::default(),
            paging: Arc::new(paging),
            stale_guard: StaleEntryGuard::default(),
            stored: None,
            stored_failing: FailingPagers::new(),
            recalled: Vec::new(),
            clock: RoundClock {
                began_at: started_at,
                running_since: started_at,
                jumped_at: None,
                margins,
            },
            entries: BTreeMap::new(),
            overdue: Vec::new(),
            facts: FactReader::default(),
            purpose: Purpose::Paging,
            states: ConfirmationStates::default(),
            counts: ConfirmationCounts::default(),
        }
    }

    /// Takes a failing pager from the file in which release 0.5.0 stored them. The next round
    /// applies it.
    pub fn recall_failing(&mut self, pager: IntegrationId, since: Timestamp) {
        self.recalled.push(FailingPager {
            pager,
            since,
            reason: None,
            delivered_at: since,
            is_uncertain: false,
        });
    }

    /// Begins a round. Call this before the round's requests, so that every alert in `forwarded` was
    /// accepted before them.
    pub fn begin(&mut self, now: Timestamp, forwarded: Forwarded) {
        if now < self.clock.began_at {
            // The clock was set back, so no remembered time holds.
            self.entries.clear();
            self.facts = FactReader::default();
            self.stale_guard = StaleEntryGuard::default();
            self.clock.running_since = now;
            self.clock.jumped_at = Some(now);
        } else if !self.entries.is_empty() && forwarded.running_since > self.clock.running_since {
            // The engine has seen a gap in the clock since the last round.
            self.clock.jumped_at = Some(forwarded.running_since);
        }

        self.clock.began_at = now;
        self.clock.running_since = self.clock.running_since.max(forwarded.running_since);
        self.overdue = forwarded.overdue;
        self.facts.open = forwarded.open;

        // Only the first round restores these. Later ones know at least what is stored.
        if self.stored.is_none()
            && let Some(StoredReads { copies, stale_guard }) = &forwarded.stored
        {
            self.configs.copies = copies.clone();
            self.stale_guard = StaleEntryGuard::clone(stale_guard);
        }
        self.stored = forwarded.stored;
        self.stored_failing = forwarded.failing;

        self.begin_entries(forwarded.entries);
    }

    /// Begins the round at these entries, and forgets the others.
    fn begin_entries(&mut self, entries: Vec<ForwardedEntry>) {
        let mut old = std::mem::take(&mut self.entries);
        for forwarded in entries {
            let set = forwarded.rules.set;
            let entry = self.entries.entry(set).or_insert_with(|| {
                if let Some(known) = old.remove(&set) {
                    return known;
                }

                // A pager that was failing before a restart need not miss another page to show it.
                let mut entry = Entry::new(Arc::clone(&forwarded.rules));
                for failing in self.stored_failing.get(&set).into_iter().flatten() {
                    entry.health.recall(failing);
                }
                entry
            });

            for failing in &self.recalled {
                entry.health.recall(failing);
            }
            entry.begin(self.clock, forwarded);
        }
        self.recalled.clear();
    }

    /// The Alertmanagers that this round should read.
    #[must_use]
    pub fn destinations(&self) -> Vec<Destination> {
        let entries = self.entries.iter().flat_map(|(&set, entry)| {
            entry.sources.keys().map(move |url| Destination { set, url: Arc::clone(url) })
        });
        entries.collect()
    }

    /// Takes the configuration of an Alertmanager whose status was read.
    pub fn configured(&mut self, from: &Destination, config: ReadConfig) {
        self.configs.read(from, config, self.clock);
    }

    /// Takes an Alertmanager's status, log and counters. An error says why they cannot be read, and
    /// what to change.
    pub fn read(&mut self, from: &Destination, reading: Result<Reading, UnknownReason>) {
        if let Some(entry) = self.entries.get_mut(&from.set) {
            entry.read(self.clock, &from.url, reading, self.settings.flags.pagers.are_followed());
        }
    }

    /// Applies the logs. Returns which alerts each Alertmanager is to list, most urgent first.
    /// These are the unconfirmed alerts that can become overdue.
    pub fn apply_logs_and_ask(&mut self) -> Vec<(Destination, Vec<Question>)> {
        let routings = self.entries.values_mut().map(|entry| entry.update_routing(self.clock));
        let before = std::mem::replace(&mut self.routings, routings.collect());
        let has_new_copy = self.update_paging();
        self.update_stale_guard();

        // Whether an alert is misrouted depends on all entries, so a reload of one concerns them all.
        let is_same = |(old, new): (&Routing, &Routing)| {
            old.rules.set == new.rules.set && old.plans == new.plans
        };
        let is_reloaded = has_new_copy
            || before.len() != self.routings.len()
            || !before.iter().zip(&self.routings).all(is_same);

        let pagers = PagerRouting {
            paging: &self.paging,
            entries: &self.routings,
            has_backup: self.stored.is_some(),
        };
        for entry in self.entries.values_mut() {
            entry.apply_logs(self.clock, pagers, is_reloaded, &mut self.stale_guard);
        }
        self.ask(Purpose::Paging)
    }

    /// The same questions, for the unconfirmed alerts that cannot page.
    pub fn view_questions(&mut self) -> Vec<(Destination, Vec<Question>)> {
        self.ask(Purpose::Views)
    }

    fn ask(&mut self, purpose: Purpose) -> Vec<(Destination, Vec<Question>)> {
        self.purpose = purpose;
        let mut all = Vec::new();
        for (&set, entry) in &mut self.entries {
            for (url, questions) in entry.questions(purpose, self.clock) {
                all.push((Destination { set, url }, questions));
            }
        }
        all
    }

    /// Returns true if the copy of an entry's configuration has changed.
    fn update_paging(&mut self) -> bool {
        let before = self.paging.copies();
        let entries: Vec<_> = self.routings.iter().map(|entry| (*entry.rules).clone()).collect();
        let paging = self.configs.update(&self.settings.flags, &entries, self.clock);

        let sets = |paging: &Paging| Vec::from_iter(paging.entries().iter().map(|it| it.rules.set));
        let has_changed = before != self.configs.copies || sets(&paging) != sets(&self.paging);
        if has_changed {
            self.paging = Arc::new(paging);
        }
        has_changed
    }

    /// Records the newest log entries. Also forgets the pauses of alerts that neither tocsin nor
    /// any log still has.
    fn update_stale_guard(&mut self) {
        let mut known = HashSet::new();
        for (&set, entry) in &mut self.entries {
            entry.logs.recall_replaced(set, &mut self.stale_guard);
            let firing = entry.alerts.values().map(|firing| firing.hash);
            let hashes = firing.chain(entry.logs.listed_as_firing());
            known.extend(hashes.filter(|hash| self.stale_guard.pauses.contains_key(hash)));
        }

        // A log that cannot be read may list any alert.
        if self.entries.values().all(Entry::has_read_every_log) {
            self.stale_guard.retain_pauses(&known);
        }
        self.stale_guard.expire(&self.paging, self.clock);
    }

    /// Takes the answer to a question, or the reason why there is none.
    pub fn listed(
        &mut self,
        from: &Destination,
        question: &Question,
        alerts: Result<Vec<ListedAlert>, UnknownReason>,
    ) {
        if let Some(entry) = self.entries.get_mut(&from.set) {
            entry.listed(self.clock, &from.url, question, self.purpose, alerts);
        }
    }

    /// Decides which alerts are overdue.
    pub fn decide(&mut self) -> Decision {
        let mut decision = Decision::default();
        let pagers = PagerRouting {
            paging: &self.paging,
            entries: &self.routings,
            has_backup: self.stored.is_some(),
        };
        for entry in self.entries.values_mut() {
            entry.decide(Purpose::Paging, self.clock, pagers, &mut decision);
        }

        let facts = self.facts.end_round(&self.entries, &self.paging, self.clock);
        decision.inputs = self.changes(facts);

        self.collect_states();
        Decision { counts: self.counts, ..decision }
    }

    /// Ends the round with the states at integrations that are not pagers. It has no inputs for the engine.
    pub fn decide_views(&mut self) -> Decision {
        let mut decision = Decision::default();
        let pagers = PagerRouting {
            paging: &self.paging,
            entries: &self.routings,
            has_backup: self.stored.is_some(),
        };
        for entry in self.entries.values_mut() {
            entry.decide(Purpose::Views, self.clock, pagers, &mut decision);
            entry.sources.values_mut().for_each(|source| source.planner.end());
        }

        if self.entries.values().any(|entry| entry.has_purpose(Purpose::Views)) {
            self.collect_states();
        }
        Decision { counts: self.counts, ..decision }
    }

    /// Merges each firing alert's states at all entries, and counts the alerts by their worst
    /// state.
    fn collect_states(&mut self) {
        let mut states =
            HashMap::<LabelSet, Arc<[Confirmation]>>::with_capacity(self.states.0.len());
        let firings = self.entries.values().flat_map(|entry| entry.alerts.values());
        for firing in firings.filter(|firing| firing.is_firing()) {
            states
                .entry(firing.forwarded.alert.labels.clone())
                .and_modify(|known| *known = [&**known, &*firing.states].concat().into())
                .or_insert_with(|| Arc::clone(&firing.states));
        }

        self.counts = ConfirmationCounts::default();
        for (labels, of_alert) in &states {
            self.counts.add(labels, of_alert);
        }
        self.states = ConfirmationStates(Arc::new(states));
    }

    #[must_use]
    pub fn states(&self) -> ConfirmationStates {
        self.states.clone()
    }

    #[must_use]
    pub fn health(&self) -> PagerHealth {
        let mut health = PagerHealth::default();
        for entry in self.entries.values() {
            entry.report_health(self.clock, &mut health);
        }
        health
    }

    /// From when rounds should be more frequent: an alert is past `group_wait` and waits at a
    /// pager, or Alertmanager may be retrying its page or sending it late.
    #[must_use]
    pub fn urgent_from(&self) -> Option<Timestamp> {
        if self.facts.awaits_last_page {
            return Some(self.clock.began_at);
        }
        self.entries.values().filter_map(|entry| entry.due_at).min()
    }

    /// The Alertmanagers that have been read.
    #[must_use]
    pub fn alertmanagers(&self) -> Vec<AlertmanagerStatus> {
        let mut all = Vec::new();
        for (&set, entry) in &self.entries {
            for (url, source) in &entry.sources {
                let Some(status) = &source.status else { continue };
                all.push(AlertmanagerStatus {
                    destination: Destination { set, url: Arc::clone(url) },
                    plan: Arc::clone(&status.plan),
                    started_at: status.started_at,
                    reports_time_mutes: status.reports_time_mutes,
                });
            }
        }
        all
    }

    /// When each integration last delivered a firing alert, by the logs as last read.
    #[must_use]
    pub fn last_pages(&self) -> BTreeMap<IntegrationId, Timestamp> {
        let mut all = BTreeMap::<IntegrationId, Timestamp>::new();
        for (integration, &at) in self.entries.values().flat_map(|entry| &entry.logs.last_pages) {
            let last = all.entry(integration.clone()).or_default();
            *last = at.max(*last);
        }
        all
    }

    /// The silences that were read with each log, with the hash of its entry.
    #[must_use]
    pub fn silences(&self) -> Vec<([u8; 16], Arc<SilenceTable>)> {
        let mut all = Vec::new();
        for (&set, entry) in &self.entries {
            all.extend(entry.sources.values().map(|source| (set, Arc::clone(&source.silences))));
        }
        all
    }

    /// The notifications since tocsin's startup of alerts that it has not received.
    #[must_use]
    pub fn unreceived(&self) -> Vec<Unreceived> {
        self.entries
            .values()
            .flat_map(|entry| entry.logs.unreceived.notifications.clone())
            .collect()
    }

    /// What pages. It is the same `Arc` until a configuration changes.
    #[must_use]
    pub fn paging(&self) -> Arc<Paging> {
        Arc::clone(&self.paging)
    }
}
