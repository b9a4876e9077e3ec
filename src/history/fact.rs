//! What is recorded: a report of the engine with what it does not know.

use std::sync::Arc;

use super::rules::Rules;
use crate::engine::Report;
use crate::model::{Alert, HashedMap, LabelSet, Receipt, Timestamp, hash_labels, statepb};

/// Something that happened.
#[derive(Debug, Clone)]
pub struct Fact {
    pub at: Timestamp,
    pub report: Report,
    /// What the service said, if the report is about its answer.
    pub receipt: Option<Box<Receipt>>,
    /// The request that brought the alert, if the report is about its change.
    pub push: Option<Arc<Push>>,
    /// The file by which it was decided.
    pub rules: Rules,
}

impl Fact {
    #[must_use]
    pub fn new(at: Timestamp, report: Report, rules: &Rules) -> Self {
        Self { at, report, receipt: None, push: None, rules: rules.clone() }
    }

    /// About how much memory it holds. The alerts in a list are the store's, unless it `is_late`: they may have left by then.
    pub(super) fn bytes(&self, is_late: bool) -> usize {
        let listed =
            |alert: &Arc<Alert>| size_of_val(alert) + if is_late { alert.text_bytes() } else { 0 };
        size_of::<Self>()
            + match &self.report {
                Report::Changed { alert, .. } => {
                    alert.text_bytes()
                        + self.push.as_ref().map_or(0, |push| push.before(alert).len())
                }
                Report::Dropped { labels, .. } => labels.as_packed().len(),
                Report::Silence(silence) => statepb::silence_len(silence, silence.ends_at),
                Report::TimedOut(alert) | Report::Rejected { alert, .. } => listed(alert),
                Report::Forwarded { outcomes, .. } => {
                    outcomes.iter().map(|(alert, ..)| listed(alert)).sum()
                }
                Report::Muted { alerts, .. } => {
                    alerts.iter().map(|muted| listed(&muted.alert)).sum()
                }
                Report::NotifiedByPeer(notification) => {
                    notification.alerts.iter().map(listed).sum()
                }
                Report::Notify { request, .. } => request.alerts.iter().map(listed).sum(),
                Report::Flushing { alerts, .. } | Report::Ungrouped { alerts, .. } => {
                    alerts.iter().map(listed).sum()
                }
                _ => 0,
            }
    }
}

/// What is known of a request beside its alerts.
#[derive(Debug, Default)]
pub struct Push {
    /// The client's address and `User-Agent`.
    pub(super) sender: Arc<str>,
    /// The labels as they came, by the hash of what relabelling has made of them.
    before: HashedMap<LabelSet>,
}

impl Push {
    #[must_use]
    pub fn by(sender: &str) -> Self {
        Self { sender: sender.into(), ..Self::default() }
    }

    /// Notes the labels of an alert before external labels and relabelling, and after.
    pub fn relabelled(&mut self, before: LabelSet, after: &LabelSet) {
        if before != *after {
            self.before.insert(hash_labels(after), before);
        }
    }

    /// The same of these alerts alone. Most of a request is repeats, and a fact may wait for long.
    #[must_use]
    pub fn of<'a>(&self, alerts: impl Iterator<Item = &'a Alert>) -> Self {
        let hashes =
            alerts.take_while(|_| !self.before.is_empty()).map(|alert| hash_labels(&alert.labels));
        let before =
            hashes.filter_map(|hash| Some((hash, self.before.get(&hash)?.clone()))).collect();
        Self { sender: Arc::clone(&self.sender), before }
    }

    /// The packed labels with which an alert came; empty if it still has them.
    pub(super) fn before(&self, alert: &Alert) -> &str {
        if self.before.is_empty() {
            return "";
        }
        self.before.get(&hash_labels(&alert.labels)).map_or("", LabelSet::as_packed)
    }
}
