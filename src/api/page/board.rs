//! What fires, arranged for the questions of the page: every alert in one row, with its state and its groups.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;

use super::facets::Facets;
use crate::api::answer::Answer;
use crate::api::kept::Answers;
use crate::engine::{Held, Live, LiveAlert, LiveGroup, LiveMember, Target, muted_in_all};
use crate::model::{Alert, AlertId, LabelSet, Silence, Timestamp};

/// The newest board.
#[derive(Debug, Default)]
pub(in crate::api) struct Boards(Mutex<Option<Arc<Board>>>);

impl Boards {
    /// The board of `live`. Whoever needs a new one makes it for all; that takes a while, and belongs on a thread of its
    /// own.
    pub(super) fn of(&self, live: &Arc<Live>) -> Arc<Board> {
        let mut newest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match &*newest {
            Some(board) if Arc::ptr_eq(&board.live, live) => Arc::clone(board),
            _ => {
                let board = Board::new(Arc::clone(live), newest.as_deref());
                Arc::clone(newest.insert(Arc::new(board)))
            }
        }
    }
}

/// Why nobody is notified of an alert, or that nothing hinders it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum State {
    Firing,
    /// Somebody works on it: it is not notified again.
    Acknowledged,
    Silenced,
    Inhibited,
    Muted,
}

impl State {
    pub(super) const ALL: [Self; 5] =
        [Self::Firing, Self::Acknowledged, Self::Silenced, Self::Inhibited, Self::Muted];

    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Firing => "firing",
            Self::Acknowledged => "acknowledged",
            Self::Silenced => "silenced",
            Self::Inhibited => "inhibited",
            Self::Muted => "muted",
        }
    }
}

const CRITICAL: [&str; 11] = [
    "critical",
    "crit",
    "page",
    "fatal",
    "emergency",
    "disaster",
    "high",
    "error",
    "p1",
    "sev1",
    "alert",
];
const INFO: [&str; 8] =
    ["info", "information", "informational", "low", "none", "debug", "notice", "ok"];

/// How urgent an alert is, by its label `severity`. Everybody has words of their own for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    Critical,
    Warning,
    Info,
}

impl Severity {
    fn of(alert: &Alert) -> Self {
        let word = alert.labels.get("severity").unwrap_or_default();
        let is_one_of = |words: &[&str]| words.iter().any(|known| word.eq_ignore_ascii_case(known));
        if is_one_of(&CRITICAL) {
            Self::Critical
        } else if is_one_of(&INFO) {
            Self::Info
        } else {
            Self::Warning
        }
    }

    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Info => "info",
        }
    }
}

/// What the board knows of an alert, beside what the engine says.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) state: State,
    pub(super) held: Option<Held>,
    pub(super) acknowledgement: Option<Arc<Silence>>,
    pub(super) severity: Severity,
    pub(super) starts_at: Timestamp,
    /// The inhibition rules that it is a target of.
    targets: Arc<[Target]>,
    /// Its row in [`Board::rows`].
    pub(super) row: usize,
    memberships: Range<usize>,
}

/// By which time intervals a route is silent, and until when.
#[derive(Debug)]
pub(in crate::api) struct Muted {
    pub(in crate::api) names: String,
    /// Whether it is silent because none of them holds: they are its `active_time_intervals`.
    pub(in crate::api) is_outside: bool,
    pub(in crate::api) until: Option<Timestamp>,
}

impl Muted {
    /// What mutes a group now.
    pub(in crate::api) fn of(live: &Live, group: &LiveGroup) -> Option<Self> {
        // The Alertmanagers have time intervals of their own.
        let delivery = live.delivery.as_ref().filter(|_| !live.is_idle)?;
        let options = &group.options;
        let (names, until) = delivery.muted(options, live.at)?;
        let muting =
            delivery.plan().time_intervals.containing(&options.mute_time_intervals, live.at);
        Some(Self { names: names.join(", "), is_outside: muting.is_empty(), until })
    }
}

/// The labels of a row: those that the alerts' group is made by, and their name.
#[derive(Debug, Clone)]
pub(super) struct Row {
    group: LabelSet,
    name: Option<Box<str>>,
}

impl Row {
    pub(super) fn labels(&self) -> LabelSet {
        let name = self.name.iter().map(|name| ("alertname", &**name));
        self.group.iter().chain(name).collect()
    }
}

#[derive(Debug)]
pub(super) struct Board {
    pub(super) live: Arc<Live>,
    /// In the order of the alerts in [`Live::alerts`].
    pub(super) entries: Vec<Entry>,
    pub(super) rows: Vec<Row>,
    pub(super) facets: Facets,
    /// By the place of the group.
    muted: Vec<Option<Arc<Muted>>>,
    /// The groups that each alert is in, alert by alert.
    memberships: Vec<Membership>,
    answers: Answers,
}

impl Board {
    /// Of the board `before` is taken what follows from an alert's labels.
    fn new(live: Arc<Live>, before: Option<&Self>) -> Self {
        let muted = muted(&live);
        let known = places_in(before.map_or(&[], |before| &before.live.alerts), &live.alerts);
        let memberships = memberships(&live);
        let id_at = |place: usize| memberships.get(place).map(|(id, ..)| *id);
        let mut rows = Rows::new(&live.groups);
        let mut end = 0;
        let mut entries = Vec::with_capacity(live.alerts.len());
        for (place, alert) in live.alerts.iter().enumerate() {
            let before =
                before.zip(known[place]).map(|(before, place)| (before, &before.entries[place]));
            let begin = end;
            while id_at(end) == Some(alert.id) {
                end += 1;
            }
            let groups = || memberships[begin..end].iter().map(|(_, group, _)| *group as usize);
            let targets =
                live.targets(alert, before.map(|(before, entry)| (&*before.live, &entry.targets)));
            let held = live.held_as(alert, &targets);
            let acknowledgement = live.acknowledgement(alert).cloned();
            let is_muted = !alert.is_covered
                && muted_in_all(groups().map(|group| muted[group].as_ref())).is_some();
            entries.push(Entry {
                state: match &held {
                    Some(Held::Silenced(_)) => State::Silenced,
                    Some(Held::Inhibited(_)) => State::Inhibited,
                    None if is_muted => State::Muted,
                    None if acknowledgement.is_some() => State::Acknowledged,
                    None => State::Firing,
                },
                held,
                acknowledgement,
                severity: before
                    .map_or_else(|| Severity::of(&alert.alert), |(_, entry)| entry.severity),
                starts_at: alert.starts_at,
                targets,
                row: rows.of(&alert.alert, &live.groups, groups()),
                memberships: begin..end,
            });
        }
        let (rows, facets) =
            (rows.rows, Facets::of(&live.alerts, before.map(|before| &before.facets), &known));
        Self { entries, rows, facets, muted, memberships, answers: Answers::default(), live }
    }

    /// The alerts with what is known of them.
    pub(super) fn alerts(&self) -> impl Iterator<Item = (usize, &LiveAlert, &Entry)> {
        self.live
            .alerts
            .iter()
            .zip(&self.entries)
            .enumerate()
            .map(|(place, (alert, entry))| (place, alert, entry))
    }

    /// The groups that an alert is in, and by what they are muted.
    pub(super) fn groups(
        &self,
        entry: &Entry,
    ) -> impl Iterator<Item = (&LiveGroup, LiveMember, Option<&Muted>)> {
        let memberships = self.memberships[entry.memberships.clone()].iter();
        memberships.map(|(_, group, place)| {
            let (group, muted) = (&self.live.groups[*group as usize], &self.muted[*group as usize]);
            (group, group.members[*place as usize], muted.as_deref())
        })
    }

    /// The answer to a question that was asked before, or else a new one.
    pub(super) fn answer(
        &self,
        question: &str,
        make: impl FnOnce() -> Result<Bytes, Box<Answer>>,
    ) -> Result<Bytes, Box<Answer>> {
        if let Some(answer) = self.answers.get(question) {
            return Ok(answer);
        }
        let answer = make()?;
        self.answers.keep(question.to_owned(), answer.clone());
        Ok(answer)
    }
}

/// Where each alert stands among those `before`; both are ascending by id.
fn places_in(before: &[LiveAlert], alerts: &[LiveAlert]) -> Vec<Option<usize>> {
    let mut rest = before.iter().enumerate().peekable();
    let place = |alert: &LiveAlert| {
        while rest.next_if(|(_, other)| other.id < alert.id).is_some() {}
        rest.next_if(|(_, other)| other.id == alert.id).map(|(place, _)| place)
    };
    alerts.iter().map(place).collect()
}

/// An alert in a group, by the places of the group and of the alert there. There are many, so that they are small.
type Membership = (AlertId, u32, u32);

/// Who is in which group, in the order of the alerts in [`Live::alerts`].
fn memberships(live: &Live) -> Vec<Membership> {
    let mut memberships = Vec::with_capacity(live.alerts.len());
    for (group, place) in live.groups.iter().zip(0..) {
        memberships
            .extend(group.members.iter().zip(0..).map(|(member, of)| (member.id, place, of)));
    }
    // Each group is in order: a stable sort makes use of that.
    memberships.sort();
    let mut alerts = live.alerts.iter().peekable();
    memberships.retain(|(id, ..)| {
        while alerts.next_if(|alert| alert.id < *id).is_some() {}
        alerts.peek().is_some_and(|alert| alert.id == *id)
    });
    memberships
}

/// What mutes each group. Many have the same route.
fn muted(live: &Live) -> Vec<Option<Arc<Muted>>> {
    let mut by_route = HashMap::new();
    let groups = live.groups.iter();
    groups
        .map(|group| {
            let mute = || Muted::of(live, group).map(Arc::new);
            by_route.entry(Arc::as_ptr(&group.options)).or_insert_with(mute).clone()
        })
        .collect()
}

/// The rows that there are.
struct Rows<'a> {
    rows: Vec<Row>,
    /// By the place of the group.
    groups: Vec<RowsOfGroup>,
    /// By the first group with the same labels, and the alerts' name, where the labels do not have it.
    by_name: HashMap<(usize, &'a str), usize>,
}

struct RowsOfGroup {
    /// The first group with the same labels.
    alike: usize,
    /// Whether all its alerts have one name.
    is_named: bool,
    /// The row, if so and if there is one yet.
    row: Option<usize>,
}

impl<'a> Rows<'a> {
    fn new(groups: &[LiveGroup]) -> Self {
        let mut by_labels: HashMap<&LabelSet, usize> = HashMap::with_capacity(groups.len());
        let groups = groups.iter().enumerate().map(|(place, group)| RowsOfGroup {
            alike: *by_labels.entry(&group.labels).or_insert(place),
            is_named: group.labels.get("alertname").is_some(),
            row: None,
        });
        Self { rows: Vec::new(), groups: groups.collect(), by_name: HashMap::new() }
    }

    /// The row of an alert in `groups`, given by their places. People know alerts by their name, so that a group of many
    /// names is many rows. Of several groups that with the most labels counts: every alert stands in one row.
    fn of(
        &mut self,
        alert: &'a Alert,
        all: &[LiveGroup],
        groups: impl Iterator<Item = usize>,
    ) -> usize {
        let group = groups.max_by_key(|group| all[*group].labels.as_packed().len());
        let alike = group.map_or(usize::MAX, |group| self.groups[group].alike);
        let mut new = |name| {
            self.rows.push(Row {
                group: group.map(|group| all[group].labels.clone()).unwrap_or_default(),
                name,
            });
            self.rows.len() - 1
        };
        if let Some(known) = self.groups.get_mut(alike).filter(|group| group.is_named) {
            return *known.row.get_or_insert_with(|| new(None));
        }
        let name = alert.name();
        *self
            .by_name
            .entry((alike, name))
            .or_insert_with(|| new((!name.is_empty()).then(|| name.into())))
    }
}
