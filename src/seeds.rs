//! How many random cases the tests run. `cargo test` runs a sample, and `TOCSIN_TESTS=ci` all.
//!
//! The integration tests include this file too.

/// A sample is this many times smaller.
const SAMPLE_DIVISOR: u32 = 24;

/// Whether the tests run only a sample. It is too small for a check of totals, such as that every
/// kind of event has occurred.
pub(crate) fn is_sample() -> bool {
    !matches!(std::env::var("TOCSIN_TESTS").as_deref(), Ok("ci" | "full"))
}

/// How many of `all` cases to run: at least one.
pub(crate) fn count(all: u32) -> u32 {
    if is_sample() { all.div_ceil(SAMPLE_DIVISOR) } else { all }
}

/// The seeds to run, of `0..all`.
pub(crate) fn up_to(all: u32) -> std::ops::Range<u64> {
    0..count(all).into()
}

/// These cases, or none in a sample. It suits the seeds that once found a bug.
pub(crate) fn unless_sample<T: Clone, const N: usize>(
    cases: [T; N],
) -> impl Iterator<Item = T> + Clone {
    cases.into_iter().take(if is_sample() { 0 } else { N })
}
