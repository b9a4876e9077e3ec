//! The self-check. The journal has all that the engine has learned: alerts, silences, reloads, starts, and the answers of
//! receivers, peers and Alertmanagers. Each notification of the history must follow from that once more, and no other.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use super::life::Sent;
use crate::history::{Recorded, replay_journal};
use crate::model::Timestamp;

#[derive(Debug, Default)]
pub(super) struct Check {
    pub(super) recorded: Vec<Sent>,
    pub(super) replayed: Vec<Sent>,
    /// How many notifications are the same.
    pub(super) same: usize,
    /// The others, and whether each was recorded.
    pub(super) unlike: Vec<(Sent, bool)>,
    /// How many were recorded at a time of which the journal has nothing.
    pub(super) unknown: usize,
}

impl Check {
    /// Compares what was `recorded` with the journal in `storage`, which is read later and so has all of it.
    pub(super) fn of(recorded: &Recorded, storage: &Path) -> io::Result<Self> {
        let mut check = Self::default();
        // The history has milliseconds.
        let cut = |at: Timestamp| Timestamp::from_unix_millis(at.unix_millis());
        let mut left: BTreeMap<Sent, Vec<Timestamp>> = BTreeMap::new();
        let known = replay_journal(storage, recorded.since, usize::MAX, |engine| {
            for (began, report) in engine.take_reports() {
                if let Some(sent) = Sent::of(&report).filter(|sent| sent.at >= cut(recorded.since))
                {
                    left.entry(Sent { at: cut(sent.at), ..sent }).or_default().insert(0, began);
                }
            }
            true
        })?;
        for notification in
            recorded.notifications.iter().filter(|notification| notification.attempts > 0)
        {
            let to = format!("{}/{}", notification.receiver, notification.integration);
            let sent = Sent::new(notification.at, to, notification.alerts.clone());
            check.recorded.push(sent.clone());
            if left.get_mut(&sent).and_then(Vec::pop).is_some() {
                check.same += 1;
                check.replayed.push(sent);
            } else if notification.has_ended && known.iter().any(|time| time.contains(&sent.at)) {
                check.unlike.push((sent, true));
            } else {
                // One that never ended may have been killed while it waited for the journal.
                check.unknown += 1;
            }
        }
        for (sent, times) in left {
            for _ in times.into_iter().filter(|began| *began < recorded.until) {
                check.replayed.push(sent.clone());
                check.unlike.push((sent.clone(), false));
            }
        }
        Ok(check)
    }
}
