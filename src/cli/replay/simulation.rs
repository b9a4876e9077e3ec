//! Simulates the recorded period on a virtual clock and tracks the outcome of each alert.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use crate::cli::dry_run::{DryRun, FOREVER};
use crate::engine::VirtualRun as _;
use crate::engine::{Plan, Report, RequestStatus};
use crate::history::{RecordedFiring, RecordedPeriod, Rule, Rules, mute_reason};
use crate::model::{LabelSet, Silence, Timestamp, hash_labels};

/// The simulation starts this much earlier than the requested period, so that groups which had
/// already notified have done so again.
pub(super) const WARM_UP: Duration = Duration::from_hours(2);

/// The notifications of one run over the recorded period.
#[derive(Debug)]
pub(super) struct Simulation {
    /// One per entry of [`RecordedPeriod::firings`].
    pub(super) outcomes: Vec<AlertOutcome>,
    /// The number of notifications per integration, such as `team/webhook[0]`.
    pub(super) notifications: BTreeMap<Arc<str>, usize>,
    /// The sum of the notifications' hashes, which reveals any difference between two runs.
    pub(super) digest: u64,
}

/// A notification.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct SentNotification {
    pub(super) at: Timestamp,
    /// `team/webhook[0]`
    pub(super) to: String,
    /// Each alert's hash and whether it is firing, sorted.
    pub(super) alerts: Vec<(u64, bool)>,
}

impl SentNotification {
    pub(super) fn new(at: Timestamp, to: String, mut alerts: Vec<(u64, bool)>) -> Self {
        alerts.sort_unstable();
        Self { at, to, alerts }
    }

    /// Returns the notification if the report is about its first attempt.
    pub(super) fn of(report: &Report) -> Option<Self> {
        let Report::Notify { request, answer: RequestStatus::InFlight | RequestStatus::Withheld } =
            report
        else {
            return None;
        };
        if request.attempts != 1 {
            return None;
        }
        let id = &request.integration;
        let at = request.flushed_at;
        let alerts = request
            .alerts
            .iter()
            .map(|alert| (hash_labels(&alert.labels), !alert.is_resolved_at(at)));
        Some(Self::new(at, id.name(), alerts.collect()))
    }
}

/// What happened to an alert while it fired.
#[derive(Debug, Clone, Default)]
pub(super) struct AlertOutcome {
    /// When each integration was first notified that the alert fires.
    pub(super) notified: BTreeMap<Arc<str>, Timestamp>,
    /// What muted the alert before its first notification, and the rule.
    pub(super) muted_by: Option<(String, Rule)>,
    /// Whether it was notified as firing within the requested period.
    pub(super) is_notified_since: bool,
}

impl AlertOutcome {
    pub(super) fn first(&self) -> Option<Timestamp> {
        self.notified.values().min().copied()
    }
}

/// Finds the firing that a notification is about.
pub(super) struct FiringIndex<'a> {
    recorded: &'a RecordedPeriod,
    /// The index of the first firing that began within the requested period.
    pub(super) first: usize,
    by_alert: HashMap<u64, Vec<usize>>,
}

impl<'a> FiringIndex<'a> {
    pub(super) fn new(recorded: &'a RecordedPeriod) -> Self {
        let first =
            recorded.firings.partition_point(|(_, times)| times.accepted_at < recorded.since);
        let mut by_alert: HashMap<u64, Vec<usize>> = HashMap::new();
        for (index, (labels, _)) in recorded.firings.iter().enumerate() {
            by_alert.entry(hash_labels(labels)).or_default().push(index);
        }
        Self { recorded, first, by_alert }
    }

    /// The firings to report: those that began, or were notified, within the requested period.
    pub(super) fn counted(&self, simulations: [&Simulation; 2]) -> Vec<usize> {
        let counts = |index: &usize| {
            *index >= self.first
                || simulations
                    .iter()
                    .any(|simulation| simulation.outcomes[*index].is_notified_since)
        };
        (0..self.recorded.firings.len()).filter(counts).collect()
    }

    fn find(&self, alert: u64, at: Timestamp) -> Option<usize> {
        let indexes = self.by_alert.get(&alert)?;
        let is_known = |index: &&usize| self.recorded.firings[**index].1.accepted_at <= at;
        indexes.iter().rev().find(is_known).copied()
    }

    pub(super) fn labels(&self, alert: u64) -> Option<&'a LabelSet> {
        let index = self.by_alert.get(&alert)?.first()?;
        Some(&self.recorded.firings[*index].0)
    }
}

impl Simulation {
    fn new(recorded: &RecordedPeriod) -> Self {
        let outcomes = vec![AlertOutcome::default(); recorded.firings.len()];
        Self { outcomes, notifications: BTreeMap::new(), digest: 0 }
    }

    /// Builds the outcomes from known notifications.
    pub(super) fn of(firings: &FiringIndex<'_>, notifications: &[SentNotification]) -> Self {
        let mut simulation = Self::new(firings.recorded);
        notifications.iter().for_each(|sent| simulation.notify(firings, sent));
        simulation
    }

    /// Simulates `plan` until `end`. After the recorded period, only a notification that is the
    /// first for one of its alerts is counted.
    pub(super) fn replayed(
        firings: &FiringIndex<'_>,
        plan: &Arc<Plan>,
        rules: &Rules,
        end: Timestamp,
    ) -> Self {
        let recorded = firings.recorded;
        let mut simulation = Self::new(recorded);

        let start = recorded.since - WARM_UP;
        let mut run = DryRun::new(plan, start);
        let known = recorded.silences.iter().filter(|silence| silence.updated_at <= start);
        known.for_each(|silence| run.silence(silence.clone()));

        let steps = steps(recorded, start);
        for together in steps.chunk_by(|(one, _), (next, _)| one == next) {
            run.run_until(together[0].0);
            simulation.collect_reports(firings, rules, &mut run);
            for (_, step) in together {
                if let Step::Silence(silence) = step {
                    run.silence(Silence::clone(silence));
                }
            }
            run.push(together.iter().filter_map(|(_, step)| step.pushed()));
        }

        run.run_until(end);
        simulation.collect_reports(firings, rules, &mut run);
        simulation
    }

    fn collect_reports(&mut self, firings: &FiringIndex<'_>, rules: &Rules, run: &mut DryRun) {
        for (at, report) in run.take_reports() {
            if let Some(sent) = SentNotification::of(&report) {
                self.notify(firings, &sent);
            } else if let Report::Muted { group, reason, alerts } = report {
                for muted in alerts {
                    let index = firings.find(hash_labels(&muted.alert.labels), at);
                    let outcome = index.map(|index| &mut self.outcomes[index]);
                    if let Some(outcome) = outcome.filter(|outcome| outcome.notified.is_empty()) {
                        outcome.muted_by = Some(mute_reason(rules, &group, reason, &muted.by));
                    }
                }
            }
        }
    }

    /// Records a notification.
    fn notify(&mut self, firings: &FiringIndex<'_>, sent: &SentNotification) {
        let at = sent.at;
        let to = &*sent.to;
        let alerts = &sent.alerts;
        let to = match self.notifications.get_key_value(to) {
            Some((known, _)) => Arc::clone(known),
            None => Arc::from(to),
        };
        let mut is_first = false;
        for (alert, _) in alerts.iter().filter(|(_, is_firing)| *is_firing) {
            if let Some(index) = firings.find(*alert, at) {
                is_first |= !self.outcomes[index].notified.contains_key(&to);
                self.outcomes[index].notified.entry(Arc::clone(&to)).or_insert(at);
                self.outcomes[index].is_notified_since |= at >= firings.recorded.since;
            }
        }
        if at >= firings.recorded.since && (at <= firings.recorded.until || is_first) {
            *self.notifications.entry(Arc::clone(&to)).or_default() += 1;
            let mut hasher = DefaultHasher::new();
            sent.hash(&mut hasher);
            self.digest = self.digest.wrapping_add(hasher.finish());
        }
    }
}

/// An input of the simulation.
enum Step<'a> {
    Silence(&'a Silence),
    /// A pushed alert with its `startsAt` and `endsAt`.
    Pushed(&'a LabelSet, Timestamp, Timestamp),
}

impl<'a> Step<'a> {
    fn pushed(&self) -> Option<(&'a LabelSet, Timestamp, Timestamp)> {
        if let Self::Pushed(labels, starts_at, ends_at) = self {
            Some((labels, *starts_at, *ends_at))
        } else {
            None
        }
    }
}

/// The inputs in chronological order. Those before `start` are moved to `start`.
fn steps(recorded: &RecordedPeriod, start: Timestamp) -> Vec<(Timestamp, Step<'_>)> {
    let mut steps =
        Vec::with_capacity(recorded.firings.len() * 2 + recorded.silence_versions.len());
    let versions = recorded.silence_versions.iter();
    steps.extend(versions.map(|(at, silence)| ((*at).max(start), Step::Silence(silence))));
    for (labels, times) in &recorded.firings {
        let at = times.received_at[0].max(start);
        let starts_at = times.starts_at;
        let (received_at, ends_at) = end(times);
        if received_at == ends_at {
            steps.push((at, Step::Pushed(labels, starts_at, ends_at)));
        } else {
            steps.push((at, Step::Pushed(labels, starts_at, at + FOREVER)));
            steps.push((received_at.max(at), Step::Pushed(labels, starts_at, ends_at)));
        }
    }
    steps.sort_by_key(|(at, _)| *at);
    steps
}

/// Returns when the resolve was received and the alert's `endsAt`. They are equal for an alert that
/// timed out.
fn end(times: &RecordedFiring) -> (Timestamp, Timestamp) {
    let Some(ends_at) = times.resolved_at else {
        return [times.received_at[0] + FOREVER; 2].into();
    };
    let received_at = times.received_at[1];
    match received_at {
        // The history has the end but not when it was received.
        _ if received_at.is_zero() => (ends_at, ends_at),
        _ if received_at.unix_millis() <= ends_at.unix_millis() => (received_at, received_at),
        _ => (received_at, ends_at),
    }
}
