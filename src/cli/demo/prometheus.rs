//! The API of the demo's rule engine: as much of Prometheus's as the sidecar and `tocsin audit` read.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::{Value, json};

use crate::model::LabelSet;

pub(super) const EXTERNAL_URL: &str = "http://prometheus.example.org";

/// The labels and the relabeling of the demo's `prometheus.yml`, as Prometheus prints them.
const CONFIG: &str = "\
global:
  external_labels: {cluster: example}
alerting:
  alert_relabel_configs:
  - {source_labels: [severity], separator: ;, regex: debug, replacement: $1, action: drop}
";

#[derive(Default)]
pub(super) struct Prometheus(Mutex<State>);

#[derive(Default)]
struct State {
    targets: Vec<SocketAddr>,
    /// The name and the severity of each.
    rules: HashSet<LabelSet>,
    firing: HashSet<LabelSet>,
}

impl Prometheus {
    /// Lists `address` among its Alertmanagers.
    pub(super) fn add_target(&self, address: SocketAddr) {
        self.state().targets.push(address);
    }

    /// Records the evaluation of an alert's rule.
    pub(super) fn evaluated(&self, alert: LabelSet, fires: bool) {
        let mut state = self.state();
        state.rules.insert(rule_of(&alert));
        if fires {
            state.firing.insert(alert);
        } else {
            state.firing.remove(&alert);
        }
    }

    /// The body of the response to a GET request, if the path exists.
    pub(super) fn get(&self, path: &str) -> Option<String> {
        let state = self.state();
        let data = match path {
            "/-/ready" => return Some(String::new()),
            "/api/v1/status/config" => json!({ "yaml": CONFIG }),
            "/api/v1/status/flags" => {
                json!({ "web.external-url": EXTERNAL_URL, "rules.alert.resend-delay": "1m" })
            }
            "/api/v1/alertmanagers" => {
                let target = |address| json!({ "url": format!("http://{address}/api/v2/alerts") });
                json!({ "activeAlertmanagers": Value::from_iter(state.targets.iter().map(target)) })
            }
            "/api/v1/rules" => {
                let rules = Value::from_iter(state.rules.iter().map(|rule| state.describe(rule)));
                json!({ "groups": [{ "interval": 1, "rules": rules }] })
            }
            "/api/v1/alerts" => {
                let alert = |labels| json!({ "labels": labels, "state": "firing" });
                json!({ "alerts": Value::from_iter(state.firing.iter().map(alert)) })
            }
            _ => return None,
        };
        Some(json!({ "status": "success", "data": data }).to_string())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn describe(&self, rule: &LabelSet) -> Value {
        let fires = self.firing.iter().any(|alert| rule_of(alert) == *rule);
        json!({
            "type": "alerting",
            "name": rule.get("alertname"),
            "labels": { "severity": rule.get("severity") },
            "health": "ok",
            "state": if fires { "firing" } else { "inactive" },
        })
    }
}

fn rule_of(alert: &LabelSet) -> LabelSet {
    alert.only(|name| matches!(name, "alertname" | "severity"))
}
