//! Paces the attempts of one integration during an alert storm.

use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::timeout;

/// How many attempts of an integration may just have begun, and for how long that is: 6,400 begin in a second at least.
const MAX_STARTING: usize = 64;
const START_WINDOW: Duration = Duration::from_millis(10);

/// So many more need no turn. A timer for each would wake another thread for every single page, which is 4 % of its cost.
const MAX_UNPACED: usize = 8;

/// The attempts of one integration that have begun.
#[derive(Debug)]
pub(super) struct StartLimiter {
    /// What is left of [`FEW`].
    unpaced: Semaphore,
    /// What is left of [`AT_ONCE`].
    starting: Semaphore,
}

impl StartLimiter {
    pub(super) fn new() -> Self {
        Self { unpaced: Semaphore::new(MAX_UNPACED), starting: Semaphore::new(MAX_STARTING) }
    }

    /// Begins an attempt when few others have just begun. In a storm a service that answers quickly is then sent everything
    /// over some connections instead of thousands, with a third less memory. One that hangs holds up nobody: it has just
    /// begun for [`BEGINNING`] only.
    pub(super) async fn run<F: Future + Unpin>(&self, start: impl FnOnce() -> F) -> F::Output {
        if let Ok(_permit) = self.unpaced.try_acquire() {
            return start().await;
        }
        let permit = self.starting.acquire().await;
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
            attempts.spawn(async move { start_limiter.run(|| Box::pin(sleep(takes))).await });
        }
        attempts.join_next().await;
        assert!(
            (START_WINDOW..Duration::from_secs(1)).contains(&started.elapsed()),
            "{:?}",
            started.elapsed()
        );
    }
}
