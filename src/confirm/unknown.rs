//! Why an Alertmanager gives no evidence about its notifications.
//!
//! Its alerts are then unknown, and cannot become overdue. So each reason also tells the user what
//! to change.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

const SEPARATOR: &str = "; ";

/// Why an Alertmanager that responds has no notification log to offer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoLog {
    ClusteringOff(UnknownReason),
    Unreadable(UnknownReason),
}

impl NoLog {
    #[must_use]
    pub const fn reason(&self) -> &UnknownReason {
        match self {
            Self::ClusteringOff(reason) | Self::Unreadable(reason) => reason,
        }
    }
}

/// What happened, and what to change. It is printed, and dereferences, as `CAUSE; FIX`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnknownReason {
    /// Shared with the state of every alert that the reason applies to.
    text: Arc<str>,
    cause_len: usize,
}

impl UnknownReason {
    #[must_use]
    pub fn new(cause: impl AsRef<str>, fix: &str) -> Self {
        let cause = cause.as_ref();
        Self { text: [cause, SEPARATOR, fix].concat().into(), cause_len: cause.len() }
    }

    #[must_use]
    pub fn cause(&self) -> &str {
        &self.text[..self.cause_len]
    }

    /// Empty if there is nothing to change.
    #[must_use]
    pub fn fix(&self) -> &str {
        self.text.get(self.cause_len + SEPARATOR.len()..).unwrap_or_default()
    }

    pub(super) fn text(&self) -> Arc<str> {
        Arc::clone(&self.text)
    }
}

/// A cause without a fix.
impl From<&str> for UnknownReason {
    fn from(cause: &str) -> Self {
        Self { text: cause.into(), cause_len: cause.len() }
    }
}

impl Deref for UnknownReason {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for UnknownReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_may_contain_the_separator() {
        let reason = UnknownReason::new("502; try later", "check the proxy");
        assert_eq!((reason.cause(), reason.fix()), ("502; try later", "check the proxy"));
        assert_eq!(reason.to_string(), "502; try later; check the proxy");
        let reason = UnknownReason::from("502; try later");
        assert_eq!((reason.cause(), reason.fix()), ("502; try later", ""));
    }
}
