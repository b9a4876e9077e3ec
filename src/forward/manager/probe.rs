//! Probes of idle Alertmanagers, and a report of how each request ended.

use std::time::Duration;

use super::Manager;
use super::state::{Recipient, SendResult, TaskResult};
use crate::forward::post::{Cause, PostVerdict};
use crate::model::{Destination, FailureReason, Fetch, GateReason, Refill, Urgency};

/// The default probe interval, and how old a target's status may be when a request is sent.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);
const MAX_STATUS_AGE: Duration = Duration::from_mins(1);

impl Manager {
    /// Each Alertmanager that has accepted nothing for a while is sent an empty list. A backup asks
    /// for a shorter `interval`, and `None` restores the default.
    pub fn set_probe_interval(&self, interval: Option<Duration>) {
        self.0.probe_interval.send_replace(interval);
        self.set_more();
    }

    pub(super) fn probe_interval(&self) -> Duration {
        self.0.probe_interval.borrow().unwrap_or(PROBE_INTERVAL)
    }

    /// With a backup, [`Self::note_status`] is called once a minute. This is 70s by default, so
    /// that forwarding does not repeat that request, and shrinks with `--delivery.fallback-after`.
    pub(super) fn max_status_age(&self) -> Duration {
        self.0.probe_interval.borrow().map_or(MAX_STATUS_AGE, |interval| interval * 7)
    }

    pub(super) async fn probe(&self, mut to: Recipient) -> TaskResult {
        let sent = self.post_probe(&to).await;
        let is_rejected = matches!(
            &sent,
            SendResult::Responded { verdict: PostVerdict::Failed { error, .. }, .. }
                if matches!(error.reason, FailureReason::ClientError | FailureReason::AuthError)
        );

        // A target that accepts only alerts cannot show its return with a probe. If it also rejects
        // a firing alert, its resolves would wait forever. So would a late firing.
        let wanted = match to.gate_reason {
            Some(GateReason::Return) => Some(Urgency::Resolve..=Urgency::Resolve),
            Some(GateReason::LateFiring) => Some(Urgency::Firing..=Urgency::Resolve),
            _ => None,
        };
        if let Some(wanted) = wanted.filter(|_| is_rejected) {
            to.contact.is_away = false;
            let fetch = Fetch::new(Refill::Nothing, self.0.options.max_batch_size);
            let due = self.0.store.backlog(to.contact.clone(), fetch).await.alerts.into_iter();
            let ids = Vec::from_iter(due.filter(|it| wanted.contains(&it.1)).map(|(id, _)| id));
            let resolved = self.send_one(&to, ids).await;
            if let TaskResult::Posted { sent: SendResult::Responded { .. }, .. } = resolved {
                return resolved;
            }
        }
        to.unsent(Vec::new(), sent)
    }

    pub(super) async fn post_probe(&self, to: &Recipient) -> SendResult {
        let mut sent = self.post_empty(to, &self.0.options.id, to.entry.config.timeout).await;
        // No alert is to blame for the failure of an empty list.
        if let SendResult::Responded { verdict, .. } = &mut sent {
            match verdict {
                PostVerdict::Rejected { error, .. } => {
                    *verdict = PostVerdict::Failed {
                        error: error.clone(),
                        cause: Cause::Server,
                        retry_after: None,
                    };
                }
                PostVerdict::Failed { cause, .. } => *cause = Cause::Server,
                PostVerdict::Delivered | PostVerdict::Looped => {}
            }
        }
        sent
    }

    pub(super) async fn report_attempt(&self, destination: &Destination, sent: &SendResult) {
        let accepted = match sent {
            SendResult::Responded { verdict: PostVerdict::Delivered, tocsin, .. } => {
                tocsin.as_ref().is_none_or(|tocsin| tocsin.notifies(&self.0.options.id))
            }
            SendResult::Responded { .. } | SendResult::Unreachable(_) => false,
            SendResult::Nothing
            | SendResult::Restarted(_)
            | SendResult::Outdated
            | SendResult::Connected => return,
        };
        self.0.store.attempted(destination.clone(), accepted).await;
    }
}
