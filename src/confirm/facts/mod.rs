//! Adds what a round of reads has shown to the facts of each *open* firing, whose outcome is not
//! final yet. None of this pages the backup for a firing alert.
//!
//! Alertmanager forgets an alert when it ends, and the group's next notification replaces its log
//! entry. Suppose that an alert fires from 10:00 to 10:01, and its request fails at 10:00:30. An
//! hour later, nothing at Alertmanager shows whether the page was missed, muted or not yet due. So
//! each round records that while it can be seen, and `model::outcome` judges the record.
//!
//! A firing has three facts at each pager. Each module computes one from its old value and a
//! `PagerRead`, and `update` puts them together:
//!
//! | Fact | Module |
//! |---|---|
//! | How far has the firing come? | `stage` |
//! | Did the pager get it? | `page_evidence`, and `counted_evidence` without the log |
//! | What stood in the way? | `obstacle` |

mod continuity;
mod counted_evidence;
mod flushes;
mod obstacle;
mod page_evidence;
mod read;
mod requests;
mod stage;
mod streaks;
mod update;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use smol_str::SmolStr;

use self::continuity::{EntryRead, ReadContinuity};
use self::read::PagerRead;
use super::clock::RoundClock;
use super::entry::Entry;
use crate::engine::Paging;
use crate::engine::backup::forwarded::LabeledFiring;
use crate::engine::backup::need::overdue::EntryHash;
use crate::engine::backup::outcome::open::{FactChanges, FiringKey, OpenFiring};
use crate::model::{
    AtBackup, Fingerprint, FiringFacts, FiringPhase, LabelSet, PageEvidence, PageRoute, PageStage,
    PagerFacts, Timestamp, UpstreamMute,
};

#[derive(Debug, Default)]
pub(super) struct FactReader {
    /// The open firings as the round began, sorted.
    pub(super) open: Vec<LabeledFiring>,
    /// Whether the reads of each entry have had a gap.
    continuity: BTreeMap<EntryHash, ReadContinuity>,
    /// What paged in the previous round.
    paging: Option<Arc<Paging>>,
    /// Whether the previous round read a new configuration. A firing that arrived meanwhile has the
    /// old routes.
    was_reloaded: bool,
    /// When the previous round began.
    read_at: Timestamp,
    /// Whether the previous round found a firing whose outcome a retry or a late page can still change.
    pub(super) awaits_last_page: bool,
}

impl FactReader {
    /// The facts that this round has changed, and the firings whose outcome has become final. `None`
    /// if there are neither.
    pub(super) fn end_round(
        &mut self,
        entries: &BTreeMap<EntryHash, Entry>,
        paging: &Arc<Paging>,
        clock: RoundClock,
    ) -> Option<FactChanges> {
        let old_paging = self.paging.replace(Arc::clone(paging));
        let is_reloaded = old_paging.is_none_or(|old| !Arc::ptr_eq(&old, paging));
        let may_have_moved = self.was_reloaded || is_reloaded;
        self.was_reloaded = is_reloaded;

        let reads = self.read_entries(entries, clock);
        let streaks = streaks::starts(&self.open, paging);
        let mut round = FactRound {
            entries,
            reads,
            paging,
            streaks,
            may_have_moved,
            names: None,
            firing_names: None,
            awaits_last_page: false,
        };

        // Firings with equal facts share one change, which keeps the record of a storm small.
        let mut changed = BTreeMap::<_, Vec<_>>::new();
        let mut closed = Vec::new();
        let open = std::mem::take(&mut self.open);
        for of_alert in open.chunk_by(|one, next| one.key.alert() == next.key.alert()) {
            let mut earlier = None;
            let mut may_close = true;
            for (index, labeled) in of_alert.iter().enumerate() {
                let LabeledFiring { key, firing: old, may_be_late, .. } = labeled;
                let refired_at = of_alert.get(index + 1).map(|next| next.firing.span.began_at);
                let facts = round.facts(labeled, earlier.as_ref(), refired_at);

                // An alert's firings close in order, or an earlier one would be taken for the
                // latest.
                let is_final = is_final(&facts, old, clock.began_at);
                may_close &= !may_be_late && is_final;
                let is_lost = || facts.without_late_delivery().loss().is_some();
                if may_close || (labeled.is_reported_early && is_final && is_lost()) {
                    closed.push(*key);
                }
                if facts != *old.facts {
                    changed.entry(facts.clone()).or_default().push(*key);
                }
                earlier = Some(facts);
            }
        }

        self.awaits_last_page = round.awaits_last_page;
        let changes = FactChanges { changed: changed.into_iter().collect(), closed };
        if changes == FactChanges::default() { None } else { Some(changes) }
    }

    fn read_entries<'a>(
        &mut self,
        entries: &'a BTreeMap<EntryHash, Entry>,
        clock: RoundClock,
    ) -> BTreeMap<EntryHash, EntryRead<'a>> {
        let previous_at = self.read_at.max(clock.running_since);
        self.read_at = clock.began_at;
        self.continuity.retain(|set, _| entries.contains_key(set));

        let mut reads = BTreeMap::new();
        for (&set, entry) in entries {
            let continuity = self.continuity.entry(set).or_default();
            reads.insert(set, continuity.read(entry, clock, previous_at));
        }
        reads
    }
}

/// What all open firings share in one round.
struct FactRound<'a> {
    entries: &'a BTreeMap<EntryHash, Entry>,
    reads: BTreeMap<EntryHash, EntryRead<'a>>,
    paging: &'a Paging,
    /// See [`streaks::starts`].
    streaks: BTreeMap<FiringKey, Timestamp>,
    /// Whether this round or the previous one read a new configuration.
    may_have_moved: bool,
    /// Alert names by fingerprint. Built only if an alert is inhibited.
    names: Option<HashMap<String, SmolStr>>,
    /// The names of the firing alerts. Likewise.
    firing_names: Option<HashSet<SmolStr>>,
    awaits_last_page: bool,
}

impl FactRound<'_> {
    /// The firing's facts after this round. `earlier` has those of the alert's previous firing, and
    /// `refired_at` is when its next one began.
    fn facts(
        &mut self,
        labeled: &LabeledFiring,
        earlier: Option<&FiringFacts>,
        refired_at: Option<Timestamp>,
    ) -> FiringFacts {
        let LabeledFiring { key, firing, labels, .. } = labeled;
        let mut facts = FiringFacts::clone(&firing.facts);
        let needs_routing = facts.route == PageRoute::Pending
            || (facts.phase == FiringPhase::Firing && self.may_have_moved);
        if needs_routing {
            reroute(&mut facts, self.paging.facts(labels));
        }

        let candidates = responsible(&self.reads, self.paging, labels);
        let mut is_read = true;
        for page in facts.pagers.iter_mut().filter(|page| page.stage != PageStage::Rerouted) {
            page.set_late(false);
            let read = PagerRead::new(&candidates, key.alert(), firing, refired_at, page);
            let Some(mut read) = read else { continue };
            read.streak_start = self.streaks.get(key).copied();
            read.may_be_late = labeled.may_be_late;
            if let PageStage::Muted(UpstreamMute::Inhibition(source)) = &page.stage {
                let firing = self.firing_names.get_or_insert_with(|| firing_names(self.entries));
                read.has_inhibitor = firing.contains(source);
            }
            if firing.span.accepted_at.is_some() && page.evidence != PageEvidence::Logged {
                read.apply_time_intervals(self.paging, labels);
            }
            let new = update::updated(&read, earlier);
            is_read &= !update::needs_another_read(&read, &new);
            self.awaits_last_page |= requests::awaits_last_page(&read, &new);
            *page = new;
            // A mute that a read has shown has its name.
            if !matches!(page.stage, PageStage::Muted(_))
                && let Some(mute) = self.unseen_mute(labeled, page)
            {
                page.stage = PageStage::Muted(mute);
            }

            // Alertmanager names an inhibiting alert by its fingerprint, which tells a reader nothing.
            if let PageStage::Muted(UpstreamMute::Inhibition(source)) = &mut page.stage {
                let names = self.names.get_or_insert_with(|| alert_names(self.entries));
                if let Some(name) = names.get(&**source) {
                    source.clone_from(name);
                }
            }
        }

        if is_read && facts.phase == FiringPhase::Ended {
            facts.phase = FiringPhase::Read;
        }
        facts.pagers.iter_mut().for_each(|page| page.set_late(labeled.may_be_late));
        facts
    }

    /// The mute, if each entry that has this pager was spared the late firing for one. No Alertmanager
    /// has had the firing there, so no read would show it.
    fn unseen_mute(&self, labeled: &LabeledFiring, page: &PagerFacts) -> Option<UpstreamMute> {
        let mute = labeled.muted_at.values().next()?;
        let is_everywhere = self.paging.responsible(&labeled.labels).iter().all(|(entry, _)| {
            let lacks_pager = page.pager.integration().is_some_and(|id| {
                entry.is_understood() && !entry.plans().iter().any(|it| it.has_integration(id))
            });
            lacks_pager || labeled.muted_at.contains_key(&entry.rules.set)
        });
        is_everywhere.then(|| mute.clone())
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

/// Replaces the firing's pagers with those that a new configuration has `routed` it to. A pager
/// that loses its route stays if it got the page. So does one that may have missed it, unless
/// another takes its place.
fn reroute(facts: &mut FiringFacts, routed: FiringFacts) {
    let is_replaced = !routed.pagers.is_empty();
    facts.route = routed.route;
    for old in std::mem::replace(&mut facts.pagers, routed.pagers) {
        if let Some(new) = facts.pagers.iter_mut().find(|new| new.pager == old.pager) {
            let PagerFacts { group_wait, group_interval, .. } = *new;
            let stage = if old.stage == PageStage::Rerouted { &new.stage } else { &old.stage };
            *new = PagerFacts { group_wait, group_interval, stage: stage.clone(), ..old };
            continue;
        }

        let was_paged = matches!(old.evidence, PageEvidence::Logged | PageEvidence::Success);
        let may_be_missed = old.obstacle.is_some() && !is_replaced;
        if old.pager.integration().is_some() && (was_paged || may_be_missed) {
            facts.pagers.push(PagerFacts { stage: PageStage::Rerouted, ..old });
        }
    }
}

/// Returns true if the firing has ended, and neither Alertmanager nor the backup can still deliver
/// it.
fn is_final(facts: &FiringFacts, firing: &OpenFiring, now: Timestamp) -> bool {
    facts.phase == FiringPhase::Read
        && !matches!(facts.backup, AtBackup::Due(_))
        && firing.span.ended_at.is_some_and(|end| end + facts.retry_time() <= now)
}

fn firing_names(entries: &BTreeMap<EntryHash, Entry>) -> HashSet<SmolStr> {
    let all = entries.values().flat_map(|entry| entry.alerts.values());
    let firing = all.filter(|it| it.forwarded.firing.is_some());
    firing.filter_map(|it| Some(it.labels.get("alertname")?.into())).collect()
}

/// Each alert's name, by its fingerprint.
fn alert_names(entries: &BTreeMap<EntryHash, Entry>) -> HashMap<String, SmolStr> {
    let all = entries.values().flat_map(|entry| entry.alerts.values());
    all.filter_map(|it| {
        Some((Fingerprint::of(&it.labels).to_string(), it.labels.get("alertname")?.into()))
    })
    .collect()
}
