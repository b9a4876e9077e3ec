//! The edits that users have made in tocsin, and which of them concerns an Alertmanager's silence.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::{Deserialize, Serialize};

use super::super::Caller;
use super::super::lost_copies::Sighting;
use super::Target;
use super::likeness::{
    content_key, end, has_same_content, has_same_matchers, is_alike, is_exact_copy, is_expired,
    is_handover_id, is_known_copy,
};
use super::tenants::covers;
use crate::engine::EntryKey;
use crate::engine::mute::origin::Lineage;
use crate::model::{ApiTime, GettableSilence, Silence, SilenceState, Timestamp};

/// A user expired `old`, created `new`, or replaced the one with the other. This is a stored
/// format.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(in super::super) struct Edit {
    pub(super) old: Option<GettableSilence>,
    pub(super) new: Option<GettableSilence>,
    /// If `old` was still waiting for its handover: the Alertmanager's silence that it replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) root: Option<GettableSilence>,
    /// The entries that receive the alerts that `new` has matched so far.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) entries: BTreeSet<EntryKey>,
    /// Whether tocsin could not identify the client.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    anonymous: bool,
    /// The live copies of `new`, by their IDs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) copies: BTreeMap<String, Sighting>,
    /// Whether the edit stays in tocsin, which has no backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) local: bool,
    /// The silences that tocsin has asked an Alertmanager to update, each with its `updatedAt` then.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) updated: BTreeMap<String, ApiTime>,
    /// The silences that an Alertmanager has refused to update or expire, by their IDs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) rejected: BTreeMap<String, Rejection>,
    #[serde(skip)]
    pub(super) request: Request,
}

/// This is a stored format.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Rejection {
    pub(super) reason: String,
    /// The end that the silence has kept.
    pub(super) ends_at: ApiTime,
}

/// The request that changes an Alertmanager's silence, for the user who waits for it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in super::super) enum Request {
    /// It has not been sent, or its outcome is unknown.
    #[default]
    Pending,
    InFlight,
    Accepted,
}

impl Edit {
    /// Leaves out expired silences, and acknowledgements, which an Alertmanager would treat as
    /// silences.
    pub(in super::super) fn new(
        old: Option<&Silence>,
        new: Option<&Silence>,
        caller: Caller,
        now: Timestamp,
    ) -> Option<Self> {
        let [old, new] = [old, new].map(|silence| {
            let silence = silence
                .filter(|it| !it.is_acknowledgement() && it.state_at(now) != SilenceState::Expired);
            silence.map(|silence| GettableSilence::new(silence, now))
        });
        (old.is_some() || new.is_some()).then(|| Self::of(old, new, caller))
    }

    /// A change to the copy `old` that is not handed over.
    pub(in super::super) fn local(old: &Silence, new: Option<&Silence>, now: Timestamp) -> Self {
        let [old, new] = [Some(old), new].map(|it| it.map(|it| GettableSilence::new(it, now)));
        Self { old, new, local: true, ..Self::default() }
    }

    /// The edit that has left `old` superseded by the handover `new`, unless that has expired.
    pub(in super::super) fn recovered(
        old: &Silence,
        new: &Silence,
        now: Timestamp,
    ) -> Option<Self> {
        let edit = Self::new(None, Some(new), Caller::of_handover(&new.id), now)?;
        Some(Self { old: Some(GettableSilence::new(old, now)), ..edit })
    }

    pub(in super::super) const fn is_local(&self) -> bool {
        self.local
    }

    pub(super) fn of(
        old: Option<GettableSilence>,
        new: Option<GettableSilence>,
        caller: Caller,
    ) -> Self {
        Self { old, new, anonymous: caller == Caller::Anonymous, ..Self::default() }
    }

    pub(super) fn creates(&self, id: &str) -> bool {
        self.new.as_ref().is_some_and(|new| new.id == id)
    }

    /// The versions that the user has changed.
    pub(super) fn bases(&self) -> impl Iterator<Item = &GettableSilence> {
        self.old.iter().chain(&self.root)
    }

    pub(super) fn is_for(&self, target: Target<'_>) -> bool {
        self.is_allowed_at(target)
            && self.bases().chain(&self.new).any(|it| covers(it, target.tenant))
    }

    const fn is_allowed_at(&self, target: Target<'_>) -> bool {
        !(self.local || (self.anonymous && target.has_credentials))
    }

    /// The new silence, if the target may get it.
    pub(super) fn new_for(&self, target: Target<'_>) -> Option<&GettableSilence> {
        self.new.as_ref().filter(|it| self.is_allowed_at(target) && covers(it, target.tenant))
    }

    pub(super) fn ends_after(&self, time: Timestamp) -> bool {
        // A copy can be extended upstream.
        !self.copies.is_empty()
            || self.old.iter().chain(&self.new).any(|silence| silence.ends_at.at > time)
    }

    /// Whether `theirs` is `new`, or what an Alertmanager has made of it.
    pub(super) fn resulted_in(&self, theirs: &GettableSilence, lineage: &Lineage) -> bool {
        let Some(new) = &self.new else { return false };
        match self.updated.get(&theirs.id) {
            None => is_version_of(theirs, new, lineage),
            // The ID is the same before an update, as at a replica that waits for gossip.
            Some(before) if theirs.updated_at.at <= before.at => false,
            Some(_) => {
                is_known_copy(theirs, new, lineage)
                    || (has_same_content(theirs, new)
                        && (is_expired(theirs) || end(theirs) == end(new)))
            }
        }
    }

    /// Whether this edit restores a lost copy, and `theirs` is another that was not lost. Replicas
    /// that do not gossip have one each.
    pub(super) fn has_sibling(&self, theirs: &GettableSilence) -> bool {
        let is_same = |ours: &GettableSilence| is_alike(theirs, ours);
        self.old
            .as_ref()
            .is_some_and(|old| old.id != theirs.id && !is_handover_id(&old.id) && is_same(old))
            && self.new.as_ref().is_some_and(is_same)
    }
}

fn is_version_of(theirs: &GettableSilence, ours: &GettableSilence, lineage: &Lineage) -> bool {
    theirs.id == ours.id
        || is_known_copy(theirs, ours, lineage)
        || (is_handover_id(&ours.id) && is_exact_copy(theirs, ours))
}

/// The edits, oldest first. A script can make thousands, so no lookup scans them.
#[derive(Debug, Default)]
pub(super) struct Edits {
    pub(super) all: Vec<Edit>,
    /// The positions of the edits that name each ID.
    by_id: HashMap<String, BTreeSet<usize>>,
    /// The same for the content and the end of each of their silences.
    by_content: HashMap<(u64, i64), BTreeSet<usize>>,
}

impl Edits {
    pub(super) fn new(all: Vec<Edit>) -> Self {
        let mut edits = Self::default();
        all.into_iter().for_each(|edit| edits.push(edit));
        edits
    }

    pub(super) fn push(&mut self, edit: Edit) {
        let index = self.all.len();
        for silence in edit.bases().chain(&edit.new) {
            self.by_id.entry(silence.id.clone()).or_default().insert(index);
            self.by_content.entry((content_key(silence), end(silence))).or_default().insert(index);
        }
        for id in edit.updated.keys().chain(edit.rejected.keys()) {
            self.by_id.entry(id.clone()).or_default().insert(index);
        }
        self.all.push(edit);
    }

    /// Removes the edits that have `ended`, and returns them.
    pub(super) fn extract(&mut self, ended: impl Fn(&Edit) -> bool) -> Vec<Edit> {
        let extracted = Vec::from_iter(self.all.extract_if(.., |edit| ended(edit)));
        if !extracted.is_empty() {
            *self = Self::new(std::mem::take(&mut self.all));
        }
        extracted
    }

    /// Returns the edit at `index`, which is about to name the silence `id`.
    pub(super) fn extend_to(&mut self, index: usize, id: &str) -> &mut Edit {
        self.by_id.entry(id.to_owned()).or_default().insert(index);
        &mut self.all[index]
    }

    pub(super) fn naming(&self, id: &str) -> impl DoubleEndedIterator<Item = usize> + use<'_> {
        self.by_id.get(id).into_iter().flatten().copied()
    }

    pub(super) fn creating(&self, id: &str) -> Option<usize> {
        self.naming(id).find(|index| self.all[*index].creates(id))
    }

    /// Includes every edit with a silence that differs from `theirs` in nothing but its start.
    fn alike(&self, theirs: &GettableSilence) -> impl Iterator<Item = usize> + use<'_> {
        self.by_content.get(&(content_key(theirs), end(theirs))).into_iter().flatten().copied()
    }

    /// Whether `theirs` is the old silence of an edit, or an exact copy of a new one.
    pub(super) fn account_for(&self, theirs: &GettableSilence) -> bool {
        let is_old = |index: usize| self.all[index].old.iter().any(|old| old.id == theirs.id);
        let is_new = |index: usize| self.all[index].new.iter().any(|it| is_exact_copy(theirs, it));
        self.naming(&theirs.id).any(is_old) || self.alike(theirs).any(is_new)
    }

    /// Whether `theirs` is the silence that `edit` replaces, extended upstream since tocsin copied
    /// it, and not covered by the new one.
    pub(super) fn was_extended(
        &self,
        edit: &Edit,
        theirs: &GettableSilence,
        lineage: &Lineage,
    ) -> bool {
        let is_longer = |old: &GettableSilence| {
            let is_later = theirs.id == old.id && theirs.updated_at.at > old.updated_at.at;
            (is_later || is_known_copy(theirs, old, lineage)) && end(theirs) > end(old)
        };
        let covers = |new: &GettableSilence| {
            has_same_matchers(theirs, new)
                && new.starts_at.at <= theirs.starts_at.at.max(new.updated_at.at)
                && end(new) > end(theirs)
        };
        // An earlier edit may have extended it in place.
        let is_own = |index: usize| {
            let earlier = &self.all[index];
            earlier.updated.contains_key(&theirs.id)
                && earlier.new.iter().any(|new| is_alike(theirs, new))
        };
        edit.new.as_ref().is_some_and(|new| !covers(new))
            && edit.bases().any(is_longer)
            && !self.alike(theirs).any(is_own)
    }

    /// The position of the edit that is to replace or expire `theirs`. `None` if that is to stay.
    pub(super) fn last_change(
        &self,
        theirs: &GettableSilence,
        target: Target<'_>,
    ) -> Option<usize> {
        let lineage = target.lineage;
        let is_base = |edit: &Edit| edit.bases().any(|it| is_version_of(theirs, it, lineage));
        let mut index = self.candidates(theirs, lineage).into_iter().rfind(|index| {
            let edit = &self.all[*index];
            edit.is_for(target) && (edit.resulted_in(theirs, lineage) || is_base(edit))
        })?;

        // Its replacement may have been edited in turn, without ever getting there.
        loop {
            let edit = &self.all[index];
            if edit.resulted_in(theirs, lineage)
                || edit.rejected.contains_key(&theirs.id)
                || self.was_extended(edit, theirs, lineage)
            {
                return None;
            }
            match self.next_change(index, target) {
                Some(next) => index = next,
                None => return Some(index),
            }
        }
    }

    /// Includes every edit that concerns `theirs`.
    pub(super) fn candidates(
        &self,
        theirs: &GettableSilence,
        lineage: &Lineage,
    ) -> BTreeSet<usize> {
        let updates = self.naming(&theirs.id).filter_map(|index| self.all[index].new.as_ref());
        let originals = updates.map(|new| new.id.as_str());
        let originals = originals.chain(lineage.predecessor(&theirs.id).map(|id| id.as_str()));
        let by_id = originals.chain([theirs.id.as_str()]).flat_map(|id| self.naming(id));
        by_id.chain(self.alike(theirs)).collect()
    }

    /// The last edit of the silence that the edit at `index` has created, or of a copy of it.
    fn next_change(&self, index: usize, target: Target<'_>) -> Option<usize> {
        let new = self.all[index].new.as_ref()?;
        let copies = target.lineage.successors(&new.id).map(|id| id.as_str());
        let changes = copies.chain([new.id.as_str()]).filter_map(|id| {
            self.naming(id).rfind(|later| {
                let edit = &self.all[*later];
                edit.is_for(target) && edit.old.iter().any(|old| old.id == id)
            })
        });
        changes.max().filter(|later| *later > index)
    }
}
