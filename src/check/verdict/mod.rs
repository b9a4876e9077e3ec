//! The result of a check. The field names are part of the JSON API.

mod finding;
mod forwarding;
mod link;
mod path;
mod text;

use serde::{Deserialize, Serialize};

pub use self::finding::{Finding, LinkStatus};
pub(super) use self::finding::{Risk, Subject};
pub use self::link::{Link, LinkId};
pub(super) use self::path::{PagingPath, Part, PartFinding, PartId, Printed};
pub(crate) use self::text::count;
pub(super) use self::text::{ago, integration_name, list};
use crate::model::{Timestamp, printable_line};

/// Whether tocsin protects the alerts, and the evidence.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Verdict {
    /// Whether every link passes, and one of them is a tested backup.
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
    /// While alerts are overdue, misrouted or stranded: the cause, and what the backup has sent.
    #[serde(default, rename = "lapse")]
    pub paging_failure: Option<String>,
    /// The Alertmanagers' integrations that wake a person.
    #[serde(default)]
    pub pagers: Vec<Pager>,
    #[serde(default)]
    pub last_page: Option<LastPage>,
    /// The items of `--delivery.pagers` that match nothing, while others match.
    #[serde(default)]
    pub unmatched_pagers: Vec<String>,
    /// Whether the first heartbeat since startup has been sent, and has no result yet.
    #[serde(default)]
    pub heartbeat_pending: bool,
    /// For the web UI. The commands do not read it.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub path: Option<PagingPath>,
    /// For `tocsin check`.
    pub printed: Printed,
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
    /// Whether the notification log has shown no page yet. False if tocsin watches by counters.
    #[serde(default)]
    pub untested: bool,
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
            paging_failure: None,
            pagers: Vec::new(),
            last_page: None,
            unmatched_pagers: Vec::new(),
            heartbeat_pending: false,
            path: None,
            printed: Printed::default(),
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

    fn has_link(&self, id: &LinkId) -> bool {
        self.links.iter().any(|link| link.id == *id)
    }

    pub(super) fn forwards(&self) -> bool {
        self.has_link(&LinkId::Alertmanagers)
    }

    /// Returns true if no link has failed or lacks evidence.
    #[must_use]
    pub fn links_pass(&self) -> bool {
        self.links.iter().all(|link| link.status.passes())
    }

    /// Whether tocsin is protected, and why. Without a backup, it says what works instead.
    #[must_use]
    pub fn headline(&self) -> String {
        match (self.protected, self.links_pass()) {
            (true, _) => format!("PROTECTED  {}", self.summary),
            (false, true) if self.forwards() => "Forwarding and the local routes work".to_owned(),
            (false, true) => "The receivers work".to_owned(),
            (false, false) => format!("NOT PROTECTED  {}", self.summary),
        }
    }

    /// Returns true for a forwarder without local routes. It is never protected, and not meant to be.
    #[must_use]
    pub fn only_forwards(&self) -> bool {
        self.forwarder && self.has_link(&LinkId::Mode)
    }

    /// The result of `tocsin check`.
    #[must_use]
    pub fn passes(&self) -> bool {
        if self.only_forwards() {
            self.is_forwarding() && self.lost_pages().next().is_none()
        } else {
            self.links_pass()
        }
    }

    /// The verdict of `tocsin check`, and then a paging failure that has not failed it.
    #[must_use]
    pub fn headlines(&self) -> Vec<String> {
        let verdict = match self.lost_pages().next() {
            _ if self.protected && self.paging_failure.is_some() => "PROTECTED".to_owned(),
            _ if self.links_pass() => self.headline(),
            _ if !self.only_forwards() => return vec![self.headline()],
            Some(lost) if self.is_forwarding() => return vec![format!("FAILED  {}", lost.message)],
            _ => self.forwarding.clone().unwrap_or_default(),
        };
        std::iter::once(verdict)
            .chain(self.paging_failure.iter().map(|it| format!("! {it}")))
            .collect()
    }

    /// The links that a person should read.
    pub fn shown_links(&self) -> impl Iterator<Item = &Link> {
        self.links.iter().filter(|link| !(self.forwarder && link.id == LinkId::Mode))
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
