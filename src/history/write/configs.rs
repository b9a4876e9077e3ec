//! Records each loaded configuration.

use rusqlite::{OptionalExtension as _, params};

use super::insert::RowWriter;
use crate::history::event::HistoryEvent;
use crate::history::format::schema::millis;
use crate::history::rules::Rules;

impl RowWriter<'_> {
    pub(super) fn configured(&self, event: &HistoryEvent) -> rusqlite::Result<()> {
        let at = millis(event.at);
        let mut insert =
            self.transaction.prepare("INSERT INTO configurations VALUES (?, ?, ?, ?, ?)")?;
        for (kind, file, md5) in event.rules.files() {
            let file = std::path::absolute(file).unwrap_or_else(|_| file.clone());
            let version = env!("CARGO_PKG_VERSION");
            insert.execute(params![at, kind.name(), file.to_string_lossy(), md5, version])?;
        }
        let last = "SELECT digest FROM plans ORDER BY id DESC LIMIT 1";
        let last: Option<i64> =
            self.transaction.query_row(last, [], |row| row.get(0)).optional()?;
        let since = match last {
            Some(digest) if digest == event.rules.digest() => return Ok(()),
            Some(_) => at,
            None => self.unchanged_since(&event.rules)?.unwrap_or(at),
        };
        let insert = "INSERT INTO plans (at, digest, plan) VALUES (?, ?, ?)";
        self.transaction
            .execute(insert, (since, event.rules.digest(), event.rules.encode()))
            .map(drop)
    }

    /// Returns since when the configuration files have had their current contents. Schema 9 stored
    /// only their checksums, so this extends the first plan back to before the upgrade.
    fn unchanged_since(&self, rules: &Rules) -> rusqlite::Result<Option<i64>> {
        let sums: Vec<&str> = rules.files().iter().map(|(.., md5)| md5.as_str()).collect();
        let query = "SELECT min(at) FROM configurations \
                     WHERE at > (SELECT ifnull(max(at), 0) FROM configurations WHERE instr(?, md5) = 0)";
        self.transaction.query_row(query, [sums.join(" ")], |row| row.get(0))
    }
}
