//! Silences in JSON, as clients post them to `/api/v2/silences` and as an Alertmanager lists them.
//! Decoding fails only with 400 or 422, and valid silences survive a round trip.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tocsin::model::{GettableSilence, Silence, Timestamp, decode_silence, push_json};

fuzz_target!(|body: &[u8]| {
    let listed: Vec<GettableSilence> = serde_json::from_slice(body).unwrap_or_default();
    for silence in listed.into_iter().map(Silence::from).filter(has_valid_years) {
        encode(&silence);
    }
    match decode_silence(body) {
        Ok(silence) if !has_valid_years(&silence) => {}
        Ok(silence) => {
            let encoded = encode(&silence);
            let again = decode_silence(&encoded).expect("a listed silence can be posted");
            assert_same(&silence, &again);
        }
        Err(error) => assert!(matches!(error.status, 400 | 422), "{error}"),
    }
});

/// Returns true if all times are in the years 0 to 9999. A UTC offset can push a time outside them,
/// and it then prints in a form that does not parse.
fn has_valid_years(silence: &Silence) -> bool {
    let years = -62_167_219_200..253_402_300_800;
    [silence.starts_at, silence.ends_at, silence.updated_at]
        .iter()
        .all(|time| years.contains(&time.unix_seconds()))
}

/// Encodes the silence as the API does, and asserts that it decodes to the same.
fn encode(silence: &Silence) -> Vec<u8> {
    let encoded = GettableSilence::new(silence, Timestamp::from_unix(1_766_000_000, 0));
    let mut json = Vec::new();
    push_json(&encoded, &mut json);
    let again: GettableSilence = serde_json::from_slice(&json).expect("an encoded silence decodes");
    assert_same(silence, &again.into());
    json
}

/// Ignores the times, which are encoded with millisecond precision.
fn assert_same(one: &Silence, other: &Silence) {
    assert_eq!(one.id, other.id);
    assert_eq!(one.matcher_sets, other.matcher_sets);
    assert_eq!((&one.created_by, &one.comment), (&other.created_by, &other.comment));
    assert_eq!(one.annotations, other.annotations);
}
