//! Loads a journal of any version at startup.
//!
//! The *journal* is the engine's state on disk: a *snapshot* of the whole state, and a *record* of
//! each input since. Later versions share one reader. Version 1 needs a migration of its own, which
//! must finish before the first newer record is applied.

use std::io::BufRead;

use super::codec::{DecodeError, VERSION};
use super::legacy::{self, v1, v9, v12};
use super::replay::Replayed;
use super::snapshot::MAGIC;
use crate::engine::engine::Engine;
use crate::engine::store::limits::StoreLimits;

/// Builds an engine from a snapshot and the records after it.
///
/// Versions can be mixed: a crash right after an upgrade leaves current records behind an old
/// snapshot.
#[derive(Debug)]
pub struct Loader {
    engine: Engine,
    /// Present while version 1 data is being read.
    v1: Option<v1::Migration>,
    migrated: bool,
}

impl Loader {
    /// Starts without a snapshot.
    #[must_use]
    pub fn new(limits: StoreLimits) -> Self {
        Self { engine: Engine::new(limits), v1: None, migrated: false }
    }

    /// Starts from a snapshot.
    pub fn restore(
        limits: StoreLimits,
        mut snapshot: impl BufRead + Send,
    ) -> Result<Self, DecodeError> {
        let head =
            snapshot.fill_buf().map_err(|error| DecodeError::Unreadable(error.to_string()))?;
        let version = head.strip_prefix(MAGIC).and_then(|rest| rest.first().copied());
        if version == Some(v1::VERSION) {
            let (engine, migration) = v1::Migration::restore(limits, snapshot)?;
            return Ok(Self { engine, v1: Some(migration), migrated: true });
        }
        Ok(Self {
            engine: Engine::restore(limits, snapshot)?,
            v1: None,
            migrated: version != Some(VERSION),
        })
    }

    /// Applies the next record.
    pub fn replay(&mut self, record: &[u8]) -> Result<Replayed, DecodeError> {
        let replayed = if record.first() == Some(&v1::VERSION) {
            self.v1.get_or_insert_default().replay(&mut self.engine, record)?
        } else {
            self.finish_v1();
            self.engine.replay(record)?
        };
        self.migrated |= record.first() != Some(&VERSION);
        Ok(replayed)
    }

    /// The engine so far, to set up its reports.
    pub fn engine(&mut self) -> &mut Engine {
        &mut self.engine
    }

    /// Returns true if anything was read from an older version. A snapshot should then be written.
    #[must_use]
    pub fn has_migrated(&self) -> bool {
        self.migrated
    }

    /// The engine after the last record.
    #[must_use]
    pub fn finish(mut self) -> Engine {
        self.finish_v1();
        self.engine
    }

    fn finish_v1(&mut self) {
        if let Some(migration) = self.v1.take() {
            migration.finish(&mut self.engine);
            v9::upgrade(&mut self.engine);
            v12::upgrade(&mut self.engine);
            legacy::correct(&mut self.engine, v1::VERSION);
        }
    }
}
