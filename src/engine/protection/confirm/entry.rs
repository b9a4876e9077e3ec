//! The rounds of one entry of `alertmanagers`.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::clock::Clock;
use super::decision::Decision;
use super::expectation::Expectations;
use super::firing::{ForwardedFiring, Stage};
use super::forwarded::ForwardedEntry;
use super::listing::answers::{ListedAlert, Purpose, Question};
use super::listing::planner::Planner;
use super::logs::Logs;
use super::pagers::{Failure, PagerRouting, Routing};
use super::round::Round;
use super::short_deadline::ShortDeadlines;
use super::source::{Reading, Source};
use super::unknown::UnknownReason;
use crate::engine::protection::fallback::evidence::Ends;
use crate::engine::report::Report;
use crate::engine::routing::alertmanager_entry::AlertmanagerEntry;
use crate::engine::routing::plan::Plan;
use crate::model::{AlertId, Confirmation, ConfirmationState, UpstreamNotification};

#[derive(Debug)]
pub(super) struct Entry {
    rules: Arc<AlertmanagerEntry>,
    /// By push URL.
    pub(super) sources: BTreeMap<Arc<str>, Source>,
    pub(super) alerts: BTreeMap<AlertId, Box<ForwardedFiring>>,
    /// The distinct configurations of the Alertmanagers. They differ during a rollout.
    plans: Vec<Arc<Plan>>,
    expectations: Expectations,
    pub(super) logs: Logs,
    notifications: Vec<UpstreamNotification>,
    planner: Planner,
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
            planner: Planner::default(),
        }
    }

    pub(super) fn begin(&mut self, clock: Clock, forwarded: ForwardedEntry) {
        let now = clock.began_at;
        self.planner.begin(now);
        let mut sources = std::mem::take(&mut self.sources);
        for (url, accepted_at) in forwarded.alertmanagers {
            let mut source = sources.remove(&url).unwrap_or_else(|| Source::new(now));
            source.alive_at = source.alive_at.max(accepted_at);
            source.begin();
            self.sources.insert(url, source);
        }
        let round = Round::new(&self.sources, clock);
        let mut alerts = std::mem::take(&mut self.alerts);
        for alert in forwarded.alerts {
            let mut firing = if let Some(mut known) = alerts.remove(&alert.id) {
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
            self.alerts.insert(firing.forwarded.id, firing);
        }
    }

    pub(super) fn read(
        &mut self,
        clock: Clock,
        url: &Arc<str>,
        reading: Result<Reading, UnknownReason>,
    ) {
        let Some(source) = self.sources.get_mut(url) else { return };
        match reading {
            Ok(reading) => self.logs.add(url, source.read(clock, reading)),
            Err(reason) => source.error = Some(reason),
        }
    }

    /// Takes the configurations that were read in this round.
    pub(super) fn update_routing(&mut self, clock: Clock) -> Routing {
        let plans = distinct_plans(&Round::new(&self.sources, clock));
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
    fn failure(&self) -> Option<Failure> {
        let url = self.url();
        match self.sources.get(&url) {
            Some(source) => Some((url, source.error.as_ref()?.text())),
            None => Some((url, "no Alertmanager is discovered".into())),
        }
    }

    pub(super) fn has_read_every_log(&self) -> bool {
        !self.sources.is_empty() && self.sources.values().all(|source| source.error.is_none())
    }

    /// Applies the logs, and notes which alerts the Alertmanagers are to be asked about.
    /// `is_reloaded` is true if the configuration of any entry has changed.
    pub(super) fn apply_logs(
        &mut self,
        clock: Clock,
        pagers: PagerRouting<'_>,
        is_reloaded: bool,
        ends: &mut Ends,
    ) {
        let round = Round::new(&self.sources, clock);
        if is_reloaded {
            self.expectations.clear();
        }
        for firing in self.alerts.values_mut() {
            let may_have_moved = firing.is_firing() && (is_reloaded || firing.is_unread);
            if may_have_moved || firing.subjects.is_empty() {
                firing.route(&self.plans, pagers, &mut self.expectations, &round);
            }
            ends.follow(firing, &round);
        }
        if round.sources.iter().any(|(_, source)| source.error.is_none()) {
            let firings = self.alerts.values_mut().map(Box::as_mut).collect();
            self.notifications = self.logs.apply(firings, &self.plans, &round);
        }
        for firing in self.alerts.values_mut().filter(|firing| firing.is_firing()) {
            firing.update_purpose(pagers, &round);
        }
    }

    /// The questions with this purpose, by the push URL of each Alertmanager that could be read.
    pub(super) fn questions(
        &mut self,
        purpose: Purpose,
        clock: Clock,
        pagers: PagerRouting<'_>,
    ) -> Vec<(Arc<str>, Vec<Question>)> {
        if self.failure().is_some() || !self.has_purpose(purpose) {
            return Vec::new();
        }
        let firing = self.alerts.values_mut().map(Box::as_mut).filter(|it| it.is_firing());
        let questions =
            self.planner.plan(firing.collect(), purpose, &self.plans, pagers, clock.began_at);
        if questions.is_empty() {
            return Vec::new();
        }
        let readable = self.sources.iter().filter(|(_, source)| source.error.is_none());
        readable.map(|(url, _)| (Arc::clone(url), questions.clone())).collect()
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
        let is_failed_retry = alerts.is_err() && self.planner.note_failure(question);
        if !is_failed_retry {
            source.listed(clock.began_at, question, purpose, alerts);
        }
    }

    /// Advances the states that the questions with this purpose were for. Returns the new reasons why
    /// alerts are overdue.
    pub(super) fn decide(
        &mut self,
        purpose: Purpose,
        clock: Clock,
        pagers: PagerRouting<'_>,
        decision: &mut Decision,
    ) -> Vec<(AlertId, String)> {
        let notifications = self.notifications.drain(..).map(Box::new);
        decision.reports.extend(notifications.map(Report::NotifiedByAlertmanager));
        for (url, source) in &self.sources {
            if let Some(reason) = source.failure() {
                decision.unreadable.push((Arc::clone(url), reason.clone()));
            }
        }
        let mut stage = Stage {
            purpose,
            round: Round::new(&self.sources, clock),
            pagers,
            short_deadlines: ShortDeadlines::new(&self.plans, &self.logs.activity),
            entry_url: self.url(),
            entry_failure: self.failure(),
        };
        // This routes every alert, so it is done only if the result can matter.
        if purpose == Purpose::Paging
            && self.alerts.values().any(|firing| firing.waits_for_failing_pager(&stage))
        {
            for firing in self.alerts.values() {
                firing.occupy_groups(&mut stage);
            }
        }
        let mut reasons = Vec::new();
        for firing in self.alerts.values_mut().filter(|firing| firing.is_firing()) {
            if purpose == Purpose::Views && firing.purpose != Some(Purpose::Views) {
                continue;
            }
            let states = firing.conclude(&stage);
            let has_changed = report_changes(firing, &states, decision);
            if *firing.states != *states {
                firing.states = states.into();
            }
            if has_changed && firing.is_overdue() == Some(true) {
                reasons.push((firing.forwarded.id, firing.reason()));
            }
        }
        reasons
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

/// Returns true if a state has changed. A repeat, a later deadline and another peer's word for the
/// same state are not changes.
fn report_changes(
    firing: &ForwardedFiring,
    states: &[Confirmation],
    decision: &mut Decision,
) -> bool {
    use ConfirmationState::{Confirmed, Waiting};
    let is_known = |new: &&Confirmation| {
        let mut old = firing.states.iter().filter(|old| old.subject == new.subject);
        old.any(|old| match (&old.state, &new.state) {
            (Confirmed { .. }, Confirmed { .. }) | (Waiting { .. }, Waiting { .. }) => true,
            _ => old.state == new.state && old.requests_failed == new.requests_failed,
        })
    };
    let mut changed: Vec<_> = states.iter().filter(|new| !is_known(new)).cloned().collect();
    changed.shrink_to_fit();
    let accepted_at = firing.forwarded.accepted_at;
    decision.latencies.extend(changed.iter().filter_map(|new| match new.state {
        Confirmed { at } if !accepted_at.is_zero() && at >= accepted_at => {
            Some(at.since(accepted_at))
        }
        _ => None,
    }));
    if changed.is_empty() {
        return false;
    }
    let alert = Arc::clone(&firing.forwarded.alert);
    decision.reports.push(Report::Confirmations { alert, changed });
    true
}
