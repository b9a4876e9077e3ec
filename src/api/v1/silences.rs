//! The alerts that existing silences match (`GET /api/v1/silenced`), and those that a new silence
//! would match (`GET /api/v1/preview/silence`).

use std::collections::BTreeMap;
use std::sync::Arc;

use http::HeaderMap;
use serde_json::json;

use super::alert_table::{AlertState, AlertTableCache};
use super::error::shutting_down;
use super::selection::Selection;
use crate::api::http::etag::json_with_etag;
use crate::api::http::query::{Query, run_query};
use crate::api::http::response::Response;
use crate::daemon::Handle;
use crate::explain::ui_url;
use crate::model::{MatcherMode, truncate_for_display};

/// How many alerts a preview lists.
const MAX_PREVIEW_ALERTS: usize = 20;

/// Counts the silenced alerts by silence ID. Silences that match no alert are omitted.
pub(crate) async fn silenced(
    daemon: &Handle,
    tables: &Arc<AlertTableCache>,
    headers: &HeaderMap,
) -> Response {
    let Some(live) = daemon.live().await else { return *shutting_down() };
    let tables = Arc::clone(tables);
    let result = run_query(move || {
        let table = tables.of(&live);
        table.cached("silenced", || {
            let mut alerts: BTreeMap<&str, usize> = BTreeMap::new();
            for (_, alert, _) in
                table.alerts().filter(|(.., entry)| entry.state == AlertState::Silenced)
            {
                for silence in live.silences(alert) {
                    *alerts.entry(&silence.id).or_default() += 1;
                }
            }
            Ok(json!({ "alerts": alerts }).to_string().into())
        })
    });
    match result.await {
        Ok(body) => json_with_etag(headers, body),
        Err(rejection) => *rejection,
    }
}

/// Lists the alerts that a silence with the matchers in `filter` would mute. An empty filter
/// matches nothing.
pub(crate) async fn preview(
    daemon: &Handle,
    tables: &Arc<AlertTableCache>,
    query: Option<&str>,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Response {
    let Some(live) = daemon.live().await else { return *shutting_down() };
    let tables = Arc::clone(tables);
    let query = Query::new(query);
    let result = run_query(move || {
        let table = tables.of(&live);
        let selection = Selection::read(&query, mode)?;
        let found =
            if selection.matchers.is_empty() { Vec::new() } else { selection.find(&table)? };
        let sample = found.iter().take(MAX_PREVIEW_ALERTS).map(|index| {
            let alert = &table.live.alerts[*index].alert;
            json!({
                "fingerprint": alert.fingerprint(),
                "summary": truncate_for_display(alert.summary()),
                "severity": table.entries[*index].severity.as_str(),
                "labels": alert.labels,
            })
        });
        // While the Alertmanagers notify, the silence belongs there.
        let elsewhere = table.live.alertmanagers.iter().filter(|_| table.live.is_idle);
        let elsewhere: Vec<&str> = elsewhere.map(|url| ui_url(url)).collect();
        let sample = sample.collect::<Vec<_>>();
        Ok(json!({ "alerts": found.len(), "sample": sample, "elsewhere": elsewhere }).to_string())
    });
    match result.await {
        Ok(body) => json_with_etag(headers, body),
        Err(rejection) => *rejection,
    }
}
