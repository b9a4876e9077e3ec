//! Finds the firings that reached no one, for a tocsin with local routes.

use std::collections::{BTreeMap, BTreeSet};

use super::should_page::Paged;
use crate::history::Activity;
use crate::model::{AtReceivers, FiringRecord, Forwarding, Timestamp};

/// The alert and the arrival of each such firing.
pub(super) fn find(activity: &Activity, paged: &[Paged]) -> Vec<(u64, Timestamp)> {
    let unforwarded = FiringRecord { forwarding: Forwarding::GivenUp, ..FiringRecord::default() };
    let mut records =
        BTreeMap::from_iter(activity.not_forwarded.iter().map(|key| (*key, unforwarded.clone())));
    for Paged { firing, .. } in paged {
        let (key, record) = ((firing.alert, firing.times.accepted_at), firing.record(false));
        if record.has_reached_no_one() || records.contains_key(&key) {
            records.insert(key, record);
        }
    }

    let alerts = BTreeSet::from_iter(records.keys().map(|(alert, _)| *alert));
    let firings = activity.firings.iter().filter(|(alert, _)| alerts.contains(alert));
    let arrivals = BTreeSet::from_iter(firings.map(|(alert, times)| (*alert, times.accepted_at)));
    let own = activity.notifications.iter().filter(|it| !it.is_upstream());
    for notification in own.filter(|it| it.delivered_at.is_some()) {
        for &alert in &notification.firing {
            let mut earlier = arrivals.range((alert, Timestamp::ZERO)..=(alert, notification.at));
            if let Some(record) = earlier.next_back().and_then(|key| records.get_mut(key)) {
                record.own = AtReceivers::Notified(vec![notification.receiver.to_string()]);
            }
        }
    }
    records.into_iter().filter(|(_, it)| it.has_reached_no_one()).map(|(key, _)| key).collect()
}
