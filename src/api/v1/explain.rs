//! `GET /api/v1/explain`: whether an alert caused a notification, and why or why not.

use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, StatusCode, Uri};

use super::error::{error_response, explain_error, shutting_down};
use super::params::{filter, has_peers, time};
use crate::api::http::etag::json_with_etag;
use crate::api::http::query::{Query, run_filter_query};
use crate::api::http::response::Response;
use crate::daemon::{Handle, clock};
use crate::explain::{Question, RelabelDrop, Sources, explain};
use crate::model::{MatcherMode, Timestamp};

/// How far the client's clock may be ahead of the server's.
const MAX_CLOCK_SKEW: Duration = Duration::from_mins(1);

/// Explains the alert whose fingerprint ends the path, or else the most urgent match of `filter`.
pub(crate) async fn get(
    daemon: &Handle,
    drops: Vec<RelabelDrop>,
    uri: &Uri,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Response {
    let Some(live) = daemon.live().await else { return *shutting_down() };
    let sources = Sources {
        live: Arc::clone(&live),
        history: daemon.history().cloned(),
        rules: daemon.rules(),
        drops,
        lacks_alertmanagers: daemon.lacks_alertmanagers(),
        has_peers: has_peers(daemon),
    };
    let fingerprint =
        uri.path().rsplit_once("/explain/").map(|(_, fingerprint)| fingerprint.to_owned());
    let result = run_filter_query(Query::new(uri.query()), move |query| {
        let question = Question {
            at: parse_at(&query)?,
            fingerprint: fingerprint.as_deref().filter(|fingerprint| !fingerprint.is_empty()),
            matchers: filter(&query, mode)?,
            receiver: query.last("receiver").filter(|name| !name.is_empty()),
            verbose: query.boolean("verbose", false),
        };
        explain(&sources, &question).map_err(|error| explain_error(&error))
    });
    let mut explanation = match result.await {
        Ok(explanation) => explanation,
        Err(rejection) => return *rejection,
    };
    if explanation.is_forwarded() {
        let statuses =
            daemon.upstream_statuses(&explanation.alertmanagers, &explanation.labels).await;
        explanation.add_upstream_statuses(&live, &statuses);
    }
    json_with_etag(headers, explanation.json.to_string())
}

/// Parses the `at` parameter. `None` means now.
fn parse_at(query: &Query) -> Result<Option<Timestamp>, Box<Response>> {
    let at = time(query, "at")?;
    if at.is_some_and(|at| at > clock::now() + MAX_CLOCK_SKEW) {
        return Err(error_response(
            StatusCode::BAD_REQUEST,
            "That time is in the future. Only the past can be explained.",
        ));
    }
    Ok(at)
}
