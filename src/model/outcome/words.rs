//! Puts outcomes and their reasons into sentences.
//!
//! The backup's page, the log, `explain`, the history and the web UI all describe the same firing.
//! They share the sentences of this file, so that they cannot contradict each other.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::facts::{
    AtBackup, BackupCause, FiringFacts, FiringPhase, Hold, LostEvidence, Obstacle, PageEvidence,
    PageRoute, PageStage, PagerFacts,
};
use super::judge::{Judgment, PageOutcome, PageReason, Tone};
use super::loss::PageLoss;
use crate::model::confirmation::{ConfirmationSubject, UpstreamMute};
use crate::model::duration::format_duration;
use crate::model::time::Timestamp;

/// A time such as `Jan 6 03:10 UTC`.
const DATED: &str = "%b %-d %H:%M UTC";

/// A judgment as the JSON API has it. The most alarming sorts first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WordedOutcome {
    #[serde(rename = "pageTone")]
    pub tone: Tone,
    #[serde(rename = "pageOutcome")]
    pub outcome: PageOutcome,
    #[serde(rename = "pageReason")]
    pub reason: String,
}

impl PageOutcome {
    /// The value in JSON and in metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::BackupPaged => "backup_paged",
            Self::Missed => "missed",
            Self::Paged => "paged",
            Self::ProbablyPaged => "probably_paged",
            Self::Waiting => "waiting",
            Self::Unknown => "unknown",
            Self::NoPageDue => "no_page_due",
        }
    }
}

impl BackupCause {
    /// The cause while it applies, without a final period.
    #[must_use]
    pub fn words(&self) -> String {
        match self {
            Self::Overdue { pagers, is_certain, failing } => {
                let has_not = if *is_certain { "has not" } else { "may not have" };
                let cause = format!("Alertmanager {has_not} notified {}", names(pagers));
                if failing.is_empty() {
                    return cause;
                }
                format!("{cause}, and reports failed {} requests", failing.join(" and "))
            }
            Self::Misrouted(to) => format!("Alertmanager routed this alert only to {to}"),
            Self::Forced => "An alert that matches --delivery.fallback-on is firing".to_owned(),
            Self::Outage { since: None } => "Alertmanager is down or unreachable".to_owned(),
            Self::Outage { since: Some(since) } => {
                format!("Alertmanager has been down or unreachable since {}", utc(*since, DATED))
            }
            Self::NotAccepted => "No reachable Alertmanager has accepted this alert".to_owned(),
            Self::Recorded(text) if text.is_empty() => "The backup was due".to_owned(),
            Self::Recorded(text) => text.to_string(),
        }
    }

    /// The cause in hindsight, without a final period.
    fn past(&self) -> String {
        match self {
            Self::Overdue { pagers, is_certain, failing } => {
                let had_not = if *is_certain { "had not" } else { "may not have" };
                let cause = format!("Alertmanager {had_not} notified {}", names(pagers));
                if failing.is_empty() {
                    return cause;
                }
                format!("{cause}, and reported failed {} requests", failing.join(" and "))
            }
            Self::Forced => "An alert that matches --delivery.fallback-on was firing".to_owned(),
            Self::Outage { since: None } => "Alertmanager was down or unreachable".to_owned(),
            Self::Outage { since: Some(since) } => {
                format!("Alertmanager had been down or unreachable since {}", utc(*since, DATED))
            }
            Self::NotAccepted => "No reachable Alertmanager had accepted this alert".to_owned(),
            Self::Misrouted(_) | Self::Recorded(_) => self.words(),
        }
    }
}

impl FiringFacts {
    /// The annotation `fallback_reason` of the backup's page.
    #[must_use]
    pub fn reason_on_page(&self, cause: &BackupCause) -> String {
        let is_overdue = |page: &PagerFacts| matches!(page.stage, PageStage::Overdue { .. });
        let paged = self
            .pagers
            .iter()
            .filter(|page| page.evidence == PageEvidence::Logged && !is_overdue(page));
        let paged = names(paged.map(|page| &page.pager));
        let is_probable =
            |page: &&PagerFacts| self.at_pager(page).outcome() == PageOutcome::ProbablyPaged;
        let probable = names(self.pagers.iter().filter(is_probable).map(|page| &page.pager));
        let mut reason = cause.words();
        if !paged.is_empty() {
            reason = format!("{reason}. It did page {paged}");
        }
        if !probable.is_empty() {
            reason = format!("{reason}. {probable} probably got it");
        }
        reason
    }
}

impl Judgment<'_> {
    #[must_use]
    pub fn worded(&self) -> WordedOutcome {
        WordedOutcome { tone: self.tone(), outcome: self.outcome(), reason: self.words() }
    }

    /// The reason in a sentence or two, and what became of the other pagers.
    #[must_use]
    pub fn words(&self) -> String {
        let mut words = self.sentences();
        let is_by_backup = self.outcome() == PageOutcome::BackupPaged;
        for page in self.facts.pagers.iter().filter(|page| is_by_backup || self.pager != Some(page))
        {
            let result = match self.facts.at_pager(page).outcome() {
                PageOutcome::Paged if self.outcome() == PageOutcome::Missed => "did get it",
                PageOutcome::Paged => "got it too",
                PageOutcome::ProbablyPaged => "probably got it",
                // The backup's cause already says how certain that is.
                _ if is_by_backup && matches!(page.stage, PageStage::Overdue { .. }) => continue,
                _ if is_by_backup && page.evidence == PageEvidence::NotSent => continue,
                _ if page.evidence == PageEvidence::NotSent => "has not got it",
                _ => "may have got it",
            };
            if matches!(page.pager, ConfirmationSubject::Integration(_)) {
                words = format!("{words} {} {result}.", page.pager);
            }
        }

        if matches!(self.facts.backup, AtBackup::Failed(_)) && self.outcome() != PageOutcome::Missed
        {
            words.push_str(" The backup's page has failed.");
        }
        if self.facts.loss() == Some(PageLoss::Possible) {
            words.push_str(" The page may have been missed.");
        }
        words
    }

    /// The reason alone.
    #[must_use]
    pub fn sentences(&self) -> String {
        let (to, kind) = match self.pager.map(|page| &page.pager) {
            Some(pager @ ConfirmationSubject::Integration(id)) => (pager.to_string(), &*id.kind),
            _ => ("a pager".to_owned(), "pager"),
        };
        let wait = format_duration(self.pager.map(|page| page.group_wait).unwrap_or_default());

        match self.reason {
            PageReason::BackupPaged(backup, cause) => {
                format!("{}, so tocsin paged {}.", cause.past(), backup_names(backup))
            }
            PageReason::OpenIncident(backup) => format!(
                "No page to {to} is confirmed, but {} already had an open incident for this alert.",
                backup_names(backup)
            ),
            PageReason::NotSent(obstacle) => {
                format!("{} {}", not_sent(obstacle, &to, kind), self.why_no_backup())
            }
            PageReason::NoRoute(to) => format!(
                "Alertmanager routed it only to {to}. Check the alert's labels and the routes."
            ),
            PageReason::BackupFailed(cause) => {
                format!("{}. The backup's page failed too.", cause.past())
            }
            PageReason::Logged => format!("Alertmanager notified {to}."),
            PageReason::Success { may_be_unsent } => {
                let doubt = if may_be_unsent {
                    "It ended within group_interval, so it may not have been sent."
                } else {
                    "Only the notification log could confirm the page."
                };
                format!("Alertmanager routed it to {to}, and a {kind} request succeeded. {doubt}")
            }
            PageReason::NotRead => "tocsin is about to read what Alertmanager has done.".to_owned(),
            PageReason::AwaitsFlush | PageReason::Failing { .. }
                if let PageRoute::Misrouted(to) = &self.facts.route =>
            {
                format!(
                    "It must page, and Alertmanager routes it only to {to}.{}",
                    self.backup_time()
                )
            }
            PageReason::AwaitsFlush => awaits_flush(self.pager, &to),
            PageReason::Failing { .. } => format!(
                "Alertmanager's {kind} requests have {}, and no page to {to} is confirmed.{}",
                self.failure(),
                self.backup_time()
            ),
            PageReason::NotAccepted { .. } => format!(
                "No reachable Alertmanager has accepted it from tocsin.{}",
                self.backup_time()
            ),
            PageReason::BackupDue(cause) => {
                format!("{}. The backup's page is on its way.", cause.words())
            }
            PageReason::Late => format!(
                "It ended during an outage, so tocsin delivers it late. No page to {to} is confirmed yet."
            ),
            PageReason::Mixed => format!(
                "Some {kind} requests succeeded, but this alert's may have failed. Only the notification log could show whether {to} got it."
            ),
            PageReason::NoRequest => format!(
                "Alertmanager has counted no {kind} request for it. Check whether {to} has an open incident."
            ),
            PageReason::Lost(why) => lost(why, &to),
            PageReason::Unreadable(why) => format!(
                "tocsin cannot tell whether Alertmanager notified {to}: {}.",
                why.trim_end_matches('.')
            ),
            PageReason::UnknownRoute => {
                "tocsin could not tell whether it should page. See `tocsin check`.".to_owned()
            }
            PageReason::NoPager(to) => {
                format!("Alertmanager's routes led to {to}, and to no pager.")
            }
            PageReason::Dropped => {
                "alert_relabel_configs dropped it for every Alertmanager.".to_owned()
            }
            PageReason::Exempt => "An alert with this name is not meant to page.".to_owned(),
            PageReason::Muted(by) | PageReason::Held(Hold::Muted(by)) => muted(by),
            PageReason::Held(Hold::UnnamedMute) => {
                "It was silenced, inhibited or muted.".to_owned()
            }
            PageReason::Held(Hold::Acknowledged) => {
                "It was acknowledged in tocsin, so the backup was not paged.".to_owned()
            }
            PageReason::Held(Hold::Fallback) => format!(
                "No page to {to} is confirmed, and the backup's configuration mutes or discards the alert."
            ),
            PageReason::EndedInGroupWait => format!("It ended within group_wait ({wait})."),
            PageReason::EndedBetweenFlushes => format!(
                "It ended between two flushes of its group, before Alertmanager notified {to}. No request for it is known to have failed. To page for such alerts, shorten group_interval or set keep_firing_for."
            ),
        }
    }

    /// A hang also makes a pager failing, although no request has ended.
    fn failure(&self) -> &'static str {
        match self.pager.and_then(|page| page.obstacle) {
            Some(Obstacle::FailedRequests) => "failed",
            _ => "been failing or hanging",
        }
    }

    fn why_no_backup(&self) -> &'static str {
        match self.pager.map(|page| &page.stage) {
            _ if self.facts.backup == AtBackup::Absent => "tocsin has no backup.",
            Some(PageStage::Muted(_)) => "It was muted before the backup was paged.",
            Some(PageStage::Rerouted) => "Its route was removed before the backup was paged.",
            _ if self.facts.phase == FiringPhase::Firing => "The backup has not been paged.",
            _ => "It ended before the backup was paged.",
        }
    }

    fn backup_time(&self) -> String {
        match self.reason {
            _ if matches!(self.facts.backup, AtBackup::Absent | AtBackup::Failed(_)) => {
                String::new()
            }
            PageReason::Failing { deadline: Some(at) }
            | PageReason::NotAccepted { backup_at: Some(at) } => {
                format!(" If that lasts, the backup is due at {}.", utc(at, "%H:%M:%S UTC"))
            }
            PageReason::Failing { deadline: None } => {
                " If that lasts, the backup is paged.".to_owned()
            }
            _ => String::new(),
        }
    }
}

fn awaits_flush(pager: Option<&PagerFacts>, to: &str) -> String {
    // After `group_wait`, the flush may be past, and its request under way.
    let wait = "the alert is waiting for its group's next flush, or for a request to finish";
    match pager.map(|page| (page.evidence, &page.stage)) {
        Some((PageEvidence::Mixed | PageEvidence::Lost(_), _)) => {
            format!("Alertmanager may already have notified {to}. If not, {wait}.")
        }
        Some((_, PageStage::GroupWait)) | None => {
            format!("Alertmanager is due to notify {to} when it flushes the alert's group.")
        }
        Some(_) => format!("No page to {to} is confirmed yet: {wait}."),
    }
}

fn not_sent(obstacle: Obstacle, to: &str, kind: &str) -> String {
    match obstacle {
        Obstacle::Outage => {
            format!("Alertmanager was not accepting the alert, and did not notify {to}.")
        }
        Obstacle::Deadline => format!("Alertmanager did not notify {to} by the deadline."),
        Obstacle::FailedRequests => {
            format!("Alertmanager did not notify {to}, and its {kind} requests were failing.")
        }
    }
}

fn lost(why: LostEvidence, to: &str) -> String {
    match why {
        LostEvidence::AlertmanagerStopped => format!(
            "Alertmanager restarted or stopped responding before tocsin saw a page to {to}."
        ),
        LostEvidence::NotWatched => {
            format!("tocsin was not reading Alertmanager when it could have notified {to}.")
        }
        LostEvidence::LockedOut => format!(
            "tocsin's own requests to Alertmanager failed, so it did not see whether {to} was notified. Prometheus reported no error there."
        ),
        LostEvidence::NoCounters => format!(
            "It ended before Alertmanager notified {to}. Without its /metrics, tocsin cannot tell whether a request had failed."
        ),
        LostEvidence::NotRecorded => {
            format!("The history does not show whether Alertmanager notified {to}.")
        }
    }
}

fn muted(by: &UpstreamMute) -> String {
    match by {
        _ if *by == UpstreamMute::UNNAMED_SILENCE => "A silence muted it.".to_owned(),
        _ if *by == UpstreamMute::UNNAMED_INHIBITION => "Another alert inhibited it.".to_owned(),
        _ if *by == UpstreamMute::UNNAMED_TIME => "A time interval muted it.".to_owned(),
        UpstreamMute::Silence(id) => format!("The silence {id} muted it."),
        UpstreamMute::Inhibition(source) => format!("The alert {source} inhibited it."),
        UpstreamMute::Time(name) => format!("The time interval {name} muted it."),
    }
}

fn names<'a>(pagers: impl IntoIterator<Item = &'a ConfirmationSubject>) -> String {
    Vec::from_iter(pagers.into_iter().map(ToString::to_string)).join(", ")
}

fn backup_names(receivers: &[Arc<str>]) -> String {
    if receivers.is_empty() { "the backup".to_owned() } else { receivers.join(", ") }
}

/// Formats a time as `strftime` does.
#[must_use]
pub fn utc(at: Timestamp, format: &str) -> String {
    let at = jiff::Timestamp::from_second(at.unix_seconds()).unwrap_or_default();
    at.strftime(format).to_string()
}
