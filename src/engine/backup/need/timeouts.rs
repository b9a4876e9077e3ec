//! Decides whether an alert that timed out has really ended.
//!
//! Alertmanager resolves an alert when its `endsAt` passes. But the rule engine may only be down,
//! or may have restarted and be waiting for the rule's `for`. A resolve from tocsin
//! would then close an incident whose problem persists.
//!
//! So a timeout must be *confirmed*: the same rule engine has to keep pushing other alerts, without
//! this one, for three of the alert's validities. The *validity* is the time from a push to its
//! `endsAt`. Suppose that it is 4m, and that Prometheus dies at 03:00 and returns at 03:10 without
//! the alert. The alert times out at 03:04, and its timeout is confirmed at about 03:22.
//!
//! A pause in the pushes that is longer than the validity restarts the count, and so does such a
//! downtime of tocsin. Any timeout is confirmed after a day. An *event*, which is an alert that is
//! not from a rule engine, needs no confirmation unless its sender has shown that it resends.
//!
//! A rule that fails, or has a long `for`, is also left out of the pushes. tocsin *polls* the rule
//! engine of `--prometheus.url` and can see that in its rules, so only the poll confirms that
//! engine's timeouts.
//!
//! Snapshots store these types, so the order of their fields is part of the journal format.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::engine::store::alerts::{Alerts, StoredAlert};
use crate::engine::store::direct_path::DirectPath;
use crate::engine::store::ends::Audience;
use crate::engine::store::rule_engines::{
    MAX_RULE_ENGINES, MAX_SILENT_DURATION, SILENT_AFTER_PERIODS, has_name, is_resent, name,
};
use crate::model::{Alert, AlertId, Change, Timestamp};

const MAX_PAUSES: usize = 8;
/// The limits of the time between two scans of the store.
const MIN_SCAN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_SCAN_INTERVAL: Duration = Duration::from_mins(15);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Timeouts {
    /// The rule engines. The one that pushed last comes first.
    senders: Vec<Sender>,
    /// The alerts that their rule engine has stopped sending. They may have yet to time out.
    confirmed: BTreeSet<AlertId>,
    /// The first push from this time on scans the store for timeouts to confirm.
    scan_at: Timestamp,
}

/// When a rule engine has pushed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Sender {
    name: Box<str>,
    first_push_at: Timestamp,
    last_push_at: Timestamp,
    /// The length and the end of pauses between pushes, oldest first. Each alert has its own
    /// validity, so any length may matter. A pause is dropped once a longer one follows.
    pauses: Vec<(Duration, Timestamp)>,
    /// Whether the sender's resends have kept an event firing for three validities.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    resends_events: bool,
}

impl Sender {
    fn record_push(&mut self, now: Timestamp) {
        let mut length = now.since(self.last_push_at);
        self.pauses.retain(|(earlier, _)| *earlier > length);
        if self.pauses.len() >= MAX_PAUSES {
            // Moving a pause to a later time can only delay a resolve.
            length = self.pauses.pop().map_or(length, |(longer, _)| longer);
        }
        self.pauses.push((length, now));
        self.last_push_at = now;
    }

    /// How long the sender has pushed after `since`, without a pause that is longer than
    /// `validity`.
    fn pushed_for(&self, since: Timestamp, validity: Duration) -> Duration {
        let interruption = self.pauses.iter().rfind(|(length, _)| *length > validity);
        let resumed_at = interruption.map_or(self.first_push_at, |(_, end)| *end);
        self.last_push_at.since(since.max(resumed_at))
    }
}

impl Timeouts {
    /// The stored events end at their `endsAt`, because no sender has shown yet that it resends.
    pub(in crate::engine) fn new(alerts: &Alerts) -> Self {
        let events = alerts.iter().filter(|it| it.is_event() && name(&it.alert).is_some());
        Self { confirmed: events.map(|stored| stored.id).collect(), ..Self::default() }
    }

    /// Returns true if the alert has ended only by its `endsAt`, and may still be real.
    pub(crate) fn is_unconfirmed(&self, id: AlertId, alert: &Alert, now: Timestamp) -> bool {
        !alert.is_resolved_at(alert.updated_at)
            && is_resent(alert)
            && name(alert).is_some()
            && now < alert.ends_at + MAX_SILENT_DURATION
            && !self.confirmed.contains(&id)
    }

    pub(in crate::engine) fn is_confirmed(&self, id: AlertId) -> bool {
        self.confirmed.contains(&id)
    }

    /// Returns true if its rule engine has pushed without the alert for long enough.
    pub(in crate::engine::backup) fn is_left_out(&self, stored: &StoredAlert) -> bool {
        self.senders.iter().any(|sender| {
            has_name(&stored.alert, &sender.name)
                && sender.pushed_for(stored.alert.updated_at, stored.validity())
                    >= absence_needed(stored)
        })
    }

    /// Records the push of an alert that is already in `alerts`. It confirms no timeout of the
    /// `polled` rule engine.
    pub(in crate::engine) fn record_push(
        &mut self,
        now: Timestamp,
        stored: &StoredAlert,
        change: Option<Change>,
        alerts: &Alerts,
        polled: &DirectPath,
    ) {
        // A new or resumed firing may need a scan sooner than the others.
        if self.confirmed.remove(&stored.id) || change == Some(Change::Firing) {
            self.scan_at = self.scan_at.min(now + absence_needed(stored));
        }
        // This push is a resolve, but the local routes add a grace to its `endsAt` and still see it
        // firing. A scan skips resolves, so it would never confirm this end.
        if stored.phase == Change::Resolved && stored.was_pushed_firing(Audience::LocalRoutes) {
            self.confirmed.insert(stored.id);
        }

        // The alerts of one push share its time, so only the first needs to be recorded.
        let is_recorded =
            |sender: &Sender| sender.last_push_at == now && has_name(&stored.alert, &sender.name);
        if self.senders.first().is_some_and(is_recorded) {
            return;
        }

        let Some(name) = name(&stored.alert) else { return };
        self.record_sender(now, name);
        if self.scan_at <= now {
            self.scan(now, alerts, polled);
        }
    }

    /// Confirms an event's timeout in advance, unless its sender resends. Call this after
    /// [`Self::record_push`].
    pub(in crate::engine) fn record_event(&mut self, stored: &StoredAlert) {
        let Some(sender) = self.senders.first_mut() else { return };
        if !is_resent(&stored.alert) || !has_name(&stored.alert, &sender.name) {
            return;
        }

        sender.resends_events |= stored.shows_resends();
        if !sender.resends_events {
            self.confirmed.insert(stored.id);
        }
    }

    /// Confirms the timeouts of these alerts, unless they have been pushed again meanwhile.
    pub(in crate::engine) fn confirm(&mut self, now: Timestamp, ids: &[AlertId], alerts: &Alerts) {
        self.confirmed.retain(|id| alerts.get_by_id(*id).is_some());
        for id in ids {
            if alerts.get_by_id(*id).is_some_and(|stored| stored.end(Audience::Sender) <= now) {
                self.confirmed.insert(*id);
            }
        }
    }

    /// Notes a push, and moves its rule engine to the front.
    fn record_sender(&mut self, now: Timestamp, name: &str) {
        if let Some(index) = self.senders.iter().position(|sender| *sender.name == *name) {
            self.senders[index].record_push(now);
            self.senders[..=index].rotate_right(1);
        } else {
            let (first_push_at, last_push_at) = (now, now);
            let sender = Sender {
                name: name.into(),
                first_push_at,
                last_push_at,
                pauses: Vec::new(),
                resends_events: false,
            };
            self.senders.insert(0, sender);
            self.senders.truncate(MAX_RULE_ENGINES);
        }
    }

    /// Confirms the alerts that have been absent for long enough, and schedules the next scan.
    fn scan(&mut self, now: Timestamp, alerts: &Alerts, polled: &DirectPath) {
        self.confirmed.retain(|id| alerts.get_by_id(*id).is_some());

        let mut wait = MAX_SCAN_INTERVAL;
        let is_watched =
            |stored: &&StoredAlert| stored.phase == Change::Firing && is_resent(&stored.alert);
        for stored in alerts.iter().filter(is_watched) {
            let left = absence_needed(stored).saturating_sub(now.since(stored.alert.updated_at));
            let has_ended = || self.is_left_out(stored) && !polled.resends(stored);
            if left.is_zero() && (self.confirmed.contains(&stored.id) || has_ended()) {
                self.confirmed.insert(stored.id);
            } else {
                // An alert whose time is up is checked again four times per validity.
                wait = wait.min(left.max(stored.validity() / 4));
            }
        }
        self.scan_at = now + wait.max(MIN_SCAN_INTERVAL);
    }

    /// Restarts every count, after the clock was set back.
    pub(in crate::engine) fn restart(&mut self) {
        self.senders.clear();
        self.scan_at = Timestamp::ZERO;
    }
}

/// How long its rule engine must push without the alert.
fn absence_needed(stored: &StoredAlert) -> Duration {
    stored.validity().saturating_mul(SILENT_AFTER_PERIODS)
}
