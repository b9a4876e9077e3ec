//! Makes the allocator return freed memory to the operating system.
//!
//! The allocator is mimalloc, with which a storm costs about a fifth less CPU time than with glibc's.
//! An alert takes only 2% more memory, provided that freed memory is returned promptly.

use std::time::Duration;

const RELEASE_INTERVAL: Duration = Duration::from_secs(1);

/// Runs forever. mimalloc returns memory only while it is being called, so an idle process would
/// keep what its startup or the last storm needed.
pub(crate) async fn release_freed_memory() {
    loop {
        mimalloc::collect(true);
        tokio::time::sleep(RELEASE_INTERVAL).await;
    }
}
