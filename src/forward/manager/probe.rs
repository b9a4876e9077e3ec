//! Evidence for the fallback: probes of idle Alertmanagers, and a report of how each request ended.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::Manager;
use super::state::{Done, Recipient, Sent};
use crate::forward::alertmanager::Batch;
use crate::forward::post::Verdict;
use crate::model::{Destination, Timestamp};

impl Manager {
    /// Sends an empty list to each Alertmanager that has accepted nothing for `interval`, and reports
    /// every request to [`Store::attempted`](crate::forward::Store::attempted). `None` turns both off.
    pub fn set_probe_interval(&self, interval: Option<Duration>) {
        self.0.probe_interval.send_replace(interval);
        self.set_more();
    }

    pub(super) fn probe_interval(&self) -> Option<Duration> {
        *self.0.probe_interval.borrow()
    }

    pub(super) async fn probe(self, to: Recipient) -> Done {
        let (path, timeout) = (Arc::clone(&self.0.options.id), to.entry.config.timeout);
        let mut sent =
            self.post(&to, Bytes::from_static(b"[]"), path, timeout, Timestamp::MAX).await;
        // No alert is to blame for the failure of an empty list.
        if let Sent::Answered { verdict, .. } = &mut sent {
            match verdict {
                Verdict::Refused { reason, .. } => {
                    *verdict = Verdict::Failed {
                        reason: reason.clone(),
                        is_its_fault: true,
                        retry_after: None,
                    };
                }
                Verdict::Failed { is_its_fault, .. } => *is_its_fault = true,
                Verdict::Delivered | Verdict::Looped => {}
            }
        }
        Done::Posted {
            destination: to.destination,
            batch: Batch::default(),
            later: Vec::new(),
            sent,
        }
    }

    /// Runs `task`, and tells the store whether its request was accepted.
    pub(super) async fn reporting(self, task: impl Future<Output = Done>) -> Done {
        let done = task.await;
        if let Done::Posted { destination, sent, .. } = &done {
            self.report_attempt(destination, sent).await;
        }
        done
    }

    pub(super) async fn report_attempt(&self, destination: &Destination, sent: &Sent) {
        if self.probe_interval().is_none() {
            return;
        }
        let accepted = match sent {
            Sent::Answered { verdict: Verdict::Delivered, tocsin, .. } => {
                tocsin.as_ref().is_none_or(|tocsin| tocsin.notifies(&self.0.options.id))
            }
            Sent::Answered { .. } | Sent::Unreachable(_) => false,
            Sent::Nothing | Sent::Restarted(_) | Sent::Outdated | Sent::Met => return,
        };
        self.0.store.attempted(destination.clone(), accepted).await;
    }
}
