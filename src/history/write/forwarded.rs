//! Records the outcome of each change at each Alertmanager.

use std::sync::Arc;

use rusqlite::params;

use super::insert::RowWriter;
use crate::history::event::HistoryEvent;
use crate::history::format::lists::Item;
use crate::history::format::schema::millis;
use crate::history::rules::Rule;
use crate::model::{
    Alert, Change, ChangeOutcome, Destination, Suppression, Timestamp, hash_labels,
};

impl RowWriter<'_> {
    pub(super) fn forwarded(
        &mut self,
        event: &HistoryEvent,
        to: &Destination,
        outcomes: &[(Arc<Alert>, Change, ChangeOutcome)],
    ) -> rusqlite::Result<()> {
        let mut items: Vec<(_, Vec<(u64, bool)>)> = Vec::new();
        for (alert, change, outcome) in outcomes {
            let rejection = match outcome {
                // A rejection has its own report, which includes the reason.
                ChangeOutcome::Superseded | ChangeOutcome::Rejected => continue,
                ChangeOutcome::Suppressed(Suppression::Relabel) => {
                    self.relabelling(event, to, alert)?
                }
                _ => 0,
            };

            let item = (*outcome, rejection);
            let alert = (hash_labels(&alert.labels), *change == Change::Firing);
            match items.iter_mut().find(|(other, _)| *other == item) {
                Some((_, alerts)) => alerts.push(alert),
                None => items.push((item, vec![alert])),
            }
        }

        items.iter().try_for_each(|((outcome, rejection), alerts)| {
            self.put_forwarded(event.at, &to.url, *outcome, *rejection, alerts)
        })
    }

    /// Returns the `refusals` row of the relabelling rule that dropped `alert`, or 0 if the rule is
    /// unknown.
    fn relabelling(
        &mut self,
        event: &HistoryEvent,
        to: &Destination,
        alert: &Alert,
    ) -> rusqlite::Result<i64> {
        let Some(rule) = event.rules.relabelling(to.set, &alert.labels) else { return Ok(0) };
        if let Some(rejection) = self.cache.relabelling.get(&rule) {
            return Ok(*rejection);
        }
        let rejection = self.rejection(
            event.at,
            ChangeOutcome::Suppressed(Suppression::Relabel).reason(),
            &rule,
        )?;
        self.cache.relabelling.insert(rule, rejection);
        Ok(rejection)
    }

    fn rejection(&self, at: Timestamp, reason: &str, rule: &Rule) -> rusqlite::Result<i64> {
        let mut insert = self.transaction.prepare_cached(
            "INSERT INTO refusals (at, reason, rule, file, line) VALUES (?, ?, ?, ?, ?)",
        )?;
        insert.insert(params![millis(at), reason, rule.text, rule.file, rule.line])
    }

    pub(super) fn rejected(
        &mut self,
        at: Timestamp,
        url: &str,
        alert: &Alert,
        reason: &str,
    ) -> rusqlite::Result<()> {
        let rejection = self.rejection(at, reason, &Rule::default())?;
        let alert = (hash_labels(&alert.labels), !alert.is_resolved_at(at));
        self.put_forwarded(at, url, ChangeOutcome::Rejected, rejection, &[alert])
    }

    fn put_forwarded(
        &mut self,
        at: Timestamp,
        url: &str,
        outcome: ChangeOutcome,
        rejection: i64,
        alerts: &[(u64, bool)],
    ) -> rusqlite::Result<()> {
        let id = u32::try_from(rejection);
        let target = u32::try_from(self.alertmanager(url)?);
        let item = Item {
            at: millis(at),
            id: id.unwrap_or_default(),
            target: target.unwrap_or_default(),
            outcome: outcome.index(),
        };
        self.cache.forwarded.push(self.transaction, item, alerts)
    }

    /// Returns the row ID of an Alertmanager. Retention never removes these rows.
    fn alertmanager(&mut self, url: &str) -> rusqlite::Result<i64> {
        if let Some(id) = self.cache.alertmanagers.get(url) {
            return Ok(*id);
        }
        let insert = "INSERT INTO alertmanagers (url) VALUES (?) ON CONFLICT DO UPDATE SET url = url RETURNING id";
        let id = self.transaction.query_row(insert, [url], |row| row.get(0))?;
        self.cache.alertmanagers.insert(url.to_owned(), id);
        Ok(id)
    }
}
