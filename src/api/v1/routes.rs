//! `GET /api/v1/routes`: the routing trees of the Alertmanagers and of tocsin, and where an alert
//! with the given labels goes.

mod mutes;

use std::sync::Arc;

use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use self::mutes::{Muted, Present};
use super::error::{error_response, respond, shutting_down};
use super::matchers::mistakes;
use super::params::filter;
use crate::api::http::query::{Query, run_query};
use crate::api::http::response::Response;
use crate::config::IntakeRules;
use crate::daemon::Handle;
use crate::engine::{Mode, Paging, Plan, Role, Root, Route};
use crate::model::{
    GroupBy, LabelSet, MatchType, Matcher, MatcherMode, format_duration, format_label_set,
};

pub(crate) async fn show(
    daemon: &Handle,
    query: Option<&str>,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Response {
    let Some(live) = daemon.live().await else { return *shutting_down() };
    let (upstream, plans) = (daemon.upstream_silences().await, daemon.alertmanager_plans());
    if live.delivery.is_none() && plans.is_empty() {
        return *error_response(
            StatusCode::NOT_FOUND,
            "No alertmanager.yml is loaded, so there are no routes.",
        );
    }

    let (paging, rules) = (daemon.paging(), Arc::clone(&daemon.intake_rules().borrow()));
    let query = Query::new(query);
    let result = run_query(move || {
        let (labels, hints) = read_labels(&query, mode)?;
        let own: Option<&Plan> = live.delivery.as_ref().map(|delivery| delivery.plan());
        let present = Present { live: &live, upstream: upstream.as_deref() };
        let paging = paging.as_deref();

        let mut answer = Vec::new();
        let rules = (!query.boolean("relabeled", false)).then_some(&*rules);
        let stored = stored_labels(labels, rules, &mut answer);
        if let Some(labels) = &stored {
            answer.extend(live.forwards.then(|| forwarded_to(labels, own, paging)));
            answer.extend(own.into_iter().flat_map(|own| routed_to(labels, own, paging)));
        }

        let routed =
            stored.as_ref().filter(|labels| own.is_some_and(|own| gets(own, labels, paging)));
        let mut with_mutes = |mut routes: Value, muted: Muted| {
            answer.extend(muted.sentences);
            routes["muted"] = json!(muted.routes);
            routes
        };
        let alertmanagers = Value::from_iter(plans.iter().map(|plan| {
            let muted =
                paging.zip(stored.as_ref()).map(|(paging, it)| present.upstream(plan, paging, it));
            with_mutes(
                alertmanager_routes(plan, stored.as_ref(), paging),
                muted.unwrap_or_default(),
            )
        }));
        let mut of_root = |plan, root, labels: Option<&LabelSet>| {
            with_mutes(routes(plan, root, labels.cloned(), None), present.own(plan, root, labels))
        };
        let mut body = match own {
            Some(plan) => of_root(plan, plan.root_for_misses(), routed),
            None => json!({ "tree": null, "matched": [] }),
        };
        if let Some(plan) = own.filter(|plan| plan.roots().len() > 1) {
            body["localRoutes"] = of_root(plan, Root::Local, stored.as_ref());
        }
        body["notifies"] = json!(Mode::of(own).who());
        body["forwards"] = json!(live.forwards);
        body["alertmanagers"] = alertmanagers;
        body["answer"] = json!(answer);
        body["hints"] = json!(hints);
        Ok(body.to_string())
    });
    respond(headers, result.await)
}

/// Returns the labels in the query, and hints on them. Half-typed labels are no error, so that the
/// trees stay on the screen.
fn read_labels(query: &Query, mode: MatcherMode) -> Result<(LabelSet, Vec<String>), Box<Response>> {
    let Some(typed) = query.last("typed") else {
        let labels = labels(filter(query, mode)?.as_slice());
        let labels = labels.map_err(|why| error_response(StatusCode::BAD_REQUEST, &why))?;
        return Ok((labels, Vec::new()));
    };
    // JSON and `severity:critical` would pass for an alert's name.
    let before_value = typed.split('=').next().unwrap_or_default();
    if before_value.contains(':') {
        return Ok((LabelSet::default(), vec![r#"Write each label as name="value"."#.to_owned()]));
    }
    let matchers = mode.parse_typed(typed).map_err(|error| error.to_string());
    let read = matchers.and_then(|matchers| Ok((labels(&matchers)?, mistakes(&matchers))));
    Ok(read.unwrap_or_else(|why| (LabelSet::default(), vec![why])))
}

/// Applies the `rules` as to a push, and adds their effect to `answer`. `None` if no alert is left.
fn stored_labels(
    pushed: LabelSet,
    rules: Option<&IntakeRules>,
    answer: &mut Vec<String>,
) -> Option<LabelSet> {
    if pushed.is_empty() {
        return None;
    }
    let Some(rules) = rules else { return Some(pushed) };

    let mut labels = pushed.clone();
    if let Some(rule) = rules.relabel(&mut labels) {
        answer.push(format!("No one is notified: {} drops the alert.", rules.name(rule)));
        return None;
    }
    if labels != pushed {
        let labels = format_label_set(&labels);
        answer.push(format!("After external labels and relabeling, the alert is {labels}."));
    }
    Some(labels)
}

/// Returns false if `own` is a backup's plan, and the alert cannot page.
fn gets(own: &Plan, labels: &LabelSet, paging: Option<&Paging>) -> bool {
    !own.has_backup() || paging.is_none_or(|paging| paging.of(labels).may_page())
}

/// A sentence about the Alertmanagers.
fn forwarded_to(labels: &LabelSet, own: Option<&Plan>, paging: Option<&Paging>) -> String {
    let receivers = Vec::from_iter(paging.into_iter().flat_map(|paging| paging.receivers(labels)));
    if !receivers.is_empty() {
        return format!("Alertmanager routes it to {}.", receivers.join(", "));
    }

    let entries = match paging {
        Some(paging) => Vec::from_iter(paging.entries().iter().map(|entry| &entry.rules)),
        None => Vec::from_iter(own.into_iter().flat_map(|own| own.entries.iter())),
    };
    if !entries.is_empty() && entries.iter().all(|entry| entry.drops(labels)) {
        "Relabeling drops it for every Alertmanager.".to_owned()
    } else {
        "tocsin forwards it to Alertmanager, and has not read Alertmanager's routes.".to_owned()
    }
}

/// A sentence about each of tocsin's own routing trees.
fn routed_to(labels: &LabelSet, own: &Plan, paging: Option<&Paging>) -> Vec<String> {
    let sentence = |&root: &Root| {
        let matched = own.routes.matching_in(root, labels).into_iter();
        let routes = Vec::from_iter(matched.filter_map(|route| own.routes.get(route)));
        let is_discarded = routes.iter().all(|route| discards(own, &route.options.receiver));
        let receivers = routes.iter().map(|route| {
            let name = &route.options.receiver;
            format!("{name}{}", if discards(own, name) { " (no integrations)" } else { "" })
        });
        let receivers = Vec::from_iter(receivers).join(", ");

        Some(match routes.first()?.options.role {
            Role::Standalone => format!("tocsin routes it to {receivers}."),
            Role::Local(_) => format!("The local routes send it to {receivers}."),
            Role::Backup(_) if !gets(own, labels, paging) => {
                "The backup does not cover it, because it pages no one.".to_owned()
            }
            Role::Backup(_) if is_discarded => {
                format!("The backup does not cover it, because its routes lead to {receivers}.")
            }
            Role::Backup(_) => format!(
                "The backup covers it: if Alertmanager fails, tocsin routes it to {receivers}."
            ),
        })
    };
    own.roots().iter().filter_map(sentence).collect()
}

fn discards(plan: &Plan, receiver: &str) -> bool {
    plan.receiver(receiver).is_some_and(|it| it.integrations.is_empty())
}

/// Each entry that sends to Alertmanagers with this plan relabels the alert in its own way.
fn alertmanager_routes(
    plan: &Arc<Plan>,
    stored: Option<&LabelSet>,
    paging: Option<&Paging>,
) -> Value {
    let entries = paging.into_iter().flat_map(Paging::entries);
    let entries = entries.filter(|entry| entry.plans().contains(plan));
    let received = entries.filter_map(|entry| entry.receives(stored?));
    routes(
        plan,
        Root::Main,
        received,
        paging.filter(|paging| paging.flags().pagers.regex().is_some()),
    )
}

/// With `paging`, each route says whether it leads to a pager.
fn routes(
    plan: &Plan,
    root: Root,
    alerts: impl IntoIterator<Item = LabelSet>,
    paging: Option<&Paging>,
) -> Value {
    let matched = alerts.into_iter().flat_map(|labels| plan.routes.matching_in(root, &labels));
    let matched = matched.filter_map(|index| plan.routes.get(index)).map(|route| &route.id);
    json!({ "tree": tree(plan, plan.routes.of(root).start, paging), "matched": matched.collect::<Vec<_>>() })
}

/// Reads `=` matchers as a label set.
fn labels(matchers: &[Matcher]) -> Result<LabelSet, String> {
    if let Some(other) = matchers.iter().find(|matcher| matcher.kind() != MatchType::Equal) {
        return Err(format!("{other} is not a label. Write the alert's labels as name=\"value\"."));
    }
    // A push has no empty labels, so an external label would replace one.
    let labels = matchers.iter().filter(|matcher| !matcher.value().is_empty());
    Ok(labels.map(|matcher| (matcher.name(), matcher.value())).collect())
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
        "discards": discards(plan, &options.receiver),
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
