//! The *open* firings, whose facts can still change.
//!
//! A firing stays open after its end, because a retry can still deliver its page. So a flapping
//! alert has several open firings. Firings with equal facts share one copy, which keeps a storm
//! cheap.
//!
//! A firing's *facts* are what is recorded of its routes and deliveries. Its *outcome*, such as
//! Paged or Missed, is judged from them. A *round* is one read of the Alertmanagers' notification
//! logs and counters.
//!
//! Records and snapshots store these types, so the order of their fields is part of the journal
//! format.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::{AlertId, AtBackup, FiringFacts, PageOutcome, Timestamp, UpstreamMute};

/// Identifies a firing by its alert, and that alert's `startsAt` when it began to fire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct FiringKey(AlertId, Timestamp);

impl FiringKey {
    pub(crate) const fn new(alert: AlertId, starts_at: Timestamp) -> Self {
        Self(alert, starts_at)
    }

    pub(crate) const fn alert(self) -> AlertId {
        self.0
    }

    /// The `startsAt` by which peers and the history know the firing. It can be in the future, so
    /// take times from the [`Span`].
    pub(in crate::engine) const fn pushed_start(self) -> Timestamp {
        self.1
    }

    /// This firing and the alert's later ones.
    pub(super) const fn onward(self) -> RangeInclusive<Self> {
        self..=Self(self.0, Timestamp::MAX)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Span {
    /// The firing's `startsAt`, or its arrival if that was earlier.
    pub(crate) began_at: Timestamp,
    /// When an Alertmanager first accepted the firing.
    pub(crate) accepted_at: Option<Timestamp>,
    pub(crate) ended_at: Option<Timestamp>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OpenFiring {
    pub(crate) span: Span,
    pub(crate) facts: Arc<FiringFacts>,
}

/// The result of a round of confirmation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FactChanges {
    /// New facts, each with the firings that have them. The engine ignores their `backup` field,
    /// because its own value may be newer.
    pub(crate) changed: Vec<(FiringFacts, Vec<FiringKey>)>,
    /// The ended firings for which no request can still arrive, apart from that of a late page.
    pub(crate) closed: Vec<FiringKey>,
}

#[derive(Debug, Default)]
pub(crate) struct OpenFirings {
    pub(in crate::engine) all: BTreeMap<FiringKey, OpenFiring>,
    /// The distinct facts of the firings in `all`.
    shared: BTreeSet<Arc<FiringFacts>>,
    /// The last arguments and result of [`Self::reads_differently`].
    compared: ([Arc<FiringFacts>; 2], bool),
    /// Whether the next `review_outcomes` visits every firing, and not only those whose groups have
    /// changed.
    pub(super) needs_full_review: bool,
    /// The version of the silence table when the firings were last reviewed for new silences.
    pub(super) silences_version: u32,
    /// By push URL: the last poll of Prometheus that showed a delivery to that Alertmanager while
    /// tocsin could not reach it.
    pub(super) locked_out_at: BTreeMap<Arc<str>, Timestamp>,
    /// After an outage, tocsin sends a firing that has ended meanwhile, unless it was muted. These
    /// are the mutes, by entry of `alertmanagers`. The next round puts them into the firing's
    /// facts.
    pub(in crate::engine::backup) muted_at: BTreeMap<FiringKey, BTreeMap<[u8; 16], UpstreamMute>>,
    /// The summaries that a resolve has overwritten, as a job's success does. Snapshots lack them.
    pub(in crate::engine::backup) summaries: BTreeMap<FiringKey, Box<str>>,
    /// How many firings were closed with each outcome since the startup.
    pub(in crate::engine::backup) counts: BTreeMap<PageOutcome, u64>,
}

pub(in crate::engine) type StoredFirings = Vec<(Arc<FiringFacts>, Vec<(FiringKey, Span)>)>;

impl OpenFirings {
    /// The alert's firings, oldest first.
    pub(super) fn of(
        &self,
        id: AlertId,
    ) -> impl DoubleEndedIterator<Item = (&FiringKey, &OpenFiring)> {
        self.all.range(FiringKey(id, Timestamp::ZERO).onward())
    }

    /// The facts of the alert's latest firing.
    pub(in crate::engine) fn latest(&self, id: AlertId) -> Option<&Arc<FiringFacts>> {
        self.of(id).next_back().map(|(_, firing)| &firing.facts)
    }

    /// Returns true if a later firing of the alert has paged this receiver of the backup.
    pub(in crate::engine) fn has_paged_since(&self, key: FiringKey, receiver: &Arc<str>) -> bool {
        let mut later = self.of(key.alert()).filter(|(other, _)| **other > key);
        later.any(
            |(_, it)| matches!(&it.facts.backup, AtBackup::Paged(to, _) if to.contains(receiver)),
        )
    }

    pub(super) fn latest_mut(&mut self, id: AlertId) -> Option<&mut OpenFiring> {
        let key = *self.of(id).next_back()?.0;
        self.all.get_mut(&key)
    }

    pub(super) fn share(&mut self, facts: FiringFacts) -> Arc<FiringFacts> {
        if let Some(known) = self.shared.get(&facts) {
            return Arc::clone(known);
        }
        let facts = Arc::new(facts);
        self.shared.insert(Arc::clone(&facts));
        facts
    }

    /// Returns true if a view would show the change. The last result is cached, because the firings
    /// of a storm change alike.
    pub(super) fn reads_differently(
        &mut self,
        old: &Arc<FiringFacts>,
        new: &Arc<FiringFacts>,
    ) -> bool {
        if self.compared.0.each_ref() != [old, new] {
            self.compared =
                ([old, new].map(Arc::clone), old.judge().words() != new.judge().words());
        }
        self.compared.1
    }

    /// Moves the times back with the clock. Otherwise a firing could end before it began, and seem
    /// too short to page. The keys stay, because the history knows the firings by them.
    pub(in crate::engine::backup) fn set_clock_back(&mut self, by: Duration) {
        for OpenFiring { span, .. } in self.all.values_mut() {
            span.began_at = span.began_at - by;
            span.accepted_at = span.accepted_at.map(|at| at - by);
            span.ended_at = span.ended_at.map(|at| at - by);
        }
        self.locked_out_at.values_mut().for_each(|at| *at = *at - by);
    }

    pub(super) fn forget_unused_facts(&mut self) {
        self.shared.retain(|facts| Arc::strong_count(facts) > 1);
    }

    pub(in crate::engine) fn stored(&self) -> StoredFirings {
        let mut by_facts = BTreeMap::<_, Vec<_>>::new();
        for (key, firing) in &self.all {
            by_facts.entry(Arc::clone(&firing.facts)).or_default().push((*key, firing.span));
        }
        by_facts.into_iter().collect()
    }

    pub(in crate::engine) fn restored(stored: StoredFirings) -> Self {
        let mut open = Self::default();
        for (facts, firings) in stored {
            for (key, span) in firings {
                open.all.insert(key, OpenFiring { span, facts: Arc::clone(&facts) });
            }
            open.shared.insert(facts);
        }
        open
    }
}
