//! Compares two simulations alert by alert, and finds the configuration line behind each
//! difference.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::simulation::{AlertOutcome, FiringIndex, SentNotification, Simulation};
use crate::engine::{Plan, Route};
use crate::history::{RecordedPeriod, Rule, Rules};
use crate::model::{LabelSet, Timestamp, format_duration};

/// Smaller time differences are ignored: the history rounds times, and requests have latency.
const TIME_TOLERANCE: Duration = Duration::from_secs(1);

/// Ordered from most to least important.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// Notified under the old configuration only.
    Lost,
    /// Notified to different receivers or integrations.
    Moved,
    Later,
    Earlier,
    /// Notified under the new configuration only.
    Found,
}

impl Kind {
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Lost => "lost",
            Self::Moved => "moved",
            Self::Later => "later",
            Self::Earlier => "earlier",
            Self::Found => "found",
        }
    }
}

/// An alert that is notified differently.
#[derive(Debug)]
pub(super) struct Difference<'a> {
    pub(super) kind: Kind,
    pub(super) at: Timestamp,
    pub(super) labels: &'a LabelSet,
    pub(super) text: String,
    /// The cause, by which differences are grouped.
    why: String,
    /// The deciding rule in the new configuration. `was` is the one in the old.
    pub(super) rule: Rule,
    pub(super) was: Rule,
}

impl<'a> Difference<'a> {
    /// A self-check mismatch: a notification that was only recorded, or only replayed.
    pub(super) fn mismatch(
        sent: &SentNotification,
        is_recorded: bool,
        labels: &'a LabelSet,
    ) -> Self {
        let (kind, only) =
            if is_recorded { (Kind::Lost, "recorded") } else { (Kind::Found, "replayed") };
        let text = format!("only {only}: {}, alerts: {}", sent.to, sent.alerts.len());
        let rule = Rule::default();
        let was = Rule::default();
        Self { kind, at: sent.at, labels, text, why: String::new(), rule, was }
    }
}

/// A configuration with its simulation of the recorded period.
pub(super) struct Side {
    pub(super) plan: Arc<Plan>,
    pub(super) rules: Rules,
    pub(super) simulation: Simulation,
}

/// All differences, grouped by cause. Groups are sorted by kind, then largest first.
pub(super) fn differences<'a>(
    recorded: &'a RecordedPeriod,
    firings: &FiringIndex<'_>,
    sides: [&Side; 2],
) -> Vec<Vec<Difference<'a>>> {
    let mut causes: BTreeMap<_, Vec<Difference<'a>>> = BTreeMap::new();
    for index in firings.counted(sides.map(|side| &side.simulation)) {
        let (labels, times) = &recorded.firings[index];
        let outcomes = sides.map(|side| &side.simulation.outcomes[index]);
        let Some(mut difference) = difference(labels, sides, outcomes) else { continue };
        // Its first notification was before the requested period.
        if index < firings.first && matches!(difference.kind, Kind::Later | Kind::Earlier) {
            continue;
        }

        difference.at = times.accepted_at;
        let position = |rule: &Rule| (rule.file.clone(), rule.line);
        let cause = (
            difference.kind,
            position(&difference.rule),
            position(&difference.was),
            difference.why.clone(),
        );
        causes.entry(cause).or_default().push(difference);
    }

    let mut causes: Vec<_> = causes.into_values().collect();
    causes.sort_by_key(|group| (group[0].kind, std::cmp::Reverse(group.len())));
    causes
}

fn difference<'a>(
    labels: &'a LabelSet,
    [before, after]: [&Side; 2],
    [old, new]: [&AlertOutcome; 2],
) -> Option<Difference<'a>> {
    let was = before.rule(labels, old);
    let rule = after.rule(labels, new);
    let same = Difference {
        kind: Kind::Moved,
        at: Timestamp::ZERO,
        labels,
        text: String::new(),
        why: String::new(),
        rule,
        was,
    };

    match (old.first(), new.first()) {
        (None, None) => None,
        (Some(_), None) => {
            let (why, rule) = after.why_unnotified(labels, new);
            let text = format!("was {}; now {why}", receivers(old));
            Some(Difference { kind: Kind::Lost, text, why, rule, ..same })
        }
        (None, Some(_)) => {
            let (why, was) = before.why_unnotified(labels, old);
            let text = format!("was {why}; now {}", receivers(new));
            Some(Difference { kind: Kind::Found, text, why, was, ..same })
        }
        (Some(_), Some(_)) if !old.notified.keys().eq(new.notified.keys()) => {
            let mut was = receivers(old);
            let mut is = receivers(new);
            if was == is {
                (was, is) = (integrations(old), integrations(new));
            }
            Some(Difference { text: format!("{was} → {is}"), ..same })
        }
        (Some(was), Some(is)) => {
            let (kind, by) = if is > was {
                (Kind::Later, is.since(was))
            } else {
                (Kind::Earlier, was.since(is))
            };
            if by <= TIME_TOLERANCE {
                return None;
            }

            let (why, rule) = why_shifted(labels, [before, after], [old, new]);
            let by = format_duration(Duration::from_secs(by.as_secs()));
            let rule = if rule.line > 0 { rule } else { same.rule };
            Some(Difference { kind, text: format!("by {by}: {why}"), why, rule, ..same })
        }
    }
}

/// Why an alert is notified at a different time, with the rule if there is one.
fn why_shifted(
    labels: &LabelSet,
    [before, after]: [&Side; 2],
    [old, new]: [&AlertOutcome; 2],
) -> (String, Rule) {
    if let Some((muted_by, rule)) = &new.muted_by
        && old.muted_by.as_ref().is_none_or(|(was, _)| was != muted_by)
    {
        return (format!("first {muted_by}"), rule.clone());
    }

    let mut changed = Vec::new();
    if let (Some((_, was)), Some((_, is))) = (before.route(labels, old), after.route(labels, new)) {
        let was = &was.options;
        let is = &is.options;
        let intervals = [
            ("group_wait", was.group_wait, is.group_wait),
            ("group_interval", was.group_interval, is.group_interval),
        ];
        let other = intervals.into_iter().filter(|(_, was, is)| was != is);
        changed.extend(other.map(|(name, was, is)| {
            format!("{name} {} → {}", format_duration(was), format_duration(is))
        }));
    }

    if changed.is_empty() {
        changed.push("its group is due at another time".to_owned());
    }
    (changed.join(", "), Rule::default())
}

impl Side {
    /// The first matching route whose receiver was notified, or else the first that matches.
    fn route(&self, labels: &LabelSet, outcome: &AlertOutcome) -> Option<(usize, &Route)> {
        let receivers: BTreeSet<&str> = outcome.notified.keys().map(|to| receiver(to)).collect();
        let indexes = self.plan.routes.matching(labels);
        let led = |index: &&usize| {
            self.plan
                .routes
                .get(**index)
                .is_some_and(|route| receivers.contains(&*route.options.receiver))
        };
        let index = *indexes.iter().find(led).or_else(|| indexes.first())?;
        Some((index, self.plan.routes.get(index)?))
    }

    fn rule(&self, labels: &LabelSet, outcome: &AlertOutcome) -> Rule {
        self.rules.route(self.route(labels, outcome).map(|(index, _)| index)).clone()
    }

    /// Why an alert was not notified.
    fn why_unnotified(&self, labels: &LabelSet, outcome: &AlertOutcome) -> (String, Rule) {
        let route = self.rule(labels, outcome);
        let receivers = self.plan.receivers_of(labels);
        let has_no_integrations = |name: &Arc<str>| {
            self.plan.receiver(name).is_none_or(|receiver| receiver.integrations.is_empty())
        };
        // Without integrations, it does not matter whether the alert was also muted.
        if receivers.iter().all(has_no_integrations) {
            return (format!("{}, which has no integrations", receivers.join(", ")), route);
        }
        match &outcome.muted_by {
            Some((muted_by, rule)) => {
                (muted_by.clone(), if rule.line > 0 { rule.clone() } else { route })
            }
            None => ("resolved before its group is due".to_owned(), route),
        }
    }
}

/// Returns `team` for `team/webhook[0]`.
fn receiver(integration: &str) -> &str {
    integration.rsplit_once('/').map_or(integration, |(receiver, _)| receiver)
}

fn receivers(outcome: &AlertOutcome) -> String {
    let names: BTreeSet<&str> = outcome.notified.keys().map(|to| receiver(to)).collect();
    names.into_iter().collect::<Vec<_>>().join(", ")
}

fn integrations(outcome: &AlertOutcome) -> String {
    outcome.notified.keys().map(|to| &**to).collect::<Vec<_>>().join(", ")
}
