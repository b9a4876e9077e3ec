//! What happened beside alerts and notifications: `tocsin replay` lives through it once more.

use std::sync::Arc;

use rusqlite::{Connection, OptionalExtension as _, params};

use super::schema::{from_nanos, nanos};
use super::tables::Tables;
use crate::engine::Plan;
use crate::model::{Silence, Timestamp};

/// Something that happened to the engine.
#[derive(Debug, Clone)]
pub enum Input {
    /// The routes, and all else by which is decided from now on.
    Plan(Arc<Plan>),
    /// We started, and had stopped then.
    Started(Timestamp),
    /// There is a new version of a silence.
    Silence(Box<Silence>),
}

/// The numbers of the kinds in the table `inputs`. The last plan is kept, however old.
const PLAN: u8 = 0;
const STARTED: u8 = 1;
const SILENCE: u8 = 2;
/// Which tocsin decides from now on: for people.
const VERSION: u8 = 3;

impl Tables<'_> {
    pub(super) fn plan(&self, at: Timestamp, plan: &Plan) -> rusqlite::Result<()> {
        self.input(at, PLAN, &plan.encode())
    }

    /// A start says by what is decided: the history may be younger than that.
    pub(super) fn started(
        &self,
        at: Timestamp,
        stopped_at: Timestamp,
        plan: Option<&Plan>,
    ) -> rusqlite::Result<()> {
        if let Some(plan) = plan {
            let last = "SELECT content FROM inputs WHERE kind = ? ORDER BY rowid DESC LIMIT 1";
            let known =
                self.transaction.query_row(last, [PLAN], |row| row.get::<_, Vec<u8>>(0)).optional()?;
            if known != Some(plan.encode()) {
                self.plan(at, plan)?;
            }
        }
        self.input(at, VERSION, env!("CARGO_PKG_VERSION").as_bytes())?;
        self.input(at, STARTED, &nanos(stopped_at).to_le_bytes())
    }

    pub(super) fn silence_version(&self, at: Timestamp, definition: &str) -> rusqlite::Result<()> {
        self.input(at, SILENCE, definition.as_bytes())
    }

    fn input(&self, at: Timestamp, kind: u8, content: &[u8]) -> rusqlite::Result<()> {
        let mut insert =
            self.transaction.prepare_cached("INSERT INTO inputs (at, kind, content) VALUES (?, ?, ?)")?;
        insert.execute(params![nanos(at), kind, content]).map(drop)
    }
}

/// All that is known, in its order. What another version wrote is left out.
pub(super) fn inputs(connection: &Connection) -> rusqlite::Result<Vec<(Timestamp, Input)>> {
    let mut query = connection.prepare("SELECT at, kind, content FROM inputs ORDER BY rowid")?;
    let (mut rows, mut inputs) = (query.query([])?, Vec::new());
    while let Some(row) = rows.next()? {
        let input = input(row.get(1)?, row.get_ref(2)?.as_blob()?);
        inputs.extend(input.map(|input| row.get(0).map(|at| (from_nanos(at), input))).transpose()?);
    }
    Ok(inputs)
}

fn input(kind: u8, content: &[u8]) -> Option<Input> {
    Some(match kind {
        PLAN => Input::Plan(Arc::new(Plan::new(Plan::decode(content).ok()?).ok()?)),
        STARTED => Input::Started(from_nanos(i64::from_le_bytes(content.try_into().ok()?))),
        SILENCE => Input::Silence(serde_json::from_slice(content).ok()?),
        _ => return None,
    })
}
