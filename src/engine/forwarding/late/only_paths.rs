//! Remembers since when each rule engine has sent its alerts only through tocsin.
//!
//! Suppose that tocsin receives the resolve of a firing that it never saw. If the rule engine also sent to
//! Alertmanager directly at that time, the firing has paged. Otherwise it has not, and `missed` delivers it late.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::engine::store::alerts::{Origin, StoredAlert};
use crate::engine::store::direct_path::DirectPath;
use crate::engine::store::rule_engines::{MAX_RULE_ENGINES, has_name};
use crate::model::{Alert, Timestamp};

/// The rule engines whose only path is tocsin, oldest first. Snapshots store them, so the fields are part
/// of the journal format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OnlyPaths(Vec<OnlyPath>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OnlyPath {
    /// Empty if its links name no host.
    sender: Box<str>,
    pub(super) since: Timestamp,
    /// The latest start among its alerts that have left the store. Their resolves would look new.
    pub(super) evicted_start: Timestamp,
}

impl OnlyPaths {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn of(&self, alert: &Alert) -> Option<&OnlyPath> {
        self.0.get(self.position(alert)?)
    }

    fn position(&self, alert: &Alert) -> Option<usize> {
        self.0.iter().position(|it| match &*it.sender {
            "" => alert.sender().is_none_or(str::is_empty),
            name => has_name(alert, name),
        })
    }

    fn add(&mut self, now: Timestamp, sender: &str) {
        if self.0.iter().all(|it| *it.sender != *sender) {
            self.0.push(OnlyPath {
                sender: sender.into(),
                since: now,
                evicted_start: Timestamp::ZERO,
            });
            self.0.drain(..self.0.len().saturating_sub(MAX_RULE_ENGINES));
        }
    }

    pub(in crate::engine) fn on_push(&mut self, stored: &StoredAlert) {
        let alert = &stored.alert;
        if stored.is_only_path
            && stored.origin == Origin::RuleEngine
            && self.position(alert).is_none()
        {
            self.add(alert.updated_at, alert.sender().unwrap_or_default());
        }
    }

    /// A reload empties Prometheus's list for a few seconds, so only a listed Alertmanager ends the period.
    pub(in crate::engine) fn on_poll(&mut self, now: Timestamp, path: &DirectPath) {
        let Some(sender) = path.sender.as_deref() else { return };
        if path.is_only_path {
            self.add(now, sender);
        } else if path.has_list && !path.listed.is_empty() {
            self.0.retain(|it| *it.sender != *sender);
        }
    }

    pub(in crate::engine::forwarding) fn on_eviction(&mut self, stored: &StoredAlert) {
        if let Some(index) =
            self.position(&stored.alert).filter(|_| stored.origin == Origin::RuleEngine)
        {
            let path = &mut self.0[index];
            path.evicted_start =
                path.evicted_start.max(stored.alert.starts_at.min(stored.alert.updated_at));
        }
    }

    pub(in crate::engine::forwarding) fn set_clock_back(&mut self, by: Duration) {
        for path in &mut self.0 {
            (path.since, path.evicted_start) = (path.since - by, path.evicted_start - by);
        }
    }
}
