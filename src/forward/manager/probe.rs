//! Evidence for the fallback: probes of idle Alertmanagers, and a report of how each request ended.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::Manager;
use super::state::{Recipient, SendResult, TaskResult};
use crate::forward::post::PostVerdict;
use crate::model::{Destination, Timestamp};

impl Manager {
    /// Sends an empty list to each Alertmanager that has accepted nothing for `interval`, and
    /// reports every request to [`Store::attempted`](crate::forward::Store::attempted). `None`
    /// turns both off.
    pub fn set_probe_interval(&self, interval: Option<Duration>) {
        self.0.probe_interval.send_replace(interval);
        self.set_more();
    }

    pub(super) fn probe_interval(&self) -> Option<Duration> {
        *self.0.probe_interval.borrow()
    }

    pub(super) async fn probe(self, to: Recipient) -> TaskResult {
        let (path, timeout) = (Arc::clone(&self.0.options.id), to.entry.config.timeout);
        let mut sent =
            self.post(&to, Bytes::from_static(b"[]"), path, timeout, Timestamp::MAX).await;
        // No alert is to blame for the failure of an empty list.
        if let SendResult::Responded { verdict, .. } = &mut sent {
            match verdict {
                PostVerdict::Rejected { error, .. } => {
                    *verdict = PostVerdict::Failed {
                        error: error.clone(),
                        is_server_error: true,
                        retry_after: None,
                    };
                }
                PostVerdict::Failed { is_server_error, .. } => *is_server_error = true,
                PostVerdict::Delivered | PostVerdict::Looped => {}
            }
        }
        to.without_alerts(sent)
    }

    /// Runs `task`, and tells the store whether its request was accepted.
    pub(super) async fn with_attempt_report(
        self,
        task: impl Future<Output = TaskResult>,
    ) -> TaskResult {
        let done = task.await;
        if let TaskResult::Posted { destination, sent, .. } = &done {
            self.report_attempt(destination, sent).await;
        }
        done
    }

    pub(super) async fn report_attempt(&self, destination: &Destination, sent: &SendResult) {
        if self.probe_interval().is_none() {
            return;
        }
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
