//! A rule engine that behaves as Prometheus does.

use std::collections::BTreeMap;

use super::script::{Kind, Role, Script, Source, VALIDITY};
use crate::engine::tests::sim::{START, secs};
use crate::engine::tests::world::{Disturbance, MINUTE, PROMETHEUS, TWIN, alert};
use crate::model::{Alert, LabelSet};
use crate::remote::prometheus::RuleState;

/// Prometheus resends at the first evaluation after a minute.
const RESEND_INTERVAL: u64 = 75;
pub(super) const RESOLVED_RETENTION: u64 = 15 * MINUTE;
/// The second of a pair evaluates this much later.
const TWIN_LAG: u64 = 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Which {
    /// Only this one restarts, or loses rules.
    First,
    Twin,
    /// The one whose alerts are [`Kind::Bypass`].
    Bypass,
}

struct Active {
    started_at: u64,
    ended_at: Option<u64>,
    sent_at: Option<u64>,
}

pub(super) struct RuleEngine<'a> {
    script: &'a Script,
    pub(super) which: Which,
    /// By the index of their source.
    active: BTreeMap<usize, Active>,
    /// When it last returned from a restart.
    returned_at: Option<u64>,
}

impl<'a> RuleEngine<'a> {
    pub(super) fn new(script: &'a Script, which: Which) -> Self {
        Self { script, which, active: BTreeMap::new(), returned_at: None }
    }

    fn is_down(&self, second: u64) -> bool {
        let mut restarts = self.script.periods_of(Disturbance::RuleEngineRestart);
        self.which == Which::First && restarts.any(|it| it.contains(&second))
    }

    /// `None` if it has no rule for this alert.
    fn state(&self, source: &Source, second: u64) -> Option<RuleState> {
        let is_removed = || self.script.removal(source).is_some_and(|it| it.contains(&second));
        let (hold, lag) = match (source.kind, self.which) {
            (Kind::Rule { .. }, Which::First) if is_removed() => return None,
            (Kind::Rule { hold }, Which::First) => (hold, 0),
            (Kind::Rule { .. }, Which::Twin) => (0, TWIN_LAG),
            (Kind::Bypass, Which::Bypass) => (0, 0),
            _ => return None,
        };

        let firing = source.firing_at(second.saturating_sub(lag)).map(|it| &source.firings[it]);
        Some(match (firing, self.returned_at) {
            (None, _) => RuleState::Inactive,
            (Some(firing), Some(at)) if firing.start < at && second < at + hold => {
                RuleState::Pending { since: None }
            }
            (Some(_), _) => RuleState::Firing,
        })
    }

    /// What a poll reads. `None` while it is down.
    pub(super) fn rules(&self, second: u64) -> Option<Vec<(LabelSet, RuleState)>> {
        let rule = |source: &Source| Some((source.labels(false), self.state(source, second)?));
        (!self.is_down(second)).then(|| self.script.sources.iter().filter_map(rule).collect())
    }

    /// Returns what it pushes, each alert with the index of its source.
    pub(super) fn evaluate(&mut self, second: u64) -> Vec<(usize, Alert)> {
        if self.is_down(second) {
            self.active.clear();
            self.returned_at = Some(second + self.script.step);
            return Vec::new();
        }

        let mut pushed = Vec::new();
        for (index, source) in self.script.sources.iter().enumerate() {
            self.update(index, self.state(source, second), second);
            let Some(active) = self.active.get_mut(&index) else { continue };
            if active.sent_at.is_none_or(|at| second >= at + RESEND_INTERVAL) {
                active.sent_at = Some(second);
                let period = (active.started_at, active.ended_at.unwrap_or(second + VALIDITY));
                pushed.push((index, self.alert(source, period, second)));
            }
        }
        pushed
    }

    fn update(&mut self, index: usize, state: Option<RuleState>, second: u64) {
        match (state, self.active.get_mut(&index)) {
            (Some(RuleState::Firing), Some(Active { ended_at: None, .. })) => {}
            (Some(RuleState::Firing), _) => {
                self.active
                    .insert(index, Active { started_at: second, ended_at: None, sent_at: None });
            }
            (Some(_), Some(active @ Active { ended_at: None, .. })) => {
                (active.ended_at, active.sent_at) = (Some(second), None);
            }
            (Some(_), Some(Active { ended_at: Some(at), .. }))
                if second < *at + RESOLVED_RETENTION => {}
            _ => drop(self.active.remove(&index)),
        }
    }

    fn alert(&self, source: &Source, (start, end): (u64, u64), second: u64) -> Alert {
        let host = match self.which {
            Which::First => PROMETHEUS,
            Which::Twin => TWIN,
            Which::Bypass => "http://other",
        };
        let expression = if source.role == Role::Switch { "vector%281%29" } else { "up+%3D%3D+0" };
        let link = format!("{host}/graph?g0.expr={expression}&g0.tab=1");
        let period = (START + secs(start), START + secs(end));
        Alert { labels: source.labels(false), ..alert("", &link, period, START + secs(second)) }
    }
}
