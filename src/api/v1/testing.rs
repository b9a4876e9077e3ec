//! The responses for a simulated server, which has no [`Handle`](crate::daemon::Handle).

use std::sync::Arc;

use serde_json::Value;

use super::alert_table::AlertTable;
use super::{groups, history, timeline};
use crate::api::http::query::Query;
use crate::engine::{Pagers, StatusView};
use crate::history::History;
use crate::model::MatcherMode;

/// Responds to `GET /api/v1/{route}?{query}`.
pub(crate) fn get(
    (route, query): (&str, &str),
    live: &Arc<StatusView>,
    history: &History,
    pagers: Pagers,
) -> Value {
    let (query, mode) = (Query::new(Some(query)), MatcherMode::Utf8Strict);
    let table = || AlertTable::new(Arc::clone(live), None, None, None);
    let body = match route {
        "groups" => groups::body(&table(), &query, mode, &Default::default(), true)
            .map(|body| serde_json::from_slice(&body).unwrap()),
        "history" => history::find(history, live, &[], &query, mode, false, pagers),
        "timeline" => timeline::body(history, &table(), &query, mode, pagers, live.at),
        _ => panic!("no route {route}"),
    };
    body.unwrap_or_else(|response| panic!("{route}: {}", response.status()))
}
