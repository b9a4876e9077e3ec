//! The links that the check examines.

use serde::{Deserialize, Serialize};

use super::finding::{Finding, LinkStatus};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum LinkId {
    Mode,
    Configuration,
    RuleEngine,
    Pushes,
    Jobs,
    Alertmanagers,
    Pagers,
    Confirmation,
    Coverage,
    /// The backup's if there is one, and else all of tocsin's.
    Receivers,
    /// The receivers of the local routes beside a backup.
    LocalRoutes,
    Peers,
    Storage,
    Heartbeat,
    /// The only link of a check that timed out.
    Server,
    /// A link of a newer server, which `tocsin check` still prints.
    #[serde(untagged)]
    Other(String),
}

/// One part of the path from a rule to a pager.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Link {
    pub id: LinkId,
    pub name: String,
    /// The worst among the findings.
    pub status: LinkStatus,
    /// Worst first. Never empty.
    pub findings: Vec<Finding>,
}

impl Link {
    /// `None` without findings: the link does not apply.
    pub(crate) fn new(id: LinkId, name: &str, mut findings: Vec<Finding>) -> Option<Self> {
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.status));
        let status = findings.first()?.status;
        Some(Self { id, name: name.to_owned(), status, findings })
    }

    /// What it means for `tocsin check --forwarding`, or `None` if that does not show it.
    pub(crate) fn forwarding_status(&self) -> Option<LinkStatus> {
        let at_most_a_warning = self.status.min(LinkStatus::Warning);
        let has_problem = self.status != LinkStatus::Ok;
        match self.id {
            LinkId::Alertmanagers => Some(self.status),
            LinkId::Storage | LinkId::Server => has_problem.then_some(self.status),
            LinkId::Jobs | LinkId::Heartbeat => Some(at_most_a_warning),
            LinkId::Configuration | LinkId::Pushes => has_problem.then_some(at_most_a_warning),
            LinkId::Mode
            | LinkId::RuleEngine
            | LinkId::Pagers
            | LinkId::Confirmation
            | LinkId::Coverage
            | LinkId::Receivers
            | LinkId::LocalRoutes
            | LinkId::Peers
            | LinkId::Other(_) => None,
        }
    }
}
