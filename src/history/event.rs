//! The history's input: an engine report plus the context that the engine does not have.

use std::sync::Arc;

use super::rules::Rules;
use crate::engine::Report;
use crate::engine::{JobRun, Pusher};
use crate::model::{Alert, HashedMap, LabelSet, Receipt, Timestamp, hash_labels, statepb};

/// An event to record.
#[derive(Debug, Clone)]
pub struct HistoryEvent {
    pub at: Timestamp,
    pub report: Report,
    /// The service's response, if the report is about a notification attempt.
    pub receipt: Option<Box<Receipt>>,
    /// The request that carried the alert, if the report is about a change.
    pub push: Option<Arc<PushOrigin>>,
    /// The configuration under which the engine decided.
    pub rules: Rules,
}

impl HistoryEvent {
    #[must_use]
    pub fn new(at: Timestamp, report: Report, rules: &Rules) -> Self {
        Self { at, report, receipt: None, push: None, rules: rules.clone() }
    }

    /// Estimates the memory that the event keeps alive. Listed alerts are shared with the store and
    /// count only if the writer `is_late`, because the store may have released them by then.
    pub(super) fn bytes(&self, is_late: bool) -> usize {
        let listed =
            |alert: &Arc<Alert>| size_of_val(alert) + if is_late { alert.text_bytes() } else { 0 };
        size_of::<Self>()
            + match &self.report {
                Report::Changed { alert, .. } => {
                    alert.text_bytes()
                        + self.push.as_ref().map_or(0, |push| push.before(alert).len())
                }
                Report::Dropped { labels, .. } | Report::PushRejected { labels, .. } => {
                    labels.as_packed().len()
                }
                Report::Silence(silence) => statepb::silence_len(silence, silence.ends_at),
                Report::TimedOut(alert)
                | Report::Rejected { alert, .. }
                | Report::Acknowledged { alert, .. } => listed(alert),
                Report::Confirmations { alert, changed } => {
                    listed(alert) + size_of_val(&changed[..])
                }
                Report::NotifiedByAlertmanager(notification) => {
                    notification.firing.iter().chain(&notification.resolved).map(listed).sum()
                }
                Report::Forwarded { outcomes, .. } => {
                    outcomes.iter().map(|(alert, ..)| listed(alert)).sum()
                }
                Report::Muted { alerts, .. } => {
                    alerts.iter().map(|muted| listed(&muted.alert)).sum()
                }
                Report::Decided(decisions) => size_of_val(&decisions[..]),
                Report::Facts(facts) => size_of_val(&facts[..]),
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

/// What a client says that it is. Anyone can say so, so it grants no rights.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum PushKind {
    /// A rule engine, a script or another tocsin.
    #[default]
    Sender,
    /// `tocsin alert-on-failure`
    Job,
    /// `tocsin alert expire`
    Expire,
    /// Another of tocsin's commands.
    Command,
}

/// The origin of a pushed batch of alerts.
#[derive(Debug, Default)]
pub struct PushOrigin {
    /// The client's address and `User-Agent`.
    pub(crate) sender: Arc<str>,
    pub(crate) kind: PushKind,
    pub(crate) pusher: Pusher,
    /// `None` unless a job pushes its result.
    pub(crate) job: Option<JobRun>,
    /// Whether the request waited in a socket, and the client has given up on it.
    pub(crate) is_abandoned: bool,
    pub(crate) is_over_socket: bool,
    /// The original labels, by the hash of the relabelled ones.
    before: HashedMap<LabelSet>,
}

impl PushOrigin {
    #[must_use]
    pub fn from_sender(sender: &str) -> Self {
        Self { sender: sender.into(), ..Self::default() }
    }

    /// For the alerts that tocsin raises. They count as root's, which no outside user can be.
    pub(crate) fn own() -> Self {
        Self { pusher: Pusher::Member(0), ..Self::from_sender("tocsin itself") }
    }

    /// Records an alert's labels before and after external labels and relabelling.
    pub fn relabelled(&mut self, before: LabelSet, after: &LabelSet) {
        if before != *after {
            self.before.insert(hash_labels(after), before);
        }
    }

    /// Returns a copy with the original labels of `alerts` only. This saves memory while the event
    /// is queued: most alerts in a request are resends, which the history does not record.
    #[must_use]
    pub fn restricted_to<'a>(&self, alerts: impl Iterator<Item = &'a Alert>) -> Self {
        let hashes =
            alerts.take_while(|_| !self.before.is_empty()).map(|alert| hash_labels(&alert.labels));
        let before =
            hashes.filter_map(|hash| Some((hash, self.before.get(&hash)?.clone()))).collect();
        Self { sender: Arc::clone(&self.sender), before, ..*self }
    }

    /// Returns the alert's original labels, packed, or an empty string if they were not changed.
    pub(super) fn before(&self, alert: &Alert) -> &str {
        if self.before.is_empty() {
            return "";
        }
        self.before.get(&hash_labels(&alert.labels)).map_or("", LabelSet::as_packed)
    }
}
