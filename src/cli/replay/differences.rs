//! What is otherwise in one life than in the other, and which line of the configuration is the reason.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::life::{Fate, Finder, Life, Sent};
use crate::engine::{Plan, Route};
use crate::history::{Recorded, Rule, Rules};
use crate::model::{LabelSet, Timestamp, format_duration};

/// What is within this is the same time: the history has milliseconds, and a request takes some.
const SAME: Duration = Duration::from_secs(1);

/// In the order in which people want to hear of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// Nobody is notified any more.
    Lost,
    /// Others are.
    Moved,
    Later,
    Earlier,
    /// Nobody was notified.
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

/// An alert of which others are notified, or at another time.
#[derive(Debug)]
pub(super) struct Difference<'a> {
    pub(super) kind: Kind,
    pub(super) at: Timestamp,
    pub(super) labels: &'a LabelSet,
    pub(super) text: String,
    /// The reason, which it may share with others.
    why: String,
    /// The rules that decide now, and before.
    pub(super) rule: Rule,
    pub(super) was: Rule,
}

impl<'a> Difference<'a> {
    /// A notification that was recorded and does not follow from what was, or the other way round.
    pub(super) fn unlike(sent: &Sent, is_recorded: bool, labels: &'a LabelSet) -> Self {
        let (kind, only) =
            if is_recorded { (Kind::Lost, "recorded") } else { (Kind::Found, "replayed") };
        let text = format!("only {only}: {}, alerts: {}", sent.to, sent.alerts.len());
        let (rule, was) = (Rule::default(), Rule::default());
        Self { kind, at: sent.at, labels, text, why: String::new(), rule, was }
    }
}

/// A configuration, and what it makes of the recorded time.
pub(super) struct Side {
    pub(super) plan: Arc<Plan>,
    pub(super) rules: Rules,
    pub(super) life: Life,
}

/// All differences, with those together that have one reason: what concerns most people first.
pub(super) fn differences<'a>(
    recorded: &'a Recorded,
    finder: &Finder<'_>,
    sides: [&Side; 2],
) -> Vec<Vec<Difference<'a>>> {
    let mut causes: BTreeMap<_, Vec<Difference<'a>>> = BTreeMap::new();
    for place in finder.counted(sides.map(|side| &side.life)) {
        let (labels, times) = &recorded.firings[place];
        let fates = sides.map(|side| &side.life.fates[place]);
        let Some(mut difference) = difference(labels, sides, fates) else { continue };
        // Its first notification is not of the time that is asked about.
        if place < finder.first && matches!(difference.kind, Kind::Later | Kind::Earlier) {
            continue;
        }
        difference.at = times.accepted_at;
        let place = |rule: &Rule| (rule.file.clone(), rule.line);
        let cause = (
            difference.kind,
            place(&difference.rule),
            place(&difference.was),
            difference.why.clone(),
        );
        causes.entry(cause).or_default().push(difference);
    }
    let mut causes: Vec<_> = causes.into_values().collect();
    causes.sort_by_key(|of_one| (of_one[0].kind, std::cmp::Reverse(of_one.len())));
    causes
}

fn difference<'a>(
    labels: &'a LabelSet,
    [before, after]: [&Side; 2],
    [old, new]: [&Fate; 2],
) -> Option<Difference<'a>> {
    let (was, rule) = (before.rule(labels, old), after.rule(labels, new));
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
            let (why, rule) = after.why_nobody(labels, new);
            let text = format!("was {}; now {why}", receivers(old));
            Some(Difference { kind: Kind::Lost, text, why, rule, ..same })
        }
        (None, Some(_)) => {
            let (why, was) = before.why_nobody(labels, old);
            let text = format!("was {why}; now {}", receivers(new));
            Some(Difference { kind: Kind::Found, text, why, was, ..same })
        }
        (Some(_), Some(_)) if !old.notified.keys().eq(new.notified.keys()) => {
            let (mut was, mut is) = (receivers(old), receivers(new));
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
            if by <= SAME {
                return None;
            }
            let (why, rule) = why_then(labels, [before, after], [old, new]);
            let by = format_duration(Duration::from_secs(by.as_secs()));
            let rule = if rule.line > 0 { rule } else { same.rule };
            Some(Difference { kind, text: format!("by {by}: {why}"), why, rule, ..same })
        }
    }
}

/// Why somebody is notified at another time, and the rule if there is one.
fn why_then(
    labels: &LabelSet,
    [before, after]: [&Side; 2],
    [old, new]: [&Fate; 2],
) -> (String, Rule) {
    if let Some((held, rule)) = &new.held
        && old.held.as_ref().is_none_or(|(was, _)| was != held)
    {
        return (format!("first {held}"), rule.clone());
    }
    let mut changed = Vec::new();
    if let (Some((_, was)), Some((_, is))) = (before.route(labels, old), after.route(labels, new)) {
        let (was, is) = (&was.options, &is.options);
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
    /// The route by which it was notified first, or that leads to somebody.
    fn route(&self, labels: &LabelSet, fate: &Fate) -> Option<(usize, &Route)> {
        let receivers: BTreeSet<&str> = fate.notified.keys().map(|to| receiver(to)).collect();
        let places = self.plan.routes.matching(labels);
        let led = |place: &&usize| {
            self.plan
                .routes
                .get(**place)
                .is_some_and(|route| receivers.contains(&*route.options.receiver))
        };
        let place = *places.iter().find(led).or_else(|| places.first())?;
        Some((place, self.plan.routes.get(place)?))
    }

    fn rule(&self, labels: &LabelSet, fate: &Fate) -> Rule {
        self.rules.route(self.route(labels, fate).map(|(place, _)| place)).clone()
    }

    /// Why nobody is notified of an alert.
    fn why_nobody(&self, labels: &LabelSet, fate: &Fate) -> (String, Rule) {
        let route = self.rule(labels, fate);
        let receivers = self.plan.receivers_of(labels);
        let is_deaf = |name: &Arc<str>| {
            self.plan.receiver(name).is_none_or(|receiver| receiver.integrations.is_empty())
        };
        // Whatever holds it back, nobody would hear of it without that either.
        if receivers.iter().all(is_deaf) {
            return (format!("{}, which has no integrations", receivers.join(", ")), route);
        }
        match &fate.held {
            Some((held, rule)) => (held.clone(), if rule.line > 0 { rule.clone() } else { route }),
            None => ("resolved before its group is due".to_owned(), route),
        }
    }
}

/// `team/webhook[0]` is an integration of the receiver `team`.
fn receiver(integration: &str) -> &str {
    integration.rsplit_once('/').map_or(integration, |(receiver, _)| receiver)
}

fn receivers(fate: &Fate) -> String {
    let names: BTreeSet<&str> = fate.notified.keys().map(|to| receiver(to)).collect();
    names.into_iter().collect::<Vec<_>>().join(", ")
}

fn integrations(fate: &Fate) -> String {
    fate.notified.keys().map(|to| &**to).collect::<Vec<_>>().join(", ")
}
