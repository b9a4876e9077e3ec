//! The firings whose page was missed, and of which no one has been told. They fail `tocsin check`,
//! in every setup.
//!
//! Suppose that the pager is broken, and a local route posts the alert to a chat. No one has been
//! woken, so the check must fail, which stops tocsin's heartbeat to its dead man's switch. Only the
//! backup or a *local pager* makes up for the page. That is an integration of tocsin's own routes
//! that `--delivery.pagers` names. tocsin reports a missed firing that has ended with the alert
//! `PagesMissed`.
//!
//! | A Missed firing | Is left out if |
//! |---|---|
//! | Any | It is muted or acknowledged, a local pager has it, or the backup discards it on purpose |
//! | That still fires | A local pager is about to get it |
//! | That has ended | Its `PagesMissed` has reached the backup or a local pager, or only waits for the 15m between two such alerts |
//!
//! The check also drops a miss once its pager has delivered again, which the engine cannot see.
//!
//! A firing is *open* until its outcome is final, a few minutes after its end, and is then
//! *closed*.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::closed::{ClosedMiss, Notice};
use super::queue::{Queue, State};
use crate::engine::backup::outcome::open::{FiringKey, OpenFiring};
use crate::engine::backup::pagers::paging::PROTECTION_LOST;
use crate::engine::engine::Engine;
use crate::engine::mute::silence_table::MatchedSilences;
use crate::model::{AlertId, FiringFacts, IntegrationId, LabelSet, Timestamp};

/// Limits the work of one check in a storm.
const MAX_OPEN: usize = 10_000;

/// A page that one pager has missed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct UntoldMiss {
    /// `None` if no known route led to one.
    pub(crate) pager: Option<IntegrationId>,
    pub(crate) labels: LabelSet,
    /// As it was pushed.
    pub(crate) starts_at: Timestamp,
    /// `None` while the alert fires.
    pub(crate) ended_at: Option<Timestamp>,
    /// Whether its outcome can no longer change.
    pub(crate) is_final: bool,
    /// Whether a silence that began after its end matches it.
    pub(crate) is_silenced: bool,
}

impl Engine {
    /// The missed pages of which no one has been told. The module's comment has the rules.
    pub(crate) fn untold_misses(&self, now: Timestamp) -> Vec<UntoldMiss> {
        let Some(open) = &self.backup.outcomes else { return Vec::new() };
        let untold = &self.backup.missed.untold;
        let queues = self.backup.missed.queues.iter();
        let spaced = BTreeSet::from_iter(queues.filter_map(|(receiver, queue)| {
            matches!(queue.state, State::Delivered(id) if self.has_woken(id)).then_some(receiver)
        }));

        let closed = untold.closed.iter().filter(|miss| {
            !miss.notices.iter().any(|(receiver, notice)| match notice {
                Notice::Queued(_) => spaced.contains(receiver),
                Notice::Raised(id) => self.has_woken(*id),
            })
        });
        let closed = closed.map(|miss| UntoldMiss {
            pager: miss.pager.clone(),
            labels: miss.labels.clone(),
            starts_at: miss.starts_at,
            ended_at: Some(miss.ended_at),
            is_final: true,
            is_silenced: self.is_silenced(&miss.labels, now),
        });

        let firing = open.all.iter().filter(|(_, it)| it.span.ended_at.is_none());
        let ended = untold.ended.iter().filter_map(|key| open.all.get_key_value(key));
        let open = firing.chain(ended).flat_map(|(key, it)| self.of_open(now, *key, it, &spaced));
        closed.chain(open.take(MAX_OPEN)).collect()
    }

    /// The untold misses of an open firing. `spaced` has the receivers whose next `PagesMissed`
    /// only waits for the minimum interval.
    fn of_open(
        &self,
        now: Timestamp,
        key: FiringKey,
        OpenFiring { span, facts }: &OpenFiring,
        spaced: &BTreeSet<&Arc<str>>,
    ) -> Vec<UntoldMiss> {
        let (id, pagers) = (key.alert(), BTreeSet::from_iter(facts.unpaged()));
        let stored = self.alerts.get_by_id(id).filter(|_| !pagers.is_empty());
        let Some(labels) = stored.map(|it| &it.alert.labels) else { return Vec::new() };

        let is_covered = match span.ended_at {
            None => {
                self.is_held(id, labels, now)
                    || self.has_reached_local_pager(id)
                    || self.awaits_local_pager(now, id, span.began_at)
            }
            Some(at) => {
                let receivers = self.receivers_to_tell(key, facts, labels, at);
                self.is_excused_after_end(id, labels, at)
                    || receivers.keys().any(|receiver| spaced.contains(receiver))
            }
        };
        if is_covered || self.needs_no_notice(key, labels, span.ended_at.unwrap_or(now)) {
            return Vec::new();
        }

        let miss = |pager: Option<&IntegrationId>| UntoldMiss {
            pager: pager.cloned(),
            labels: labels.clone(),
            starts_at: key.pushed_start(),
            ended_at: span.ended_at,
            is_final: false,
            is_silenced: span.ended_at.is_some() && self.is_silenced(labels, now),
        };
        pagers.into_iter().map(miss).collect()
    }

    /// `ProtectionLost` fires while the check fails, so its miss would keep the check failing.
    fn needs_no_notice(&self, key: FiringKey, labels: &LabelSet, at: Timestamp) -> bool {
        labels.get("alertname") == Some(PROTECTION_LOST) || self.backup_declines(key, labels, at)
    }

    fn is_silenced(&self, labels: &LabelSet, now: Timestamp) -> bool {
        let table = self.delivery.silences.table();
        !table.muting(labels, &MatchedSilences::default(), now).is_empty()
    }

    /// Returns true if this `PagesMissed` has reached the backup or a local pager.
    fn has_woken(&self, id: AlertId) -> bool {
        if self.has_backup() {
            self.has_reached_backup(id)
        } else {
            self.has_reached_local_pager(id)
        }
    }

    /// Remembers the misses of a firing whose outcome is final.
    pub(super) fn keep_untold(
        &mut self,
        key: FiringKey,
        facts: &FiringFacts,
        labels: &LabelSet,
        ended_at: Timestamp,
        notices: &BTreeMap<Arc<str>, Notice>,
    ) {
        if self.needs_no_notice(key, labels, ended_at) {
            return;
        }
        for pager in facts.unpaged() {
            self.backup.missed.untold.add(ClosedMiss {
                pager: pager.cloned(),
                labels: labels.clone(),
                starts_at: key.pushed_start(),
                ended_at,
                notices: notices.clone(),
            });
            self.backup.missed.is_unrecorded = true;
        }
    }

    /// A batch has just left this receiver's `queue`. `raised` is its alert, unless no route takes it.
    pub(super) fn note_batch(&mut self, receiver: &str, queue: &Queue, raised: Option<AlertId>) {
        let has_backup = self.has_backup();
        self.backup.missed.untold.closed.retain_mut(|miss| {
            let Some(notice) = miss.notices.get_mut(receiver) else { return true };
            match (*notice, raised) {
                (Notice::Queued(at), Some(id)) if queue.has_taken(at) => {
                    *notice = Notice::Raised(id)
                }
                (Notice::Queued(at), None) if queue.has_taken(at) => {
                    miss.notices.remove(receiver);
                    // The backup's routes discard `PagesMissed` itself.
                    return !(has_backup && miss.notices.is_empty());
                }
                _ => {}
            }
            true
        });
    }

    /// Forgets the misses whose `PagesMissed` has woken someone, while its groups still show that.
    pub(super) fn forget_told(&mut self) {
        let closed = &self.backup.missed.untold.closed;
        let mut raised = BTreeSet::new();
        for notice in closed.iter().flat_map(|miss| miss.notices.values()) {
            if let Notice::Raised(id) = notice {
                raised.insert(*id);
            }
        }
        raised.retain(|id| self.has_woken(*id));

        let is_told = |notice: &Notice| matches!(notice, Notice::Raised(id) if raised.contains(id));
        self.backup.missed.untold.closed.retain(|miss| !miss.notices.values().any(is_told));
        self.backup.missed.is_unrecorded |= !raised.is_empty();
    }
}
