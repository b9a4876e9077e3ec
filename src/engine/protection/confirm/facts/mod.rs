//! Adds what a round has shown to the facts of each open firing. None of it decides a page.

mod at_pager;
mod watch;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use smol_str::SmolStr;

use self::at_pager::PagerRead;
use self::watch::{EntryRead, Watch};
use super::clock::Clock;
use super::entry::Entry;
use crate::engine::protection::fallback::overdue::EntryHash;
use crate::engine::protection::outcome::open::{FactChanges, FiringKey, OpenFiring};
use crate::engine::protection::pagers::paging::Paging;
use crate::model::{
    AtBackup, Fingerprint, FiringFacts, FiringPhase, LabelSet, PageEvidence, PageRoute, PageStage,
    Timestamp, UpstreamMute,
};

#[derive(Debug, Default)]
pub(super) struct FactReader {
    /// As the round began, sorted.
    pub(super) open: Vec<(FiringKey, OpenFiring, LabelSet)>,
    watches: BTreeMap<EntryHash, Watch>,
    /// Of the previous round.
    paging: Option<Arc<Paging>>,
    /// Whether it read a new configuration. A firing that arrived meanwhile has the old routes.
    was_reloaded: bool,
    read_at: Timestamp,
}

impl FactReader {
    /// Returns `None` if nothing has changed.
    pub(super) fn end_round(
        &mut self,
        entries: &BTreeMap<EntryHash, Entry>,
        paging: &Arc<Paging>,
        clock: Clock,
    ) -> Option<FactChanges> {
        let is_reloaded =
            self.paging.replace(Arc::clone(paging)).is_none_or(|old| !Arc::ptr_eq(&old, paging));
        let previous_at =
            std::mem::replace(&mut self.read_at, clock.began_at).max(clock.running_since);
        self.watches.retain(|set, _| entries.contains_key(set));
        let reads: BTreeMap<EntryHash, EntryRead<'_>> = entries
            .iter()
            .map(|(set, entry)| {
                (*set, self.watches.entry(*set).or_default().read(entry, clock, previous_at))
            })
            .collect();
        let (mut changed, mut closed) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
        let mut names = None;
        let may_have_moved = std::mem::replace(&mut self.was_reloaded, is_reloaded) || is_reloaded;
        for firings in std::mem::take(&mut self.open).chunk_by(|one, next| one.0.0 == next.0.0) {
            let (mut earlier, mut may_close) = (None, true);
            for (index, (key, old, labels)) in firings.iter().enumerate() {
                let mut facts = FiringFacts::clone(&old.facts);
                if facts.route == PageRoute::Pending
                    || (facts.phase == FiringPhase::Firing && may_have_moved)
                {
                    reroute(&mut facts, paging.facts(labels));
                }
                let next_at = firings.get(index + 1).map(|(_, next, _)| next.span.began_at);
                let candidates = responsible(&reads, paging, labels);
                let mut is_read = true;
                for at in facts.pagers.iter_mut().filter(|at| at.stage != PageStage::Rerouted) {
                    let Some(mut read) =
                        PagerRead::new(&candidates, key.0, old, next_at, &at.pager)
                    else {
                        continue;
                    };
                    if old.span.accepted_at.is_some() && at.evidence != PageEvidence::Logged {
                        read.apply_time_intervals(paging, labels, at);
                    }
                    is_read &= read.update(at, earlier.as_ref());
                    if let PageStage::Muted(UpstreamMute::Inhibition(source)) = &mut at.stage
                        && let Some(name) =
                            names.get_or_insert_with(|| alert_names(entries)).get(&**source)
                    {
                        source.clone_from(name);
                    }
                }
                if is_read && facts.phase == FiringPhase::Ended {
                    facts.phase = FiringPhase::Read;
                }
                // They close in order, or an earlier one would be taken for the latest.
                may_close &= is_final(&facts, old, clock.began_at);
                if may_close {
                    closed.push(*key);
                }
                if facts != *old.facts {
                    changed.entry(facts.clone()).or_default().push(*key);
                }
                earlier = Some(facts);
            }
        }
        let changes = FactChanges { changed: changed.into_iter().collect(), closed };
        (changes != FactChanges::default()).then_some(changes)
    }
}

/// The entries on which the alert's page depends.
fn responsible<'a>(
    reads: &'a BTreeMap<EntryHash, EntryRead<'a>>,
    paging: &Paging,
    labels: &LabelSet,
) -> Vec<&'a EntryRead<'a>> {
    if reads.len() < 2 {
        return reads.values().collect();
    }
    paging.responsible(labels).iter().filter_map(|(entry, _)| reads.get(&entry.rules.set)).collect()
}

/// A pager that loses its route stays if it got the page. So does one that may have missed it, unless
/// another takes its place.
fn reroute(facts: &mut FiringFacts, routed: FiringFacts) {
    let is_replaced = !routed.pagers.is_empty();
    facts.route = routed.route;
    for mut old in std::mem::replace(&mut facts.pagers, routed.pagers) {
        if let Some(new) = facts.pagers.iter_mut().find(|new| new.pager == old.pager) {
            (new.evidence, new.obstacle) = (old.evidence, old.obstacle);
            if old.stage != PageStage::Rerouted {
                new.stage = old.stage;
            }
        } else if old.pager.integration().is_some()
            && (matches!(old.evidence, PageEvidence::Logged | PageEvidence::Success)
                || (old.obstacle.is_some() && !is_replaced))
        {
            old.stage = PageStage::Rerouted;
            facts.pagers.push(old);
        }
    }
}

/// A flush that began before the firing ended can retry until its group's next one.
fn is_final(facts: &FiringFacts, firing: &OpenFiring, now: Timestamp) -> bool {
    let unconfirmed = facts.pagers.iter().filter(|at| at.evidence != PageEvidence::Logged);
    let wait = unconfirmed.map(|at| at.group_wait.saturating_add(at.group_interval)).max();
    facts.phase == FiringPhase::Read
        && !matches!(facts.backup, AtBackup::Due(_))
        && firing.span.ended_at.is_some_and(|at| at + wait.unwrap_or_default() <= now)
}

/// Alertmanager names an inhibiting alert only by its fingerprint.
fn alert_names(entries: &BTreeMap<EntryHash, Entry>) -> HashMap<String, SmolStr> {
    let all = entries.values().flat_map(|entry| entry.alerts.values());
    all.filter_map(|it| {
        Some((Fingerprint::of(&it.labels).to_string(), it.labels.get("alertname")?.into()))
    })
    .collect()
}
