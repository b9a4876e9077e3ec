//! Finds the firings that reached no one, for a tocsin with local routes.

use std::collections::BTreeSet;

use super::should_page::Paged;
use crate::history::Activity;
use crate::model::{Outcome, PageEvidence, Timestamp};

/// The alert and the arrival of each such firing.
pub(super) fn find(activity: &Activity, paged: &[Paged]) -> Vec<(u64, Timestamp)> {
    let mut unreached = BTreeSet::from_iter(activity.not_forwarded.iter().copied());
    for Paged { firing, answer, .. } in paged {
        let key = (firing.alert, firing.times.accepted_at);
        let is_logged = firing.facts.pagers.iter().any(|it| it.evidence == PageEvidence::Logged);
        if answer.outcome == Outcome::Missed && !is_logged && firing.local.is_empty() {
            unreached.insert(key);
        } else {
            unreached.remove(&key);
        }
    }

    let alerts = BTreeSet::from_iter(unreached.iter().map(|(alert, _)| *alert));
    let firings = activity.firings.iter().filter(|(alert, _)| alerts.contains(alert));
    let arrivals = BTreeSet::from_iter(firings.map(|(alert, times)| (*alert, times.accepted_at)));
    let own = activity.notifications.iter().filter(|it| !it.is_upstream());
    for notification in own.filter(|it| it.delivered_at.is_some()) {
        for &alert in &notification.firing {
            let mut earlier = arrivals.range((alert, Timestamp::ZERO)..=(alert, notification.at));
            if let Some(key) = earlier.next_back() {
                unreached.remove(key);
            }
        }
    }
    unreached.into_iter().collect()
}
