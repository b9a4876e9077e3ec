//! The state that a rule engine keeps for each alert (Prometheus's `rules.Alert`).

use std::sync::Arc;
use std::time::Duration;

use crate::model::{self, LabelSet, Timestamp};

/// The lifecycle state of an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlertState {
    /// The condition holds, but not yet for the rule's `for` duration. Pending alerts are not sent.
    Pending,
    /// The condition has held for the rule's `for` duration.
    Firing,
    /// The condition has stopped holding: the alert is resolved.
    Inactive,
}

/// One alert of a rule and its send state. All times are evaluation timestamps, not wall clock
/// readings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alert {
    /// The lifecycle state.
    pub state: AlertState,
    /// The labels that identify the alert, including `alertname`.
    pub labels: LabelSet,
    /// The annotations that describe the alert.
    pub annotations: LabelSet,
    /// When the condition started to hold.
    pub active_at: Timestamp,
    /// When the alert started firing, or [`Timestamp::ZERO`] while it is pending.
    pub fired_at: Timestamp,
    /// When the alert resolved, or [`Timestamp::ZERO`] if it has not.
    pub resolved_at: Timestamp,
    /// The evaluation at which the alert was last sent, or [`Timestamp::ZERO`] if it never was.
    pub last_sent_at: Timestamp,
    /// When the last sent state expires unless it is resent.
    pub valid_until: Timestamp,
}

impl Alert {
    /// Creates a pending alert whose condition started to hold at `active_at`.
    #[must_use]
    pub fn pending(labels: LabelSet, annotations: LabelSet, active_at: Timestamp) -> Self {
        Self {
            state: AlertState::Pending,
            labels,
            annotations,
            active_at,
            fired_at: Timestamp::ZERO,
            resolved_at: Timestamp::ZERO,
            last_sent_at: Timestamp::ZERO,
            valid_until: Timestamp::ZERO,
        }
    }

    /// Marks the alert as firing since the evaluation `at`. A resolved alert starts a new firing,
    /// which is due at once.
    pub fn fire(&mut self, at: Timestamp) {
        if !self.resolved_at.is_zero() {
            self.resolved_at = Timestamp::ZERO;
            self.last_sent_at = Timestamp::ZERO;
        }
        self.state = AlertState::Firing;
        self.fired_at = at;
    }

    /// Marks the alert as resolved at the evaluation `at`. Keep sending it for 15m, as Prometheus
    /// does, and then drop it.
    pub fn resolve(&mut self, at: Timestamp) {
        self.state = AlertState::Inactive;
        self.resolved_at = at;
    }

    /// Returns true if the alert must be sent after the evaluation `at`. A new resolve is due at
    /// once. A resend is due when strictly more than `resend_delay` has passed, as in Prometheus.
    #[must_use]
    pub fn is_due(&self, at: Timestamp, resend_delay: Duration) -> bool {
        match self.state {
            AlertState::Pending => false,
            _ => self.resolved_at > self.last_sent_at || self.last_sent_at + resend_delay < at,
        }
    }

    /// The alert to send after the evaluation `at`.
    pub(super) fn to_send(
        &self,
        at: Timestamp,
        valid_until: Timestamp,
        generator_url: &Arc<str>,
    ) -> model::Alert {
        model::Alert {
            labels: self.labels.clone(),
            annotations: self.annotations.clone(),
            starts_at: self.fired_at,
            ends_at: if self.resolved_at.is_zero() { valid_until } else { self.resolved_at },
            updated_at: at,
            generator_url: Arc::clone(generator_url),
            timeout: false,
        }
    }
}

impl model::Alert {
    /// Creates an event that happened `at`: an alert without an end, which needs no resends. It
    /// ends after the server's `resolve_timeout`. Send it with [`Client::push`](super::Client::push).
    ///
    /// To give it an end, set both `ends_at` and `timeout: false`.
    #[must_use]
    pub fn event(labels: LabelSet, annotations: LabelSet, at: Timestamp) -> Self {
        Self {
            labels,
            annotations,
            starts_at: at,
            ends_at: Timestamp::ZERO,
            updated_at: at,
            generator_url: Arc::default(),
            timeout: true,
        }
    }
}

/// Builds the `generatorURL` that Prometheus gives its alerts: a link to `expression` in the web UI
/// at `external_url`. The expression is escaped like Go's `url.QueryEscape` does.
#[must_use]
pub fn generator_url(external_url: &str, expression: &str) -> String {
    const HEX: &[u8; 16] = b"0123456789ABCDEF";
    let mut url = format!("{external_url}/graph?g0.expr=");
    for byte in expression.bytes() {
        match byte {
            b' ' => url.push('+'),
            b'-' | b'_' | b'.' | b'~' => url.push(char::from(byte)),
            _ if byte.is_ascii_alphanumeric() => url.push(char::from(byte)),
            _ => {
                let digits =
                    [byte >> 4, byte & 0xf].map(|digit| char::from(HEX[usize::from(digit)]));
                url.push('%');
                url.extend(digits);
            }
        }
    }
    url.push_str("&g0.tab=1");
    url
}
