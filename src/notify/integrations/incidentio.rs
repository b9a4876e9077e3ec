//! incident.io: posts the webhook JSON to an alert source.

use std::collections::BTreeMap;

use ::http::{HeaderValue, Method, header};

use crate::config::alertmanager::IncidentioConfig;
use crate::config::{Secret, Source};
use crate::notify::attempt::{Attempt, Part};
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::{self, Service};
use crate::notify::webhook_message;

/// The message version that incident.io expects.
const VERSION: &str = "1";
const MAX_MESSAGE_BYTES: usize = 512 * 1024;

#[derive(Debug)]
pub(super) struct Incidentio {
    service: Service,
    url: SecretField,
    token: Option<SecretField>,
    max_alerts: usize,
    metadata: Vec<(String, Field)>,
}

impl Incidentio {
    pub(super) fn new(
        config: &IncidentioConfig,
        build: &mut Build<'_>,
    ) -> Result<Self, BuildError> {
        let mut service = build.service_with(ResponsePolicy::default(), config.timeout)?;
        service.name = "incident.io";
        let url = match &config.url {
            Source::Inline(url) => Source::Inline(Secret::new(build.url("url", url)?.as_str())),
            Source::File(path) => Source::File(path.clone()),
        };
        let token = config.alert_source_token.as_ref();
        let metadata = config
            .metadata
            .iter()
            .map(|(name, text)| (name.clone(), build.text(&format!("metadata.{name}"), text)));
        Ok(Self {
            service,
            url: SecretField::literal("url", &url),
            token: token.map(|token| SecretField::literal("alert_source_token", token)),
            max_alerts: usize::try_from(config.max_alerts).unwrap_or(usize::MAX),
            metadata: metadata.collect(),
        })
    }
}

impl Notifier for Incidentio {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let url = attempt.secret_url(&self.url).await?;
        let authorization = match &self.token {
            Some(token) => Some(bearer(&attempt.secret(token).await?)?),
            None => None,
        };
        let mut request = attempt.fit_request(MAX_MESSAGE_BYTES, |attempt| {
            let mut metadata = BTreeMap::new();
            if !self.metadata.is_empty() && attempt.includes("metadata", Part::Routing) {
                for (name, field) in &self.metadata {
                    metadata.insert(name.as_str(), attempt.render(field));
                }
            }
            let json = webhook_message::json(attempt, VERSION, &metadata);
            service::encoded_json_request(Method::POST, url.expose(), json)
        })?;
        if let Some(authorization) = authorization {
            request.headers.insert(header::AUTHORIZATION, authorization);
        }
        Ok(self.service.send(attempt, request).await?.into())
    }

    fn max_alerts(&self) -> usize {
        self.max_alerts
    }
}

fn bearer(token: &Secret) -> Result<HeaderValue, Failure> {
    service::secret_header(
        &Secret::new(&format!("Bearer {}", token.expose())),
        "alert_source_token",
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::notify::testing::{self, alert, firing, mixed, notification};

    const MINIMAL_CONFIG: &str =
        "incidentio_configs: [{url: '$URL/alerts', alert_source_token: hunter2}]";

    #[tokio::test]
    async fn posts_the_webhooks_json() {
        let sent = testing::send(MINIMAL_CONFIG, firing()).await;
        sent.post("/alerts", "application/json");
        assert_eq!(sent.seen[0].header("authorization"), Some("Bearer hunter2"));
        let webhook = testing::send("webhook_configs: [{url: '$URL/'}]", firing()).await;
        assert_eq!(sent.body(), webhook.body().replace(r#""version":"4""#, r#""version":"1""#));
    }

    #[tokio::test]
    async fn url_and_token_are_read_from_files() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name: &str| directory.path().join(name);
        let service = testing::MockService::start().await;
        std::fs::write(file("url"), format!("{}/x\n", service.url())).unwrap();
        std::fs::write(file("token"), " first\n").unwrap();
        let yaml = format!(
            "incidentio_configs: [{{url_file: '{}', alert_source_token_file: '{}', max_alerts: 1}}]",
            file("url").display(),
            file("token").display()
        );
        let integration = testing::integration(&yaml);
        testing::attempt(&integration, mixed()).await.unwrap();
        std::fs::write(file("token"), "second").unwrap();
        testing::attempt(&integration, mixed()).await.unwrap();
        let seen = service.seen();
        let tokens: Vec<_> =
            seen.iter().map(|seen| seen.header("authorization").unwrap()).collect();
        assert_eq!(tokens, ["Bearer first", "Bearer second"]);
        let body: serde_json::Value = serde_json::from_slice(&seen[0].body).unwrap();
        assert_eq!(
            (body["alerts"].as_array().unwrap().len(), &body["truncatedAlerts"]),
            (1, &1.into())
        );
    }

    #[tokio::test]
    async fn metadata_values_are_templates() {
        let yaml = MINIMAL_CONFIG
            .replace("url:", "metadata: {level: '{{ .CommonLabels.severity }}', n: '1'}, url:");
        let body = testing::send(&yaml, firing()).await.json();
        assert_eq!(body["metadata"], serde_json::json!({"level": "critical", "n": "1"}));
    }

    #[tokio::test]
    async fn http_config_authorization_is_used() {
        let yaml = "incidentio_configs: [{url: '$URL/', http_config: {authorization: {credentials: wxyz}}}]";
        let sent = testing::send(yaml, firing()).await;
        assert_eq!(sent.seen[0].header("authorization"), Some("Bearer wxyz"));
        testing::assert_redacts(yaml, &["wxyz"]).await;
    }

    #[tokio::test]
    async fn an_oversized_message_counts_the_omitted_alerts() {
        let long = |name: &str, characters: usize| {
            // The texts differ, so that they are not repeated in `commonAnnotations`.
            let text = format!("{name}{}", "汉".repeat(characters));
            alert(&[("alertname", "A"), ("instance", name)], &[("text", &text)], Duration::ZERO)
        };
        // Just below the limit, just above it, and above it even with one alert.
        for (each, count) in [(80_000, 2), (90_000, 1), (180_000, 1)] {
            let notification = notification(vec![long("a", each), long("b", each)]);
            let body = testing::send(MINIMAL_CONFIG, notification).await.json();
            assert_eq!(body["alerts"].as_array().unwrap().len(), count, "{each}");
            assert_eq!(body["truncatedAlerts"], 2 - count);
            let text = body["alerts"][0]["annotations"]["text"].as_str().unwrap();
            assert_eq!(text.chars().count() == each + 1, each < 180_000);
        }
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["hunter2"]).await;
    }

    #[tokio::test]
    async fn a_rejection_shows_its_reason() {
        let body = r#"{"status":401,"errors":[{"code":"revoked","message":"No such source"}]}"#;
        let rejection = move |_: &_| (401, Vec::new(), body.to_owned());
        let sent = testing::send_with_handler(MINIMAL_CONFIG, firing(), rejection).await;
        assert_eq!(sent.result.unwrap_err().error, format!("unexpected status code 401: {body}"));
    }

    #[tokio::test(start_paused = true)]
    async fn the_configured_timeout_applies() {
        let yaml = MINIMAL_CONFIG.replace("url:", "timeout: 1s, url:");
        let failure = testing::send_to_unresponsive(&yaml, firing()).await.unwrap_err();
        assert!(
            failure.retry && failure.error.ends_with("configured incident.io timeout reached (1s)"),
            "{failure:?}"
        );
    }
}
