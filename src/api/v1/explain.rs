//! `GET /api/v1/explain`: whether an alert caused a notification, and why or why not.

use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, StatusCode, Uri};

use super::error::{explain_error, refuse, stopping};
use super::params::{filter, has_peers, time};
use crate::api::http::etag::tagged_json;
use crate::api::http::query::{Query, filtering};
use crate::api::http::response::Answer;
use crate::daemon::{Handle, clock};
use crate::explain::{Question, RelabelDrop, Sources, explain};
use crate::model::{MatcherMode, Timestamp};

/// How far the client's clock may be ahead of the server's.
const AHEAD: Duration = Duration::from_mins(1);

/// Explains the alert whose fingerprint ends the path, or else the most urgent match of `filter`.
pub(crate) async fn get(
    daemon: &Handle,
    drops: Vec<RelabelDrop>,
    uri: &Uri,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Answer {
    let Some(live) = daemon.live().await else { return *stopping() };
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
    let made = filtering(Query::new(uri.query()), move |query| {
        let question = Question {
            at: moment(&query)?,
            fingerprint: fingerprint.as_deref().filter(|fingerprint| !fingerprint.is_empty()),
            matchers: filter(&query, mode)?,
            receiver: query.last("receiver").filter(|name| !name.is_empty()),
            verbose: query.switch("verbose", false),
        };
        explain(&sources, &question).map_err(|error| explain_error(&error))
    });
    let mut explanation = match made.await {
        Ok(explanation) => explanation,
        Err(refusal) => return *refusal,
    };
    if explanation.is_forwarded() {
        let statuses = daemon.statuses(&explanation.alertmanagers, &explanation.labels).await;
        explanation.add_upstream_statuses(&live, &statuses);
    }
    tagged_json(headers, explanation.json.to_string())
}

/// Parses the `at` parameter. `None` means now.
fn moment(query: &Query) -> Result<Option<Timestamp>, Box<Answer>> {
    let at = time(query, "at")?;
    if at.is_some_and(|at| at > clock::now() + AHEAD) {
        return Err(refuse(
            StatusCode::BAD_REQUEST,
            "That time is still to come: only the past is known.",
        ));
    }
    Ok(at)
}
