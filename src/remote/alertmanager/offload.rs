//! Decodes and decides on blocking threads. A panic there makes the result unknown.

use crate::confirm::UnknownReason;

/// Runs `work` on a blocking thread. Fails if it panics.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, UnknownReason> {
    tokio::task::spawn_blocking(work).await.map_err(internal_error)
}

pub(crate) fn internal_error(error: tokio::task::JoinError) -> UnknownReason {
    UnknownReason::new(format!("internal error ({error})"), "please report it")
}
