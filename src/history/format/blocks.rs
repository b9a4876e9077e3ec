//! The `changes` table: when alerts fired and resolved.
//!
//! A row per change would cost as much as receiving the alert, so each row is a block of changes,
//! [`CHANGE_BYTES`] bytes each. The `texts` row with the same ID holds the content of the alerts
//! that started firing, in the same order. The writer only appends; readers combine the changes
//! into firings.

use rusqlite::{Connection, OptionalExtension as _, params};

use super::schema::{PAGE_PAYLOAD_BYTES, from_nanos, millis, nanos, timestamp};
use super::texts::{ContentLocation, ContentWriter};
use crate::history::event::PushOrigin;
use crate::history::types::RecordedFiring;
use crate::model::{Alert, HashedMap, Timestamp};

const CHANGE_BYTES: usize = 25;
/// The size at which a block is written immediately, as (changes, content). The changes fit in one
/// SQLite page. Reading one alert's content means reading all of it, but each block also stores the
/// first alert of each rule in full.
const MAX_BLOCK_BYTES: (usize, usize) = (PAGE_PAYLOAD_BYTES - CHANGE_BYTES, 160 << 10);
/// The size at which a written block is closed, because every write rewrites the whole block.
const CLOSE_BLOCK_BYTES: (usize, usize) = (4 << 10, 16 << 10);
/// How many changes [`firings_between`] and a [`Cursor`] combine at a time, which takes about 10 MiB.
const CHANGES_PER_PASS: usize = 1 << 17;

/// The discriminants are stored on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChangeKind {
    Firing,
    /// Repeats a firing that may already be recorded.
    StillFiring,
    Resolved,
    /// Resolved because the rule engine stopped resending it.
    TimedOut,
}

impl ChangeKind {
    const fn is_firing(kind: u8) -> bool {
        kind <= Self::StillFiring as u8
    }
}

/// An alert starts firing or resolves.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Change {
    /// The hash of the alert's labels.
    pub(crate) alert: u64,
    /// The alert's `startsAt`, or its `endsAt` if it resolved.
    pub(crate) since: Timestamp,
    /// When tocsin received the change. Stored in nanoseconds, so that `tocsin replay` can order
    /// changes.
    pub(crate) received_at: Timestamp,
    pub(crate) kind: ChangeKind,
}

/// The block that the writer is filling.
#[derive(Default)]
pub(crate) struct Block {
    /// The block's row ID, once it has been written. `written` counts the bytes of `changes` in
    /// that row.
    id: Option<i64>,
    written: usize,
    /// The latest receive time in the block.
    until: i64,
    changes: Vec<u8>,
    texts: ContentWriter,
}

impl Block {
    /// Adds a change, and the alert's content if it starts firing.
    pub(crate) fn push(
        &mut self,
        connection: &Connection,
        change: Change,
        alert: &Alert,
        push: Option<&PushOrigin>,
    ) -> rusqlite::Result<()> {
        let mut bytes = [0; CHANGE_BYTES];
        bytes[..8].copy_from_slice(&change.alert.to_le_bytes());
        bytes[8..16].copy_from_slice(&millis(change.since).to_le_bytes());
        bytes[16..24].copy_from_slice(&nanos(change.received_at).to_le_bytes());
        bytes[CHANGE_BYTES - 1] = change.kind as u8;
        self.changes.extend_from_slice(&bytes);
        self.until = self.until.max(millis(change.received_at));
        if ChangeKind::is_firing(change.kind as u8) {
            self.texts.push(alert, push);
        }
        if self.has_reached(MAX_BLOCK_BYTES) { self.write(connection) } else { Ok(()) }
    }

    /// Writes the block if it has changed.
    pub(crate) fn write(&mut self, connection: &Connection) -> rusqlite::Result<()> {
        if self.changes.len() == self.written {
            return Ok(());
        }
        let mut put = connection.prepare_cached(
            "INSERT OR REPLACE INTO changes (id, until, changes) VALUES (?, ?, ?)",
        )?;
        let id = put.insert(params![self.id, self.until, self.changes])?;
        if let Some((labels, texts)) = self.texts.pack() {
            let mut put = connection.prepare_cached(
                "INSERT OR REPLACE INTO texts (id, labels, texts) VALUES (?, ?, ?)",
            )?;
            put.execute(params![id, labels, texts])?;
        }
        (self.id, self.written) = (Some(id), self.changes.len());
        if self.has_reached(CLOSE_BLOCK_BYTES) {
            (self.id, self.written, self.until) = (None, 0, 0);
            self.changes.clear();
            self.texts.clear();
        }
        Ok(())
    }

    fn has_reached(&self, (changes, texts): (usize, usize)) -> bool {
        self.changes.len() >= changes || self.texts.len() >= texts
    }
}

/// A decoded change. Times are in milliseconds.
#[derive(Debug, Clone, Copy)]
struct DecodedChange {
    alert: u64,
    since: i64,
    received_at: i64,
    received_nanos: i64,
    is_firing: bool,
    kind: u8,
}

impl DecodedChange {
    fn new(bytes: &[u8; CHANGE_BYTES]) -> Self {
        let number = |start| {
            let bytes: &[u8; 8] = bytes[start..].first_chunk().unwrap_or(&[0; 8]);
            i64::from_le_bytes(*bytes)
        };
        let kind = bytes[CHANGE_BYTES - 1];
        let received_nanos = number(16);
        Self {
            alert: number(0).cast_unsigned(),
            since: number(8),
            received_at: received_nanos.div_euclid(1_000_000),
            received_nanos,
            is_firing: ChangeKind::is_firing(kind),
            kind,
        }
    }

    /// The time that users see: when a firing alert was received, or when a resolved one ended.
    fn at(&self) -> i64 {
        if self.is_firing { self.received_at } else { self.since }
    }
}

/// One firing of an alert, with the location of its content.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Span {
    /// The hash of the alert's labels.
    pub(crate) alert: u64,
    pub(crate) times: RecordedFiring,
    /// True if the alert's arrival is not recorded.
    pub(crate) lacks_start: bool,
    pub(crate) texts: ContentLocation,
    /// When the alert's next span arrived, in milliseconds. `i64::MAX` if there is none.
    pub(crate) next_arrival: i64,
    /// Likewise, when that one began.
    pub(crate) next_start: i64,
}

impl Span {
    fn new(firing: &DecodedChange, texts: ContentLocation) -> Self {
        let starts_at = firing.since.min(firing.received_at);
        let times = RecordedFiring {
            starts_at: timestamp(starts_at),
            ahead_millis: firing.since.abs_diff(starts_at),
            accepted_at: timestamp(firing.received_at),
            resolved_at: None,
            timed_out: false,
            received_at: [from_nanos(firing.received_nanos), Timestamp::ZERO],
        };
        let lacks_start = firing.kind == ChangeKind::StillFiring as u8;
        let (next_arrival, next_start) = (i64::MAX, i64::MAX);
        Self { alert: firing.alert, times, lacks_start, texts, next_arrival, next_start }
    }

    /// Returns true if the alert has no later span.
    pub(crate) fn is_latest(&self) -> bool {
        self.next_arrival == i64::MAX
    }

    /// Returns false for a resolve without a firing, which a job sends after each success.
    pub(crate) fn has_fired(&self) -> bool {
        !(self.lacks_start && self.times.has_no_length())
    }

    /// Extends it to the end of `later`, if that is the same firing after a timeout. Returns true if so.
    pub(crate) fn join(&mut self, later: &Self) -> bool {
        let is_same = (self.alert, self.times.pushed_start(), self.next_arrival)
            == (later.alert, later.times.pushed_start(), millis(later.times.accepted_at));
        if is_same {
            let RecordedFiring { resolved_at, timed_out, received_at, .. } = later.times;
            let received_at = [self.times.received_at[0], received_at[1]];
            self.times = RecordedFiring { resolved_at, timed_out, received_at, ..self.times };
            (self.next_arrival, self.next_start) = (later.next_arrival, later.next_start);
        }
        is_same
    }

    /// Applies a resolve or a timeout.
    fn end(&mut self, change: &DecodedChange) {
        let has_fired = self.has_fired();
        let times = &mut self.times;
        let end = timestamp(change.since);
        let received_at = from_nanos(change.received_nanos);
        let timed_out = change.kind == ChangeKind::TimedOut as u8;

        // A job resolves its alert after every success, and nothing has fired in between.
        let was_resolved = !times.timed_out && times.resolved_at.is_some_and(|at| at < end);
        if was_resolved && !timed_out {
            if !has_fired {
                times.starts_at = end;
                times.resolved_at = Some(end);
                times.accepted_at = timestamp(change.received_at);
                times.received_at = [received_at; 2];
            }
            return;
        }

        times.resolved_at = Some(end);
        times.timed_out = timed_out;
        if times.received_at[1].is_zero() {
            times.received_at[1] = received_at;
        }
    }

    fn continues(&self, known: &RecordedFiring) -> bool {
        let starts_at = self.times.pushed_start();
        if self.lacks_start {
            known.includes_start(starts_at)
        } else {
            known.resolved_at.is_none() && starts_at <= known.pushed_start()
        }
    }
}

/// Combines changes into firings.
#[derive(Default)]
struct Combiner {
    /// Oldest first.
    spans: Vec<Span>,
    /// The index of each alert's latest span.
    latest: HashedMap<usize>,
}

impl Combiner {
    fn continuing(spans: Vec<Span>) -> Self {
        let latest = spans.iter().enumerate().filter(|(_, span)| span.is_latest());
        Self { latest: latest.map(|(index, span)| (span.alert, index)).collect(), spans }
    }

    /// Adds the changes of a block that are wanted, by their index and their content.
    fn add_block(
        &mut self,
        id: i64,
        changes: &[[u8; CHANGE_BYTES]],
        is_wanted: impl Fn(usize, &DecodedChange) -> bool,
    ) {
        // `number` locates a firing's texts in its block, so it counts the skipped firings too.
        let mut number = 0;
        for (index, change) in changes.iter().map(DecodedChange::new).enumerate() {
            if is_wanted(index, &change) {
                self.add(&change, (id, number));
            }
            number += u32::from(change.is_firing);
        }
    }

    fn add(&mut self, change: &DecodedChange, texts: ContentLocation) {
        let known = self.latest.get(&change.alert).map(|index| &mut self.spans[*index]);
        if !change.is_firing {
            if let Some(known) = known {
                known.end(change);
            }
            return;
        }

        let span = Span::new(change, texts);
        if let Some(known) = known {
            if span.continues(&known.times) {
                (known.times.resolved_at, known.times.timed_out) = (None, false);
                return;
            }
            // If no resolve was recorded, the previous firing ends where this one starts.
            known.times.resolved_at.get_or_insert(span.times.accepted_at);
            known.next_arrival = change.received_at;
            known.next_start = millis(span.times.began());
        }

        self.latest.insert(change.alert, self.spans.len());
        self.spans.push(span);
    }

    fn finish(mut self) -> Vec<Span> {
        self.spans.iter_mut().for_each(|span| order_times(&mut span.times));
        self.spans
    }
}

/// Returns the firings as known at `until`, of the alerts whose label hashes are wanted. That includes
/// the spans in which nothing [has fired](Span::has_fired).
pub(crate) fn firings(
    connection: &Connection,
    is_wanted: impl Fn(u64) -> bool,
    until: i64,
) -> rusqlite::Result<Vec<Span>> {
    let mut query = connection.prepare("SELECT id, changes FROM changes ORDER BY id")?;
    let mut blocks = query.query([])?;
    let mut combiner = Combiner::default();
    while let Some(block) = blocks.next()? {
        let changes = block.get_ref(1)?.as_blob()?.as_chunks().0;
        combiner.add_block(block.get(0)?, changes, |_, change| {
            change.at() <= until && is_wanted(change.alert)
        });
    }
    Ok(combiner.finish())
}

/// The position of a reader that reads each change once. The default is the table's start.
#[derive(Debug, Default)]
pub(crate) struct Cursor {
    block: i64,
    /// What it has read of that block, to which the writer may still append.
    read: Vec<u8>,
}

impl Cursor {
    /// Returns false if its block has been removed, or the file has been rebuilt.
    pub(crate) fn is_valid(&self, connection: &Connection) -> rusqlite::Result<bool> {
        let query = "SELECT changes FROM changes WHERE id = ?";
        let stored: Option<Vec<u8>> =
            connection.query_row(query, [self.block], |row| row.get(0)).optional()?;
        Ok(stored.unwrap_or_default().starts_with(&self.read))
    }

    /// Applies the next changes to `spans`, and appends the firings that they start. If it stops early
    /// to limit the memory, returns the time that it has reached.
    pub(crate) fn advance(
        &mut self,
        connection: &Connection,
        spans: &mut Vec<Span>,
    ) -> rusqlite::Result<Option<Timestamp>> {
        let mut query = connection
            .prepare("SELECT id, until, changes FROM changes WHERE id >= ? ORDER BY id")?;
        let mut blocks = query.query([self.block])?;
        let mut combiner = Combiner::continuing(std::mem::take(spans));
        let (mut count, mut stopped_at) = (0, None);

        while stopped_at.is_none()
            && let Some(block) = blocks.next()?
        {
            let (id, bytes) = (block.get(0)?, block.get_ref(2)?.as_blob()?);
            let first_unread = if id == self.block { self.read.len() / CHANGE_BYTES } else { 0 };
            combiner.add_block(id, bytes.as_chunks().0, |index, _| index >= first_unread);
            *self = Self { block: id, read: bytes.to_vec() };

            count += bytes.len() / CHANGE_BYTES;
            if count >= CHANGES_PER_PASS {
                stopped_at = Some(timestamp(block.get(1)?));
            }
        }

        *spans = combiner.finish();
        Ok(stopped_at)
    }
}

/// Returns the ID of the oldest block that retention has left.
pub(crate) fn first_id(connection: &Connection) -> rusqlite::Result<Option<i64>> {
    connection.query_row("SELECT min(id) FROM changes", [], |row| row.get(0))
}

/// Returns the firings that overlap a period, oldest first. Stops early with more than `max`.
pub(crate) fn firings_between(
    connection: &Connection,
    period: (i64, i64),
    max: usize,
) -> rusqlite::Result<Vec<Span>> {
    some_firings_between(connection, |_| true, period, max)
}

/// Like [`firings_between`], for the alerts whose label hashes are wanted.
pub(crate) fn some_firings_between(
    connection: &Connection,
    is_wanted: impl Fn(u64) -> bool,
    (since, until): (i64, i64),
    max: usize,
) -> rusqlite::Result<Vec<Span>> {
    let overlaps = |span: &Span| span.times.resolved_at.is_none_or(|at| millis(at) >= since);
    firings_where(connection, is_wanted, until, overlaps, max)
}

/// Returns the [`firings`] that have fired and are kept, oldest first. Stops early with more than `max`.
///
/// A later change can reopen a firing, so all of an alert's changes are needed. To limit the memory,
/// each pass reads those of some alerts.
pub(crate) fn firings_where(
    connection: &Connection,
    is_wanted: impl Fn(u64) -> bool,
    until: i64,
    is_kept: impl Fn(&Span) -> bool,
    max: usize,
) -> rusqlite::Result<Vec<Span>> {
    let size = "SELECT coalesce(sum(length(changes)), 0) FROM changes";
    let bytes: i64 = connection.query_row(size, [], |row| row.get(0))?;
    let passes = bytes.cast_unsigned() / (CHANGES_PER_PASS * CHANGE_BYTES) as u64 + 1;
    let mut found = Vec::new();
    for pass in 0..passes {
        let spans = firings(connection, |alert| alert % passes == pass && is_wanted(alert), until)?;
        found.extend(spans.into_iter().filter(|span| span.has_fired() && is_kept(span)));
        if found.len() > max {
            break;
        }
    }
    found.sort_unstable_by_key(|span| span.texts);
    Ok(found)
}

/// Keeps a backdated resolve from ending a firing before it starts.
fn order_times(times: &mut RecordedFiring) {
    times.resolved_at = times.resolved_at.map(|end| end.max(times.starts_at));
}

/// A change as [`visit_back`] reports it. Times are in milliseconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct VisitedChange {
    /// The hash of the alert's labels.
    pub(crate) alert: u64,
    /// The alert's `startsAt`, or its `endsAt` if it resolved.
    pub(crate) since: i64,
    /// When the alert was accepted, or when it resolved.
    pub(crate) at: i64,
    /// The location of the alert's content. `None` for a resolve.
    pub(crate) texts: Option<ContentLocation>,
    pub(crate) is_timeout: bool,
}

/// Visits all changes, newest first.
pub(crate) fn visit_back<E: From<rusqlite::Error>>(
    connection: &Connection,
    mut visit: impl FnMut(&VisitedChange) -> Result<(), E>,
) -> Result<(), E> {
    let mut query = connection.prepare("SELECT id, changes FROM changes ORDER BY id DESC")?;
    let mut blocks = query.query([])?;
    while let Some(block) = blocks.next()? {
        let id = block.get(0)?;
        let changes = block
            .get_ref(1)?
            .as_blob()
            .map_err(rusqlite::Error::from)?
            .as_chunks::<CHANGE_BYTES>()
            .0;

        let is_firing =
            |bytes: &&[u8; CHANGE_BYTES]| ChangeKind::is_firing(bytes[CHANGE_BYTES - 1]);
        let mut number = changes.iter().filter(is_firing).count() as u32;
        for change in changes.iter().rev().map(DecodedChange::new) {
            number -= u32::from(change.is_firing);
            let texts = change.is_firing.then_some((id, number));
            visit(&VisitedChange {
                alert: change.alert,
                since: change.since,
                at: change.at(),
                texts,
                is_timeout: change.kind == ChangeKind::TimedOut as u8,
            })?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::format::texts::{AlertContent, ContentReader};
    use crate::history::query::alerts::visit;
    use crate::model::Matchers;

    fn alert(
        labels: &[(&str, &str)],
        annotations: &[(&str, &str)],
        url: &str,
        starts_at: i64,
    ) -> Alert {
        Alert {
            labels: labels.iter().copied().collect(),
            annotations: annotations.iter().copied().collect(),
            starts_at: Timestamp::from_unix(starts_at, 0),
            ends_at: Timestamp::ZERO,
            updated_at: Timestamp::ZERO,
            generator_url: url.into(),
            timeout: false,
        }
    }

    fn file() -> Connection {
        let connection = Connection::open_in_memory().unwrap();
        let tables = "CREATE TABLE changes (id INTEGER PRIMARY KEY, until INTEGER, changes BLOB); \
                      CREATE TABLE texts (id INTEGER PRIMARY KEY, labels BLOB, texts BLOB)";
        connection.execute_batch(tables).unwrap();
        connection
    }

    fn push(
        block: &mut Block,
        file: &Connection,
        key: u64,
        alert: &Alert,
        at: i64,
        kind: ChangeKind,
    ) {
        let at = Timestamp::from_unix(at, 0);
        let since = if ChangeKind::is_firing(kind as u8) { alert.starts_at } else { at };
        let change = Change { alert: key, since, received_at: at, kind };
        block.push(file, change, alert, None).unwrap();
    }

    #[test]
    fn alert_content_round_trips() {
        let long = "The disk of db1, which is in the first rack, is full".repeat(100);
        let file = file();
        let mut block = Block::default();
        let alerts: Vec<Alert> = (0..1000)
            .map(|number| match number % 4 {
                0 => alert(
                    &[("a", "1"), ("b", "aa")],
                    &[("summary", &long)],
                    "http://p/graph",
                    number,
                ),
                1 => alert(&[("a", "1"), ("b", "aaa")], &[("summary", "")], "", number),
                2 => alert(&[], &[], "http://p", number),
                _ => alert(
                    &[("b", "ü")],
                    &[("description", &number.to_string())],
                    "http://q",
                    number,
                ),
            })
            .collect();
        for (key, alert) in (0..).zip(&alerts) {
            push(&mut block, &file, key, alert, 5000, ChangeKind::Firing);
            if key % 7 == 0 {
                block.write(&file).unwrap();
            }
        }
        block.write(&file).unwrap();
        let rows: i64 =
            file.query_row("SELECT count(*) FROM changes", [], |row| row.get(0)).unwrap();
        assert!((5..100).contains(&rows), "{rows}");
        let found = firings(&file, |_| true, i64::MAX).unwrap();
        assert_eq!(found.len(), alerts.len());
        let mut reader = ContentReader::new(&file);
        for span in found.iter().chain(found.iter().rev().step_by(7)) {
            let alert = &alerts[span.alert as usize];
            assert_eq!(reader.get(span.texts).unwrap(), AlertContent::of(alert));
            assert_eq!(span.times.starts_at, alert.starts_at);
        }
        file.execute_batch(
            "UPDATE texts SET labels = x'0100ffff010000000000', texts = x'ffffff0f01020304'",
        )
        .unwrap();
        assert_eq!(ContentReader::new(&file).get(found[3].texts).unwrap(), AlertContent::default());
        assert_eq!(ContentReader::new(&file).get((5000, 1)).unwrap(), AlertContent::default());
    }

    #[test]
    fn a_firing_never_ends_before_it_starts() {
        let file = file();
        let mut block = Block::default();
        // The first has a `startsAt` in the future, and the second a backdated resolve.
        for (key, starts_at, resolved_at) in [(1, 500, 300), (2, 190, 84)] {
            let alert = alert(&[("a", "1")], &[], "", starts_at);
            push(&mut block, &file, key, &alert, 200, ChangeKind::Firing);
            push(&mut block, &file, key, &alert, resolved_at, ChangeKind::Resolved);
        }
        block.write(&file).unwrap();
        let times = firings(&file, |_| true, i64::MAX).unwrap().into_iter().map(|span| {
            [span.times.starts_at, span.times.resolved_at.unwrap()].map(Timestamp::unix_seconds)
        });
        assert_eq!(Vec::from_iter(times), [[200, 300], [190, 190]]);
    }

    #[test]
    fn the_moving_start_of_an_event_with_only_an_end_begins_no_firing() {
        let file = file();
        let mut block = Block::default();
        for (starts_at, at, kind) in [
            (220, 100, ChangeKind::Firing),
            (340, 230, ChangeKind::StillFiring),
            (460, 460, ChangeKind::TimedOut),
            // Its resolve is notified later.
            (460, 700, ChangeKind::StillFiring),
            (460, 460, ChangeKind::TimedOut),
            (920, 800, ChangeKind::Firing),
        ] {
            push(&mut block, &file, 1, &alert(&[("a", "1")], &[], "", starts_at), at, kind);
        }
        block.write(&file).unwrap();

        let found = firings(&file, |_| true, i64::MAX).unwrap();
        let starts = found.iter().map(|span| span.times.starts_at.unix_seconds());
        assert_eq!(Vec::from_iter(starts), [100, 800]);
    }

    #[test]
    fn several_passes_find_the_firings_of_a_period_in_order() {
        let file = file();
        let (mut block, mut alert) = (Block::default(), alert(&[], &[], "", 0));
        for at in (0..CHANGES_PER_PASS as i64 + 10).step_by(2) {
            alert.starts_at = Timestamp::from_unix(at, 0);
            push(&mut block, &file, at as u64 % 7, &alert, at, ChangeKind::Firing);
            push(&mut block, &file, at as u64 % 7, &alert, at + 1, ChangeKind::Resolved);
        }
        block.write(&file).unwrap();
        let found = firings_between(&file, (101_000, 110_000), 6).unwrap();
        let starts = found.iter().map(|span| span.times.starts_at.unix_seconds());
        assert_eq!(Vec::from_iter(starts), [100, 102, 104, 106, 108, 110]);
        let stopped = firings_between(&file, (0, i64::MAX), 6).unwrap().len();
        assert!((7..CHANGES_PER_PASS / 2).contains(&stopped), "{stopped}");
    }

    #[test]
    fn a_cursor_reads_each_change_once_and_notices_a_rebuilt_file() {
        let (file, rebuilt) = (file(), file());
        let (mut block, mut alert) = (Block::default(), alert(&[], &[], "", 0));
        let (mut cursor, mut spans) = (Cursor::default(), Vec::new());
        for at in 0..1000 {
            alert.starts_at = Timestamp::from_unix(at, 0);
            let kind = if at % 3 == 0 { ChangeKind::Resolved } else { ChangeKind::Firing };
            push(&mut block, &file, at as u64 % 7, &alert, at, kind);
            if at % 37 == 0 {
                block.write(&file).unwrap();
                assert!(cursor.is_valid(&file).unwrap());
                assert_eq!(cursor.advance(&file, &mut spans).unwrap(), None);
            }
        }
        let fields = |span: &Span| (span.alert, span.times, span.texts, span.next_arrival);
        let all = firings(&file, |_| true, i64::MAX).unwrap();
        assert!(spans.iter().map(fields).eq(all.iter().map(fields)));

        let other = "INSERT INTO changes VALUES (?, 0, zeroblob(5000))";
        rebuilt.execute(other, [cursor.block]).unwrap();
        assert!(!cursor.is_valid(&rebuilt).unwrap());
    }

    #[test]
    fn combines_changes_into_firings() {
        let file = file();
        let mut block = Block::default();
        let [first, second] = [100, 300].map(|starts_at| alert(&[("a", "1")], &[], "", starts_at));
        for (alert, at, kind) in [
            (&first, 101, ChangeKind::Firing),
            (&first, 200, ChangeKind::TimedOut),
            (&second, 301, ChangeKind::Firing),
            // After a restart.
            (&second, 400, ChangeKind::StillFiring),
        ] {
            push(&mut block, &file, 1, alert, at, kind);
        }
        push(&mut block, &file, 2, &first, 101, ChangeKind::Firing);
        block.write(&file).unwrap();
        let last = |from: i64, until: i64| {
            let mut found = Vec::new();
            let all = Matchers::default();
            let visited = visit(&file, (from * 1000, until * 1000), &all, |last, _, _| {
                found.push((last.alert, last.since / 1000, last.texts.map(|(_, number)| number)));
                Ok(())
            });
            visited.map(|()| found).unwrap()
        };
        assert_eq!(last(0, 1000), [(2, 100, Some(3)), (1, 300, Some(2))]);
        let both = vec![(2, 100, Some(3)), (1, 100, Some(0))];
        assert_eq!((last(201, 250), last(200, 250)), (both[..1].to_vec(), both));
        let shown = |of: u64, until: i64| -> Vec<_> {
            let firings = firings(&file, |alert| alert == of, until * 1000).unwrap();
            let times = |span: Span| {
                let RecordedFiring { accepted_at, resolved_at, .. } = span.times;
                (span.alert, accepted_at.unix_seconds(), resolved_at.map(Timestamp::unix_seconds))
            };
            firings.into_iter().map(times).collect()
        };
        assert_eq!(shown(1, 1000), [(1, 101, Some(200)), (1, 301, None)]);
        assert_eq!(shown(1, 150), [(1, 101, None)]);
    }
}
