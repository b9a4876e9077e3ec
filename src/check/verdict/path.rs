//! The path from the senders to a phone. The field names are part of the JSON API.

use serde::{Deserialize, Serialize};

use super::finding::LinkStatus;
use super::link::{Link, LinkId};

#[derive(Debug, Clone, Serialize)]
pub struct PagingPath {
    /// Such as `Not protected`.
    pub(crate) verdict: &'static str,
    pub(crate) status: LinkStatus,
    /// Only those that this tocsin has.
    pub(crate) parts: Vec<Part>,
    /// The part whose first finding is to be repaired first.
    pub(crate) worst: Option<PartId>,
    /// The warnings that mark no part.
    pub(crate) notes: Vec<PartFinding>,
    /// Whether Prometheus also sends to the Alertmanagers itself.
    pub(crate) direct: bool,
    /// The longest backlog of an Alertmanager that accepts nothing.
    pub(crate) pending: u64,
}

/// The same findings with the same statuses, by link.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Printed {
    pub(crate) links: Vec<Link>,
    pub(crate) notes: Vec<Link>,
    /// While the Alertmanagers are down: a short reason for the headline.
    pub(crate) outage: Option<String>,
    /// Whether a link states the verdict's paging failure, so that the headline need not.
    #[serde(rename = "statesLapse")]
    pub(crate) states_paging_failure: bool,
}

/// Among parts with the same status, the first in this order is the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum PartId {
    Tocsin,
    Alertmanagers,
    Senders,
    /// tocsin's own, which are usually the backup.
    Receivers,
    /// Those of the local routes beside a backup.
    LocalRoutes,
    Pagers,
}

#[derive(Debug, Clone, Serialize)]
pub(crate) struct Part {
    pub(crate) id: PartId,
    pub(crate) name: &'static str,
    pub(crate) status: LinkStatus,
    /// Such as `2 of 2 up`.
    pub(crate) figure: String,
    /// Worst first.
    pub(crate) findings: Vec<PartFinding>,
}

#[derive(Debug, Clone, Serialize)]
pub(crate) struct PartFinding {
    /// Its link's name.
    pub(crate) name: String,
    pub(crate) status: LinkStatus,
    pub(crate) message: String,
    pub(crate) fix: String,
    /// The push URL, pager or receiver that it is about.
    pub(crate) member: Option<String>,
    /// The position of the member's entry, if another entry has the same URL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) entry: Option<String>,
    /// `None` if it comes from the firing alerts.
    #[serde(skip)]
    pub(crate) link: Option<LinkId>,
    #[serde(skip)]
    pub(crate) is_problem: bool,
    /// Whether the part's table of members shows the same.
    #[serde(skip)]
    pub(crate) repeats_table: bool,
}
