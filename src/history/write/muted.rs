//! Records why a notification was suppressed: the silence, inhibition rule or time interval, with
//! its file and line.

use std::borrow::Cow;
use std::collections::BTreeMap;

use rusqlite::params;

use super::insert::{RowWriter, matchers};
use super::row::NotificationRow;
use crate::engine::{GroupOrigin, MutedAlert, MutedBy};
use crate::history::event::HistoryEvent;
use crate::history::format::schema::millis;
use crate::history::records::NotificationOutcome;
use crate::history::rules::{Rule, Rules};
use crate::model::{Alert, Silence, Suppression, hash_labels, truncate_for_display};

/// Alerts, each with whether it is firing.
type FlaggedAlerts<'a> = Vec<(&'a Alert, bool)>;

/// Returns the reason that the history records for a muted alert, and the rule responsible.
#[must_use]
pub fn mute_reason(
    rules: &Rules,
    group: &GroupOrigin,
    reason: Suppression,
    by: &MutedBy,
) -> (String, Rule) {
    let row = row(rules, group, reason, by);
    (row.reason, row.rule.into_owned())
}

impl RowWriter<'_> {
    /// Writes one row for each silence, rule or interval that has muted alerts of the group since
    /// the last flush.
    pub(super) fn muted(
        &mut self,
        event: &HistoryEvent,
        group: &GroupOrigin,
        reason: Suppression,
        alerts: &[MutedAlert],
    ) -> rusqlite::Result<()> {
        let mut by_cause: BTreeMap<String, (NotificationRow<'_>, FlaggedAlerts<'_>)> =
            BTreeMap::new();
        for muted in alerts.iter().filter(|muted| muted.is_new) {
            let row = row(&event.rules, group, reason, &muted.by);
            let key = format!("{} {}", row.rule.line, row.rule.text);
            let (_, alerts) = by_cause.entry(key).or_insert_with(|| (row, Vec::new()));
            alerts.push((&*muted.alert, !muted.alert.is_resolved_at(event.at)));
        }

        for (row, alerts) in by_cause.into_values() {
            let mut new = Vec::new();
            for (alert, firing) in alerts {
                if !self.is_duplicate(&row, alert)? {
                    new.push((alert, firing));
                }
            }
            if !new.is_empty() {
                self.insert(event.at, &row, &new)?;
            }
        }
        Ok(())
    }

    /// Returns true if `row` repeats the last row of the alert's current firing. The engine reports
    /// muted alerts again after a restart.
    fn is_duplicate(&self, row: &NotificationRow<'_>, alert: &Alert) -> rusqlite::Result<bool> {
        let Some(last) = self.last.of(hash_labels(&alert.labels), row.receiver) else {
            return Ok(false);
        };
        let mut is_same = self.transaction.prepare_cached(
            "SELECT outcome = ? AND reason = ? AND cause = ? AND at >= ? FROM notifications WHERE id = ?",
        )?;
        let parameters =
            params![row.outcome.as_str(), row.reason, row.cause, millis(alert.starts_at), last];
        is_same.query_row(parameters, |row| row.get(0))
    }
}

fn row<'a>(
    rules: &Rules,
    group: &'a GroupOrigin,
    reason: Suppression,
    by: &MutedBy,
) -> NotificationRow<'a> {
    let row = NotificationRow {
        receiver: &group.receiver,
        backup: rules.is_backup(group.route),
        group_labels: Some(&group.labels),
        ..NotificationRow::default()
    };

    match by {
        MutedBy::Silence(silence) => NotificationRow {
            outcome: NotificationOutcome::Silenced,
            reason: format!("silenced{}", Silence::by(&silence.created_by)),
            cause: silence.id.to_string(),
            rule: Cow::Owned(Rule {
                text: truncate_for_display(&matchers(silence)).into_owned(),
                ..Rule::default()
            }),
            ..row
        },
        MutedBy::Inhibition { rule, source } => NotificationRow {
            outcome: NotificationOutcome::Inhibited,
            reason: format!("inhibited by {}", truncate_for_display(source.name())),
            cause: source.fingerprint().to_string(),
            rule: Cow::Owned(rules.inhibit_rule(*rule)),
            ..row
        },
        MutedBy::Time(names) => NotificationRow {
            outcome: NotificationOutcome::Muted,
            reason: if reason == Suppression::ActiveTime {
                format!("muted outside of {}", names.join(", "))
            } else {
                format!("muted by {}", names.join(", "))
            },
            rule: Cow::Owned(rules.time_interval(group.route, names)),
            ..row
        },
    }
}
