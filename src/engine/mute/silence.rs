//! The store of silences: what may be changed in place, expiry, retention, and whether one holds an alert.
//!
//! Every version of a silence carries its time; of two versions the later wins, wherever they come from, so that
//! peers converge. To delete is to end now: a silence stays until its retention is over, or its room is needed.

use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use super::budget::{Shares, WorkSlice};
use super::silence_matches::SilenceMatches;
use super::silence_table::{SilenceCounts, SilenceTable, bytes_of};
use crate::engine::routing::definition::Options;
use crate::engine::stopwatch::Stopwatch;
use crate::engine::store::alerts::{AlertSlot, Alerts};
use crate::model::{AlertId, LabelSet, Silence, SilenceState, Timestamp, statepb};

/// What all silences may take together, with their expressions: some 13,000 that look for a word anywhere.
const MAX_SILENCES_BYTES: usize = 128 << 20;

/// Why a silence was not taken. The texts are Alertmanager's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SilenceError {
    /// The fallback is idle, so the silence would have no effect.
    #[error(
        "the Alertmanagers notify people, and do not ask what is silenced here: make the silence at one of them, or end it \
         there, and that holds here too"
    )]
    NotHere,
    /// It says nothing, or something wrong ([`Silence::validate`]).
    #[error("{0}")]
    Invalid(String),
    /// There is no silence with this id.
    #[error("silence not found")]
    NotFound,
    /// There are as many as there may be.
    #[error("exceeded maximum number of silences: {count} (limit: {limit})")]
    TooMany {
        /// How many there are, expired ones included.
        count: usize,
        /// `--silences.max-silences`.
        limit: usize,
    },
    /// It is larger than one may be.
    #[error("silence exceeded maximum size: {size} bytes (limit: {limit} bytes)")]
    TooLarge {
        /// Its size in the cluster's encoding, without the copy of its matchers for old versions.
        size: usize,
        /// `--silences.max-silence-size-bytes`.
        limit: usize,
    },
    /// All together take as much memory as they may.
    #[error(
        "silences take too much memory with this one: {bytes} bytes (limit: {MAX_SILENCES_BYTES} bytes); \
         shorter texts and simpler regular expressions take less"
    )]
    MemoryLimit {
        /// What they would take, without the expired ones.
        bytes: usize,
    },
}

/// Whether it is as small as `--silences.max-silence-size-bytes` asks for, and as peers and files can read it.
fn check_size(silence: &Silence, options: &Options) -> Result<(), SilenceError> {
    let limit = match options.max_silence_size_bytes {
        0 => statepb::MAX_ENTRY,
        limit => limit.min(statepb::MAX_ENTRY),
    };
    let size = statepb::silence_len(silence, silence.ends_at + options.retention);
    if size > limit { Err(SilenceError::TooLarge { size, limit }) } else { Ok(()) }
}

/// What setting or expiring a silence did.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SilenceChange {
    /// The id of the silence that now holds what was asked for.
    pub id: SmolStr,
    /// The versions that are new, for the peers, in the order in which they were made.
    pub changed: Vec<Arc<Silence>>,
}

/// All silences that are known.
#[derive(Debug, Default)]
pub struct Silences {
    /// Shared with the views of readers; copied at the next change while one of them is still there.
    table: Arc<SilenceTable>,
    pub(in crate::engine) matches: SilenceMatches,
    /// How often somebody asked whether a silence holds an alert.
    pub queries: u64,
    /// How many sets of matchers from peers cannot be used. They silence nothing.
    pub compile_errors: u64,
    /// How many bytes have come since a snapshot was due for them.
    merged_bytes: usize,
    pub(in crate::engine) stopwatch: Stopwatch,
    /// How much is compared at a time.
    pub(in crate::engine) budget: Shares,
}

impl Silences {
    /// The silences as they are now. What happens later does not show there.
    #[must_use]
    pub fn table(&self) -> &Arc<SilenceTable> {
        &self.table
    }

    /// Sets a silence: new, or if it has an id, changed in place where that rewrites no history, else expired
    /// and made anew under `new_id`.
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
            // Whoever changes it does not know annotations: it must not begin to silence.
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
        let mut changed = Vec::new();
        if let Some(old) = old {
            changed.extend(self.expire(&old.id, now, options.retention)?.changed);
        }
        changed.extend(self.store_local(silence, now, options.retention));
        Ok(SilenceChange { id: new_id, changed })
    }

    /// Ends a silence now. One that has ended already stays as it is.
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

    /// Whether a version is one that [`Self::merge`] takes.
    pub fn is_newer(&self, silence: &Silence, expires_at: Timestamp, now: Timestamp) -> bool {
        expires_at >= now
            && self.get(&silence.id).is_none_or(|old| silence.updated_at > old.updated_at)
    }

    /// Whether there is room for a silence, or for a version of one that is there. What is over makes room for it.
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

    /// Takes a version from a peer or a file: the later of two wins, one past its retention is ignored. Whether
    /// anything changed. Nothing else is checked, as with Alertmanager: all peers must end with the same.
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

    /// Takes a silence out, as if it had never been heard of.
    pub(in crate::engine) fn forget(&mut self, id: &str) -> Option<Arc<Silence>> {
        let silence = Arc::clone(self.get(id)?);
        Arc::make_mut(&mut self.table).forget(id);
        Some(silence)
    }

    /// Says once that more has come than all may take together: a start would have to compile it.
    pub(in crate::engine) fn is_snapshot_due(&mut self) -> bool {
        let is_due = self.merged_bytes > MAX_SILENCES_BYTES;
        if is_due {
            self.merged_bytes = 0;
        }
        is_due
    }

    /// Removes what is past its retention; how many there were.
    pub fn gc(&mut self, now: Timestamp) -> usize {
        if self.table.iter().all(|(_, expires_at)| expires_at > now) {
            return 0;
        }
        Arc::make_mut(&mut self.table).gc(now)
    }

    /// The silence with this id, expired ones included.
    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Arc<Silence>> {
        self.table.get(id)
    }

    /// An active silence that matches the alert with this number.
    #[must_use]
    pub fn muted_by(
        &mut self,
        id: AlertId,
        labels: &LabelSet,
        now: Timestamp,
    ) -> Option<Arc<Silence>> {
        self.queries += 1;
        let Self { table, matches, stopwatch, .. } = self;
        stopwatch.run(|| matches.first_active(id, labels, table, now)).flatten()
    }

    /// Whether somebody works on an alert ([`Silence::is_acknowledgement`]) that [`Self::muted_by`] was asked about.
    #[must_use]
    pub fn is_acknowledged(&self, id: AlertId, starts_at: Timestamp, now: Timestamp) -> bool {
        self.matches
            .matching(id)
            .known(&self.table)
            .any(|stored| stored.acknowledges(starts_at, now))
    }

    /// The store has a new alert there.
    pub(in crate::engine) fn alert_added(&mut self, slot: AlertSlot) {
        if self.table.next() > 0 {
            self.matches.compare_from(slot);
        }
    }

    /// Compares silences and alerts of which one is new, a share of them ([`SilenceMatches::compare_ahead`]).
    pub fn compare_ahead(&mut self, alerts: &Alerts, now: Timestamp) {
        self.matches.compare_ahead(alerts, &self.table, now, self.budget.next());
    }

    /// Compares these alerts with the silences that are new to them ([`SilenceMatches::compare`]). Whether all has been
    /// compared.
    pub(in crate::engine) fn compare<'a>(
        &mut self,
        alerts: impl Iterator<Item = (AlertId, &'a LabelSet)>,
        now: Timestamp,
        slice: &mut WorkSlice,
    ) -> bool {
        self.matches.compare(alerts, &self.table, now, slice)
    }

    /// The ids of the active silences that match `labels` ([`SilenceTable::muting`]).
    #[cfg(test)]
    #[must_use]
    pub fn muting(&self, labels: &LabelSet, now: Timestamp) -> Vec<SmolStr> {
        self.table.muting(labels, &Default::default(), now)
    }

    /// The silences that `query` asks for ([`SilenceTable::query`]).
    #[cfg(test)]
    #[must_use]
    pub fn query(
        &self,
        query: &super::silence_table::SilenceQuery,
        now: Timestamp,
    ) -> Vec<Arc<Silence>> {
        self.table.query(query, now)
    }

    /// How many comparisons of a silence with an alert there were.
    #[must_use]
    pub fn compared(&self) -> u64 {
        self.matches.count
    }

    /// All silences with the end of their retention, in the order of the table.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Arc<Silence>, Timestamp)> {
        self.table.iter()
    }

    /// How many silences are kept.
    #[cfg(test)]
    #[must_use]
    pub fn len(&self) -> usize {
        self.table.len()
    }

    /// Whether there are none.
    #[cfg(test)]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    /// How many silences are in which state.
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
        // A clock that was set back must not let an edit lose against the version it edits.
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

/// Whether `new` may take the place of `old` without rewriting what `old` has silenced.
fn can_update(old: &Silence, new: &Silence, now: Timestamp) -> bool {
    if old.matcher_sets != new.matcher_sets {
        return false;
    }
    match old.state_at(now) {
        SilenceState::Active => {
            old.starts_at.unix_seconds() == new.starts_at.unix_seconds() && new.ends_at >= now
        }
        SilenceState::Pending => new.starts_at >= now,
        SilenceState::Expired => false,
    }
}
