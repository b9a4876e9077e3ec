//! Judges a run by what the receivers got. It knows nothing of tocsin's decisions.

mod backup;
mod pages;
mod resolves;
mod story;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub(super) use self::story::{Receiver, Story};
use super::run::{Message, Observed};
use super::script::{Role, Script, VALIDITY};
use super::setup::{Own, Recipe};
use crate::engine::tests::world::{CLOCK_STEP, Disturbance, MINUTE};

/// How long tocsin may take to find that a fault has ended.
const RECONNECT: u64 = 35;
/// Within this time, Prometheus resends what fires.
pub(super) const RESEND_TIME: u64 = 150;
pub(super) const GRACE: u64 = 15 * MINUTE;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Harm {
    /// The undisturbed Alertmanager pages for an accepted firing, and this receiver gets no page. For
    /// the backup, a page at the pager or a `PagesMissed` is enough.
    LostPage,
    /// It pages, but later than the faults explain.
    LatePage,
    /// An incident closes while its alert fires, and stays open with direct pushes.
    FalseResolve,
    /// Likewise, although the grace should have kept it open, whatever direct pushes do.
    GraceIgnored,
    /// A removed rule's incident closes later than with direct pushes, or an event's long after its end.
    LateResolve,
    /// An incident is open at the end of the pause, or of the run.
    OpenIncident,
    /// An incident keeps reopening after the faults have stopped.
    Reopened,
    /// A pager gets another tenant's alert.
    Crossed,
    /// A dead rule engine feeds a switch for longer than with direct pushes.
    FedSwitch,
    /// An alert pages that is too short, or is muted throughout.
    NeedlessPage,
    /// An alert is sent late, although a replica has worked throughout.
    NeedlessLateAlert,
    /// A replica lacks a job's alert after the faults.
    LackingAtReplica,
    /// The backup is not paged in time during a long fault.
    LateBackupPage,
    NeedlessBackupPage,
    /// An event still waits for the backup at the end of the pause.
    Lingering,
}

/// A harm to one alert, at this time.
#[derive(Clone)]
pub(crate) struct Finding<'a> {
    pub(crate) harm: Harm,
    pub(super) at: u64,
    pub(super) story: Story<'a>,
}

impl fmt::Display for Finding<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} at {}: {}", self.harm, self.at, self.story)
    }
}

pub(crate) fn check<'a>(script: &'a Script, observed: &'a Observed) -> Vec<Finding<'a>> {
    let own = match script.setup.own {
        Own::NoOne => None,
        Own::LocalRoutes => Some(Receiver::Local),
        Own::Backup => Some(Receiver::Backup),
        Own::Both => unreachable!("`two_roots` compares it with each root alone"),
    };

    let mut findings = Vec::new();
    for source in &script.sources {
        for receiver in std::iter::once(Receiver::Pager).chain(own) {
            let story = Story::new(script, observed, source, receiver);
            let found = story.harms().into_iter();
            findings.extend(found.map(|(harm, at)| Finding { harm, at, story: story.clone() }));
        }
    }
    findings
}

impl Story<'_> {
    /// Each with its time.
    fn harms(&self) -> Vec<(Harm, u64)> {
        match (self.source.role, self.receiver) {
            (Role::Switch, Receiver::Pager) => self.fed_switches(),
            (Role::Switch, _) => Vec::new(),
            (_, Receiver::Pager) => {
                [self.pages(), self.forwarding(), self.resolves(), self.crossings()].concat()
            }
            (_, Receiver::Local) => [self.pages(), self.resolves()].concat(),
            (_, Receiver::Backup) => {
                [self.missing_pages(), self.backup_pages(), self.resolves()].concat()
            }
        }
    }

    fn crossings(&self) -> Vec<(Harm, u64)> {
        let has_crossed = |it: &&Message| {
            it.tenant != self.source.tenant && it.alerts.contains_key(&self.source.name)
        };
        self.observed
            .tocsin
            .pager
            .iter()
            .filter(has_crossed)
            .map(|it| (Harm::Crossed, it.at))
            .collect()
    }

    fn fed_switches(&self) -> Vec<(Harm, u64)> {
        let (script, Observed { tocsin, direct, .. }) = (self.script, self.observed);
        let deaths = script.periods_of(Disturbance::RuleEngineRestart);
        let fed_too_long = |death: &std::ops::Range<u64>| {
            let last = |all: &[Message]| {
                let own = all.iter().filter(|it| it.alerts.contains_key(&self.source.name));
                own.map(|it| it.flushed_at).filter(|at| death.contains(at)).max()
            };
            // The last push is valid for longer once its sender's clock is set back, on any path.
            let valid = death.start..death.start + VALIDITY;
            let steps = script.periods_of(Disturbance::ClockSetBack);
            let steps = steps.filter(|it| valid.contains(&it.start)).count() as u64;
            let timeout = valid.end + steps * CLOCK_STEP;
            let allowed = last(&direct.switch).unwrap_or(0).max(timeout) + MINUTE;
            last(&tocsin.switch).filter(|at| *at > allowed).map(|at| (Harm::FedSwitch, at))
        };
        deaths.filter(|_| script.setup.recipe != Recipe::Pair).filter_map(fed_too_long).collect()
    }
}

/// The pages that tell a pager nothing new, and the incidents that open for an alert that has ended.
pub(super) fn repeats(script: &Script, messages: &[Message]) -> [usize; 2] {
    let mut counts = [0; 2];
    // By group: what its last message listed as firing. And the alerts that have ever paged.
    let (mut open, mut paged) = (BTreeMap::<&str, BTreeSet<&str>>::new(), BTreeSet::new());
    for message in messages {
        let named =
            |fires| message.alerts.iter().filter(move |it| *it.1 == fires).map(|it| &**it.0);
        let firing = BTreeSet::from_iter(named(true));
        let known = open.insert(&message.group, firing.clone()).unwrap_or_default();
        let is_known = firing.is_subset(&known) && named(false).all(|it| !known.contains(it));
        counts[0] += usize::from(!firing.is_empty() && is_known);

        for source in script.sources.iter().filter(|it| firing.contains(&*it.name)) {
            let index = source.firings.iter().rposition(|it| it.start <= message.flushed_at);
            let is_first = paged.insert((&source.name, index));
            counts[1] += usize::from(!is_first && !known.contains(&*source.name));
        }
    }
    counts
}
