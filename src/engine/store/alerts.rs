//! The latest state of every alert.
//!
//! Alerts live in a slab, indexed by the hash of their labels and by id. A new state of a known
//! alert is merged by Alertmanager's rule and reuses the unchanged strings, so a resend does not
//! grow the store. Slot order must not affect results: callers sort what they list.
//!
//! A *grace* keeps an alert firing after its `endsAt`, while its rule engine may be restarting. An
//! *event* is an alert that no rule engine resends, such as a cron job's.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use super::claim::Claim;
use super::ends::{Audience, Grace, GraceScope};
use super::shares::Shares;
use crate::model::{
    Alert, AlertId, Change, HashedMap, LabelSet, Sequence, Timestamp, hash_labels, prefetch,
};

/// An alert's index in the slab. It is reused after the alert is removed.
pub(crate) type AlertSlot = u32;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredAlert {
    pub id: AlertId,
    /// The latest state, after merging. It has its sender's end: see [`Self::end`].
    pub alert: Arc<Alert>,
    /// The last change. An alert that times out stays `Firing` here.
    pub phase: Change,
    /// The sequence number of the state that caused that change.
    pub changed: Sequence,
    /// The sequence number of the latest state.
    pub newest: Sequence,
    /// The tocsin instances that the latest state passed through.
    pub path: Option<Arc<str>>,
    pub grace: Grace,
    pub origin: Origin,
    /// Whether tocsin knows that the Alertmanagers get the alert from no one else: its latest push came
    /// over the Unix socket, or from the polled Prometheus while that lists only tocsin.
    pub is_only_path: bool,
    pub claim: Claim,
}

/// Who resends an alert. `origin` decides that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    RuleEngine,
    /// tocsin's own alerts have this origin too, because no one else would resend them.
    Event {
        /// The first push of this firing.
        fired_at: Timestamp,
        /// Whether the sender gave a `startsAt`.
        has_start: bool,
    },
    /// An event that feeds a dead man's switch. A replay would hide that its sender has died.
    Switch,
    /// `PagesMissed`, which goes only to the backup and is never forwarded.
    Backup,
}

/// A new alert was rejected because the store is full.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the alert store is full; raise --alerts.max or --alerts.max-bytes")]
pub struct StoreFull;

/// The store's size limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Capacity {
    pub(crate) alerts: usize,
    pub(crate) bytes: usize,
}

impl Capacity {
    /// For alerts that were accepted before, which the current limits must not reject.
    pub(crate) const UNLIMITED: Self = Self { alerts: usize::MAX, bytes: usize::MAX };
}

/// The memory that an alert needs besides its strings, in the store, the ledger and its groups.
const OVERHEAD_BYTES: usize = 600;

pub(super) fn bytes_of(alert: &Alert) -> usize {
    OVERHEAD_BYTES + alert.text_bytes()
}

/// An incoming state with the hash of its labels.
#[derive(Debug)]
pub(crate) struct HashedAlert {
    pub(crate) alert: Alert,
    pub(crate) hash: u64,
    pub(crate) grace: Grace,
    pub(crate) is_only_path: bool,
}

#[derive(Debug)]
pub(crate) struct PutResult {
    pub(crate) slot: AlertSlot,
    /// The state as received, before merging.
    pub(crate) received: Arc<Alert>,
    pub(crate) change: Option<Change>,
    /// The change for the local routes, which may see another end.
    pub(crate) local_change: Option<Change>,
    /// As the routes had it. `None` if the alert is new.
    pub(crate) previous: Option<Arc<Alert>>,
}

/// The equivalent of Alertmanager's `provider.Alerts`. There are no subscribers: the engine handles
/// each change in the step that stores it.
#[derive(Debug)]
pub struct Alerts {
    slots: Vec<Option<StoredAlert>>,
    free: Vec<AlertSlot>,
    by_hash: HashedMap<AlertSlot>,
    /// Alerts whose hash is already taken by another label set.
    collided: BTreeMap<Box<str>, AlertSlot>,
    by_id: HashedMap<AlertSlot>,
    hash: fn(&LabelSet) -> u64,
    next_id: u64,
    bytes: usize,
    pub(super) shares: Shares,
    /// The previous alert's generator URL. Alerts of one rule arrive together and can share it.
    last_url: Arc<str>,
}

impl Default for Alerts {
    fn default() -> Self {
        Self::with_hash(hash_labels)
    }
}

impl Alerts {
    fn with_hash(hash: fn(&LabelSet) -> u64) -> Self {
        Self {
            slots: Vec::new(),
            free: Vec::new(),
            by_hash: HashedMap::default(),
            collided: BTreeMap::new(),
            by_id: HashedMap::default(),
            hash,
            next_id: 1,
            bytes: 0,
            shares: Shares::default(),
            last_url: Arc::from(""),
        }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// The approximate memory use of all alerts.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns true if the alert is known or fits within `capacity`.
    pub(in crate::engine) fn has_capacity(
        &self,
        HashedAlert { alert, hash, .. }: &HashedAlert,
        capacity: Capacity,
    ) -> bool {
        self.has_capacity_for_new(alert, capacity) || self.slot_with(&alert.labels, *hash).is_some()
    }

    fn has_capacity_for_new(&self, alert: &Alert, capacity: Capacity) -> bool {
        self.fits(bytes_of(alert), capacity) && self.len() < capacity.alerts
    }

    fn fits(&self, extra_bytes: usize, capacity: Capacity) -> bool {
        extra_bytes == 0 || self.bytes.saturating_add(extra_bytes) <= capacity.bytes
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    #[must_use]
    pub fn get(&self, labels: &LabelSet) -> Option<&StoredAlert> {
        self.at(self.slot_of(labels)?)
    }

    #[must_use]
    pub fn get_by_id(&self, id: AlertId) -> Option<&StoredAlert> {
        self.at(self.slot_of_id(id)?)
    }

    /// All alerts, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = &StoredAlert> {
        self.slots.iter().flatten()
    }

    pub(in crate::engine) fn slots(&self) -> impl Iterator<Item = (AlertSlot, &StoredAlert)> {
        self.slots_from(0)
    }

    pub(in crate::engine) fn slots_from(
        &self,
        first: AlertSlot,
    ) -> impl Iterator<Item = (AlertSlot, &StoredAlert)> {
        let slots = self.slots.get(first as usize..).unwrap_or_default();
        (first..).zip(slots).filter_map(|(slot, stored)| Some((slot, stored.as_ref()?)))
    }

    pub(in crate::engine) fn at(&self, slot: AlertSlot) -> Option<&StoredAlert> {
        self.slots.get(slot as usize)?.as_ref()
    }

    pub(in crate::engine) fn slot_of_id(&self, id: AlertId) -> Option<AlertSlot> {
        self.by_id.get(&id.0).copied()
    }

    pub(in crate::engine) fn next_id(&self) -> u64 {
        self.next_id
    }

    pub(in crate::engine) fn reserve_ids(&mut self, next_id: u64) {
        self.next_id = self.next_id.max(next_id);
    }

    /// Adjusts the alerts' times after the clock was set back.
    pub(in crate::engine) fn set_back(&mut self, now: Timestamp, by: Duration) {
        for stored in self.slots.iter_mut().flatten() {
            let mut alert = stored.state(Audience::Anyone).after_clock_step_back(now, by);
            Arc::make_mut(&mut alert).ends_at = alert.ends_at - stored.grace.length();
            stored.alert = alert;
        }
    }

    pub(in crate::engine) fn hashed(&self, alert: Alert) -> HashedAlert {
        let hash = (self.hash)(&alert.labels);
        HashedAlert { alert, hash, grace: Grace::NONE, is_only_path: false }
    }

    /// Prefetches the stored states of alerts that are about to be put. With a million alerts, this
    /// makes a resend 5% cheaper.
    pub(in crate::engine) fn prefetch(&self, alerts: &[HashedAlert]) {
        let slots: Vec<AlertSlot> =
            alerts.iter().filter_map(|alert| self.by_hash.get(&alert.hash).copied()).collect();
        prefetch(slots.iter().filter_map(|slot| Some(&*self.at(*slot)?.alert)));
    }

    fn slot_of(&self, labels: &LabelSet) -> Option<AlertSlot> {
        self.slot_with(labels, (self.hash)(labels))
    }

    fn slot_with(&self, labels: &LabelSet, hash: u64) -> Option<AlertSlot> {
        if let Some(&slot) = self.by_hash.get(&hash)
            && self.at(slot).is_some_and(|stored| stored.alert.labels == *labels)
        {
            return Some(slot);
        }
        if self.collided.is_empty() { None } else { self.collided.get(labels.as_packed()).copied() }
    }

    /// Stores a state. A new alert gets `id`, or else the next free id, and is rejected if it does
    /// not fit. A known alert is always accepted, but keeps its old annotations and URL if the new
    /// ones do not fit. `Origins::classify` must follow.
    pub(in crate::engine) fn put(
        &mut self,
        HashedAlert { alert: mut received, hash, grace, is_only_path }: HashedAlert,
        sequence: Sequence,
        path: Option<Arc<str>>,
        id: Option<AlertId>,
        capacity: Capacity,
    ) -> Result<PutResult, StoreFull> {
        let now = received.updated_at;
        let Some(slot) = self.slot_with(&received.labels, hash) else {
            if !self.has_capacity_for_new(&received, capacity) {
                return Err(StoreFull);
            }
            let phase = phase_at(&extended(&received, grace.in_store()), now);
            self.share_url(&mut received);
            let received = Arc::new(received);
            let id = id.unwrap_or(AlertId(self.next_id));
            let alert = Arc::clone(&received);
            let stored = StoredAlert {
                id,
                alert,
                phase,
                changed: sequence,
                newest: sequence,
                path,
                grace,
                origin: Origin::RuleEngine,
                is_only_path,
                claim: Claim::default(),
            };
            let (change, local_change) = (Some(phase), Some(local_phase(&stored)));
            let slot = self.insert_unknown(stored, hash);
            return Ok(PutResult { slot, received, change, local_change, previous: None });
        };

        let Some(old) = self.at(slot).map(|stored| stored.state(Audience::Routes)) else {
            return Err(StoreFull);
        };
        share_strings(&old, &mut received);
        if !self.fits(bytes_of(&received).saturating_sub(bytes_of(&old)), capacity) {
            received.annotations = old.annotations.clone();
            received.generator_url = Arc::clone(&old.generator_url);
        }

        let Some(stored) = self.slots.get_mut(slot as usize).and_then(Option::as_mut) else {
            return Err(StoreFull);
        };
        let received = Arc::new(received);
        let (merged, merged_grace) = merge_states(&old, stored.grace, &received, grace);
        let phase = phase_at(&extended(&merged, merged_grace.in_store()), now);
        let change = change_to(phase, (stored.phase, old.ends_at), now);
        let local_before = (local_phase(stored), stored.end(Audience::LocalRoutes));

        let (old_bytes, bytes) = (bytes_of(&old), bytes_of(&merged));
        if bytes != old_bytes {
            self.bytes = self.bytes - old_bytes + bytes;
            self.shares.add(old.name(), bytes);
            self.shares.remove(old.name(), old_bytes);
        }
        (stored.alert, stored.grace) = (merged, merged_grace);
        stored.newest = sequence;
        stored.path = path;
        stored.is_only_path = is_only_path;
        if change.is_some() {
            stored.phase = phase;
            stored.changed = sequence;
            stored.claim = Claim::default();
        }

        let local_change = change_to(local_phase(stored), local_before, now);
        Ok(PutResult { slot, received, change, local_change, previous: Some(old) })
    }

    pub(super) fn origin_mut(&mut self, slot: AlertSlot) -> Option<&mut Origin> {
        Some(&mut self.slots.get_mut(slot as usize)?.as_mut()?.origin)
    }

    pub(super) fn claim_mut(&mut self, id: AlertId) -> Option<&mut Claim> {
        let slot = self.slot_of_id(id)?;
        Some(&mut self.slots.get_mut(slot as usize)?.as_mut()?.claim)
    }

    /// Lets an event fire until `ends_at`, but at least until its timeout.
    pub(in crate::engine) fn set_end(&mut self, slot: AlertSlot, ends_at: Timestamp) {
        let Some(Some(stored)) = self.slots.get_mut(slot as usize) else { return };
        stored.grace = stored.grace.in_store().with_length(ends_at.since(stored.alert.ends_at));
    }

    /// Reuses the previous alert's allocation if the URLs are equal.
    fn share_url(&mut self, alert: &mut Alert) {
        if alert.generator_url == self.last_url {
            alert.generator_url = Arc::clone(&self.last_url);
        } else {
            self.last_url = Arc::clone(&alert.generator_url);
        }
    }

    /// Stores an alert without merging. It replaces any alert with the same labels or id.
    pub(in crate::engine) fn insert(&mut self, stored: StoredAlert) -> AlertSlot {
        let hash = (self.hash)(&stored.alert.labels);
        if let Some(known) = self.slot_with(&stored.alert.labels, hash) {
            self.remove(known);
        }
        self.insert_unknown(stored, hash)
    }

    /// Like [`Self::insert`], for labels that are not in the store.
    fn insert_unknown(&mut self, stored: StoredAlert, hash: u64) -> AlertSlot {
        if let Some(known) = self.slot_of_id(stored.id) {
            self.remove(known);
        }
        self.reserve_ids(stored.id.0.saturating_add(1));
        self.bytes += bytes_of(&stored.alert);
        self.shares.add(stored.alert.name(), bytes_of(&stored.alert));
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            (self.slots.len() - 1) as AlertSlot
        });
        self.by_id.insert(stored.id.0, slot);
        if let Entry::Vacant(entry) = self.by_hash.entry(hash) {
            entry.insert(slot);
        } else {
            self.collided.insert(stored.alert.labels.as_packed().into(), slot);
        }
        self.slots[slot as usize] = Some(stored);
        slot
    }

    pub(in crate::engine) fn remove(&mut self, slot: AlertSlot) {
        let Some(stored) = self.slots.get_mut(slot as usize).and_then(Option::take) else { return };
        self.bytes -= bytes_of(&stored.alert);
        self.shares.remove(stored.alert.name(), bytes_of(&stored.alert));
        self.by_id.remove(&stored.id.0);
        let hash = (self.hash)(&stored.alert.labels);
        if self.by_hash.get(&hash) == Some(&slot) {
            self.by_hash.remove(&hash);
        } else {
            self.collided.remove(stored.alert.labels.as_packed());
        }
        self.free.push(slot);
    }
}

fn phase_at(alert: &Alert, now: Timestamp) -> Change {
    if alert.is_resolved_at(now) { Change::Resolved } else { Change::Firing }
}

fn local_phase(stored: &StoredAlert) -> Change {
    if stored.was_pushed_firing(Audience::LocalRoutes) { Change::Firing } else { Change::Resolved }
}

/// A push is a change if its phase is another than `before`, or if the alert had timed out.
fn change_to(phase: Change, before: (Change, Timestamp), now: Timestamp) -> Option<Change> {
    let (old_phase, old_end) = before;
    let has_timed_out = !old_end.is_zero() && old_end <= now;
    (phase != old_phase || (phase == Change::Firing && has_timed_out)).then_some(phase)
}

fn share_strings(old: &Alert, received: &mut Alert) {
    received.labels = old.labels.clone();
    if received.annotations == old.annotations {
        received.annotations = old.annotations.clone();
    }
    if received.generator_url == old.generator_url {
        received.generator_url = Arc::clone(&old.generator_url);
    }
}

fn extended(alert: &Alert, grace: Grace) -> Cow<'_, Alert> {
    if grace.millis == 0 {
        return Cow::Borrowed(alert);
    }
    Cow::Owned(Alert { ends_at: alert.ends_at + grace.length(), ..alert.clone() })
}

/// Merges two states as an Alertmanager does that is sent both with their graces, so that no merge
/// shortens what it was sent. `old` includes its grace. Returns `received` without copying it if
/// merging changes nothing.
fn merge_states(
    old: &Alert,
    old_grace: Grace,
    received: &Arc<Alert>,
    grace: Grace,
) -> (Arc<Alert>, Grace) {
    let mut shared = grace.in_store();
    let mut merged = old.followed_by(extended(received, shared).into_owned());
    // The merge may have kept an end from before the grace changed.
    if old_grace.in_store().millis != shared.millis {
        shared = shared.with_length(merged.ends_at.since(received.ends_at));
    }
    merged.ends_at = merged.ends_at - shared.length();

    let grace =
        if grace.scope == GraceScope::LocalRoutes && shared.millis == 0 { grace } else { shared };
    (if merged == **received { Arc::clone(received) } else { Arc::new(merged) }, grace)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(name: &str, starts: i64, ends: i64, updated: i64) -> Alert {
        Alert {
            labels: LabelSet::from_iter([("alertname", name)]),
            annotations: LabelSet::from_iter([("summary", "text")]),
            starts_at: Timestamp::from_unix(starts, 0),
            ends_at: Timestamp::from_unix(ends, 0),
            updated_at: Timestamp::from_unix(updated, 0),
            generator_url: Arc::from("http://prometheus/graph"),
            timeout: false,
        }
    }

    fn put(alerts: &mut Alerts, alert: Alert, sequence: u64) -> PutResult {
        alerts
            .put(alerts.hashed(alert), Sequence(sequence), None, None, Capacity::UNLIMITED)
            .expect("the store is unlimited")
    }

    #[test]
    fn only_firing_and_resolving_are_changes() {
        let mut alerts = Alerts::default();
        let changes = [
            (state("a", 0, 240, 0), Some(Change::Firing)),
            (state("a", 0, 300, 60), None),
            (state("a", 0, 120, 120), Some(Change::Resolved)),
            (state("a", 0, 120, 180), None),
            (state("a", 200, 440, 200), Some(Change::Firing)),
            // The alert timed out at 440, so firing at 500 is a change.
            (state("a", 200, 740, 500), Some(Change::Firing)),
            (state("b", 0, 120, 600), Some(Change::Resolved)),
        ];
        for (sequence, (alert, change)) in (1..).zip(changes) {
            assert_eq!(put(&mut alerts, alert, sequence).change, change, "state {sequence}");
        }
        assert_eq!(alerts.len(), 2);
    }

    #[test]
    fn a_resend_reuses_the_stored_strings() {
        let mut alerts = Alerts::default();
        put(&mut alerts, state("a", 0, 240, 0), 1);
        let resend = put(&mut alerts, state("a", 0, 300, 60), 2);
        let old = resend.previous.expect("the alert is known");
        assert!(Arc::ptr_eq(&old.generator_url, &resend.received.generator_url));
        let stored = alerts.at(resend.slot).expect("the alert is stored");
        assert!(Arc::ptr_eq(&stored.alert, &resend.received));
        assert_eq!(old.labels.as_packed().as_ptr(), stored.alert.labels.as_packed().as_ptr());
        assert_eq!(
            old.annotations.as_packed().as_ptr(),
            stored.alert.annotations.as_packed().as_ptr()
        );
    }

    #[test]
    fn a_full_store_rejects_only_new_alerts() {
        let two = 2 * bytes_of(&state("a", 0, 9, 0));
        for capacity in [
            Capacity { alerts: 2, ..Capacity::UNLIMITED },
            Capacity { bytes: two, ..Capacity::UNLIMITED },
        ] {
            let mut alerts = Alerts::default();
            let mut put = |alert, sequence| {
                alerts
                    .put(alerts.hashed(alert), Sequence(sequence), None, None, capacity)
                    .map(|_| ())
            };
            for (sequence, name) in (1..).zip(["a", "b"]) {
                assert_eq!(put(state(name, 0, 9, 0), sequence), Ok(()));
            }
            assert_eq!(put(state("c", 0, 9, 0), 3), Err(StoreFull));
            assert_eq!(put(state("a", 0, 10, 1), 4), Ok(()));
        }
    }

    #[test]
    fn the_byte_count_tracks_annotation_changes() {
        let mut alerts = Alerts::default();
        let capacity =
            Capacity { bytes: bytes_of(&state("a", 0, 9, 0)) + 10, ..Capacity::UNLIMITED };
        let summaries = ["longer text", "a text that is much too long", "t"];
        for (sequence, text) in (1..).zip(summaries) {
            let alert = Alert {
                annotations: LabelSet::from_iter([("summary", text)]),
                ..state("a", 0, 9, sequence)
            };
            let put =
                alerts.put(alerts.hashed(alert), Sequence(sequence as u64), None, None, capacity);
            let shown = put.map(|put| put.received.annotations.get("summary").map(str::to_owned));
            assert_eq!(
                shown.ok().flatten().as_deref(),
                Some(if sequence == 2 { summaries[0] } else { text })
            );
            assert_eq!(
                alerts.bytes(),
                alerts.iter().map(|stored| bytes_of(&stored.alert)).sum::<usize>()
            );
            assert_eq!(alerts.shares.of("a").bytes, alerts.bytes());
        }
        alerts.remove(0);
        assert_eq!(alerts.bytes(), 0);
    }

    #[test]
    fn hash_collisions_are_kept_apart() {
        let mut alerts = Alerts::with_hash(|_labels| 7);
        for (sequence, name) in (1..).zip(["a", "b", "c"]) {
            put(&mut alerts, state(name, 0, 9, 0), sequence);
        }
        for name in ["a", "b", "c"] {
            let labels = LabelSet::from_iter([("alertname", name)]);
            assert_eq!(alerts.get(&labels).map(|stored| stored.alert.name()), Some(name));
        }
        let first = alerts
            .slot_of(&LabelSet::from_iter([("alertname", "a")]))
            .expect("the alert is stored");
        alerts.remove(first);
        for (name, is_stored) in [("a", false), ("b", true), ("c", true)] {
            assert_eq!(
                alerts.get(&LabelSet::from_iter([("alertname", name)])).is_some(),
                is_stored,
                "{name}"
            );
        }
        put(&mut alerts, state("a", 0, 9, 0), 4);
        assert_eq!(alerts.len(), 3);
        assert_eq!(alerts.get_by_id(AlertId(4)).map(|stored| stored.alert.name()), Some("a"));
    }
}
