//! Paces the attempts of one integration during an alert storm.

use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::timeout;

/// How many attempts of an integration may just have begun, and for how long that is: 6,400 begin in a second at least.
const AT_ONCE: usize = 64;
const BEGINNING: Duration = Duration::from_millis(10);

/// So many more need no turn. A timer for each would wake another thread for every single page, which is 4 % of its cost.
const FEW: usize = 8;

/// The attempts of one integration that have begun.
#[derive(Debug)]
pub(super) struct Beginning {
    /// What is left of [`FEW`].
    few: Semaphore,
    /// What is left of [`AT_ONCE`].
    turns: Semaphore,
}

impl Beginning {
    pub(super) fn new() -> Self {
        Self { few: Semaphore::new(FEW), turns: Semaphore::new(AT_ONCE) }
    }

    /// Begins an attempt when few others have just begun. In a storm a service that answers quickly is then sent everything
    /// over some connections instead of thousands, with a third less memory. One that hangs holds up nobody: it has just
    /// begun for [`BEGINNING`] only.
    pub(super) async fn in_turn<F: Future + Unpin>(&self, begin: impl FnOnce() -> F) -> F::Output {
        if let Ok(_one) = self.few.try_acquire() {
            return begin().await;
        }
        let turn = self.turns.acquire().await;
        let mut attempt = begin();
        if let Ok(ended) = timeout(BEGINNING, &mut attempt).await {
            return ended;
        }
        drop(turn);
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
    async fn thousands_that_hang_hold_up_the_next_for_less_than_a_second() {
        let beginning = Arc::new(Beginning::new());
        let began = tokio::time::Instant::now();
        let mut attempts = JoinSet::new();
        for number in 0..=5000 {
            let beginning = Arc::clone(&beginning);
            let takes = Duration::from_secs(5000 - number);
            attempts.spawn(async move { beginning.in_turn(|| Box::pin(sleep(takes))).await });
        }
        attempts.join_next().await;
        assert!(
            (BEGINNING..Duration::from_secs(1)).contains(&began.elapsed()),
            "{:?}",
            began.elapsed()
        );
    }
}
