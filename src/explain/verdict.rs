//! The verdict on an alert.

use serde::Serialize;

use crate::history::AlertEvent;

/// The answer in a word.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum VerdictKind {
    Notified,
    /// This is a shadow: somebody would have been.
    Withheld,
    Silenced,
    Inhibited,
    Muted,
    Failed,
    /// Somebody will be notified.
    Pending,
    /// Alertmanagers have it, and decide who is notified.
    Forwarded,
    /// Its receivers have no integrations.
    Nobody,
    /// It was over before anybody was to be notified.
    Resolved,
    Unknown,
}

/// What was found: the answer, and the event that decided.
pub(super) struct Verdict<'a> {
    pub(super) kind: VerdictKind,
    /// Whether somebody was notified that the alert fires.
    pub(super) notified: bool,
    pub(super) text: String,
    pub(super) event: Option<&'a AlertEvent>,
}

impl<'a> Verdict<'a> {
    pub(super) fn new(kind: VerdictKind, text: String, event: Option<&'a AlertEvent>) -> Self {
        Self { kind, notified: kind == VerdictKind::Notified, text, event }
    }
}
