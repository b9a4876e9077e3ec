//! A cache of which silences match which alerts. Each pair is compared once, not at every flush.
//!
//! Missing results are computed on demand, so the cache affects no decision and is not in
//! snapshots. The caller fills it in the background, one slice at a time between other inputs. A
//! new alert usually leaves a `group_wait` for that. A group that comes due earlier is postponed;
//! see `Engine::poll`.

use std::sync::Arc;

use super::budget::WorkSlice;
use super::silence_table::{MAX_MATCH_STEPS, MatchedSilences, SilenceTable};
use crate::engine::routing::root::Root;
use crate::engine::store::alerts::{AlertSlot, Alerts};
use crate::model::{AlertId, HashedMap, LabelSet, Silence, Timestamp};

/// The cost of a comparison without a regex, in automaton steps.
const BASE_MATCH_STEPS: u64 = 10;
/// An alert with this many matches is not compared further while they mute it. Otherwise
/// 10,000 copies of a silence would be cached for every alert.
const MAX_CACHED_MATCHES: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct SilenceMatches {
    /// By alert id. Empty until the first silence exists.
    alerts: HashedMap<MatchedSilences>,
    /// Alerts in lower store slots have been compared with all silences. `None` if all have.
    next: Option<AlertSlot>,
    /// The number of comparisons so far, and their worst-case cost in automaton steps.
    pub(crate) count: u64,
    pub(crate) steps: u64,
    candidates: Vec<u32>,
}

impl SilenceMatches {
    /// Marks the alerts from this slot on as needing comparison.
    pub(super) fn compare_from(&mut self, slot: AlertSlot) {
        self.next = Some(self.next.map_or(slot, |next| next.min(slot)));
    }

    pub(crate) fn alert_removed(&mut self, id: AlertId) {
        self.alerts.remove(&id.0);
    }

    /// Called when the clock is set back, which can make expired silences active again.
    pub(crate) fn start_over(&mut self) {
        self.alerts.clear();
        self.compare_from(0);
    }

    /// The first of the silences that mute an alert at `now`.
    pub(super) fn first_active(
        &mut self,
        root: Root,
        id: AlertId,
        labels: &LabelSet,
        table: &SilenceTable,
        now: Timestamp,
    ) -> Option<Arc<Silence>> {
        let mut slice = WorkSlice::unlimited();
        self.compare([(id, labels)].into_iter(), table, now, &mut slice);
        self.count_work(&slice);
        self.alerts.get(&id.0)?.first_muting(root, labels, table, now).cloned()
    }

    pub(super) fn get(&self, id: AlertId) -> Option<&MatchedSilences> {
        self.alerts.get(&id.0)
    }

    pub(crate) fn matching(&self, id: AlertId) -> MatchedSilences {
        self.alerts.get(&id.0).cloned().unwrap_or_default()
    }

    /// Compares alerts with the silences that are new to them, until `slice` is exhausted. The last
    /// comparison may overrun it. Returns true if no comparison is left.
    pub(crate) fn compare<'a>(
        &mut self,
        mut alerts: impl Iterator<Item = (AlertId, &'a LabelSet)>,
        table: &SilenceTable,
        now: Timestamp,
        slice: &mut WorkSlice,
    ) -> bool {
        table.next() == 0
            || alerts.all(|(id, labels)| {
                self.alerts.entry(id.0).or_default().catch_up(
                    labels,
                    table,
                    now,
                    slice,
                    &mut self.candidates,
                )
            })
    }

    /// Returns true if comparisons may be outstanding.
    pub(crate) fn is_behind(&self) -> bool {
        self.next.is_some()
    }

    /// Does outstanding comparisons until `slice` is exhausted.
    pub(crate) fn compare_ahead(
        &mut self,
        alerts: &Alerts,
        table: &SilenceTable,
        now: Timestamp,
        mut slice: WorkSlice,
    ) {
        let Some(first) = self.next.take() else { return };
        for (slot, stored) in alerts.slots_from(first) {
            let alert = [(stored.id, &stored.alert.labels)].into_iter();
            if slice.is_exhausted() || !self.compare(alert, table, now, &mut slice) {
                self.next = Some(slot);
                break;
            }
            slice.spend(BASE_MATCH_STEPS);
        }
        self.count_work(&slice);
    }

    /// Adds the work of a finished slice to the totals.
    pub(crate) fn count_work(&mut self, slice: &WorkSlice) {
        self.count += slice.comparisons;
        self.steps += slice.steps;
    }
}

impl MatchedSilences {
    fn has_enough(&self, labels: &LabelSet, table: &SilenceTable, now: Timestamp) -> bool {
        self.numbers.as_ref().is_some_and(|numbers| numbers.len() >= MAX_CACHED_MATCHES)
            // The local routes may ignore some silences. What mutes them mutes the backup too.
            && self.first_muting(Root::Local, labels, table, now).is_some()
    }

    /// Compares the alert with the silences that are new to it. Returns false if `slice` ran out
    /// first.
    fn catch_up(
        &mut self,
        labels: &LabelSet,
        table: &SilenceTable,
        now: Timestamp,
        slice: &mut WorkSlice,
        candidates: &mut Vec<u32>,
    ) -> bool {
        if self.next >= table.next() || self.has_enough(labels, table, now) {
            return true;
        }
        if !slice.allows(BASE_MATCH_STEPS) {
            return false;
        }

        table.candidates(labels, self.next, candidates);
        if let Some(numbers) = &mut self.numbers {
            let matters = |number: &u32| table.stored(*number).is_some_and(|it| it.matters_at(now));
            Arc::make_mut(numbers).retain(matters);
        }

        for number in &*candidates {
            let Some(stored) = table.stored(*number) else { continue };
            if !stored.matters_at(now) {
                continue;
            }

            let work = BASE_MATCH_STEPS + stored.work(labels).min(MAX_MATCH_STEPS);
            if !slice.allows(work) {
                self.next = *number;
                return false;
            }
            slice.comparisons += 1;
            slice.spend(work);

            if table.owners.applies(stored, labels) {
                Arc::make_mut(self.numbers.get_or_insert_default()).push(*number);
                if stored.silences_at(now) && self.has_enough(labels, table, now) {
                    self.next = number + 1;
                    return true;
                }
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
    use crate::engine::store::alerts::Capacity;
    use crate::model::{Alert, MatchType, Sequence, SilenceMatcher};

    const NOW: Timestamp = Timestamp::from_unix(1_000_000, 0);

    fn silence(id: usize, pattern: &str) -> Silence {
        let matcher =
            SilenceMatcher { kind: MatchType::Regex, name: "v".into(), value: pattern.into() };
        Silence {
            id: format!("{id}").into(),
            matcher_sets: vec![vec![matcher]].into(),
            starts_at: NOW,
            ends_at: NOW + Duration::from_hours(1),
            updated_at: NOW,
            ..Silence::default()
        }
    }

    /// The alerts get ids from 1 upwards.
    fn store(labels: &[LabelSet]) -> Alerts {
        let mut alerts = Alerts::default();
        for labels in labels {
            let alert = Alert {
                labels: labels.clone(),
                annotations: LabelSet::default(),
                starts_at: NOW,
                ends_at: Timestamp::MAX,
                updated_at: NOW,
                generator_url: "".into(),
                timeout: false,
            };
            alerts.put(alerts.hashed(alert), Sequence(1), None, None, Capacity::UNLIMITED).unwrap();
        }
        alerts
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
    fn each_pair_is_compared_once_in_bounded_slices() {
        const SLICE_STEPS: u64 = 500_000;
        let mut silences = silences();
        let labels = |text: String| LabelSet::from_iter([("v", &*text)]);
        let alerts: Vec<LabelSet> =
            (0..4).map(|number| labels(format!("{}-{number}7", "abc".repeat(200)))).collect();
        let store = store(&alerts);
        let mut slices = 0;
        let mut done = 0;
        while silences.matches.is_behind() {
            silences.compare_ahead(&store, NOW);
            let steps =
                silences.matches.steps - std::mem::replace(&mut done, silences.matches.steps);
            assert!(steps < SLICE_STEPS + MAX_MATCH_STEPS, "{steps}");
            slices += 1;
        }
        assert!(slices > 20, "{slices}");
        assert_eq!(silences.compared(), 4 * 100);
        let muted: Vec<bool> = (1..)
            .zip(&alerts)
            .map(|(id, labels)| silences.muted_by(Root::Main, AlertId(id), labels, NOW).is_some())
            .collect();
        assert_eq!(muted, [true; 4], "by the silences of 7, 17, 27 and 37");
        assert!(silences.merge(silence(100, ".*-1.*"), NOW + Duration::from_hours(2), NOW));
        while silences.matches.is_behind() {
            silences.compare_ahead(&store, NOW);
        }
        assert_eq!(silences.compared(), 4 * 101, "only the new one is compared");
    }

    #[test]
    fn copies_of_a_silence_are_compared_on_demand() {
        let mut silences = Silences::default();
        let labels = LabelSet::from_iter([("v", "one")]);
        let later = |minutes| NOW + Duration::from_mins(minutes);
        let store = store(std::slice::from_ref(&labels));
        for id in 0..100 {
            silences.merge(
                Silence { ends_at: later(id as u64 + 1), ..silence(id, "one") },
                later(600),
                NOW,
            );
        }
        silences.compare_ahead(&store, NOW);
        assert_eq!(silences.compared(), MAX_CACHED_MATCHES as u64);
        assert_eq!(
            silences.table().muting(&labels, &silences.matches.matching(AlertId(1)), NOW).len(),
            100
        );
        assert!(silences.muted_by(Root::Main, AlertId(1), &labels, later(99)).is_some());
        assert!(silences.muted_by(Root::Main, AlertId(1), &labels, later(101)).is_none());
    }

    #[test]
    #[ignore = "slow"]
    fn expired_silences_are_evicted_largest_first() {
        let mut silences = Silences::default();
        let later = NOW + Duration::from_hours(2);
        let large = |id| Silence { comment: "x".repeat(50 << 20), ..silence(id, "one") };
        for silence in [silence(0, "one"), large(1), large(2)] {
            silences.merge(silence, Timestamp::MAX, NOW);
        }
        let new = Silence { ends_at: later + Duration::from_hours(1), ..large(3) };
        assert!(
            silences.check_capacity(&new, NOW).is_err()
                && silences.check_capacity(&new, later).is_ok()
        );
        silences.merge(new, Timestamp::MAX, later);
        assert_eq!(
            ["0", "1", "2", "3"].map(|id| silences.get(id).is_some()),
            [true, false, true, true]
        );
    }

    #[test]
    fn the_cache_does_not_change_results() {
        let mut silences = Silences::default();
        let labels = LabelSet::from_iter([("v", "one")]);
        let store = store(std::slice::from_ref(&labels));
        let check = |silences: &mut Silences, now, expected, why: &str| {
            silences.compare_ahead(&store, now);
            assert!(!silences.matches.is_behind());
            assert_eq!(
                silences.muted_by(Root::Main, AlertId(1), &labels, now).is_some(),
                expected,
                "{why}"
            );
            assert_eq!(
                silences.muted_by(Root::Main, AlertId(2), &labels, now).is_some(),
                expected,
                "{why}: an unknown alert"
            );
            assert_eq!(
                !silences.muting(&labels, now).is_empty(),
                expected,
                "{why}: as readers see it"
            );
            let known = silences.matches.matching(AlertId(1));
            let mut known = known.known(silences.table());
            assert_eq!(known.any(|stored| stored.silences_at(now)), expected, "{why}: for readers");
        };
        let later = |minutes| NOW + Duration::from_mins(minutes);
        check(&mut silences, NOW, false, "there is none");
        let kept = later(600);
        silences.merge(silence(1, "o.*"), kept, NOW);
        check(&mut silences, NOW, true, "it is new");
        check(&mut silences, later(61), false, "the silence has expired");
        let longer = Silence { ends_at: later(120), updated_at: later(61), ..silence(1, "o.*") };
        silences.merge(longer, kept, later(61));
        check(&mut silences, later(62), true, "the silence was extended");
        let other = Silence { updated_at: later(63), ..silence(1, "t.*") };
        silences.merge(other, kept, later(63));
        check(&mut silences, later(10), false, "it has other matchers");
        silences.merge(silence(2, "on."), kept, later(5));
        check(&mut silences, later(10), true, "there is another");
        silences.gc(later(600));
        check(&mut silences, later(10), false, "all are gone");
    }
}
