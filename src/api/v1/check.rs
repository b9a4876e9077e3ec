//! `GET /api/v1/check`, `GET /api/v1/check/rules` and `POST /api/v1/check/drill`.

use http::{HeaderMap, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::error::error_response;
use super::params::number;
use crate::api::http::etag::json_with_etag;
use crate::api::http::query::{Query, run_query};
use crate::api::http::response::{self, Response};
use crate::check::{CheckHandle, DrillError, DrillResult, RuleTable};
use crate::daemon::Handle;

const MAX_RULES: usize = 500;
const MAX_WORDS: usize = 10;

/// One page of the table of rules. The server borrows each [`RuleAnswer`](crate::check::RuleAnswer).
#[derive(Serialize, Deserialize)]
pub(crate) struct RulePage<Rule> {
    /// Why the rules are unknown.
    pub(crate) unknown: Option<String>,
    pub(crate) total: usize,
    #[serde(default)]
    matching: usize,
    pub(crate) rules: Vec<Rule>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct DrillResponse {
    pub(crate) drill: Vec<DrillResult>,
}

fn parameter(query: Option<&str>, wanted: &str) -> Option<String> {
    let mut pairs = url::form_urlencoded::parse(query?.as_bytes());
    pairs.find(|(name, _)| name == wanted).map(|(_, value)| value.into_owned())
}

/// Responds with 200 for either verdict.
pub(crate) async fn get(daemon: &Handle, check: &CheckHandle, query: Option<&str>) -> Response {
    let verdict =
        check.verdict(daemon, parameter(query, "refresh").is_some_and(|it| it == "true")).await;
    response::json(StatusCode::OK, format!("{}\n", json!(*verdict)))
}

/// Lists the rules whose rows contain every word of `text`.
pub(crate) async fn rules(
    daemon: &Handle,
    check: &CheckHandle,
    query: Option<&str>,
    headers: &HeaderMap,
) -> Response {
    let (table, query) =
        (RuleTable::of_all_rules(daemon, &check.rule_table).await, Query::new(query));
    let body = run_query(move || {
        let offset = number(&query, "offset")?.unwrap_or(0);
        let limit = number(&query, "limit")?.unwrap_or(MAX_RULES).min(MAX_RULES);
        let text = query.last("text").unwrap_or_default().to_lowercase().replace('"', "");
        let all = table.as_ref().map(|table| table.answers()).unwrap_or_default();
        let mut matching = Vec::from_iter(all);
        for word in text.split_whitespace().take(MAX_WORDS) {
            matching.retain(|rule| rule.mentions(word));
        }
        let page = RulePage {
            unknown: table.as_ref().err().cloned(),
            total: all.len(),
            matching: matching.len(),
            rules: Vec::from_iter(matching.into_iter().skip(offset).take(limit)),
        };
        serde_json::to_string(&page)
            .map_err(|error| error_response(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()))
    });
    match body.await {
        Ok(body) => json_with_etag(headers, body),
        Err(rejection) => *rejection,
    }
}

pub(crate) async fn drill(daemon: &Handle, check: &CheckHandle, query: Option<&str>) -> Response {
    match check.drill(daemon, parameter(query, "receiver").as_deref()).await {
        Ok(drill) => {
            response::json(StatusCode::OK, format!("{}\n", json!(DrillResponse { drill })))
        }
        Err(error) => {
            let status = match error {
                DrillError::Running => StatusCode::CONFLICT,
                DrillError::Internal(_) => StatusCode::INTERNAL_SERVER_ERROR,
                _ => StatusCode::BAD_REQUEST,
            };
            *error_response(status, &error.to_string())
        }
    }
}
