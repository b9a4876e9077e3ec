//! Arbitrary records and snapshots are either rejected, or leave an engine that keeps working and
//! whose counters balance.
//!
//! The input is the record's length (two bytes, little-endian), the record, and the snapshot that
//! it is replayed onto.

#![no_main]

use std::time::Duration;

use libfuzzer_sys::fuzz_target;
use tocsin::engine::{Engine, StoreLimits};

fuzz_target!(|data: &[u8]| {
    let Some((length, data)) = data.split_first_chunk() else { return };
    let (record, snapshot) =
        data.split_at(usize::from(u16::from_le_bytes(*length)).min(data.len()));
    let mut engine = Engine::restore(StoreLimits::default(), snapshot)
        .unwrap_or_else(|_error| Engine::new(StoreLimits::default()));
    if engine.replay(record).is_ok() {
        engine.poll(engine.ran_until() + Duration::from_hours(1));
    }
    assert!(engine.ledger().balance().is_balanced());
    let bytes = engine.snapshot().into_bytes();
    assert!(Engine::restore(StoreLimits::default(), &bytes[..]).is_ok());
});
