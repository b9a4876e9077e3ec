//! What fires in a run, and what fails.

use std::fmt;
use std::ops::Range;

use super::setup::{Recipe, Setup};
use crate::config::TENANT_LABEL;
use crate::engine::tests::world::{Disturbance, Episode, MINUTE};
use crate::model::LabelSet;

/// The end of a firing that outlasts every disturbance. [`Script::with_ending`] replaces it.
pub(crate) const LASTING: u64 = u64::MAX;
/// How long a rule engine's push is valid.
pub(super) const VALIDITY: u64 = 4 * MINUTE;
pub(super) const RESOLVE_TIMEOUT: u64 = 5 * MINUTE;
/// Longer than the grace and a flush.
const PAUSE: u64 = 25 * MINUTE;
const LAST_FIRING: u64 = 90;

/// Who sends an alert, and how.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A rule of the rule engine, which waits `hold` seconds after a restart.
    Rule { hold: u64 },
    /// A rule of another Prometheus, which sends only to the Alertmanagers.
    Bypass,
    /// A wrapped job fails, and then succeeds.
    Job,
    /// An event whose one push has its end.
    Expiring { has_start: bool },
    /// An event that is valid for a day, until its sender moves `endsAt` to just ahead.
    Shortened,
    /// An event without `endsAt`, which its sender repeats.
    OpenEnded { is_resolved: bool },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Plain,
    Inhibitor,
    Target,
    Silenced {
        until: u64,
    },
    /// It always fires, and feeds a dead man's switch.
    Switch,
}

/// How Alertmanager's routes group an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Grouping {
    /// `group_by: [group]`
    ByLabel,
    /// `group_by: []`, which the status hides. The label `group` then differs within the group.
    Pooled,
    /// `group_by: ["..."]`
    Alone,
}

/// One alert, and the periods in which its problem exists.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    pub(crate) name: String,
    /// It differs from `name` only for the alert of an edited rule.
    pub(crate) alertname: String,
    pub(crate) group: String,
    pub(crate) grouping: Grouping,
    /// Whether a job that never fails reports its successes in this group.
    pub(crate) has_healthy_job: bool,
    pub(crate) kind: Kind,
    pub(crate) role: Role,
    pub(crate) tenant: Option<&'static str>,
    /// Whether [`Disturbance::RemovedRules`] removes its rule.
    pub(crate) is_removable: bool,
    pub(crate) firings: Vec<Range<u64>>,
}

impl Source {
    pub(crate) fn new(name: &str, group: &str, kind: Kind, firing: Range<u64>) -> Self {
        Self {
            name: name.to_owned(),
            alertname: name.to_owned(),
            group: group.to_owned(),
            grouping: Grouping::ByLabel,
            has_healthy_job: false,
            kind,
            role: Role::Plain,
            tenant: None,
            is_removable: false,
            firings: vec![firing],
        }
    }

    /// As its sender pushes them. Only tocsin turns the tenant into a label.
    pub(super) fn labels(&self, has_tenant: bool) -> LabelSet {
        let role = match self.role {
            Role::Plain | Role::Silenced { .. } => None,
            Role::Inhibitor => Some("inhibitor"),
            Role::Target => Some("target"),
            Role::Switch => Some("switch"),
        };
        let (group, route) = match self.grouping {
            Grouping::ByLabel => (&self.group, None),
            Grouping::Pooled => (&self.name, Some("pooled")),
            Grouping::Alone => (&self.group, Some("alone")),
        };
        let own = [("alertname", &*self.alertname), ("name", &self.name), ("group", group)];
        let optional = [
            ("role", role),
            ("route", route),
            ("pool", (self.grouping == Grouping::Pooled).then_some(&*self.group)),
            (TENANT_LABEL, self.tenant.filter(|_| has_tenant)),
        ];
        let optional = optional.into_iter().filter_map(|(name, value)| Some((name, value?)));
        own.into_iter().chain(optional).collect()
    }

    pub(super) fn is_rule(&self) -> bool {
        matches!(self.kind, Kind::Rule { .. })
    }

    /// The index of the firing that includes this second.
    pub(super) fn firing_at(&self, second: u64) -> Option<usize> {
        self.firings.iter().position(|it| it.contains(&second))
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Script {
    pub(crate) setup: Setup,
    pub(crate) sources: Vec<Source>,
    pub(crate) episodes: Vec<Episode>,
    /// Every time in the script is a multiple of this.
    pub(crate) step: u64,
    /// When each alert fires for the last time, after the pause.
    pub(crate) ending: u64,
    pub(crate) end: u64,
}

impl Script {
    /// The faults stop, and every alert ends. After a pause, each fires again, and ends again.
    pub(crate) fn with_ending(
        setup: Setup,
        mut sources: Vec<Source>,
        episodes: Vec<Episode>,
    ) -> Self {
        let ends = sources.iter().flat_map(|it| &it.firings).map(|it| it.end);
        let calm_at = ends.filter(|end| *end != LASTING).fold(faults_end(&episodes), u64::max);
        // By then, an alert that is no longer resent has timed out, and its group has been flushed.
        let all_end_at = calm_at + VALIDITY + setup.group_interval + 2 * MINUTE;
        let ending = all_end_at + PAUSE;

        for source in sources.iter_mut().filter(|it| it.role != Role::Switch) {
            source.firings.iter_mut().for_each(|it| it.end = it.end.min(all_end_at));
            source.firings.push(ending..ending + LAST_FIRING);
        }
        let end = ending + LAST_FIRING + setup.group_interval + MINUTE;
        Self { setup, sources, episodes, step: 5, ending, end }
    }

    /// When the last alert ends before the pause.
    pub(super) fn pause_start(&self) -> u64 {
        self.ending.saturating_sub(PAUSE)
    }

    pub(super) fn faults_end(&self) -> u64 {
        faults_end(&self.episodes)
    }

    pub(super) fn periods_of(&self, what: Disturbance) -> impl Iterator<Item = &Range<u64>> {
        self.episodes.iter().filter(move |it| it.disturbance == what).map(|it| &it.period)
    }

    /// When the first rule engine lacks the alert's rule. It is back for the ending.
    pub(super) fn removal(&self, source: &Source) -> Option<Range<u64>> {
        let removed_at = self.periods_of(Disturbance::RemovedRules).map(|it| it.start).min();
        removed_at.filter(|_| source.is_removable).map(|at| at..self.ending)
    }

    /// The periods in which the alert's incident should be open.
    pub(super) fn truth(&self, source: &Source) -> Vec<Range<u64>> {
        let removal = self.removal(source).filter(|_| self.setup.recipe != Recipe::Pair);
        let cut = |firing: &Range<u64>| match &removal {
            Some(removal) if firing.start < removal.end => {
                firing.start..firing.end.min(removal.start)
            }
            _ => firing.clone(),
        };
        source.firings.iter().map(cut).collect()
    }
}

fn faults_end(episodes: &[Episode]) -> u64 {
    episodes.iter().map(|it| it.period.end).max().unwrap_or(0)
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:?}", self.setup)?;
        for Episode { disturbance, replica, period } in &self.episodes {
            let replica = replica.map(|it| format!(" at replica {it}")).unwrap_or_default();
            writeln!(f, "  {period:?} {disturbance:?}{replica}")?;
        }
        for source @ Source { name, group, grouping, kind, role, firings, .. } in &self.sources {
            let job = if source.has_healthy_job { " with a healthy job" } else { "" };
            let removed = if self.removal(source).is_some() { ", removed" } else { "" };
            writeln!(
                f,
                "  {name} in {group} ({grouping:?}){job}: {kind:?}, {role:?}{removed}, {firings:?}"
            )?;
        }
        Ok(())
    }
}
