//! What follows when a request, or a question to the store, has ended.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::{self, JoinError};
use tokio::time::Instant;
use tracing::{error, warn};

use super::Manager;
use super::state::{Done, Sent, State};
use crate::config::ConfigHash;
use crate::forward::alertmanager::{LastAnswer, Rejected};
use crate::forward::post::Verdict;
use crate::model::{Destination, ForwardOutcome, Outcome};

impl Manager {
    /// A task for an Alertmanager has ended.
    pub(super) async fn finish(
        &self,
        state: &mut State,
        done: Result<(task::Id, Done), JoinError>,
    ) {
        let (now, instant) = ((self.0.options.clock)(), Instant::now());
        state.leaving.remove(&done.as_ref().map_or_else(JoinError::id, |(task, _)| *task));
        match done.map(|(_, done)| done) {
            Ok(Done::Owed { destination, owed }) => {
                if let Some(alertmanager) = state.find(&destination) {
                    alertmanager.busy = None;
                    alertmanager.owed(&owed, now, instant);
                }
            }
            Ok(Done::Posted { destination, batch, later, sent }) => {
                if let Sent::Answered { tocsin: Some(tocsin), .. } = &sent
                    && tocsin.id == self.0.options.id
                {
                    found_ourselves(state, &destination);
                    self.0.metrics.remove(&destination.url);
                }
                let jitter = state.random.f64();
                let Some(alertmanager) = state.find(&destination) else { return };
                alertmanager.busy = None;
                alertmanager.put_back(later, now, instant);
                match sent {
                    Sent::Nothing => alertmanager.spared(&batch.ids),
                    Sent::Outdated => alertmanager.put_back(batch.ids, now, instant),
                    Sent::Met => alertmanager.works(now),
                    Sent::Restarted(at) => alertmanager.restarted(at, now),
                    Sent::Unreachable(reason) => {
                        let verdict =
                            Verdict::Failed { reason, is_its_fault: true, retry_after: None };
                        // What a request would have carried.
                        let count = alertmanager
                            .len()
                            .max(batch.ids.len())
                            .min(self.0.options.max_batch_size);
                        let answer = self.note(&destination, count, &verdict, Duration::ZERO);
                        alertmanager.last_answer = Some(answer);
                        alertmanager.judge(batch, verdict, jitter, now, instant);
                        alertmanager.is_unmet = true;
                    }
                    Sent::Answered { verdict, tocsin, took } => {
                        alertmanager.tocsin = tocsin.or_else(|| alertmanager.tocsin.take());
                        let count = batch.ids.len();
                        alertmanager.last_answer =
                            Some(self.note(&destination, count, &verdict, took));
                        let rejected = alertmanager.judge(batch, verdict, jitter, now, instant);
                        if let Some(rejected) = rejected {
                            self.reject(destination, rejected).await;
                        }
                    }
                }
            }
            Err(err) => {
                error!(component = "notifier", %err, "A request ended by a fault of ours");
                let is_its = |busy: super::Busy| busy.task == err.id();
                if let Some(alertmanager) =
                    state.active_mut().find(|am| am.busy.is_some_and(is_its))
                {
                    alertmanager.lost(instant);
                }
            }
        }
    }

    /// Counts an answer.
    fn note(
        &self,
        destination: &Destination,
        count: usize,
        verdict: &Verdict,
        took: Duration,
    ) -> LastAnswer {
        let (metrics, url) = (&self.0.metrics, &*destination.url);
        let reason = match verdict {
            Verdict::Delivered if count > 0 => {
                metrics.sent.with_label_values(&[url]).inc_by(count as f64);
                metrics.observe(url, took.as_secs_f64());
                ""
            }
            Verdict::Delivered | Verdict::Looped => "",
            Verdict::Refused { reason, .. } | Verdict::Failed { reason, .. } => {
                metrics.errors.with_label_values(&[url]).inc_by(count as f64);
                reason
            }
        };
        let at = (self.0.options.clock)().to_rfc3339_millis();
        LastAnswer { at, delivered: reason.is_empty(), error: reason.to_owned() }
    }

    /// An alert was refused alone: as it is, this Alertmanager will not take it.
    async fn reject(&self, destination: Destination, rejected: Rejected) {
        let Rejected { id, sequence, reason, is_known } = rejected;
        self.0.metrics.dropped.with_label_values(&[&*destination.url]).inc();
        if !is_known {
            warn!(component = "notifier", alertmanager = %destination.url, err = reason, "Alert rejected, `tocsin rejected` names it");
        }
        let store = &self.0.store;
        store.reject(destination.clone(), id, reason).await;
        let outcome = ForwardOutcome { id, sequence, change: None, outcome: Outcome::Rejected };
        store.report(destination, vec![outcome], true).await;
    }
}

/// An answer came from ourselves: the target is one of our listeners under another name.
fn found_ourselves(state: &mut State, destination: &Destination) {
    let set = state.sets.get_mut(&ConfigHash::from_bytes(destination.set));
    if set.is_some_and(|set| set.drop_own(&Arc::clone(&destination.url)).is_some()) {
        error!(component = "notifier", alertmanager = %destination.url, "Not forwarding to ourselves. If this is the prometheus.yml that Prometheus reads, give tocsin a file of its own");
    }
}
