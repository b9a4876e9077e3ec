//! Finds the pages that were late or never delivered.
//!
//! A failing page is sent again at every flush, each time as a new notification. So this follows
//! each firing at each integration, from its first failure to its delivery.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use crate::history::{Activity, ActivityRecord};
use crate::model::{HashedMap, LATE_AFTER, Timestamp};

/// The alerts of one notification that were late, or those that were never delivered.
#[derive(Debug)]
pub(super) struct TroubledPage<'a> {
    /// The first notification that had these alerts.
    pub(super) record: &'a ActivityRecord,
    pub(super) alerts: Vec<u64>,
    /// The longest delay. `None` if the alerts were not delivered.
    pub(super) delay: Option<Duration>,
    /// True if a failed request with one of the alerts got no response.
    pub(super) may_have_arrived: bool,
    /// The receivers to which the backup delivered one of the alerts in place of an Alertmanager.
    pub(super) instead: BTreeSet<&'a str>,
}

/// One firing at one integration.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Key<'a> {
    /// Whether an Alertmanager sends, and not tocsin.
    is_upstream: bool,
    receiver: &'a str,
    integration: &'a str,
    alert: u64,
    starts_at: Timestamp,
}

/// A page that has not been delivered yet.
#[derive(Debug, Clone, Copy)]
struct Pending {
    /// The index of its first notification.
    first: usize,
    may_have_arrived: bool,
}

/// Returns the problems, oldest first.
pub(super) fn find(activity: &Activity) -> Vec<TroubledPage<'_>> {
    let records = &activity.notifications;
    let starts = Starts::of_troubled(activity);
    let mut pending: HashMap<Key<'_>, Pending> = HashMap::new();
    let mut problems = BTreeMap::new();
    let backup = backup_pages(records, &starts);

    let mut add =
        |page: Pending, Key { alert, starts_at, .. }: Key<'_>, delay: Option<Duration>| {
            let record = &records[page.first];
            let new = TroubledPage {
                record,
                alerts: Vec::new(),
                delay,
                may_have_arrived: false,
                instead: BTreeSet::new(),
            };
            let problem = problems.entry((page.first, delay.is_some())).or_insert(new);
            problem.alerts.push(alert);
            if record.is_upstream()
                && let Some(receivers) = backup.get(&(alert, starts_at))
            {
                problem.instead.extend(receivers);
            }
            problem.delay = problem.delay.max(delay);
            problem.may_have_arrived |=
                page.may_have_arrived && !activity.is_certainly_unsent(record, alert, starts_at);
        };

    for (index, record) in records.iter().enumerate() {
        if let Some(trouble) = &record.trouble {
            for key in trouble.new_alerts.iter().filter_map(|alert| starts.key(record, *alert)) {
                let new = Pending { first: index, may_have_arrived: false };
                pending.entry(key).or_insert(new).may_have_arrived |= trouble.may_have_arrived;
            }
        }

        let Some(delivered_at) = record.delivered_at else { continue };
        for &alert in &record.firing {
            let key = starts.key(record, alert);
            let Some((key, page)) = key.and_then(|key| pending.remove_entry(&key)) else {
                continue;
            };
            let delay = delivered_at.since(records[page.first].at);
            if delay > LATE_AFTER || record.is_upstream() {
                add(page, key, Some(delay));
            }
        }
    }

    // A page that is still pending was never delivered.
    for (key, page) in pending {
        add(page, key, None);
    }
    problems.into_values().collect()
}

/// Returns the receivers that the backup paged for each troubled firing, by alert and `startsAt`.
/// Empty unless an Alertmanager missed a page.
fn backup_pages<'a>(
    records: &'a [ActivityRecord],
    starts: &Starts,
) -> HashMap<(u64, Timestamp), BTreeSet<&'a str>> {
    let mut pages: HashMap<_, BTreeSet<_>> = HashMap::new();
    if !records.iter().any(|it| it.is_upstream() && it.trouble.is_some()) {
        return pages;
    }
    for record in records.iter().filter(|it| it.is_backup && it.delivered_at.is_some()) {
        for Key { alert, starts_at, .. } in
            record.firing.iter().filter_map(|it| starts.key(record, *it))
        {
            pages.entry((alert, starts_at)).or_default().insert(record.receiver.as_str());
        }
    }
    pages
}

/// When each firing of an alert arrived, and its `startsAt`, oldest first.
struct Starts(HashedMap<Vec<(Timestamp, Timestamp)>>);

impl Starts {
    fn of_troubled(activity: &Activity) -> Self {
        let troubles = activity.notifications.iter().filter_map(|record| record.trouble.as_ref());
        let alerts = troubles.flat_map(|trouble| &trouble.new_alerts);
        let mut starts: HashedMap<Vec<_>> = alerts.map(|alert| (*alert, Vec::new())).collect();
        for (alert, firing) in &activity.firings {
            if let Some(starts) = starts.get_mut(alert) {
                starts.push((firing.accepted_at, firing.pushed_start()));
            }
        }
        Self(starts)
    }

    /// Returns `None` for an alert that never had trouble.
    fn key<'a>(&self, record: &'a ActivityRecord, alert: u64) -> Option<Key<'a>> {
        let starts = self.0.get(&alert)?;
        let arrived = starts.partition_point(|(arrived_at, _)| *arrived_at <= record.at);
        let starts_at = starts.get(arrived.saturating_sub(1)).map_or(Timestamp::ZERO, |one| one.1);
        let (receiver, integration) = (record.receiver.as_str(), record.integration.as_str());
        Some(Key { is_upstream: record.is_upstream(), receiver, integration, alert, starts_at })
    }
}
