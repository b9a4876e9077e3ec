//! Records the notifications that cluster peers sent.
//!
//! At its own turn to send, tocsin sees only a peer's latest log entry. So it misses repeats, what
//! was sent while it was down, and whether an alert that has since resolved was notified as firing.
//! The entry does not show which alerts were new, nor which peer wrote it if that is an
//! Alertmanager.

use std::borrow::Cow;

use xxhash_rust::xxh64::xxh64;

use super::insert::RowWriter;
use super::row::NotificationRow;
use crate::engine::PeerNotification;
use crate::history::event::HistoryEvent;
use crate::history::format::schema::millis;
use crate::history::records::NotificationOutcome;
use crate::model::{Alert, hash_labels};

impl RowWriter<'_> {
    pub(super) fn notified_by_peer(
        &mut self,
        event: &HistoryEvent,
        notification: &PeerNotification,
    ) -> rusqlite::Result<()> {
        let PeerNotification { at, peer, group, integration, alerts } = notification;
        let which = peer.as_ref().map(|peer| format!(": {peer}")).unwrap_or_default();
        let alerts = alerts.iter().map(|alert| (&**alert, !alert.is_resolved_at(event.at)));

        // The peer's rule engine may have fired first. Queries ignore rows older than the alert, so
        // such alerts get a separate row at their start time.
        let (mut late, known): (Vec<_>, Vec<_>) =
            alerts.partition(|(alert, _)| alert.starts_at > *at);

        let to = xxh64(integration.to_string().as_bytes(), 0);
        let mut is_new = |alert: &Alert| {
            self.cache.by_peers.insert(hash_labels(&alert.labels) ^ to, millis(*at))
                != Some(millis(*at))
        };
        // An alert that fires again is still in the peer's old log entry. That is not a second
        // notification.
        late.retain(|(alert, _)| is_new(alert));
        for (alert, _) in &known {
            is_new(alert);
        }

        let began =
            late.iter().map(|(alert, _)| alert.starts_at).max().unwrap_or(*at).min(event.at);
        for (alerts, at, when) in [(known, *at, ""), (late, began, ", before it fired here")] {
            let row = NotificationRow {
                outcome: NotificationOutcome::delivered(alerts.iter().any(|(_, fires)| *fires)),
                receiver: &group.receiver,
                integration: integration.short_name(),
                reason: format!("by a peer of the cluster{which}{when}"),
                rule: Cow::Borrowed(event.rules.route(group.route)),
                escalation: event.rules.escalation(group.route),
                group_labels: Some(&group.labels),
                backup: event.rules.is_backup(group.route),
                ..NotificationRow::default()
            };
            if !alerts.is_empty() {
                self.insert(at, &row, &alerts)?;
            }
        }
        Ok(())
    }
}
