//! Finds the firings that reached no one, for a tocsin with local routes.
//!
//! Either path is enough there. A firing that no Alertmanager accepted, or whose page Alertmanager
//! missed, may still have reached a local receiver.

use std::collections::BTreeSet;

use super::response::Got;
use super::should_page::Paged;
use crate::history::Activity;
use crate::model::{PageEvidence, PageOutcome, Timestamp};

/// The alert and the arrival of each such firing.
pub(super) fn find(activity: &Activity, paged: &[Paged]) -> Vec<(u64, Timestamp)> {
    let missed = paged.iter().filter(|it| {
        let mut pagers = it.firing.facts.pagers.iter();
        it.outcome == PageOutcome::Missed && pagers.all(|it| it.evidence != PageEvidence::Logged)
    });
    let missed = missed.map(|it| (it.firing.alert, it.firing.times.accepted_at));
    let mut unreached = BTreeSet::from_iter(missed.chain(activity.not_forwarded.iter().copied()));
    // A muted firing would not have paged without the outage either.
    for muted in paged.iter().filter(|it| it.got == Got::Muted) {
        unreached.remove(&(muted.firing.alert, muted.firing.times.accepted_at));
    }

    let alerts = BTreeSet::from_iter(unreached.iter().map(|(alert, _)| *alert));
    let firings = activity.firings.iter().filter(|(alert, _)| alerts.contains(alert));
    let arrivals = BTreeSet::from_iter(firings.map(|(alert, times)| (*alert, times.accepted_at)));
    let own = activity.notifications.iter().filter(|it| !it.is_upstream());
    for record in own.filter(|it| it.delivered_at.is_some()) {
        for &alert in &record.firing {
            let mut earlier = arrivals.range((alert, Timestamp::ZERO)..=(alert, record.at));
            if let Some(firing) = earlier.next_back() {
                unreached.remove(firing);
            }
        }
    }
    unreached.into_iter().collect()
}
