//! Every incident closes, and none closes early.

use std::ops::Range;

use super::story::{Notice, Notices, Receiver, Story};
use super::{GRACE, Harm};
use crate::engine::tests::forwarding::search::script::Kind;
use crate::engine::tests::forwarding::search::setup::Recipe;
use crate::engine::tests::world::{Disturbance, Episode, Part};

impl Story<'_> {
    pub(super) fn resolves(&self) -> Vec<(Harm, u64)> {
        let early = self.early_closings(&self.received).filter_map(|(closing, firing)| {
            let harm = if self.has_grace() { Harm::GraceIgnored } else { Harm::FalseResolve };
            (self.has_grace() || !self.closes_anyway(closing, firing)).then_some((harm, closing.at))
        });
        early
            .chain(self.open_incident())
            .chain(self.reopening())
            .chain(self.late_resolve())
            .chain(self.prolonged_event())
            .collect()
    }

    /// The notices that close the incident while the alert fires, each with that firing.
    fn early_closings(&self, notices: &Notices) -> impl Iterator<Item = (Notice, &Range<u64>)> {
        notices.closings().filter_map(|closing| {
            let firing = self.firing_before(closing.flushed_at);
            // Alertmanager's clock may be ahead.
            let is_early = firing.start < closing.flushed_at && closing.at + 1 < firing.end;
            (is_early && !self.is_unreported(firing, closing.flushed_at))
                .then_some((closing, firing))
        })
    }

    /// Returns true if the only rule engine has been down since before the firing, until `at`. A
    /// resolve then belongs to the previous firing.
    fn is_unreported(&self, firing: &Range<u64>, at: u64) -> bool {
        let mut restarts = self.script.periods_of(Disturbance::RuleEngineRestart);
        let Kind::Rule { hold } = self.source.kind else { return false };
        self.script.setup.recipe != Recipe::Pair
            && restarts.any(|it| it.contains(&firing.start) && at <= it.end + hold)
    }

    /// Returns true if direct pushes close it early too, or had not opened it before that second.
    fn closes_anyway(&self, closing: Notice, firing: &Range<u64>) -> bool {
        let closes = |notices| self.early_closings(notices).any(|(_, it)| it == firing);
        closes(&self.direct) || closes(&self.reference) || !self.direct.is_open_at(closing.at - 1)
    }

    /// Returns true if the firing's incident closes early both through tocsin and with direct pushes.
    pub(crate) fn closes_on_both_paths(&self, firing: &Range<u64>) -> bool {
        let closes = |notices| self.early_closings(notices).any(|(_, it)| it == firing);
        closes(&self.received) && closes(&self.direct)
    }

    /// Returns true if the grace covers all that happens to the alert's rule.
    fn has_grace(&self) -> bool {
        let (setup, Kind::Rule { hold }) = (&self.script.setup, self.source.kind) else {
            return false;
        };
        let is_covered = |Episode { disturbance, period, .. }: &Episode| match disturbance {
            Disturbance::RuleEngineRestart => period.end - period.start + hold < GRACE,
            Disturbance::RemovedRules => true,
            Disturbance::Tocsin(_) | Disturbance::FailsToStart => period.end - period.start < GRACE,
            _ => false,
        };
        // In a pair, one Prometheus's resolve can come after the other's next firing.
        (setup.has_grace() || self.receiver != Receiver::Pager)
            && self.source.firings.len() <= 2
            && matches!(&self.script.episodes[..], [only] if is_covered(only))
    }

    fn open_incident(&self) -> Option<(Harm, u64)> {
        let is_open = |at: &u64| {
            self.received.is_open_at(*at)
                && !(self.source.kind == Kind::Bypass && self.direct.is_open_at(*at))
        };
        let ends = [self.script.ending, self.script.end];
        let at = ends.into_iter().filter(|_| self.script.ending < self.script.end).find(is_open)?;
        Some((Harm::OpenIncident, at))
    }

    /// A returning replica or a late alert may reopen an incident, but not again and again.
    fn reopening(&self) -> Option<(Harm, u64)> {
        let last = self.firing_before(self.script.ending);
        let calm_at = last.end.max(self.script.faults_end()) + self.script.setup.start_delay;
        let quiet = calm_at + super::RECONNECT + super::RESEND_TIME..self.script.ending;
        let second = self.received.openings().filter(|it| quiet.contains(&it.flushed_at)).nth(1)?;
        Some((Harm::Reopened, second.at))
    }

    /// No one resends an event with its own end, so tocsin's own incident closes once it runs after that.
    fn prolonged_event(&self) -> Option<(Harm, u64)> {
        let (setup, episodes) = (&self.script.setup, self.script.episodes.iter());
        let has_end = matches!(self.source.kind, Kind::Expiring { .. });
        let in_tocsin = episodes.filter(|it| it.disturbance.part() == Part::Tocsin);
        let runs_at = in_tocsin.map(|it| it.period.end).fold(self.firings[0].end, u64::max);

        let deadline = runs_at + self.recovery() + setup.group_wait;
        let is_own = self.receiver != Receiver::Pager;
        (has_end && is_own && self.received.is_open_at(deadline))
            .then_some((Harm::LateResolve, deadline))
    }

    /// An alert that a ready Prometheus has dropped ends within a poll of its own `endsAt`. It may miss
    /// one flush by that.
    fn late_resolve(&self) -> Option<(Harm, u64)> {
        let (setup, episodes) = (&self.script.setup, &self.script.episodes);
        self.script.removal(self.source).filter(|_| setup.recipe == Recipe::PolledOnlyPath)?;
        episodes.iter().all(|it| it.disturbance == Disturbance::RemovedRules).then_some(())?;

        let closings = self.reference.closings().chain(self.direct.closings());
        let due = closings.map(|it| it.at).filter(|at| *at < self.script.ending).max()?;
        let deadline = due + setup.group_interval + setup.peer_wait();
        self.received.is_open_at(deadline).then_some((Harm::LateResolve, deadline))
    }
}
