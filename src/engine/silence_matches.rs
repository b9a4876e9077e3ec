//! Which silences match which alerts, remembered: an alert and a silence are compared once, when one of them is new, and
//! not at every flush.
//!
//! What is remembered decides nothing. What is missing is made up for when somebody asks, so none of it is in a snapshot.
//! Whoever runs the engine lets it compare ahead, a share at a time, with other events in between
//! ([`SilenceMatches::compare_ahead`]); a new alert usually has a `group_wait` for that. A group that is due before waits
//! for it ([`LocalDelivery::waits_for_silences`](super::LocalDelivery)).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::share::Share;
use super::silence_table::{MOST_WORK, SilenceTable};
use crate::model::{AlertId, LabelSet, Silence, SilenceState, Timestamp};

/// What a comparison costs that needs no regular expression, in steps of an automaton.
const LEAST_WORK: u64 = 10;

/// What is known of the alerts.
#[derive(Debug, Default)]
pub(super) struct SilenceMatches {
    alerts: BTreeMap<AlertId, Compared>,
    /// Alerts with lower numbers have been compared with all silences.
    next: AlertId,
    /// How many comparisons there were, and what they cost at most, in steps of an automaton.
    pub(super) count: u64,
    pub(super) steps: u64,
    candidates: Vec<u32>,
}

/// What is known of an alert.
#[derive(Debug)]
struct Compared {
    labels: LabelSet,
    /// It has been compared with all silences that have lower numbers, but for those that were over.
    next: u32,
    /// Those that match, whatever the time.
    matching: Vec<u32>,
}

impl SilenceMatches {
    /// Of alerts that have been compared with nothing yet. One by one, they would be a tenth of a start.
    pub(super) fn of<'a>(alerts: impl Iterator<Item = (AlertId, &'a LabelSet)>) -> Self {
        Self { alerts: alerts.map(|(id, labels)| (id, Compared::new(labels))).collect(), ..Self::default() }
    }

    /// Takes note of an alert.
    pub(super) fn alert_added(&mut self, id: AlertId, labels: &LabelSet) {
        self.alerts.entry(id).or_insert_with(|| {
            self.next = self.next.min(id);
            Compared::new(labels)
        });
    }

    pub(super) fn alert_removed(&mut self, id: AlertId) {
        self.alerts.remove(&id);
    }

    pub(super) fn silence_added(&mut self) {
        self.next = AlertId(0);
    }

    /// The clock was set back: silences that were over hold again.
    pub(super) fn start_over(&mut self) {
        self.next = AlertId(0);
        self.alerts.values_mut().for_each(|compared| *compared = Compared::new(&compared.labels));
    }

    /// The first silence that is active at `now` and matches an alert.
    pub(super) fn first_active(
        &mut self,
        id: AlertId,
        labels: &LabelSet,
        table: &SilenceTable,
        now: Timestamp,
    ) -> Option<Arc<Silence>> {
        let mut unknown = None;
        let known = self.alerts.get_mut(&id);
        let compared = known.unwrap_or_else(|| unknown.insert(Compared::new(labels)));
        let mut share = Share::unlimited();
        compared.catch_up(table, now, &mut share, &mut self.candidates);
        let mut matching = compared.matching.iter().filter_map(|number| table.stored(*number));
        let found = matching.find(|stored| stored.silences_at(now));
        let found = found.map(|stored| Arc::clone(stored.silence()));
        self.done(&share);
        found
    }

    /// For readers, who ask for alerts in the order of their numbers: the silences that match one, whatever the time.
    /// `None` while it has not been compared with all.
    pub(super) fn matching(&self, table: &SilenceTable) -> impl FnMut(AlertId) -> Option<Vec<u32>> {
        let (next, mut known) = (table.next(), self.alerts.iter().peekable());
        move |id| {
            while known.next_if(|(other, _)| **other < id).is_some() {}
            let (_, compared) = known.next_if(|(other, _)| **other == id)?;
            (compared.next >= next).then(|| compared.matching.clone())
        }
    }

    /// Whether somebody works on the alert, as far as it has been compared.
    pub(super) fn is_acknowledged(
        &self,
        id: AlertId,
        starts_at: Timestamp,
        table: &SilenceTable,
        now: Timestamp,
    ) -> bool {
        let matching = self.alerts.get(&id).into_iter().flat_map(|compared| &compared.matching);
        matching.filter_map(|number| table.stored(*number)).any(|stored| stored.acknowledges(starts_at, now))
    }

    /// Compares alerts with the silences that are new to them, until `share` is used up: the last comparison may exceed it
    /// by what one may cost. Whether all has been compared.
    pub(super) fn compare(
        &mut self,
        mut ids: impl Iterator<Item = AlertId>,
        table: &SilenceTable,
        now: Timestamp,
        share: &mut Share,
    ) -> bool {
        ids.all(|id| {
            let compared = self.alerts.get_mut(&id);
            compared.is_none_or(|compared| compared.catch_up(table, now, share, &mut self.candidates))
        })
    }

    /// Whether there may be alerts that have not been compared with all silences.
    pub(super) fn is_behind(&self) -> bool {
        self.next != AlertId(u64::MAX)
    }

    /// Compares what has not been compared, as [`Self::compare`].
    pub(super) fn compare_ahead(&mut self, table: &SilenceTable, now: Timestamp, mut share: Share) {
        let mut next = AlertId(u64::MAX);
        for (id, compared) in self.alerts.range_mut(self.next..) {
            if share.is_used_up() || !compared.catch_up(table, now, &mut share, &mut self.candidates) {
                next = *id;
                break;
            }
            share.spend(LEAST_WORK);
        }
        self.next = next;
        self.done(&share);
    }

    /// Counts what was done of a share.
    pub(super) fn done(&mut self, share: &Share) {
        self.count += share.comparisons;
        self.steps += share.steps;
    }
}

impl Compared {
    fn new(labels: &LabelSet) -> Self {
        Self { labels: labels.clone(), next: 0, matching: Vec::new() }
    }

    /// Compares with the silences that are new to it. False if the share was used up before.
    fn catch_up(
        &mut self,
        table: &SilenceTable,
        now: Timestamp,
        share: &mut Share,
        candidates: &mut Vec<u32>,
    ) -> bool {
        if self.next >= table.next() {
            return true;
        }
        if !share.allows(LEAST_WORK) {
            return false;
        }
        table.candidates(&self.labels, self.next, candidates);
        self.matching.retain(|number| table.stored(*number).is_some());
        for number in &*candidates {
            let Some(stored) = table.stored(*number) else { continue };
            if stored.state_at(now) == SilenceState::Expired {
                continue;
            }
            let work = LEAST_WORK + stored.work(&self.labels).min(MOST_WORK);
            if !share.allows(work) {
                self.next = *number;
                return false;
            }
            share.comparisons += 1;
            share.spend(work);
            if stored.matches(&self.labels) {
                self.matching.push(*number);
            }
        }
        self.next = table.next();
        true
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::engine::Silences;
    use crate::model::{MatchType, SilenceMatcher};

    const NOW: Timestamp = Timestamp::from_unix(1_000_000, 0);

    fn silence(id: usize, pattern: &str) -> Silence {
        let matcher = SilenceMatcher { kind: MatchType::Regex, name: "v".into(), value: pattern.into() };
        Silence {
            id: format!("{id}").into(),
            matcher_sets: vec![vec![matcher]].into(),
            starts_at: NOW,
            ends_at: NOW + Duration::from_hours(1),
            updated_at: NOW,
            ..Silence::default()
        }
    }

    /// A hundred silences, some of them expensive.
    fn silences() -> Silences {
        let mut silences = Silences::default();
        for id in 0..100 {
            let pattern = if id % 10 == 0 { ".*a[abc]{990}d.*" } else { &format!(".*{id}.*") };
            assert!(silences.merge(silence(id, pattern), NOW + Duration::from_hours(2), NOW));
        }
        silences
    }

    #[test]
    fn work_is_done_once_and_in_shares() {
        const SHARE: u64 = 500_000;
        let mut silences = silences();
        let labels = |text: String| LabelSet::from_iter([("v", &*text)]);
        let alerts: Vec<LabelSet> =
            (0..4).map(|number| labels(format!("{}-{number}7", "abc".repeat(200)))).collect();
        for (id, labels) in (1..).zip(&alerts) {
            silences.matches.alert_added(AlertId(id), labels);
        }
        let mut shares = 0;
        let mut done = 0;
        while silences.matches.is_behind() {
            silences.compare_ahead(NOW);
            let steps = silences.matches.steps - std::mem::replace(&mut done, silences.matches.steps);
            assert!(steps < SHARE + MOST_WORK, "{steps}");
            shares += 1;
        }
        assert!(shares > 20, "{shares}");
        assert_eq!(silences.compared(), 4 * 100);
        let muted: Vec<bool> = (1..)
            .zip(&alerts)
            .map(|(id, labels)| silences.muted_by(AlertId(id), labels, NOW).is_some())
            .collect();
        assert_eq!(muted, [true; 4], "by the silences of 7, 17, 27 and 37");
        assert!(silences.merge(silence(100, ".*-1.*"), NOW + Duration::from_hours(2), NOW));
        while silences.matches.is_behind() {
            silences.compare_ahead(NOW);
        }
        assert_eq!(silences.compared(), 4 * 101, "only the new one is compared");
    }

    #[test]
    fn what_is_remembered_changes_no_answer() {
        let mut silences = Silences::default();
        let labels = LabelSet::from_iter([("v", "one")]);
        silences.matches.alert_added(AlertId(1), &labels);
        let check = |silences: &mut Silences, now, expected, why: &str| {
            silences.compare_ahead(now);
            assert!(!silences.matches.is_behind());
            assert_eq!(silences.muted_by(AlertId(1), &labels, now).is_some(), expected, "{why}");
            assert_eq!(
                silences.muted_by(AlertId(2), &labels, now).is_some(),
                expected,
                "{why}: an unknown alert"
            );
            assert_eq!(!silences.muting(&labels, now).is_empty(), expected, "{why}: as readers see it");
            let known = silences.matching()(AlertId(1)).unwrap();
            let mut known = known.iter().filter_map(|number| silences.table().stored(*number));
            assert_eq!(known.any(|stored| stored.silences_at(now)), expected, "{why}: for readers");
        };
        let later = |minutes| NOW + Duration::from_mins(minutes);
        check(&mut silences, NOW, false, "there is none");
        let kept = later(600);
        silences.merge(silence(1, "o.*"), kept, NOW);
        check(&mut silences, NOW, true, "it is new");
        check(&mut silences, later(61), false, "it is over");
        let longer = Silence { ends_at: later(120), updated_at: later(61), ..silence(1, "o.*") };
        silences.merge(longer, kept, later(61));
        check(&mut silences, later(62), true, "it goes on");
        let other = Silence { updated_at: later(63), ..silence(1, "t.*") };
        silences.merge(other, kept, later(63));
        check(&mut silences, later(10), false, "it has other matchers");
        silences.merge(silence(2, "on."), kept, later(5));
        check(&mut silences, later(10), true, "there is another");
        silences.gc(later(600));
        check(&mut silences, later(10), false, "all are gone");
    }
}
