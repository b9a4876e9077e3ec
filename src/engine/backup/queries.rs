//! What the daemon, the views and the rest of the engine ask the backup. No query changes the
//! engine's state: `hooks` does that.
//!
//! Five longer queries are with their subjects: `forwarded` in its own module, `paging_failures` in
//! `outcome::paging_failures`, `untold_misses` in `missed::untold`, and
//! `explain_to_backup` and `explain_backup_reports` in `need::reason`.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. A *round* is one read
//! of the Alertmanagers' notification logs and counters. A *pager* is an integration of Alertmanager
//! that wakes a person. An alert is *overdue* if its pager has not got it in time, and an *outcome*
//! says whether a firing was paged or missed.
//!
//! `delivery.plan` is the compiled configuration of tocsin's own routes. `delivery.needs` has the
//! timers after which an alert needs the backup, and is `None` without a backup.

use super::need::overdue::OverdueChanges;
use super::pagers::paging::Paging;
use crate::engine::engine::Engine;
use crate::engine::input::DeliveryInput;
use crate::engine::store::alerts::StoredAlert;
use crate::engine::store::ends::Audience;
use crate::engine::store::rule_engines::RULE_ENGINE_SILENT;
use crate::model::{AlertId, Change, ChangeOutcome, ForwardOutcome, PageOutcome, Timestamp};

/// For the task that reads the Alertmanagers.
impl Engine {
    /// Returns true if the next round should come early: since the last one, at `read_at`, an
    /// Alertmanager has returned or has accepted a new alert that pages.
    ///
    /// If one read of the counters shows a success and a failure, the pager counts as working. The
    /// early read sees an older alert's success alone, before the new alert's request can fail.
    #[must_use]
    pub fn needs_read(&self, read_at: Timestamp, paging: &Paging) -> bool {
        self.backup.acceptances.returned_at > Some(read_at)
            || self.has_accepted_page_since(read_at, paging)
    }
}

/// For the task that polls the rule engine.
impl Engine {
    /// Its alerts that have passed their `endsAt` without a resolve, and that it has long left out of
    /// its pushes.
    ///
    /// Such a timeout may only mean that the rule engine is down, so the backup's incident stays open
    /// until the poll *confirms* it. An [`Audience`] selects an alert's end: as its sender gave it, or
    /// as tocsin's own routes see it, which can be later.
    pub(crate) fn left_out_by_polled(&self, now: Timestamp) -> impl Iterator<Item = &StoredAlert> {
        let timeouts = &self.delivery.timeouts;
        self.alerts.iter().filter(move |stored| {
            stored.end(Audience::Sender) <= now
                && stored.phase == Change::Firing
                && self.delivery.direct.resends(stored)
                && timeouts.is_left_out(stored)
                && timeouts.is_unconfirmed(stored.id, &stored.state(Audience::Routes), now)
        })
    }
}

/// For `tocsin check`.
impl Engine {
    /// Whether an Alertmanager or one of tocsin's own receivers has each firing `RuleEngineSilent`,
    /// which tocsin raises for a dead rule engine. `None` if none is firing.
    #[must_use]
    pub fn has_reported_deaths(&self, now: Timestamp) -> Option<bool> {
        let deaths = self.alerts.slots().filter(|(_, stored)| {
            stored.fires(Audience::Routes, now) && stored.alert.name() == RULE_ENGINE_SILENT
        });
        let is_reported = |(slot, stored): (_, &StoredAlert)| {
            self.ledger.is_accepted(slot) || self.has_reached_backup(stored.id)
        };
        deaths.map(is_reported).min()
    }
}

/// For a startup or a reload.
impl Engine {
    /// The input that turns outcomes on or off, if one is needed. A tocsin has outcomes if it
    /// `confirms`, and the Alertmanagers are meant to page.
    #[must_use]
    pub fn switch_outcomes(&self, confirms: bool) -> Option<DeliveryInput> {
        let is_sidecar =
            self.delivery.plan.as_ref().is_none_or(|plan| plan.is_beside_alertmanagers());
        let is_wanted = confirms && is_sidecar;
        (is_wanted != self.backup.outcomes.is_some())
            .then_some(DeliveryInput::HasOutcomes(is_wanted))
    }

    /// The change that clears the overdue alerts of an earlier run. Without `--delivery.confirm`,
    /// no round would ever clear them.
    #[must_use]
    pub fn forget_overdue(&self) -> Option<OverdueChanges> {
        OverdueChanges { removed: self.overdue().collect(), ..Default::default() }.into_option()
    }
}

/// For the check, the log and the metrics.
impl Engine {
    /// How many firings have been closed with each outcome since the startup.
    #[must_use]
    pub fn outcome_counts(&self) -> Vec<(PageOutcome, u64)> {
        let Some(open) = &self.backup.outcomes else { return Vec::new() };
        PageOutcome::FINAL.map(|it| (it, open.counts.get(&it).copied().unwrap_or_default())).into()
    }

    /// Describes an outage of the Alertmanagers, or else their failing pagers.
    #[must_use]
    pub fn fallback_status(&self) -> Option<String> {
        self.outage().map(|cause| cause.words()).or_else(|| self.pager_status())
    }

    /// Counts the alerts that have timed out, and whose incidents at the backup stay open.
    #[must_use]
    pub fn held_resolves(&self) -> usize {
        self.delivery.held_alerts(self.polled_at).len()
    }
}

/// For the rest of the engine.
impl Engine {
    pub(super) fn has_backup(&self) -> bool {
        self.delivery.plan.as_ref().is_some_and(|plan| plan.backup.is_some())
    }

    /// When [`Self::backup_on_timer`] is next due.
    pub(in crate::engine) fn next_backup_timer(&self) -> Option<Timestamp> {
        self.delivery.needs.as_ref()?.next_timeout()
    }

    /// When a live poll must next review the missed pages, or the one-off alerts that await their page.
    pub(in crate::engine) fn next_backup_review(&self) -> Option<Timestamp> {
        [self.next_event_review(), self.next_missed_review()].into_iter().flatten().min()
    }

    /// Returns true if the journal must show that tocsin was running at `now`. The timer of a page stops
    /// while tocsin is down, so it would otherwise never end in a crash loop.
    pub(in crate::engine) fn is_backup_counting(&self, now: Timestamp) -> bool {
        let policy = self.delivery.plan.as_ref().and_then(|plan| plan.backup.as_ref());
        policy
            .zip(self.delivery.needs.as_ref())
            .is_some_and(|(policy, needs)| needs.is_counting(now, policy))
    }

    /// Returns the alerts of which an Alertmanager has accepted the latest push, if there is a
    /// backup.
    pub(in crate::engine) fn accepted_pushes(&self, outcomes: &[ForwardOutcome]) -> Vec<AlertId> {
        if self.delivery.needs.is_none() {
            return Vec::new();
        }

        // A resend that arrived while the request was in flight says nothing new; a change does.
        let is_accepted = |reported: &&ForwardOutcome| {
            reported.outcome == ChangeOutcome::Delivered
                && self
                    .alerts
                    .get_by_id(reported.id)
                    .is_some_and(|stored| reported.sequence >= stored.changed)
        };
        outcomes.iter().filter(is_accepted).map(|reported| reported.id).collect()
    }

    /// At how many entries of `alertmanagers` each alert's delivery is confirmed.
    pub(in crate::engine) fn confirmed_entries(&self) -> usize {
        self.backup.acceptances.entries()
    }
}
