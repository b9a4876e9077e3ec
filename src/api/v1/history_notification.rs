//! `GET /api/v1/history/{id}`: one notification, and what happened to its alerts before it.

use std::collections::HashSet;

use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use super::error::{error_response, history_disabled, history_error, respond};
use super::history::event;
use crate::api::http::query::run_query;
use crate::api::http::response::Response;
use crate::daemon::Handle;
use crate::history::NotificationDetail;
use crate::model::{Silence, Timestamp, hash_labels};

pub(crate) async fn get(daemon: &Handle, path: &str, headers: &HeaderMap) -> Response {
    let history = daemon.history().cloned();
    let running = daemon.rules();
    let id = path.rsplit('/').next().unwrap_or_default().to_owned();
    let result = run_query(move || {
        let unknown = || {
            error_response(
                StatusCode::NOT_FOUND,
                &format!("The history has no notification with ID {id}."),
            )
        };
        let number = id.parse().map_err(|_error| unknown())?;
        let history = history.ok_or_else(history_disabled)?;
        let detail = history.notification_detail(number).map_err(|error| history_error(&error))?;
        let detail = detail.ok_or_else(unknown)?;
        let at = detail.entry.at;
        let configs = history.configs(at, at, &running).map_err(|error| history_error(&error))?;
        let rules = configs.periods.first().map_or(&running, |(_, rules)| rules);
        let mut body = to_json(&detail);
        body["plan"] = json!(rules.plan().map(|plan| plan.definition()));
        Ok(body.to_string())
    });
    respond(headers, result.await)
}

fn to_json(detail: &NotificationDetail) -> Value {
    let alerts = detail.firings.iter().map(|(labels, times)| {
        let to = times.resolved_at.map(|at| at.to_rfc3339_millis());
        let [starts_at, from] =
            [times.starts_at, times.accepted_at].map(Timestamp::to_rfc3339_millis);
        json!({ "labels": labels, "startsAt": starts_at, "from": from, "to": to })
    });

    let notifications = detail.notifications.iter().map(|notification| {
        // A notification refers to its alerts by their indexes in the `alerts` array.
        let alerts: HashSet<_> = notification.alerts.iter().collect();
        let indexes = |fires: bool| -> Vec<usize> {
            let is_in = |index: &usize| {
                let (labels, times) = &detail.firings[*index];
                times.accepted_at <= notification.at
                    && alerts.contains(&(hash_labels(labels), fires))
            };
            (0..detail.firings.len()).filter(is_in).collect()
        };
        json!({
            "at": notification.at.to_rfc3339_millis(),
            "receiver": notification.receiver,
            "integration": notification.integration,
            "why": notification.why,
            "reason": notification.reason,
            "firing": indexes(true),
            "resolved": indexes(false),
        })
    });

    let (acknowledgements, silences): (Vec<_>, Vec<_>) =
        detail.silences.iter().partition(|silence| silence.is_acknowledgement());
    json!({
        "event": event(&detail.entry, false),
        "alerts": alerts.collect::<Vec<_>>(),
        "notifications": notifications.collect::<Vec<_>>(),
        "silences": matcher_sets(&silences),
        "acknowledgements": matcher_sets(&acknowledgements),
    })
}

/// Lists each set of matchers with the period of its silence.
fn matcher_sets(silences: &[&Silence]) -> Vec<Value> {
    let sets = silences.iter().flat_map(|silence| {
        silence.matcher_sets.iter().map(|set| {
            let matchers: Vec<String> = set.iter().map(ToString::to_string).collect();
            json!({
                "matchers": matchers,
                "from": silence.starts_at.to_rfc3339_millis(),
                "to": silence.ends_at.to_rfc3339_millis(),
            })
        })
    });
    sets.collect()
}
