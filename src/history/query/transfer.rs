//! Streams the raw rows of the history to `tocsin history export`.
//!
//! The file is open only while one chunk is read, however slow the client is, because an open
//! reader makes the write-ahead log grow.
//!
//! A row is a `u32` length, the index of its table in [`TABLES`], and its values. A value is a type
//! byte, followed by an `i64` or by a `u32` length and the bytes. The first row has [`VERSION`]
//! instead of a table index, and the last has [`END`].

use std::path::{Path, PathBuf};

use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, Row, params_from_iter};

use super::export;
use crate::history::error::HistoryError;
use crate::history::format::file;
use crate::history::format::schema::VERSION;
use crate::history::handle::History;

/// A table comes before the tables that it refers to, because the writer keeps adding rows during
/// the transfer.
const TABLES: [&str; 15] = [
    "recorded",
    "dropped",
    "gaps",
    "configurations",
    "silence_versions",
    "acknowledged",
    "outages",
    "changes",
    "texts",
    "notified",
    "notifications",
    "silences",
    "forwarded",
    "refusals",
    "alertmanagers",
];
const END: u8 = 255;
/// A chunk ends with the row that reaches this size.
const CHUNK_BYTES: usize = 256 << 10;
const MAX_ROW_BYTES: usize = 64 << 20;

/// The sending side of a transfer.
#[derive(Debug)]
pub struct RowStream {
    history: History,
    /// The index of the current table. `after` is the last row ID sent from it.
    table: usize,
    after: i64,
}

impl History {
    /// Starts streaming all rows.
    #[must_use]
    pub fn rows(&self) -> RowStream {
        RowStream { history: self.clone(), table: 0, after: i64::MIN }
    }
}

impl RowStream {
    /// Returns the next chunk, or `None` after the last. Blocks on I/O.
    pub fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, HistoryError> {
        let mut chunk = Vec::new();
        if (self.table, self.after) == (0, i64::MIN) {
            push(&mut chunk, VERSION as u8, |_values| {});
        }
        let connection = self.history.open()?;
        while chunk.len() < CHUNK_BYTES && self.table < TABLES.len() {
            self.read(&connection, &mut chunk)?;
            if self.table == TABLES.len() {
                push(&mut chunk, END, |_values| {});
            }
        }
        Ok((!chunk.is_empty()).then_some(chunk))
    }

    fn read(&mut self, connection: &Connection, chunk: &mut Vec<u8>) -> rusqlite::Result<()> {
        let rows =
            format!("SELECT rowid, * FROM {} WHERE rowid > ? ORDER BY rowid", TABLES[self.table]);
        let mut query = connection.prepare(&rows)?;
        let table = self.table as u8;
        let mut rows = query.query([self.after])?;
        while chunk.len() < CHUNK_BYTES {
            let Some(row) = rows.next()? else {
                (self.table, self.after) = (self.table + 1, i64::MIN);
                break;
            };
            self.after = row.get(0)?;
            push(chunk, table, |values| push_values(values, row));
        }
        Ok(())
    }
}

fn push(chunk: &mut Vec<u8>, table: u8, values: impl FnOnce(&mut Vec<u8>)) {
    let start = chunk.len();
    chunk.extend([0; 4]);
    chunk.push(table);
    values(chunk);
    let length = u32::try_from(chunk.len() - start - 4).unwrap_or(u32::MAX);
    chunk[start..start + 4].copy_from_slice(&length.to_le_bytes());
}

fn push_values(values: &mut Vec<u8>, row: &Row<'_>) {
    for value in (1..).map_while(|column| row.get_ref(column).ok()) {
        let (kind, bytes) = match value {
            ValueRef::Integer(number) => {
                values.push(b'i');
                values.extend(number.to_le_bytes());
                continue;
            }
            ValueRef::Text(bytes) => (b't', bytes),
            ValueRef::Blob(bytes) => (b'b', bytes),
            ValueRef::Null | ValueRef::Real(_) => (b'n', &[][..]),
        };
        values.push(kind);
        values.extend(u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_le_bytes());
        values.extend(bytes);
    }
}

/// The receiving side of a transfer. It stores the rows in a temporary file and exports that.
#[derive(Debug)]
pub struct ExportWriter {
    copy: PathBuf,
    /// The temporary file, next to the export.
    part: PathBuf,
    connection: Connection,
    /// The bytes of an incomplete row.
    rest: Vec<u8>,
    is_first: bool,
    is_complete: bool,
}

impl ExportWriter {
    /// Starts an export to `copy`, which must not exist.
    pub fn create(copy: &Path) -> Result<Self, HistoryError> {
        let part = file::with_suffix(copy, ".part");
        drop(std::fs::remove_file(&part));
        if copy.exists() {
            return Err(std::io::Error::from(std::io::ErrorKind::AlreadyExists).into());
        }
        let connection = file::open(&part)?;
        connection.execute_batch("BEGIN; DELETE FROM recorded")?;
        let copy = copy.to_owned();
        Ok(Self { copy, part, connection, rest: Vec::new(), is_first: true, is_complete: false })
    }

    /// Processes received bytes.
    pub fn write_chunk(&mut self, bytes: &[u8]) -> Result<(), HistoryError> {
        self.rest.extend(bytes);
        let mut rest = &*self.rest;
        while let Some((length, after)) = rest.split_first_chunk() {
            let length = u32::from_le_bytes(*length) as usize;
            if length > MAX_ROW_BYTES {
                return Err(HistoryError::IncompatibleVersion);
            }
            let Some((row, after)) = after.split_at_checked(length) else { break };
            let (table, values) = row.split_first().ok_or(HistoryError::IncompatibleVersion)?;
            match TABLES.get(usize::from(*table)) {
                _ if std::mem::take(&mut self.is_first) => {
                    if i64::from(*table) != VERSION {
                        return Err(HistoryError::IncompatibleVersion);
                    }
                }
                Some(table) => insert(&self.connection, table, values)?,
                None => self.is_complete = *table == END,
            }
            rest = after;
        }
        self.rest = rest.to_vec();
        Ok(())
    }

    /// Writes the export. Fails if the stream was truncated.
    pub fn finish(self) -> Result<(), HistoryError> {
        if !self.is_complete {
            return Err(HistoryError::Truncated);
        }
        self.connection.execute_batch("COMMIT")?;
        export::export(&self.part, &self.copy)
    }
}

impl Drop for ExportWriter {
    fn drop(&mut self) {
        file::delete(&self.part);
    }
}

fn insert(connection: &Connection, table: &str, mut values: &[u8]) -> Result<(), HistoryError> {
    let mut row = Vec::new();
    while !values.is_empty() {
        row.push(value(&mut values).ok_or(HistoryError::IncompatibleVersion)?);
    }
    let placeholders = vec!["?"; row.len()].join(", ");
    let mut insert =
        connection.prepare_cached(&format!("INSERT INTO {table} VALUES ({placeholders})"))?;
    insert.execute(params_from_iter(row))?;
    Ok(())
}

fn value(values: &mut &[u8]) -> Option<Value> {
    let (kind, rest) = values.split_first()?;
    if *kind == b'i' {
        let (number, rest) = rest.split_first_chunk()?;
        *values = rest;
        return Some(Value::Integer(i64::from_le_bytes(*number)));
    }
    let (length, rest) = rest.split_first_chunk()?;
    let (bytes, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *values = rest;
    match kind {
        b't' => Some(Value::Text(String::from_utf8(bytes.to_vec()).ok()?)),
        b'b' => Some(Value::Blob(bytes.to_vec())),
        _ => Some(Value::Null),
    }
}
