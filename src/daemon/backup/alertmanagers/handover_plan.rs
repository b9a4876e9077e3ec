//! Decides which requests bring an Alertmanager's silences in line with the edits made in tocsin.
//!
//! An edit of Alertmanager's silence is sent as an update of its ID. Alertmanager then extends it in
//! place, or checks its limits and replaces it, so a rejection leaves the old silence in effect. An
//! update of an expired ID would create a silence, so each one follows a listing.
//!
//! Alertmanager chooses the ID of a new silence, so creating one is not idempotent. Three rules
//! leave one copy anyway:
//!
//! 1. A silence is sent only if the Alertmanager's listing lacks it.
//! 2. After a first attempt, a copy may be on its way by gossip or in a request that timed out. So
//!    another attempt waits until the silence has been missing for [`ARRIVAL_TIME`].
//! 3. Duplicates that appear anyway are expired. The lowest ID stays, so Alertmanagers that list
//!    different subsets never lose the last one.
//!
//! An Alertmanager in tocsin's own cluster gets the edits by gossip, and lists the silences under
//! tocsin's IDs. A user can expire a silence there under that ID, which also ends its copies.

mod edits;
pub(super) mod likeness;
pub(super) mod tenants;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use smol_str::SmolStr;
use uuid::Uuid;

pub(super) use self::edits::{Edit, Request};
use self::edits::{Edits, Rejection};
use self::likeness::{
    Listed, end, has_same_content, has_same_matchers, is_alike, is_exact_copy, is_expired,
    is_handover_id, is_known_copy,
};
use super::Caller;
use super::lost_copies::Sighting;
use crate::engine::mute::origin::Lineage;
use crate::engine::{EntryKey, SilenceOrigin};
use crate::model::{ApiTime, GettableSilence, PostableSilence, Silence, SilenceState, Timestamp};

/// Ten of Alertmanager's default gossip intervals.
const ARRIVAL_TIME: Duration = Duration::from_secs(2);
/// The least by which API v2 shows one version of a silence to be newer than another.
const VERSION_STEP: Duration = Duration::from_millis(1);

/// The ID of a silence that is to be handed over.
pub(crate) fn new_silence_id(caller: Caller) -> SmolStr {
    SilenceOrigin::handover_id(Uuid::new_v4().into_bytes(), caller == Caller::Anonymous)
}

/// The expired version of a silence that an edit replaces. It is only just newer than the version
/// that the user saw, so a change made upstream in the meantime wins over it, whether it arrives by
/// polling or by gossip.
pub(crate) fn superseded(old: &Silence, now: Timestamp) -> Silence {
    Silence {
        starts_at: old.starts_at.min(now),
        ends_at: now,
        updated_at: old.updated_at + VERSION_STEP,
        wire: None,
        ..old.clone()
    }
}

/// What is known about a new silence at one Alertmanager.
#[derive(Debug, PartialEq, Eq)]
enum Progress {
    MissingSince(Timestamp),
    /// With the Alertmanager's reason.
    Rejected(String),
    /// It has the silence under tocsin's ID only.
    Gossiped,
    /// It has a copy with this ID.
    Copied(String),
    /// A user has edited or expired its copy, or it has rejected the update. Either way, the
    /// original must apply no longer.
    Changed,
}

/// What has become of one of tocsin's new silences.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// It has not expired, and the target is to get it.
    Wanted,
    Expired,
    /// It is for other entries, or too new for the caller to know.
    Other,
}

/// An Alertmanager that gets the edits.
#[derive(Debug, Clone, Copy)]
pub(super) struct Target<'a> {
    /// Its push URL.
    pub(super) url: &'a str,
    /// If so, it gets no anonymous edit.
    pub(super) has_credentials: bool,
    /// The tenant that its entry sends.
    pub(super) tenant: Option<&'a str>,
    /// Knows the copies that were made there, whatever has become of their content.
    pub(super) lineage: &'a Lineage,
}

/// How many of an Alertmanager's silences a listing has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Coverage {
    All,
    /// So it can only lead to changes of those.
    Some,
}

/// A request that creates or updates a silence.
#[derive(Debug, Clone)]
pub(super) struct Post {
    /// The ID of tocsin's silence.
    pub(super) original: String,
    pub(super) body: PostableSilence,
    /// The Alertmanager's silence that it updates.
    pub(super) replaces: Option<GettableSilence>,
}

impl Post {
    fn new(
        new: &GettableSilence,
        replaces: Option<&GettableSilence>,
        tenant: Option<&str>,
        now: Timestamp,
    ) -> Self {
        let mut sent = new.clone();
        if tenant.is_some() {
            sent.matchers = tenants::without_tenant(&new.matchers).into_owned();
        }

        let mut body = PostableSilence::from(&sent);
        body.id = replaces.map(|theirs| theirs.id.clone());
        // Alertmanager extends an active silence in place only if its start stays.
        if let Some(theirs) = replaces
            && theirs.status.state == SilenceState::Active.as_str()
            && new.starts_at.at <= now
        {
            body.starts_at = Some(theirs.starts_at);
        }
        Self { original: new.id.clone(), body, replaces: replaces.cloned() }
    }
}

/// The requests for one Alertmanager, in this order.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) post: Vec<Post>,
    pub(super) expire: BTreeMap<String, GettableSilence>,
    /// The updates in place whose responses were lost: Alertmanager's ID, and tocsin's.
    pub(super) found: Vec<(SmolStr, SmolStr)>,
    /// A copy may be on its way: list the silences again shortly.
    pub(super) is_waiting: bool,
}

impl Plan {
    fn expire<'a>(&mut self, silences: impl IntoIterator<Item = &'a GettableSilence>) {
        self.expire.extend(silences.into_iter().map(|theirs| (theirs.id.clone(), theirs.clone())));
    }

    /// The IDs of the Alertmanager's silences that it changes.
    pub(super) fn changed(&self) -> impl Iterator<Item = &String> {
        let replaced = self.post.iter().flat_map(|post| &post.replaces);
        replaced.map(|theirs| &theirs.id).chain(self.expire.keys())
    }
}

/// What an edit does to one of an Alertmanager's silences.
#[derive(Debug, Clone, Copy)]
enum Fate {
    Expire,
    /// With the position of the edit.
    Replace(usize),
}

/// What a user's change has done in the Alertmanagers. A later variant outweighs an earlier one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ChangeStatus {
    /// They have accepted it, or have nothing to change.
    Done,
    Pending,
    InFlight,
    /// It stays in tocsin, until the Alertmanager can be read again.
    Local,
    /// With the Alertmanager's reason.
    Rejected(String),
}

/// The edits of this tocsin, and how far each has come.
#[derive(Debug, Default)]
pub(super) struct Handover {
    edits: Edits,
    /// The IDs of the silences that may have been sent to an Alertmanager.
    attempted: BTreeSet<String>,
    /// The IDs of the silences that were sent since startup, and that this tocsin has not expired.
    outstanding: BTreeSet<String>,
    /// By silence ID, then by push URL.
    progress: BTreeMap<String, BTreeMap<String, Progress>>,
    /// The failures logged since the edits last changed, by push URL and silence ID.
    failures: BTreeSet<(String, String)>,
}

impl Handover {
    /// Any of these edits may have been in flight when tocsin stopped.
    pub(super) fn restore(edits: Vec<Edit>) -> Self {
        let attempted =
            edits.iter().filter_map(|edit| Some(edit.new.as_ref()?.id.clone())).collect();
        Self { edits: Edits::new(edits), attempted, ..Self::default() }
    }

    /// Adds an edit from before the startup, unless it is known.
    pub(super) fn recover(&mut self, edit: Edit) {
        if edit.new.as_ref().is_none_or(|new| self.attempted.insert(new.id.clone())) {
            self.push(edit);
        }
    }

    pub(super) fn edits(&self) -> &[Edit] {
        &self.edits.all
    }

    fn creating(&self, id: &str) -> Option<&Edit> {
        self.edits.creating(id).map(|index| &self.edits.all[index])
    }

    fn creating_mut(&mut self, id: &str) -> Option<&mut Edit> {
        self.edits.creating(id).map(|index| &mut self.edits.all[index])
    }

    fn last_naming(&self, id: &str) -> Option<&Edit> {
        self.edits.naming(id).next_back().map(|index| &self.edits.all[index])
    }

    pub(super) fn push(&mut self, mut edit: Edit) {
        if let Some(old) = &edit.old {
            let earlier = self.creating(&old.id);
            edit.root = earlier.and_then(|it| it.root.clone().or_else(|| it.old.clone()));
            self.outstanding.remove(&old.id);
        }
        self.edits.push(edit);
        self.failures.clear();
    }

    /// Adds an edit for each silence that a user expired under tocsin's ID during its handover.
    /// Returns true if there were any.
    pub(super) fn adopt_expiries(&mut self, listed: &[GettableSilence]) -> bool {
        let ended = listed.iter().filter(|it| self.outstanding.contains(&it.id) && is_expired(it));
        let expired = Vec::from_iter(ended.filter_map(|it| self.creating(&it.id)?.new.clone()));
        let has_changed = !expired.is_empty();
        for old in expired {
            let caller = Caller::of_handover(&old.id);
            self.push(Edit::of(Some(old), None, caller));
        }
        has_changed
    }

    /// Must precede tocsin's expiry of a silence whose copies have taken over, so that they stay.
    pub(super) fn finish(&mut self, id: &str) {
        self.outstanding.remove(id);
    }

    /// The IDs of the `wanted` silences that were created here.
    pub(super) fn created(&self, wanted: impl Fn(&str) -> bool) -> Vec<String> {
        let created = self.edits().iter().filter(|edit| !edit.local).flat_map(|edit| &edit.new);
        created.filter(|new| wanted(&new.id)).map(|new| new.id.clone()).collect()
    }

    /// Notes that a listing has a copy of `original`. Returns false unless that was created here.
    pub(super) fn saw(&mut self, original: &str, copy: &str, sighting: &Sighting) -> bool {
        let Some(edit) = self.creating_mut(original) else { return false };
        edit.copies.insert(copy.to_owned(), sighting.clone());
        true
    }

    /// Notes that the Alertmanagers with these push URLs have disappeared. Returns true if that is new.
    pub(super) fn note_gone(&mut self, is_gone: impl Fn(&str) -> bool, now: Timestamp) -> bool {
        let sightings = self.edits.all.iter_mut().flat_map(|edit| edit.copies.values_mut());
        let gone = sightings.filter(|it| it.gone_at.is_none() && is_gone(&it.url));
        gone.map(|it| it.gone_at = Some(ApiTime::utc(now))).count() > 0
    }

    /// The IDs of the copies that a listing lacks, unless it has another copy of the same silence.
    pub(super) fn unlisted_copies(&self, listed: &HashMap<&str, &GettableSilence>) -> Vec<String> {
        let is_live = |id: &String| listed.get(id.as_str()).is_some_and(|it| !is_expired(it));
        let edits = self.edits().iter().filter(|edit| !edit.copies.keys().any(is_live));
        let copies = edits.flat_map(|edit| edit.copies.keys());
        copies.filter(|id| !listed.contains_key(id.as_str())).cloned().collect()
    }

    /// Returns true, once, if a process that started at `started_at` and lacks this copy of
    /// `original` must get it again.
    pub(super) fn take_lost(&mut self, original: &str, copy: &str, started_at: Timestamp) -> bool {
        self.creating_mut(original).is_some_and(|edit| {
            edit.copies.get(copy).is_some_and(|sighting| sighting.was_lost_by(started_at))
                && edit.copies.remove(copy).is_some()
        })
    }

    /// Forgets the copies that have ended. Returns true if there were any.
    pub(super) fn retain_copies(&mut self, is_live: impl Fn(&str) -> bool) -> bool {
        let ended = |edit: &mut Edit| edit.copies.extract_if(.., |id, _| !is_live(id)).count();
        self.edits.all.iter_mut().map(ended).sum::<usize>() > 0
    }

    /// Returns true if any of the entries is new for this silence.
    pub(super) fn add_entries(&mut self, id: &str, entries: BTreeSet<EntryKey>) -> bool {
        let Some(edit) = self.creating_mut(id) else { return false };
        let known = edit.entries.len();
        edit.entries.extend(entries);
        edit.entries.len() > known
    }

    /// The entries that are to get a silence, among those that it is meant for: the ones that
    /// receive an alert that it has matched, or else all. The entry of the silence that it replaces
    /// always does. `entries_of` returns the entries that have a silence, or are meant to get it.
    pub(super) fn targets(
        &self,
        id: &str,
        entries_of: impl Fn(&str) -> BTreeSet<EntryKey>,
    ) -> BTreeSet<EntryKey> {
        let scope = entries_of(id);
        let Some(edit) = self.creating(id).filter(|edit| !edit.entries.is_disjoint(&scope)) else {
            return scope;
        };
        let replaced = edit.bases().filter(|old| !is_handover_id(&old.id));
        let owners = replaced.flat_map(|old| entries_of(&old.id));
        owners.chain(edit.entries.iter().copied()).filter(|key| scope.contains(key)).collect()
    }

    /// Whether any edit that is handed over concerns a silence that has yet to end.
    pub(super) fn affect_alerts(&self, now: Timestamp) -> bool {
        self.edits().iter().any(|edit| !edit.local && edit.ends_after(now))
    }

    /// Drops the edits whose silences all ended before `time`. Returns true if there were any.
    pub(super) fn prune(&mut self, time: Timestamp) -> bool {
        let ended = self.edits.extract(|edit| !edit.ends_after(time));
        for new in ended.iter().flat_map(|edit| &edit.new) {
            self.attempted.remove(&new.id);
            self.outstanding.remove(&new.id);
            self.progress.remove(&new.id);
        }
        !ended.is_empty()
    }

    /// Drops the local changes to the copies that are `readable` again. Returns the ID of the
    /// silence that each has created, if any.
    pub(super) fn take_local(&mut self, readable: impl Fn(&str) -> bool) -> Vec<Option<String>> {
        let ended = self.edits.extract(|it| it.local && it.old.iter().all(|old| readable(&old.id)));
        ended.into_iter().map(|edit| Some(edit.new?.id)).collect()
    }

    pub(super) fn is_first_failure(&mut self, url: &str, id: &str) -> bool {
        self.failures.insert((url.to_owned(), id.to_owned()))
    }

    /// A rejected request leaves no copy to wait for.
    pub(super) fn rejected(&mut self, url: &str, id: &str, reason: &str) {
        let progress = Progress::Rejected(reason.to_owned());
        self.progress.entry(id.to_owned()).or_default().insert(url.to_owned(), progress);
    }

    /// Gives up the edit that was to change `theirs`, if any was. Returns the version that is to
    /// replace tocsin's. It wins over the [`superseded`] one, which peers have too.
    pub(super) fn withdraw(
        &mut self,
        target: Target<'_>,
        theirs: &GettableSilence,
        reason: &str,
    ) -> Option<Silence> {
        let index = self.edits.last_change(theirs, target)?;
        let edit = self.edits.extend_to(index, &theirs.id);
        let rejection = Rejection { reason: reason.to_owned(), ends_at: theirs.ends_at };
        edit.rejected.insert(theirs.id.clone(), rejection);

        let seen = edit.bases().filter(|old| old.id == theirs.id);
        let updated_at = seen.map(|old| old.updated_at.at + 2 * VERSION_STEP);
        let updated_at = updated_at.fold(theirs.updated_at.at, Timestamp::max);
        Some(Silence { updated_at, ..theirs.clone().into() })
    }

    /// Notes how far the request has come that changes the Alertmanager's silence `id`.
    pub(super) fn set_request(&mut self, id: &str, request: Request) {
        let last = self.edits.naming(id).next_back();
        if let Some(edit) = last.map(|index| &mut self.edits.all[index])
            && edit.request != Request::Accepted
        {
            edit.request = request;
        }
    }

    /// The status of the last change to a silence.
    pub(super) fn status(&self, id: &str) -> ChangeStatus {
        let Some(edit) = self.last_naming(id) else { return ChangeStatus::Done };
        match edit.request {
            _ if let Some(it) = edit.rejected.get(id) => ChangeStatus::Rejected(it.reason.clone()),
            _ if edit.local => ChangeStatus::Local,
            _ if edit.bases().all(|old| is_handover_id(&old.id)) => ChangeStatus::Done,
            Request::Pending => ChangeStatus::Pending,
            Request::InFlight => ChangeStatus::InFlight,
            Request::Accepted => ChangeStatus::Done,
        }
    }

    /// Says that a change to this silence is local, or why an Alertmanager has rejected it.
    pub(super) fn note(&self, silence: &Silence, now: Timestamp) -> Option<String> {
        let (id, is_live) = (silence.id.as_str(), silence.state_at(now) != SilenceState::Expired);
        let edit = self.last_naming(id)?;
        if edit.local {
            let what = if edit.creates(id) { "local routes only" } else { "ended only in tocsin" };
            let applies = edit.creates(id) == is_live;
            return applies.then(|| format!("{what}, until Alertmanager can be read again"));
        }
        if !is_live {
            return None;
        }

        if let Some(Rejection { reason, ends_at }) = edit.rejected.get(id) {
            let is_unchanged = ends_at.at.unix_millis() == silence.ends_at.unix_millis();
            return is_unchanged.then(|| format!("Alertmanager rejected a change: {reason}"));
        }
        self.progress.get(id)?.values().find_map(|progress| match progress {
            Progress::Rejected(reason) => Some(format!("rejected by Alertmanager: {reason}")),
            _ => None,
        })
    }

    /// Whether an edit is still to update or expire `theirs`.
    pub(super) fn will_change(
        &self,
        target: Target<'_>,
        theirs: &GettableSilence,
        standing: &impl Fn(&Self, &str) -> Standing,
        now: Timestamp,
    ) -> bool {
        match self.fate(target, theirs, standing, now) {
            Some(Fate::Replace(index)) => self.edits()[index]
                .new
                .iter()
                .any(|new| standing(self, &new.id) != Standing::Expired),
            fate => fate.is_some(),
        }
    }

    fn fate(
        &self,
        target: Target<'_>,
        theirs: &GettableSilence,
        standing: &impl Fn(&Self, &str) -> Standing,
        now: Timestamp,
    ) -> Option<Fate> {
        if is_expired(theirs) || self.edits().is_empty() {
            return None;
        }
        let index = self.edits.last_change(theirs, target)?;
        let edit = &self.edits()[index];
        let Some(new) = edit.new_for(target) else { return Some(Fate::Expire) };
        let has_run_out = new.ends_at.at <= now;
        if !has_run_out && standing(self, &new.id) != Standing::Expired {
            return Some(Fate::Replace(index));
        }

        // The edit is over, so it must not undo what a colleague has done since.
        let is_older =
            |old: &GettableSilence| old.id == theirs.id && old.updated_at.at < theirs.updated_at.at;
        if edit.bases().any(is_older) {
            return None;
        }
        // A replacement that was never sent has been expired at a peer.
        Some(if has_run_out || edit.updated.is_empty() {
            Fate::Expire
        } else {
            Fate::Replace(index)
        })
    }

    /// The requests for the Alertmanager that has just listed these `silences`.
    pub(super) fn plan(
        &mut self,
        target: Target<'_>,
        (silences, coverage): (&[GettableSilence], Coverage),
        standing: &impl Fn(&Self, &str) -> Standing,
        now: Timestamp,
    ) -> Plan {
        let mut plan = Plan::default();
        if self.edits().is_empty() {
            return plan;
        }

        let mut changes = BTreeMap::<usize, Vec<&GettableSilence>>::new();
        if coverage == Coverage::All {
            changes.extend((0..self.edits().len()).map(|index| (index, Vec::new())));
        }
        for theirs in silences {
            match self.fate(target, theirs, standing, now) {
                Some(Fate::Expire) => plan.expire([theirs]),
                Some(Fate::Replace(index)) => changes.entry(index).or_default().push(theirs),
                None => {}
            }
        }

        let listed = Listed::new(silences);
        for (index, replaced) in changes {
            let edit = &self.edits()[index];
            let Some(new) = edit.new_for(target) else { continue };
            plan.expire(self.duplicates(new, &listed));
            let is_wanted = standing(self, &new.id) == Standing::Wanted;
            if !is_wanted && replaced.is_empty() {
                continue;
            }

            let found = if edit.rejected.keys().any(|id| listed.get(id).is_some()) {
                Some(Progress::Changed)
            } else {
                // What is left beside a replacement is a duplicate, as after a late request.
                self.find_copy(edit, new, &listed, target)
                    .inspect(|_| plan.expire(replaced.clone()))
            };
            if is_wanted {
                self.advance(index, target, found, replaced.first().copied(), now, &mut plan);
            }
        }

        plan.changed().for_each(|id| self.set_request(id, Request::InFlight));
        plan
    }

    /// Notes what was `found` of an edit's new silence, or else plans the request for it.
    fn advance(
        &mut self,
        index: usize,
        Target { url, tenant, lineage, .. }: Target<'_>,
        found: Option<Progress>,
        replaced: Option<&GettableSilence>,
        now: Timestamp,
        plan: &mut Plan,
    ) {
        let edit = &self.edits.all[index];
        let Some(new) = &edit.new else { return };
        let progress = self.progress.entry(new.id.clone()).or_default();
        if let Some(found) = found {
            if let Progress::Copied(id) = &found
                && edit.updated.contains_key(id)
                && !lineage.successors(&new.id).any(|known| known == id)
            {
                plan.found.push((id.into(), new.id.as_str().into()));
            }
            progress.insert(url.to_owned(), found);
            return;
        }

        // After a request that may have created the copy, a missing copy gets `ARRIVAL_TIME` to
        // arrive by gossip, because a second request would duplicate it.
        let is_first = self.attempted.insert(new.id.clone());
        let missing_since = match progress.remove(url) {
            Some(Progress::MissingSince(since)) => Some(since.min(now)),
            Some(Progress::Rejected(_)) => None,
            _ => (!is_first).then_some(now),
        };
        if let Some(since) = missing_since.filter(|since| now.since(*since) < ARRIVAL_TIME) {
            progress.insert(url.to_owned(), Progress::MissingSince(since));
            plan.is_waiting = true;
            return;
        }

        self.outstanding.insert(new.id.clone());
        plan.post.push(Post::new(new, replaced, tenant, now));
        if let Some(theirs) = replaced {
            let edit = self.edits.extend_to(index, &theirs.id);
            let sent = edit.updated.entry(theirs.id.clone()).or_insert(theirs.updated_at);
            sent.at = sent.at.max(theirs.updated_at.at);
        }
    }

    /// The live silences of tocsin that the Alertmanagers at `urls` have taken over: one of them
    /// has changed its copy, or each has a copy that applies in tocsin too.
    pub(super) fn handed_over(&self, urls: &[&str], is_live: impl Fn(&str) -> bool) -> Vec<String> {
        let is_done = |at: &BTreeMap<String, Progress>| {
            let has_copy =
                |url: &&str| matches!(at.get(*url), Some(Progress::Copied(id)) if is_live(id));
            urls.iter().any(|url| at.get(*url) == Some(&Progress::Changed))
                || (!urls.is_empty() && urls.iter().all(has_copy))
        };
        self.progress
            .iter()
            .filter(|(id, at)| is_live(id) && is_done(at))
            .map(|(id, _)| id.clone())
            .collect()
    }

    /// All unexpired copies of `ours` but the one with the lowest ID. A silence that was created
    /// here is no copy, even if it has the same content.
    fn duplicates<'a>(
        &self,
        ours: &GettableSilence,
        listed: &Listed<'a>,
    ) -> Vec<&'a GettableSilence> {
        let copies = listed.like(ours).iter().copied().filter(|theirs| {
            !is_expired(theirs)
                && is_exact_copy(theirs, ours)
                && self.edits.creating(&theirs.id).is_none()
        });
        BTreeMap::from_iter(copies.map(|copy| (&copy.id, copy))).into_values().skip(1).collect()
    }

    fn find_copy(
        &self,
        edit: &Edit,
        new: &GettableSilence,
        listed: &Listed<'_>,
        target: Target<'_>,
    ) -> Option<Progress> {
        let lineage = target.lineage;
        let makes_it_redundant = |theirs: &GettableSilence| {
            !is_expired(theirs)
                && has_same_matchers(theirs, new)
                && theirs.starts_at.at <= new.starts_at.at
                && end(theirs) >= end(new)
                && self.edits.was_extended(edit, theirs, lineage)
        };
        let is_copy = |theirs: &&GettableSilence| {
            edit.resulted_in(theirs, lineage)
                || self.is_changed_copy(theirs, new)
                || makes_it_redundant(theirs)
                || (edit.has_sibling(theirs)
                    && !is_expired(theirs)
                    && self.edits.last_change(theirs, target).is_none())
        };

        // Their content may have changed, so these are found by their IDs.
        let ours = edit.bases().chain([new]).map(|it| it.id.as_str());
        let ids = ours.flat_map(|id| lineage.successors(id).map(SmolStr::as_str).chain([id]));
        let known = ids.filter_map(|id| listed.get(id));
        let best = (known.chain(listed.like(new).iter().copied()))
            .filter(is_copy)
            .min_by_key(|&it| (is_expired(it), it.id == new.id, &it.id))?;
        Some(match best {
            _ if is_expired(best) => Progress::Changed,
            _ if is_known_copy(best, new, lineage) && !is_alike(best, new) => Progress::Changed,
            _ if best.id == new.id => Progress::Gossiped,
            _ => Progress::Copied(best.id.clone()),
        })
    }

    /// Whether `theirs` is a copy of `ours` that has been extended, shortened or expired upstream.
    /// A silence with the same content that is older, or belongs to another edit, is not.
    fn is_changed_copy(&self, theirs: &GettableSilence, ours: &GettableSilence) -> bool {
        theirs.updated_at.at >= ours.updated_at.at
            && theirs.starts_at.at.unix_seconds() >= ours.updated_at.at.unix_seconds()
            && has_same_content(theirs, ours)
            && !self.edits.account_for(theirs)
    }
}
