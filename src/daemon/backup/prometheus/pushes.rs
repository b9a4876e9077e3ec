//! When each rule engine last pushed.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use crate::model::{Alert, LabelSet, Timestamp};

const MAX_RULE_ENGINES: usize = 100;

/// The last push of each sender since startup.
#[derive(Debug, Default)]
pub(crate) struct Pushes {
    accepted: Mutex<BTreeMap<String, Push>>,
    /// When any push last got a 401.
    denied_at: Mutex<Option<Timestamp>>,
}

#[derive(Debug, Clone)]
pub(crate) struct Push {
    /// See [`Alert::sender`]. Empty for the senders that have no name.
    pub(crate) sender: String,
    pub(crate) at: Timestamp,
    /// The labels of one of its alerts.
    pub(super) labels: LabelSet,
}

impl Pushes {
    /// A push comes from one rule engine, so one of its alerts is enough.
    pub(crate) fn record(&self, alert: &Alert) {
        let sender = alert.sender().unwrap_or_default();
        let mut all = self.accepted.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(last) = all.get_mut(sender) {
            last.at = alert.updated_at;
            last.labels = alert.labels.clone();
            return;
        }
        if all.len() >= MAX_RULE_ENGINES {
            let oldest = all.values().map(|push| push.at).min();
            all.retain(|_, push| Some(push.at) != oldest);
        }
        let push =
            Push { sender: sender.to_owned(), at: alert.updated_at, labels: alert.labels.clone() };
        all.insert(sender.to_owned(), push);
    }

    pub(crate) fn record_denial(&self, at: Timestamp) {
        *self.denied_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(at);
    }

    pub(super) fn denied_at(&self) -> Option<Timestamp> {
        *self.denied_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The latest push among the senders whose name ends with `suffix`.
    pub(crate) fn latest(&self, suffix: &str) -> Option<Push> {
        self.matching(suffix).into_iter().next()
    }

    /// The last push of each sender whose name ends with `suffix`, latest first.
    pub(crate) fn matching(&self, suffix: &str) -> Vec<Push> {
        let all = self.accepted.lock().unwrap_or_else(PoisonError::into_inner);
        let mut matching: Vec<Push> =
            all.values().filter(|push| push.sender.ends_with(suffix)).cloned().collect();
        matching.sort_by_key(|push| std::cmp::Reverse(push.at));
        matching
    }
}
