//! Which entries of `alertmanagers` have each silence, and when that is enough to mute an alert.
//!
//! Suppose that two clusters receive an alert. One has silenced it, and the other is down. tocsin's
//! copy of that silence must not mute the *backup*, which tocsin pages when Alertmanager does not,
//! or no one is paged. So copies mute an alert only if they cover one entry that receives it, and
//! every entry that may page for it. Each is matched on the labels that are sent there.
//!
//! An *entry* is one item of `alerting.alertmanagers`, with the Alertmanagers that it discovers. A
//! *copy* is a silence that tocsin has read from one. A *handover* is one that was made in tocsin,
//! and is to be created in the Alertmanagers.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::clusters::{Clusters, EntryStatus};
use super::origin::{Lineage, SilenceOrigin, SilenceScope};
use super::silence_table::StoredSilence;
use crate::engine::routing::alertmanager_entry::{AlertmanagerEntry, EntryKey};
use crate::engine::routing::plan::Plan;
use crate::engine::routing::root::Root;
use crate::model::{LabelSet, PagesMissed, Silence};

/// Records store this type, so the order of its fields is part of the journal format.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SilenceNote {
    /// Silences, each with an entry that has listed it. This precedes a new copy, which would
    /// otherwise pass for one of tocsin's own.
    pub(crate) listed: Vec<(SmolStr, EntryKey)>,
    /// Silences, each with the ID that it had before.
    pub(crate) replaces: Vec<(SmolStr, SmolStr)>,
    pub(crate) entries: BTreeMap<EntryKey, EntryStatus>,
}

/// What becomes of a silence that a user makes in tocsin.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum NewSilences {
    /// It mutes everything, because tocsin stands in for Alertmanager.
    #[default]
    MuteAll,
    /// It mutes only the local routes.
    StayLocal,
    /// With a backup, tocsin creates it in the Alertmanagers too.
    HandedOver,
}

#[derive(Debug, Clone, Default)]
pub struct SilenceOwners {
    pub(crate) clusters: Clusters,
    pub(crate) lineage: Lineage,
    new_silences: NewSilences,
    /// Whether `PagesMissed`, tocsin's alert about lost pages, is muted only by silences that name
    /// it.
    follows_names: bool,
    /// Whether the local routes beside a backup ignore the copies (`--silences.copy=false`).
    hides_copies: bool,
    /// The entries that have listed each copy; empty if only a peer has reported it. For a handover,
    /// the entries that it is meant for, unless those are all.
    pub(in crate::engine) by_id: BTreeMap<SmolStr, BTreeSet<EntryKey>>,
}

impl SilenceOwners {
    /// Follows a new plan. Returns true if its entries differ.
    pub(super) fn set_plan(&mut self, plan: &Plan) -> bool {
        self.new_silences = match plan.roots() {
            _ if plan.has_backup() => NewSilences::HandedOver,
            [Root::Local] => NewSilences::StayLocal,
            _ => NewSilences::MuteAll,
        };
        self.follows_names = plan.reports_missed_pages();
        self.hides_copies = plan.options().hides_copies;
        let identities =
            |all: &[AlertmanagerEntry]| Vec::from_iter(all.iter().map(|it| (it.set, it.key)));
        let has_changed = identities(&self.clusters.entries) != identities(&plan.entries);

        let old = self.entries();
        let renamed = self.clusters.set_plan(plan);
        for keys in self.by_id.values_mut().filter(|_| has_changed && !renamed.is_empty()) {
            // A removed entry's key may pass to the entry that had the same relabeling.
            let rename = |key: &EntryKey| match renamed.get(key) {
                None if old.contains(key) => EntryKey::REMOVED,
                new => *new.unwrap_or(key),
            };
            *keys = keys.iter().map(rename).collect();
        }
        has_changed
    }

    pub(crate) fn origin(&self, id: &str) -> SilenceOrigin {
        match SilenceOrigin::of_id(id) {
            Some(handover) => handover,
            None if self.by_id.contains_key(id) => {
                let original = self.lineage.predecessor(id).and_then(|id| SilenceOrigin::of_id(id));
                SilenceOrigin::Copy { was_handed_over: original.is_some() }
            }
            None => SilenceOrigin::Local,
        }
    }

    /// Returns true if a new silence from a peer or a file must be a copy. With a backup, users' silences are
    /// handovers.
    pub(in crate::engine) fn is_shared_copy(&self, silence: &Silence) -> bool {
        self.new_silences == NewSilences::HandedOver
            && !silence.is_acknowledgement()
            && self.origin(&silence.id) == SilenceOrigin::Local
    }

    /// Returns true if peers and the `silences` file get this silence. Neither stores its origin.
    /// So in a tocsin with only local routes, a copy would return from them as a local silence.
    pub(crate) fn is_shared(&self, id: &str) -> bool {
        self.new_silences != NewSilences::StayLocal || !self.origin(id).is_copy()
    }

    /// The configured entries.
    pub(crate) fn entries(&self) -> BTreeSet<EntryKey> {
        self.clusters.entries.iter().map(|entry| entry.owner).collect()
    }

    /// The configured entry with this `ConfigHash`.
    pub(crate) fn entry(&self, set: [u8; 16]) -> Option<&AlertmanagerEntry> {
        self.clusters.entries.iter().find(|entry| entry.set == set)
    }

    /// The configured entries that have listed a copy, or that a handover is meant for.
    pub(crate) fn of(&self, id: &str) -> BTreeSet<EntryKey> {
        match self.by_id.get(id) {
            Some(keys) => keys & &self.entries(),
            None if self.origin(id).is_handover() => self.entries(),
            None => BTreeSet::new(),
        }
    }

    /// Returns true if a change of the silence could be sent to an entry that has credentials.
    pub(crate) fn needs_credentials(&self, id: &str) -> bool {
        let keys = self.by_id.get(id).filter(|keys| !keys.is_empty());
        let stays_here = matches!(
            self.origin(id),
            SilenceOrigin::Local | SilenceOrigin::Handover { is_anonymous: true }
        );
        let mut guarded = self.indexed().filter(|(_, entry)| entry.has_credentials);
        self.new_silences == NewSilences::HandedOver
            && !stays_here
            && guarded.any(|(index, _)| keys.is_none_or(|keys| self.clusters.share(keys, index)))
    }

    /// Returns true if any entry has credentials.
    pub(crate) fn have_credentials(&self) -> bool {
        self.clusters.entries.iter().any(|entry| entry.has_credentials)
    }

    pub(crate) fn scope(&self, silence: &Silence) -> SilenceScope {
        match self.origin(&silence.id) {
            _ if self.new_silences == NewSilences::MuteAll || silence.is_acknowledgement() => {
                SilenceScope::Complete
            }
            SilenceOrigin::Copy { .. } => SilenceScope::Complete,
            _ if self.new_silences == NewSilences::StayLocal => SilenceScope::LocalRoutes,
            SilenceOrigin::Local => SilenceScope::LocalRoutesAndBackup,
            SilenceOrigin::Handover { is_anonymous } => {
                let has_copy =
                    |index| self.lineage.successors(&silence.id).any(|id| self.holds(id, index));
                let lacking =
                    self.indexed().filter(|(at, _)| self.holds(&silence.id, *at) && !has_copy(*at));
                match lacking.map(|(_, entry)| is_anonymous && entry.has_credentials).max() {
                    None => SilenceScope::Complete,
                    Some(true) => SilenceScope::Withheld,
                    Some(false) => SilenceScope::Waiting,
                }
            }
        }
    }

    pub(crate) fn is_complete(&self, silence: &Silence) -> bool {
        self.scope(silence) == SilenceScope::Complete
    }

    /// Returns false if the root ignores a silence because it was made in an Alertmanager.
    pub(super) fn is_followed_in(&self, root: Root, id: &str) -> bool {
        let is_theirs = || self.origin(id) == SilenceOrigin::Copy { was_handed_over: false };
        !(self.hides_copies && root == Root::Local && is_theirs())
    }

    /// An alert's labels at each entry that relabels.
    pub(super) fn relabeled(&self, labels: &LabelSet) -> impl Iterator<Item = LabelSet> {
        let relabeling = self.clusters.entries.iter().filter(|entry| entry.has_rules());
        relabeling.filter_map(|entry| entry.receives(labels))
    }

    /// The entries that receive an alert.
    pub(crate) fn receivers(&self, labels: &LabelSet) -> impl Iterator<Item = EntryKey> {
        let receiving = self.clusters.entries.iter().filter(|it| it.receives(labels).is_some());
        receiving.map(|entry| entry.owner)
    }

    /// Returns true if a silence matches the alert here, or at one entry that has it.
    pub(super) fn applies(&self, stored: &StoredSilence, labels: &LabelSet) -> bool {
        let silence = stored.silence();
        if PagesMissed::of(labels).is_some() {
            let mut matchers = silence.matcher_sets.iter().flatten();
            let may_apply = !self.follows_names
                || silence.is_acknowledgement()
                || matchers.any(|it| PagesMissed::is_named_by(&it.name, it.kind, &it.value));
            return may_apply && stored.matches(labels);
        }
        if self.clusters.entries.is_empty() || !self.by_id.contains_key(&silence.id) {
            return stored.matches(labels);
        }

        let mut holding = self.indexed().filter(|(index, _)| self.holds(&silence.id, *index));
        if !self.may_relabel() {
            return holding.next().is_some() && stored.matches(labels);
        }
        holding.any(|(_, entry)| entry.receives(labels).is_some_and(|it| stored.matches(&it)))
    }

    /// Returns true if these silences, each of which applies to the alert, are enough to mute it.
    pub(super) fn suffice<'a>(
        &self,
        silences: impl Iterator<Item = &'a StoredSilence> + Clone,
        labels: &LabelSet,
    ) -> bool {
        silences.clone().next().is_some() && self.unsilenced(silences, labels).next().is_none()
    }

    /// The entries that may page for an alert in spite of these silences, each of which applies to it.
    pub(super) fn unsilenced<'a>(
        &self,
        silences: impl Iterator<Item = &'a StoredSilence> + Clone,
        labels: &LabelSet,
    ) -> impl Iterator<Item = &AlertmanagerEntry> {
        let may_differ = self.clusters.entries.len() > 1 && PagesMissed::of(labels).is_none();
        let unsilenced = self.indexed().filter(move |&(index, entry)| {
            let Some(received) = may_differ.then(|| entry.receives(labels)).flatten() else {
                return false;
            };
            let covers = |stored: &StoredSilence| {
                let id = &stored.silence().id;
                let is_matched = || !self.may_relabel() || stored.matches(&received);
                !self.by_id.contains_key(id) || (self.holds(id, index) && is_matched())
            };
            !silences.clone().any(covers) && self.clusters.may_page(index, &received)
        });
        unsilenced.map(|(_, entry)| entry)
    }

    /// Returns true if the entry with this index has a silence, or is meant to get it.
    fn holds(&self, id: &str, index: usize) -> bool {
        self.by_id.get(id).is_none_or(|keys| self.clusters.share(keys, index))
    }

    fn may_relabel(&self) -> bool {
        self.clusters.entries.iter().any(AlertmanagerEntry::has_rules)
    }

    fn indexed(&self) -> impl Iterator<Item = (usize, &AlertmanagerEntry)> {
        self.clusters.entries.iter().enumerate()
    }
}
