//! The responses of `GET /api/v1/explain`, for the server and for `tocsin explain`.
//!
//! `openapi.json` describes the fields.

use serde::{Deserialize, Serialize};

use crate::history::{Escalation, Rule};
use crate::model::{Answer, LabelMap, Outcome, WordedOutcome};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Explanation {
    pub(crate) alert: Alert,
    pub(crate) verdict: Verdict,
    pub(crate) paths: Vec<Path>,
    pub(crate) receivers: Vec<String>,
    pub(crate) route: Vec<String>,
    pub(crate) routes: Vec<Route>,
    pub(crate) next: Vec<Next>,
    pub(crate) events: Vec<Event>,
    pub(crate) firings: Vec<Firing>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) next_firing_at: Option<String>,
    pub(crate) others: usize,
    pub(crate) matches: Vec<Match>,
    pub(crate) notes: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) confirmations: Vec<IntegrationState>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) alertmanager_routes: Vec<AlertmanagerRoute>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unmatched: Option<Vec<UnmatchedRule>>,
}

/// The body of a 404.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct NoAlert {
    pub(crate) error: String,
    pub(crate) similar: Vec<String>,
    pub(crate) verdict: Summary,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Alert {
    pub(crate) fingerprint: String,
    pub(crate) state: String,
    pub(crate) stranded: bool,
    pub(crate) labels: LabelMap,
    pub(crate) annotations: LabelMap,
    pub(crate) starts_at: String,
    #[serde(rename = "generatorURL")]
    pub(crate) generator_url: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Summary {
    pub(crate) kind: String,
    pub(crate) label: String,
    pub(crate) text: String,
    pub(crate) summary: String,
    pub(crate) details: Vec<String>,
    pub(crate) notified: bool,
    pub(crate) known: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) resolve_only: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) answer: Option<Answer>,
    #[serde(flatten)]
    pub(crate) outcome: Option<WordedOutcome>,
}

impl Summary {
    pub(crate) fn exit_code(&self) -> u8 {
        match self.answer.as_ref().map(|answer| answer.outcome) {
            // A chat message does not make up for the page.
            Some(Outcome::Missed) => 1,
            _ if self.notified => 0,
            Some(Outcome::NoPageDue) => 1,
            _ if self.known => 1,
            _ => 3,
        }
    }
}

/// One path's line.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Path {
    pub(crate) kind: PathKind,
    pub(crate) name: String,
    pub(crate) text: String,
    pub(crate) next: Vec<Next>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum PathKind {
    Forwarding,
    Pagers,
    Local,
    Backup,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Verdict {
    #[serde(flatten)]
    pub(crate) summary: Summary,
    pub(crate) partial: bool,
    pub(crate) pages: usize,
    pub(crate) timed_out: bool,
    pub(crate) failures: Vec<Failure>,
    pub(crate) warnings: Vec<String>,
    #[serde(flatten)]
    pub(crate) rule: DecidingRule,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rules: Option<Vec<DecidingRule>>,
    #[serde(rename = "fallback", skip_serializing_if = "Option::is_none")]
    pub(crate) backup: Option<bool>,
    /// Set for a mute, and null if its end is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) until: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) silence: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Failure {
    pub(crate) receiver: String,
    pub(crate) integration: String,
    pub(crate) error: String,
}

/// The known parts of a rule in a configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Position {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rule: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) line: Option<u32>,
}

impl Position {
    pub(crate) fn of(Rule { text, file, line }: &Rule) -> Self {
        Self {
            rule: (!text.is_empty()).then(|| text.clone()),
            file: (*line > 0).then(|| file.clone()),
            line: (*line > 0).then_some(*line),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct DecidingRule {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) receiver: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) decided_by: Option<String>,
    #[serde(flatten)]
    pub(crate) position: Position,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Route {
    pub(crate) path: Vec<String>,
    pub(crate) receiver: String,
    #[serde(rename = "fallback")]
    pub(crate) backup: bool,
    pub(crate) group_wait: String,
    pub(crate) group_interval: String,
    pub(crate) repeat_interval: String,
    #[serde(flatten)]
    pub(crate) position: Position,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct AlertmanagerRoute {
    pub(crate) path: Vec<String>,
    pub(crate) receiver: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct UnmatchedRule {
    pub(crate) kind: String,
    pub(crate) why: String,
    #[serde(flatten)]
    pub(crate) position: Position,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Next {
    pub(crate) at: String,
    pub(crate) text: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Event {
    pub(crate) at: String,
    pub(crate) kind: String,
    pub(crate) text: String,
    pub(crate) detail: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) why: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) silence: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) alert: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) receiver: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) integration: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) attempts: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) warnings: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) escalation: Option<Escalation>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) alertmanager: Option<String>,
    #[serde(flatten)]
    pub(crate) position: Position,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Firing {
    pub(crate) from: String,
    pub(crate) to: Option<String>,
    pub(crate) timed_out: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) pages: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) receivers: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) first_page_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) answer: Option<Answer>,
    #[serde(flatten)]
    pub(crate) outcome: Option<WordedOutcome>,
}

/// Another alert that matches the question.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Match {
    pub(crate) fingerprint: String,
    pub(crate) labels: LabelMap,
    pub(crate) starts_at: String,
    pub(crate) firing: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) verdict: Option<Summary>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct IntegrationState {
    pub(crate) alertmanager: String,
    pub(crate) state: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) requests_failed: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) uncertain: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) receiver: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) integration: Option<String>,
    /// This and the deadline are null if they preceded the startup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) accepted_at: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) deadline: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) notified_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) muted_by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
}
