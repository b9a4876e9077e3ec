//! `tocsin audit`, and the same answers from a running sidecar.

mod arrival;
mod breaks;
mod engines;
mod first_minutes;
mod losses;
mod problems;
mod reading;
mod sidecar;

use serde_json::{Value, json};
use tokio::process::Command;

use crate::harness::{MockServer, ago, binary, ok};

const RECEIVERS: &str = "receivers:
- {name: nobody}
- {name: oncall, pagerduty_configs: [{routing_key: k, url: 'http://127.0.0.1:1/'}]}
- {name: dba, opsgenie_configs: [{api_key: k, api_url: 'http://127.0.0.1:1/'}]}
- {name: chat, slack_configs: [{api_url: 'http://127.0.0.1:1/'}]}
- {name: teams, msteamsv2_configs: [{webhook_url: 'http://127.0.0.1:1/'}]}
- {name: db-sms, webhook_configs: [{url: 'http://127.0.0.1:1/'}]}
- {name: Phones (EU), webhook_configs: [{url: 'http://127.0.0.1:1/'}]}
";
const CRITICAL: &str = "{matchers: [severity=critical], receiver: oncall}";

/// An `alertmanager.yml` whose root route has this receiver and these children.
fn config(root: &str, routes: &[&str]) -> String {
    format!("route: {{receiver: {root}, routes: [{}]}}\n{RECEIVERS}", routes.join(", "))
}

/// Turns `Name a=b c=d` into a rule as Prometheus lists it.
fn rule(text: &str) -> Value {
    let labels: Value = text.split(' ').filter_map(|pair| pair.split_once('=')).collect();
    let name = text.split(' ').next();
    json!({ "type": "alerting", "name": name, "labels": labels, "health": "ok", "state": "inactive" })
}

/// What a mock Prometheus and its mock Alertmanager report.
#[derive(Clone, Default)]
struct Setup {
    config: String,
    rules: Vec<Value>,
    /// Keys of Prometheus's `alerting` section.
    alerting: &'static str,
    alerts: Vec<Value>,
    silences: Vec<Value>,
    /// Of Alertmanager, and of Prometheus.
    metrics: &'static str,
    engine_metrics: &'static str,
    /// Prometheus's.
    flags: Value,
    /// Whether Alertmanager has no alerts, and whether Prometheus counts errors for it.
    lacks_alerts: bool,
    has_push_errors: bool,
    /// In seconds, of Prometheus and of Alertmanager.
    uptimes: [i64; 2],
}

impl Setup {
    fn new(root: &str, routes: &[&str], rules: &[&str]) -> Self {
        let rules = rules.iter().map(|text| rule(text)).collect();
        Self { config: config(root, routes), rules, ..Self::default() }
    }

    async fn alertmanager(&self) -> MockServer {
        let setup = self.clone();
        MockServer::start(move |request| match request.uri.path() {
            "/api/v2/status" => ok(
                json!({ "config": { "original": setup.config }, "uptime": ago(setup.uptimes[1]) })
                    .to_string(),
            ),
            "/api/v2/silences" => ok(json!(setup.silences).to_string()),
            "/api/v2/alerts" if setup.lacks_alerts => ok("[]"),
            "/api/v2/alerts" => ok(json!(setup.alerts).to_string()),
            "/metrics" => ok(setup.metrics),
            _ => (404, Vec::new(), String::new()),
        })
        .await
    }

    async fn prometheus(&self, targets: &[String]) -> MockServer {
        let Self {
            rules, alerting, alerts, has_push_errors, uptimes, engine_metrics, flags, ..
        } = self.clone();
        let errors = format!(
            "prometheus_notifications_errors_total{{alertmanager=\"http://{}/api/v2/alerts\"}} {}\n{engine_metrics}",
            targets.first().map_or("am", String::as_str),
            u8::from(has_push_errors)
        );
        let target = |address| json!({ "url": format!("http://{address}/api/v2/alerts") });
        let targets = Value::from_iter(targets.iter().map(target));
        let yaml = format!("global: {{external_labels: {{site: eu}}}}\nalerting: {{{alerting}}}");
        MockServer::start(move |request| {
            let data = match request.uri.path() {
                "/-/ready" => return ok(""),
                "/metrics" => return ok(errors.clone()),
                "/api/v1/status/flags" => flags.clone(),
                "/api/v1/status/runtimeinfo" => json!({ "startTime": ago(uptimes[0]) }),
                "/api/v1/status/config" => json!({ "yaml": yaml }),
                "/api/v1/rules" => json!({ "groups": [{ "rules": rules }] }),
                "/api/v1/alerts" => json!({ "alerts": alerts }),
                "/api/v1/alertmanagers" => json!({ "activeAlertmanagers": targets }),
                _ => return (404, Vec::new(), String::new()),
            };
            ok(json!({ "data": data }).to_string())
        })
        .await
    }

    async fn audit(&self, flags: &[&str]) -> Printed {
        let alertmanager = self.alertmanager().await;
        let prometheus = self.prometheus(&[alertmanager.address()]).await;
        let mut printed = audit(&prometheus.address(), flags).await;
        printed.text = printed.text.replace(&prometheus.address(), "prometheus");
        printed
    }
}

struct Printed {
    code: Option<i32>,
    /// Standard output, and then standard error.
    text: String,
}

impl Printed {
    /// Any run of white space counts as one space.
    #[track_caller]
    fn assert(&self, code: i32, parts: &[&str]) {
        let words = Vec::from_iter(self.text.split_whitespace()).join(" ");
        for part in parts {
            assert!(words.contains(part), "{part:?} is not in:\n{}", self.text);
        }
        assert_eq!(self.code, Some(code), "{}", self.text);
    }

    fn problems(&self) -> Vec<&str> {
        self.text.lines().filter(|line| line.starts_with(['✗', '!'])).collect()
    }

    fn json(&self) -> Value {
        serde_json::from_str(&self.text).expect(&self.text)
    }
}

async fn audit(prometheus: &str, flags: &[&str]) -> Printed {
    run(&[&["audit", &format!("--prometheus.url=http://{prometheus}")], flags].concat()).await
}

/// Runs tocsin in an empty directory, which must stay empty.
async fn run(arguments: &[&str]) -> Printed {
    let directory = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(binary());
    command.args(arguments).current_dir(&directory).env("TOCSIN_URL", "http://127.0.0.1:1");
    let output = command.kill_on_drop(true).output().await.expect("the binary");
    assert_eq!(std::fs::read_dir(&directory).expect("a directory").count(), 0);
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
    Printed { code: output.status.code(), text }
}
