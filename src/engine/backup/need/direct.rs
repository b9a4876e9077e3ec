//! Withholds an alert that Prometheus can still deliver, while tocsin has lost contact with the
//! Alertmanagers. A *withheld* alert does not page the *backup*, the receiver that tocsin notifies
//! when Alertmanager does not.
//!
//! Prometheus usually sends each alert to the Alertmanagers itself, as well as to tocsin. Such an
//! alert is *direct*. That tocsin's copy was not accepted then need not mean a lost page:
//!
//! - A network policy blocks only tocsin from 03:00, and an alert fires at 03:05. If Prometheus's
//!   counters show a delivery by 03:07, Alertmanager has the alert, and the backup would page a
//!   second time. If they do not, the alert needs the backup.
//! - That lockout ends at 03:30, when Alertmanager accepts a probe. The alert has failed so often
//!   that its own retry comes 20s later, so it gets another 2m to be accepted.
//! - In an upgrade, Prometheus restarts and the Alertmanagers get new addresses. An alert that was
//!   accepted before waits for Prometheus to resend it.

use std::time::Duration;

use super::overdue::EntryHash;
use super::policy::BackupPolicy;
use super::state::BackupNeeds;
use super::withheld::Withheld;
use crate::engine::store::alerts::StoredAlert;
use crate::engine::store::direct_path::DirectPath;
use crate::model::Timestamp;

/// Why the alert can be left to Prometheus. The entries of `alertmanagers` in `non_paging` do not
/// page for it.
pub(super) fn reason_to_withhold(
    path: &DirectPath,
    policy: &BackupPolicy,
    needs: &BackupNeeds,
    stored: &StoredAlert,
    non_paging: &[EntryHash],
    now: Timestamp,
) -> Option<Withheld> {
    // The Alertmanagers that would page for the alert, and that Prometheus sends it to.
    let direct = needs.alertmanagers.iter().filter(|(to, _)| {
        path.carries(stored, to)
            && !non_paging.contains(&to.set)
            && !policy.is_dropped_by(to.set, &stored.alert.labels)
    });
    let direct: Vec<_> = direct.collect();
    if direct.is_empty() || needs.forced_until.is_some() {
        return None;
    }

    let previous = needs.withheld.get(stored.id);
    let is_any_up = direct.iter().any(|(_, is_up)| *is_up);
    if let Some(too_old_at) = needs.unaccepted_push(stored.id) {
        // A delivery that was seen once keeps counting, because a restarted tocsin has yet to see
        // the counters move.
        let was_delivered = previous == Some(&Withheld::LockedOut { until: None });

        // `unreachable` has those that only Prometheus reaches, each with its last delivery.
        let unreachable = direct.iter().filter_map(|(to, _)| path.unreachable.get(&to.url));
        if let Some(delivered_at) = unreachable.max() {
            // `too_old_at - policy.after` is when the unaccepted push arrived.
            if was_delivered || *delivered_at >= Some(too_old_at - policy.after) {
                return Some(Withheld::LockedOut { until: None });
            }
            if now < too_old_at {
                return Some(Withheld::LockedOut { until: Some(too_old_at) });
            }
        } else if was_delivered && is_any_up {
            // The lockout has just ended.
            return Some(Withheld::AwaitsResend { until: Some(now + policy.after) });
        }
    } else if !path.is_ready || is_any_up {
        // Every push was accepted, so only Alertmanagers that are new lack the alert.
        return Some(Withheld::AwaitsResend { until: None });
    }

    time_to_reconnect(previous?, policy.after, now)
}

/// A Prometheus that returns may list other Alertmanagers. They count as down until tocsin has read
/// that list and reached them.
fn time_to_reconnect(previous: &Withheld, limit: Duration, now: Timestamp) -> Option<Withheld> {
    let Withheld::AwaitsResend { until } = previous else { return None };
    let until = until.unwrap_or(now + limit);
    if now < until { Some(Withheld::AwaitsResend { until: Some(until) }) } else { None }
}
