//! The silences as readers see them: by the order in which they were first heard of, by id, and by what they match.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap};
use std::sync::Arc;

use smol_str::SmolStr;

use crate::engine::routing::matcher_index::MatcherIndex;
use crate::engine::routing::route::matches_all;
use crate::model::{LabelSet, Silence, SilenceMatcher, SilenceState, Timestamp, statepb};

/// What a query asks for; the default is everything.
#[derive(Debug, Clone, Default)]
pub struct SilenceQuery {
    /// Only these ids.
    pub ids: Option<Vec<SmolStr>>,
    /// Only silences that have each of these, literally, in one of their sets.
    pub matchers: Vec<SilenceMatcher>,
    /// Only these states; none means all.
    pub states: Vec<SilenceState>,
}

/// Numbers for the metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SilenceCounts {
    /// Silences that hold now.
    pub active: usize,
    /// Silences that will.
    pub pending: usize,
    /// Silences that did.
    pub expired: usize,
}

/// A silence as the table has it.
#[derive(Debug, Clone)]
pub(crate) struct StoredSilence {
    silence: Arc<Silence>,
    pub(crate) expires_at: Timestamp,
    /// About how much memory it takes.
    bytes: usize,
}

/// What a step of a compiled expression takes, in bytes.
const BYTES_PER_REGEX_STEP: usize = 100;
/// The same of a matcher or an annotation beside its texts. A silence itself takes twice that.
const PART_OVERHEAD_BYTES: usize = 300;

/// A silence whose expressions may take longer than this for an alert ([`Matcher::work`](crate::model::Matcher::work))
/// does not hold it: some 40 milliseconds.
pub(super) const MAX_MATCH_STEPS: u64 = 2_000_000;

/// Up to so many silences are gone through rather than looked up.
const MAX_SCANNED: u32 = 16;

/// The silences as they were at some moment: what readers see.
#[derive(Debug, Clone, Default)]
pub struct SilenceTable {
    /// Ascending: whatever may silence more alerts than before has a new number.
    stored: BTreeMap<u32, StoredSilence>,
    by_id: HashMap<SmolStr, u32>,
    index: MatcherIndex,
    next: u32,
    bytes: usize,
}

impl SilenceTable {
    /// The silence with this id, expired ones included.
    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Arc<Silence>> {
        self.by_id.get(id).and_then(|number| self.stored.get(number)).map(|stored| &stored.silence)
    }

    /// The ids of the active silences that match `labels`, in the order of the table.
    pub(in crate::engine) fn muting(
        &self,
        labels: &LabelSet,
        known: &MatchedSilences,
        now: Timestamp,
    ) -> Vec<SmolStr> {
        let muting = self.matching(labels, known, |stored| stored.silences_at(now)).into_iter();
        muting.map(|stored| stored.silence.id.clone()).collect()
    }

    /// Those of the `wanted` that match `labels`, in the order of the table. What is `known` is not compared again.
    pub(in crate::engine) fn matching(
        &self,
        labels: &LabelSet,
        known: &MatchedSilences,
        wanted: impl Fn(&StoredSilence) -> bool,
    ) -> Vec<&StoredSilence> {
        let mut found: Vec<_> = known.known(self).filter(|stored| wanted(stored)).collect();
        if known.next < self.next {
            let mut candidates = Vec::new();
            self.candidates(labels, known.next, &mut candidates);
            let stored = candidates.iter().filter_map(|number| self.stored.get(number));
            found.extend(stored.filter(|stored| wanted(stored) && stored.matches(labels)));
        }
        found
    }

    /// The acknowledgements of an alert that began between two times, ended or not.
    #[must_use]
    pub fn acknowledgements(
        &self,
        labels: &LabelSet,
        since: Timestamp,
        until: Timestamp,
    ) -> Vec<Arc<Silence>> {
        let is_wanted = |stored: &&StoredSilence| {
            let silence = stored.silence();
            silence.is_acknowledgement()
                && (since..=until).contains(&silence.starts_at)
                && stored.matches(labels)
        };
        self.stored.values().filter(is_wanted).map(|stored| Arc::clone(&stored.silence)).collect()
    }

    /// The silences that `query` asks for, as API v2 lists them: active ones by end, pending ones by start,
    /// expired ones by end from the latest on.
    #[must_use]
    pub fn query(&self, query: &SilenceQuery, now: Timestamp) -> Vec<Arc<Silence>> {
        let mut found: Vec<(SilenceState, Arc<Silence>)> = self
            .stored
            .values()
            .map(|stored| (stored.silence.shown_state_at(now), &stored.silence))
            .filter(|(state, silence)| {
                query.ids.as_ref().is_none_or(|ids| ids.contains(&silence.id))
                    && (query.states.is_empty() || query.states.contains(state))
                    && has_matchers(silence, &query.matchers)
            })
            .map(|(state, silence)| (state, Arc::clone(silence)))
            .collect();
        found.sort_by(|(left_state, left), (right_state, right)| {
            left_state.cmp(right_state).then_with(|| match left_state {
                SilenceState::Active => left.ends_at.cmp(&right.ends_at),
                SilenceState::Pending => left.starts_at.cmp(&right.starts_at),
                SilenceState::Expired => right.ends_at.cmp(&left.ends_at),
            })
        });
        found.into_iter().map(|(_, silence)| silence).collect()
    }

    /// All silences with the end of their retention, in the order of the table.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Arc<Silence>, Timestamp)> {
        self.stored.values().map(|stored| (&stored.silence, stored.expires_at))
    }

    /// How many silences are kept.
    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.stored.len()
    }

    /// Whether there are none.
    #[cfg(test)]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.stored.is_empty()
    }

    /// How many silences are in which state.
    #[must_use]
    pub fn counts(&self, now: Timestamp) -> SilenceCounts {
        let mut counts = SilenceCounts::default();
        for stored in self.stored.values() {
            match stored.silence.state_at(now) {
                SilenceState::Active => counts.active += 1,
                SilenceState::Pending => counts.pending += 1,
                SilenceState::Expired => counts.expired += 1,
            }
        }
        counts
    }

    /// About how much memory all take.
    pub(in crate::engine) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(in crate::engine) fn stored(&self, number: u32) -> Option<&StoredSilence> {
        self.stored.get(&number)
    }

    /// The number that the next silence gets: all have lower ones.
    pub(in crate::engine) fn next(&self) -> u32 {
        self.next
    }

    /// The numbers from `first` on of those that may match `labels`, ascending, into `found`.
    pub(in crate::engine) fn candidates(
        &self,
        labels: &LabelSet,
        first: u32,
        found: &mut Vec<u32>,
    ) {
        if self.next.saturating_sub(first) <= MAX_SCANNED {
            found.clear();
            found.extend(self.stored.range(first..).map(|(number, _)| *number));
        } else {
            self.index.candidates(labels, found);
            found.drain(..found.partition_point(|number| *number < first));
        }
    }

    /// Takes a version that is newer than the one there is. How many of its sets cannot be used.
    pub(in crate::engine) fn put(&mut self, mut silence: Silence, expires_at: Timestamp) -> u64 {
        if let Some(number) = self.by_id.get(&silence.id).copied() {
            if let Some(stored) = self.stored.get_mut(&number)
                && stored.silence.matcher_sets == silence.matcher_sets
                && stored.silence.ends_at >= silence.ends_at
            {
                silence.matcher_sets = stored.silence.matcher_sets.clone();
                let old = std::mem::replace(stored, StoredSilence::new(silence, expires_at));
                self.bytes = self.bytes - old.bytes + stored.bytes;
                return 0;
            }
            self.remove(number);
        }
        let number = self.next;
        self.next += 1;
        let mut errors = 0;
        for set in &silence.matcher_sets.compiled().sets {
            match set {
                Ok(set) if set.is_empty() => {}
                Ok(set) => self.index.insert(number, set),
                Err(_) => errors += 1,
            }
        }
        self.by_id.insert(silence.id.clone(), number);
        self.bytes += self
            .stored
            .entry(number)
            .or_insert_with(|| StoredSilence::new(silence, expires_at))
            .bytes;
        errors
    }

    /// Removes what is past its retention; how many there were.
    pub(in crate::engine) fn gc(&mut self, now: Timestamp) -> usize {
        let gone = self.stored.iter().filter(|(_, stored)| stored.expires_at <= now);
        let gone: Vec<u32> = gone.map(|(number, _)| *number).collect();
        gone.iter().for_each(|number| self.remove(*number));
        gone.len()
    }

    /// The bytes and the numbers of those that are over.
    pub(super) fn expired(&self, now: Timestamp) -> impl Iterator<Item = (usize, u32)> {
        let expired = self
            .stored
            .iter()
            .filter(move |(_, stored)| stored.state_at(now) == SilenceState::Expired);
        expired.map(|(number, stored)| (stored.bytes, *number))
    }

    /// Forgets silences that are over while all take more than `most` bytes, the largest first.
    pub(super) fn shrink_to(&mut self, limit: usize, now: Timestamp) {
        if self.bytes <= limit {
            return;
        }
        let mut expired: BinaryHeap<_> =
            self.expired(now).map(|(bytes, number)| (bytes, Reverse(number))).collect();
        while self.bytes > limit
            && let Some((_, Reverse(number))) = expired.pop()
        {
            self.remove(number);
        }
    }

    pub(in crate::engine) fn forget(&mut self, id: &str) {
        if let Some(number) = self.by_id.get(id) {
            self.remove(*number);
        }
    }

    pub(in crate::engine) fn remove(&mut self, number: u32) {
        if let Some(stored) = self.stored.remove(&number) {
            self.bytes -= stored.bytes;
            self.by_id.remove(&stored.silence.id);
            self.index.remove(number);
        }
    }
}

impl StoredSilence {
    fn new(silence: Silence, expires_at: Timestamp) -> Self {
        Self { bytes: bytes_of(&silence), silence: Arc::new(silence), expires_at }
    }

    pub(crate) fn silence(&self) -> &Arc<Silence> {
        &self.silence
    }

    pub(super) fn state_at(&self, now: Timestamp) -> SilenceState {
        self.silence.state_at(now)
    }

    /// Whether it silences what matches.
    pub(crate) fn silences_at(&self, now: Timestamp) -> bool {
        self.state_at(now) == SilenceState::Active && !self.silence.is_acknowledgement()
    }

    /// Whether it acknowledges what matches and fires since `starts_at`. A start that is still to come says nothing: an alert
    /// that is pushed without one has its end for it.
    pub(crate) fn acknowledges(&self, starts_at: Timestamp, now: Timestamp) -> bool {
        self.state_at(now) == SilenceState::Active
            && self.silence.is_acknowledgement()
            && (starts_at <= self.silence.starts_at || starts_at > now)
    }

    /// Whether it matches, whatever the time.
    pub(crate) fn matches(&self, labels: &LabelSet) -> bool {
        let sets = self.silence.matcher_sets.compiled().sets.iter().flatten();
        self.work(labels) <= MAX_MATCH_STEPS
            && sets.filter(|set| !set.is_empty()).any(|set| matches_all(set, labels))
    }

    /// What [`Self::matches`] may cost.
    pub(super) fn work(&self, labels: &LabelSet) -> u64 {
        let matchers = self.silence.matcher_sets.compiled().sets.iter().flatten().flatten();
        matchers.map(|matcher| matcher.work(labels)).sum()
    }
}

/// About how much memory a silence takes, its expressions included.
pub(crate) fn bytes_of(silence: &Silence) -> usize {
    let steps = usize::try_from(silence.matcher_sets.compiled().steps).unwrap_or(usize::MAX);
    let wire = silence.wire.as_ref().map_or(0, |wire| wire.len());
    let parts = 2 + silence.matcher_sets.iter().flatten().count() + silence.annotations.len();
    wire + parts * PART_OVERHEAD_BYTES
        + statepb::silence_len(silence, silence.ends_at)
        + steps.saturating_mul(BYTES_PER_REGEX_STEP)
}

fn has_matchers(silence: &Silence, wanted: &[SilenceMatcher]) -> bool {
    wanted.is_empty()
        || silence.matcher_sets.iter().any(|set| wanted.iter().all(|matcher| set.contains(matcher)))
}

/// The silences that match an alert, whatever the time, as far as that is known; by default of none.
#[derive(Debug, Clone, Default)]
pub(crate) struct MatchedSilences {
    /// It has been compared with all silences that have lower numbers, but for those that were over.
    pub(crate) next: u32,
    /// Shared with readers. Most alerts have none.
    pub(crate) numbers: Option<Arc<Vec<u32>>>,
}

impl MatchedSilences {
    /// Those that are known to match.
    pub(super) fn known<'a>(
        &self,
        table: &'a SilenceTable,
    ) -> impl Iterator<Item = &'a StoredSilence> {
        self.numbers.as_deref().into_iter().flatten().filter_map(|number| table.stored(*number))
    }
}
