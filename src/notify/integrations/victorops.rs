//! VictorOps: posts to the generic REST endpoint.

use std::collections::BTreeMap;

use url::Url;

use crate::config::Secret;
use crate::config::alertmanager::VictorOpsConfig;
use crate::notify::attempt::Attempt;
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::limit::Limit;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::{Service, append_path};

const MESSAGE_LIMIT: Limit = Limit::Chars(20_480);

#[derive(Debug)]
pub(super) struct VictorOps {
    service: Service,
    api_key: SecretField,
    api_url: Url,
    routing_key: Field,
    message_type: Field,
    state_message: Field,
    entity_display_name: Field,
    monitoring_tool: Field,
    custom_fields: Vec<(String, Field)>,
}

impl VictorOps {
    pub(super) fn new(config: &VictorOpsConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        let custom_fields = config.custom_fields.iter();
        let custom_fields = custom_fields
            .map(|(name, text)| (name.clone(), build.text(&format!("custom_fields.{name}"), text)))
            .collect();
        Ok(Self {
            service: build.service(ResponsePolicy::default())?,
            api_key: SecretField::literal("api_key", &config.api_key),
            api_url: build.url("api_url", &config.api_url)?,
            routing_key: build.text("routing_key", &config.routing_key),
            message_type: build.text("message_type", &config.message_type),
            state_message: build.text("state_message", &config.state_message),
            entity_display_name: build.text("entity_display_name", &config.entity_display_name),
            monitoring_tool: build.text("monitoring_tool", &config.monitoring_tool),
            custom_fields,
        })
    }

    fn message(&self, attempt: &mut Attempt) -> BTreeMap<&str, String> {
        let custom = self.custom_fields.iter();
        let mut message: BTreeMap<&str, String> =
            custom.map(|(name, field)| (name.as_str(), attempt.render(field))).collect();
        message.retain(|name, text| attempt.keeps_routing(name, text));
        let message_type = if attempt.is_firing() {
            attempt.render_choice(
                &self.message_type,
                str::to_owned,
                VictorOpsConfig::MESSAGE_TYPES,
                "CRITICAL",
            )
        } else {
            "RECOVERY"
        };
        message.insert("message_type", message_type.to_owned());
        message.insert("entity_id", attempt.key_hash());
        message.insert("monitoring_tool", attempt.render(&self.monitoring_tool));
        let title = attempt.render_title(&self.entity_display_name);
        let text = attempt.render_body_beside(&self.state_message, MESSAGE_LIMIT, &[&title]);
        message.extend([("entity_display_name", title), ("state_message", text)]);
        message
    }
}

impl Notifier for VictorOps {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let key = attempt.secret(&self.api_key).await?;
        let routing_key = attempt.render_required(&self.routing_key)?;
        let url = append_path(&self.api_url, &format!("{}/{routing_key}", key.expose()));
        // The path may contain the key in percent-encoded form.
        attempt.add_secret(&Secret::new(url.path()));
        let message = attempt.fit(|attempt| Ok(self.message(attempt)))?;
        Ok(self.service.post_json(attempt, url.as_str(), &message).await?.into())
    }
}

#[cfg(test)]
mod tests {
    use crate::notify::testing::{self, firing, resolved, with_long_text};

    const MINIMAL_CONFIG: &str =
        "victorops_configs: [{api_key: k3y-hunter2, api_url: '$URL/vo', routing_key: rk}]";

    /// The expected request was captured from Alertmanager 0.33.1.
    #[tokio::test]
    async fn request_matches_alertmanager() {
        let yaml = "victorops_configs: [{api_key: KEY, api_url: '$URL/vo', routing_key: 'r {{ .Status }}', custom_fields: {x: y}}]";
        let sent = testing::send(yaml, firing()).await;
        sent.post("/vo/KEY/r%20firing", "application/json");
        assert_eq!(
            sent.body(),
            concat!(
                r#"{"entity_display_name":"[FIRING:1] HighCPU (\u003ceu\u003e critical)","#,
                r#""entity_id":"9f2a099adf99adbf3e1d24abbd84835468e75b8b96fca010db3f2b763340e4c1","#,
                r#""message_type":"CRITICAL","monitoring_tool":"Alertmanager","#,
                r#""state_message":"CPU ☃ is \"hot\"\nAlerts Firing:\nLabels:\n - alertname = HighCPU\n"#,
                r#" - cluster = \u003ceu\u003e\n - severity = critical\nAnnotations:\n - summary = CPU ☃ is \"hot\"\n"#,
                r#"Source: http://prom/graph?g0.expr=a\u0026b\n\n","x":"y"}"#,
                "\n"
            )
        );
        assert_eq!(testing::send(yaml, resolved()).await.json()["message_type"], "RECOVERY");
    }

    #[tokio::test]
    async fn every_config_key_is_applied() {
        for (configured, sent) in
            [("WARNING", "WARNING"), ("{{ .Status }}", "CRITICAL"), ("INFO", "INFO")]
        {
            let yaml = format!(
                "victorops_configs:\n- {{api_key: KEY, api_url: '$URL', routing_key: rk, message_type: '{configured}', \
                 state_message: '{{{{ .CommonAnnotations.text }}}}', entity_display_name: n, monitoring_tool: t}}"
            );
            let body = testing::send(&yaml, with_long_text(20481)).await.json();
            assert_eq!(body["message_type"], sent);
            assert_eq!(body["state_message"], testing::shortened_text(20479));
            assert_eq!(
                (&body["entity_display_name"], &body["monitoring_tool"]),
                (&"n".into(), &"t".into())
            );
        }
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["k3y-hunter2"]).await;
    }
}
