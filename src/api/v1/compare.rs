//! `GET /api/v1/compare`: whether a shadow would have notified the same receivers as the
//! Alertmanagers.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use serde_json::json;

use super::error::{history_error, shutting_down};
use super::params::{has_peers, time};
use crate::api::http::query::{Query, SUMMARIES, run_with_permit};
use crate::api::http::response::{self, Response};
use crate::daemon::{Handle, clock};
use crate::history::Zone;
use crate::views::compare::report;
use crate::views::explain::Sources;

const DEFAULT_PERIOD: Duration = Duration::from_hours(7 * 24);

/// `margin` is `--delivery.fallback-after`, or `None` without `--delivery.confirm`.
pub(crate) async fn get(
    daemon: &Handle,
    margin: Option<Duration>,
    query: Option<&str>,
) -> Response {
    // Wait first, so that waiting requests hold no snapshot.
    let permit = SUMMARIES.acquire().await;
    let Some(sources) = sources(daemon).await else { return *shutting_down() };

    let is_shadow = sources.rules.plan().is_some_and(|plan| plan.options().shadow);
    let Some(margin) = margin.filter(|_| is_shadow && sources.rules.forwards()) else {
        return without_evidence(
            "Comparing needs --delivery.local=shadow, --delivery.confirm, an alertmanager.yml and a \
             prometheus.yml with the Alertmanagers.",
        );
    };
    if has_peers(daemon) {
        return without_evidence(
            "This shadow is in a cluster, so it leaves notifications to its peers. Start it \
             without --cluster.peer and --cluster.listen-address.",
        );
    }
    let Some(history) = sources.history.clone() else {
        return without_evidence("The history is disabled (--history.enabled=false).");
    };

    let (query, unreceived) = (Query::new(query), daemon.unreceived());
    let result = run_with_permit(permit, move || {
        let since = time(&query, "since")?.unwrap_or(sources.now - DEFAULT_PERIOD);
        let zone = Zone::named(query.last("tz"));
        report(&Arc::new(sources), &history, unreceived, since, margin, &zone)
            .map_err(|error| history_error(&error))
    });
    match result.await {
        Ok(report) => response::json(StatusCode::OK, format!("{report}\n")),
        Err(rejection) => *rejection,
    }
}

/// Current forwarding problems are left out, because they explain no difference.
async fn sources(daemon: &Handle) -> Option<Sources> {
    let live = daemon.live().await?;
    Some(Sources {
        now: clock::now().max(live.at),
        live,
        history: daemon.history().cloned(),
        rules: daemon.rules(),
        alertmanager_plans: Vec::new(),
        confirmations: None,
        paging: None,
        has_failed_reload: daemon.has_failed_reload(),
        drops: Vec::new(),
        last_push_at: None,
        lacks_alertmanagers: false,
        targets_dropped_by: Vec::new(),
        discovery_errors: Vec::new(),
        forwarding_errors: HashMap::new(),
        overdue_jobs: Vec::new(),
        has_peers: false,
        has_failed_peers: false,
    })
}

fn without_evidence(reason: &str) -> Response {
    let report = json!({ "verdict": "unknown", "unknownReason": reason });
    response::json(StatusCode::OK, format!("{report}\n"))
}
