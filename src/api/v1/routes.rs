//! `GET /api/v1/routes`: the routing tree, and the routes that match the labels in `filter`.

use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use super::error::{error_response, respond};
use crate::api::http::query::{Query, run_query};
use crate::api::http::response::Response;
use crate::daemon::Handle;
use crate::engine::{Plan, Route};
use crate::model::{GroupBy, LabelSet, MatchType, MatcherMode, RegexBudget, format_duration};

pub(crate) async fn show(
    daemon: &Handle,
    query: Option<&str>,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Response {
    let Some(delivery) = daemon.delivery().await else {
        return *error_response(
            StatusCode::NOT_FOUND,
            "No alertmanager.yml is loaded, so there are no routes.",
        );
    };
    let query = Query::new(query);
    let result = run_query(move || {
        let labels = labels(query.last("filter").unwrap_or_default(), mode)?;
        let plan = delivery.plan();
        let matched = if labels.is_empty() { Vec::new() } else { plan.routes.matching(&labels) };
        let matched =
            matched.into_iter().filter_map(|index| plan.routes.get(index)).map(|route| &route.id);
        Ok(json!({ "tree": tree(plan, 0), "matched": matched.collect::<Vec<_>>() }).to_string())
    });
    respond(headers, result.await)
}

/// Parses a list of `=` matchers as a label set.
fn labels(filter: &str, mode: MatcherMode) -> Result<LabelSet, Box<Response>> {
    if filter.trim().is_empty() {
        return Ok(LabelSet::default());
    }
    let matchers = mode.parse_filters(filter, &mut RegexBudget::default());
    let matchers =
        matchers.map_err(|error| error_response(StatusCode::BAD_REQUEST, &error.to_string()))?;
    if let Some(other) = matchers.iter().find(|matcher| matcher.kind() != MatchType::Equal) {
        let why = format!("{other} is not a label. Write the alert's labels as name=\"value\".");
        return Err(error_response(StatusCode::BAD_REQUEST, &why));
    }
    Ok(matchers.iter().map(|matcher| (matcher.name(), matcher.value())).collect())
}

fn tree(plan: &Plan, index: usize) -> Value {
    let Some(route) = plan.routes.get(index) else { return Value::Null };
    let Route { options, .. } = route;
    let matchers =
        if route.matchers.is_empty() { String::new() } else { route.matchers.to_string() };
    json!({
        "id": route.id,
        "matchers": matchers,
        "continue": route.continues,
        "receiver": options.receiver,
        "groupBy": match &options.group_by {
            GroupBy::All => json!(["..."]),
            GroupBy::Labels(names) => json!(names),
        },
        "groupWait": format_duration(options.group_wait),
        "groupInterval": format_duration(options.group_interval),
        "repeatInterval": format_duration(options.repeat_interval),
        "muteTimeIntervals": options.mute_time_intervals,
        "activeTimeIntervals": options.active_time_intervals,
        "routes": route.children.iter().map(|child| tree(plan, *child)).collect::<Vec<_>>(),
    })
}
