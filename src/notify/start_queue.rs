//! Holds attempts until their turn, which paces each integration during an alert storm.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

use super::integration::Integration;
use super::notifier::BoxFuture;
use crate::model::{DeliveryId, IntegrationId, Notification};

/// An attempt may always start while fewer are running. A fast service then gets a whole storm over
/// a few connections, whose buffers stay in the CPU cache.
const MAX_UNPACED: usize = 8;
/// More attempts run if that is needed to start 6,400 per second, even if all of them hang.
const START_INTERVAL: Duration = Duration::from_nanos(1_000_000_000 / 6_400);
/// How far the starts may be behind or ahead of that rate: 64 attempts.
const MAX_DRIFT: Duration = Duration::from_millis(10);

/// The attempts that have not started, in order for each integration.
#[derive(Default)]
pub(super) struct StartQueue {
    /// The integrations that have a waiting or running attempt.
    by_integration: BTreeMap<IntegrationId, PacedAttempts>,
    len: usize,
    timer: Option<Pin<Box<Sleep>>>,
}

/// One integration's waiting and running attempts.
struct PacedAttempts {
    integration: Arc<Integration>,
    /// Each with the future that completes when its journal record is on disk.
    waiting: VecDeque<(Box<Notification>, BoxFuture<'static, ()>)>,
    running: usize,
    /// When the next attempt starts, however many are running.
    due: Instant,
}

impl StartQueue {
    /// Adds an attempt. `recorded` is polled only when its turn has come. By then, most attempts of
    /// a storm find their record on disk.
    pub(super) fn push(
        &mut self,
        integration: &Arc<Integration>,
        notification: Box<Notification>,
        recorded: BoxFuture<'static, ()>,
    ) {
        let attempts =
            self.by_integration.entry(integration.id().clone()).or_insert_with(|| PacedAttempts {
                integration: Arc::clone(integration),
                waiting: VecDeque::new(),
                running: 0,
                due: behind(Instant::now()),
            });
        attempts.waiting.push_back((notification, recorded));
        self.len += 1;
    }

    /// The number of waiting attempts.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Passes the attempts whose turn has come to `start`. `context` is woken when time or the
    /// journal lets another one start. Call this again after [`Self::ended`].
    pub(super) fn poll(
        &mut self,
        context: &mut Context<'_>,
        mut start: impl FnMut(&Arc<Integration>, Box<Notification>),
    ) {
        if self.len == 0 {
            return;
        }

        let now = Instant::now();
        let mut next_due = None;
        for attempts in self.by_integration.values_mut() {
            while let Some(notification) = attempts.pop(now, context) {
                self.len -= 1;
                start(&attempts.integration, notification);
            }
            if !attempts.waiting.is_empty() && attempts.is_paced(now) {
                next_due = Some(attempts.due.min(next_due.unwrap_or(attempts.due)));
            }
        }

        if let Some(due) = next_due {
            let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(due)));
            timer.as_mut().reset(due);
            // Polling registers the waker. A timer that has already expired wakes nothing by
            // itself.
            if timer.as_mut().poll(context).is_ready() {
                context.waker().wake_by_ref();
            }
        }
    }

    /// Notes that a started attempt has ended.
    pub(super) fn ended(&mut self, integration: &IntegrationId) {
        let Some(attempts) = self.by_integration.get_mut(integration) else { return };
        attempts.running -= 1;
        if attempts.is_idle() {
            self.by_integration.remove(integration);
        }
    }

    /// Removes an attempt. Returns false if it is not waiting.
    pub(super) fn remove(&mut self, delivery: DeliveryId) -> bool {
        let removed = self.by_integration.values_mut().find_map(|attempts| {
            let index =
                attempts.waiting.iter().position(|(waiting, _)| waiting.delivery == delivery)?;
            attempts.waiting.remove(index)
        });
        self.by_integration.retain(|_, attempts| !attempts.is_idle());
        self.len -= usize::from(removed.is_some());
        removed.is_some()
    }

    /// Lets the waiting attempts use the integrations of a new config, where it has them.
    pub(super) fn apply(&mut self, integrations: &BTreeMap<IntegrationId, Arc<Integration>>) {
        for (id, attempts) in &mut self.by_integration {
            if let Some(new) = integrations.get(id) {
                attempts.integration = Arc::clone(new);
            }
        }
    }
}

impl fmt::Debug for StartQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StartQueue").field("len", &self.len).finish_non_exhaustive()
    }
}

impl PacedAttempts {
    fn is_idle(&self) -> bool {
        self.running == 0 && self.waiting.is_empty()
    }

    fn is_paced(&self, now: Instant) -> bool {
        self.running >= MAX_UNPACED && now < self.due
    }

    /// Takes the first attempt if it may start, and counts it as running.
    fn pop(&mut self, now: Instant, context: &mut Context<'_>) -> Option<Box<Notification>> {
        if self.is_paced(now) {
            return None;
        }
        let (notification, _) = self
            .waiting
            .pop_front_if(|(_, recorded)| recorded.as_mut().poll(context).is_ready())?;
        self.running += 1;
        self.due = (self.due.max(behind(now)) + START_INTERVAL).min(now + MAX_DRIFT);
        Some(notification)
    }
}

fn behind(now: Instant) -> Instant {
    now.checked_sub(MAX_DRIFT).unwrap_or(now)
}

#[cfg(test)]
mod tests;
