//! `GET /api/v1/report`: the totals of a period, beside those of the period before it.

use std::time::Duration;

use http::StatusCode;
use serde_json::json;

use super::error::{error_response, history_disabled, history_error, shutting_down};
use super::params::{filter, has_peers, pagers, time};
use crate::api::http::query::{Query, SUMMARIES, run_with_permit};
use crate::api::http::response::{self, Response};
use crate::daemon::{Handle, clock};
use crate::history::{Scope, Zone};
use crate::model::{MatcherMode, Matchers, Timestamp};
use crate::views::explain::check_receiver;
use crate::views::report::{Request, report};

const DEFAULT_PERIOD: Duration = Duration::from_hours(7 * 24);

/// `confirms` is `--delivery.confirm`, and `must_page` is `--delivery.must-page`.
pub(crate) async fn get(
    daemon: &Handle,
    confirms: bool,
    must_page: Vec<Matchers>,
    query: Option<&str>,
    mode: MatcherMode,
) -> Response {
    let Some(history) = daemon.history().cloned() else { return *history_disabled() };
    let (query, rules, has_peers) = (Query::new(query), daemon.rules(), has_peers(daemon));
    let Some(live) = daemon.live().await else { return *shutting_down() };
    let plans = daemon.alertmanager_plans();
    let (pagers, paging) = (pagers(daemon), daemon.paging());

    let result = run_with_permit(SUMMARIES.acquire().await, move || {
        let now = clock::now();
        let until = time(&query, "until")?.map_or(now, |until| until.min(now));
        let since = time(&query, "since")?.unwrap_or(until - DEFAULT_PERIOD);
        let since = since.max(Timestamp::UNIX_EPOCH);
        if since >= until {
            let why = "the period is empty: since must be before until, and in the past";
            return Err(error_response(StatusCode::BAD_REQUEST, why));
        }

        // The response names the zone, so a client sees if its own was unknown.
        let zone = Zone::named(query.last("tz"));
        let receiver = query.last("receiver").filter(|name| !name.is_empty());
        let scope = Scope {
            matchers: filter(&query, mode)?,
            receiver: receiver.map(String::from),
            must_page,
            // One receiver's pages do not show who got a firing.
            paging: paging.filter(|_| receiver.is_none()),
            pending: live.pending_hashes(),
            ..Scope::default()
        };
        let alertmanagers = live.alertmanagers.clone();
        let request = Request {
            since,
            until,
            scope,
            zone,
            rules,
            confirms,
            pagers,
            alertmanagers,
            has_peers,
        };

        let mut report = report(&history, &request).map_err(|error| history_error(&error))?;
        // A receiver that has been removed may still have pages, so this is only a note.
        let unknown = receiver.and_then(|name| check_receiver(&live, &plans, name).err());
        report.notes.extend(unknown.map(|error| error.to_string()));
        Ok(json!(report))
    });

    match result.await {
        Ok(report) => response::json(StatusCode::OK, format!("{report}\n")),
        Err(rejection) => *rejection,
    }
}
