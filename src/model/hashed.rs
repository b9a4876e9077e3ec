//! A fast label set hash, and a map for keys that need no further hashing.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use xxhash_rust::xxh64::xxh64;

use super::LabelSet;

/// A map keyed by a hash or a counter. Its iteration order must never affect output.
pub type HashedMap<V> = HashMap<u64, V, BuildHasherDefault<PrehashedHasher>>;

/// Hashes the packed form of a label set, for lookups in memory and in the history. Output for
/// users has the [`Fingerprint`](super::Fingerprint) instead, which is ten times slower.
#[must_use]
pub fn hash_labels(labels: &LabelSet) -> u64 {
    xxh64(labels.as_packed().as_bytes(), 0)
}

/// The hasher of [`HashedMap`].
#[derive(Debug, Default)]
pub struct PrehashedHasher(u64);

impl Hasher for PrehashedHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes.iter().fold(self.0, |hash, byte| hash.rotate_left(8) ^ u64::from(*byte));
    }

    fn write_u64(&mut self, value: u64) {
        // `HashMap` takes the bucket from the low bits and a tag from the high bits, so spread
        // counters over both. Runs of eight stay adjacent and get distinct tags, so that consecutive
        // ids share cache lines.
        let run = (value >> 3).wrapping_mul(0x9e37_79b9_7f4a_7c15) << 3;
        let within = value & 7;
        self.0 = run ^ within ^ (within << 61);
    }
}
