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

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use smol_str::SmolStr;

use super::clock::Clock;
use super::decision::{Decision, PagerHealth};
use super::expectation::{Expectations, muted_routes, normal_deadline};
use super::firing::{ForwardedFiring, RoundPass};
use super::forwarded::ForwardedEntry;
use super::groups::{Groups, OpenGroup};
use super::listing::answers::{ListedAlert, Purpose, Question, alertname};
use super::listing::copied_mutes::CopiedInhibitors;
use super::logs::Logs;
use super::pagers::{PagerRouting, ReadFailure, Routing};
use super::round::Round;
use super::source::{Reading, Source};
use super::unknown::{NoLog, UnknownReason};
use crate::engine::backup::failing::health::{EntryHealth, RoutedIntegration};
use crate::engine::backup::need::stored_evidence::StaleEntryGuard;
use crate::engine::report::Report;
use crate::engine::routing::alertmanager_entry::AlertmanagerEntry;
use crate::engine::routing::plan::Plan;
use crate::model::{AlertId, IntegrationId, Timestamp, UpstreamNotification};

#[derive(Debug)]
pub(super) struct Entry {
    /// The entry's identity and its relabeling.
    rules: Arc<AlertmanagerEntry>,
    /// The entry's Alertmanagers, by push URL.
    pub(super) sources: BTreeMap<Arc<str>, Source>,
    pub(super) alerts: BTreeMap<AlertId, Box<ForwardedFiring>>,
    /// The distinct configurations of the Alertmanagers. They differ during a rollout.
    plans: Vec<Arc<Plan>>,
    expectations: Expectations,
    pub(super) logs: Logs,
    /// The notifications that this round's logs showed, until they are reported to the history.
    notifications: Vec<UpstreamNotification>,
    /// Which routes of `plans` a time interval mutes.
    muted_routes: Vec<bool>,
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

    pub(super) fn begin(&mut self, clock: Clock, forwarded: ForwardedEntry) {
        let now = clock.began_at;
        self.due_at = None;
        self.unlisted.clear();
        self.logs.begin();

        let mut sources = std::mem::take(&mut self.sources);
        for (url, accepted_at) in forwarded.alertmanagers {
            let mut source = sources.remove(&url).unwrap_or_else(|| Source::new(now));
            source.alive_at = source.alive_at.max(accepted_at);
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
    }

    pub(super) fn read(
        &mut self,
        clock: Clock,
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
    pub(super) fn update_routing(&mut self, clock: Clock) -> Routing {
        if Round::new(&self.sources, clock).by_counters {
            // Only a failure that every Alertmanager has counted is evidence. So this needs the
            // counters even of one that has a log.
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

    pub(super) fn has_read_every_log(&self) -> bool {
        let is_read =
            |it: &Source| it.has_log() || matches!(it.no_log, Some(NoLog::ClusteringOff(_)));
        !self.sources.is_empty() && self.sources.values().all(is_read)
    }

    /// Applies the logs, and notes which alerts the Alertmanagers are to be asked about.
    /// `is_reloaded` is true if the configuration of any entry has changed.
    pub(super) fn apply_logs(
        &mut self,
        clock: Clock,
        pagers: PagerRouting<'_>,
        is_reloaded: bool,
        stale_guard: &mut StaleEntryGuard,
    ) {
        let round = Round::new(&self.sources, clock);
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
            let firings = self.alerts.values_mut().map(Box::as_mut).collect();
            self.notifications = self.logs.apply(firings, &self.plans, pagers.paging, &round);
        }
        if self.failure().is_none() {
            self.health.update(&routed(&self.plans, &self.logs, pagers, &round), &round.reads());
        }

        for firing in self.alerts.values_mut().filter(|firing| firing.is_firing()) {
            firing.update_purpose(pagers, &self.health, &round);
        }
    }

    /// The questions with this purpose, by the push URL of each Alertmanager that could be read.
    pub(super) fn questions(
        &mut self,
        purpose: Purpose,
        clock: Clock,
    ) -> Vec<(Arc<str>, Vec<Question>)> {
        let firing = || self.alerts.values().filter(|firing| firing.is_firing());
        let mut sizes: BTreeMap<SmolStr, usize> = BTreeMap::new();
        for asked in firing().filter(|firing| firing.purpose == Some(purpose)) {
            sizes.insert(alertname(&asked.labels).into(), 0);
        }
        for any in firing() {
            if let Some(size) = sizes.get_mut(alertname(&any.labels)) {
                *size += 1;
            }
        }

        let mut all = Vec::new();
        for (url, source) in self.sources.iter_mut().filter(|(_, it)| it.error.is_none()) {
            let questions = source.planner.plan(&sizes, purpose, clock.began_at);
            if !questions.is_empty() {
                all.push((Arc::clone(url), questions));
            }
        }
        all
    }

    pub(super) fn has_purpose(&self, purpose: Purpose) -> bool {
        self.alerts.values().any(|it| it.is_firing() && it.purpose == Some(purpose))
    }

    pub(super) fn listed(
        &mut self,
        clock: Clock,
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
        clock: Clock,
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
    fn report_reads(&mut self, clock: Clock, decision: &mut Decision) {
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
        let mut alerts = self.alerts.values();
        let needs_groups =
            alerts.any(|it| it.deliveries.iter().any(|at| it.may_expose_pager(at, pass)));

        for (&id, firing) in &self.alerts {
            if needs_groups {
                firing.occupy_groups(pass);
            }
            let has_timed_out = firing.forwarded.alert.timeout && !firing.forwarded.is_valid;
            if !self.unlisted.is_empty() && firing.is_firing() && !has_timed_out {
                pass.copied.add_source(id, &firing.forwarded.alert, &firing.labels);
            }
        }
    }

    /// Tells `health` at which pagers an alert is overdue. That turns a suspect pager into a
    /// failing one.
    fn note_overdue(&mut self) {
        for delivery in
            self.alerts.values().filter(|it| it.is_firing()).flat_map(|it| &it.deliveries)
        {
            if let Some(pager) = delivery.expected.integration()
                && delivery.suggests_failure()
            {
                self.health.note_overdue(pager);
            }
        }
    }

    pub(super) fn report_health(&self, clock: Clock, all: &mut PagerHealth) {
        all.failing.extend(self.health.failing());
        all.failing_series.extend(self.health.failing_series());
        all.unlisted.extend(self.unlisted.iter().cloned());
        for (url, source) in &self.sources {
            if let (Some(no_log), None) = (&source.no_log, &source.error) {
                all.by_counters.insert(Arc::clone(url), no_log.clone());
            }
        }

        let round = Round::new(&self.sources, clock);
        for (index, (url, source)) in round.sources.iter().enumerate() {
            for series in self.health.failing_only_at(index, &source.counters) {
                all.failing_replicas.insert((Arc::clone(url), series));
            }
        }
        if round.by_counters {
            all.sharing.extend(self.health.sharing().cloned());
        }
    }
}

/// The integrations that a route of `plans` leads to.
fn routed<'a>(
    plans: &'a [Arc<Plan>],
    logs: &Logs,
    pagers: PagerRouting<'_>,
    round: &Round<'_>,
) -> BTreeMap<&'a IntegrationId, RoutedIntegration> {
    let mut all = BTreeMap::new();
    for plan in plans {
        let statuses = round.sources.iter().map(|(_, source)| source.status.as_ref()).enumerate();
        let with_plan = statuses.filter(|(_, status)| status.is_none_or(|it| it.plan == *plan));
        let senders: Vec<usize> = with_plan.map(|(index, _)| index).collect();

        for route in plan.routes.iter() {
            let Some(receiver) = plan.receiver(&route.options.receiver) else { continue };
            let deadline = normal_deadline(&route.options, round.fallback_after);
            for (id, sends_resolved) in &receiver.integrations {
                let known = all.entry(id).or_insert_with(|| RoutedIntegration {
                    is_pager: pagers.paging.is_pager(id),
                    sends_resolved: true,
                    deadline,
                    logged_at: logs.last_deliveries.get(id).copied().unwrap_or_default(),
                    senders: BTreeSet::new(),
                });
                known.sends_resolved &= *sends_resolved;
                known.senders.extend(&senders);
                known.deadline = known.deadline.max(deadline);
            }
        }
    }
    all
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
