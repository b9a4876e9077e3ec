//! `GET /api/v1/explain`: whether an alert caused a notification, and why or why not.

use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, StatusCode, Uri};
use serde_json::json;

use super::error::{error_response, history_error, shutting_down};
use super::params::{filter, has_peers, time};
use crate::api::http::etag::json_with_etag;
use crate::api::http::query::{Query, run_filter_query};
use crate::api::http::response::{self, Response};
use crate::daemon::{Handle, clock};
use crate::history::Zone;
use crate::model::{MatcherMode, Matchers, Timestamp};
use crate::net::blocking::run_blocking;
use crate::views::explain::{
    ExplainError, Question, RelabelDrop, RuleEvidence, Sources, gather, render, render_absence,
};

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
    let forwarding_errors = daemon.last_push_errors().await;
    let overdue = daemon.jobs().await.into_iter().filter(|job| job.is_job && job.is_overdue);
    let Some(live) = daemon.live().await else { return *shutting_down() };
    let sources = Arc::new(Sources {
        now: clock::now().max(live.at),
        live,
        history: daemon.history().cloned(),
        rules: daemon.rules(),
        alertmanager_plans: daemon.alertmanager_plans(),
        confirmations: daemon.confirmation().map(|it| it.states.clone()),
        paging: daemon.paging(),
        has_failed_reload: daemon.has_failed_reload(),
        drops,
        last_push_at: daemon.last_push_at(),
        lacks_alertmanagers: daemon.lacks_alertmanagers(),
        targets_dropped_by: daemon.targets_dropped_by(),
        discovery_errors: daemon.discovery_errors().iter().map(ToString::to_string).collect(),
        forwarding_errors,
        overdue_jobs: Vec::from_iter(overdue.map(|job| (job.name, job.matchers))),
        has_peers: has_peers(daemon),
        has_failed_peers: daemon.has_failed_peers(),
    });

    let fingerprint =
        uri.path().rsplit_once("/explain/").map(|(_, fingerprint)| fingerprint.to_owned());
    let result = run_filter_query(Query::new(uri.query()), move |query| {
        let zone = Zone::named(query.last("tz"));
        let question = Question {
            at: parse_at(&query)?,
            fingerprint: fingerprint.as_deref().filter(|fingerprint| !fingerprint.is_empty()),
            matchers: filter(&query, mode)?,
            receiver: query.last("receiver").filter(|name| !name.is_empty()),
            verbose: query.boolean("verbose", false),
        };
        Ok((gather(&sources, &question), question.matchers, zone))
    });
    let (mut evidence, zone) = match result.await {
        Ok((Ok(evidence), _, zone)) => (evidence, zone),
        Ok((Err(error), matchers, zone)) => return failure(daemon, error, &matchers, &zone).await,
        Err(rejection) => return *rejection,
    };

    let asked = evidence.alertmanagers_to_ask();
    let acceptors: Vec<Arc<str>> = evidence.accepted_by().into_iter().map(Arc::from).collect();
    let (statuses, silences) = tokio::join!(
        daemon.upstream_statuses(&asked, evidence.labels()),
        daemon.alertmanager_silences(&acceptors)
    );
    run_blocking(|| evidence.add_upstream_silences(silences));
    evidence.statuses = statuses;
    json_with_etag(headers, json!(render(&evidence, &zone)).to_string())
}

/// Responds if there is no evidence. Prometheus is asked only about an alert that has not arrived.
async fn failure(
    daemon: &Handle,
    error: ExplainError,
    matchers: &Matchers,
    zone: &Zone,
) -> Response {
    let absence = match error {
        ExplainError::Absent(absence) => absence,
        ExplainError::UnknownReceiver(error) => {
            return *error_response(StatusCode::BAD_REQUEST, &error.to_string());
        }
        ExplainError::History(error) => return *history_error(&error),
    };
    let mut rule = None;
    if absence.depends_on_rule()
        && let Some(name) = RuleEvidence::name(matchers)
        && let Some(polled) = daemon.polled_rules(Some(name)).await
    {
        rule = Some(run_blocking(|| RuleEvidence::routed(daemon, &polled, matchers, clock::now())));
    }
    let body = json!(render_absence(&absence, rule.as_ref(), zone));
    response::json(StatusCode::NOT_FOUND, format!("{body}\n"))
}

/// Parses the `at` parameter. `None` selects the latest firing.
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
