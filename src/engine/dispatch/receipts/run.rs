//! Finds the alerts of a notification that are new pages, and not repeats.
//!
//! A *run* is one flush's notification to one integration, with its retries. Its *receipts* say
//! what that integration has already been sent. The scheduler sends new pages first, and the
//! history reports why they wait.

use super::Receipts;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::flush::IntegrationRun;
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::dispatch::nflog::Nflog;
use crate::engine::dispatch::pipeline::context::FlushContext;
use crate::model::NotificationReason;

impl IntegrationRun {
    pub(in crate::engine::dispatch) fn receipts(
        &self,
        group: &AggregationGroup,
        nflog: &Nflog,
    ) -> Receipts {
        let entry = nflog.get(&group.key, &self.integration);
        Receipts::new(self.bit, self.send_resolved, entry.cloned())
    }

    /// The firing alerts whose page the notification carries.
    pub(in crate::engine::dispatch) fn due<'a>(
        &self,
        batch: &'a FlushBatch,
        context: &FlushContext<'_>,
    ) -> Vec<&'a FlushAlert> {
        match self.reason {
            NotificationReason::FirstNotification => batch.firing(self.bit).collect(),
            NotificationReason::NewAlertsAdded => {
                let receipts = self.receipts(context.group, context.nflog);
                let is_due = |alert: &&FlushAlert| {
                    context.group.member(alert.id).is_none_or(|member| !receipts.covers(member))
                };
                batch.firing(self.bit).filter(is_due).collect()
            }
            _ => Vec::new(),
        }
    }
}
