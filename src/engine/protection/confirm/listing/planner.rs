//! Chooses the questions of a round, so that unrelated alerts cannot hide one that pages.
//!
//! tocsin asks by `alertname`, the names with the fewest alerts first. If a name has too many alerts,
//! or a request for it has failed, tocsin asks about a few of its alerts per round by their labels.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use super::answers::{Purpose, Question, alertname};
use crate::engine::protection::confirm::expectation::group_keys;
use crate::engine::protection::confirm::firing::ForwardedFiring;
use crate::engine::protection::confirm::pagers::PagerRouting;
use crate::engine::routing::plan::Plan;
use crate::model::Timestamp;

/// The most alerts known to tocsin that one request asks for.
const MAX_ALERTS_PER_REQUEST: usize = 1000;
/// The most alerts that are asked about by their labels in a round.
const MAX_SINGLE_ALERTS: usize = 20;
/// How many rounds skip a name after its retry has failed too. A listing that is too large for
/// tocsin is also expensive for the Alertmanager.
const SKIPPED_ROUNDS: u8 = 4;
/// How long a group's last turn is remembered.
const GROUP_MEMORY: Duration = Duration::from_hours(1);

#[derive(Debug, Default)]
pub(in crate::engine::protection::confirm) struct Planner {
    /// The names whose last request failed, each with the rounds to skip before its retry.
    failed_names: BTreeMap<SmolStr, u8>,
    /// By group key: the last round that asked about one of its alerts by labels.
    group_turns: HashMap<String, Timestamp>,
    this_round: ThisRound,
}

#[derive(Debug, Default)]
struct ThisRound {
    asked_names: BTreeSet<SmolStr>,
    failed_names: BTreeSet<SmolStr>,
    single_alerts: usize,
}

/// An alert that can only be asked about by its labels.
struct Candidate<'a> {
    firing: &'a mut ForwardedFiring,
    must_page: bool,
    group: String,
    /// How many alerts of its group come before it.
    place_in_group: usize,
}

impl Planner {
    pub(in crate::engine::protection::confirm) fn begin(&mut self, now: Timestamp) {
        let before = std::mem::take(&mut self.failed_names);
        for (name, skipped) in &before {
            if let Some(skipped) = skipped.checked_sub(1) {
                self.failed_names.insert(name.clone(), skipped);
            }
        }
        for name in std::mem::take(&mut self.this_round).failed_names {
            let skipped = if before.contains_key(&name) { SKIPPED_ROUNDS } else { 0 };
            self.failed_names.insert(name, skipped);
        }
        self.group_turns.retain(|_, at| now.since(*at) < GROUP_MEMORY);
    }

    /// Notes a failed request. Returns true if it was only a retry, whose alerts are also asked about
    /// by their labels.
    pub(in crate::engine::protection::confirm) fn note_failure(
        &mut self,
        question: &Question,
    ) -> bool {
        let Question::Names(names) = question else { return false };
        self.this_round.failed_names.extend(names.iter().cloned());
        names.iter().all(|name| self.failed_names.contains_key(name))
    }

    /// The questions about those of the `firing` alerts that have this purpose, most urgent first.
    pub(in crate::engine::protection::confirm) fn plan(
        &mut self,
        mut firing: Vec<&mut ForwardedFiring>,
        purpose: Purpose,
        plans: &[Arc<Plan>],
        pagers: PagerRouting<'_>,
        now: Timestamp,
    ) -> Vec<Question> {
        let sizes = self.name_sizes(&firing, purpose);
        let mut small = Vec::new();
        let mut retries = Vec::new();
        let mut by_labels = BTreeSet::new();
        for (name, size) in sizes {
            let skipped = self.failed_names.get(&name).copied();
            if skipped.is_none() && size <= MAX_ALERTS_PER_REQUEST {
                small.push((size, name));
                continue;
            }
            if skipped == Some(0) && size <= MAX_ALERTS_PER_REQUEST {
                retries.push((size, name.clone()));
            }
            by_labels.insert(name);
        }
        let asked = small.iter().chain(&retries).map(|(_, name)| name.clone());
        self.this_round.asked_names.extend(asked);

        firing
            .retain(|it| it.purpose == Some(purpose) && by_labels.contains(alertname(&it.labels)));
        let candidates = firing.into_iter().map(|it| Candidate::new(it, purpose, plans, pagers));
        let mut questions = batches(small);
        questions.extend(self.single_alerts(candidates.collect(), now));
        questions.extend(batches(retries));
        questions
    }

    /// The names that this round has yet to ask for, each with its number of firing alerts.
    fn name_sizes(
        &self,
        firing: &[&mut ForwardedFiring],
        purpose: Purpose,
    ) -> BTreeMap<SmolStr, usize> {
        let mut sizes: BTreeMap<SmolStr, usize> = BTreeMap::new();
        for it in firing.iter().filter(|it| it.purpose == Some(purpose)) {
            let name = alertname(&it.labels);
            if !sizes.contains_key(name) && !self.this_round.asked_names.contains(name) {
                sizes.insert(name.into(), 0);
            }
        }
        for it in firing {
            if let Some(size) = sizes.get_mut(alertname(&it.labels)) {
                *size += 1;
            }
        }
        sizes
    }

    /// Alerts that must page come first. Each group then gets a turn before any gets a second one,
    /// so that a large group cannot starve a small one.
    fn single_alerts(&mut self, mut all: Vec<Candidate<'_>>, now: Timestamp) -> Vec<Question> {
        // An alert that is still waiting needs the answer more than a muted or overdue one.
        all.sort_by_key(|it| (!it.must_page, !it.firing.is_waiting(), it.firing.asked_at));
        let mut taken: HashMap<String, usize> = HashMap::new();
        for candidate in &mut all {
            let taken = taken.entry(candidate.group.clone()).or_default();
            candidate.place_in_group = *taken;
            *taken += 1;
        }
        all.sort_by_cached_key(|it| {
            (!it.must_page, it.place_in_group, self.group_turns.get(&it.group).copied())
        });
        all.truncate(MAX_SINGLE_ALERTS - self.this_round.single_alerts);
        self.this_round.single_alerts += all.len();
        let mut questions = Vec::new();
        for Candidate { firing, group, .. } in all {
            firing.asked_at = now;
            self.group_turns.insert(group, now);
            questions.push(Question::Alert(firing.labels.clone()));
        }
        questions
    }
}

impl<'a> Candidate<'a> {
    fn new(
        firing: &'a mut ForwardedFiring,
        purpose: Purpose,
        plans: &[Arc<Plan>],
        pagers: PagerRouting<'_>,
    ) -> Self {
        // For the views, the order is not worth routing a storm again in every round.
        let mut must_page = false;
        let mut group = String::new();
        if purpose == Purpose::Paging {
            let stored = &firing.forwarded.alert.labels;
            must_page = pagers.paging.is_required(plans, stored, &firing.labels);
            let receiver = firing.asking_pager(pagers).map(|id| &*id.receiver);
            group = group_keys(plans, &firing.labels, receiver).concat();
        }
        Self { firing, must_page, group, place_in_group: 0 }
    }
}

/// Packs names, each with its number of alerts, into requests. The smallest come first.
fn batches(mut names: Vec<(usize, SmolStr)>) -> Vec<Question> {
    names.sort();
    let mut batches: Vec<(usize, BTreeSet<SmolStr>)> = Vec::new();
    for (size, name) in names {
        match batches.last_mut() {
            Some((total, batch)) if *total + size <= MAX_ALERTS_PER_REQUEST => {
                *total += size;
                batch.insert(name);
            }
            _ => batches.push((size, BTreeSet::from([name]))),
        }
    }
    batches.into_iter().map(|(_, names)| Question::Names(names)).collect()
}
