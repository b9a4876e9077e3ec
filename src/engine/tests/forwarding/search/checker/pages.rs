//! An accepted firing pages in time if the undisturbed Alertmanager pages for it, and otherwise does not.

use std::ops::Range;

use super::story::{Notice, Receiver, Story};
use super::{GRACE, Harm};
use crate::engine::tests::forwarding::search::script::{Kind, Role, Source, VALIDITY};
use crate::engine::tests::forwarding::search::setup::Recipe;
use crate::engine::tests::world::{Disturbance, Episode, MINUTE, Part, STEP};

/// How long `PagesMissed` may take to name one more alert.
const MISSED_PAGES_INTERVAL: u64 = 17 * MINUTE;

impl Story<'_> {
    pub(super) fn pages(&self) -> Vec<(Harm, u64)> {
        self.needless_pages().chain(self.missing_pages()).collect()
    }

    pub(super) fn missing_pages(&self) -> Vec<(Harm, u64)> {
        let mut harms = Vec::new();
        for (index, due) in self.due_pages() {
            let start = self.firings[index].start;
            match self.told_at(index) {
                None => harms.push((Harm::LostPage, start + 1)),
                Some(at) if at > self.deadline(start, due) => {
                    harms.push((Harm::LatePage, start + 1))
                }
                Some(_) => {}
            }
        }
        harms
    }

    /// The firings that are due a page, each by its index, and with the undisturbed Alertmanager's page.
    pub(crate) fn due_pages(&self) -> impl Iterator<Item = (usize, Notice)> {
        (0..self.firings.len()).filter_map(|index| {
            let next = self.firings.get(index + 1).map_or(u64::MAX, |it| it.start);
            let period = self.firings[index].start..next;
            let is_accepted = match (self.source.kind, self.receiver) {
                // tocsin must not take away what direct pushes deliver.
                (Kind::Bypass, Receiver::Pager) => self.direct.page_in(&period).is_some(),
                _ => self.observed.tocsin.accepted.contains(&(self.source.name.clone(), index)),
            };
            let is_new = !self.reference.is_open_at(period.start);
            Some((index, self.reference.page_in(&period).filter(|_| is_accepted && is_new)?))
        })
    }

    /// A late page may come at any time before the ending. One page covers two firings of an outage.
    fn window(&self, index: usize) -> Range<u64> {
        let (start, ending) = (self.firings[index].start, self.script.ending);
        start..if start < ending { ending } else { u64::MAX }
    }

    /// When this receiver was first told of the firing. An incident that is still open from the previous
    /// one counts, except after the pause.
    pub(crate) fn paged_at(&self, index: usize) -> Option<u64> {
        let window = self.window(index);
        // A replica that waits for its turn may open it a moment later.
        let times = [window.start, window.start + self.script.setup.peer_wait()];
        let is_open = window.start < self.script.ending
            && times.iter().any(|at| self.received.is_open_at(*at));
        // So may the retry of an earlier flush, while this firing lasts.
        let retry = self.received.pages().find(|it| self.firings[index].contains(&it.at));
        let pages = self.received.page_in(&window).into_iter().chain(retry).map(|it| it.at);
        is_open.then_some(window.start).or_else(|| pages.min())
    }

    /// Likewise, but the backup need not be told what the pager was.
    fn told_at(&self, index: usize) -> Option<u64> {
        if self.receiver != Receiver::Backup {
            return self.paged_at(index);
        }

        let named =
            self.observed.tocsin.missed.iter().filter(|it| it.1.contains(&self.source.alertname));
        let missed = named.map(|it| it.0).find(|at| self.window(index).contains(at));
        let pager = self.at(Receiver::Pager).paged_at(index);
        [self.paged_at(index), missed, pager].into_iter().flatten().min()
    }

    /// Without a fault, a page is on time. Otherwise it comes with the first flush after the recovery.
    fn deadline(&self, start: u64, due: Notice) -> u64 {
        let setup = &self.script.setup;
        if self.script.episodes.is_empty() || start >= self.script.ending {
            // Alertmanager's start delay moves its flushes against those of the local routes.
            let is_shifted = self.receiver == Receiver::Local && setup.start_delay > 0;
            return due.at
                + setup.peer_wait()
                + if is_shifted { setup.group_interval } else { STEP };
        }

        // A late inhibitor waits for its live targets, and the late ones wait for it.
        let waits = if matches!(self.source.role, Role::Inhibitor | Role::Target) { 3 } else { 1 };
        let report = if self.receiver == Receiver::Backup { MISSED_PAGES_INTERVAL } else { 0 };
        // A rule's alert that lacks the grace, or that tocsin has only restored, waits for its next push. If
        // its rule is removed, it waits for its timeout.
        let timeout = self.script.removal(self.source).map_or(0, |removal| {
            let mut faults = self.faults(start, removal.start);
            match (setup.has_grace(), faults.any(|it| it.disturbance.downtime().is_some())) {
                (false, _) => removal.start + VALIDITY,
                (true, true) => removal.start + VALIDITY + GRACE,
                (true, false) => 0,
            }
        });
        due.at.max(self.script.faults_end()).max(timeout)
            + setup.start_delay
            + waits * self.recovery()
            + report
    }

    /// Returns true if no flush could have paged for this firing.
    pub(super) fn cannot_page(&self, firing: &Range<u64>) -> bool {
        let sources = || self.script.sources.iter();
        let is_alone = self.group().count() == 1;
        let is_muted = match self.source.role {
            Role::Silenced { until } => until > self.script.ending,
            Role::Target => sources().filter(|it| it.role == Role::Inhibitor).any(|inhibitor| {
                let covers = |it: &Range<u64>| {
                    it.start <= firing.start && it.end >= self.script.pause_start()
                };
                self.script.truth(inhibitor).iter().any(covers)
                    && firing.end < self.script.pause_start()
            }),
            _ => false,
        };
        is_muted || (is_alone && firing.end < firing.start + self.script.setup.group_wait)
    }

    fn needless_pages(&self) -> impl Iterator<Item = (Harm, u64)> {
        (0..self.firings.len()).filter_map(|index| {
            let period = self.window(index);
            let is_due =
                [&self.reference, &self.direct].iter().any(|it| it.page_in(&period).is_some());
            let page = self.received.page_in(&period).filter(|_| !is_due)?;
            let firing = self.firing_before(page.flushed_at);
            // A fault may delay the resolve, or hide the timers. No fault hides a silence.
            let is_in_doubt =
                self.faults(firing.start.saturating_sub(self.recovery()), page.at).next().is_some()
                    && !matches!(self.source.role, Role::Silenced { until } if until > page.at)
                    && !self.is_knowingly_sent_late();
            // A removed rule's alert fires until it times out, however short its firing was.
            let is_cut = self.script.removal(self.source).is_some_and(|it| it.start == firing.end);
            let is_muted = matches!(self.source.role, Role::Silenced { until } if until > page.at);
            let is_own =
                *firing == self.firings[index] && !firing.is_empty() && (is_muted || !is_cut);
            (is_own && self.cannot_page(firing) && !is_in_doubt)
                .then_some((Harm::NeedlessPage, page.at))
        })
    }

    fn is_knowingly_sent_late(&self) -> bool {
        let may_mislead = |it: &Episode| {
            it.disturbance.downtime().is_some()
                || it.disturbance == Disturbance::RejectedPushes
                || it.disturbance == Disturbance::ClockSetBack
                || it.disturbance == Disturbance::ChangedEntry
                || it.disturbance == Disturbance::ChangedPassword
        };
        // Only the first tocsin of a pair gets the events.
        let is_event = |it: &Source| it.role == Role::Inhibitor && !it.is_rule();
        let hides_inhibitor = self.script.setup.recipe == Recipe::Pair
            && self.source.role == Role::Target
            && self.source.is_rule()
            && self.script.sources.iter().any(is_event);
        self.observed.tocsin.sent_late.contains(&self.source.name)
            && !hides_inhibitor
            && !self.script.episodes.iter().any(may_mislead)
    }

    /// The promises that only the Alertmanagers' own state shows.
    pub(super) fn forwarding(&self) -> Vec<(Harm, u64)> {
        let (played, name) = (&self.observed.tocsin, &self.source.name);
        let has_working_replica = self
            .script
            .episodes
            .iter()
            .all(|it| it.replica.is_some() && it.disturbance.part() != Part::Pager);

        let mut harms = Vec::new();
        if has_working_replica && played.sent_late.contains(name) {
            harms.push((Harm::NeedlessLateAlert, self.script.pause_start()));
        }
        if played.lacking.contains(name) {
            harms.push((Harm::LackingAtReplica, self.script.pause_start()));
        }
        if played.lingering.contains(name) {
            harms.push((Harm::Lingering, self.script.ending));
        }
        harms
    }
}
