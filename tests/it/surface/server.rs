//! Routes, JSON fields, metrics and exit codes, observed on a server with an alert in every state.

use regex::Regex;
use serde_json::Value;

use super::{Facts, command_line, fixtures, run};
use crate::harness::{Reply, Sink, Tocsin, TocsinBuilder, eventually, free_addr};

/// Labels whose values depend on the machine or the release.
const VARIABLE_LABELS: [&str; 7] =
    ["alertmanager", "config", "goarch", "goversion", "peer", "revision", "version"];

pub(super) async fn facts() -> Facts {
    let commands = command_line::facts().await;
    let mut scenario = Scenario::start().await;
    scenario.wait_until_settled().await;
    let mut facts = Facts::new();
    let probes = std::fs::read_to_string(fixtures().join("probes.txt")).expect("the probes");
    for probe in probes.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match probe.strip_prefix("tocsin ") {
            Some(arguments) => {
                let name = arguments.split(' ').next().expect("an argument");
                if name.starts_with('-') || commands.contains(&format!("command tocsin {name}")) {
                    scenario.add_command(&mut facts, probe).await;
                }
            }
            None => scenario.add_request(&mut facts, probe).await,
        }
    }
    add_metrics(&mut facts, &scenario.tocsin.get("/metrics").await.expect("metrics"));
    for (name, sink) in [("forwarded", &scenario.alertmanager), ("webhook", &scenario.receiver)] {
        sink.bodies()
            .iter()
            .for_each(|body| scenario.add_fields(&mut facts, &format!("json {name} "), body));
    }
    facts.insert(format!(
        "exit on SIGTERM: {}",
        scenario.tocsin.stop().await.expect("an exit code")
    ));
    facts
}

struct Scenario {
    tocsin: Tocsin,
    alertmanager: Sink,
    receiver: Sink,
    /// The values of `$SILENCE` and the other variables of the probes.
    variables: Vec<(&'static str, String)>,
}

impl Scenario {
    async fn start() -> Self {
        let (alertmanager, receiver) = (Sink::start().await, Sink::start().await);
        alertmanager.set_reply(Reply::Reject("Rejected".to_owned()));
        receiver.set_reply_at("/broken", Reply::Status(400));
        let mut builder = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
            .flag("--config.file=alertmanager.yml")
            .flag("--config.file=tocsin.yml")
            .flag("--delivery.local=always")
            .flag("--enable-feature=event-recorder")
            .flag(format!("--cluster.listen-address={}", free_addr()))
            .flag("--cluster.gossip-interval=10ms");
        for entry in std::fs::read_dir(fixtures().join("files")).expect("the files") {
            let entry = entry.expect("a file");
            let text = std::fs::read_to_string(entry.path()).expect("UTF-8");
            let text = text.replace("$RECEIVER", &receiver.address().to_string());
            builder = builder.file(entry.file_name().to_str().expect("a name"), text);
        }
        let tocsin = builder.start().await;
        let variables = vec![("$URL", tocsin.url(""))];
        let mut scenario = Self { tocsin, alertmanager, receiver, variables };

        let silence =
            scenario.send("POST /api/v2/silences silence.json").await.json::<Value>().await;
        scenario.define("$SILENCE", &silence.expect("JSON")["silenceID"]);
        assert_eq!(scenario.send("POST /api/v2/alerts alerts.json").await.status(), 200);
        let notified = scenario.tocsin.json("/api/v2/alerts?filter=alertname=Notified").await;
        scenario.define("$FINGERPRINT", &notified[0]["fingerprint"]);
        scenario
    }

    fn define(&mut self, variable: &'static str, value: &Value) {
        self.variables.push((variable, value.as_str().expect(variable).to_owned()));
    }

    async fn wait_until_settled(&mut self) {
        let tocsin = &self.tocsin;
        self.receiver.wait_for_body(|body| body["commonLabels"]["alertname"] == "Notified").await;
        self.alertmanager.wait_for(5).await;
        eventually("a failed notification and a rejected alert", || async {
            let failed = tocsin.metric("alertmanager_notifications_failed_total", &[]).await?;
            (failed > 0.0 && tocsin.get("/api/v1/queues").await?.contains("Rejected")).then_some(())
        })
        .await;
        if self.send("GET /api/v1/history").await.status() == 404 {
            return;
        }
        let mut id = Value::Null;
        for outcome in ["failed", "silenced", "inhibited", "muted", "notified"] {
            id = eventually(&format!("{outcome} in the history"), || async {
                let found = tocsin.json(&format!("/api/v1/history?outcome={outcome}")).await;
                found.pointer("/events/0/id").cloned()
            })
            .await;
        }
        self.variables.push(("$NOTIFICATION", id.to_string()));
    }

    fn expand(&self, probe: &str) -> String {
        self.variables
            .iter()
            .fold(probe.to_owned(), |text, (variable, value)| text.replace(variable, value))
    }

    /// Sends `METHOD PATH [BODY_FILE] [HEADER:VALUE]`.
    async fn send(&self, probe: &str) -> reqwest::Response {
        let probe = self.expand(probe);
        let mut words = probe.split(' ');
        let method = words.next().and_then(|method| method.parse().ok()).expect("a method");
        let mut request = self.tocsin.request(method, words.next().expect("a path"));
        for word in words {
            request = match word.split_once(':') {
                Some((name, value)) => request.header(name, value),
                None => {
                    let body = std::fs::read(self.tocsin.directory().join(word)).expect("a body");
                    request.header("content-type", "application/json").body(body)
                }
            };
        }
        request.send().await.expect("a response")
    }

    async fn add_request(&self, facts: &mut Facts, probe: &str) {
        let response = self.send(probe).await;
        if response.status() == 404 {
            return;
        }
        facts.insert(format!("route {probe}: {}", response.status().as_u16()));
        if let Some(origin) = response.headers().get("access-control-allow-origin") {
            facts.insert(format!("cors {probe}: {origin:?}"));
        }
        self.add_json(facts, probe, &response.bytes().await.expect("a body"));
    }

    async fn add_command(&self, facts: &mut Facts, probe: &str) {
        let output =
            run(self.tocsin.directory(), &self.expand(probe.trim_start_matches("tocsin"))).await;
        facts.insert(format!("exit {probe}: {}", output.status.code().expect("an exit code")));
        self.add_json(facts, probe, &output.stdout);
    }

    fn add_json(&self, facts: &mut Facts, probe: &str, body: &[u8]) {
        // The OpenAPI document describes the API; its wording is not part of it.
        if let Some(json) =
            serde_json::from_slice(body).ok().filter(|json: &Value| json.get("swagger").is_none())
        {
            self.add_fields(facts, &format!("json {probe} "), &json);
        }
    }

    /// Adds the path of every field, with its type unless it is null.
    fn add_fields(&self, facts: &mut Facts, path: &str, value: &Value) {
        let kind = match value {
            Value::Null => return,
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(items) => {
                items.iter().for_each(|item| self.add_fields(facts, &format!("{path}[]"), item));
                "array"
            }
            Value::Object(fields) => {
                for (name, field) in fields {
                    let variable = self.variables.iter().find(|(_, value)| value == name);
                    let path = format!(
                        "{path}.{}",
                        variable.map_or(name.as_str(), |(variable, _)| variable)
                    );
                    self.add_fields(facts, &path, field);
                    facts.insert(path);
                }
                "object"
            }
        };
        facts.insert(format!("{path}: {kind}"));
    }
}

fn add_metrics(facts: &mut Facts, exposition: &str) {
    let label = Regex::new(r#"(\w+)="([^"]*)""#).expect("a regex");
    for line in exposition.lines() {
        if let Some(name_and_type) = line.strip_prefix("# TYPE ") {
            facts.insert(format!("metric {name_and_type}"));
        } else if let Some((name, labels)) = line.split_once('{').filter(|_| !line.starts_with('#'))
        {
            let labels: Vec<[&str; 2]> =
                label.captures_iter(labels).map(|found| found.extract().1).collect();
            for [label, value] in labels {
                let value = if VARIABLE_LABELS.contains(&label) { "*" } else { value };
                facts.insert(format!("metric {name} {label}={value}"));
            }
        }
    }
}
