//! Runs attempts concurrently and reports their results.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{AbortHandle, JoinError, JoinSet};
use tokio::time::{sleep, timeout};

use super::integration::Integration;
use super::metrics::Metrics;
use super::start_queue::StartQueue;
use crate::model::{
    DeliveryId, DeliveryOutcome, FailureReason, HashedMap, IntegrationId, Notification, Receipt,
};
use crate::net::blocking::{BLOCKING_THRESHOLD_BYTES, run_blocking_if_large};

/// How long an attempt may continue after a reload changed its integration. The engine then retries
/// it.
const RELOAD_GRACE: Duration = Duration::from_secs(5);
/// The total alert text of large notifications being sent at once. It limits memory use, because
/// each integration copies the text several times.
const TEXT_BUDGET_KIB: usize = 64 << 10;
/// How long a large notification waits for the budget, which hung attempts may be holding.
const TEXT_BUDGET_TIMEOUT: Duration = Duration::from_secs(2);
/// How many previews may wait. Further notifications are not rendered.
const MAX_PREVIEWS: usize = 50_000;

/// The result of a finished attempt.
pub type AttemptResult = (DeliveryId, DeliveryOutcome, Receipt);

/// Runs the attempts that the engine requests, each in its own task. The engine requests at most
/// one at a time per group and integration.
#[derive(Debug)]
pub struct Runner {
    integrations: BTreeMap<IntegrationId, Arc<Integration>>,
    metrics: Arc<Metrics>,
    waiting: StartQueue,
    running: JoinSet<AttemptResult>,
    /// By [`DeliveryId`].
    handles: HashedMap<(AbortHandle, Arc<Integration>)>,
    /// Attempts that failed before they could start.
    unstarted: Vec<AttemptResult>,
    /// The unused part of [`TEXT_BUDGET_KIB`].
    text_budget: Arc<Semaphore>,
    previews: JoinSet<Option<(Notification, Receipt)>>,
    /// Previews take turns, which limits their memory and leaves a core for forwarding.
    preview_turn: Arc<Semaphore>,
}

impl Runner {
    /// A runner without integrations.
    #[must_use]
    pub fn new(metrics: Arc<Metrics>) -> Self {
        Self {
            integrations: BTreeMap::new(),
            metrics,
            waiting: StartQueue::default(),
            running: JoinSet::new(),
            handles: HashedMap::default(),
            unstarted: Vec::new(),
            text_budget: Arc::new(Semaphore::new(TEXT_BUDGET_KIB)),
            previews: JoinSet::new(),
            preview_turn: Arc::new(Semaphore::new(1)),
        }
    }

    /// Installs the integrations of a new config.
    ///
    /// Running attempts keep their old integration. If its settings changed, they are aborted after
    /// `RELOAD_GRACE`, so that a hung old endpoint cannot delay the new one. Removed integrations
    /// stay while `needed` returns true, so that a group whose route is gone can still send its
    /// resolved notification.
    pub fn apply(
        &mut self,
        integrations: impl IntoIterator<Item = Arc<Integration>>,
        needed: impl Fn(&IntegrationId) -> bool,
    ) {
        self.integrations.retain(|id, _| needed(id));
        self.integrations.extend(integrations.into_iter().map(|new| (new.id().clone(), new)));
        self.waiting.apply(&self.integrations);
        for (handle, old) in self.handles.values() {
            if self.is_replaced(old) {
                let handle = handle.clone();
                tokio::spawn(async move {
                    sleep(RELOAD_GRACE).await;
                    handle.abort();
                });
            }
        }
        if !self.integrations.is_empty() {
            self.metrics.show();
        }
    }

    fn is_replaced(&self, old: &Arc<Integration>) -> bool {
        self.integrations
            .get(old.id())
            .is_some_and(|new| !Arc::ptr_eq(new, old) && !new.has_same_settings(old))
    }

    /// Queues an attempt, which [`Self::next`] starts once `recorded` completes and its turn has
    /// come. Its result is returned exactly once.
    pub fn deliver(
        &mut self,
        notification: Box<Notification>,
        recorded: impl Future + Send + 'static,
    ) {
        let Some(integration) = self.integrations.get(&notification.integration) else {
            let error = format!("unknown integration {}", notification.integration.name());
            let outcome =
                DeliveryOutcome::Failed { error, reason: FailureReason::Other, unconfirmed: false };
            self.unstarted.push((notification.delivery, outcome, Receipt::default()));
            return;
        };
        let recorded = async move {
            recorded.await;
        };
        self.waiting.push(integration, notification, Box::pin(recorded));
    }

    /// Starts the attempts whose turn has come. `context` is woken when another one may start.
    pub fn start(&mut self, context: &mut Context<'_>) {
        self.waiting.poll(context, |integration, notification| {
            let delivery = notification.delivery;
            let (sender, metrics) = (Arc::clone(integration), Arc::clone(&self.metrics));
            let text_budget = Arc::clone(&self.text_budget);
            let handle = self.running.spawn(async move {
                let bytes = notification.text_bytes();
                let _permit = reserve_text(text_budget, bytes).await;
                let (outcome, receipt) =
                    run_blocking_if_large(bytes, sender.notify(*notification, &metrics)).await;
                (delivery, outcome, receipt)
            });
            self.handles.insert(delivery.0, (handle, Arc::clone(integration)));
        });
    }

    /// Renders a notification without sending it. [`Self::try_next_preview`] returns the result.
    pub fn preview(&mut self, integration: Arc<Integration>, notification: Notification) {
        if self.previews.len() >= MAX_PREVIEWS {
            return;
        }
        let (metrics, turn) = (Arc::clone(&self.metrics), Arc::clone(&self.preview_turn));
        self.previews.spawn(async move {
            let _turn = turn.acquire().await.ok()?;
            let bytes = notification.text_bytes();
            let preview = integration.preview(notification.clone(), &metrics);
            let receipt = run_blocking_if_large(bytes, preview).await;
            (!receipt.warnings.is_empty()).then_some((notification, receipt))
        });
    }

    /// Returns a finished preview that has warnings, if there is one.
    pub fn try_next_preview(&mut self) -> Option<(Notification, Receipt)> {
        std::iter::from_fn(|| self.previews.try_join_next()).find_map(|ended| ended.ok()?)
    }

    /// Aborts an attempt that timed out. It is reported as failed unless it has already succeeded.
    pub fn cancel(&mut self, delivery: DeliveryId) {
        if let Some((handle, _)) = self.handles.get(&delivery.0) {
            handle.abort();
        } else if self.waiting.remove(delivery) {
            let error = "timed out before it was sent".to_owned();
            let reason = FailureReason::ContextDeadlineExceeded;
            let outcome = DeliveryOutcome::Retry { error, reason, unconfirmed: false, after: None };
            self.unstarted.push((delivery, outcome, Receipt::default()));
        }
    }

    /// The number of attempts whose results have not been returned yet.
    #[must_use]
    pub fn len(&self) -> usize {
        self.waiting.len() + self.running.len() + self.unstarted.len()
    }

    /// Returns true if no attempt is outstanding.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Starts queued attempts and waits for the next result. Returns `None` if no attempt is
    /// outstanding. Cancel-safe.
    pub async fn next(&mut self) -> Option<AttemptResult> {
        if let Some(unstarted) = self.unstarted.pop() {
            return Some(unstarted);
        }
        let ended = poll_fn(|context| {
            self.start(context);
            match self.running.poll_join_next(context) {
                Poll::Ready(None) if self.waiting.len() > 0 => Poll::Pending,
                ended => ended,
            }
        });
        let ended = ended.await?;
        self.ended(ended)
    }

    /// Returns a result if one is ready.
    pub fn try_next(&mut self) -> Option<AttemptResult> {
        let Some(ended) = self.running.try_join_next() else { return self.unstarted.pop() };
        self.ended(ended)
    }

    fn ended(&mut self, ended: Result<AttemptResult, JoinError>) -> Option<AttemptResult> {
        let delivery = match &ended {
            Ok((delivery, ..)) => *delivery,
            Err(error) => {
                // A task that panicked or was aborted returns no delivery ID, only its task ID.
                let found = self.handles.iter().find(|(_, (handle, _))| handle.id() == error.id());
                DeliveryId(*found?.0)
            }
        };
        let (_, integration) = self.handles.remove(&delivery.0)?;
        self.waiting.ended(integration.id());

        let (error, reason, receipt) = match ended {
            // The old endpoint's response does not show that the new one was notified.
            Ok((.., receipt)) if self.is_replaced(&integration) => {
                let error = "a config reload changed the integration during the attempt";
                (error.to_owned(), FailureReason::ContextCanceled, receipt)
            }
            Ok(result) => return Some(result),
            Err(error) if error.is_cancelled() => {
                let error = "no response in time".to_owned();
                (error, FailureReason::ContextDeadlineExceeded, Receipt::default())
            }
            Err(error) => {
                (format!("internal error: {error}"), FailureReason::Other, Receipt::default())
            }
        };

        let outcome = DeliveryOutcome::Retry { error, reason, unconfirmed: true, after: None };
        Some((delivery, outcome, receipt))
    }
}

/// Reserves `bytes` of the text budget. Returns `None` for a small notification or on timeout; the
/// attempt proceeds either way.
async fn reserve_text(text_budget: Arc<Semaphore>, bytes: usize) -> Option<OwnedSemaphorePermit> {
    if bytes < BLOCKING_THRESHOLD_BYTES {
        return None;
    }
    let share = (bytes >> 10).min(TEXT_BUDGET_KIB) as u32;
    timeout(TEXT_BUDGET_TIMEOUT, text_budget.acquire_many_owned(share)).await.ok()?.ok()
}

#[cfg(test)]
mod tests;
