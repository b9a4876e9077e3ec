//! Problems that did not stop a notification, but changed it.

/// What happened to a notification: the `kind` label in metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WarningKind {
    /// Alerts or text were left out to fit the service's limits.
    Truncated,
    /// A value that the service would reject was replaced or omitted.
    Repaired,
    /// The service rejected the message, so a minimal one was sent.
    LastResort,
    /// A template failed, so plain text was sent.
    TemplateFailed,
    /// The mail server permanently rejected one of several recipients.
    RecipientRejected,
    /// A 2xx counts as delivered although its body does not confirm that.
    UnreadableResponse,
}

impl WarningKind {
    pub(super) const ALL: [Self; 6] = [
        Self::Truncated,
        Self::Repaired,
        Self::LastResort,
        Self::TemplateFailed,
        Self::RecipientRejected,
        Self::UnreadableResponse,
    ];

    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Truncated => "truncated",
            Self::Repaired => "repaired",
            Self::LastResort => "last_resort",
            Self::TemplateFailed => "template_failed",
            Self::RecipientRejected => "recipient_rejected",
            Self::UnreadableResponse => "unreadable_response",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    pub kind: WarningKind,
    /// One short sentence.
    pub text: String,
}
