//! Golden bytes of the journal format: one file per version, one `name hex` line per sample.
//!
//! The current version must encode byte for byte, and every version must decode. See
//! `docs/dev/storage.md`.

/// A named sample of each variant. The `match` stops compiling when the enum gains a variant that
/// has no sample.
macro_rules! variants {
    ($type:ident: $($variant:ident $(($($value:expr),*))? $({$($field:ident: $named:expr),*})?),+ $(,)?) => {{
        let _ = |value: &$type| match value { $($type::$variant { .. })|+ => () };
        vec![$((stringify!($variant), $type::$variant $(($($value),*))? $({$($field: $named),*})?)),+]
    }};
}

mod evidence;
mod facts;
mod identifiers;
mod records;
mod snapshot;
mod values;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::PathBuf;

use crate::engine::persist::codec::{Reader, VERSION};
use crate::engine::persist::record;
use crate::engine::{Engine, StoreLimits};
use crate::model::lz4::decompress_block;

/// The first version with a golden file.
const FIRST: u8 = 2;

type Samples = BTreeMap<String, Vec<u8>>;

fn path(version: u8) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join(format!("src/engine/tests/golden/v{version}.txt"))
}

fn golden(version: u8) -> Samples {
    let text = std::fs::read_to_string(path(version)).unwrap_or_default();
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap();
    let lines = text.lines().map(|line| line.split_once(' ').unwrap());
    lines
        .map(|(name, hex)| (name.to_owned(), hex.as_bytes().chunks(2).map(byte).collect()))
        .collect()
}

fn line(name: &str, bytes: &[u8]) -> String {
    bytes.iter().fold(format!("{name} "), |mut line, byte| {
        write!(line, "{byte:02x}").unwrap();
        line
    }) + "\n"
}

/// Like [`line`], with any LZ4 block decompressed. The same content has many valid blocks, and the
/// compressor's choice is no part of the format.
fn decompressed_line(name: &str, bytes: &[u8]) -> String {
    let (header, block) = if name == "record/compressed" {
        bytes.split_at(2)
    } else if name.ends_with("-section-3") {
        (&bytes[..1], Reader::new(&bytes[1..]).bytes("section").unwrap())
    } else {
        return line(name, bytes);
    };
    line(name, &[header, &decompress_block(block).unwrap()].concat())
}

fn current() -> Samples {
    let mut samples = Samples::new();
    for (name, bytes) in [
        identifiers::samples(),
        records::samples(),
        snapshot::samples(),
        evidence::samples(),
        facts::samples(),
    ]
    .concat()
    {
        assert!(samples.insert(name.clone(), bytes).is_none(), "two samples are named {name}");
    }
    samples
}

fn under<'a>(
    samples: &'a Samples,
    prefix: &'a str,
) -> impl Iterator<Item = (&'a String, &'a Vec<u8>)> {
    assert!(samples.keys().any(|name| name.starts_with(prefix)), "no golden bytes under {prefix}");
    samples.iter().filter(move |(name, _)| name.starts_with(prefix))
}

fn restore(samples: &Samples) -> Engine {
    let bytes: Vec<u8> = under(samples, "snapshot/").flat_map(|(_, bytes)| bytes.clone()).collect();
    Engine::restore(StoreLimits::default(), &bytes[..]).unwrap()
}

#[test]
fn the_current_version_encodes_byte_for_byte() {
    let (golden, current) = (golden(VERSION), current());
    for (name, bytes) in &golden {
        assert_eq!(
            current.get(name).map(|bytes| decompressed_line(name, bytes)),
            Some(decompressed_line(name, bytes)),
            "the stored bytes changed: raise VERSION and keep a reader for version {VERSION} (docs/dev/storage.md)"
        );
    }
    let missing: Vec<&String> = current.keys().filter(|name| !golden.contains_key(*name)).collect();
    if std::env::var_os("TOCSIN_ADD_GOLDEN").is_some() {
        let kept_line = |(name, bytes): (&String, _)| line(name, golden.get(name).unwrap_or(bytes));
        let text: String = current.iter().map(kept_line).collect();
        std::fs::write(path(VERSION), text).unwrap();
    }
    assert!(
        missing.is_empty(),
        "no golden bytes for {missing:?}: run once with TOCSIN_ADD_GOLDEN=1"
    );
}

#[test]
fn records_of_every_version_decode_to_the_same_values() {
    let decode_all = |bytes: &[u8]| -> Result<Vec<_>, _> {
        record::parts(bytes)?.into_iter().map(record::decode).collect()
    };
    let current = current();
    for version in FIRST..=VERSION {
        for (name, bytes) in under(&golden(version), "record/") {
            let decoded = decode_all(bytes)
                .unwrap_or_else(|error| panic!("version {version}: {name} {error}"));
            if let Some(bytes) = current.get(name) {
                assert_eq!(Ok(decoded), decode_all(bytes), "version {version}: {name}");
            }
        }
    }
}

#[test]
fn snapshots_of_every_version_restore_the_same_state() {
    let expected = snapshot::contents(&snapshot::engine());
    for version in FIRST..=VERSION {
        assert_eq!(snapshot::contents(&restore(&golden(version))), expected, "version {version}");
    }
}

#[test]
fn snapshots_keep_their_claims_since_version_13() {
    for version in 13..=VERSION {
        let claims = restore(&golden(version)).alerts.claims();
        assert_eq!(claims, snapshot::engine().alerts.claims(), "version {version}");
    }
}

#[test]
fn a_restored_snapshot_encodes_to_the_same_bytes() {
    let golden = golden(VERSION);
    for (name, bytes) in snapshot::sections(&restore(&golden)) {
        assert_eq!(decompressed_line(&name, &bytes), decompressed_line(&name, &golden[&name]));
    }
}

#[test]
fn identifiers_are_the_same_in_every_version() {
    let current = current();
    for version in FIRST..=VERSION {
        for (name, bytes) in under(&golden(version), "identifier/") {
            assert_eq!(current.get(name), Some(bytes), "version {version}: {name}");
        }
    }
}
