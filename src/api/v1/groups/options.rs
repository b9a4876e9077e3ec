//! The list's query parameters.

use http::StatusCode;

use crate::api::http::query::Query;
use crate::api::http::response::Response;
use crate::api::v1::alert_table::AlertState;
use crate::api::v1::error::error_response;
use crate::api::v1::params::number;

/// The default and maximum of the `limit` parameter.
const DEFAULT_ROWS: usize = 50;
pub(super) const MAX_ROWS: usize = 1000;

/// The query parameters that control how matching alerts are listed.
pub(super) struct ListOptions {
    pub(super) states: Vec<AlertState>,
    /// Comma-separated label names to group by. `None` uses the routes' own grouping.
    pub(super) group: Option<String>,
    pub(super) limit: usize,
    pub(super) expand: Option<String>,
    /// The key of the row that lists a page of its alerts, starting at `offset`.
    pub(super) open: Option<String>,
    pub(super) offset: usize,
}

impl ListOptions {
    pub(super) fn read(query: &Query) -> Result<Self, Box<Response>> {
        let text = |name| query.last(name).filter(|text| !text.is_empty());
        Ok(Self {
            states: parse_states(text("state").unwrap_or("firing,acknowledged"))?,
            group: text("group").map(str::to_owned),
            limit: number(query, "limit")?.unwrap_or(DEFAULT_ROWS).min(MAX_ROWS),
            expand: text("expand").map(str::to_owned),
            open: text("open").map(str::to_owned),
            offset: number(query, "offset")?.unwrap_or(0),
        })
    }
}

/// Parses the `state` parameter.
pub(in crate::api::v1) fn parse_states(list: &str) -> Result<Vec<AlertState>, Box<Response>> {
    let state = |word| {
        let known = AlertState::ALL.into_iter().find(|state| state.as_str() == word);
        known.ok_or_else(|| {
            let why = format!(
                "unknown alert state {word:?}; use firing, acknowledged, silenced, inhibited or \
                 muted"
            );
            error_response(StatusCode::BAD_REQUEST, &why)
        })
    };
    list.split(',').map(state).collect()
}
