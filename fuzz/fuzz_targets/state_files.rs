//! Alertmanager's `silences` and `nflog` files, whose entries are also gossiped. An invalid entry
//! does not affect the others, entries survive a round trip, and an engine that merged them
//! recovers from its journal and its snapshot.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use tocsin::engine::{DeliveryInput, Engine, Input, StoreLimits};
use tocsin::model::statepb::{
    decode_log_entry, decode_silence, encode_log_entry, encode_silence, entries,
};
use tocsin::model::{NotifiedBy, Silence, Timestamp};

fuzz_target!(|data: &[u8]| {
    let data = Bytes::copy_from_slice(data);
    let now = Timestamp::from_unix(1_766_000_000, 0);
    let mut engine = Engine::new(StoreLimits::default());
    let mut replayed = Engine::new(StoreLimits::default());
    // The whole input may also be a single entry.
    for bytes in entries(data.clone()).flatten().chain([data]) {
        for event in events(&bytes) {
            if let Some(record) = engine.handle(now, Input::Delivery(event)).record {
                replayed.replay(&record).expect("the engine's own record replays");
            }
        }
    }
    // An event that changes nothing writes no record, but still advances the engine's clock.
    engine.poll(now);
    replayed.poll(now);
    let snapshot = engine.snapshot().into_bytes();
    assert_eq!(replayed.snapshot().into_bytes(), snapshot);
    let restored = Engine::restore(StoreLimits::default(), &snapshot[..])
        .expect("the engine's own snapshot loads");
    assert_eq!(restored.snapshot().into_bytes(), snapshot);
});

/// The events for an entry: none if it is invalid.
fn events(bytes: &Bytes) -> Vec<DeliveryInput> {
    let mut events = Vec::new();
    if let Ok((silence, expires_at)) = decode_silence(bytes) {
        for silence in [silence.clone(), Silence { wire: None, ..silence.clone() }] {
            let encoded = encode_silence(&silence, expires_at);
            assert_eq!(decode_silence(&encoded), Ok((silence, expires_at)));
        }
        events.push(DeliveryInput::PeerSilence { silence: Box::new(silence), expires_at });
    }
    if let Ok((key, entry)) = decode_log_entry(bytes, NotifiedBy::Peer) {
        let encoded = encode_log_entry(&key, &entry);
        let (again_key, again) =
            decode_log_entry(&encoded, NotifiedBy::Peer).expect("an encoded entry decodes");
        // Compare the bytes, because NaN is not equal to itself.
        assert_eq!(encode_log_entry(&again_key, &again), encoded);
        events.push(DeliveryInput::PeerEntry { key, entry });
    }
    events
}
