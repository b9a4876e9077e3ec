//! `POST /api/v1/preview/config`: which of the last day's alerts another `alertmanager.yml` would
//! route differently.
//!
//! The configuration is only parsed. It is not saved, sends no notifications, and the files that it
//! refers to are not opened.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode};
use hyper::body::Body;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::error::{error_response, history_error, shutting_down};
use crate::api::http::query::{MATCH_TIMEOUT, run_query};
use crate::api::http::request_body::BodyLimits;
use crate::api::http::response::{self, Response};
use crate::config::AlertmanagerFile;
use crate::daemon::Handle;
use crate::engine::{Plan, PlanDefinition, StatusView};
use crate::history::History;
use crate::model::{Fingerprint, LabelSet, MatcherMode};

/// Twice the size limit of a Kubernetes ConfigMap.
const MAX_BODY_BYTES: usize = 2 << 20;
const DAY: Duration = Duration::from_hours(24);
const MAX_CHANGES: usize = 100;

#[derive(Deserialize)]
struct PreviewRequest {
    /// The content of the `alertmanager.yml`.
    config: String,
}

pub(crate) async fn post<B>(
    daemon: &Handle,
    limits: &BodyLimits,
    request: Request<B>,
    mode: MatcherMode,
) -> Response
where
    B: Body<Data = Bytes> + Unpin + Send,
    B::Error: std::fmt::Display,
{
    let body = match limits.at_most(MAX_BODY_BYTES).read(request).await {
        Ok(body) => body,
        Err(error) => return *error_response(error.status(), &error.to_string()),
    };

    let Some(live) = daemon.live().await else { return *shutting_down() };
    let history = daemon.history().cloned();
    let result = run_query(move || {
        let bad = |error: &dyn std::fmt::Display| {
            error_response(StatusCode::BAD_REQUEST, &error.to_string())
        };
        let preview: PreviewRequest =
            serde_json::from_str(&crate::model::decode_text(body.as_ref()).0)
                .map_err(|error| bad(&error))?;
        let file =
            AlertmanagerFile::parse_untrusted(Path::new("alertmanager.yml"), &preview.config, mode);
        let file = file.map_err(|error| bad(&error))?;

        let Some(delivery) = &live.delivery else {
            return Err(error_response(
                StatusCode::NOT_FOUND,
                "No alertmanager.yml is loaded, so there are no routes.",
            ));
        };
        let before = delivery.plan();
        let notices = &file.remarks.warnings;
        let after = Plan::new(PlanDefinition::from_config(&file, before.options().clone()));
        let after = after.map_err(|error| bad(&error))?;

        let mut report = compare(before, &after, &live, history.as_ref())?;
        report["warnings"] = notices.iter().map(ToString::to_string).collect();
        Ok(report.to_string())
    });

    match result.await {
        Ok(body) => response::json(StatusCode::OK, body),
        Err(rejection) => *rejection,
    }
}

/// Routes the firing alerts and those of the last day through both plans.
fn compare(
    before: &Plan,
    after: &Plan,
    live: &StatusView,
    history: Option<&History>,
) -> Result<Value, Box<Response>> {
    let mut comparison = Comparison::new(before, after);
    let mut known = HashSet::with_capacity(live.alerts.len());
    for alert in live.alerts.iter().map(|live| &live.alert) {
        known.insert(alert.fingerprint());
        comparison.add(alert.fingerprint(), &alert.labels);
    }

    if let Some(history) = history {
        let visited = history.visit_since(live.at - DAY, |fingerprint, labels| {
            if !known.contains(&fingerprint) {
                comparison.add(fingerprint, labels);
            }
        });
        visited.map_err(|error| history_error(&error))?;
    }

    if comparison.started.elapsed() > MATCH_TIMEOUT {
        return Err(error_response(
            StatusCode::BAD_REQUEST,
            "matching the routes timed out; use simpler regular expressions",
        ));
    }
    Ok(comparison.into_json())
}

type Names = Vec<Arc<str>>;

struct Comparison<'a> {
    before: &'a Plan,
    after: &'a Plan,
    started: Instant,
    alerts: usize,
    /// The number of alerts per receiver, before and after.
    receivers: BTreeMap<Arc<str>, [usize; 2]>,
    /// The rerouted alerts, keyed by name, old receivers and new receivers. The value is their
    /// count and one example.
    changes: BTreeMap<(Box<str>, Names, Names), (usize, Fingerprint)>,
}

impl<'a> Comparison<'a> {
    fn new(before: &'a Plan, after: &'a Plan) -> Self {
        let receivers = BTreeMap::new();
        let changes = BTreeMap::new();
        Self { before, after, started: Instant::now(), alerts: 0, receivers, changes }
    }

    /// Does nothing after [`MATCH_TIMEOUT`], because the request will fail.
    fn add(&mut self, fingerprint: Fingerprint, labels: &LabelSet) {
        if self.started.elapsed() > MATCH_TIMEOUT {
            return;
        }
        self.alerts += 1;
        let both = [self.before, self.after].map(|plan| notified(plan, labels));
        for (index, names) in both.iter().enumerate() {
            for name in names {
                self.receivers.entry(Arc::clone(name)).or_default()[index] += 1;
            }
        }
        let [before, after] = both;
        if before != after {
            let name = labels.get("alertname").unwrap_or_default().into();
            self.changes.entry((name, before, after)).or_insert((0, fingerprint)).0 += 1;
        }
    }

    /// Lists the changes that leave alerts without a receiver first, then those that affect the
    /// most alerts.
    fn into_json(self) -> Value {
        let receivers = self.receivers.iter();
        let receivers = receivers.map(
            |(name, [before, after])| json!({ "name": name, "before": before, "after": after }),
        );
        let mut changes: Vec<_> = self.changes.iter().collect();
        changes.sort_by_key(|((_, _, after), (alerts, _))| (!after.is_empty(), Reverse(*alerts)));
        let shown = changes.iter().take(MAX_CHANGES).map(
            |((name, before, after), (alerts, fingerprint))| {
                json!({
                    "alertname": name,
                    "alerts": alerts,
                    "fingerprint": fingerprint,
                    "before": before,
                    "after": after,
                })
            },
        );
        json!({
            "alerts": self.alerts,
            "receivers": receivers.collect::<Vec<_>>(),
            "changes": shown.collect::<Vec<_>>(),
            "more": changes.len().saturating_sub(MAX_CHANGES),
        })
    }
}

/// Returns the distinct receivers of an alert that have at least one integration.
fn notified(plan: &Plan, labels: &LabelSet) -> Names {
    let mut names = plan.receivers_of(labels);
    names.retain(|name| {
        plan.receiver(name).is_some_and(|receiver| !receiver.integrations.is_empty())
    });
    names.sort_unstable();
    names.dedup();
    names
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::Options;

    fn plan(routes: &str) -> Plan {
        let receivers: Vec<String> = ["a", "b"]
            .map(|name| format!("{{name: {name}, webhook_configs: [{{url: 'http://x/'}}]}}"))
            .into();
        let text = format!(
            "route: {{receiver: a, routes: [{routes}]}}\nreceivers: [{}, {{name: none}}]\n",
            receivers.join(", ")
        );
        let file =
            AlertmanagerFile::parse_untrusted(Path::new("a.yml"), &text, MatcherMode::default())
                .unwrap();
        Plan::new(PlanDefinition::from_config(&file, Options::default())).unwrap()
    }

    #[test]
    fn lists_alerts_that_lose_all_receivers_first() {
        let before = plan("{matchers: [team=x], receiver: b}");
        let after = plan(
            "{matchers: [team=x], receiver: none}, {matchers: [team=y], receiver: a, continue: true}, \
             {matchers: [team=y], receiver: b}",
        );
        let mut comparison = Comparison::new(&before, &after);
        for (number, team) in (0..).zip(["x", "y", "y", "z"]) {
            let labels = LabelSet::from_iter([("alertname", "Down"), ("team", team)]);
            comparison.add(Fingerprint(number), &labels);
        }
        let shown = comparison.into_json();
        let change = |alerts: u32, first: u64, before: &[&str], after: &[&str]| {
            let fingerprint = Fingerprint(first);
            json!({"alertname": "Down", "alerts": alerts, "fingerprint": fingerprint, "before": before, "after": after})
        };
        let expected = [change(1, 0, &["b"], &[]), change(2, 1, &["a"], &["a", "b"])];
        assert_eq!(shown["changes"], json!(expected));
        let receivers =
            json!([{"name": "a", "before": 3, "after": 3}, {"name": "b", "before": 1, "after": 2}]);
        assert_eq!((&shown["alerts"], &shown["receivers"]), (&json!(4), &receivers));
    }
}
