//! The response of `GET /api/v1/report`, for the server and for `tocsin report`.
//!
//! `openapi.json` describes the fields.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::model::{Answer, LabelMap, Outcome, PageOutcome, WordedOutcome};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Report {
    pub(crate) since: String,
    pub(crate) until: String,
    pub(crate) previous_since: String,
    pub(crate) time_zone: String,
    pub(crate) notes: Vec<String>,
    pub(crate) totals: Totals,
    #[serde(flatten)]
    pub(crate) pages: PageLists,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) paging: Option<Paging>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) page_outcomes: Option<BTreeMap<PageOutcome, Pair>>,
    pub(crate) answers: Vec<AnswerTotal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) should_have_paged: Option<Vec<PagedRow>>,
    pub(crate) escalations: Vec<Escalation>,
    #[serde(rename = "fallbackPages")]
    pub(crate) backup_pages: Vec<BackupPage>,
    pub(crate) problems: Vec<Problem>,
    pub(crate) outages: Vec<Outage>,
    pub(crate) pager_outages: Vec<PagerOutage>,
    pub(crate) forwarded_late: Vec<LateFirings>,
    /// Only scripts read this. The views show `given_up` and `waiting`.
    pub(crate) not_forwarded: Vec<NamedFirings>,
    pub(crate) given_up: Vec<NamedFirings>,
    pub(crate) waiting: Vec<NamedFirings>,
    pub(crate) unreached: Vec<NamedFirings>,
    pub(crate) flapping: Vec<Flapping>,
    pub(crate) more: More,
}

/// A figure of both periods. `None` is unknown.
#[derive(Debug, Clone, Default, Copy, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Pair {
    pub(crate) current: Option<u64>,
    pub(crate) previous: Option<u64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Totals {
    pub(crate) pages: Pair,
    pub(crate) escalations: Pair,
    pub(crate) late: Pair,
    pub(crate) undelivered: Pair,
    pub(crate) not_forwarded: Pair,
    pub(crate) given_up: Pair,
    pub(crate) waiting: Pair,
    pub(crate) unreached: Pair,
    pub(crate) firings: Pair,
    pub(crate) flaps: Pair,
    pub(crate) acknowledged: Pair,
    pub(crate) median_seconds_to_acknowledge: Pair,
    pub(crate) p90_seconds_to_acknowledge: Pair,
}

/// How many rows each list leaves out.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct More {
    #[serde(flatten)]
    pub(crate) pages: MorePages,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) should_have_paged: Option<usize>,
    pub(crate) escalations: usize,
    #[serde(rename = "fallbackPages")]
    pub(crate) backup_pages: usize,
    pub(crate) problems: usize,
    pub(crate) outages: usize,
    pub(crate) forwarded_late: usize,
    pub(crate) not_forwarded: usize,
    pub(crate) given_up: usize,
    pub(crate) waiting: usize,
    pub(crate) unreached: usize,
    pub(crate) flapping: usize,
}

/// The figures of the pagers and the backup alone.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Paging {
    pub(crate) totals: PageTotal,
    #[serde(flatten)]
    pub(crate) pages: PageLists,
    pub(crate) more: MorePages,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PageTotal {
    pub(crate) pages: Pair,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PageLists {
    pub(crate) hours: Vec<Pair>,
    pub(crate) receivers: Vec<Named>,
    pub(crate) alerts: Vec<Named>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct MorePages {
    pub(crate) receivers: usize,
    pub(crate) alerts: usize,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Named {
    pub(crate) name: String,
    pub(crate) pages: Pair,
}

/// How many of the firings that should have paged have one answer.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct AnswerTotal {
    pub(crate) outcome: Outcome,
    pub(crate) name: String,
    pub(crate) firings: Pair,
}

/// Who got a firing's page. The most serious comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Got {
    NoOne,
    /// Only the receivers of local routes.
    Local,
    Backup,
    Unknown,
    NoFailureSeen,
    Pager,
    /// The report's table leaves such a firing out, and a note counts it.
    Muted,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PagedRow {
    pub(crate) got: Got,
    pub(crate) alertname: String,
    pub(crate) receivers: Vec<String>,
    pub(crate) firings: usize,
    pub(crate) first_at: String,
    pub(crate) last_at: String,
    pub(crate) examples: Vec<Example>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) answer: Option<Answer>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) silenced_by: Option<String>,
    #[serde(flatten)]
    pub(crate) outcome: WordedOutcome,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Example {
    pub(crate) labels: LabelMap,
    pub(crate) starts_at: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Escalation {
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) when: String,
    pub(crate) count: Pair,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct BackupPage {
    pub(crate) at: String,
    pub(crate) receiver: String,
    pub(crate) alertname: String,
    pub(crate) alerts: usize,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Problem {
    pub(crate) kind: String,
    pub(crate) at: String,
    pub(crate) sender: String,
    pub(crate) receiver: String,
    pub(crate) integration: String,
    pub(crate) pager: Option<bool>,
    pub(crate) alertname: String,
    pub(crate) alerts: usize,
    pub(crate) delay_seconds: Option<u64>,
    pub(crate) error: Option<String>,
    pub(crate) truncated: bool,
    pub(crate) may_have_arrived: bool,
    pub(crate) paged_instead: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Outage {
    pub(crate) alertmanager: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) others: Vec<String>,
    pub(crate) since: String,
    pub(crate) until: Option<String>,
    pub(crate) ongoing: bool,
    pub(crate) error: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PagerOutage {
    pub(crate) pager: String,
    pub(crate) since: String,
    pub(crate) until: Option<String>,
    pub(crate) firings: usize,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct LateFirings {
    pub(crate) alertname: String,
    pub(crate) firings: u64,
    pub(crate) last_at: String,
    pub(crate) late_seconds: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct NamedFirings {
    pub(crate) alertname: String,
    pub(crate) firings: u64,
    pub(crate) last_at: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Flapping {
    pub(crate) labels: LabelMap,
    pub(crate) flaps: Pair,
}
