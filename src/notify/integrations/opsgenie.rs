//! Opsgenie: creates, updates and closes alerts through the Alert API.

use std::collections::BTreeMap;

use ::http::{HeaderValue, Method, header};
use serde::Serialize;
use url::Url;

use crate::config::Secret;
use crate::config::alertmanager::OpsGenieConfig;
use crate::net::Response;
use crate::notify::attempt::{Attempt, Part};
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::limit::Limit;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::{Service, append_path, json_request, secret_header};
use crate::notify::truncate;
use crate::notify::warning::WarningKind;

const MESSAGE_LIMIT: Limit = Limit::Chars(130);
const DESCRIPTION_LIMIT: Limit = Limit::Chars(15_000);
const NOTE_LIMIT: Limit = Limit::Chars(25_000);
/// For all names and values together.
const MAX_DETAILS_CHARS: usize = 8000;

#[derive(Debug)]
pub(super) struct OpsGenie {
    service: Service,
    api_key: SecretField,
    api_url: Url,
    message: Field,
    description: Field,
    source: Field,
    details: Vec<(String, Field)>,
    entity: Field,
    responders: Vec<[Field; 4]>,
    actions: Field,
    tags: Field,
    note: Field,
    priority: Field,
    update_alerts: bool,
}

impl OpsGenie {
    pub(super) fn new(config: &OpsGenieConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        let responders = config.responders.iter().enumerate();
        let responders = responders.map(|(index, responder)| {
            let texts = [&responder.id, &responder.name, &responder.username, &responder.kind];
            let mut keys = ["id", "name", "username", "type"].into_iter();
            texts.map(|text| {
                let key = keys.next().unwrap_or_default();
                build.text(&format!("responders[{index}].{key}"), text)
            })
        });
        let responders = responders.collect();

        let details = config.details.iter();
        let details = details
            .map(|(name, text)| (name.clone(), build.text(&format!("details.{name}"), text)))
            .collect();

        Ok(Self {
            service: build.service(ResponsePolicy::default())?,
            api_key: build.secret_template("api_key", &config.api_key),
            api_url: build.url("api_url", &config.api_url)?,
            message: build.text("message", &config.message),
            description: build.text("description", &config.description),
            source: build.text("source", &config.source),
            details,
            entity: build.text("entity", &config.entity),
            responders,
            actions: build.text("actions", &config.actions),
            tags: build.text("tags", &config.tags),
            note: build.text("note", &config.note),
            priority: build.text("priority", &config.priority),
            update_alerts: config.update_alerts,
        })
    }

    /// The common labels and the configured `details`. If they exceed the limit, the longest values
    /// are truncated to equal shares of it.
    fn details(&self, attempt: &mut Attempt) -> BTreeMap<String, String> {
        if !attempt.includes("details", Part::Routing) {
            return BTreeMap::new();
        }

        let labels = attempt.data().common_labels.pairs();
        let mut details: BTreeMap<String, String> =
            labels.map(|(name, value)| (name.to_string(), value.to_string())).collect();
        for (name, field) in &self.details {
            details.insert(name.clone(), attempt.render(field));
        }
        details.retain(|_, value| attempt.has_room_for(value));

        let names: usize = details.keys().map(|name| name.chars().count()).sum();
        let mut chars_left = MAX_DETAILS_CHARS.saturating_sub(names);
        let mut values: Vec<_> =
            details.values_mut().map(|value| (value.chars().count(), value)).collect();
        // Shortest first, so that the longer values get what the shorter ones leave of their
        // shares.
        values.sort_by_key(|(length, _)| *length);
        for (remaining, (length, value)) in (1..=values.len()).rev().zip(values) {
            let share = chars_left / remaining;
            if length > share {
                *value = truncate::chars(value, share);
                let warning = format!("details were truncated to {MAX_DETAILS_CHARS} characters");
                attempt.warn(WarningKind::Truncated, warning);
            }
            chars_left -= length.min(share);
        }

        details
    }

    fn create(&self, attempt: &mut Attempt) -> Create {
        let details = self.details(attempt);
        let responders = self.responders.iter().flat_map(|responder| {
            let [id, name, username, kind] =
                responder.each_ref().map(|field| attempt.render(field));
            Responder { id, name, username, kind }.expand()
        });
        let responders = responders.collect();

        let message = attempt.render_title_within(&self.message, MESSAGE_LIMIT);
        let note = attempt.render_optional(&self.note);
        let normalize = |text: &str| text.trim().to_uppercase();
        let mut tags = split(&attempt.render(&self.tags));
        tags.retain(|tag| attempt.keeps_routing("tags", tag));

        Create {
            alias: attempt.key_hash(),
            source: attempt.render(&self.source),
            responders,
            tags,
            note: attempt.truncate(&self.note, note, NOTE_LIMIT),
            priority: attempt.render_choice(
                &self.priority,
                normalize,
                OpsGenieConfig::PRIORITIES,
                "",
            ),
            entity: attempt.render_routing(&self.entity),
            actions: split(&attempt.render_optional(&self.actions)),
            message: attempt.or_headline(&self.message, message),
            details,
            description: attempt.render_optional_body(&self.description, DESCRIPTION_LIMIT),
        }
    }

    async fn call<T: Serialize + Sync>(
        &self,
        attempt: &Attempt,
        authorization: &HeaderValue,
        (method, path): (Method, &str),
        body: &T,
    ) -> Result<Response, Failure> {
        let mut request = json_request(method, append_path(&self.api_url, path).as_str(), body)?;
        request.headers.insert(header::AUTHORIZATION, authorization.clone());
        self.service.send(attempt, request).await
    }
}

impl Notifier for OpsGenie {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let key = attempt.secret(&self.api_key).await?;
        let credentials = Secret::new(&format!("GenieKey {}", key.expose().trim()));
        let authorization = secret_header(&credentials, "api_key")?;
        let alias = attempt.key_hash();

        if !attempt.is_firing() {
            let close = Close { source: attempt.render(&self.source) };
            let path = format!("v2/alerts/{alias}/close?identifierType=alias");
            let response =
                self.call(attempt, &authorization, (Method::POST, &path), &close).await?;
            return Ok(response.into());
        }

        let create = attempt.fit(|attempt| Ok(self.create(attempt)))?;
        let response =
            self.call(attempt, &authorization, (Method::POST, "v2/alerts"), &create).await?;

        // The minimal message must not replace a full one.
        if self.update_alerts && !attempt.is_last_resort() {
            let path = format!("v2/alerts/{alias}/message?identifierType=alias");
            let update = UpdateMessage { message: create.message };
            self.call(attempt, &authorization, (Method::PUT, &path), &update).await?;
            let path = format!("v2/alerts/{alias}/description?identifierType=alias");
            let update = UpdateDescription { description: create.description };
            self.call(attempt, &authorization, (Method::PUT, &path), &update).await?;
        }

        Ok(response.into())
    }
}

/// Splits a comma-separated list, dropping empty items.
fn split(text: &str) -> Vec<String> {
    text.trim().split(',').filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

#[derive(Debug, Serialize)]
struct Create {
    alias: String,
    message: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    details: BTreeMap<String, String>,
    source: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    responders: Vec<Responder>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    note: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    priority: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    entity: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    actions: Vec<String>,
}

#[derive(Debug, Default, Serialize)]
struct Responder {
    #[serde(skip_serializing_if = "String::is_empty")]
    id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    username: String,
    #[serde(rename = "type")]
    kind: String,
}

impl Responder {
    /// Expands a `teams` responder into one responder per team, and drops an empty responder.
    fn expand(self) -> Vec<Self> {
        let Self { id, name, username, kind } = &self;
        if [id, name, username, kind].iter().all(|text| text.is_empty()) {
            return Vec::new();
        }
        if kind != "teams" {
            return vec![self];
        }
        let teams = split(name).into_iter();
        teams.map(|name| Self { name, kind: "team".to_owned(), ..Self::default() }).collect()
    }
}

#[derive(Debug, Serialize)]
struct Close {
    source: String,
}

#[derive(Debug, Serialize)]
struct UpdateMessage {
    #[serde(skip_serializing_if = "String::is_empty")]
    message: String,
}

#[derive(Debug, Serialize)]
struct UpdateDescription {
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
}

#[cfg(test)]
mod tests {
    use crate::notify::testing::{self, firing, resolved, with_long_text};

    const MINIMAL_CONFIG: &str = "opsgenie_configs: [{api_key: k3y-hunter2, api_url: '$URL/og'}]";
    const HASH: &str = "9f2a099adf99adbf3e1d24abbd84835468e75b8b96fca010db3f2b763340e4c1";

    /// The expected request was captured from Alertmanager 0.33.1.
    #[tokio::test]
    async fn creates_and_updates() {
        let yaml = "opsgenie_configs:\n- {api_key: KEY, api_url: '$URL/og', tags: ' a, b,,c ', update_alerts: true, \
                    responders: [{name: 'a,b', type: teams}, {id: x, type: user}]}";
        let sent = testing::send(yaml, firing()).await;
        let requests: Vec<String> = sent
            .seen
            .iter()
            .map(|seen| {
                assert_eq!(seen.header("authorization"), Some("GenieKey KEY"));
                assert_eq!(seen.header("content-type"), Some("application/json"));
                assert_eq!(seen.header("user-agent"), Some("Alertmanager/0.35.0"));
                format!("{} {} {}", seen.method, seen.uri, String::from_utf8_lossy(&seen.body))
            })
            .collect();
        let description = concat!(
            r#""CPU ☃ is \"hot\"\nAlerts Firing:\nLabels:\n - alertname = HighCPU\n - cluster = \u003ceu\u003e\n"#,
            r#" - severity = critical\nAnnotations:\n - summary = CPU ☃ is \"hot\"\n"#,
            r#"Source: http://prom/graph?g0.expr=a\u0026b\n\n""#
        );
        let create = format!(
            concat!(
                r#"POST /og/v2/alerts {{"alias":"{}","message":"[FIRING:1] HighCPU (\u003ceu\u003e critical)","#,
                r#""description":{},"details":{{"alertname":"HighCPU","cluster":"\u003ceu\u003e","severity":"critical"}},"#,
                r#""source":"http://am.example/#/alerts?receiver=team","#,
                r#""responders":[{{"name":"a","type":"team"}},{{"name":"b","type":"team"}},{{"id":"x","type":"user"}}],"#,
                r#""tags":["a"," b","c"]}}"#
            ),
            HASH, description
        );
        let message = format!(
            "PUT /og/v2/alerts/{HASH}/message?identifierType=alias \
             {{\"message\":\"[FIRING:1] HighCPU (\\u003ceu\\u003e critical)\"}}\n"
        );
        let described = format!(
            "PUT /og/v2/alerts/{HASH}/description?identifierType=alias {{\"description\":{description}}}\n"
        );
        assert_eq!(requests, [format!("{create}\n"), message, described]);
    }

    #[tokio::test]
    async fn the_documented_jira_service_management_config_works() {
        let page = include_str!("../../../docs/reference/receivers.md");
        let (_, section) = page.split_once("## Moving from Opsgenie").unwrap();
        let yaml = section.split("```").nth(1).unwrap().trim_start_matches("yaml\n");
        let yaml = yaml.replace("https://api.atlassian.com", "$URL");
        for (notification, path) in
            [(firing(), String::new()), (resolved(), format!("/{HASH}/close?identifierType=alias"))]
        {
            let sent = testing::send(&yaml, notification).await;
            sent.post(&format!("/jsm/ops/integration/v2/alerts{path}"), "application/json");
            assert_eq!(sent.seen[0].header("authorization"), Some("GenieKey KEY"));
        }
    }

    #[tokio::test]
    async fn closes() {
        let sent = testing::send(MINIMAL_CONFIG, resolved()).await;
        sent.post(&format!("/og/v2/alerts/{HASH}/close?identifierType=alias"), "application/json");
        assert_eq!(sent.body(), "{\"source\":\"http://am.example/#/alerts?receiver=team\"}\n");
    }

    #[tokio::test]
    async fn every_config_key_is_applied() {
        let yaml = "opsgenie_configs:\n- {api_key: '{{ .Status }} ', api_url: '$URL', message: '{{ .CommonAnnotations.text }}', \
                    description: d, source: s, details: {cluster: '{{ .Status }}', x: y}, entity: e, note: n, \
                    priority: P1, actions: 'a,b', responders: [{username: u, type: '{{ \"user\" }}'}]}";
        let sent = testing::send(yaml, with_long_text(131)).await;
        assert_eq!(sent.seen[0].header("authorization"), Some("GenieKey firing"));
        let mut body = sent.json();
        assert_eq!(body["message"].take(), format!("{}…", "汉".repeat(129)));
        body["alias"].take();
        assert_eq!(
            body,
            serde_json::json!({"alias": null, "message": null, "description": "d", "source": "s", "note": "n",
                "details": {"alertname": "HighCPU", "cluster": "firing", "severity": "critical", "x": "y"},
                "priority": "P1", "entity": "e", "actions": ["a", "b"],
                "responders": [{"username": "u", "type": "user"}]})
        );
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["k3y-hunter2"]).await;
        // The first failed request ends the attempt.
        let yaml = "opsgenie_configs: [{api_key: KEY, api_url: '$URL', update_alerts: true}]";
        let sent = testing::send_with_handler(yaml, firing(), |seen| match seen.method.as_str() {
            "PUT" => (503, Vec::new(), String::new()),
            _ => (202, Vec::new(), String::new()),
        });
        let sent = sent.await;
        assert!(sent.result.unwrap_err().retry);
        assert_eq!(sent.seen.len(), 2);
    }
}
