//! The firing alerts, indexed for the web UI's queries. Each alert has a state, its groups and
//! exactly one display row.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;

use super::facets::Facets;
use crate::api::http::cache::Answers;
use crate::api::http::response::Answer;
use crate::engine::{Held, Live, LiveAlert, LiveGroup, LiveMember, Target, muted_in_all};
use crate::explain::Muted;
use crate::model::{Alert, AlertId, LabelSet, Silence, Timestamp};

/// Holds the most recent [`AlertTable`].
#[derive(Debug, Default)]
pub(crate) struct Boards(Mutex<Option<Arc<Board>>>);

impl Boards {
    /// Returns the table for `live`, building it once for all requests. Building is slow, so call
    /// this on a worker thread.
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

/// An alert's state in the web UI.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum State {
    Firing,
    /// A person has acknowledged the alert, which stops repeat notifications.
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

/// The urgency of an alert, from its `severity` label. There is no standard for the label's values.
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

/// Data derived for one alert.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) state: State,
    pub(super) held: Option<Held>,
    pub(super) acknowledgement: Option<Arc<Silence>>,
    pub(super) severity: Severity,
    pub(super) starts_at: Timestamp,
    /// The inhibition rules whose target matchers the alert matches.
    targets: Arc<[Target]>,
    /// An index into [`AlertTable::rows`].
    pub(super) row: usize,
    memberships: Range<usize>,
}

/// Identifies a display row: the group's labels and the alert name.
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
    /// Parallel to [`Live::alerts`].
    pub(super) entries: Vec<Entry>,
    pub(super) rows: Vec<Row>,
    pub(super) facets: Facets,
    /// Indexed by group.
    muted: Vec<Option<Arc<Muted>>>,
    /// The groups of each alert, in alert order.
    memberships: Vec<Membership>,
    answers: Answers,
}

impl Board {
    /// Builds the table, reusing from `before` what depends only on an alert's labels.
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

    /// Iterates over the alerts with their indexes and entries.
    pub(super) fn alerts(&self) -> impl Iterator<Item = (usize, &LiveAlert, &Entry)> {
        self.live
            .alerts
            .iter()
            .zip(&self.entries)
            .enumerate()
            .map(|(place, (alert, entry))| (place, alert, entry))
    }

    /// Returns an alert's groups, each with what mutes it.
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

    /// Returns the cached response body for `key`, or builds and caches it.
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

/// Returns each alert's index in `before`. Both slices are sorted by ID.
fn places_in(before: &[LiveAlert], alerts: &[LiveAlert]) -> Vec<Option<usize>> {
    let mut rest = before.iter().enumerate().peekable();
    let place = |alert: &LiveAlert| {
        while rest.next_if(|(_, other)| other.id < alert.id).is_some() {}
        rest.next_if(|(_, other)| other.id == alert.id).map(|(place, _)| place)
    };
    alerts.iter().map(place).collect()
}

/// An alert's ID, the index of its group, and its index in that group. The indexes are `u32` to
/// save memory.
type Membership = (AlertId, u32, u32);

/// Returns all group memberships, in the order of [`Live::alerts`].
fn memberships(live: &Live) -> Vec<Membership> {
    let mut memberships = Vec::with_capacity(live.alerts.len());
    for (group, place) in live.groups.iter().zip(0..) {
        memberships
            .extend(group.members.iter().zip(0..).map(|(member, of)| (member.id, place, of)));
    }
    // Each group is already sorted, and a stable sort takes advantage of such runs.
    memberships.sort();
    let mut alerts = live.alerts.iter().peekable();
    memberships.retain(|(id, ..)| {
        while alerts.next_if(|alert| alert.id < *id).is_some() {}
        alerts.peek().is_some_and(|alert| alert.id == *id)
    });
    memberships
}

/// Returns what mutes each group, computed once per route.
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

/// Assigns alerts to display rows.
struct Rows<'a> {
    rows: Vec<Row>,
    /// Indexed by group.
    groups: Vec<RowsOfGroup>,
    /// The rows of groups that lack an `alertname` label, by canonical group and alert name.
    by_name: HashMap<(usize, &'a str), usize>,
}

struct RowsOfGroup {
    /// The index of the first group with the same labels.
    alike: usize,
    /// True if the group's labels include `alertname`.
    is_named: bool,
    /// The row of such a group, once it has been created.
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

    /// Returns the row of an alert, given the indexes of its groups. Users know alerts by name, so
    /// a group is split into one row per name. An alert in several groups appears once, under the
    /// group with the longest label set.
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

/// Returns the value of the `notifies` field.
pub(super) fn who_notifies(live: &Live) -> &'static str {
    match (&live.delivery, live.is_idle) {
        (None, _) => "alertmanagers",
        (Some(delivery), _) if delivery.plan().options().shadow => "shadow",
        (Some(_), true) => "fallback",
        (Some(_), false) => "tocsin",
    }
}
