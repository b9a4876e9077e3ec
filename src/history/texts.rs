//! What alerts say: labels (`labels.rs`), annotations and generator URL. Those that fire together have nearly the same
//! annotations, so that they are compressed together (LZ4).

use std::sync::Arc;

use memchr::memmem::Finder;
use rusqlite::types::FromSql;
use rusqlite::{Connection, OptionalExtension as _};

use super::labels::{Labels, LabelsWriter, NAME};
use crate::lz4::{Compressor, expand};
use crate::model::{Alert, LabelSet, MatchType, Matcher, Matchers};

/// What an alert says.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Texts {
    pub labels: LabelSet,
    pub annotations: LabelSet,
    pub generator_url: String,
}

impl Texts {
    #[must_use]
    pub fn of(alert: &Alert) -> Self {
        Self {
            labels: alert.labels.clone(),
            annotations: alert.annotations.clone(),
            generator_url: alert.generator_url.to_string(),
        }
    }
}

/// In place of the length of a URL: it is the same as that of the alert before.
const SAME: u32 = u32::MAX;

/// What the alerts of a block say.
#[derive(Default)]
pub(super) struct TextsWriter {
    labels: LabelsWriter,
    /// Annotations and URLs, to be compressed.
    texts: Vec<u8>,
    /// The URL of the last alert.
    url: Option<Arc<str>>,
    /// How much of `texts` was compressed before.
    done: usize,
    compressor: Compressor,
}

impl TextsWriter {
    pub(super) fn push(&mut self, alert: &Alert) {
        self.labels.push(&alert.labels);
        let mut put = |text: &str| {
            self.texts.extend(u32::try_from(text.len()).unwrap_or(u32::MAX).to_le_bytes());
            self.texts.extend(text.as_bytes());
        };
        put(alert.annotations.as_packed());
        // Alerts of one rule come together and share it.
        if self.url.as_ref().is_some_and(|last| Arc::ptr_eq(last, &alert.generator_url)) {
            self.texts.extend(SAME.to_le_bytes());
        } else {
            put(&alert.generator_url);
            self.url = Some(Arc::clone(&alert.generator_url));
        }
    }

    /// How long they are, before they are compressed.
    pub(super) fn len(&self) -> usize {
        self.labels.packed().len() + self.texts.len()
    }

    pub(super) fn clear(&mut self) {
        self.labels.clear();
        self.texts.clear();
        (self.url, self.done) = (None, 0);
    }

    /// The labels, and the rest compressed with its length before it; `None` if there are no more than the last time.
    pub(super) fn pack(&mut self) -> Option<(&[u8], &[u8])> {
        if std::mem::replace(&mut self.done, self.texts.len()) == self.texts.len() {
            return None;
        }
        Some((self.labels.packed(), self.compressor.compress(&self.texts)))
    }
}

/// Where the texts of an alert are: the block, and how many others are before them.
pub(super) type Place = (i64, u32);

/// Texts that are in the packed labels of all alerts that are looked for: to find them is faster than to compare labels.
#[derive(Default)]
pub(super) struct Parts {
    /// That of the alerts' name.
    name: String,
    all: Vec<Finder<'static>>,
}

impl Parts {
    pub(super) fn of(labels: &Matchers) -> Self {
        let equal = |matcher: &&Matcher| matcher.kind() == MatchType::Equal && !matcher.value().is_empty();
        let part = |matcher: &Matcher| format!("{}{}", matcher.name(), matcher.value());
        let name = labels.iter().filter(equal).find(|matcher| matcher.name() == NAME).map(part);
        let all = labels.iter().filter(equal).map(|matcher| Finder::new(&part(matcher)).into_owned());
        Self { name: name.unwrap_or_default(), all: all.collect() }
    }

    fn are_in(&self, packed: &[u8]) -> bool {
        self.all.iter().all(|part| part.find(packed).is_some())
    }
}

/// Finds what alerts say: quickly, if they are asked for in the order of their places.
pub(super) struct TextsReader<'a> {
    connection: &'a Connection,
    /// What the labels contain that are asked for.
    parts: Parts,
    /// The block whose labels these are.
    of_labels: i64,
    labels: Labels,
    /// The block whose annotations and URLs these are.
    of_texts: i64,
    texts: Vec<u8>,
    /// Where the annotations of each alert begin, and where its URL is.
    starts: Vec<(usize, usize)>,
}

impl<'a> TextsReader<'a> {
    pub(super) fn new(connection: &'a Connection) -> Self {
        Self::only(connection, Parts::default())
    }

    /// Of alerts without these parts no labels are found.
    pub(super) fn only(connection: &'a Connection, parts: Parts) -> Self {
        Self {
            connection,
            parts,
            of_labels: 0,
            labels: Labels::default(),
            of_texts: 0,
            texts: Vec::new(),
            starts: Vec::new(),
        }
    }

    /// What the alert at this place says; nothing if that is lost.
    pub(super) fn get(&mut self, place: Place) -> rusqlite::Result<Texts> {
        let labels = self.labels(place)?.and_then(LabelSet::from_packed).unwrap_or_default();
        let (annotations, url) = self.others(place)?.unwrap_or_default();
        let annotations = LabelSet::from_packed(annotations).unwrap_or_default();
        Ok(Texts { labels, annotations, generator_url: url.to_owned() })
    }

    /// Its labels, packed.
    pub(super) fn labels(&mut self, (block, number): Place) -> rusqlite::Result<Option<&str>> {
        if block != self.of_labels {
            let packed: Option<Vec<u8>> = self.column("SELECT labels FROM texts WHERE id = ?", block)?;
            self.labels.read(&packed.unwrap_or_default(), &self.parts.name);
            if !self.parts.are_in(self.labels.texts()) {
                self.labels.clear();
            }
            self.of_labels = block;
        }
        Ok(self.labels.get(number).filter(|labels| self.parts.are_in(labels.as_bytes())))
    }

    /// Its annotations, packed.
    pub(super) fn annotations(&mut self, place: Place) -> rusqlite::Result<&str> {
        Ok(self.others(place)?.unwrap_or_default().0)
    }

    /// Its packed annotations and its URL.
    fn others(&mut self, (block, number): Place) -> rusqlite::Result<Option<(&str, &str)>> {
        if block != self.of_texts {
            self.open(block)?;
        }
        let said = |(start, url): &(usize, usize)| {
            Some((text(self.texts.get(*start..)?)?, text(self.texts.get(*url..)?)?))
        };
        Ok(self.starts.get(number as usize).and_then(said))
    }

    fn column<T: FromSql>(&self, sql: &str, block: i64) -> rusqlite::Result<Option<T>> {
        self.connection.prepare_cached(sql)?.query_row([block], |row| row.get(0)).optional()
    }

    fn open(&mut self, block: i64) -> rusqlite::Result<()> {
        let packed: Option<Vec<u8>> = self.column("SELECT texts FROM texts WHERE id = ?", block)?;
        self.of_texts = block;
        self.texts = packed.and_then(|packed| expand(&packed)).unwrap_or_default();
        self.starts.clear();
        let (mut rest, mut url) = (&*self.texts, 0);
        while !rest.is_empty() {
            let start = self.texts.len() - rest.len();
            if split(&mut rest).is_none() {
                break;
            }
            if let Some(after) = rest.strip_prefix(&SAME.to_le_bytes()) {
                rest = after;
            } else {
                url = self.texts.len() - rest.len();
                split(&mut rest);
            }
            self.starts.push((start, url));
        }
        Ok(())
    }
}

fn text(mut rest: &[u8]) -> Option<&str> {
    std::str::from_utf8(split(&mut rest)?).ok()
}

fn split<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, after) = rest.split_first_chunk()?;
    let (text, after) = after.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *rest = after;
    Some(text)
}
