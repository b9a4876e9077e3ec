//! The alerts that existing silences match (`GET /api/v1/silenced`), and those that a new silence
//! would match (`GET /api/v1/preview/silence`).

use std::collections::BTreeMap;
use std::sync::Arc;

use http::HeaderMap;
use serde_json::json;

use super::alert_table::{Boards, State};
use super::error::stopping;
use super::selection::Selection;
use crate::api::http::etag::tagged_json;
use crate::api::http::query::{Query, matching};
use crate::api::http::response::Answer;
use crate::daemon::Handle;
use crate::explain::page_of;
use crate::model::{MatcherMode, short};

/// How many alerts a preview lists.
const SAMPLE: usize = 20;

/// Counts the silenced alerts by silence ID. Silences that match no alert are omitted.
pub(crate) async fn silenced(daemon: &Handle, boards: &Arc<Boards>, headers: &HeaderMap) -> Answer {
    let Some(live) = daemon.live().await else { return *stopping() };
    let boards = Arc::clone(boards);
    let made = matching(move || {
        let board = boards.of(&live);
        board.answer("silenced", || {
            let mut alerts: BTreeMap<&str, usize> = BTreeMap::new();
            for (_, alert, _) in board.alerts().filter(|(.., entry)| entry.state == State::Silenced)
            {
                for silence in live.silences(alert) {
                    *alerts.entry(&silence.id).or_default() += 1;
                }
            }
            Ok(json!({ "alerts": alerts }).to_string().into())
        })
    });
    match made.await {
        Ok(body) => tagged_json(headers, body),
        Err(refusal) => *refusal,
    }
}

/// Lists the alerts that a silence with the matchers in `filter` would mute. An empty filter
/// matches nothing.
pub(crate) async fn preview(
    daemon: &Handle,
    boards: &Arc<Boards>,
    query: Option<&str>,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Answer {
    let Some(live) = daemon.live().await else { return *stopping() };
    let (boards, query) = (Arc::clone(boards), Query::new(query));
    let made = matching(move || {
        let board = boards.of(&live);
        let selection = Selection::read(&query, mode)?;
        let found =
            if selection.matchers.is_empty() { Vec::new() } else { selection.find(&board)? };
        let sample = found.iter().take(SAMPLE).map(|place| {
            let alert = &board.live.alerts[*place].alert;
            json!({
                "fingerprint": alert.fingerprint(),
                "summary": short(alert.summary()),
                "severity": board.entries[*place].severity.as_str(),
                "labels": alert.labels,
            })
        });
        // While the Alertmanagers notify, the silence belongs there.
        let elsewhere = board.live.alertmanagers.iter().filter(|_| board.live.is_idle);
        let elsewhere: Vec<&str> = elsewhere.map(|url| page_of(url)).collect();
        let sample = sample.collect::<Vec<_>>();
        Ok(json!({ "alerts": found.len(), "sample": sample, "elsewhere": elsewhere }).to_string())
    });
    match made.await {
        Ok(body) => tagged_json(headers, body),
        Err(refusal) => *refusal,
    }
}
