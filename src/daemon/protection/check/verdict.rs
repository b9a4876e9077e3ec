//! The result of a check. The field names are part of the JSON API.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::{
    ConfirmationSubject, IntegrationId, Timestamp, format_duration, printable_line,
};

/// How many items a message names.
const MAX_NAMED: usize = 5;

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
    pub(super) fn passes(self) -> bool {
        self <= Self::Warning
    }
}

/// A cause of lost pages that does not fail the check, and that the user has not chosen.
/// `tocsin_pages_at_risk` reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Risk {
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
    pub(super) const ALL: [(Self, &str); 9] = [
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

/// One statement about a link.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Finding {
    pub status: LinkStatus,
    pub message: String,
    /// What to change. May be empty.
    pub fix: String,
    /// Whether the heartbeat continues although this does not pass.
    #[serde(skip)]
    keeps_heartbeat: bool,
    #[serde(skip)]
    risks: Vec<Risk>,
}

impl Finding {
    fn new(status: LinkStatus, message: impl AsRef<str>, fix: &str) -> Self {
        let (message, fix) = (printable_line(message.as_ref()), printable_line(fix));
        Self { status, message, fix, keeps_heartbeat: status.passes(), risks: Vec::new() }
    }

    /// Marks a lack of proof that is no reason to wake anyone.
    pub(super) fn keeping_heartbeat(self) -> Self {
        Self { keeps_heartbeat: true, ..self }
    }

    pub(super) fn risking(mut self, risk: Risk) -> Self {
        self.risks.push(risk);
        self
    }

    /// The message and the fix, as the audit prints them.
    pub(crate) fn sentences(&self) -> String {
        format!("{}. {}", self.message, self.fix)
    }

    pub(super) fn ok(message: impl AsRef<str>) -> Self {
        Self::new(LinkStatus::Ok, message, "")
    }

    pub(super) fn warning(message: impl AsRef<str>, fix: &str) -> Self {
        Self::new(LinkStatus::Warning, message, fix)
    }

    pub(super) fn unknown(message: impl AsRef<str>, fix: &str) -> Self {
        Self::new(LinkStatus::Unknown, message, fix)
    }

    pub(super) fn failed(message: impl AsRef<str>, fix: &str) -> Self {
        Self::new(LinkStatus::Failed, message, fix)
    }
}

/// One part of the path from a rule to a pager.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Link {
    /// For programs, such as `ruleEngine`.
    pub id: String,
    pub name: String,
    /// The worst among the findings.
    pub status: LinkStatus,
    /// Worst first. Never empty.
    pub findings: Vec<Finding>,
}

impl Link {
    /// `None` without findings: the link does not apply.
    pub(super) fn new(id: &str, name: &str, mut findings: Vec<Finding>) -> Option<Self> {
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.status));
        let status = findings.first()?.status;
        Some(Self { id: id.to_owned(), name: name.to_owned(), status, findings })
    }
}

/// Whether tocsin protects the alerts, and the evidence.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Verdict {
    pub protected: bool,
    /// One sentence: what is protected, or the first reason why not.
    pub summary: String,
    pub checked_at: String,
    pub links: Vec<Link>,
    /// Whether tocsin's job is to forward, so that it is healthy without being protected.
    #[serde(default)]
    pub forwarder: bool,
    /// For a forwarder, and a tocsin without receivers: whether forwarding works.
    #[serde(default)]
    pub forwarding: Option<String>,
    /// While alerts are overdue, misrouted or stranded: the cause, and what the fallback has sent.
    #[serde(default)]
    pub lapse: Option<String>,
    /// The Alertmanagers' integrations that wake a person.
    #[serde(default)]
    pub pagers: Vec<Pager>,
    #[serde(default)]
    pub last_page: Option<LastPage>,
    /// The items of `--delivery.pagers` that match nothing, while others match.
    #[serde(default)]
    pub unmatched_pagers: Vec<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Pager {
    /// Such as `oncall (pagerduty)`.
    pub name: String,
    pub receiver: String,
    /// Such as `pagerduty[0]`.
    pub integration: String,
    pub last_page_at: Option<String>,
    /// Since when it has been failing. Its next delivery ends that.
    pub missed_at: Option<String>,
}

/// The latest page by a pager of the Alertmanagers. Without one, it is tocsin's own latest
/// notification, which may be a resolve or a drill.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LastPage {
    pub at: String,
    pub name: String,
    pub by: Sender,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Sender {
    Alertmanager,
    Tocsin,
}

impl Verdict {
    /// `promise` is the summary if every link passes.
    pub(super) fn new(links: Vec<Link>, promise: &str, now: Timestamp) -> Self {
        let first = |status| links.iter().find(|link| link.status == status);
        let broken = first(LinkStatus::Failed).or_else(|| first(LinkStatus::Unknown));
        let reason = broken
            .and_then(|link| Some(format!("{}: {}", link.name, link.findings.first()?.message)));
        Self {
            protected: reason.is_none(),
            summary: reason.unwrap_or_else(|| promise.to_owned()),
            checked_at: now.to_rfc3339_millis(),
            links,
            forwarder: false,
            forwarding: None,
            lapse: None,
            pagers: Vec::new(),
            last_page: None,
            unmatched_pagers: Vec::new(),
        }
    }

    pub(super) fn keeps_heartbeat(&self) -> bool {
        self.links.iter().flat_map(|link| &link.findings).all(|finding| finding.keeps_heartbeat)
    }

    pub(super) fn has_risk(&self, risk: Risk) -> bool {
        self.links
            .iter()
            .flat_map(|link| &link.findings)
            .any(|finding| finding.risks.contains(&risk))
    }

    fn link(&self, id: &str) -> Option<&Link> {
        self.links.iter().find(|link| link.id == id)
    }

    /// Returns true if each entry of `alerting.alertmanagers` has an Alertmanager that accepts
    /// alerts, and tocsin can store them.
    #[must_use]
    pub fn is_forwarding(&self) -> bool {
        self.link("alertmanagers").is_some()
            && self.forwarding_links().all(|link| link.status.passes())
    }

    /// The Alertmanagers link, and the others that have a problem with forwarding.
    pub(crate) fn forwarding_links(&self) -> impl Iterator<Item = &Link> {
        self.links.iter().filter(|link| match link.id.as_str() {
            "alertmanagers" => true,
            "pushes" | "storage" | "server" => link.status != LinkStatus::Ok,
            _ => false,
        })
    }

    #[must_use]
    pub fn forwarding_headline(&self) -> String {
        let is_on = self.link("alertmanagers").is_some() || self.link("server").is_some();
        let worst = self.forwarding_links().min_by_key(|link| std::cmp::Reverse(link.status));
        let Some(worst) = worst.filter(|_| is_on) else {
            return "Forwarding is off: no Alertmanager is configured".to_owned();
        };

        let reason = worst.findings.first().map_or("", |finding| &finding.message);
        match worst.status {
            LinkStatus::Ok => "Forwarding works".to_owned(),
            LinkStatus::Warning => "Forwarding works, with warnings".to_owned(),
            LinkStatus::Unknown => format!("Forwarding is untested: {reason}"),
            LinkStatus::Failed if worst.id == "storage" => {
                format!("Forwarding fails to store alerts: {reason}")
            }
            LinkStatus::Failed => format!("Forwarding fails: {reason}"),
        }
    }

    /// Whether tocsin is protected, and why.
    #[must_use]
    pub fn headline(&self) -> String {
        format!("{}  {}", if self.protected { "PROTECTED" } else { "NOT PROTECTED" }, self.summary)
    }

    /// Returns true for a forwarder without local routes. It is never protected, and not meant to be.
    #[must_use]
    pub fn only_forwards(&self) -> bool {
        self.forwarder && self.link("mode").is_some()
    }

    /// The first lines of `tocsin check`.
    #[must_use]
    pub fn headlines(&self) -> Vec<String> {
        let protection =
            if self.only_forwards() { self.lapse.clone() } else { Some(self.headline()) };
        protection.into_iter().chain(self.forwarding.clone()).collect()
    }

    /// The links that a person should read.
    pub fn shown_links(&self) -> impl Iterator<Item = &Link> {
        self.links.iter().filter(|link| !(self.forwarder && link.id == "mode"))
    }

    /// The lines of `/-/ready?verbose`: the headlines, and each finding that is not `Ok`.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = self.headlines();
        for link in self.shown_links() {
            for it in link.findings.iter().filter(|it| it.status != LinkStatus::Ok) {
                lines.push(format!("{}: {}. {}", link.name, it.message, it.fix));
            }
        }
        lines.iter().map(|line| printable_line(line.trim())).collect()
    }
}

/// The time since `at` in its largest unit, as in `3h ago`.
pub(super) fn ago(now: Timestamp, at: Timestamp) -> String {
    let seconds = now.since(at).as_secs();
    let unit = [86_400, 3_600, 60].into_iter().find(|unit| seconds >= *unit).unwrap_or(1);
    format!("{} ago", format_duration(Duration::from_secs(seconds / unit * unit)))
}

/// Such as `1 rule` or `2 rules`.
pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Such as `oncall (pagerduty)`.
pub(super) fn integration_name(id: &IntegrationId) -> String {
    ConfirmationSubject::Integration(id.clone()).to_string()
}

/// Joins the first few items, and counts the rest.
pub(super) fn list(items: impl IntoIterator<Item = String>) -> String {
    list_up_to(MAX_NAMED, items)
}

pub(crate) fn list_up_to(limit: usize, items: impl IntoIterator<Item = String>) -> String {
    let mut items = items.into_iter();
    let named = items.by_ref().take(limit).collect::<Vec<_>>().join(", ");
    match items.count() {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
