//! Keeps slow templates off the runtime's worker, which also reads the pushes.

use tokio::sync::Semaphore;

use crate::net::blocking::run_blocking;
use crate::template::Environment;

/// The work that a rendering may do on the worker: 10ms to 25ms.
const INLINE_STEPS: u64 = 250_000;

/// Each offloaded rendering takes a thread, and may build many megabytes of text. Further ones stay
/// on the worker, which slows the storm that starts them.
static THREADS: Semaphore = Semaphore::const_new(4);

/// Calls `render` with a small work budget. If that fails, calls it again with the full budget,
/// while another thread takes over the worker's tasks.
pub(super) fn offload_if_slow<T, E>(
    environment: &Environment,
    render: impl Fn(&Environment) -> Result<T, E>,
) -> Result<T, E> {
    offload_to(&THREADS, environment, render)
}

fn offload_to<T, E>(
    threads: &Semaphore,
    environment: &Environment,
    render: impl Fn(&Environment) -> Result<T, E>,
) -> Result<T, E> {
    let mut inline = environment.clone();
    inline.limits.steps = inline.limits.steps.min(INLINE_STEPS);
    render(&inline).or_else(|_maybe_slow| match threads.try_acquire() {
        Ok(_permit) => run_blocking(|| render(environment)),
        Err(_busy) => render(environment),
    })
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;
    use crate::template::{Time, Zone};

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_during_a_slow_rendering() {
        let render = |environment: &Environment| {
            if environment.limits.steps <= INLINE_STEPS {
                return Err("out of steps");
            }
            let (sender, receiver) = mpsc::channel();
            tokio::spawn(async move { sender.send(()) });
            receiver.recv_timeout(Duration::from_secs(30)).or(Err("the worker is blocked"))
        };
        let environment = Environment::new(Time::ZERO, Zone::Utc);
        let rendered =
            tokio::spawn(async move { offload_to(&Semaphore::new(1), &environment, render) });
        assert_eq!(rendered.await.unwrap(), Ok(()));
    }
}
