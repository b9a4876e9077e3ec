//! Runs CPU-heavy work without stalling the Tokio runtime. While its one worker is busy
//! computing, no request is read.

use std::future::{Future, poll_fn};

use tokio::runtime::{Handle, RuntimeFlavor};

/// The input size from which work counts as CPU-heavy.
pub const BLOCKING_THRESHOLD_BYTES: usize = 256 << 10;

/// Runs `compute` with `block_in_place`, or directly if there is no multi-thread runtime.
pub fn run_blocking<T>(compute: impl FnOnce() -> T) -> T {
    let (mut compute, mut result) = (Some(compute), None);
    block_in_place(&mut || result = compute.take().map(|compute| compute()));
    result.expect("`block_in_place` calls the closure")
}

/// Not generic, because Tokio compiles a whole task for each type of closure.
fn block_in_place(compute: &mut dyn FnMut()) {
    match Handle::try_current().map(|handle| handle.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(compute),
        _ => compute(),
    }
}

/// Runs `compute` with `block_in_place` if its input of `bytes` is large.
pub fn run_sized<T>(bytes: usize, compute: impl FnOnce() -> T) -> T {
    if bytes < BLOCKING_THRESHOLD_BYTES { compute() } else { run_blocking(compute) }
}

/// Like [`run_sized`], for each poll of `future`.
pub fn run_blocking_if_large<F: Future>(
    bytes: usize,
    future: F,
) -> impl Future<Output = F::Output> {
    let mut future = Box::pin(future);
    poll_fn(move |context| run_sized(bytes, || future.as_mut().poll(context)))
}
