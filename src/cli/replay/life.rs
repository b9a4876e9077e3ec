//! The recorded past, lived through once more on a virtual clock, and what became of each alert in it.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use crate::cli::day::{Day, LATER};
use crate::engine::{NotifyAnswer, Plan, Report};
use crate::history::{Firing, Recorded, Rule, Rules, held_back};
use crate::model::{LabelSet, Silence, Timestamp, hash_labels};

/// For how long the clock runs before the time that is asked about: who was notified before is notified in it.
pub(super) const BEFORE: Duration = Duration::from_hours(2);

/// Who was notified in some time.
#[derive(Debug)]
pub(super) struct Life {
    /// Of each firing of [`Recorded::firings`].
    pub(super) fates: Vec<Fate>,
    /// How many notifications each integration had: `receiver/webhook[0]`.
    pub(super) notifications: BTreeMap<Arc<str>, usize>,
    /// The sum of their hashes: by which it shows that two lives differ in any of them.
    pub(super) digest: u64,
}

/// A notification.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Sent {
    pub(super) at: Timestamp,
    /// `team/webhook[0]`
    pub(super) to: String,
    /// The hashes of its alerts, and whether each fires; sorted.
    pub(super) alerts: Vec<(u64, bool)>,
}

impl Sent {
    pub(super) fn new(at: Timestamp, to: String, mut alerts: Vec<(u64, bool)>) -> Self {
        alerts.sort_unstable();
        Self { at, to, alerts }
    }

    /// That whose first request leaves, if the report says so.
    pub(super) fn of(report: &Report) -> Option<Self> {
        let Report::Notify { request, answer: NotifyAnswer::Awaited | NotifyAnswer::Withheld } =
            report
        else {
            return None;
        };
        let (id, at) = (&request.integration, request.flushed_at);
        let alerts = request
            .alerts
            .iter()
            .map(|alert| (hash_labels(&alert.labels), !alert.is_resolved_at(at)));
        (request.attempts == 1).then(|| {
            Self::new(at, format!("{}/{}[{}]", id.receiver, id.kind, id.index), alerts.collect())
        })
    }
}

/// What became of an alert while it fired.
#[derive(Debug, Clone, Default)]
pub(super) struct Fate {
    /// Which integrations were notified that it fires, and when first.
    pub(super) notified: BTreeMap<Arc<str>, Timestamp>,
    /// What held it back before, and the rule.
    pub(super) held: Option<(String, Rule)>,
    /// Whether somebody was notified that it fires in the time that is asked about.
    pub(super) is_notified_since: bool,
}

impl Fate {
    pub(super) fn first(&self) -> Option<Timestamp> {
        self.notified.values().min().copied()
    }
}

/// Finds the firing that a notification is about.
pub(super) struct Finder<'a> {
    recorded: &'a Recorded,
    /// From here on the firings began in the time that is asked about.
    pub(super) first: usize,
    by_alert: HashMap<u64, Vec<usize>>,
}

impl<'a> Finder<'a> {
    pub(super) fn new(recorded: &'a Recorded) -> Self {
        let first =
            recorded.firings.partition_point(|(_, times)| times.accepted_at < recorded.since);
        let mut by_alert: HashMap<u64, Vec<usize>> = HashMap::new();
        for (place, (labels, _)) in recorded.firings.iter().enumerate() {
            by_alert.entry(hash_labels(labels)).or_default().push(place);
        }
        Self { recorded, first, by_alert }
    }

    /// The firings that count: those that began in the time that is asked about, or are notified in it.
    pub(super) fn counted(&self, lives: [&Life; 2]) -> Vec<usize> {
        let counts = |place: &usize| {
            *place >= self.first || lives.iter().any(|life| life.fates[*place].is_notified_since)
        };
        (0..self.recorded.firings.len()).filter(counts).collect()
    }

    fn find(&self, alert: u64, at: Timestamp) -> Option<usize> {
        let places = self.by_alert.get(&alert)?;
        let is_known = |place: &&usize| self.recorded.firings[**place].1.accepted_at <= at;
        places.iter().rev().find(is_known).copied()
    }

    pub(super) fn labels(&self, alert: u64) -> Option<&'a LabelSet> {
        let place = self.by_alert.get(&alert)?.first()?;
        Some(&self.recorded.firings[*place].0)
    }
}

impl Life {
    fn new(recorded: &Recorded) -> Self {
        let fates = vec![Fate::default(); recorded.firings.len()];
        Self { fates, notifications: BTreeMap::new(), digest: 0 }
    }

    /// That of these notifications.
    pub(super) fn of(finder: &Finder<'_>, notifications: &[Sent]) -> Self {
        let mut life = Self::new(finder.recorded);
        notifications.iter().for_each(|sent| life.notify(finder, sent));
        life
    }

    /// As this plan would have it, until `end`. What comes after the recorded time is not counted.
    pub(super) fn replayed(
        finder: &Finder<'_>,
        plan: &Arc<Plan>,
        rules: &Rules,
        end: Timestamp,
    ) -> Self {
        let recorded = finder.recorded;
        let (mut life, start) = (Self::new(recorded), recorded.since - BEFORE);
        let mut day = Day::new(plan, start);
        let known = recorded.silences.iter().filter(|silence| silence.updated_at <= start);
        known.for_each(|silence| day.silence(silence.clone()));
        let steps = steps(recorded, start);
        for together in steps.chunk_by(|(one, _), (next, _)| one == next) {
            day.advance(together[0].0);
            life.take(finder, rules, &mut day);
            for (_, step) in together {
                if let Step::Silence(silence) = step {
                    day.silence(Silence::clone(silence));
                }
            }
            day.push(together.iter().filter_map(|(_, step)| step.pushed()));
        }
        day.advance(end);
        life.take(finder, rules, &mut day);
        life
    }

    fn take(&mut self, finder: &Finder<'_>, rules: &Rules, day: &mut Day) {
        for (at, report) in day.take_reports() {
            if let Some(sent) = Sent::of(&report) {
                self.notify(finder, &sent);
            } else if let Report::Muted { group, reason, alerts } = report {
                for muted in alerts {
                    let place = finder.find(hash_labels(&muted.alert.labels), at);
                    let fate = place.map(|place| &mut self.fates[place]);
                    if let Some(fate) = fate.filter(|fate| fate.notified.is_empty()) {
                        fate.held = Some(held_back(rules, &group, reason, &muted.by));
                    }
                }
            }
        }
    }

    /// Somebody is notified of alerts.
    fn notify(&mut self, finder: &Finder<'_>, sent: &Sent) {
        let (at, to, alerts) = (sent.at, &*sent.to, &sent.alerts);
        let to = match self.notifications.get_key_value(to) {
            Some((known, _)) => Arc::clone(known),
            None => Arc::from(to),
        };
        for (alert, _) in alerts.iter().filter(|(_, is_firing)| *is_firing) {
            if let Some(place) = finder.find(*alert, at) {
                self.fates[place].notified.entry(Arc::clone(&to)).or_insert(at);
                self.fates[place].is_notified_since |= at >= finder.recorded.since;
            }
        }
        if (finder.recorded.since..=finder.recorded.until).contains(&at) {
            *self.notifications.entry(Arc::clone(&to)).or_default() += 1;
            let mut hasher = DefaultHasher::new();
            sent.hash(&mut hasher);
            self.digest = self.digest.wrapping_add(hasher.finish());
        }
    }
}

/// Something that happens.
enum Step<'a> {
    Silence(&'a Silence),
    /// An alert is pushed, with when it started to fire and when it ends.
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

/// In the order in which they happened. What was so before `start` begins then.
fn steps(recorded: &Recorded, start: Timestamp) -> Vec<(Timestamp, Step<'_>)> {
    let mut steps =
        Vec::with_capacity(recorded.firings.len() * 2 + recorded.silence_versions.len());
    let versions = recorded.silence_versions.iter();
    steps.extend(versions.map(|(at, silence)| ((*at).max(start), Step::Silence(silence))));
    for (labels, times) in &recorded.firings {
        let (at, starts_at) = (times.heard[0].max(start), times.starts_at);
        let (heard_at, ends_at) = end(times);
        if heard_at == ends_at {
            steps.push((at, Step::Pushed(labels, starts_at, ends_at)));
        } else {
            steps.push((at, Step::Pushed(labels, starts_at, at + LATER)));
            steps.push((heard_at.max(at), Step::Pushed(labels, starts_at, ends_at)));
        }
    }
    steps.sort_by_key(|(at, _)| *at);
    steps
}

/// When we hear that an alert is over, and when it is; both are the same if nobody says so, but its time is out.
fn end(times: &Firing) -> (Timestamp, Timestamp) {
    let Some(ends_at) = times.resolved_at else { return [times.heard[0] + LATER; 2].into() };
    let heard_at = times.heard[1];
    match heard_at {
        // The history only knows that there was an end.
        _ if heard_at.is_zero() => (ends_at, ends_at),
        _ if heard_at.unix_millis() <= ends_at.unix_millis() => (heard_at, heard_at),
        _ => (heard_at, ends_at),
    }
}
