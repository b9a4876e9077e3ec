//! `GET /api/v1/matchers`: parses matchers for the web UI, which has no parser of its own.

use std::collections::HashSet;

use http::{HeaderMap, StatusCode};
use serde_json::json;

use super::error::{error_response, respond};
use super::params::filter;
use crate::api::http::query::{Query, run_filter_query};
use crate::api::http::response::Response;
use crate::model::{Matcher, MatcherMistake, MatcherMode, SilenceMatcher};

pub(crate) async fn parse(query: Option<&str>, headers: &HeaderMap, mode: MatcherMode) -> Response {
    let result = run_filter_query(Query::new(query), move |query| {
        let parsed = match query.last("search") {
            Some(text) => mode.parse_search(text),
            None => {
                mode.parse_typed(query.last("typed").unwrap_or_default()).map(|it| (it, vec![]))
            }
        };
        let (typed, words) =
            parsed.map_err(|error| error_response(StatusCode::BAD_REQUEST, &error.to_string()))?;

        let mut seen = HashSet::new();
        let mut matchers = Vec::from_iter(filter(&query, mode)?.into_iter().chain(typed));
        matchers.retain(|matcher| seen.insert(SilenceMatcher::from(matcher)));

        let listed = matchers.iter().map(|matcher| {
            json!({ "name": matcher.name(), "operator": matcher.kind().as_str(), "value": matcher.value() })
        });
        let body = json!({
            "matchers": Vec::from_iter(listed), "words": words, "warnings": mistakes(&matchers),
        });
        Ok(body.to_string())
    });
    respond(headers, result.await)
}

/// The warnings that a command prints for these matchers.
pub(super) fn mistakes(matchers: &[Matcher]) -> Vec<String> {
    let matchers: Vec<SilenceMatcher> = matchers.iter().map(Into::into).collect();
    MatcherMistake::all(&matchers).map(|mistake| mistake.to_string()).collect()
}
