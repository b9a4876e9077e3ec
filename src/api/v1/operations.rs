//! Operational endpoints: health, readiness, reload, Alertmanagers and queues.

use std::collections::HashSet;

use http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::alert_table::Severity;
use super::error::shutting_down;
use super::params::filter;
use crate::api::http::query::{Query, run_query};
use crate::api::http::response::{self, Response};
use crate::check::CheckHandle;
use crate::daemon::{Handle, JobStatus, Queues, clock};
use crate::engine::{PendingChange, StatusView};
use crate::model::{
    Change, MatcherMode, Timestamp, hash_labels, printable_line, truncate_for_display,
};
use crate::net::blocking::run_blocking;
use crate::views::explain::{RelabelDrop, RelabelDrops};

const MAX_PENDING_CHANGES: usize = 100;
/// Among how many pending changes the most severe are sought. The engine waits while they are copied.
const MAX_SORTED_CHANGES: usize = 50_000;

/// `GET /` for clients other than browsers: a short usage hint.
pub(crate) fn root() -> Response {
    response::text(
        StatusCode::OK,
        "tocsin: point Prometheus, amtool, karma and other clients at /api/v2 of this address \
         (/api/v2/swagger.json describes it); see /-/ready?verbose, /api/v1/queues and /metrics\n",
    )
}

/// `GET /-/healthy`, with the same body as Alertmanager's.
pub fn healthy() -> Response {
    response::text(StatusCode::OK, "OK")
}

/// `GET /-/ready`. With `?verbose`, also lists the state of each component.
pub(crate) async fn ready(daemon: &Handle, check: &CheckHandle, query: Option<&str>) -> Response {
    let readiness = daemon.readiness();
    let status = if readiness.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let summary = if readiness.ready { "OK" } else { "Service Unavailable" };
    if !is_verbose(query) {
        return response::text(status, summary);
    }
    let mut body = format!("{summary}\n");
    let (health, verdict) = tokio::join!(daemon.delivery_health(), check.verdict(daemon, false));
    let check = verdict.lines().into_iter().map(|line| ("check".to_owned(), line));
    for (part, state) in readiness.details.into_iter().chain(health).chain(check) {
        body.push_str(&part);
        body.push_str(": ");
        body.push_str(&printable_line(&state));
        body.push('\n');
    }
    response::text(status, body)
}

pub(crate) fn is_verbose(query: Option<&str>) -> bool {
    let mut parameters = url::form_urlencoded::parse(query.unwrap_or_default().as_bytes());
    parameters.any(|(name, _)| name == "verbose")
}

/// `POST /-/reload`. Waits for the reload, and responds as Prometheus does.
pub(crate) async fn reload(daemon: &Handle) -> Response {
    match daemon.reload().await {
        Ok(()) => response::empty(StatusCode::OK),
        Err(error) => response::text(
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("failed to reload config: {error}\n"),
        ),
    }
}

/// `GET /api/v1/alertmanagers`, in Prometheus's format.
pub(crate) fn alertmanagers(daemon: &Handle) -> Response {
    let (active, dropped) = daemon.alertmanagers();
    let list =
        |urls: Vec<String>| urls.into_iter().map(|url| json!({ "url": url })).collect::<Vec<_>>();
    let body = json!({
        "status": "success",
        "data": {
            "activeAlertmanagers": list(active),
            "droppedAlertmanagers": list(dropped),
        },
    });
    response::json(StatusCode::OK, body.to_string())
}

/// The field `data` of `GET /api/v1/queues`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct QueuesData {
    #[serde(flatten)]
    pub(crate) queues: Queues,
    #[serde(default)]
    pub(crate) relabel_drops: Vec<RelabelDrop>,
}

/// `GET /api/v1/queues`.
pub(crate) async fn queues(daemon: &Handle, drops: &RelabelDrops, query: Option<&str>) -> Response {
    let data = QueuesData { queues: daemon.queues().await, relabel_drops: drops.list() };
    let mut body = json!({ "status": "success", "data": data });
    let jobs = daemon.jobs().await;
    let has_failure = jobs.iter().any(|job| job.has_failed == Some(true));
    let lists_pending = Query::new(query).boolean("pending", false);
    let live = if has_failure || lists_pending { daemon.live().await } else { None };
    body["data"]["expectedAlerts"] = run_blocking(|| {
        let listed = live.as_ref().map(StatusView::with_still_forwarded);
        jobs.iter().map(|job| job_json(job, listed.as_deref())).collect()
    });

    // This scans the store, which a health check should not pay for.
    if let Some(live) = live.filter(|_| lists_pending) {
        let mut changes = daemon.pending_changes(MAX_SORTED_CHANGES).await;
        let waiting = run_blocking(|| {
            changes
                .sort_by_cached_key(|it| (it.change == Change::Resolved, Severity::of(&it.alert)));
            live.pending_hashes()
        });
        let listed = changes.iter().take(MAX_PENDING_CHANGES);
        body["data"]["pendingChanges"] = listed.map(|it| pending_json(it, &waiting)).collect();
        body["data"]["hasMorePending"] = json!(changes.len() > MAX_PENDING_CHANGES);
    }
    response::json(StatusCode::OK, format!("{body}\n"))
}

fn job_json(job: &JobStatus, live: Option<&StatusView>) -> Value {
    let firing =
        live.filter(|_| job.has_failed == Some(true)).into_iter().flat_map(|it| &it.alerts);
    let own = firing.map(|it| &it.alert).filter(|alert| job.matchers.matches(&alert.labels));
    let latest = own.max_by_key(|alert| (!alert.summary().is_empty(), alert.updated_at));
    let summary = latest.map(|it| truncate_for_display(it.summary())).filter(|it| !it.is_empty());
    json!({
        "name": job.name,
        "matchers": job.matchers.to_string(),
        "lastRunAt": job.last_run_at.map(Timestamp::to_rfc3339_millis),
        "failed": job.has_failed,
        "firing": latest.is_some(),
        "summary": summary,
        "dueAt": job.due_at.to_rfc3339_millis(),
        "overdue": job.is_overdue,
    })
}

/// `waiting` has the label hashes of the firings that History and the report call Waiting.
fn pending_json(pending: &PendingChange, waiting: &HashSet<u64>) -> Value {
    let PendingChange { alert, change, is_late, alertmanagers } = pending;
    let has_ended = alert.is_resolved_at(clock::now());
    let is_given_up = has_ended && !waiting.contains(&hash_labels(&alert.labels));
    json!({
        "fingerprint": alert.fingerprint(),
        "labels": alert.labels.shortened(),
        "resolved": *change == Change::Resolved,
        "late": is_late,
        "superseded": *change == Change::Firing && is_given_up,
        "pushedAt": alert.updated_at.to_rfc3339_millis(),
        "alertmanagers": alertmanagers,
    })
}

/// `POST /api/v1/rejected/retry`: resends the latest state of the rejected alerts that match
/// `filter`.
pub(crate) async fn retry_rejected(
    daemon: &Handle,
    query: Option<&str>,
    mode: MatcherMode,
) -> Response {
    let query = Query::new(query);
    let mut wanted = daemon.rejected().await;
    let selected = run_query(move || {
        let matchers = filter(&query, mode)?;
        wanted.retain(|labels| matchers.passes_filter(labels));
        Ok(wanted)
    });
    let wanted = match selected.await {
        Ok(wanted) => wanted,
        Err(rejection) => return *rejection,
    };
    let rejected = wanted.iter().collect::<HashSet<_>>().len();
    match daemon.retry_rejected(wanted).await {
        Some(retried) => response::json(
            StatusCode::OK,
            json!({ "retried": retried, "over": rejected - retried }).to_string(),
        ),
        None => *shutting_down(),
    }
}

/// Alertmanager's response for its removed API v1, plus the setting that fixes it.
pub(crate) fn removed_v1() -> Response {
    let error = "The Alertmanager v1 API was deprecated in version 0.16.0 and is removed as of version 0.27.0 \
                 - please use the equivalent route in the v2 API: /api/v2/alerts \
                 (in a prometheus.yml, `api_version: v2`)";
    let body = format!("{{\"status\":\"deprecated\",\"error\":{}}}\n", json!(error));
    response::json(StatusCode::GONE, body)
}
