//! Decides which requests bring an Alertmanager's silences in line with the edits made in tocsin.
//!
//! Alertmanager chooses the ID of a new silence, so creating one is not idempotent. Three rules
//! leave one copy anyway:
//!
//! 1. A silence is created only if the Alertmanager's listing lacks it.
//! 2. After a first attempt, a copy may be on its way by gossip or in a request that timed out. So
//!    another attempt waits until the silence has been missing for [`ARRIVAL_TIME`].
//! 3. Duplicates that appear anyway are expired. The lowest ID stays, so Alertmanagers that list
//!    different subsets never lose the last one.
//!
//! An Alertmanager in tocsin's own cluster gets the edits by gossip, and lists the silences under
//! tocsin's IDs. A user can expire a silence there under that ID, which also ends its copies.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use uuid::Uuid;

use super::Caller;
use super::lost_copies::Sighting;
use crate::engine::mute::origin::Lineage;
use crate::engine::{EntryKey, SilenceOrigin};
use crate::model::{ApiTime, GettableSilence, Silence, SilenceState, Timestamp};

/// Ten of Alertmanager's default gossip intervals.
const ARRIVAL_TIME: Duration = Duration::from_secs(2);

/// The ID of a silence that is to be handed over.
pub(crate) fn new_silence_id(caller: Caller) -> SmolStr {
    SilenceOrigin::handover_id(Uuid::new_v4().into_bytes(), caller == Caller::Anonymous)
}

pub(super) fn is_handover_id(id: &str) -> bool {
    SilenceOrigin::of_id(id).is_some()
}

/// The expired version of a silence that an edit replaces. It is only just newer than the version
/// that the user saw, so a change made upstream in the meantime wins over it, whether it arrives by
/// polling or by gossip.
pub(crate) fn superseded(old: &Silence, now: Timestamp) -> Silence {
    let updated_at = old.updated_at + Duration::from_millis(1);
    Silence {
        starts_at: old.starts_at.min(now),
        ends_at: now,
        updated_at,
        wire: None,
        ..old.clone()
    }
}

/// A user expired `old`, created `new`, or replaced the one with the other. This is a stored
/// format.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Edit {
    old: Option<GettableSilence>,
    new: Option<GettableSilence>,
    /// If `old` was still waiting for its handover: the Alertmanager's silence that it replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    root: Option<GettableSilence>,
    /// The entries that receive the alerts that `new` has matched so far.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    entries: BTreeSet<EntryKey>,
    /// Whether tocsin could not identify the client.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    anonymous: bool,
    /// The live copies of `new`, by their IDs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    copies: BTreeMap<String, Sighting>,
}

impl Edit {
    /// Leaves out expired silences, and acknowledgements, which an Alertmanager would treat as
    /// silences.
    pub(super) fn new(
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

    fn of(old: Option<GettableSilence>, new: Option<GettableSilence>, caller: Caller) -> Self {
        let anonymous = caller == Caller::Anonymous;
        Self { old, new, root: None, entries: BTreeSet::new(), anonymous, copies: BTreeMap::new() }
    }

    fn creates(&self, id: &str) -> bool {
        self.new.as_ref().is_some_and(|new| new.id == id)
    }

    fn ends_after(&self, time: Timestamp) -> bool {
        // A copy can be extended upstream.
        !self.copies.is_empty()
            || self.old.iter().chain(&self.new).any(|silence| silence.ends_at.at > time)
    }

    /// Whether `theirs` is the silence that this edit replaces, extended upstream since tocsin
    /// copied it, and not covered by the new one.
    fn was_extended(&self, theirs: &GettableSilence, lineage: &Lineage) -> bool {
        let is_longer = |old: &GettableSilence| {
            (theirs.id == old.id || is_known_copy(theirs, old, lineage)) && end(theirs) > end(old)
        };
        let covers = |new: &GettableSilence| {
            has_same_matchers(theirs, new)
                && new.starts_at.at <= theirs.starts_at.at.max(new.updated_at.at)
                && end(new) > end(theirs)
        };
        self.new.as_ref().is_some_and(|new| !covers(new))
            && self.old.iter().chain(&self.root).any(is_longer)
    }

    /// Whether this edit restores a lost copy, and `theirs` is another that was not lost. Replicas
    /// that do not gossip have one each.
    fn has_sibling(&self, theirs: &GettableSilence) -> bool {
        let is_same = |ours: &GettableSilence| is_alike(theirs, ours);
        self.old
            .as_ref()
            .is_some_and(|old| old.id != theirs.id && !is_handover_id(&old.id) && is_same(old))
            && self.new.as_ref().is_some_and(is_same)
    }
}

/// What is known about a new silence at one Alertmanager.
#[derive(Debug, PartialEq, Eq)]
enum Progress {
    MissingSince(Timestamp),
    Rejected,
    /// It has the silence under tocsin's ID only.
    Gossiped,
    /// It has a copy with this ID.
    Copied(String),
    /// A user has edited or expired its copy, so the original must apply no longer.
    Changed,
}

/// An Alertmanager that gets the edits.
#[derive(Debug, Clone, Copy)]
pub(super) struct Target<'a> {
    /// Its push URL.
    pub(super) url: &'a str,
    /// If so, it gets no anonymous edit.
    pub(super) has_credentials: bool,
    /// Knows the copies that were made there, whatever has become of their content.
    pub(super) lineage: &'a Lineage,
}

/// The requests for one Alertmanager, in this order.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) create: Vec<GettableSilence>,
    pub(super) expire: BTreeSet<String>,
    /// A copy may be on its way: list the silences again shortly.
    pub(super) is_waiting: bool,
}

/// The edits of this tocsin, and how far each has come.
#[derive(Debug, Default)]
pub(super) struct Handover {
    edits: Vec<Edit>,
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
        Self { edits, attempted, ..Self::default() }
    }

    pub(super) fn edits(&self) -> &[Edit] {
        &self.edits
    }

    pub(super) fn push(&mut self, mut edit: Edit) {
        if let Some(old) = &edit.old {
            let earlier = self.edits.iter().find(|earlier| earlier.creates(&old.id));
            edit.root = earlier.and_then(|it| it.root.clone().or_else(|| it.old.clone()));
            self.outstanding.remove(&old.id);
        }
        self.edits.push(edit);
        self.failures.clear();
    }

    /// Adds an edit for each silence that a user expired under tocsin's ID during its handover.
    /// Returns true if there were any.
    pub(super) fn adopt_expiries(&mut self, listed: &[GettableSilence]) -> bool {
        let was_expired = |id: &str| {
            self.outstanding.contains(id)
                && listed.iter().any(|theirs| theirs.id == id && is_expired(theirs))
        };
        let created = self.edits.iter().flat_map(|edit| &edit.new);
        let expired: Vec<_> = created.filter(|new| was_expired(&new.id)).cloned().collect();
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
        let created = self.edits.iter().flat_map(|edit| &edit.new);
        created.filter(|new| wanted(&new.id)).map(|new| new.id.clone()).collect()
    }

    /// Notes that a listing has a copy of `original`. Returns false unless that was created here.
    pub(super) fn saw(&mut self, original: &str, copy: &str, sighting: &Sighting) -> bool {
        let Some(edit) = self.edits.iter_mut().find(|edit| edit.creates(original)) else {
            return false;
        };
        edit.copies.insert(copy.to_owned(), sighting.clone());
        true
    }

    /// Notes that the Alertmanagers with these push URLs have disappeared. Returns true if that is new.
    pub(super) fn note_gone(&mut self, is_gone: impl Fn(&str) -> bool, now: Timestamp) -> bool {
        let sightings = self.edits.iter_mut().flat_map(|edit| edit.copies.values_mut());
        let gone = sightings.filter(|it| it.gone_at.is_none() && is_gone(&it.url));
        gone.map(|it| it.gone_at = Some(ApiTime::utc(now))).count() > 0
    }

    /// The IDs of the copies that a listing lacks, unless it has another copy of the same silence.
    pub(super) fn unlisted_copies(&self, listed: &[GettableSilence]) -> Vec<String> {
        let is_listed = |edit: &Edit, id: &str| {
            listed.iter().any(|theirs| {
                theirs.id == id || (!is_expired(theirs) && edit.copies.contains_key(&theirs.id))
            })
        };
        let copies =
            self.edits.iter().flat_map(|edit| edit.copies.keys().map(move |id| (edit, id)));
        copies.filter(|(edit, id)| !is_listed(edit, id)).map(|(_, id)| id.clone()).collect()
    }

    /// Returns true, once, if a process that started at `started_at` and lacks this copy must get
    /// it again.
    pub(super) fn take_lost(&mut self, copy: &str, started_at: Timestamp) -> bool {
        self.edits.iter_mut().any(|edit| {
            edit.copies.get(copy).is_some_and(|sighting| sighting.was_lost_by(started_at))
                && edit.copies.remove(copy).is_some()
        })
    }

    /// Forgets the copies that have ended. Returns true if there were any.
    pub(super) fn retain_copies(&mut self, is_live: impl Fn(&str) -> bool) -> bool {
        let ended = |edit: &mut Edit| edit.copies.extract_if(.., |id, _| !is_live(id)).count();
        self.edits.iter_mut().map(ended).sum::<usize>() > 0
    }

    /// Returns true if any of the entries is new for this silence.
    pub(super) fn add_entries(&mut self, id: &str, entries: BTreeSet<EntryKey>) -> bool {
        let Some(edit) = self.edits.iter_mut().find(|edit| edit.creates(id)) else { return false };
        let known = edit.entries.len();
        edit.entries.extend(entries);
        edit.entries.len() > known
    }

    /// The entries in `scope` that are to get a silence: those that receive an alert that it has
    /// matched, or else all.
    pub(super) fn targets(&self, id: &str, scope: BTreeSet<EntryKey>) -> BTreeSet<EntryKey> {
        let edit = self.edits.iter().find(|edit| edit.creates(id));
        edit.map(|edit| &edit.entries & &scope).filter(|keys| !keys.is_empty()).unwrap_or(scope)
    }

    /// Whether any edit concerns a silence that has yet to end.
    pub(super) fn affect_alerts(&self, now: Timestamp) -> bool {
        self.edits.iter().any(|edit| edit.ends_after(now))
    }

    /// Drops the edits whose silences all ended before `time`. Returns true if there were any.
    pub(super) fn prune(&mut self, time: Timestamp) -> bool {
        let ended: Vec<Edit> = self.edits.extract_if(.., |edit| !edit.ends_after(time)).collect();
        for new in ended.iter().flat_map(|edit| &edit.new) {
            self.attempted.remove(&new.id);
            self.outstanding.remove(&new.id);
            self.progress.remove(&new.id);
        }
        !ended.is_empty()
    }

    pub(super) fn is_first_failure(&mut self, url: &str, id: &str) -> bool {
        self.failures.insert((url.to_owned(), id.to_owned()))
    }

    /// A rejected request leaves no copy to wait for.
    pub(super) fn rejected(&mut self, url: &str, id: &str) {
        self.progress.entry(id.to_owned()).or_default().insert(url.to_owned(), Progress::Rejected);
    }

    /// The requests for the Alertmanager that has just `listed` its silences. `is_wanted` says
    /// whether one of tocsin's silences has not expired and is meant for that Alertmanager.
    pub(super) fn plan(
        &mut self,
        Target { url, has_credentials, lineage }: Target<'_>,
        listed: &[GettableSilence],
        is_wanted: impl Fn(&str) -> bool,
        now: Timestamp,
    ) -> Plan {
        let mut plan = Plan::default();
        let is_allowed = |edit: &&Edit| !(edit.anonymous && has_credentials);
        for edit in self.edits.iter().filter(is_allowed) {
            let Some(new) = &edit.new else { continue };
            plan.expire.extend(self.duplicates(new, listed));
            if !is_wanted(&new.id) {
                continue;
            }

            let found = self.find_copy(edit, new, listed, lineage);
            let progress = self.progress.entry(new.id.clone()).or_default();
            if let Some(found) = found {
                progress.insert(url.to_owned(), found);
                continue;
            }

            // After a request that may have created the copy, a missing copy gets `ARRIVAL_TIME`
            // to arrive by gossip, because a second request would duplicate it.
            let is_first = self.attempted.insert(new.id.clone());
            let missing_since = match progress.remove(url) {
                Some(Progress::MissingSince(since)) => Some(since.min(now)),
                Some(Progress::Rejected) => None,
                _ => (!is_first).then_some(now),
            };
            match missing_since.filter(|since| now.since(*since) < ARRIVAL_TIME) {
                Some(since) => {
                    progress.insert(url.to_owned(), Progress::MissingSince(since));
                    plan.is_waiting = true;
                }
                None => {
                    self.outstanding.insert(new.id.clone());
                    plan.create.push(new.clone());
                }
            }
        }

        // A silence stays until its replacement is there.
        if !plan.is_waiting {
            let edits = self.edits.iter().filter(is_allowed);
            let obsolete = listed.iter().filter(|theirs| {
                !is_expired(theirs) && is_obsolete(theirs, edits.clone(), lineage)
            });
            plan.expire.extend(obsolete.map(|theirs| theirs.id.clone()));
        }
        plan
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

    /// The IDs of all unexpired copies of `ours` but the lowest. A silence that was created here is
    /// no copy, even if it has the same content.
    fn duplicates(&self, ours: &GettableSilence, listed: &[GettableSilence]) -> Vec<String> {
        let copies = listed.iter().filter(|theirs| {
            !is_expired(theirs)
                && is_exact_copy(theirs, ours)
                && !self.edits.iter().any(|edit| edit.creates(&theirs.id))
        });
        let ids: BTreeSet<String> = copies.map(|copy| copy.id.clone()).collect();
        ids.into_iter().skip(1).collect()
    }

    fn find_copy(
        &self,
        edit: &Edit,
        new: &GettableSilence,
        listed: &[GettableSilence],
        lineage: &Lineage,
    ) -> Option<Progress> {
        let is_known = |theirs: &GettableSilence| is_known_copy(theirs, new, lineage);
        let makes_it_redundant = |theirs: &GettableSilence| {
            edit.was_extended(theirs, lineage)
                && !is_expired(theirs)
                && has_same_matchers(theirs, new)
                && theirs.starts_at.at <= new.starts_at.at
                && end(theirs) >= end(new)
        };
        let is_copy = |theirs: &&GettableSilence| {
            theirs.id == new.id
                || is_known(theirs)
                || is_exact_copy(theirs, new)
                || self.is_changed_copy(theirs, new)
                || makes_it_redundant(theirs)
                || (edit.has_sibling(theirs)
                    && !is_expired(theirs)
                    && !is_obsolete(theirs, self.edits.iter(), lineage))
        };

        let best = listed
            .iter()
            .filter(is_copy)
            .min_by_key(|&it| (is_expired(it), it.id == new.id, &it.id))?;
        Some(match best {
            _ if is_expired(best) => Progress::Changed,
            _ if is_known(best) && !is_alike(best, new) => Progress::Changed,
            _ if best.id == new.id => Progress::Gossiped,
            _ => Progress::Copied(best.id.clone()),
        })
    }

    /// Whether `theirs` is a copy of `ours` that has been extended, shortened or expired upstream.
    /// A silence with the same content that is older, or belongs to another edit, is not.
    fn is_changed_copy(&self, theirs: &GettableSilence, ours: &GettableSilence) -> bool {
        let belongs_to = |edit: &Edit| {
            edit.old.iter().any(|old| old.id == theirs.id)
                || edit.new.iter().any(|new| is_exact_copy(theirs, new))
        };
        has_same_content(theirs, ours)
            && theirs.updated_at.at >= ours.updated_at.at
            && theirs.starts_at.at.unix_seconds() >= ours.updated_at.at.unix_seconds()
            && !self.edits.iter().any(belongs_to)
    }
}

/// Whether the last of these edits that concerns `theirs` removed it.
fn is_obsolete<'a>(
    theirs: &GettableSilence,
    edits: impl DoubleEndedIterator<Item = &'a Edit>,
    lineage: &Lineage,
) -> bool {
    let is_it = |ours: &GettableSilence| {
        theirs.id == ours.id
            || is_known_copy(theirs, ours, lineage)
            || (is_handover_id(&ours.id) && is_exact_copy(theirs, ours))
    };
    let removes = |edit: &Edit| match edit {
        _ if edit.new.iter().any(is_it) => Some(false),
        _ if edit.old.iter().chain(&edit.root).any(is_it) => {
            Some(!edit.was_extended(theirs, lineage))
        }
        _ => None,
    };
    edits.rev().find_map(removes).unwrap_or(false)
}

fn is_known_copy(theirs: &GettableSilence, ours: &GettableSilence, lineage: &Lineage) -> bool {
    lineage.predecessor(&theirs.id).is_some_and(|id| *id == ours.id) && !is_handover_id(&theirs.id)
}

/// The one of tocsin's `handovers` that an Alertmanager's silence was made from. A peer has no edit to
/// compare with, and the original may have been expired since, so the ends need not agree.
pub(super) fn original_of<'a>(
    theirs: &GettableSilence,
    handovers: &'a [GettableSilence],
) -> Option<&'a GettableSilence> {
    let originals = handovers.iter().filter(|ours| {
        has_same_content(theirs, ours)
            && ours.starts_at.at.unix_seconds() <= theirs.starts_at.at.unix_seconds()
            && theirs.starts_at.at.min(theirs.updated_at.at) <= ours.ends_at.at
    });
    originals.max_by_key(|ours| (end(ours) == end(theirs), ours.starts_at.at, ours.updated_at.at))
}

/// Whether `theirs` is what an Alertmanager makes of `ours`. It moves a start in the past to the
/// time of the request.
fn is_exact_copy(theirs: &GettableSilence, ours: &GettableSilence) -> bool {
    let starts = ours.starts_at.at.unix_seconds()
        ..=ours.starts_at.at.max(theirs.updated_at.at).unix_seconds();
    starts.contains(&theirs.starts_at.at.unix_seconds()) && is_alike(theirs, ours)
}

/// Whether they differ in nothing but their starts.
fn is_alike(left: &GettableSilence, right: &GettableSilence) -> bool {
    end(left) == end(right) && has_same_content(left, right)
}

fn has_same_content(left: &GettableSilence, right: &GettableSilence) -> bool {
    (&left.created_by, &left.comment) == (&right.created_by, &right.comment)
        && has_same_matchers(left, right)
}

fn has_same_matchers(left: &GettableSilence, right: &GettableSilence) -> bool {
    left.matchers.iter().all(|matcher| right.matchers.contains(matcher))
        && right.matchers.iter().all(|matcher| left.matchers.contains(matcher))
}

/// By the Alertmanager's own clock.
fn is_expired(theirs: &GettableSilence) -> bool {
    theirs.status.state == SilenceState::Expired.as_str()
}

/// API v2 has millisecond precision.
fn end(silence: &GettableSilence) -> i64 {
    silence.ends_at.at.unix_millis()
}
