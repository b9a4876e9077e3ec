//! Finds the firings that reached no one without ever becoming overdue: those that ended
//! unconfirmed, and those that must page and stayed muted or discarded. A pager's firing is judged
//! by its facts.

use std::collections::{BTreeMap, HashMap};

use crate::history::{Activity, NotificationOutcome as Outcome};
use crate::model::{PageRoute, Timestamp};

/// The last outcome at each receiver, and its time.
type Receivers = BTreeMap<Option<u32>, (Outcome, Timestamp)>;

pub(super) struct UnnotifiedFiring {
    /// As in the JSON API.
    pub(super) kind: &'static str,
    pub(super) at: Timestamp,
    pub(super) alert: u64,
}

pub(super) fn find(activity: &Activity, receiver: Option<&str>) -> Vec<UnnotifiedFiring> {
    if activity.observed.is_empty() {
        return Vec::new();
    }

    let by_arrival: BTreeMap<_, _> = (activity.firings.iter())
        .map(|(alert, times)| ((*alert, times.accepted_at), times))
        .collect();
    let mut firings: HashMap<(u64, Timestamp), Receivers> = HashMap::new();
    let firing_at = |alert: u64, at: Timestamp| {
        by_arrival.range((alert, Timestamp::ZERO)..=(alert, at)).next_back().map(|(key, _)| *key)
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

    // What the backup has paged for did reach a person.
    let own = activity.notifications.iter().filter(|record| !record.is_upstream());
    for record in own.filter(|record| record.delivered_at.is_some()) {
        for firing in record.firing.iter().filter_map(|alert| firing_at(*alert, record.at)) {
            firings.remove(&firing);
        }
    }

    let found = firings.into_iter().filter_map(|(key @ (alert, _), receivers)| {
        let (times, must_page) = (by_arrival.get(&key)?, activity.must_page.contains(&alert));
        let has_ended = times.resolved_at.is_some();
        let last_at = receivers.values().map(|(_, at)| *at).max()?;
        let facts = activity.facts.of(alert, times.pushed_start());
        let facts = facts.filter(|it| it.route == PageRoute::Pagers);
        let (kind, at) = match facts.and_then(|it| it.at_receiver(receiver)) {
            Some(facts) => (facts.unnotified_kind(must_page, has_ended)?, last_at),
            None => by_states(receivers, must_page, has_ended)?,
        };
        Some(UnnotifiedFiring { kind, at, alert })
    });
    found.collect()
}

/// For a firing that reaches no pager, or is from a release without facts.
fn by_states(
    receivers: Receivers,
    must_page: bool,
    has_ended: bool,
) -> Option<(&'static str, Timestamp)> {
    // Another receiver may be the pager.
    let is_unpaged =
        must_page && !receivers.values().any(|(last, _)| is_notified(*last) || last.is_overdue());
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
        Some((kind, at))
    });
    kinds.min()
}

/// A resolve normally follows a page that the log has overwritten.
const fn is_notified(outcome: Outcome) -> bool {
    matches!(
        outcome,
        Outcome::UpstreamConfirmed | Outcome::UpstreamNotified | Outcome::UpstreamResolved
    )
}
