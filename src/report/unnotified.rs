//! Finds the firings that reached no one without ever becoming overdue: those that ended
//! unconfirmed, and those that must page and stayed muted or discarded.

use std::collections::{BTreeMap, HashMap};

use crate::history::{Activity, NotificationOutcome as Outcome};
use crate::model::Timestamp;

/// The last outcome at each receiver, and its time.
type Receivers = BTreeMap<Option<u32>, (Outcome, Timestamp)>;

/// Returns the kind in the JSON API, the time and the alert of each such firing.
pub(super) fn find(activity: &Activity) -> Vec<(&'static str, Timestamp, u64)> {
    if activity.observed.is_empty() {
        return Vec::new();
    }
    // Whether each firing has ended, by alert and arrival.
    let has_ended: BTreeMap<(u64, Timestamp), bool> = (activity.firings.iter())
        .map(|(alert, firing)| ((*alert, firing.accepted_at), firing.resolved_at.is_some()))
        .collect();
    let mut firings: HashMap<(u64, bool, Timestamp), Receivers> = HashMap::new();
    let firing_at = |alert: u64, at: Timestamp| {
        let mut earlier = has_ended.range((alert, Timestamp::ZERO)..=(alert, at));
        let ((_, arrived_at), has_ended) = earlier.next_back()?;
        Some((alert, *has_ended, *arrived_at))
    };
    for one in &activity.observed {
        let Some(firing) = firing_at(one.alert, one.at) else { continue };
        let receivers = firings.entry(firing).or_default();
        // The state of the whole alert holds only until its receivers are known.
        receivers.remove(&None);
        let last = receivers.entry(one.receiver).or_insert((one.outcome, one.at));
        if !is_notified(last.0) {
            *last = (one.outcome, one.at);
        }
    }
    // What the fallback has paged for did reach a person.
    let own = activity.notifications.iter().filter(|record| !record.is_upstream());
    for record in own.filter(|record| record.delivered_at.is_some()) {
        for firing in record.firing.iter().filter_map(|alert| firing_at(*alert, record.at)) {
            firings.remove(&firing);
        }
    }
    let found = firings.into_iter().filter_map(|((alert, has_ended, _), receivers)| {
        // Another receiver may be the pager.
        let must_page = activity.must_page.contains(&alert);
        let is_unpaged = must_page
            && !receivers.values().any(|(last, _)| is_notified(*last) || last.is_overdue());
        let kinds = receivers.into_values().filter_map(|(outcome, at)| {
            let kind = match outcome {
                Outcome::UpstreamSilenced if must_page => "silenced",
                Outcome::UpstreamInhibited if is_unpaged => "inhibited",
                Outcome::UpstreamMuted if is_unpaged => "muted",
                Outcome::UpstreamNoIntegrations if is_unpaged => "discarded",
                Outcome::UpstreamWaiting
                | Outcome::UpstreamUnknown
                | Outcome::UpstreamNoFailureSeen
                    if has_ended =>
                {
                    "unconfirmed"
                }
                _ => return None,
            };
            Some((kind, at, alert))
        });
        kinds.min()
    });
    found.collect()
}

/// A resolve normally follows a page that the log has overwritten.
const fn is_notified(outcome: Outcome) -> bool {
    matches!(
        outcome,
        Outcome::UpstreamConfirmed | Outcome::UpstreamNotified | Outcome::UpstreamResolved
    )
}
