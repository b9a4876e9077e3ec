//! One statement about a link, and how bad it is.

use serde::{Deserialize, Serialize};

use super::path::PartId;
use crate::model::printable_line;

/// Ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LinkStatus {
    Ok,
    Warning,
    Unknown,
    Failed,
}

impl LinkStatus {
    pub(crate) fn passes(self) -> bool {
        self <= Self::Warning
    }
}

/// A cause of lost pages that does not fail the check, and that the user has not chosen.
/// `tocsin_pages_at_risk` reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Risk {
    StalePagers,
    UnwatchedService,
    NoReceiver,
    NoPager,
    NoBackup,
    FailingRule,
    Inhibited,
    DroppedAlerts,
    FailedReload,
}

impl Risk {
    /// Each with its value of the label `reason`.
    pub(crate) const ALL: [(Self, &str); 9] = [
        (Self::StalePagers, "stale_pagers"),
        (Self::UnwatchedService, "unwatched_service"),
        (Self::NoReceiver, "no_receiver"),
        (Self::NoPager, "no_pager"),
        (Self::NoBackup, "no_backup"),
        (Self::FailingRule, "failing_rule"),
        (Self::Inhibited, "inhibited"),
        (Self::DroppedAlerts, "dropped_alerts"),
        (Self::FailedReload, "failed_reload"),
    ];
}

/// What a finding is about. The web UI shows one about a member in that member's row.
#[derive(Debug, Clone, Default)]
pub(crate) enum Subject {
    #[default]
    Link,
    /// A limit of a valid setup, or a state that ends by itself. Nothing needs a repair.
    Normal,
    /// It passes, but has no evidence or is paused, so `tocsin check` gives it no tick.
    Untried,
    /// A warning that marks no part, because every part works. It is shown under this name.
    Note(&'static str),
    /// Its cause lies in this part, and not in the part of its link.
    Part(PartId),
    /// It is shown as failed, but passes: `ExpectedAlertMissing` pages for it, and a stopped
    /// heartbeat would page again.
    DeadSender,
    /// Firing alerts that Alertmanager has not paged for.
    PagingFailure,
    /// The Alertmanagers, pagers or receivers that have no problem. The web UI lists them itself.
    WorkingMembers,
    /// Its push URL, and why it accepts no alerts.
    Alertmanager {
        url: String,
        /// Its entry's position, if another entry has the same URL.
        entry: Option<String>,
        error: String,
    },
    FailingPager(String),
    Receiver(String),
}

/// One statement about a link.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Finding {
    pub status: LinkStatus,
    pub message: String,
    /// What to change. May be empty.
    pub fix: String,
    /// Whether the heartbeat continues although this does not pass.
    #[serde(skip)]
    pub(crate) keeps_heartbeat: bool,
    #[serde(skip)]
    pub(super) risks: Vec<Risk>,
    #[serde(skip)]
    pub(crate) subject: Subject,
}

impl Finding {
    fn new(status: LinkStatus, message: impl AsRef<str>, fix: &str) -> Self {
        let (message, fix) = (printable_line(message.as_ref()), printable_line(fix));
        Self {
            status,
            message,
            fix,
            keeps_heartbeat: status.passes(),
            risks: Vec::new(),
            subject: Subject::Link,
        }
    }

    pub(crate) fn about(self, subject: Subject) -> Self {
        Self { subject, ..self }
    }

    /// Marks a lack of proof that is no reason to wake anyone.
    pub(crate) fn keeping_heartbeat(self) -> Self {
        Self { keeps_heartbeat: true, ..self }
    }

    pub(crate) fn risking(mut self, risk: Risk) -> Self {
        self.risks.push(risk);
        self
    }

    /// The message and the fix, as the audit prints them.
    pub(crate) fn sentences(&self) -> String {
        format!("{}. {}", self.message, self.fix)
    }

    pub(crate) fn ok(message: impl AsRef<str>) -> Self {
        Self::new(LinkStatus::Ok, message, "")
    }

    pub(crate) fn warning(message: impl AsRef<str>, fix: &str) -> Self {
        Self::new(LinkStatus::Warning, message, fix)
    }

    pub(crate) fn unknown(message: impl AsRef<str>, fix: &str) -> Self {
        Self::new(LinkStatus::Unknown, message, fix)
    }

    pub(crate) fn failed(message: impl AsRef<str>, fix: &str) -> Self {
        Self::new(LinkStatus::Failed, message, fix)
    }
}
