//! `GET /api/v1/groups`: the web UI's alert list, most urgent rows first, with counts over all
//! matching alerts.

mod json;
mod options;
mod problems;
mod rows;

use bytes::Bytes;
use http::HeaderMap;

pub(super) use self::json::outcomes;
use self::json::render;
use self::options::ListOptions;
pub(super) use self::options::parse_states;
use self::problems::ForwardingFailures;
pub(super) use self::rows::{in_row, listed_rows};
use super::alert_table::{AlertTable, AlertTableCache};
use super::error::{respond, shutting_down};
use super::selection::Selection;
use crate::api::http::query::{Query, run_query};
use crate::api::http::response::Response;
use crate::daemon::Handle;
use crate::model::MatcherMode;

pub(crate) async fn list(
    daemon: &Handle,
    tables: &std::sync::Arc<AlertTableCache>,
    query: Option<&str>,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Response {
    let Some(table) = tables.loader(daemon).await else { return *shutting_down() };
    let failing = ForwardingFailures {
        alertmanagers: daemon.failing_alertmanagers().await,
        discovery: daemon.lacks_alertmanagers(),
    };
    let durable = daemon.is_durable();
    let key = format!("{durable} {failing:?} {}", query.unwrap_or_default());
    let query = Query::new(query);
    let result = run_query(move || {
        let table = table();
        table.cached(&key, || body(&table, &query, mode, &failing, durable))
    });
    respond(headers, result.await)
}

pub(super) fn body(
    table: &AlertTable,
    query: &Query,
    mode: MatcherMode,
    failing: &ForwardingFailures,
    durable: bool,
) -> Result<Bytes, Box<Response>> {
    let (selection, options) = (Selection::read(query, mode)?, ListOptions::read(query)?);
    Ok(render(table, &selection.find(table)?, &options, failing, durable))
}
