//! Looks up the engine's recorded decisions. The history names their receivers and integrations
//! only by hash and position, which the configuration of the time resolves.

use std::sync::Arc;

use super::routing::Routing;
use super::types::AlertEvidence;
use crate::engine::{DecisionReason, RouteOptions};
use crate::history::{DecisionRecord, NotificationRecord};
use crate::model::Timestamp;

/// A decision not to notify a receiver yet.
#[derive(Debug, Clone)]
pub(crate) struct Held<'a> {
    pub(crate) at: Timestamp,
    pub(crate) options: &'a Arc<RouteOptions>,
    pub(crate) reason: DecisionReason,
    until: Option<Timestamp>,
}

impl AlertEvidence {
    /// Iterates over the decisions to withhold on the alert's routes, newest first.
    pub(crate) fn held(&self) -> impl Iterator<Item = Held<'_>> {
        let withheld = self.past.decisions.iter().filter(|record| record.reason.withholds());
        withheld.filter_map(|record| {
            let mut routes = self.routing_at(record.at).routes.iter();
            let options = &routes.find(|route| record.is_for(&route.options.receiver))?.options;
            let DecisionRecord { at, reason, until, .. } = *record;
            if !self.is_asked_about(&options.receiver) {
                return None;
            }
            Some(Held { at, options, reason, until })
        })
    }

    /// Returns what a receiver's page was waiting for when the alert ended, or at the time that is
    /// explained. A timer that had run out by then explains nothing.
    pub(crate) fn last_held(&self, receiver: &str) -> Option<Held<'_>> {
        let end = self.ended().unwrap_or(self.at);
        let last = self.held().find(|held| *held.options.receiver == *receiver)?;
        last.until.is_none_or(|until| end <= until).then_some(last)
    }

    /// Returns why the engine sent the alert in this notification, if it gave a reason of its own.
    pub(crate) fn sent_because(&self, record: &NotificationRecord) -> Option<DecisionReason> {
        let plan = self.routing_at(record.flushed_at).rules.plan()?;
        let mut integrations = plan.receiver(&record.receiver)?.integrations.iter();
        let position = integrations.position(|(id, _)| id.short_name() == record.integration)?;
        let decision = self.past.decisions.iter().find(|decision| {
            !decision.reason.withholds()
                && decision.at == record.flushed_at
                && decision.is_for(&record.receiver)
                && decision.integration.map(usize::from) == Some(position)
        });
        decision.map(|decision| decision.reason)
    }

    fn routing_at(&self, at: Timestamp) -> &Routing {
        let period = self.config.periods.iter().find(|(since, _)| *since <= at);
        period.map_or(&self.config.routing, |(_, routing)| routing)
    }
}
