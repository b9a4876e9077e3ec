//! The silence store: creating, updating, expiring and merging silences.
//!
//! Every version of a silence has a timestamp, and the later version wins wherever it comes from,
//! so peers converge. Deleting a silence expires it. It is kept until its retention ends or its
//! memory is needed.
//!
//! Silences are written to disk in the journal's records and snapshots. See `delivery_record.rs`
//! and `delivery_snapshot.rs` in `src/engine/persist/`.
//!
//! The store also has *copies* of the Alertmanagers' silences. Their *owners* are the items of
//! `alerting.alertmanagers` that have them. An *acknowledgement* is stored as a silence with a
//! special annotation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use super::budget::{WorkBudget, WorkSlice};
use super::clusters::EntryStatus;
use super::owners::SilenceNote;
use super::silence_matches::SilenceMatches;
use super::silence_table::{SilenceCounts, SilenceTable, bytes_of};
use crate::engine::routing::alertmanager_entry::EntryKey;
use crate::engine::routing::definition::Options;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::root::Root;
use crate::engine::stopwatch::Stopwatch;
use crate::engine::store::alerts::{AlertSlot, Alerts};
use crate::model::{AlertId, LabelSet, Silence, SilenceState, Timestamp, statepb};

/// The memory limit for all silences and their regexes. `docs/reference/size-limits.md` says how
/// many fit.
const MAX_SILENCES_BYTES: usize = 128 << 20;

/// Why a silence was rejected. Where Alertmanager has the same error, the message is the same.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SilenceError {
    /// The silence is the copy of one at an Alertmanager that works.
    #[error(
        "this silence was made at an Alertmanager; edit or expire it there, and tocsin will follow"
    )]
    Copied,
    /// The change would reach an Alertmanager under tocsin's credentials.
    #[error(
        "tocsin cannot identify this client, so it does not change a silence with its credentials \
         for Alertmanager; change it there, use tocsin's Unix socket, or require a login with \
         --web.config.file"
    )]
    Anonymous,
    #[error("{0}")]
    Invalid(String),
    #[error("silence not found")]
    NotFound,
    #[error("exceeded maximum number of silences: {count} (limit: {limit})")]
    TooMany {
        /// Including expired silences.
        count: usize,
        /// `--silences.max-silences`.
        limit: usize,
    },
    #[error("silence exceeded maximum size: {size} bytes (limit: {limit} bytes)")]
    TooLarge {
        /// Its size in the cluster's encoding. The copy of its matchers for old Alertmanagers does
        /// not count towards the flag.
        size: usize,
        /// `--silences.max-silence-size-bytes`, or the limit of the encoding.
        limit: usize,
    },
    /// The memory limit for all silences is reached.
    #[error(
        "silences take too much memory with this one: {bytes} bytes \
         (limit: {MAX_SILENCES_BYTES} bytes); use shorter comments or simpler regular expressions"
    )]
    MemoryLimit {
        /// The memory that the unexpired silences would need.
        bytes: usize,
    },
}

/// The largest entry that peers and snapshot files can read, less a margin: expiring a silence
/// changes its times, which may then take more bytes.
const MAX_ENCODED_BYTES: usize = statepb::MAX_ENTRY_BYTES - 64;

/// Enforces `--silences.max-silence-size-bytes` and [`MAX_ENCODED_BYTES`].
fn check_size(silence: &Silence, options: &Options) -> Result<(), SilenceError> {
    let expires_at = silence.ends_at + options.retention;
    let check = |size, limit| {
        if limit > 0 && size > limit { Err(SilenceError::TooLarge { size, limit }) } else { Ok(()) }
    };
    check(statepb::silence_len(silence, expires_at), options.max_silence_size_bytes)?;
    check(statepb::silence_entry_len(silence, expires_at), MAX_ENCODED_BYTES)
}

/// The result of setting or expiring a silence.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SilenceChange {
    /// The id of the resulting silence.
    pub id: SmolStr,
    /// The new versions to gossip, oldest first.
    pub changed: Vec<Arc<Silence>>,
}

#[derive(Debug, Default)]
pub struct Silences {
    /// Shared with views, and copied on write.
    table: Arc<SilenceTable>,
    pub(in crate::engine) matches: SilenceMatches,
    /// Calls of [`Self::muted_by`].
    pub queries: u64,
    /// Matcher sets from peers that failed to compile. They match nothing.
    pub compile_errors: u64,
    /// The bytes merged since a snapshot was last requested for them.
    merged_bytes: usize,
    pub(in crate::engine) stopwatch: Stopwatch,
    pub(in crate::engine) budget: WorkBudget,
}

impl Silences {
    /// The current silences. A clone is not affected by later changes.
    #[must_use]
    pub fn table(&self) -> &Arc<SilenceTable> {
        &self.table
    }

    /// Creates a silence, or updates one if it has an id. An update that would rewrite history
    /// expires the old silence and creates one with `new_id`.
    pub fn set(
        &mut self,
        mut silence: Silence,
        new_id: SmolStr,
        now: Timestamp,
        options: &Options,
    ) -> Result<SilenceChange, SilenceError> {
        silence.validate(now, options.classic_mode).map_err(SilenceError::Invalid)?;
        if silence.starts_at.is_zero() {
            silence.starts_at = now;
        }
        silence.wire = None;

        let old = if silence.id.is_empty() {
            None
        } else {
            Some(self.get(&silence.id).cloned().ok_or(SilenceError::NotFound)?)
        };
        if let Some(old) = old.as_ref().filter(|old| old.is_acknowledgement())
            && silence.annotations.is_empty()
        {
            // A client that does not know annotations must not turn an acknowledgement into a
            // silence.
            silence.annotations = old.annotations.clone();
        }

        silence.updated_at = now;
        if old.as_ref().is_some_and(|old| can_update(old, &silence, now)) {
            check_size(&silence, options)?;
            self.check_capacity(&silence, now)?;
            let id = silence.id.clone();
            let changed = self.store_local(silence, now, options.retention);
            return Ok(SilenceChange { id, changed });
        }

        if options.max_silences > 0 && self.table.len() + 1 > options.max_silences {
            return Err(SilenceError::TooMany {
                count: self.table.len(),
                limit: options.max_silences,
            });
        }
        silence.id = new_id.clone();
        silence.starts_at = silence.starts_at.max(now);
        check_size(&silence, options)?;
        self.check_capacity(&silence, now)?;

        // The old silence is expired only after every check, so that a rejected update leaves it in
        // effect.
        let mut changed = Vec::new();
        if let Some(old) = old {
            changed.extend(self.expire(&old.id, now, options.retention)?.changed);
        }
        changed.extend(self.store_local(silence, now, options.retention));
        Ok(SilenceChange { id: new_id, changed })
    }

    /// Expires a silence now, unless it has already expired.
    pub fn expire(
        &mut self,
        id: &str,
        now: Timestamp,
        retention: Duration,
    ) -> Result<SilenceChange, SilenceError> {
        let old = self.get(id).ok_or(SilenceError::NotFound)?;
        let mut silence = Silence::clone(old);
        match silence.state_at(now) {
            SilenceState::Expired => {
                return Ok(SilenceChange { id: silence.id, changed: Vec::new() });
            }
            SilenceState::Active => silence.ends_at = now,
            SilenceState::Pending => {
                silence.starts_at = now;
                silence.ends_at = now;
            }
        }
        silence.updated_at = now;
        silence.wire = None;
        let id = silence.id.clone();
        Ok(SilenceChange { id, changed: self.store_local(silence, now, retention) })
    }

    /// Returns true if [`Self::merge`] would accept this version.
    pub fn is_newer(&self, silence: &Silence, expires_at: Timestamp, now: Timestamp) -> bool {
        expires_at >= now
            && self.get(&silence.id).is_none_or(|old| silence.updated_at > old.updated_at)
    }

    /// Checks that a new silence or version fits in the memory limit. Expired silences do not
    /// count, because they can be evicted.
    pub fn check_capacity(&self, silence: &Silence, now: Timestamp) -> Result<(), SilenceError> {
        let is_unexpired = |silence: &Silence| silence.state_at(now) != SilenceState::Expired;
        let old =
            self.get(&silence.id).filter(|old| is_unexpired(old)).map_or(0, |old| bytes_of(old));
        let new = if is_unexpired(silence) { bytes_of(silence) } else { 0 };
        let bytes = self.table.bytes() - old + new;
        if new <= old || bytes <= MAX_SILENCES_BYTES {
            return Ok(());
        }
        let bytes = bytes - self.table.expired(now).map(|(bytes, _)| bytes).sum::<usize>();
        if bytes > MAX_SILENCES_BYTES { Err(SilenceError::MemoryLimit { bytes }) } else { Ok(()) }
    }

    /// Merges a version from a peer or a file. The later version wins, and one past its retention
    /// is ignored. Returns true if anything changed.
    ///
    /// As in Alertmanager, nothing else is validated, because all peers must converge.
    pub fn merge(&mut self, silence: Silence, expires_at: Timestamp, now: Timestamp) -> bool {
        if !self.is_newer(&silence, expires_at, now) {
            return false;
        }
        let next = self.table.next();
        self.merged_bytes += bytes_of(&silence);
        let table = Arc::make_mut(&mut self.table);
        self.compile_errors += table.put(silence, expires_at);
        table.shrink_to(MAX_SILENCES_BYTES, now);
        if self.table.next() > next {
            self.matches.compare_from(0);
        }
        true
    }

    /// Replaces the owners of these silences, which need not exist yet. Returns true if any changed.
    pub(in crate::engine) fn set_owners(
        &mut self,
        mut owners: Vec<(SmolStr, BTreeSet<EntryKey>)>,
    ) -> bool {
        owners.retain(|(id, keys)| self.table.owners.by_id.get(id) != Some(keys));
        if owners.is_empty() {
            return false;
        }
        self.compare_again(owners.iter().map(|(id, _)| id));
        Arc::make_mut(&mut self.table).owners.by_id.extend(owners);
        true
    }

    /// Applies what tocsin has learned about the silences' origins. Returns true if anything is
    /// new.
    pub(in crate::engine) fn note(&mut self, note: SilenceNote) -> bool {
        let SilenceNote { listed, replaces, entries } = note;
        let with_owner = |(id, entry): (SmolStr, EntryKey)| {
            let mut keys = self.table.owners.of(&id);
            keys.insert(entry);
            (id, keys)
        };
        let mut has_changed = self.set_owners(listed.into_iter().map(with_owner).collect());

        for (new, old) in replaces {
            has_changed |= Arc::make_mut(&mut self.table).owners.lineage.link(new, old);
        }

        if !entries.is_empty() {
            Arc::make_mut(&mut self.table).owners.clusters.update(entries);
            self.compare_owned_again();
            has_changed = true;
        }
        has_changed
    }

    /// Records a silence that a peer has sent, and that tocsin has not read from any Alertmanager,
    /// as a copy of unknown owner.
    pub(in crate::engine) fn adopt_if_copy(&mut self, silence: &Silence) {
        if self.table.owners.is_shared_copy(silence) {
            self.set_owners(vec![(silence.id.clone(), BTreeSet::new())]);
        }
    }

    /// Takes the origins of the silences that only `other` has, before they are merged.
    pub(in crate::engine) fn merge_origins(&mut self, other: &Self) {
        let theirs = &other.table.owners;
        let owners = theirs.by_id.iter().filter(|(id, _)| self.get(id).is_none());
        self.set_owners(owners.map(|(id, keys)| (id.clone(), keys.clone())).collect());
        let replaces = theirs.lineage.links().map(|(new, old)| (new.clone(), old.clone()));
        self.note(SilenceNote { replaces: replaces.collect(), ..SilenceNote::default() });
    }

    /// Restores from a snapshot each silence's earlier ID, and each entry's replicas and routes.
    pub(in crate::engine) fn restore_notes(
        &mut self,
        (replaces, entries): (Vec<(SmolStr, SmolStr)>, BTreeMap<EntryKey, EntryStatus>),
    ) {
        let owners = &mut Arc::make_mut(&mut self.table).owners;
        replaces.into_iter().for_each(|(new, old)| _ = owners.lineage.link(new, old));
        owners.clusters.update(entries);
    }

    /// Sets the owners from a snapshot, before anything has been compared.
    pub(in crate::engine) fn restore_owners(
        &mut self,
        owners: BTreeMap<SmolStr, BTreeSet<EntryKey>>,
    ) {
        Arc::make_mut(&mut self.table).owners.by_id = owners;
    }

    /// Follows the entries of a new plan.
    pub(in crate::engine) fn set_entries(&mut self, plan: &Plan) {
        if Arc::make_mut(&mut self.table).owners.set_plan(plan) {
            self.compare_owned_again();
        }
    }

    fn compare_owned_again(&mut self) {
        let owned: Vec<SmolStr> = self.table.owners.by_id.keys().cloned().collect();
        self.compare_again(owned.iter());
    }

    fn compare_again<'a>(&mut self, ids: impl Iterator<Item = &'a SmolStr>) {
        let next = self.table.next();
        ids.for_each(|id| Arc::make_mut(&mut self.table).renumber(id));
        if self.table.next() > next {
            self.matches.compare_from(0);
        }
    }

    /// Removes a silence without leaving an expired version.
    pub(in crate::engine) fn forget(&mut self, id: &str) -> Option<Arc<Silence>> {
        let silence = Arc::clone(self.get(id)?);
        Arc::make_mut(&mut self.table).forget(id);
        Some(silence)
    }

    /// Returns true, once, when more than `MAX_SILENCES_BYTES` have been merged. A startup would
    /// have to compile them all.
    pub(in crate::engine) fn take_snapshot_request(&mut self) -> bool {
        let is_due = self.merged_bytes > MAX_SILENCES_BYTES;
        if is_due {
            self.merged_bytes = 0;
        }
        is_due
    }

    /// Removes the silences past their retention and returns their number.
    pub fn gc(&mut self, now: Timestamp) -> usize {
        if self.table.iter().all(|(_, expires_at)| expires_at > now)
            && self.table.owners.by_id.keys().all(|id| self.get(id).is_some())
        {
            return 0;
        }
        Arc::make_mut(&mut self.table).gc(now)
    }

    /// Includes expired silences.
    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Arc<Silence>> {
        self.table.get(id)
    }

    /// One of the active silences that mute the alert.
    #[must_use]
    pub fn muted_by(
        &mut self,
        root: Root,
        id: AlertId,
        labels: &LabelSet,
        now: Timestamp,
    ) -> Option<Arc<Silence>> {
        self.queries += 1;
        let Self { table, matches, stopwatch, .. } = self;
        stopwatch.run(|| matches.first_active(root, id, labels, table, now)).flatten()
    }

    /// Like [`Self::muted_by`], but not counted as a query.
    pub(in crate::engine) fn mutes(
        &mut self,
        root: Root,
        id: AlertId,
        labels: &LabelSet,
        now: Timestamp,
    ) -> bool {
        self.matches.first_active(root, id, labels, &self.table, now).is_some()
    }

    /// Compares an alert with any new acknowledgement. Otherwise a decision would depend on how far
    /// the comparisons in the background have got, and a replay could not repeat it.
    pub(in crate::engine) fn compare_acknowledgements(
        &mut self,
        id: AlertId,
        labels: &LabelSet,
        now: Timestamp,
    ) {
        let newest = self.table.acknowledgements_below;
        if newest > 0 && self.matches.get(id).is_none_or(|matched| matched.next < newest) {
            self.mutes(Root::Main, id, labels, now);
        }
    }

    /// The matching acknowledgements that have started, including those that have ended. It uses
    /// cached matches only, so call [`Self::muted_by`] first.
    pub(in crate::engine) fn acknowledgements(
        &self,
        id: AlertId,
        now: Timestamp,
    ) -> impl Iterator<Item = &Silence> {
        let known = self.matches.get(id).into_iter().flat_map(|matched| matched.known(&self.table));
        let silences = known.map(|stored| &**stored.silence());
        silences.filter(move |silence| silence.starts_at <= now && silence.is_acknowledgement())
    }

    /// Like [`Self::muted_by`] for the main root, with only the silences that are already known to
    /// match.
    pub(in crate::engine) fn known_mute(
        &self,
        id: AlertId,
        labels: &LabelSet,
        now: Timestamp,
    ) -> Option<&Silence> {
        Some(self.matches.get(id)?.first_muting(Root::Main, labels, &self.table, now)?)
    }

    /// If only some clusters have silenced an alert: the hashes of all entries that will not page for
    /// it. That one of those has accepted the alert is no reason to leave it to Alertmanager.
    pub(in crate::engine) fn non_paging(
        &self,
        id: AlertId,
        labels: &LabelSet,
        now: Timestamp,
    ) -> Option<Vec<[u8; 16]>> {
        let (table, entries) = (&self.table, &self.table.owners.clusters.entries);
        if entries.len() < 2 {
            return None;
        }

        let active = table.matching(labels, &self.matches.matching(id), |it| it.silences_at(now));
        active.first()?;
        let paging = Vec::from_iter(
            table.owners.unsilenced(active.iter().copied(), labels).map(|it| it.set),
        );
        let others = entries.iter().map(|entry| entry.set).filter(|set| !paging.contains(set));
        (!paging.is_empty()).then(|| others.collect())
    }

    /// Queues a new alert for comparison.
    pub(in crate::engine) fn alert_added(&mut self, slot: AlertSlot) {
        if self.table.next() > 0 {
            self.matches.compare_from(slot);
        }
    }

    /// Does one slice of the outstanding comparisons.
    pub fn compare_ahead(&mut self, alerts: &Alerts, now: Timestamp) {
        self.matches.compare_ahead(alerts, &self.table, now, self.budget.next());
    }

    /// Compares these alerts with the silences that are new to them, within `slice`. Returns true
    /// if no comparison is left.
    pub(in crate::engine) fn compare<'a>(
        &mut self,
        alerts: impl Iterator<Item = (AlertId, &'a LabelSet)>,
        now: Timestamp,
        slice: &mut WorkSlice,
    ) -> bool {
        self.matches.compare(alerts, &self.table, now, slice)
    }

    /// The ids of the active silences that mute `labels`.
    #[must_use]
    pub fn muting(&self, labels: &LabelSet, now: Timestamp) -> Vec<SmolStr> {
        self.table.muting(labels, &Default::default(), now)
    }

    #[cfg(test)]
    #[must_use]
    pub fn query(
        &self,
        query: &super::silence_table::SilenceQuery,
        now: Timestamp,
    ) -> Vec<Arc<Silence>> {
        self.table.query(query, now)
    }

    /// The total number of comparisons of a silence with an alert.
    #[must_use]
    pub fn compared(&self) -> u64 {
        self.matches.count
    }

    /// All silences in table order, each with the end of its retention.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Arc<Silence>, Timestamp)> {
        self.table.iter()
    }

    #[cfg(test)]
    #[must_use]
    pub fn len(&self) -> usize {
        self.table.len()
    }

    #[cfg(test)]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    #[must_use]
    pub fn counts(&self, now: Timestamp) -> SilenceCounts {
        self.table.counts(now)
    }

    fn store_local(
        &mut self,
        silence: Silence,
        now: Timestamp,
        retention: Duration,
    ) -> Vec<Arc<Silence>> {
        let id = silence.id.clone();
        let expires_at = silence.ends_at + retention;
        // An edit must win against the version that it edits, even if the clock was set back.
        let mut silence = silence;
        if let Some(old) = self.get(&id)
            && old.updated_at >= silence.updated_at
        {
            silence.updated_at = old.updated_at + Duration::from_nanos(1);
        }
        if !self.merge(silence, expires_at, now) {
            return Vec::new();
        }
        self.get(&id).cloned().into_iter().collect()
    }
}

/// Returns true if `new` can replace `old` without changing what `old` has silenced so far.
fn can_update(old: &Silence, new: &Silence, now: Timestamp) -> bool {
    let keeps_the_past = if now < old.starts_at {
        now <= new.starts_at
    } else {
        // Clients may drop the fraction of a second from the start.
        let is_same_start = old.starts_at.unix_seconds() == new.starts_at.unix_seconds();
        is_same_start && now <= old.ends_at.min(new.ends_at)
    };
    keeps_the_past && old.matcher_sets == new.matcher_sets
}
