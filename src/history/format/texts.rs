//! The `texts` table: the labels, annotations, generator URL and origin of alerts.
//!
//! Labels are delta-encoded (`labels.rs`). Alerts that fire together have nearly the same
//! annotations, so the other fields of a block are compressed together with LZ4.

use std::ops::Range;

use memchr::memmem::Finder;
use rusqlite::types::FromSql;
use rusqlite::{Connection, OptionalExtension as _};

use super::labels::{Labels, LabelsWriter, NAME_LABEL};
use crate::history::event::PushOrigin;
use crate::model::lz4::{Compressor, decompress_block};
use crate::model::{Alert, LabelSet, MatchType, Matcher, Matchers};

/// The content of an alert, without its times.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AlertContent {
    pub labels: LabelSet,
    pub annotations: LabelSet,
    pub generator_url: String,
    pub origin: Origin,
}

/// Where an alert came from. Empty if unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Origin {
    /// The client's address and `User-Agent`.
    pub sender: String,
    /// The labels before external labels and relabelling, if those changed them.
    pub labels: Option<LabelSet>,
}

impl AlertContent {
    #[must_use]
    pub fn of(alert: &Alert) -> Self {
        Self {
            labels: alert.labels.clone(),
            annotations: alert.annotations.clone(),
            generator_url: alert.generator_url.to_string(),
            origin: Origin::default(),
        }
    }
}

/// The number of fields besides the labels: annotations, generator URL, sender and original labels.
const FIELDS: usize = 4;
/// Stored instead of a length if the field equals that of the previous alert.
const SAME_AS_PREVIOUS: u32 = u32::MAX;

/// Encodes the content of a block's alerts.
#[derive(Default)]
pub(crate) struct ContentWriter {
    labels: LabelsWriter,
    /// The uncompressed fields.
    texts: Vec<u8>,
    /// The ranges of the previous alert's fields.
    last: [Range<usize>; FIELDS],
    /// The length of `texts` when it was last compressed.
    compressed_len: usize,
    compressor: Compressor,
}

impl ContentWriter {
    pub(crate) fn push(&mut self, alert: &Alert, push: Option<&PushOrigin>) {
        self.labels.push(&alert.labels);
        let (sender, before) =
            push.map(|push| (&*push.sender, push.before(alert))).unwrap_or_default();
        let texts = [alert.annotations.as_packed(), &alert.generator_url, sender, before];
        for (text, last) in texts.into_iter().zip(&mut self.last) {
            if self.texts[last.clone()] == *text.as_bytes() {
                self.texts.extend(SAME_AS_PREVIOUS.to_le_bytes());
                continue;
            }
            self.texts.extend((text.len() as u32).to_le_bytes());
            *last = self.texts.len()..self.texts.len() + text.len();
            self.texts.extend(text.as_bytes());
        }
    }

    /// Returns the uncompressed size.
    pub(crate) fn len(&self) -> usize {
        self.labels.packed().len() + self.texts.len()
    }

    pub(crate) fn clear(&mut self) {
        self.labels.clear();
        self.texts.clear();
        (self.last, self.compressed_len) = Default::default();
    }

    /// Returns the encoded labels and the compressed, length-prefixed fields. Returns `None` if
    /// nothing was added since the last call.
    pub(crate) fn pack(&mut self) -> Option<(&[u8], &[u8])> {
        if std::mem::replace(&mut self.compressed_len, self.texts.len()) == self.texts.len() {
            return None;
        }
        Some((self.labels.packed(), self.compressor.compress(&self.texts)))
    }
}

/// The location of an alert's content: the block's row ID and the index within the block.
pub(crate) type ContentLocation = (i64, u32);

/// Substrings that the packed labels of every matching alert contain. Searching for them is faster
/// than evaluating matchers.
#[derive(Default)]
pub(crate) struct Prefilter {
    /// The substring for the alert name, or empty.
    name: String,
    all: Vec<Finder<'static>>,
}

impl Prefilter {
    pub(crate) fn of(labels: &Matchers) -> Self {
        let equal =
            |matcher: &&Matcher| matcher.kind() == MatchType::Equal && !matcher.value().is_empty();
        let part = |matcher: &Matcher| format!("{}{}", matcher.name(), matcher.value());
        let name =
            labels.iter().filter(equal).find(|matcher| matcher.name() == NAME_LABEL).map(part);
        let all =
            labels.iter().filter(equal).map(|matcher| Finder::new(&part(matcher)).into_owned());
        Self { name: name.unwrap_or_default(), all: all.collect() }
    }

    fn matches(&self, packed: &[u8]) -> bool {
        self.all.iter().all(|part| part.find(packed).is_some())
    }
}

/// Reads alert content. It caches one block, so sequential access is fast.
pub(crate) struct ContentReader<'a> {
    connection: &'a Connection,
    prefilter: Prefilter,
    /// The block that `labels` holds.
    labels_block: i64,
    labels: Labels,
    /// The block that `texts` holds.
    texts_block: i64,
    texts: Vec<u8>,
    /// The ranges of each alert's fields in `texts`.
    ranges: Vec<[Range<usize>; FIELDS]>,
}

impl<'a> ContentReader<'a> {
    pub(crate) fn new(connection: &'a Connection) -> Self {
        Self::with_prefilter(connection, Prefilter::default())
    }

    /// Creates a reader that skips the labels of alerts that fail `prefilter`.
    pub(crate) fn with_prefilter(connection: &'a Connection, prefilter: Prefilter) -> Self {
        Self {
            connection,
            prefilter,
            labels_block: 0,
            labels: Labels::default(),
            texts_block: 0,
            texts: Vec::new(),
            ranges: Vec::new(),
        }
    }

    /// Returns the content at `location`. Missing or damaged parts are empty.
    pub(crate) fn get(&mut self, location: ContentLocation) -> rusqlite::Result<AlertContent> {
        let labels = self.labels(location)?.and_then(LabelSet::from_packed).unwrap_or_default();
        let [annotations, url, sender, before] = self.fields(location)?;
        let before = LabelSet::from_packed(before).filter(|labels| !labels.is_empty());
        let annotations = LabelSet::from_packed(annotations).unwrap_or_default();
        Ok(AlertContent {
            labels,
            annotations,
            generator_url: url.to_owned(),
            origin: Origin { sender: sender.to_owned(), labels: before },
        })
    }

    /// Returns the packed labels at `location`.
    pub(crate) fn labels(
        &mut self,
        (block, number): ContentLocation,
    ) -> rusqlite::Result<Option<&str>> {
        if block != self.labels_block {
            let packed: Option<Vec<u8>> =
                self.column("SELECT labels FROM texts WHERE id = ?", block)?;
            self.labels.read(&packed.unwrap_or_default(), &self.prefilter.name);
            if !self.prefilter.matches(self.labels.decoded()) {
                self.labels.clear();
            }
            self.labels_block = block;
        }
        Ok(self.labels.get(number).filter(|labels| self.prefilter.matches(labels.as_bytes())))
    }

    /// Returns the packed annotations at `location`.
    pub(crate) fn annotations(&mut self, location: ContentLocation) -> rusqlite::Result<&str> {
        Ok(self.fields(location)?[0])
    }

    /// Returns all fields at `location` except the labels.
    fn fields(&mut self, (block, number): ContentLocation) -> rusqlite::Result<[&str; FIELDS]> {
        if block != self.texts_block {
            self.open(block)?;
        }
        let ranges = self.ranges.get(number as usize).cloned().unwrap_or_default();
        let text = |location| std::str::from_utf8(self.texts.get(location)?).ok();
        Ok(ranges.map(|location| text(location).unwrap_or_default()))
    }

    fn column<T: FromSql>(&self, sql: &str, block: i64) -> rusqlite::Result<Option<T>> {
        self.connection.prepare_cached(sql)?.query_row([block], |row| row.get(0)).optional()
    }

    fn open(&mut self, block: i64) -> rusqlite::Result<()> {
        let packed: Option<Vec<u8>> = self.column("SELECT texts FROM texts WHERE id = ?", block)?;
        self.texts_block = block;
        self.texts = packed.and_then(|packed| decompress_block(&packed)).unwrap_or_default();
        self.ranges.clear();
        let (mut next, mut ranges) = (0, <[Range<usize>; FIELDS]>::default());
        loop {
            for location in &mut ranges {
                let Some(length) = self.texts.get(next..).and_then(<[u8]>::first_chunk) else {
                    return Ok(());
                };
                next += length.len();
                let length = u32::from_le_bytes(*length);
                if length != SAME_AS_PREVIOUS {
                    *location = next..next.saturating_add(length as usize);
                    next = location.end;
                }
            }
            self.ranges.push(ranges.clone());
        }
    }
}
