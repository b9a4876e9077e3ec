//! Spreads requests over time. Nothing here is random, so that a replay computes the same times.
//!
//! Without jitter, the groups that failed together would all retry together, and hit the same rate
//! limit again.

use std::time::Duration;

/// Changes `interval` by up to ±50%.
pub(super) fn jitter(interval: Duration, seed: u64) -> Duration {
    let millionths = mix(seed) % 1_000_001;
    let nanos = interval.as_nanos() * (500_000 + u128::from(millionths)) / 1_000_000;
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}

/// All peers have the same groups, so those after the first order them with an offset per group.
/// Otherwise they would all send the same notifications at the same time.
pub(in crate::engine::dispatch) fn shuffle(serial: u64, position: u32) -> Duration {
    match u64::from(position) {
        0 => Duration::ZERO,
        position => Duration::from_millis(mix(serial ^ (position << 48)) % 60_000),
    }
}

/// SplitMix64's output function, which maps similar numbers far apart.
fn mix(number: u64) -> u64 {
    let mut z = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
