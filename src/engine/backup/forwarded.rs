//! The engine's input to a round of confirmation: what the Alertmanagers have accepted, and when.
//!
//! A round waits for the network, so it runs outside the engine, on this copy. The copy is taken
//! before the round's requests. Otherwise an alert could be accepted after Alertmanager had listed
//! its alerts, and would seem to be missing there.
//!
//! *Confirmation* checks that Alertmanager has delivered each alert. A *round* is one read of the
//! Alertmanagers' notification logs and counters. An alert that is not delivered by its deadline is
//! *overdue*. An *entry* is one item of `alerting.alertmanagers`, with the Alertmanagers that it
//! discovers. A *pager* is an integration that wakes a person.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::acceptances::{Acceptance, EntryAcceptances};
use super::failing_pagers::FailingPagers;
use crate::engine::backup::need::overdue::EntryHash;
use crate::engine::backup::need::stored_evidence::{AtPager, LastSeen, StaleEntryGuard};
use crate::engine::backup::outcome::open::{FiringKey, OpenFiring};
use crate::engine::backup::pagers::copies::Copies;
use crate::engine::backup::pagers::paging::{Pages, Paging};
use crate::engine::backup::resends::Resends;
use crate::engine::engine::Engine;
use crate::engine::routing::alertmanager_entry::AlertmanagerEntry;
use crate::engine::store::alerts::StoredAlert;
use crate::engine::store::ends::Audience;
use crate::model::{Alert, AlertId, Change, LabelSet, Sequence, Timestamp, UpstreamMute};

/// How many new firings `has_accepted_page_since` routes at most, which limits its cost in a storm.
const MAX_ROUTED: usize = 1000;

/// The alerts that each entry's Alertmanagers have accepted, and those that have ended.
#[derive(Debug)]
pub struct Forwarded {
    /// The last startup, or the end of the last clock gap.
    pub(crate) running_since: Timestamp,
    pub(crate) entries: Vec<ForwardedEntry>,
    /// The alerts that the engine treats as overdue.
    pub(crate) overdue: Vec<(AlertId, EntryHash)>,
    /// What the engine has stored from earlier rounds. `None` unless tocsin has a backup and
    /// confirms.
    pub(crate) stored: Option<StoredReads>,
    /// The failing pagers that the engine has stored.
    pub(crate) failing: FailingPagers,
    /// The firings whose outcome is not final, sorted by key.
    pub(crate) open: Vec<LabeledFiring>,
}

#[derive(Debug)]
pub(crate) struct StoredReads {
    /// The Alertmanagers' configurations.
    pub(crate) copies: Copies,
    /// What keeps an old log entry from confirming a new firing.
    pub(crate) stale_guard: Arc<StaleEntryGuard>,
}

/// A firing whose outcome, such as Paged or Missed, is not final, with its alert's labels.
#[derive(Debug)]
pub(crate) struct LabeledFiring {
    pub(crate) key: FiringKey,
    pub(crate) firing: OpenFiring,
    pub(crate) labels: LabelSet,
    /// Whether the firing can still page although it has ended, because tocsin sends it again after
    /// an outage. That is *late delivery*.
    pub(crate) may_be_late: bool,
    /// Whether the backup is told of the lost page without waiting for late delivery, because the
    /// outage goes on.
    pub(crate) is_reported_early: bool,
    /// The entries at which late delivery left the firing out, because it was muted there.
    pub(crate) muted_at: BTreeMap<[u8; 16], UpstreamMute>,
}

#[derive(Debug)]
pub(crate) struct ForwardedEntry {
    /// The identity and the relabeling of this entry of `alerting.alertmanagers`.
    pub(crate) rules: Arc<AlertmanagerEntry>,
    /// The push URLs, each with the time at which it last accepted a request.
    pub(crate) alertmanagers: Vec<(Arc<str>, Option<Timestamp>)>,
    pub(crate) alerts: Vec<ForwardedAlert>,
    /// The firing alerts that no Alertmanager of the entry has accepted, because tocsin left it to
    /// Prometheus to resend them.
    pub(crate) skipped: Vec<(AlertId, Arc<Alert>)>,
}

#[derive(Debug)]
pub(crate) struct ForwardedAlert {
    pub(crate) id: AlertId,
    pub(crate) alert: Arc<Alert>,
    /// Identifies the firing. `None` if it has ended; the log may still show its notifications.
    pub(crate) firing: Option<Sequence>,
    /// When an Alertmanager of the entry first accepted the firing.
    pub(crate) acceptance: Acceptance,
    /// Whether an earlier round has found the alert overdue at this entry.
    pub(crate) is_overdue: bool,
    /// Whether Prometheus itself resends the alert to an Alertmanager of the entry.
    pub(crate) is_direct: bool,
    /// Whether the `endsAt` of its last push is still ahead. The timeout grace does not count.
    pub(crate) is_valid: bool,
    /// Whether the alert is a one-off event, such as a cron job's, whose page is due. Its timeout
    /// at the Alertmanagers does not end it.
    pub(crate) is_awaited: bool,
    /// Whether the alert has ended by an explicit resolve, or by a timeout that tocsin would report
    /// to the backup as one.
    pub(crate) has_ended: bool,
    /// Set if the alert has resolved, and its sender has repeated that.
    pub(crate) resends: Option<Resends>,
    /// What the engine has stored about the firing as a whole.
    pub(crate) last_seen: Option<LastSeen>,
    /// What the engine has stored about the firing at each pager.
    pub(crate) at_pagers: Arc<[AtPager]>,
}

impl ForwardedAlert {
    /// Returns true if it is an undelivered event that has timed out. The Alertmanagers then neither
    /// list it, nor try again to notify it.
    pub(crate) const fn is_timed_out_event(&self) -> bool {
        self.is_awaited && !self.is_valid
    }

    /// When its deadline began. For a firing from before tocsin's `startup`, that may be stored.
    pub(crate) fn waiting_since(&self, startup: Timestamp) -> Timestamp {
        if let Acceptance::At(accepted_at) = self.acceptance {
            return accepted_at;
        }

        match self.last_seen {
            Some(LastSeen::Waiting(since) | LastSeen::NoFailureSeen(since)) => since.min(startup),
            _ => startup,
        }
    }
}

impl Engine {
    /// The input of a round of confirmation.
    #[must_use]
    pub fn forwarded(&self, now: Timestamp) -> Forwarded {
        let entries = self.backup.acceptances.entries.values();
        Forwarded {
            open: self.open_firings(),
            running_since: self.delivery.grace.started_at,
            entries: entries.map(|entry| self.forwarded_to(entry, now)).collect(),
            overdue: self.overdue().collect(),
            stored: self.evidence().map(|evidence| StoredReads {
                copies: evidence.copies.clone(),
                stale_guard: Arc::clone(&evidence.stale_guard),
            }),
            failing: self.evidence().map(|evidence| evidence.failing.clone()).unwrap_or_default(),
        }
    }

    fn open_firings(&self) -> Vec<LabeledFiring> {
        let Some(open) = &self.backup.outcomes else { return Vec::new() };
        let mut all = Vec::with_capacity(open.all.len());
        for (key, firing) in &open.all {
            if let Some(slot) = self.alerts.slot_of_id(key.alert())
                && let Some(stored) = self.alerts.at(slot)
            {
                let labels = stored.alert.labels.clone();
                let may_be_late = self.ledger.may_deliver_late(self.polled_at, slot, stored);
                let is_reported_early = may_be_late
                    && self.has_backup()
                    && self.backup.missed.candidates.contains(key)
                    && self.ledger.awaits_alertmanager(slot);
                let muted_at = open.muted_at.get(key).cloned().unwrap_or_default();
                all.push(LabeledFiring {
                    key: *key,
                    firing: firing.clone(),
                    labels,
                    may_be_late,
                    is_reported_early,
                    muted_at,
                });
            }
        }
        all
    }

    /// Returns true if an Alertmanager has accepted a new firing that pages, later than `at`.
    pub(super) fn has_accepted_page_since(&self, at: Timestamp, paging: &Paging) -> bool {
        let new = self.alerts.slots().filter(|(slot, stored)| {
            let mut entries = self.backup.acceptances.entries.values();
            entries.any(|entry| entry.acceptance(*slot, stored) > Some(Acceptance::At(at)))
        });
        new.take(MAX_ROUTED).any(|(_, stored)| paging.of(&stored.alert.labels) == Pages::Routed)
    }

    /// Returns true if the alert has resolved, or has timed out and `need::timeouts` has confirmed
    /// that it has ended.
    fn has_ended(&self, stored: &StoredAlert, now: Timestamp) -> bool {
        if stored.phase == Change::Resolved {
            return true;
        }
        let Some(timeouts) = self.delivery.held_timeouts() else { return false };
        !self.delivery.grace.is_firing(stored, now)
            && !timeouts.is_unconfirmed(stored.id, &stored.state(Audience::Routes), now)
    }

    pub(super) fn overdue(&self) -> impl Iterator<Item = (AlertId, EntryHash)> {
        self.delivery.needs.iter().flat_map(|needs| needs.overdue.iter())
    }

    /// What one entry's Alertmanagers have accepted.
    fn forwarded_to(&self, entry: &EntryAcceptances, now: Timestamp) -> ForwardedEntry {
        let set = entry.rules.set;
        let needs = self.delivery.needs.as_ref();
        // An entry that has discovered no Alertmanager has one destination, with an empty URL.
        let alertmanagers: Vec<_> = self
            .ledger
            .destinations()
            .iter()
            .filter(|state| state.destination.set == set && !state.destination.url.is_empty())
            .collect();

        let mut alerts = Vec::with_capacity(self.alerts.len());
        let mut skipped = Vec::new();
        for (slot, stored) in self.alerts.slots() {
            // Only the ledger remembers an acceptance from before tocsin's startup.
            let acceptance = entry.acceptance(slot, stored);
            let is_accepted = acceptance.is_some()
                || alertmanagers.iter().any(|state| state.progress(slot).has_accepted_firing());

            // An ended alert is included even if it was never accepted, as in an outage. The time
            // until it fires again decides whether an old log entry can confirm it.
            let has_ended = self.has_ended(stored, now);
            if !is_accepted && !has_ended {
                if alertmanagers.iter().any(|state| state.progress(slot).is_skipped()) {
                    skipped.push((stored.id, stored.state(Audience::Routes)));
                }
                continue;
            }

            let is_direct = alertmanagers
                .iter()
                .any(|state| self.delivery.direct.carries(stored, &state.destination));
            let at_pagers = needs.and_then(|needs| needs.evidence.at_pagers.get(&(stored.id, set)));
            alerts.push(ForwardedAlert {
                id: stored.id,
                alert: stored.state(Audience::Routes),
                firing: if stored.fires(Audience::Routes, now) {
                    Some(stored.changed)
                } else {
                    None
                },
                acceptance: acceptance
                    .unwrap_or(Acceptance::BeforeStartup)
                    .min(Acceptance::At(now)),
                is_overdue: needs.is_some_and(|needs| needs.overdue.is_at(stored.id, set)),
                is_direct,
                is_valid: now < stored.end(Audience::Sender),
                is_awaited: self.is_awaited(stored),
                has_ended,
                resends: self.backup.resends.get(&stored.id).copied(),
                last_seen: needs.and_then(|needs| needs.evidence.last_seen(stored.id)),
                at_pagers: at_pagers.cloned().unwrap_or_default(),
            });
        }

        let urls = alertmanagers.iter().map(|state| &state.destination.url);
        ForwardedEntry {
            rules: Arc::clone(&entry.rules),
            alertmanagers: urls
                .map(|url| (Arc::clone(url), entry.requests.get(url).copied()))
                .collect(),
            alerts,
            skipped,
        }
    }
}
