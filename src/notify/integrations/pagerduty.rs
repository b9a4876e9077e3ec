//! PagerDuty: Events API v2 with a routing key, or v1 with a service key.

use std::collections::BTreeMap;

use ::http::Method;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::config::alertmanager::{PagerdutyConfig, PagerdutyKey};
use crate::net::Response;
use crate::notify::attempt::{Attempt, Part};
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::limit::Limit;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::{self, Service};
use crate::notify::structured::Structured;
use crate::template::TemplateSet;

const V1_URL: &str = "https://events.pagerduty.com/generic/2010-04-15/create_event.json";
const SUMMARY_LIMIT: Limit = Limit::Chars(1024);
const MAX_EVENT_BYTES: usize = 512_000;
/// Replaces an empty `source`, which PagerDuty rejects.
const DEFAULT_SOURCE: &str = "Alertmanager";
/// The default details that list the alerts.
const ALERT_LISTS: [&str; 2] = ["firing", "resolved"];

#[derive(Debug)]
pub(super) struct Pagerduty {
    service: Service,
    key: Key,
    url: String,
    description: Field,
    client: Field,
    client_url: Field,
    source: Field,
    severity: Field,
    class: Field,
    component: Field,
    group: Field,
    details: Vec<(String, Structured)>,
    images: Vec<[Field; 3]>,
    links: Vec<[Field; 2]>,
}

#[derive(Debug)]
enum Key {
    Service(SecretField),
    Routing(SecretField),
}

impl Pagerduty {
    pub(super) fn new(config: &PagerdutyConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        let (key, url, retried): (_, _, &'static [u16]) = match &config.key {
            PagerdutyKey::ServiceKey(key) => {
                (Key::Service(build.secret_template("service_key", key)), V1_URL, &[403])
            }
            PagerdutyKey::RoutingKey(key) => {
                let key = Key::Routing(build.secret_template("routing_key", key));
                build.url("url", &config.url)?;
                (key, config.url.as_written(), &[])
            }
        };

        let details = config.details.iter();
        let details = details
            .map(|(name, value)| {
                (name.clone(), Structured::new(build, &format!("details.{name}"), value))
            })
            .collect();

        let images = config.images.iter().enumerate();
        let images = images.map(|(index, image)| {
            [("src", &image.src), ("alt", &image.alt), ("href", &image.href)]
                .map(|(key, text)| build.text(&format!("images[{index}].{key}"), text))
        });
        let images = images.collect();

        let links = config.links.iter().enumerate();
        let links = links.map(|(index, link)| {
            [("href", &link.href), ("text", &link.text)]
                .map(|(key, text)| build.text(&format!("links[{index}].{key}"), text))
        });
        let mut links: Vec<_> = links.collect();
        if links.is_empty()
            && let Some(templates) = build.backup_defaults(&config.description)
        {
            links = backup_links(templates);
        }

        let policy =
            ResponsePolicy { retried, details: error_details, ..ResponsePolicy::default() };
        Ok(Self {
            service: build.service_with(policy, config.timeout)?,
            key,
            url: url.to_owned(),
            description: build.text("description", &config.description),
            client: build.text("client", &config.client),
            client_url: build.text("client_url", &config.client_url),
            source: build.text("source", &config.source),
            severity: build.text("severity", &config.severity),
            class: build.text("class", &config.class),
            component: build.text("component", &config.component),
            group: build.text("group", &config.group),
            details,
            images,
            links,
        })
    }

    /// `key` is the event's name for the details. Event rules can match on them, so the last resort
    /// keeps the short ones besides the lists of alerts.
    fn details(&self, attempt: &mut Attempt, key: &str) -> BTreeMap<String, Value> {
        if !attempt.includes(key, Part::Routing) {
            return BTreeMap::new();
        }
        let details = self.details.iter();
        let mut details: BTreeMap<String, Value> =
            details.map(|(name, value)| (name.clone(), value.render(attempt))).collect();
        if attempt.is_last_resort() {
            details.retain(|name, value| {
                !ALERT_LISTS.contains(&name.as_str()) && attempt.has_room_for(&value.to_string())
            });
        }
        if let Some(notice) = attempt.omission_notice() {
            details.insert("truncated".to_owned(), notice.into());
        }
        details
    }

    /// Call this last: the summary reports the template errors of the other fields.
    fn summary(&self, attempt: &mut Attempt) -> String {
        let text = attempt.render_message(&self.description);
        let text = attempt.or_headline(&self.description, text);
        attempt.truncate(&self.description, text, SUMMARY_LIMIT)
    }

    fn source(&self, attempt: &mut Attempt) -> String {
        let source = attempt.render(&self.source);
        if source.trim().is_empty() {
            attempt.replaced(&self.source, &source, DEFAULT_SOURCE);
        } else if attempt.keeps_routing("source", &source) {
            return source;
        }
        DEFAULT_SOURCE.to_owned()
    }

    fn event_v2(&self, attempt: &mut Attempt, key: &str) -> Event {
        let custom_details = self.details(attempt, "custom_details");
        let normalize = |text: &str| text.trim().to_lowercase();
        let severity =
            attempt.render_choice(&self.severity, normalize, PagerdutyConfig::SEVERITIES, "error");

        let images = attempt.optional("images", &self.images).iter().map(|image| {
            let [src, alt, href] = image.each_ref().map(|field| attempt.render(field));
            Image { src, alt, href }
        });
        let images = images.filter(|image| !image.src.is_empty()).collect();

        let links = attempt.optional("links", &self.links).iter().map(|link| {
            let [href, text] = link.each_ref().map(|field| attempt.render(field));
            Link { href, text }
        });
        let links = links.filter(|link| !link.href.is_empty()).collect();

        let mut payload = Payload {
            source: self.source(attempt),
            severity,
            class: attempt.render_routing(&self.class),
            component: attempt.render_routing(&self.component),
            group: attempt.render_routing(&self.group),
            custom_details,
            summary: String::new(),
        };
        let client = attempt.render_optional(&self.client);
        let client_url = attempt.render_optional(&self.client_url);
        payload.summary = self.summary(attempt);

        Event {
            routing_key: key.to_owned(),
            dedup_key: attempt.key_hash(),
            event_action: event_type(attempt),
            payload,
            client,
            client_url,
            images,
            links,
        }
    }

    fn event_v1(&self, attempt: &mut Attempt, key: &str) -> EventV1 {
        let details = self.details(attempt, "details");
        let mut client = attempt.render_optional(&self.client);
        let mut client_url = attempt.render_optional(&self.client_url);
        if !attempt.is_firing() {
            (client, client_url) = (String::new(), String::new());
        }
        EventV1 {
            service_key: key.to_owned(),
            incident_key: attempt.key_hash(),
            event_type: event_type(attempt),
            description: self.summary(attempt),
            event_action: "",
            payload: (),
            client,
            client_url,
            details,
        }
    }
}

impl Notifier for Pagerduty {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let (Key::Service(field) | Key::Routing(field)) = &self.key;
        let key = attempt.secret(field).await?;
        let is_v1 = matches!(self.key, Key::Service(_));
        if key.is_empty() {
            let kind = if is_v1 { "service" } else { "routing" };
            return Err(Failure::permanent(format!("{kind} key cannot be empty")));
        }
        let request = attempt.fit_request(MAX_EVENT_BYTES, |attempt| {
            let json = if is_v1 {
                service::json_body(&self.event_v1(attempt, key.expose()))?
            } else {
                service::json_body(&self.event_v2(attempt, key.expose()))?
            };
            service::encoded_json_request(Method::POST, &self.url, json)
        })?;
        Ok(self.service.send(attempt, request).await?.into())
    }
}

/// The links that go with a backup's default description.
fn backup_links(templates: &TemplateSet) -> Vec<[Field; 2]> {
    let link = |href, text| [href, text].map(|source| Field::text(templates, "links", source));
    vec![
        link("{{ template \"_tocsin.fallback.runbook_url\" . }}", "Runbook"),
        link("{{ template \"_tocsin.fallback.source_url\" . }}", "Source"),
    ]
}

fn event_type(attempt: &Attempt) -> &'static str {
    if attempt.is_firing() { "trigger" } else { "resolve" }
}

/// Extracts PagerDuty's message from a 400 response. Other statuses have no details.
fn error_details(response: &Response) -> String {
    #[derive(Deserialize)]
    struct Reply {
        #[serde(default)]
        message: String,
        #[serde(default)]
        errors: Vec<String>,
    }
    if response.status.as_u16() != 400 {
        return String::new();
    }
    let reply: Result<Reply, _> = serde_json::from_slice(&response.body);
    reply
        .map(|Reply { message, errors }| format!("{message}: {}", errors.join(",")))
        .unwrap_or_default()
}

#[derive(Debug, Serialize)]
struct Event {
    routing_key: String,
    dedup_key: String,
    event_action: &'static str,
    payload: Payload,
    #[serde(skip_serializing_if = "String::is_empty")]
    client: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    client_url: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    images: Vec<Image>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    links: Vec<Link>,
}

#[derive(Debug, Serialize)]
struct Payload {
    summary: String,
    source: String,
    severity: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    class: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    component: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    group: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    custom_details: BTreeMap<String, Value>,
}

#[derive(Debug, Serialize)]
struct Image {
    src: String,
    alt: String,
    href: String,
}

#[derive(Debug, Serialize)]
struct Link {
    href: String,
    text: String,
}

#[derive(Debug, Serialize)]
struct EventV1 {
    service_key: String,
    incident_key: String,
    event_type: &'static str,
    description: String,
    event_action: &'static str,
    payload: (),
    #[serde(skip_serializing_if = "String::is_empty")]
    client: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    client_url: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    details: BTreeMap<String, Value>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::alertmanager::Integration as Settings;
    use crate::model::FailureReason;
    use crate::notify::testing::{self, MockService, firing, mixed, resolved, with_long_text};

    const MINIMAL_CONFIG: &str = "pagerduty_configs: [{routing_key: k3y-hunter2, url: '$URL/pd'}]";
    const HASH: &str = "9f2a099adf99adbf3e1d24abbd84835468e75b8b96fca010db3f2b763340e4c1";
    const DETAILS: &str = concat!(
        r#"{"firing":[{"annotations":{"summary":"CPU ☃ is \"hot\""},"endsAt":"0001-01-01T00:00:00Z","#,
        r#""fingerprint":"ac3df37169ad34ca","generatorURL":"http://prom/graph?g0.expr=a\u0026b","#,
        r#""labels":{"alertname":"HighCPU","cluster":"\u003ceu\u003e","severity":"critical"},"#,
        r#""startsAt":"2026-11-21T14:00:00.123Z","status":"firing"}],"num_firing":1,"num_resolved":0,"resolved":[]}"#
    );

    /// The expected request was captured from Alertmanager 0.33.1.
    #[tokio::test]
    async fn version_2() {
        let yaml = "pagerduty_configs:\n- routing_key: KEY\n  url: '$URL/pd'\n  \
                    images: [{src: s, alt: a, href: h}, {alt: none}]\n  links: [{href: h, text: t}, {text: none}]";
        let sent = testing::send(yaml, firing()).await;
        sent.post("/pd", "application/json");
        let expected = format!(
            concat!(
                r#"{{"routing_key":"KEY","dedup_key":"{}","event_action":"trigger","payload":{{"summary":"#,
                r#""[FIRING:1] HighCPU (\u003ceu\u003e critical)","source":"Alertmanager","severity":"error","#,
                r#""custom_details":{}}},"client":"Alertmanager","client_url":"#,
                r#""http://am.example/#/alerts?receiver=team","images":[{{"src":"s","alt":"a","href":"h"}}],"#,
                r#""links":[{{"href":"h","text":"t"}}]}}"#
            ),
            HASH, DETAILS
        );
        assert_eq!(sent.body(), format!("{expected}\n"));
        let body = testing::send(yaml, resolved()).await.json();
        assert_eq!(
            (&body["event_action"], &body["client"]),
            (&"resolve".into(), &"Alertmanager".into())
        );
        assert_eq!(testing::send(yaml, mixed()).await.json()["event_action"], "trigger");
    }

    #[tokio::test]
    async fn every_config_key_is_applied() {
        let yaml = "pagerduty_configs:\n- {routing_key: '{{ .Status }}', url: '$URL/', client: c, client_url: u, \
                    description: d, severity: '{{ .CommonLabels.severity }}', source: s, class: cl, component: co, group: g, \
                    details: {firing: x, nested: {n: '{{ len .Alerts }}'}}}";
        let body = testing::send(yaml, firing()).await.json();
        assert_eq!(
            (&body["routing_key"], &body["client"], &body["client_url"]),
            (&"firing".into(), &"c".into(), &"u".into())
        );
        assert_eq!(
            body["payload"],
            serde_json::json!({"summary": "d", "source": "s", "severity": "critical", "class": "cl", "component": "co",
                "group": "g", "custom_details": {"firing": "x", "nested": {"n": 1}, "num_firing": 1,
                "num_resolved": 0, "resolved": []}})
        );
    }

    #[tokio::test]
    async fn version_1() {
        let service = MockService::start().await;
        let url = service.url();
        let integration = testing::integration_with(
            "pagerduty_configs: [{service_key: KEY}]",
            |settings, build| {
                let Settings::Pagerduty(config) = settings else { panic!("PagerDuty") };
                let notifier = Pagerduty::new(config, build).unwrap();
                assert_eq!(
                    notifier.url,
                    "https://events.pagerduty.com/generic/2010-04-15/create_event.json"
                );
                Box::new(Pagerduty { url, ..notifier })
            },
        );
        testing::attempt(&integration, firing()).await.unwrap();
        testing::attempt(&integration, resolved()).await.unwrap();
        let bodies: Vec<String> = service
            .seen()
            .iter()
            .map(|seen| String::from_utf8(seen.body.to_vec()).unwrap())
            .collect();
        let expected = format!(
            concat!(
                r#"{{"service_key":"KEY","incident_key":"{}","event_type":"trigger","description":"#,
                r#""[FIRING:1] HighCPU (\u003ceu\u003e critical)","event_action":"","payload":null,"#,
                r#""client":"Alertmanager","client_url":"http://am.example/#/alerts?receiver=team","details":{}}}"#
            ),
            HASH, DETAILS
        );
        assert_eq!(bodies[0], format!("{expected}\n"));
        assert!(
            bodies[1].contains(r#""event_type":"resolve""#) && !bodies[1].contains("client"),
            "{}",
            bodies[1]
        );
    }

    #[tokio::test]
    #[ignore = "slow"]
    async fn size_limits_are_applied() {
        let yaml = "pagerduty_configs: [{routing_key: k, url: '$URL/', description: '{{ .CommonAnnotations.text }}'}]";
        let summary =
            testing::send(yaml, with_long_text(1025)).await.json()["payload"]["summary"].clone();
        assert_eq!(summary, format!("{}…", "汉".repeat(1023)));
        let body = testing::send(yaml, with_long_text(170_000)).await.json();
        let text = &body["payload"]["custom_details"]["firing"][0]["annotations"]["text"];
        assert!(text.as_str().unwrap().contains("汉…汉"));
        let body = testing::send(yaml, with_long_text(169_000)).await.json();
        assert_eq!(body["payload"]["custom_details"]["num_firing"], 1);
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["k3y-hunter2"]).await;
        let rejection =
            r#"{"status":"invalid event","message":"Event object is invalid","errors":["a","b"]}"#;
        let sent = testing::send_with_handler(MINIMAL_CONFIG, firing(), |_| {
            (400, Vec::new(), rejection.to_owned())
        })
        .await;
        let failure = sent.result.unwrap_err();
        assert_eq!(failure.error, "unexpected status code 400: Event object is invalid: a,b");
        let empty = "pagerduty_configs: [{routing_key: '{{ \"\" }}', url: '$URL/'}]";
        let failure = testing::send(empty, firing()).await.result.unwrap_err();
        assert_eq!((failure.retry, failure.error.as_str()), (false, "routing key cannot be empty"));
        assert_eq!(failure.reason, FailureReason::Other);
    }
}
