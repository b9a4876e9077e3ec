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

use crate::engine::EntryKey;
use crate::model::{GettableSilence, Silence, SilenceState, Timestamp};

/// Ten of Alertmanager's default gossip intervals.
const ARRIVAL_TIME: Duration = Duration::from_secs(2);

/// The ID of a silence that is to be handed over. Its UUID version, 8, tells peers that no
/// Alertmanager created it.
pub(crate) fn new_silence_id() -> SmolStr {
    SmolStr::new(
        uuid::Builder::from_custom_bytes(Uuid::new_v4().into_bytes()).into_uuid().to_string(),
    )
}

pub(crate) fn is_handover_id(id: &str) -> bool {
    Uuid::parse_str(id).is_ok_and(|id| id.get_version_num() == 8)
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
    /// The entries that receive the alerts that `new` has matched so far.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    entries: BTreeSet<EntryKey>,
}

impl Edit {
    /// Leaves out expired silences, and acknowledgements, which an Alertmanager would treat as
    /// silences.
    pub(super) fn new(
        old: Option<&Silence>,
        new: Option<&Silence>,
        now: Timestamp,
    ) -> Option<Self> {
        let [old, new] = [old, new].map(|silence| {
            let silence = silence
                .filter(|it| !it.is_acknowledgement() && it.state_at(now) != SilenceState::Expired);
            silence.map(|silence| GettableSilence::new(silence, now))
        });
        (old.is_some() || new.is_some()).then_some(Self { old, new, entries: BTreeSet::new() })
    }

    fn creates(&self, id: &str) -> bool {
        self.new.as_ref().is_some_and(|new| new.id == id)
    }

    fn ends_after(&self, time: Timestamp) -> bool {
        self.old.iter().chain(&self.new).any(|silence| silence.ends_at.at > time)
    }

    /// Whether `theirs` is the silence that this edit replaces, extended upstream since tocsin
    /// copied it.
    fn was_extended(&self, theirs: &GettableSilence) -> bool {
        let is_longer = |old: &GettableSilence| theirs.id == old.id && end(theirs) > end(old);
        self.new.is_some() && self.old.as_ref().is_some_and(is_longer)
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
    /// Its copy has expired.
    Expired,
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

    pub(super) fn push(&mut self, edit: Edit) {
        if let Some(old) = &edit.old {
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
            self.push(Edit { old: Some(old), new: None, entries: BTreeSet::new() });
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

    /// The ID of the silence that was created here and of which `theirs` is an unchanged copy.
    pub(super) fn original_id(&self, theirs: &GettableSilence) -> Option<String> {
        let mut created = self.edits.iter().flat_map(|edit| &edit.new);
        created.rfind(|new| is_exact_copy(theirs, new)).map(|new| new.id.clone())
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
        url: &str,
        listed: &[GettableSilence],
        is_wanted: impl Fn(&str) -> bool,
        now: Timestamp,
    ) -> Plan {
        let mut plan = Plan::default();
        for edit in &self.edits {
            let Some(new) = &edit.new else { continue };
            plan.expire.extend(self.duplicates(new, listed));
            if !is_wanted(&new.id) {
                continue;
            }

            let found = self.find_copy(edit, new, listed);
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
            let obsolete =
                listed.iter().filter(|theirs| !is_expired(theirs) && self.is_obsolete(theirs));
            plan.expire.extend(obsolete.map(|theirs| theirs.id.clone()));
        }
        plan
    }

    /// The live silences of tocsin that the Alertmanagers at `urls` have taken over: one of them
    /// has expired its copy, or each has a copy that applies in tocsin too.
    pub(super) fn handed_over(&self, urls: &[&str], is_live: impl Fn(&str) -> bool) -> Vec<String> {
        let is_done = |at: &BTreeMap<String, Progress>| {
            let has_copy =
                |url: &&str| matches!(at.get(*url), Some(Progress::Copied(id)) if is_live(id));
            urls.iter().any(|url| at.get(*url) == Some(&Progress::Expired))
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
    ) -> Option<Progress> {
        let makes_it_redundant = |theirs: &GettableSilence| {
            edit.was_extended(theirs)
                && !is_expired(theirs)
                && has_same_matchers(theirs, new)
                && theirs.starts_at.at <= new.starts_at.at
                && end(theirs) >= end(new)
        };
        let is_copy = |theirs: &&GettableSilence| {
            theirs.id == new.id
                || is_exact_copy(theirs, new)
                || self.is_changed_copy(theirs, new)
                || makes_it_redundant(theirs)
        };

        let best = listed
            .iter()
            .filter(is_copy)
            .min_by_key(|&it| (is_expired(it), it.id == new.id, &it.id))?;
        Some(match best {
            _ if is_expired(best) => Progress::Expired,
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

    /// Whether the last edit that concerns `theirs` removed it.
    fn is_obsolete(&self, theirs: &GettableSilence) -> bool {
        let is_it = |ours: &GettableSilence| {
            theirs.id == ours.id || (is_handover_id(&ours.id) && is_exact_copy(theirs, ours))
        };
        let removes = |edit: &Edit| match edit {
            _ if edit.new.iter().any(is_it) => Some(false),
            _ if edit.old.iter().any(is_it) => Some(!edit.was_extended(theirs)),
            _ => None,
        };
        self.edits.iter().rev().find_map(removes).unwrap_or(false)
    }
}

/// Whether `theirs` is what an Alertmanager makes of `ours`. It moves a start in the past to the
/// time of the request.
fn is_exact_copy(theirs: &GettableSilence, ours: &GettableSilence) -> bool {
    let starts = ours.starts_at.at.unix_seconds()
        ..=ours.starts_at.at.max(theirs.updated_at.at).unix_seconds();
    end(theirs) == end(ours)
        && starts.contains(&theirs.starts_at.at.unix_seconds())
        && has_same_content(theirs, ours)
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
