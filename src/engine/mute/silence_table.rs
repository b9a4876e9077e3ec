//! The table of silences, indexed by id and by their matchers. Views share it with the engine.
//!
//! Each silence has a *number*, in order of arrival. An alert remembers up to which number it has
//! been compared, so a flush compares it only with newer silences. An *acknowledgement* is stored
//! as a silence, but only stops repeats and escalations.
//!
//! tocsin also has copies of the Alertmanagers' silences. An *entry* is one item of
//! `alerting.alertmanagers`, and a copy's *owners* are the entries that have it. A *handover* is a
//! silence that was made in tocsin, and that tocsin creates in the Alertmanagers under another ID.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use smol_str::SmolStr;

use super::owners::SilenceOwners;
use crate::engine::routing::alertmanager_entry::EntryKey;
use crate::engine::routing::matcher_index::MatcherIndex;
use crate::engine::routing::root::Root;
use crate::model::{LabelSet, Silence, SilenceMatcher, SilenceState, Timestamp, statepb};

/// A filter for silences. The default matches all.
#[derive(Debug, Clone, Default)]
pub struct SilenceQuery {
    pub ids: Option<Vec<SmolStr>>,
    /// One of the silence's matcher sets must contain exactly these matchers, and may contain
    /// others.
    pub matchers: Vec<SilenceMatcher>,
    /// Empty matches all states.
    pub states: Vec<SilenceState>,
}

/// The number of silences in each state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SilenceCounts {
    pub active: usize,
    pub pending: usize,
    pub expired: usize,
}

#[derive(Debug, Clone)]
pub(crate) struct StoredSilence {
    silence: Arc<Silence>,
    pub(crate) expires_at: Timestamp,
    /// The approximate memory use.
    bytes: usize,
}

/// The memory per step of a compiled regex.
const BYTES_PER_REGEX_STEP: usize = 100;
/// The memory that a matcher or annotation needs besides its strings. The silence itself needs
/// twice that.
const PART_OVERHEAD_BYTES: usize = 300;

/// A silence does not match an alert if its regexes could take more steps than this, which is about
/// 50ms. It admits two long lists, such as hosts to include and to exclude, and some short regexes.
pub(super) const MAX_MATCH_STEPS: u64 = 2_500_000;

/// Up to this many silences are scanned instead of looked up in the index.
const MAX_SCANNED: u32 = 16;

#[derive(Debug, Clone, Default)]
pub struct SilenceTable {
    /// By number. A version that may match more than its predecessor gets a new, higher number, so
    /// that it is compared again.
    stored: BTreeMap<u32, StoredSilence>,
    by_id: HashMap<SmolStr, u32>,
    index: MatcherIndex,
    next: u32,
    /// Every acknowledgement has a lower number.
    pub(in crate::engine) acknowledgements_below: u32,
    bytes: usize,
    pub(super) owners: SilenceOwners,
}

impl SilenceTable {
    /// Includes expired silences.
    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Arc<Silence>> {
        self.stored_by_id(id).map(|stored| &stored.silence)
    }

    pub(crate) fn owners(&self) -> &SilenceOwners {
        &self.owners
    }

    #[cfg(test)]
    pub(crate) fn lineage_mut(&mut self) -> &mut super::origin::Lineage {
        &mut self.owners.lineage
    }

    /// The silence as it is now, under whichever ID: the first of its versions that has not
    /// expired, or else the one that ended last. A handover that was taken over does not count.
    pub(crate) fn current(&self, id: &str, now: Timestamp) -> Option<&Arc<Silence>> {
        let lineage = &self.owners.lineage;
        let ids = lineage.since(id);
        let all = ids.iter().filter_map(|id| self.get(id));
        let is_final = |it: &&Arc<Silence>| {
            !self.owners.origin(&it.id).is_handover()
                || lineage.successors(&it.id).all(|new| *new == it.id || self.get(new).is_none())
        };
        // An update in place leads back to an earlier ID, so the order of `ids` cannot decide.
        let last = || all.clone().filter(is_final).max_by_key(|&it| (it.ends_at, &it.id));
        all.clone().find(|it| it.state_at(now) != SilenceState::Expired).or_else(last)
    }

    /// Returns true if no Alertmanager would page for an alert that only these `silences` match.
    pub(crate) fn mute_alertmanagers(&self, silences: &[&Arc<Silence>], labels: &LabelSet) -> bool {
        let complete = silences.iter().filter(|silence| self.owners.is_complete(silence));
        let is_dropped = !self.owners.clusters.entries.is_empty()
            && self.owners.receivers(labels).next().is_none();
        (is_dropped && !silences.is_empty())
            || self.owners.suffice(complete.filter_map(|it| self.stored_by_id(&it.id)), labels)
    }

    fn is_active_in(&self, root: Root, stored: &StoredSilence, now: Timestamp) -> bool {
        stored.silences_at(now) && self.owners.is_followed_in(root, &stored.silence.id)
    }

    fn stored_by_id(&self, id: &str) -> Option<&StoredSilence> {
        self.stored.get(self.by_id.get(id)?)
    }

    /// The entries that receive any of the `alerts` that a silence matches.
    pub(crate) fn receiving_entries<'a>(
        &self,
        id: &str,
        alerts: impl Iterator<Item = &'a LabelSet>,
    ) -> BTreeSet<EntryKey> {
        let stored = self.stored_by_id(id);
        let matched = alerts.filter(|labels| stored.is_some_and(|stored| stored.matches(labels)));
        matched.flat_map(|labels| self.owners.receivers(labels)).collect()
    }

    /// Gives a silence a new number, so that it is compared with every alert again.
    pub(super) fn renumber(&mut self, id: &str) {
        if let Some(stored) = self.stored_by_id(id).cloned() {
            self.forget(id);
            self.put(Arc::unwrap_or_clone(stored.silence), stored.expires_at);
        }
    }

    /// The ids of the active silences that mute `labels`, in table order.
    pub(in crate::engine) fn muting(
        &self,
        labels: &LabelSet,
        known: &MatchedSilences,
        now: Timestamp,
    ) -> Vec<SmolStr> {
        self.silencing(Root::Main, labels, known, now)
            .into_iter()
            .map(|silence| silence.id.clone())
            .collect()
    }

    /// The active silences that match `labels`, if they are enough to mute the alert.
    pub(in crate::engine) fn silencing(
        &self,
        root: Root,
        labels: &LabelSet,
        known: &MatchedSilences,
        now: Timestamp,
    ) -> Vec<&Arc<Silence>> {
        let active = self.matching(labels, known, |stored| self.is_active_in(root, stored, now));
        let is_muted = self.owners.suffice(active.iter().copied(), labels);
        active.into_iter().filter(|_| is_muted).map(StoredSilence::silence).collect()
    }

    /// The `wanted` silences that match `labels`, in table order. Those that `known` covers are not
    /// compared again.
    pub(crate) fn matching(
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
            found.extend(
                stored.filter(|stored| wanted(stored) && self.owners.applies(stored, labels)),
            );
        }
        found
    }

    /// When each silence applies that matches the alert, and overlaps `period`.
    #[must_use]
    pub fn periods(&self, labels: &LabelSet, period: Range<Timestamp>) -> Vec<Range<Timestamp>> {
        let of = |it: &StoredSilence| it.silence.starts_at..it.silence.ends_at;
        let overlaps = |it: &StoredSilence| of(it).start <= period.end && period.start < of(it).end;
        self.matching(labels, &MatchedSilences::default(), overlaps).into_iter().map(of).collect()
    }

    /// The silences and acknowledgements that applied to an alert between `since` and `until`,
    /// including expired ones. An acknowledgement applies only if the alert was firing before it.
    #[must_use]
    pub fn applied_between(
        &self,
        labels: &LabelSet,
        since: Timestamp,
        until: Timestamp,
    ) -> Vec<Arc<Silence>> {
        let is_wanted = |stored: &&StoredSilence| {
            let silence = stored.silence();
            let counts_until =
                if silence.is_acknowledgement() { silence.starts_at } else { silence.ends_at };
            since <= counts_until
                && silence.starts_at <= until.min(silence.ends_at)
                && self.owners.applies(stored, labels)
        };
        self.stored.values().filter(is_wanted).map(|stored| Arc::clone(&stored.silence)).collect()
    }

    /// The matching silences in the order of API v2: active ones by end, pending ones by start,
    /// then expired ones with the latest end first.
    #[must_use]
    pub fn query(&self, query: &SilenceQuery, now: Timestamp) -> Vec<Arc<Silence>> {
        let mut found: Vec<(SilenceState, Arc<Silence>)> = self
            .stored
            .values()
            .map(|stored| (stored.silence.api_state_at(now), &stored.silence))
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

    /// All silences in table order, each with the end of its retention.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Arc<Silence>, Timestamp)> {
        self.stored.values().map(|stored| (&stored.silence, stored.expires_at))
    }

    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.stored.len()
    }

    #[cfg(test)]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.stored.is_empty()
    }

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

    /// The approximate memory use of all silences.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(in crate::engine) fn stored(&self, number: u32) -> Option<&StoredSilence> {
        self.stored.get(&number)
    }

    /// The number that the next silence gets.
    pub(in crate::engine) fn next(&self) -> u32 {
        self.next
    }

    /// Fills `found` with the sorted numbers, from `first` on, of the silences that may match
    /// `labels`.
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
            for relabeled in self.owners.relabeled(labels) {
                let mut more = Vec::new();
                self.index.candidates(&relabeled, &mut more);
                found.append(&mut more);
                found.sort_unstable();
                found.dedup();
            }
            found.drain(..found.partition_point(|number| *number < first));
        }
    }

    /// Stores a newer version. Returns how many of its matcher sets failed to compile.
    pub(crate) fn put(&mut self, mut silence: Silence, expires_at: Timestamp) -> u64 {
        if let Some(number) = self.by_id.get(&silence.id).copied() {
            if let Some(stored) = self.stored.get_mut(&number)
                && stored.silence.matcher_sets == silence.matcher_sets
                && stored.silence.ends_at >= silence.ends_at
                && stored.silence.is_acknowledgement() == silence.is_acknowledgement()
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
        if silence.is_acknowledgement() {
            self.acknowledgements_below = self.next;
        }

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

    /// Removes the silences past their retention and returns their number.
    pub(in crate::engine) fn gc(&mut self, now: Timestamp) -> usize {
        let gone = self.stored.iter().filter(|(_, stored)| stored.expires_at <= now);
        let gone: Vec<u32> = gone.map(|(number, _)| *number).collect();
        gone.iter().for_each(|number| self.remove(*number));
        self.owners.by_id.retain(|id, _| self.by_id.contains_key(id));
        self.owners.lineage.retain(|id| self.by_id.contains_key(id));
        gone.len()
    }

    /// The size and number of each expired silence.
    pub(super) fn expired(&self, now: Timestamp) -> impl Iterator<Item = (usize, u32)> {
        let expired = self
            .stored
            .iter()
            .filter(move |(_, stored)| stored.state_at(now) == SilenceState::Expired);
        expired.map(|(number, stored)| (stored.bytes, *number))
    }

    /// Evicts expired silences, largest first, until the table fits in `limit` bytes.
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

    pub(crate) fn forget(&mut self, id: &str) {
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

    /// Returns true if it is active and not an acknowledgement.
    pub(crate) fn silences_at(&self, now: Timestamp) -> bool {
        self.state_at(now) == SilenceState::Active && !self.silence.is_acknowledgement()
    }

    /// Returns true if it can still affect an alert. An acknowledgement does after it has ended,
    /// because that makes a page due.
    pub(super) fn matters_at(&self, now: Timestamp) -> bool {
        self.state_at(now) != SilenceState::Expired || self.silence.is_acknowledgement()
    }

    /// Returns true if it matches, whether or not it is active.
    pub(super) fn matches(&self, labels: &LabelSet) -> bool {
        self.silence.matcher_sets.compiled().matches(labels, self.work(labels) <= MAX_MATCH_STEPS)
    }

    /// The worst-case cost of [`Self::matches`], in automaton steps.
    pub(super) fn work(&self, labels: &LabelSet) -> u64 {
        let matchers = self.silence.matcher_sets.compiled().sets.iter().flatten().flatten();
        matchers.map(|matcher| matcher.work(labels)).sum()
    }
}

/// The approximate memory use of a silence, including its regexes.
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

/// The silences that are known to match one alert, whether or not they are active.
#[derive(Debug, Clone, Default)]
pub(crate) struct MatchedSilences {
    /// The alert has been compared with all unexpired silences that have lower numbers.
    pub(crate) next: u32,
    /// Shared with views. Most alerts have none.
    pub(crate) numbers: Option<Arc<Vec<u32>>>,
}

impl MatchedSilences {
    /// The first of these silences that is active, if the active ones are enough to mute the alert.
    pub(super) fn first_muting<'a>(
        &self,
        root: Root,
        labels: &LabelSet,
        table: &'a SilenceTable,
        now: Timestamp,
    ) -> Option<&'a Arc<Silence>> {
        let active = self.known(table).filter(|stored| table.is_active_in(root, stored, now));
        let first = active.clone().next()?;
        table.owners.suffice(active, labels).then(|| first.silence())
    }

    pub(super) fn known<'a>(
        &self,
        table: &'a SilenceTable,
    ) -> impl Iterator<Item = &'a StoredSilence> + Clone {
        self.numbers.as_deref().into_iter().flatten().filter_map(|number| table.stored(*number))
    }
}
