//! Finds the firings that should have paged, and who got each.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use serde::Serialize;

use crate::engine::Paging;
use crate::history::{
    Activity, ActivityRecord, NotificationOutcome as Outcome, Observed, RecordedFiring,
};
use crate::model::{CountedRequests, HashedMap, Timestamp};

/// The most serious comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Got {
    NoOne,
    Backup,
    Unknown,
    NoFailureSeen,
    Pager,
    /// No page was due. The table leaves it out.
    Muted,
}

#[derive(Debug)]
pub(super) struct Paged<'a> {
    pub(super) alert: u64,
    pub(super) starts_at: Timestamp,
    /// The first page to those who got it, or else the firing's arrival.
    pub(super) at: Timestamp,
    pub(super) got: Got,
    pub(super) receivers: BTreeSet<&'a str>,
    pub(super) why: String,
}

/// What the history has about one firing. The lists are oldest first.
#[derive(Debug, Default)]
struct Firing<'a> {
    times: RecordedFiring,
    observed: Vec<&'a Observed>,
    /// The notifications by tocsin and its peers.
    own: Vec<&'a ActivityRecord>,
    is_forwarded: bool,
    /// When the fallback last found it muted.
    muted_at: Option<Timestamp>,
    is_acknowledged: bool,
    /// Whether the backup's incident from an earlier firing was still open.
    has_open_incident: bool,
}

/// The firings of each alert that may have had to page, oldest first.
struct Firings<'a>(HashedMap<Vec<Firing<'a>>>);

pub(super) fn find<'a>(
    activity: &'a Activity,
    paging: &Paging,
    until: Timestamp,
) -> Vec<Paged<'a>> {
    let mut found = Vec::new();
    for (alert, firings) in Firings::of(activity).0 {
        let is_exempt = activity.labels.get(&alert).is_some_and(|labels| paging.is_exempt(labels));
        for firing in firings.iter().filter(|firing| !is_exempt || !firing.own.is_empty()) {
            let result = firing.delivered().or_else(|| firing.undelivered(activity, alert, until));
            let Some((got, why)) = result else { continue };
            let at = match got {
                Got::Pager => firing.pages().next().map(|page| page.at),
                _ => firing.backup_pages().filter_map(|page| page.delivered_at).min(),
            };
            let at = at.unwrap_or(firing.times.accepted_at);
            let pagers = Vec::from_iter(firing.receivers(Got::Pager));
            let why = if got == Got::Backup
                && let Some(page) = firing.pages().next()
            {
                let when = if page.at < at { "earlier" } else { "later" };
                format!("{why}. A page reached {} {when}", pagers.join(", "))
            } else if firing.had_success_before_backup() {
                format!("{why}. The pager may have got it before that")
            } else {
                why.to_owned()
            };
            let (starts_at, receivers) = (firing.times.starts_at, firing.receivers(got));
            found.push(Paged { alert, starts_at, at, got, receivers, why });
        }
    }
    found.sort_by_key(|paged| (paged.at, paged.alert));
    found
}

impl<'a> Firings<'a> {
    fn of(activity: &'a Activity) -> Self {
        let own = || activity.notifications.iter().filter(|record| !record.is_upstream());
        let at_pagers = activity.observed.iter().filter(|one| one.pager.is_some());
        let alerts = (activity.group_waits.keys().copied())
            .chain(activity.must_page.iter().copied())
            .chain(at_pagers.map(|one| one.alert))
            .chain(own().flat_map(|record| record.counted()));
        let mut all = Self(alerts.map(|alert| (alert, Vec::with_capacity(1))).collect());
        let not_forwarded: HashSet<_> = activity.not_forwarded.iter().collect();
        for &(alert, times) in &activity.firings {
            let Some(firings) = all.0.get_mut(&alert) else { continue };
            let is_forwarded = !not_forwarded.contains(&(alert, times.accepted_at));
            match firings.last_mut() {
                Some(last) if times.resumes(&last.times) => {
                    last.times.resolved_at = times.resolved_at;
                    last.is_forwarded |= is_forwarded;
                }
                _ => firings.push(Firing { times, is_forwarded, ..Firing::default() }),
            }
        }
        for one in &activity.observed {
            all.update(one.alert, one.at, |firing| firing.observed.push(one));
        }
        for record in own() {
            for alert in record.counted() {
                all.update(alert, record.at, |firing| firing.own.push(record));
            }
        }
        for &(alert, at) in &activity.muted {
            all.update(alert, at, |firing| firing.muted_at = firing.muted_at.max(Some(at)));
        }
        for &(alert, at) in &activity.already_notified {
            all.update(alert, at, |firing| firing.has_open_incident = true);
        }
        for &(alert, _, at) in &activity.acknowledgements {
            all.update(alert, at, |firing| firing.is_acknowledged = true);
        }
        all
    }

    /// Changes the alert's last firing that had begun at this time.
    fn update(&mut self, alert: u64, at: Timestamp, change: impl FnOnce(&mut Firing<'a>)) {
        let Some(firings) = self.0.get_mut(&alert) else { return };
        let begun =
            firings.partition_point(|it| it.times.began().unix_millis() <= at.unix_millis());
        if let Some(firing) = firings[..begun].last_mut() {
            change(firing);
        }
    }
}

impl<'a> Firing<'a> {
    fn at_pagers(&self) -> impl DoubleEndedIterator<Item = &'a Observed> {
        self.observed.iter().copied().filter(|one| one.pager.is_some())
    }

    fn pages(&self) -> impl Iterator<Item = &'a Observed> {
        self.at_pagers().filter(|one| {
            one.is_firing
                && matches!(one.outcome, Outcome::UpstreamConfirmed | Outcome::UpstreamNotified)
        })
    }

    fn backup_pages(&self) -> impl Iterator<Item = &'a ActivityRecord> {
        self.own.iter().copied().filter(|record| record.delivered_at.is_some())
    }

    fn overdue(&self) -> Option<&'a Observed> {
        self.at_pagers().rfind(|one| one.outcome.is_overdue())
    }

    /// What the counters last showed.
    fn requests(&self) -> Option<CountedRequests> {
        self.at_pagers().rev().find_map(|one| one.pager.as_ref()?.requests)
    }

    fn had_success_before_backup(&self) -> bool {
        let Some(backup) = self.backup_pages().next() else { return false };
        if self.overdue().is_some() || self.pages().next().is_some() {
            return false;
        }
        let earlier = self.at_pagers().filter(|one| one.at < backup.at);
        earlier.filter_map(|one| one.pager.as_ref()?.requests).any(CountedRequests::ends_in_success)
    }

    fn receivers(&self, got: Got) -> BTreeSet<&'a str> {
        let name = |one: &'a Observed| Some(one.pager.as_ref()?.receiver.as_str());
        match got {
            Got::Backup => self.backup_pages().map(|page| page.receiver.as_str()).collect(),
            Got::Pager => self.pages().filter_map(name).collect(),
            Got::NoOne | Got::Unknown | Got::NoFailureSeen | Got::Muted => BTreeSet::new(),
        }
    }

    fn delivered(&self) -> Option<(Got, &'a str)> {
        let was_overdue = self.overdue().is_some();
        Some(match (self.pages().next(), self.backup_pages().next()) {
            (None, None) => return None,
            (Some(page), Some(backup)) if page.at < backup.at && !was_overdue => {
                (Got::Pager, "The backup repeated it in an outage")
            }
            (_, Some(backup)) => (Got::Backup, &*backup.fallback_reason),
            (Some(_), None) if was_overdue => (Got::Pager, "A pager missed its deadline"),
            (Some(_), None) => (Got::Pager, ""),
        })
    }

    /// Returns `None` if it is not for a pager, or is too short for a page so far.
    fn undelivered(
        &self,
        activity: &Activity,
        alert: u64,
        until: Timestamp,
    ) -> Option<(Got, &'a str)> {
        if self.has_open_incident && (self.overdue().is_some() || !self.is_forwarded) {
            return Some((Got::Backup, "No new page: an earlier firing's incident was still open"));
        }
        if !self.own.is_empty() {
            return Some((Got::NoOne, "The backup failed too"));
        }
        if let Some(overdue) = self.overdue() {
            return Some(match &overdue.pager {
                _ if self.is_acknowledged => (Got::NoOne, "Overdue, but acknowledged in tocsin"),
                _ if overdue.outcome == Outcome::UpstreamMisrouted => {
                    (Got::NoOne, "No route to a pager")
                }
                Some(pager) if pager.is_uncertain => (Got::Unknown, "The pager may have missed it"),
                _ => (Got::NoOne, "Overdue at the pager, and the backup was not paged"),
            });
        }
        if self.at_pagers().any(|one| one.outcome == Outcome::UpstreamNoFailureSeen) {
            return Some(by_counters(self.requests()));
        }
        let state = self.state();
        if let Some(why) = self.mute(state) {
            if state.is_some_and(|it| it.is_by_counters() && it.outcome != Outcome::UpstreamWaiting)
            {
                return Some((
                    Got::NoFailureSeen,
                    "Requests of the pager's type succeeded before it was muted",
                ));
            }
            let must_page = activity.must_page.contains(&alert);
            return Some((if must_page { Got::NoOne } else { Got::Muted }, why));
        }
        // The routes of that time count if they were recorded, and otherwise the present ones.
        let group_wait = activity.group_waits.get(&alert).copied();
        let pages = match state {
            Some(state) if state.pager.is_some() || state.receiver.is_some() => {
                state.pager.is_some()
            }
            _ => group_wait.is_some(),
        };
        let lasted = self.times.resolved_at.unwrap_or(until).since(self.times.began());
        if !pages || lasted <= group_wait.unwrap_or_default() {
            return None;
        }
        self.unconfirmed(state)
    }

    /// The last state at a pager, unmuted if possible, or else the last state of all.
    fn state(&self) -> Option<&'a Observed> {
        let is_state = |one: &&Observed| one.outcome.is_confirmation();
        // An outage makes every state unknown, but does not undo what was known.
        let known =
            self.at_pagers().filter(is_state).filter(|it| it.outcome != Outcome::UpstreamUnknown);
        let last: BTreeMap<_, _> = known.map(|one| (one.receiver, one)).collect();
        let at_pager = last.into_values().max_by_key(|one| one.outcome == Outcome::UpstreamWaiting);
        at_pager
            .or_else(|| self.at_pagers().rfind(is_state))
            .or_else(|| self.observed.iter().copied().rfind(is_state))
    }

    fn mute(&self, state: Option<&Observed>) -> Option<&'static str> {
        let known = state.filter(|state| state.outcome != Outcome::UpstreamUnknown);
        if self.muted_at > known.map(|state| state.at) {
            return Some("Must page, but silenced, inhibited or muted during an outage");
        }
        match state?.outcome {
            Outcome::UpstreamSilenced => Some("Must page, but silenced"),
            Outcome::UpstreamInhibited => Some("Must page, but inhibited"),
            Outcome::UpstreamMuted => Some("Must page, but muted"),
            Outcome::UpstreamNoIntegrations => Some("Must page, but discarded"),
            _ => None,
        }
    }

    /// For a firing that outlasted `group_wait` unmuted, and never reached its deadline.
    fn unconfirmed(&self, state: Option<&Observed>) -> Option<(Got, &'static str)> {
        if self.is_acknowledged && !self.is_forwarded {
            return Some((
                Got::NoOne,
                "No Alertmanager accepted it, but it was acknowledged in tocsin",
            ));
        }
        if !self.is_forwarded && self.at_pagers().next().is_none() {
            return Some((Got::NoOne, "No Alertmanager accepted it, and the backup was not paged"));
        }
        if self.observed.last().is_some_and(|one| one.outcome == Outcome::UpstreamUnknown) {
            let why = "tocsin could not read what Alertmanager did, and the backup was not paged";
            return Some((Got::Unknown, why));
        }
        let pager = state.and_then(|state| state.pager.as_ref());
        if self.times.resolved_at.is_none()
            && pager?.requests != Some(CountedRequests::AllSucceeded)
        {
            return None;
        }
        Some(match pager {
            Some(pager) if pager.requests_failed => {
                (Got::NoOne, "It ended before the deadline, at a failing pager")
            }
            Some(pager) if pager.receiver.is_empty() => (Got::NoOne, "No route to a pager"),
            Some(pager) if pager.is_uncertain => by_counters(pager.requests),
            Some(pager)
                if pager.ended_unsent && pager.requests == Some(CountedRequests::NoneSucceeded) =>
            {
                (Got::NoOne, describe(pager.requests))
            }
            Some(pager) if pager.ended_unsent => {
                (Got::NoOne, "It ended before Alertmanager paged, and before the deadline")
            }
            _ => (Got::Unknown, "It ended before tocsin read what Alertmanager did"),
        })
    }
}

/// For a firing that was not overdue, and of which only the counters tell.
fn by_counters(requests: Option<CountedRequests>) -> (Got, &'static str) {
    let has_failure = requests.is_some_and(CountedRequests::has_failure);
    (if has_failure { Got::Unknown } else { Got::NoFailureSeen }, describe(requests))
}

const fn describe(requests: Option<CountedRequests>) -> &'static str {
    match requests {
        None => "",
        Some(CountedRequests::Nothing) => "No request to the pager was counted",
        Some(CountedRequests::AllSucceeded) => "Requests of the pager's type succeeded meanwhile",
        Some(CountedRequests::Recovered) => {
            "Requests to the pager failed at first, and then succeeded"
        }
        Some(CountedRequests::FailedLater) => {
            "A request to the pager succeeded, and a later one failed"
        }
        Some(CountedRequests::AllFailed | CountedRequests::NoneSucceeded) => {
            "All requests of the pager's type failed"
        }
        Some(CountedRequests::SomeFailed) => {
            "Requests of the pager's type failed, possibly for other alerts"
        }
    }
}
