//! The firing alerts, indexed for the web UI's queries. Each alert has a state, its groups and
//! exactly one display row.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use smol_str::SmolStr;

use super::facets::Facets;
use crate::api::http::cache::ResponseCache;
use crate::api::http::response::Response;
use crate::daemon::{ConfirmationSummary, Handle, UpstreamSilences};
use crate::engine::{
    LiveAlert, LiveGroup, LiveMember, Mode, MuteReason, Pagers, Paging, SilenceScope, StatusView,
    Target, Withheld, muted_in_all,
};
use crate::history::{GroupMute, Reach, leading_page};
use crate::model::{
    Alert, AlertId, Confirmation, ConfirmationState, Judgment, LabelSet, Silence, Timestamp,
    UpstreamMute,
};

/// Holds the most recent [`AlertTable`].
#[derive(Debug, Default)]
pub(crate) struct AlertTableCache(Mutex<Option<Arc<AlertTable>>>);

impl AlertTableCache {
    /// Takes the current state, and returns the function that builds its table once for all
    /// requests. Building is slow, so call that on a worker thread. `None` during shutdown.
    pub(super) async fn loader(
        self: &Arc<Self>,
        daemon: &Handle,
    ) -> Option<impl FnOnce() -> Arc<AlertTable> + use<>> {
        let upstream = daemon.upstream_silences().await;
        let live = daemon.live().await?;
        let (cache, confirmation) = (Arc::clone(self), daemon.confirmation());
        let mut departed = live.alertmanagers.clone();
        departed.retain(|url| !daemon.is_discovered(url));
        let notes = live.delivery.as_ref().map(|it| daemon.change_notes(it)).unwrap_or_default();
        Some(move || cache.of(live, upstream, confirmation, departed, notes))
    }

    fn of(
        &self,
        live: Arc<StatusView>,
        upstream: Option<Arc<UpstreamSilences>>,
        confirmation: Option<Arc<ConfirmationSummary>>,
        departed: Vec<Arc<str>>,
        notes: BTreeMap<SmolStr, String>,
    ) -> Arc<AlertTable> {
        let mut newest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_current = |table: &AlertTable| {
            Arc::ptr_eq(&table.source, &live)
                && table.departed == departed
                && table.notes == notes
                && table.upstream.as_ref().map(Arc::as_ptr) == upstream.as_ref().map(Arc::as_ptr)
                && table.confirmation.as_ref().map(Arc::as_ptr)
                    == confirmation.as_ref().map(Arc::as_ptr)
        };
        match &*newest {
            Some(table) if is_current(table) => Arc::clone(table),
            _ => {
                let table = AlertTable::new(live, upstream, confirmation, newest.as_deref());
                Arc::clone(newest.insert(Arc::new(AlertTable { departed, notes, ..table })))
            }
        }
    }
}

/// An alert's state in the web UI.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AlertState {
    Firing,
    /// A person has acknowledged the alert, which stops repeat notifications.
    Acknowledged,
    Silenced,
    Inhibited,
    Muted,
}

impl AlertState {
    pub(super) const ALL: [Self; 5] =
        [Self::Firing, Self::Acknowledged, Self::Silenced, Self::Inhibited, Self::Muted];

    /// Returns true if nothing keeps the Alertmanagers from paging.
    pub(super) const fn is_unmuted(self) -> bool {
        matches!(self, Self::Firing | Self::Acknowledged)
    }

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
    pub(super) fn of(alert: &Alert) -> Self {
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
    pub(super) state: AlertState,
    pub(super) held: Option<MuteReason>,
    pub(super) acknowledgement: Option<Arc<Silence>>,
    pub(super) severity: Severity,
    pub(super) starts_at: Timestamp,
    /// The inhibition rules whose target matchers the alert matches.
    pub(super) targets: Arc<[Target]>,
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
pub(super) struct AlertTable {
    source: Arc<StatusView>,
    /// `source` with the events that are still forwarded.
    pub(super) live: Arc<StatusView>,
    /// Set if tocsin only forwards alerts.
    pub(super) upstream: Option<Arc<UpstreamSilences>>,
    confirmation: Option<Arc<ConfirmationSummary>>,
    /// The push URLs of the Alertmanagers that have left discovery. The engine keeps an entry's last
    /// ones, so that their successors inherit what is pending.
    pub(super) departed: Vec<Arc<str>>,
    /// Which changes to silences are local or were rejected, by silence ID.
    pub(super) notes: BTreeMap<SmolStr, String>,
    /// Parallel to [`StatusView::alerts`].
    pub(super) entries: Vec<Entry>,
    pub(super) rows: Vec<Row>,
    pub(super) facets: Facets,
    /// Indexed by group.
    muted: Vec<Option<Arc<GroupMute>>>,
    /// The groups of each alert, in alert order.
    memberships: Vec<Membership>,
    /// The alerts that local routes have notified of. Empty unless their pagers are seen too.
    notified: HashSet<AlertId>,
    /// Those of them that have reached a local pager.
    paged: HashSet<AlertId>,
    responses: ResponseCache,
}

impl AlertTable {
    /// The alert's outcome at its pagers, if that is the headline.
    pub(super) fn leading_page(&self, index: usize) -> Option<Judgment<'_>> {
        let alert = &self.live.alerts[index];
        let reach = match (self.paged.contains(&alert.id), self.notified.contains(&alert.id)) {
            (true, _) => Reach::Pager,
            (false, true) => Reach::Chat,
            (false, false) => Reach::NoOne,
        };
        leading_page(alert.facts.as_deref()?, self.live.has_both_paths().then_some(reach))
    }

    /// Builds the table, reusing from `before` what depends only on an alert's labels.
    pub(super) fn new(
        source: Arc<StatusView>,
        upstream: Option<Arc<UpstreamSilences>>,
        confirmation: Option<Arc<ConfirmationSummary>>,
        before: Option<&Self>,
    ) -> Self {
        let live = source.with_still_forwarded();
        let muted = muted(&live);
        let known = indexes_in(before.map_or(&[], |before| &before.live.alerts), &live.alerts);
        let memberships = memberships(&live);
        let id_at = |index: usize| memberships.get(index).map(|(id, ..)| *id);

        let mut rows = RowBuilder::new(&live.groups);
        let mut end = 0;
        let mut entries = Vec::with_capacity(live.alerts.len());
        for (index, alert) in live.alerts.iter().enumerate() {
            let before =
                before.zip(known[index]).map(|(before, index)| (before, &before.entries[index]));
            let begin = end;
            while id_at(end) == Some(alert.id) {
                end += 1;
            }
            let groups = || memberships[begin..end].iter().map(|(_, group, _)| *group as usize);

            let targets =
                live.targets(alert, before.map(|(before, entry)| (&*before.live, &entry.targets)));
            let held = live.mute_reason(alert, &targets).or_else(|| {
                let silences = upstream.as_ref()?.muting(&alert.alert).iter();
                silences.max_by_key(|silence| silence.ends_at).cloned().map(MuteReason::Silenced)
            });
            let acknowledgement = live.acknowledgement(alert).cloned();
            let active = groups().filter(|group| !live.groups[*group].leaves(alert));
            let is_muted = muted_in_all(active.map(|group| muted[group].as_ref())).is_some();
            let states =
                confirmation.as_ref().map_or(&[][..], |it| it.states.of(&alert.alert.labels));

            let unmuted = if acknowledgement.is_some() {
                AlertState::Acknowledged
            } else {
                AlertState::Firing
            };
            entries.push(Entry {
                state: match &held {
                    Some(MuteReason::Silenced(_)) if is_silenced(&live, alert) => {
                        AlertState::Silenced
                    }
                    Some(MuteReason::Silenced(_)) => muted_upstream(states).unwrap_or(unmuted),
                    Some(MuteReason::Inhibited(_)) => AlertState::Inhibited,
                    None if is_muted => AlertState::Muted,
                    None if let Some(state) = muted_by_copy(live.withheld(alert.id)) => state,
                    None if let Some(state) = muted_upstream(states) => state,
                    None => unmuted,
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

        let rows = rows.rows;
        let facets = Facets::of(&live.alerts, before.map(|before| &before.facets), &known);
        let notified = |pagers: &Pagers| {
            let is_needed = live.has_outcomes && live.has_both_paths();
            if is_needed { live.notified_at(pagers) } else { HashSet::new() }
        };
        let pagers = confirmation.as_ref().map(|summary| &summary.paging.flags().pagers);
        Self {
            entries,
            rows,
            facets,
            muted,
            memberships,
            notified: notified(&Pagers::All),
            paged: notified(pagers.unwrap_or(&Pagers::All)),
            responses: ResponseCache::default(),
            departed: Vec::new(),
            notes: BTreeMap::new(),
            source,
            live,
            upstream,
            confirmation,
        }
    }

    /// What the Alertmanagers' logs show about an alert. Empty without `--delivery.confirm`.
    pub(super) fn confirmations(&self, alert: &LiveAlert) -> &[Confirmation] {
        self.confirmation.as_ref().map_or(&[], |summary| summary.states.of(&alert.alert.labels))
    }

    /// `None` without `--delivery.confirm`.
    pub(super) fn paging(&self) -> Option<&Paging> {
        self.confirmation.as_ref().map(|summary| &*summary.paging)
    }

    /// Iterates over the alerts with their indexes and entries.
    pub(super) fn alerts(&self) -> impl Iterator<Item = (usize, &LiveAlert, &Entry)> {
        self.live
            .alerts
            .iter()
            .zip(&self.entries)
            .enumerate()
            .map(|(index, (alert, entry))| (index, alert, entry))
    }

    /// Returns an alert's groups, each with what mutes it.
    pub(super) fn groups(
        &self,
        entry: &Entry,
    ) -> impl Iterator<Item = (&LiveGroup, LiveMember, Option<&GroupMute>)> {
        let memberships = self.memberships[entry.memberships.clone()].iter();
        memberships.map(|(_, group, index)| {
            let (group, muted) = (&self.live.groups[*group as usize], &self.muted[*group as usize]);
            (group, group.members[*index as usize], muted.as_deref())
        })
    }

    /// Returns the labels that all the alerts at `indexes` share.
    pub(super) fn common_labels<'a>(
        &self,
        indexes: impl IntoIterator<Item = &'a usize>,
    ) -> LabelSet {
        let mut all = indexes.into_iter().map(|index| &self.live.alerts[*index].alert.labels);
        let mut common: Vec<_> = all.next().into_iter().flatten().collect();
        for labels in all {
            let mut rest = labels.iter().peekable();
            common.retain(|label| {
                while rest.next_if(|other| other.0 < label.0).is_some() {}
                rest.next_if_eq(label).is_some()
            });
        }
        common.into_iter().collect()
    }

    /// Returns the cached response body for `key`, or builds and caches it.
    pub(super) fn cached(
        &self,
        key: &str,
        make: impl FnOnce() -> Result<Bytes, Box<Response>>,
    ) -> Result<Bytes, Box<Response>> {
        if let Some(body) = self.responses.get(key) {
            return Ok(body);
        }
        let body = make()?;
        self.responses.insert(key.to_owned(), body.clone());
        Ok(body)
    }
}

/// Returns each alert's index in `before`. Both slices are sorted by ID.
fn indexes_in(before: &[LiveAlert], alerts: &[LiveAlert]) -> Vec<Option<usize>> {
    let mut rest = before.iter().enumerate().peekable();
    let index = |alert: &LiveAlert| {
        while rest.next_if(|(_, other)| other.id < alert.id).is_some() {}
        rest.next_if(|(_, other)| other.id == alert.id).map(|(index, _)| index)
    };
    alerts.iter().map(index).collect()
}

/// An alert's ID, the index of its group, and its index in that group. The indexes are `u32` to
/// save memory.
type Membership = (AlertId, u32, u32);

/// Returns all group memberships, in the order of [`StatusView::alerts`].
fn memberships(live: &StatusView) -> Vec<Membership> {
    let mut memberships = Vec::with_capacity(live.alerts.len());
    for (group, index) in live.groups.iter().zip(0..) {
        memberships
            .extend(group.members.iter().zip(0..).map(|(member, of)| (member.id, index, of)));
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
fn muted(live: &StatusView) -> Vec<Option<Arc<GroupMute>>> {
    let mut by_route = HashMap::new();
    let groups = live.groups.iter();
    groups
        .map(|group| {
            let mute = || GroupMute::of(live, group).map(Arc::new);
            by_route.entry(Arc::as_ptr(&group.options)).or_insert_with(mute).clone()
        })
        .collect()
}

/// Assigns alerts to display rows.
struct RowBuilder<'a> {
    rows: Vec<Row>,
    /// Indexed by group.
    groups: Vec<GroupRow>,
    /// The rows of groups that lack an `alertname` label, by canonical group and alert name.
    by_name: HashMap<(usize, &'a str), usize>,
}

struct GroupRow {
    /// The index of the first group with the same labels.
    canonical: usize,
    /// True if the group's labels include `alertname`.
    has_alertname: bool,
    /// The row of such a group, once it has been created.
    row: Option<usize>,
}

impl<'a> RowBuilder<'a> {
    fn new(groups: &[LiveGroup]) -> Self {
        let mut by_labels: HashMap<&LabelSet, usize> = HashMap::with_capacity(groups.len());
        let groups = groups.iter().enumerate().map(|(index, group)| GroupRow {
            canonical: *by_labels.entry(&group.labels).or_insert(index),
            has_alertname: group.labels.get("alertname").is_some(),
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
        let canonical = group.map_or(usize::MAX, |group| self.groups[group].canonical);
        let mut new = |name| {
            self.rows.push(Row {
                group: group.map(|group| all[group].labels.clone()).unwrap_or_default(),
                name,
            });
            self.rows.len() - 1
        };
        if let Some(known) = self.groups.get_mut(canonical).filter(|group| group.has_alertname) {
            return *known.row.get_or_insert_with(|| new(None));
        }
        let name = alert.name();
        *self
            .by_name
            .entry((canonical, name))
            .or_insert_with(|| new((!name.is_empty()).then(|| name.into())))
    }
}

/// Returns the value of the `notifies` field.
pub(super) fn who_notifies(live: &StatusView) -> &'static str {
    match live.mode() {
        Mode::Backup if !live.is_idle => Mode::Always.who(),
        mode => mode.who(),
    }
}

/// Returns false if an alert's silences mute only tocsin, so that an Alertmanager still pages. An alert
/// that needs the backup gets no page from one, so there a handover may still be waiting.
fn is_silenced(live: &StatusView, alert: &LiveAlert) -> bool {
    let Some(table) = live.delivery.as_ref().map(|delivery| delivery.silences()) else {
        return true;
    };
    let silences = live.silences(alert);
    let is_waiting = |it: &&Arc<Silence>| table.owners().scope(it) == SilenceScope::Waiting;
    table.mute_alertmanagers(&silences, &alert.alert.labels)
        || (!alert.is_left_to_alertmanager && silences.iter().any(is_waiting))
}

/// Returns the state of an alert that the copy of the Alertmanagers' rules mutes in an outage.
fn muted_by_copy(withheld: Option<&Withheld>) -> Option<AlertState> {
    match withheld? {
        Withheld::Inhibited { .. } => Some(AlertState::Inhibited),
        Withheld::TimeMuted { .. } => Some(AlertState::Muted),
        _ => None,
    }
}

/// Returns the state of an alert that the Alertmanagers mute for all its integrations.
fn muted_upstream(confirmations: &[Confirmation]) -> Option<AlertState> {
    let states = confirmations.iter().map(|one| match &one.state {
        ConfirmationState::Muted(UpstreamMute::Silence(_)) => Some(AlertState::Silenced),
        ConfirmationState::Muted(UpstreamMute::Inhibition(_)) => Some(AlertState::Inhibited),
        ConfirmationState::Muted(UpstreamMute::Time(_)) => Some(AlertState::Muted),
        _ => None,
    });
    states.reduce(|first, other| other.and(first))?
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ConfirmationSubject;

    #[test]
    fn an_alert_is_muted_upstream_only_if_every_integration_is() {
        let of = |state| Confirmation::new("".into(), ConfirmationSubject::Alert, state);
        let paged = of(ConfirmationState::Confirmed { at: Timestamp::ZERO });
        assert_eq!(muted_upstream(&[]), None);
        for (mute, state) in [
            (UpstreamMute::Silence("id".into()), AlertState::Silenced),
            (UpstreamMute::Inhibition("00ff".into()), AlertState::Inhibited),
            (UpstreamMute::Time("nights".into()), AlertState::Muted),
        ] {
            let muted = of(ConfirmationState::Muted(mute));
            assert_eq!(muted_upstream(&[muted.clone(), muted.clone()]), Some(state));
            assert_eq!(muted_upstream(&[muted.clone(), paged.clone()]), None);
            assert_eq!(muted_upstream(&[paged.clone(), muted]), None);
        }
    }
}
