//! The `tocsin` binary: everything is in the library.

use std::ffi::c_long;
use std::process::ExitCode;

use mimalloc::sys::mi_option_arena_purge_immediate_size;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Blocks of this size are returned as soon as they are freed. Otherwise a growing table reuses
/// them, and its spare capacity becomes resident. A push from Prometheus is smaller.
const RELEASE_AT_ONCE_KIB: c_long = 1024;

fn main() -> ExitCode {
    mimalloc::option_set(mi_option_arena_purge_immediate_size, RELEASE_AT_ONCE_KIB);
    tocsin::run(std::env::args_os())
}
