//! The self-check. The journal holds every input of the engine: alerts, silences, reloads,
//! restarts, and the responses of receivers, peers and Alertmanagers. Replaying it must produce
//! exactly the notifications in the history.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use super::simulation::SentNotification;
use crate::history::{RECEIVER_TEST, RecordedPeriod, replay_journal};
use crate::model::Timestamp;

#[derive(Debug, Default)]
pub(super) struct SelfCheck {
    pub(super) recorded: Vec<SentNotification>,
    pub(super) replayed: Vec<SentNotification>,
    /// Notifications that were both recorded and replayed.
    pub(super) same: usize,
    /// The others, each with true if it was only recorded and false if it was only replayed.
    pub(super) mismatch: Vec<(SentNotification, bool)>,
    /// Recorded notifications from periods that the journal does not cover.
    pub(super) unknown: usize,
}

impl SelfCheck {
    /// Compares `recorded` with the journal in `storage`. The journal is read later, so it is at
    /// least as recent.
    pub(super) fn of(recorded: &RecordedPeriod, storage: &Path) -> io::Result<Self> {
        let mut check = Self::default();
        // The history has millisecond precision.
        let cut = |at: Timestamp| Timestamp::from_unix_millis(at.unix_millis());
        let mut left: BTreeMap<SentNotification, Vec<Timestamp>> = BTreeMap::new();
        let known = replay_journal(storage, recorded.since, usize::MAX, |engine| {
            for (began, report) in engine.take_reports() {
                if let Some(sent) =
                    SentNotification::of(&report).filter(|sent| sent.at >= cut(recorded.since))
                {
                    left.entry(SentNotification { at: cut(sent.at), ..sent })
                        .or_default()
                        .insert(0, began);
                }
            }
            true
        })?;

        let decided = recorded.notifications.iter().filter(|sent| sent.why != RECEIVER_TEST);
        for notification in decided.filter(|notification| notification.attempts > 0) {
            let to = format!("{}/{}", notification.receiver, notification.integration);
            let sent = SentNotification::new(notification.at, to, notification.alerts.clone());
            check.recorded.push(sent.clone());
            if left.get_mut(&sent).and_then(Vec::pop).is_some() {
                check.same += 1;
                check.replayed.push(sent);
            } else if notification.has_ended && known.iter().any(|time| time.contains(&sent.at)) {
                check.mismatch.push((sent, true));
            } else {
                // An unfinished notification may have been killed before its journal record was
                // written.
                check.unknown += 1;
            }
        }

        // The replay made these notifications, but the history does not have them.
        for (sent, times) in left {
            for _ in times.into_iter().filter(|began| *began < recorded.until) {
                check.replayed.push(sent.clone());
                check.mismatch.push((sent.clone(), false));
            }
        }
        Ok(check)
    }
}
