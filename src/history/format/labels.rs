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
pub(crate) const NAME: &str = "alertname";
const HEAD: usize = 10;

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
        let name = xxh64(labels.get(NAME).unwrap_or_default().as_bytes(), 0);
        let last = self.last.insert(name, (self.count, labels.clone()));
        let (back, last) =
            last.as_ref().map_or((0, ""), |(place, last)| (self.count - place, last.as_packed()));
        let (text, last) = (labels.as_packed().as_bytes(), last.as_bytes());
        let start = common(text.as_chunks::<8>().0.iter(), last.as_chunks::<8>().0.iter()) * 8;
        let start = start + common(text[start..].iter(), last[start..].iter());
        let (rest, last) = (&text[start..], &last[start..]);
        let end =
            common(rest.as_rchunks::<8>().1.iter().rev(), last.as_rchunks::<8>().1.iter().rev())
                * 8;
        let end = end + common(rest.iter().rev().skip(end), last.iter().rev().skip(end));
        let [start, end] = [start, end].map(|length| u16::try_from(length).unwrap_or(u16::MAX));
        let between = &text[start.into()..text.len() - usize::from(end)];
        let mut head = [0; HEAD];
        head[..2].copy_from_slice(&back.to_le_bytes());
        head[2..4].copy_from_slice(&start.to_le_bytes());
        head[4..6].copy_from_slice(&end.to_le_bytes());
        head[6..].copy_from_slice(&u32::try_from(between.len()).unwrap_or(u32::MAX).to_le_bytes());
        self.packed.extend_from_slice(&head);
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
fn common<T: PartialEq>(one: impl Iterator<Item = T>, other: impl Iterator<Item = T>) -> usize {
    one.zip(other).take_while(|(one, other)| one == other).count()
}

/// The decoded labels of a block.
#[derive(Default)]
pub(crate) struct Labels {
    texts: Vec<u8>,
    /// Each alert's range in `packed`, or `None` if it was skipped.
    alerts: Vec<Option<Range<usize>>>,
}

impl Labels {
    /// Decodes a block up to the first damage. Skips the alerts whose labels cannot contain `name`.
    pub(crate) fn read(&mut self, mut packed: &[u8], name: &str) {
        self.clear();
        while let Some((head, rest)) = packed.split_first_chunk::<HEAD>() {
            let number = |place| usize::from(u16::from_le_bytes([head[place], head[place + 1]]));
            let length = u32::from_le_bytes([head[6], head[7], head[8], head[9]]) as usize;
            let Some((between, rest)) = rest.split_at_checked(length) else { break };
            packed = rest;
            let like = match number(0) {
                0 if name.is_empty() || contains(between, name) => Some(0..0),
                0 => None,
                back => {
                    self.alerts.len().checked_sub(back).and_then(|place| self.alerts[place].clone())
                }
            };
            let alert = like.and_then(|like| self.put(&like, [number(2), number(4)], between));
            self.alerts.push(alert);
        }
    }

    /// Appends labels that share a prefix and a suffix with those at `base`.
    fn put(
        &mut self,
        like: &Range<usize>,
        [start, end]: [usize; 2],
        between: &[u8],
    ) -> Option<Range<usize>> {
        let last = like.end.checked_sub(end)?;
        let first =
            Some(like.start + start).filter(|first| *first <= like.end && last >= like.start)?;
        let begin = self.texts.len();
        self.texts.extend_from_within(like.start..first);
        self.texts.extend_from_slice(between);
        self.texts.extend_from_within(last..like.end);
        Some(begin..self.texts.len())
    }

    /// Returns the packed labels of all decoded alerts.
    pub(crate) fn texts(&self) -> &[u8] {
        &self.texts
    }

    pub(crate) fn clear(&mut self) {
        self.texts.clear();
        self.alerts.clear();
    }

    /// Returns the packed labels of the alert at `index` in the block.
    pub(crate) fn get(&self, number: u32) -> Option<&str> {
        let alert = self.alerts.get(number as usize)?.clone()?;
        std::str::from_utf8(self.texts.get(alert)?).ok()
    }
}

fn contains(text: &[u8], name: &str) -> bool {
    std::str::from_utf8(text).is_ok_and(|text| text.contains(name))
}
