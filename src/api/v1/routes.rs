//! `GET /api/v1/routes`: the routing trees of the Alertmanagers and of tocsin, and the routes that
//! match the labels in `filter`.

use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use super::error::{error_response, respond};
use crate::api::http::query::{Query, run_query};
use crate::api::http::response::Response;
use crate::daemon::Handle;
use crate::engine::{Paging, Plan, Route};
use crate::model::{GroupBy, LabelSet, MatchType, MatcherMode, RegexBudget, format_duration};

pub(crate) async fn show(
    daemon: &Handle,
    query: Option<&str>,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Response {
    let (delivery, plans) = (daemon.delivery().await, daemon.alertmanager_plans());
    if delivery.is_none() && plans.is_empty() {
        return *error_response(
            StatusCode::NOT_FOUND,
            "No alertmanager.yml is loaded, so there are no routes.",
        );
    }

    let paging = daemon.paging().filter(|paging| paging.flags().pagers.regex().is_some());
    let query = Query::new(query);
    let result = run_query(move || {
        let labels = labels(query.last("filter").unwrap_or_default(), mode)?;
        let own: Option<&Plan> = delivery.as_ref().map(|delivery| delivery.plan());
        let mut body = match own {
            Some(plan) => routes(plan, &labels, None),
            None => json!({ "tree": null, "matched": [] }),
        };
        body["notifies"] = json!(notifies(own));
        body["alertmanagers"] =
            plans.iter().map(|plan| routes(plan, &labels, paging.as_deref())).collect();
        Ok(body.to_string())
    });
    respond(headers, result.await)
}

/// Says what tocsin's own routes are for. They are a backup's also while it is paging.
fn notifies(own: Option<&Plan>) -> &'static str {
    match own.map(Plan::options) {
        None => "alertmanagers",
        Some(options) if options.shadow => "shadow",
        Some(options) if options.is_backup() => "fallback",
        Some(_) => "tocsin",
    }
}

/// With `paging`, each route says whether it leads to a pager.
fn routes(plan: &Plan, labels: &LabelSet, paging: Option<&Paging>) -> Value {
    let matched = if labels.is_empty() { Vec::new() } else { plan.routes.matching(labels) };
    let matched =
        matched.into_iter().filter_map(|index| plan.routes.get(index)).map(|route| &route.id);
    json!({ "tree": tree(plan, 0, paging), "matched": matched.collect::<Vec<_>>() })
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

fn tree(plan: &Plan, index: usize, paging: Option<&Paging>) -> Value {
    let Some(route) = plan.routes.get(index) else { return Value::Null };
    let Route { options, .. } = route;
    let matchers =
        if route.matchers.is_empty() { String::new() } else { route.matchers.to_string() };
    let mut json = json!({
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
        "routes": route.children.iter().map(|child| tree(plan, *child, paging)).collect::<Vec<_>>(),
    });

    if let Some(paging) = paging {
        json["pager"] = json!(paging.has_pager(plan, index));
    }
    json
}
