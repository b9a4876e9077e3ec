//! Delta encoding of the labels in a block.
//!
//! Each alert stores only how it differs from the previous alert with the same name. A search by
//! name can therefore skip all other alerts, and nothing needs decompressing.
//!
//! An entry starts with three `u16`s: the distance back to that alert (0 for the first of a name),
//! and the lengths of the prefix and the suffix that their packed labels share. A `u32` length and
//! the bytes between prefix and suffix follow.

use std::ops::Range;

use xxhash_rust::xxh64::xxh64;

use crate::model::{HashedMap, LabelSet};

/// The label that selects the alert to encode against.
pub(crate) const NAME_LABEL: &str = "alertname";
const HEADER_BYTES: usize = 10;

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
        let last = self.last.insert(name, (self.count, labels.clone()));
        let (back, last) =
            last.as_ref().map_or((0, ""), |(index, last)| (self.count - index, last.as_packed()));

        let text = labels.as_packed().as_bytes();
        let last = last.as_bytes();
        // Each search compares whole 8-byte chunks first, and then single bytes.
        let start =
            common_prefix(text.as_chunks::<8>().0.iter(), last.as_chunks::<8>().0.iter()) * 8;
        let start = start + common_prefix(text[start..].iter(), last[start..].iter());

        let rest = &text[start..];
        let last = &last[start..];
        let end = common_prefix(
            rest.as_rchunks::<8>().1.iter().rev(),
            last.as_rchunks::<8>().1.iter().rev(),
        ) * 8;
        let end = end + common_prefix(rest.iter().rev().skip(end), last.iter().rev().skip(end));

        let [start, end] = [start, end].map(|length| u16::try_from(length).unwrap_or(u16::MAX));
        let between = &text[start.into()..text.len() - usize::from(end)];

        let mut header = [0; HEADER_BYTES];
        header[..2].copy_from_slice(&back.to_le_bytes());
        header[2..4].copy_from_slice(&start.to_le_bytes());
        header[4..6].copy_from_slice(&end.to_le_bytes());
        header[6..]
            .copy_from_slice(&u32::try_from(between.len()).unwrap_or(u32::MAX).to_le_bytes());
        self.packed.extend_from_slice(&header);
        self.packed.extend_from_slice(between);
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

/// Returns the length of the common prefix.
fn common_prefix<T: PartialEq>(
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
        while let Some((header, rest)) = packed.split_first_chunk::<HEADER_BYTES>() {
            let number =
                |index| usize::from(u16::from_le_bytes([header[index], header[index + 1]]));
            let length = u32::from_le_bytes([header[6], header[7], header[8], header[9]]) as usize;
            let Some((between, rest)) = rest.split_at_checked(length) else { break };
            packed = rest;
            let base = match number(0) {
                0 if name.is_empty() || contains(between, name) => Some(0..0),
                0 => None,
                back => {
                    self.alerts.len().checked_sub(back).and_then(|index| self.alerts[index].clone())
                }
            };
            let alert = base.and_then(|base| self.put(&base, [number(2), number(4)], between));
            self.alerts.push(alert);
        }
    }

    /// Appends labels that share a prefix and a suffix with those at `base`.
    fn put(
        &mut self,
        base: &Range<usize>,
        [start, end]: [usize; 2],
        between: &[u8],
    ) -> Option<Range<usize>> {
        let last = base.end.checked_sub(end)?;
        let first =
            Some(base.start + start).filter(|first| *first <= base.end && last >= base.start)?;
        let begin = self.decoded.len();
        self.decoded.extend_from_within(base.start..first);
        self.decoded.extend_from_slice(between);
        self.decoded.extend_from_within(last..base.end);
        Some(begin..self.decoded.len())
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
    pub(crate) fn get(&self, number: u32) -> Option<&str> {
        let alert = self.alerts.get(number as usize)?.clone()?;
        std::str::from_utf8(self.decoded.get(alert)?).ok()
    }
}

fn contains(text: &[u8], name: &str) -> bool {
    std::str::from_utf8(text).is_ok_and(|text| text.contains(name))
}
