//! Delta encoding of the labels in a block.
//!
//! The alerts of a storm differ in little more than their `instance`. A general compressor would
//! have to unpack a whole block for each search. So each alert stores only how it differs from the
//! previous alert with the same name, its *base*, and a search by name skips all other alerts.
//!
//! An entry is a `Header`, followed by the bytes between the prefix and the suffix that the alert's
//! packed labels share with those of its base. After `…instance=db1…`, the entry for
//! `…instance=db2…` has the single byte `2`.

use std::ops::Range;

use xxhash_rust::xxh64::xxh64;

use crate::model::{HashedMap, LabelSet};

/// The label that selects the alert to encode against.
pub(crate) const NAME_LABEL: &str = "alertname";
/// Comparing this many bytes at once is much faster than comparing each.
const CHUNK_BYTES: usize = 8;

/// Stored in this order, in little-endian.
#[derive(Clone, Copy)]
struct Header {
    /// How many alerts back the base is. 0 for the first alert of a name, which has none.
    base_distance: u16,
    prefix_len: u16,
    suffix_len: u16,
    /// How many bytes follow the header.
    middle_len: u32,
}

impl Header {
    fn write(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.base_distance.to_le_bytes());
        out.extend_from_slice(&self.prefix_len.to_le_bytes());
        out.extend_from_slice(&self.suffix_len.to_le_bytes());
        out.extend_from_slice(&self.middle_len.to_le_bytes());
    }

    /// Returns the header and what follows it, or `None` if `packed` is too short.
    fn read(packed: &[u8]) -> Option<(Self, &[u8])> {
        let (base_distance, rest) = packed.split_first_chunk()?;
        let (prefix_len, rest) = rest.split_first_chunk()?;
        let (suffix_len, rest) = rest.split_first_chunk()?;
        let (middle_len, rest) = rest.split_first_chunk()?;
        let header = Self {
            base_distance: u16::from_le_bytes(*base_distance),
            prefix_len: u16::from_le_bytes(*prefix_len),
            suffix_len: u16::from_le_bytes(*suffix_len),
            middle_len: u32::from_le_bytes(*middle_len),
        };
        Some((header, rest))
    }
}

#[derive(Default)]
pub(crate) struct LabelsWriter {
    packed: Vec<u8>,
    /// The number of alerts. A block holds at most a few hundred.
    count: u16,
    /// The index and labels of the last alert of each name, by the name's hash.
    last: HashedMap<(u16, LabelSet)>,
}

impl LabelsWriter {
    pub(crate) fn push(&mut self, labels: &LabelSet) {
        let name = xxh64(labels.get(NAME_LABEL).unwrap_or_default().as_bytes(), 0);
        let previous = self.last.insert(name, (self.count, labels.clone()));
        let (base_distance, base) = match &previous {
            Some((index, base)) => (self.count - index, base.as_packed().as_bytes()),
            None => (0, &[][..]),
        };

        // The suffix is sought after the prefix, so that the two cannot overlap.
        let text = labels.as_packed().as_bytes();
        let prefix = common_prefix(text, base);
        let suffix = common_suffix(&text[prefix..], &base[prefix..]);

        let prefix_len = u16::try_from(prefix).unwrap_or(u16::MAX);
        let suffix_len = u16::try_from(suffix).unwrap_or(u16::MAX);
        let middle = &text[usize::from(prefix_len)..text.len() - usize::from(suffix_len)];
        let middle_len = u32::try_from(middle.len()).unwrap_or(u32::MAX);

        Header { base_distance, prefix_len, suffix_len, middle_len }.write(&mut self.packed);
        self.packed.extend_from_slice(middle);
        self.count += 1;
    }

    pub(crate) fn packed(&self) -> &[u8] {
        &self.packed
    }

    pub(crate) fn clear(&mut self) {
        self.packed.clear();
        self.last.clear();
        self.count = 0;
    }
}

fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    let (chunks, _) = one.as_chunks::<CHUNK_BYTES>();
    let (other_chunks, _) = other.as_chunks::<CHUNK_BYTES>();
    let whole = count_equal(chunks.iter(), other_chunks.iter()) * CHUNK_BYTES;
    whole + count_equal(one[whole..].iter(), other[whole..].iter())
}

fn common_suffix(one: &[u8], other: &[u8]) -> usize {
    let (_, chunks) = one.as_rchunks::<CHUNK_BYTES>();
    let (_, other_chunks) = other.as_rchunks::<CHUNK_BYTES>();
    let whole = count_equal(chunks.iter().rev(), other_chunks.iter().rev()) * CHUNK_BYTES;
    whole + count_equal(one.iter().rev().skip(whole), other.iter().rev().skip(whole))
}

/// Counts the items before the first difference.
fn count_equal<T: PartialEq>(
    one: impl Iterator<Item = T>,
    other: impl Iterator<Item = T>,
) -> usize {
    one.zip(other).take_while(|(one, other)| one == other).count()
}

/// The decoded labels of a block.
#[derive(Default)]
pub(crate) struct Labels {
    decoded: Vec<u8>,
    /// Each alert's range in `decoded`, or `None` if it was skipped.
    alerts: Vec<Option<Range<usize>>>,
}

impl Labels {
    /// Decodes a block up to the first damage. Skips the alerts whose labels cannot contain `name`.
    pub(crate) fn read(&mut self, mut packed: &[u8], name: &str) {
        self.clear();
        while let Some((header, rest)) = Header::read(packed)
            && let Some((middle, rest)) = rest.split_at_checked(header.middle_len as usize)
        {
            packed = rest;

            // The first alert of a name is stored whole. If it is skipped, so are those after it.
            let base = match usize::from(header.base_distance) {
                0 => (name.is_empty() || contains(middle, name)).then_some(0..0),
                distance => self.earlier(distance),
            };
            let alert = base.and_then(|base| self.append(&base, header, middle));
            self.alerts.push(alert);
        }
    }

    fn earlier(&self, distance: usize) -> Option<Range<usize>> {
        self.alerts[self.alerts.len().checked_sub(distance)?].clone()
    }

    /// Decodes one alert's labels. `None` if the header is damaged, and does not fit the `base`.
    fn append(
        &mut self,
        base: &Range<usize>,
        header: Header,
        middle: &[u8],
    ) -> Option<Range<usize>> {
        let (prefix_len, suffix_len) =
            (usize::from(header.prefix_len), usize::from(header.suffix_len));
        if prefix_len.max(suffix_len) > base.len() {
            return None;
        }

        let start = self.decoded.len();
        self.decoded.extend_from_within(base.start..base.start + prefix_len);
        self.decoded.extend_from_slice(middle);
        self.decoded.extend_from_within(base.end - suffix_len..base.end);
        Some(start..self.decoded.len())
    }

    /// Returns the packed labels of all decoded alerts.
    pub(crate) fn decoded(&self) -> &[u8] {
        &self.decoded
    }

    pub(crate) fn clear(&mut self) {
        self.decoded.clear();
        self.alerts.clear();
    }

    /// Returns the packed labels of the alert at `index` in the block.
    pub(crate) fn get(&self, index: u32) -> Option<&str> {
        let alert = self.alerts.get(index as usize)?.clone()?;
        std::str::from_utf8(self.decoded.get(alert)?).ok()
    }
}

fn contains(text: &[u8], name: &str) -> bool {
    std::str::from_utf8(text).is_ok_and(|text| text.contains(name))
}
