//! Runs the steps of a round of reads for one entry of `alerting.alertmanagers`.
//!
//! The Alertmanagers of an entry are replicas, and only one of them sends each notification. Judged
//! alone, each of the others would seem to have missed the page. So an `Entry` merges their
//! configurations, logs and counters, and judges each alert once.
//!
//! The `Confirmer` calls the steps in this order:
//!
//! 1. `begin` takes the alerts that the Alertmanagers have accepted.
//! 2. `read` takes each Alertmanager's status, log and counters, and `update_routing` merges their
//!    configurations.
//! 3. `apply_logs` routes the alerts, confirms those that a log lists, and updates the pagers'
//!    health.
//! 4. `questions` and `listed` find out which of the other alerts are muted.
//! 5. `decide` gives each alert its new state.
//!
//! Steps 4 and 5 run twice: for the alerts that can page, and then for the rest.

mod pager_health;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use smol_str::SmolStr;

use super::clock::RoundClock;
use super::decision::Decision;
use super::expectation::{Expectations, muted_routes};
use super::failing::entry::EntryHealth;
use super::firing::{ForwardedFiring, RoundPass};
use super::groups::{Groups, OpenGroup};
use super::listing::answers::{ListedAlert, Purpose, Question, alertname};
use super::listing::copied_mutes::CopiedInhibitors;
use super::logs::Logs;
use super::pagers::{PagerRouting, ReadFailure, Routing};
use super::round::Round;
use super::skipped::SkippedFirings;
use super::source::{Reading, Source};
use super::unknown::{NoLog, UnknownReason};
use crate::engine::backup::forwarded::ForwardedEntry;
use crate::engine::backup::need::stored_evidence::StaleEntryGuard;
use crate::engine::routing::alertmanager_entry::AlertmanagerEntry;
use crate::engine::{Plan, Report};
use crate::model::{AlertId, IntegrationId, Timestamp, UpstreamNotification};

#[derive(Debug)]
pub(super) struct Entry {
    /// The entry's identity and its relabeling.
    rules: Arc<AlertmanagerEntry>,
    /// The entry's Alertmanagers, by push URL.
    pub(super) sources: BTreeMap<Arc<str>, Source>,
    pub(super) alerts: BTreeMap<AlertId, Box<ForwardedFiring>>,
    pub(super) skipped: SkippedFirings,
    /// The distinct configurations of the Alertmanagers. They differ during a rollout.
    plans: Vec<Arc<Plan>>,
    /// The distinct destinations and timers of the alerts, which they share to save memory.
    expectations: Expectations,
    pub(super) logs: Logs,
    /// The notifications that this round's logs showed, until they are reported to the history.
    notifications: Vec<UpstreamNotification>,
    /// Which routes of `plans` a time interval mutes.
    muted_routes: Vec<bool>,
    /// Which integrations are failing.
    pub(super) health: EntryHealth,
    /// The reasons why an Alertmanager did not list some alerts in this round.
    unlisted: BTreeSet<Arc<str>>,
    /// When a read could first show that a pager has failed to deliver a waiting alert.
    pub(super) due_at: Option<Timestamp>,
}

impl Entry {
    pub(super) fn new(rules: Arc<AlertmanagerEntry>) -> Self {
        Self {
            rules,
            sources: BTreeMap::new(),
            alerts: BTreeMap::new(),
            skipped: SkippedFirings::default(),
            plans: Vec::new(),
            expectations: Expectations::new(),
            logs: Logs::default(),
            notifications: Vec::new(),
            muted_routes: Vec::new(),
            health: EntryHealth::default(),
            unlisted: BTreeSet::new(),
            due_at: None,
        }
    }

    /// Takes the entry's present Alertmanagers and alerts, and keeps what earlier rounds have
    /// learned about each.
    pub(super) fn begin(&mut self, clock: RoundClock, forwarded: ForwardedEntry) {
        let now = clock.began_at;
        self.due_at = None;
        self.unlisted.clear();
        self.logs.begin();

        let mut sources = std::mem::take(&mut self.sources);
        for (url, accepted_at) in forwarded.alertmanagers {
            let mut source = sources.remove(&url).unwrap_or_else(|| Source::new(now));
            source.alive_at = source.alive_at.max(accepted_at.unwrap_or_default());
            source.begin();
            self.sources.insert(url, source);
        }

        let round = Round::new(&self.sources, clock);
        let mut alerts = Vec::with_capacity(forwarded.alerts.len());
        for alert in forwarded.alerts {
            let mut firing = if let Some(mut known) = self.alerts.remove(&alert.id) {
                known.update(alert, &round);
                known
            } else if let Some(labels) = self.rules.relabel(&alert.alert.labels) {
                Box::new(ForwardedFiring::new(alert, labels))
            } else {
                continue;
            };
            if firing.is_firing() {
                firing.seen_firing_at = now;
            }
            alerts.push((firing.forwarded.id, firing));
        }
        self.alerts = BTreeMap::from_iter(alerts);
        self.skipped.begin(forwarded.skipped, &self.rules);
    }

    /// Takes one Alertmanager's status, log and counters, or the reason why they cannot be read.
    pub(super) fn read(
        &mut self,
        clock: RoundClock,
        url: &Arc<str>,
        reading: Result<Reading, UnknownReason>,
        is_log_optional: bool,
    ) {
        let Some(source) = self.sources.get_mut(url) else { return };
        match reading {
            Ok(reading) => self.logs.add(url, source.read(clock, reading, is_log_optional)),
            Err(reason) => source.error = Some(reason),
        }
    }

    /// Takes the configurations that were read in this round.
    pub(super) fn update_routing(&mut self, clock: RoundClock) -> Routing {
        if Round::new(&self.sources, clock).basis.needs_all_counters() {
            for source in self.sources.values_mut().filter(|source| source.has_log()) {
                if !source.counters.was_read_at(clock.began_at) {
                    let cause = "its /metrics cannot be read, nor can another Alertmanager's log";
                    source.error = Some(UnknownReason::new(cause, "let tocsin read either"));
                }
            }
        }

        let plans = distinct_plans(&Round::new(&self.sources, clock));
        // While all Alertmanagers are down, the last known routes still apply.
        if !plans.is_empty() {
            self.plans = plans;
        }

        Routing {
            rules: Arc::clone(&self.rules),
            plans: self.plans.clone(),
            failure: self.failure(),
        }
    }

    /// The push URL that stands for the entry: that of a readable Alertmanager, if there is one.
    fn url(&self) -> Arc<str> {
        let best = self.sources.iter().min_by_key(|(_, source)| source.error.is_some());
        best.map_or_else(Arc::default, |(url, _)| Arc::clone(url))
    }

    /// Set if no Alertmanager can be read.
    pub(super) fn failure(&self) -> Option<ReadFailure> {
        let url = self.url();
        match self.sources.get(&url) {
            Some(source) => Some((url, source.error.as_ref()?.text())),
            None => Some((url, "no Alertmanager is discovered".into())),
        }
    }

    /// The alert's group at the pager's receiver, if it has only one there.
    pub(super) fn open_group(&self, id: AlertId, pager: &IntegrationId) -> Option<&OpenGroup> {
        let labels = &self.alerts.get(&id)?.labels;
        self.logs.activity.open_group(&self.plans, labels, &pager.receiver)
    }

    /// Returns true if this round has read the log of each Alertmanager that has one.
    pub(super) fn has_read_every_log(&self) -> bool {
        let is_read = |source: &Source| {
            source.has_log() || matches!(source.no_log, Some(NoLog::ClusteringOff(_)))
        };
        !self.sources.is_empty() && self.sources.values().all(is_read)
    }

    /// Applies the logs, and notes which alerts the Alertmanagers are to be asked about.
    /// `is_reloaded` is true if the configuration of any entry has changed.
    pub(super) fn apply_logs(
        &mut self,
        clock: RoundClock,
        pagers: PagerRouting<'_>,
        is_reloaded: bool,
        stale_guard: &mut StaleEntryGuard,
    ) {
        let round = Round::new(&self.sources, clock);

        // A time interval that begins or ends changes which routes count, as a reload does.
        let muted_before =
            std::mem::replace(&mut self.muted_routes, muted_routes(&self.plans, clock.began_at));
        let is_reloaded = is_reloaded || muted_before != self.muted_routes;
        if is_reloaded {
            self.expectations.clear();
        }

        for firing in self.alerts.values_mut() {
            let may_have_moved = firing.is_firing() && (is_reloaded || !firing.is_routed);
            if may_have_moved || firing.deliveries.is_empty() {
                firing.route(&self.plans, pagers, &mut self.expectations, &round);
            }
            stale_guard.track_pauses(firing, &round);
        }

        // Without any log, the entries that confirm alerts would seem to have been replaced.
        if round.has_any_log() {
            // `Logs::apply` consumes the entries.
            self.notifications = self.skipped.apply(&self.logs, &self.plans);
            let firings = self.alerts.values_mut().map(Box::as_mut).collect();
            self.notifications.extend(self.logs.apply(firings, &self.plans, pagers.paging, &round));
        }

        // The logs come first, so that a delivery counts before the failures that preceded it.
        if self.failure().is_none() {
            let routed = pager_health::routed(&self.plans, &self.logs, pagers, &round);
            self.health.update(&routed, &round.reads());
        }

        for firing in self.alerts.values_mut().filter(|firing| firing.is_firing()) {
            firing.update_purpose(pagers, &self.health, &round);
        }
    }

    /// The questions with this purpose, by the push URL of each Alertmanager that could be read.
    pub(super) fn questions(
        &mut self,
        purpose: Purpose,
        clock: RoundClock,
    ) -> Vec<(Arc<str>, Vec<Question>)> {
        let sizes = self.listing_sizes(purpose);
        let mut all = Vec::new();
        for (url, source) in self.sources.iter_mut().filter(|(_, source)| source.error.is_none()) {
            let questions = source.planner.plan(&sizes, purpose, clock.began_at);
            if !questions.is_empty() {
                all.push((Arc::clone(url), questions));
            }
        }
        all
    }

    /// The names to ask about, each with its number of firing alerts. Alertmanager lists all alerts
    /// of a name, including those that tocsin does not ask about.
    fn listing_sizes(&self, purpose: Purpose) -> BTreeMap<SmolStr, usize> {
        let mut sizes: BTreeMap<SmolStr, usize> = BTreeMap::new();
        for firing in self.firing().filter(|firing| firing.purpose == Some(purpose)) {
            sizes.insert(alertname(&firing.labels).into(), 0);
        }

        for firing in self.firing() {
            if let Some(size) = sizes.get_mut(alertname(&firing.labels)) {
                *size += 1;
            }
        }
        sizes
    }

    fn firing(&self) -> impl Iterator<Item = &ForwardedFiring> {
        self.alerts.values().map(Box::as_ref).filter(|firing| firing.is_firing())
    }

    /// Returns true if this round asks about any alert for this purpose.
    pub(super) fn has_purpose(&self, purpose: Purpose) -> bool {
        self.firing().any(|firing| firing.purpose == Some(purpose))
    }

    /// Takes one Alertmanager's answer to a question.
    pub(super) fn listed(
        &mut self,
        clock: RoundClock,
        url: &Arc<str>,
        question: &Question,
        purpose: Purpose,
        alerts: Result<Vec<ListedAlert>, UnknownReason>,
    ) {
        let Some(source) = self.sources.get_mut(url) else { return };
        source.listed(clock, question, purpose, alerts);
    }

    /// Advances the states that the questions with this purpose were for.
    pub(super) fn decide(
        &mut self,
        purpose: Purpose,
        clock: RoundClock,
        pagers: PagerRouting<'_>,
        decision: &mut Decision,
    ) {
        self.report_reads(clock, decision);

        let mut pass = RoundPass {
            purpose,
            round: Round::new(&self.sources, clock),
            pagers,
            health: &self.health,
            groups: Groups::new(&self.plans, &self.logs.activity),
            copied: CopiedInhibitors::new(&self.plans),
            entry_url: self.url(),
            entry_failure: self.failure(),
        };
        if purpose == Purpose::Paging {
            self.prepare(&mut pass);
            for firing in self.alerts.values_mut().filter(|firing| !firing.is_firing()) {
                firing.states = Arc::default();
            }
        }

        for firing in self.alerts.values_mut().filter(|firing| firing.is_firing()) {
            if purpose == Purpose::Views && firing.purpose != Some(Purpose::Views) {
                continue;
            }

            let states = firing.conclude(&pass);
            firing.report_changes(&states, decision);
            if *firing.states != *states {
                firing.states = states.into();
            }
            if let Some(due_at) = firing.due_at(&pass) {
                self.due_at = Some(self.due_at.unwrap_or(due_at).min(due_at));
            }
        }

        // An overdue alert counts against its pager only if no unread log could confirm it.
        if purpose == Purpose::Paging && pass.round.has_logs() {
            self.note_overdue();
        }
    }

    /// Reports the notifications that the logs showed, and the reads that failed.
    fn report_reads(&mut self, clock: RoundClock, decision: &mut Decision) {
        let notifications = self.notifications.drain(..).map(Box::new);
        decision.reports.extend(notifications.map(Report::NotifiedByAlertmanager));

        for (url, source) in &self.sources {
            self.unlisted.extend(source.planner.answers.gaps().map(UnknownReason::text));
            if let Some(reason) = source.failure(clock.began_at) {
                decision.unreadable.push((Arc::clone(url), reason.clone()));
            }
        }
    }

    /// Collects which groups are occupied, and which alerts can inhibit others. Both visit every
    /// alert, so they are skipped unless a decision needs them.
    fn prepare(&self, pass: &mut RoundPass<'_>) {
        let needs_groups = self.alerts.values().any(|firing| {
            firing.deliveries.iter().any(|delivery| firing.waits_at_suspect_pager(delivery, pass))
        });

        for (&id, firing) in &self.alerts {
            if needs_groups {
                firing.occupy_groups(pass);
            }

            // tocsin applies the inhibition rules itself to the alerts that were not listed.
            let has_timed_out = firing.forwarded.alert.timeout && !firing.forwarded.is_valid;
            if !self.unlisted.is_empty() && firing.is_firing() && !has_timed_out {
                pass.copied.add_source(id, &firing.forwarded.alert, &firing.labels);
            }
        }
    }
}

fn distinct_plans(round: &Round<'_>) -> Vec<Arc<Plan>> {
    let mut plans: Vec<Arc<Plan>> = Vec::new();
    for status in round.sources.iter().filter_map(|(_, source)| source.status.as_ref()) {
        if !plans.contains(&status.plan) {
            plans.push(Arc::clone(&status.plan));
        }
    }
    plans
}
