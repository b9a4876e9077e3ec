//! Makes the allocator return freed memory to the operating system.

use std::ffi::c_long;
use std::time::Duration;

use mimalloc::sys::mi_option_arena_purge_immediate_size;

const RELEASE_INTERVAL: Duration = Duration::from_secs(1);
/// Blocks of this size are returned as soon as they are freed. Otherwise a growing table reuses
/// them, and its spare capacity becomes resident. A push from Prometheus is smaller.
const RELEASE_AT_ONCE_KIB: c_long = 1024;

/// Runs forever. mimalloc returns memory only while it is being called, so an idle process would
/// keep what its startup or the last storm needed.
pub(crate) async fn release_freed_memory() {
    mimalloc::option_set(mi_option_arena_purge_immediate_size, RELEASE_AT_ONCE_KIB);
    loop {
        mimalloc::collect(true);
        tokio::time::sleep(RELEASE_INTERVAL).await;
    }
}
