//! The verdict on an alert.

use serde::Serialize;

use crate::history::Event;

/// The answer in a word.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Word {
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
pub(super) struct Found<'a> {
    pub(super) word: Word,
    /// Whether somebody was notified that the alert fires.
    pub(super) notified: bool,
    pub(super) text: String,
    pub(super) event: Option<&'a Event>,
}

impl<'a> Found<'a> {
    pub(super) fn new(word: Word, text: String, event: Option<&'a Event>) -> Self {
        Self { word, notified: word == Word::Notified, text, event }
    }
}
