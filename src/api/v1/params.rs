//! The query parameters and daemon state that several `/api/v1` handlers read.

use std::str::FromStr;

use http::StatusCode;

use super::error::error_response;
use crate::api::http::query::Query;
use crate::api::http::response::Response;
use crate::daemon::Handle;
use crate::engine::Pagers;
use crate::model::{MatcherMode, Matchers, RegexBudget, Timestamp};

/// Parses the `filter` parameter as a list of matchers.
pub(crate) fn filter(query: &Query, mode: MatcherMode) -> Result<Matchers, Box<Response>> {
    matchers(query, "filter", mode)
}

/// Parses a query parameter that has a list of matchers.
pub(super) fn matchers(
    query: &Query,
    name: &str,
    mode: MatcherMode,
) -> Result<Matchers, Box<Response>> {
    let filter = query.last(name).unwrap_or_default();
    if filter.trim().is_empty() {
        return Ok(Matchers::default());
    }
    let matchers = mode.parse_filters(filter, &mut RegexBudget::default());
    matchers.map_err(|error| error_response(StatusCode::BAD_REQUEST, &error.to_string()))
}

/// Parses an optional query parameter as a timestamp.
pub(super) fn time(query: &Query, name: &str) -> Result<Option<Timestamp>, Box<Response>> {
    let text = query.last(name).filter(|text| !text.is_empty());
    text.map(Timestamp::parse).transpose().map_err(|error| {
        error_response(StatusCode::BAD_REQUEST, &format!("{name} is not a valid time: {error}"))
    })
}

/// Parses an optional query parameter as an unsigned integer.
pub(super) fn number<T: FromStr>(query: &Query, name: &str) -> Result<Option<T>, Box<Response>> {
    let text = query.last(name).map(str::trim).filter(|text| !text.is_empty());
    text.map(str::parse).transpose().map_err(|_error| {
        error_response(StatusCode::BAD_REQUEST, &format!("{name} must be a non-negative integer"))
    })
}

/// Returns which of the Alertmanagers' integrations are pagers.
pub(super) fn pagers(daemon: &Handle) -> Pagers {
    daemon.paging().map(|paging| paging.flags().pagers.clone()).unwrap_or_default()
}

/// Returns true if a cluster peer may send notifications instead of this instance.
pub(super) fn has_peers(daemon: &Handle) -> bool {
    daemon.cluster().is_some_and(|cluster| cluster.members.len() > 1)
}
