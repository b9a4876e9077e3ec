//! The `forwarded` table: the outcome of each change at each Alertmanager.

use std::collections::HashMap;
use std::sync::Arc;

use rusqlite::{Connection, params};

use super::fact::Fact;
use super::lists::{self, Item};
use super::past::Event;
use super::rules::Rule;
use super::schema::{millis, timestamp};
use super::tables::Tables;
use crate::model::{Alert, Change, Destination, Outcome, Suppression, Timestamp, hash_labels};

/// A table of [`lists`](super::lists). In each item, `target` is a row of `alertmanagers`,
/// `outcome` is an [`Outcome::index`], and `id` is the row of `refusals` that holds the
/// Alertmanager's error or the rule that dropped the alert.
pub(super) const TABLE: &str = "forwarded";

impl Tables<'_> {
    pub(super) fn forwarded(
        &mut self,
        fact: &Fact,
        to: &Destination,
        outcomes: &[(Arc<Alert>, Change, Outcome)],
    ) -> rusqlite::Result<()> {
        let mut items: Vec<(_, Vec<(u64, bool)>)> = Vec::new();
        for (alert, change, outcome) in outcomes {
            let refusal = match outcome {
                // A rejection has its own report, which includes the reason.
                Outcome::Superseded | Outcome::Rejected => continue,
                Outcome::Suppressed(Suppression::Relabel) => self.relabelling(fact, to, alert)?,
                _ => 0,
            };
            let (item, alert) =
                ((*outcome, refusal), (hash_labels(&alert.labels), *change == Change::Firing));
            match items.iter_mut().find(|(other, _)| *other == item) {
                Some((_, alerts)) => alerts.push(alert),
                None => items.push((item, vec![alert])),
            }
        }
        items.iter().try_for_each(|((outcome, refusal), alerts)| {
            self.put_forwarded(fact.at, &to.url, *outcome, *refusal, alerts)
        })
    }

    /// Returns the `refusals` row of the relabelling rule that dropped `alert`, or 0 if the rule is
    /// unknown.
    fn relabelling(
        &mut self,
        fact: &Fact,
        to: &Destination,
        alert: &Alert,
    ) -> rusqlite::Result<i64> {
        let Some(rule) = fact.rules.relabelling(to.set, &alert.labels) else { return Ok(0) };
        if let Some(refusal) = self.known.relabelling.get(&rule) {
            return Ok(*refusal);
        }
        let refusal =
            self.refusal(fact.at, Outcome::Suppressed(Suppression::Relabel).reason(), &rule)?;
        self.known.relabelling.insert(rule, refusal);
        Ok(refusal)
    }

    fn refusal(&self, at: Timestamp, reason: &str, rule: &Rule) -> rusqlite::Result<i64> {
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
        let refusal = self.refusal(at, reason, &Rule::default())?;
        let alert = (hash_labels(&alert.labels), !alert.is_resolved_at(at));
        self.put_forwarded(at, url, Outcome::Rejected, refusal, &[alert])
    }

    fn put_forwarded(
        &mut self,
        at: Timestamp,
        url: &str,
        outcome: Outcome,
        refusal: i64,
        alerts: &[(u64, bool)],
    ) -> rusqlite::Result<()> {
        let (id, who) = (u32::try_from(refusal), u32::try_from(self.alertmanager(url)?));
        let item = Item {
            at: millis(at),
            id: id.unwrap_or_default(),
            who: who.unwrap_or_default(),
            what: outcome.index(),
        };
        self.known.forwarded.push(self.transaction, item, alerts)
    }

    /// Returns the row ID of an Alertmanager. Retention never removes these rows.
    fn alertmanager(&mut self, url: &str) -> rusqlite::Result<i64> {
        if let Some(id) = self.known.alertmanagers.get(url) {
            return Ok(*id);
        }
        let insert = "INSERT INTO alertmanagers (url) VALUES (?) ON CONFLICT DO UPDATE SET url = url RETURNING id";
        let id = self.transaction.query_row(insert, [url], |row| row.get(0))?;
        self.known.alertmanagers.insert(url.to_owned(), id);
        Ok(id)
    }
}

/// Returns up to `limit` forwarding outcomes of an alert between two times, newest first.
pub(super) fn events(
    connection: &Connection,
    alert: u64,
    (since, until): (i64, i64),
    most: usize,
) -> rusqlite::Result<Vec<Event>> {
    let mut found = Vec::new();
    lists::visit(connection, TABLE, since, |item, alerts| {
        let this = alerts.iter().find(|(other, _)| *other == alert);
        if let Some((_, firing)) = this.filter(|_| item.at <= until && found.len() < most) {
            found.push((item, firing));
        }
    })?;
    let mut alertmanagers = connection.prepare("SELECT id, url FROM alertmanagers")?;
    let urls = alertmanagers.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let urls: HashMap<u32, String> = urls.collect::<rusqlite::Result<_>>()?;
    let refusals = refusals(connection)?;
    let event = |(item, firing): (Item, bool)| {
        let (outcome, reason) = said(item, &refusals)?;
        Some(Event {
            at: timestamp(item.at),
            outcome: outcome.to_owned(),
            to: urls.get(&item.who)?.clone(),
            is_forwarded: true,
            firing,
            reason: reason.to_owned(),
            rule: refusals.get(&item.id).map(|(_, rule)| rule.clone()).unwrap_or_default(),
            ..Event::default()
        })
    };
    Ok(found.into_iter().filter_map(event).collect())
}

/// Why alerts did not reach an Alertmanager, by row ID: its error, or a relabelling rule.
pub(super) type Refusals = HashMap<u32, (String, Rule)>;

pub(super) fn refusals(connection: &Connection) -> rusqlite::Result<Refusals> {
    let mut query = connection.prepare("SELECT id, reason, rule, file, line FROM refusals")?;
    let refusals = query.query_map([], |row| {
        let rule = Rule { text: row.get(2)?, file: row.get(3)?, line: row.get(4)? };
        Ok((row.get(0)?, (row.get(1)?, rule)))
    })?;
    refusals.collect()
}

/// Returns an item's outcome and reason.
pub(super) fn said(item: Item, refusals: &Refusals) -> Option<(&'static str, &str)> {
    let outcome = Outcome::ALL.get(usize::from(item.what))?;
    let refusal = refusals.get(&item.id).map(|(reason, _)| reason.as_str());
    Some((outcome.name(), refusal.unwrap_or_else(|| outcome.reason())))
}
