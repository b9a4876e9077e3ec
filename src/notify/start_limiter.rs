//! Paces the attempts of one integration during an alert storm.

use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::timeout;

/// At most this many attempts of one integration are starting. An attempt counts as starting for
/// `START_WINDOW`, so at least 6,400 start per second.
const MAX_STARTING: usize = 64;
const START_WINDOW: Duration = Duration::from_millis(10);

/// This many concurrent attempts bypass pacing. A timer for every attempt would wake another
/// thread, which adds 4% to the cost of a notification.
const MAX_UNPACED: usize = 8;

/// Limits how many attempts of one integration start at once.
#[derive(Debug)]
pub(super) struct StartLimiter {
    /// The unused part of [`MAX_UNPACED`].
    unpaced: Semaphore,
    /// The unused part of [`MAX_STARTING`].
    starting: Semaphore,
}

impl StartLimiter {
    pub(super) fn new() -> Self {
        Self { unpaced: Semaphore::new(MAX_UNPACED), starting: Semaphore::new(MAX_STARTING) }
    }

    /// Runs an attempt once few others are starting. In a storm, a fast service then gets
    /// everything over a few connections instead of thousands, which saves a third of the memory. A
    /// hung attempt holds its permit for only [`START_WINDOW`].
    ///
    /// `recorded` is awaited only when the attempt's turn has come, and no attempt overtakes those
    /// that wait. By then, most attempts of a storm find their record on disk.
    pub(super) async fn run<F: Future + Unpin>(
        &self,
        recorded: impl Future,
        start: impl FnOnce() -> F,
    ) -> F::Output {
        if self.starting.available_permits() > 0
            && let Ok(_permit) = self.unpaced.try_acquire()
        {
            recorded.await;
            return start().await;
        }
        let permit = self.starting.acquire().await;
        recorded.await;
        let mut attempt = start();
        if let Ok(ended) = timeout(START_WINDOW, &mut attempt).await {
            return ended;
        }
        drop(permit);
        attempt.await
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;
    use std::sync::Arc;

    use tokio::task::JoinSet;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn thousands_of_hung_attempts_delay_the_next_by_under_a_second() {
        let start_limiter = Arc::new(StartLimiter::new());
        let started = tokio::time::Instant::now();
        let mut attempts = JoinSet::new();
        for number in 0..=5000 {
            let start_limiter = Arc::clone(&start_limiter);
            let takes = Duration::from_secs(5000 - number);
            attempts.spawn(
                async move { start_limiter.run(ready(()), || Box::pin(sleep(takes))).await },
            );
        }
        attempts.join_next().await;
        assert!(
            (START_WINDOW..Duration::from_secs(1)).contains(&started.elapsed()),
            "{:?}",
            started.elapsed()
        );
    }

    #[tokio::test(start_paused = true)]
    async fn no_attempt_starts_before_it_is_recorded() {
        let start_limiter = Arc::new(StartLimiter::new());
        let recorded_at = tokio::time::Instant::now() + 10 * START_WINDOW;
        let mut attempts = JoinSet::new();
        for _ in 0..MAX_UNPACED + 2 * MAX_STARTING {
            let start_limiter = Arc::clone(&start_limiter);
            let recorded = tokio::time::sleep_until(recorded_at);
            let start = || ready(tokio::time::Instant::now());
            attempts.spawn(async move { start_limiter.run(recorded, start).await });
        }
        assert!(attempts.join_all().await.iter().all(|started| *started >= recorded_at));
    }
}
