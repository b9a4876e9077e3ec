//! HipChat: posts to a room, as Alertmanager did up to 0.20.

use serde::Serialize;
use url::Url;

use crate::config::Source;
use crate::config::alertmanager::HipChatConfig;
use crate::notify::attempt::Attempt;
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::{Service, join_path};

const MESSAGE_LIMIT: Limit = Limit::Chars(10_000);

#[derive(Debug)]
pub(super) struct HipChat {
    service: Service,
    api_url: Url,
    auth_token: SecretField,
    room_id: Field,
    from: Field,
    notify: bool,
    message: Field,
    message_format: String,
    color: Field,
}

impl HipChat {
    pub(super) fn new(config: &HipChatConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        let is_html = config.message_format == "html";
        Ok(Self {
            service: build.service(ResponsePolicy::default())?,
            api_url: build.url("api_url", &config.api_url)?,
            auth_token: SecretField::literal(
                "auth_token",
                &Source::Inline(config.auth_token.clone()),
            ),
            room_id: build.text("room_id", &config.room_id),
            from: build.text("from", &config.from),
            notify: config.notify,
            message: if is_html {
                build.html("message", &config.message)
            } else {
                build.markup("message", &config.message, Markup::Mentions)
            },
            message_format: config.message_format.clone(),
            color: build.text("color", &config.color),
        })
    }
}

#[derive(Debug, Serialize)]
struct Body<'a> {
    from: String,
    notify: bool,
    message: String,
    message_format: &'a str,
    color: String,
}

impl Notifier for HipChat {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let room_id = attempt.render_required(&self.room_id)?;
        let token = attempt.secret(&self.auth_token).await?;
        let body = attempt.fit(|attempt| {
            Ok(Body {
                from: attempt.render_optional(&self.from),
                notify: self.notify,
                color: attempt.render(&self.color),
                message_format: &self.message_format,
                message: attempt.render_body(&self.message, MESSAGE_LIMIT),
            })
        })?;
        let mut url = join_path(&self.api_url, &["v2", "room", &room_id, "notification"]);
        url.query_pairs_mut().append_pair("auth_token", token.expose());
        Ok(self.service.post_json(attempt, url.as_str(), &body).await?.into())
    }
}

#[cfg(test)]
mod tests {
    use crate::notify::testing::{self, firing, resolved};

    const MINIMAL_CONFIG: &str =
        "hipchat_configs: [{api_url: '$URL/', auth_token: 'hunter 2', room_id: ops}]";

    #[tokio::test]
    async fn posts_to_the_room() {
        let sent = testing::send(MINIMAL_CONFIG, firing()).await;
        sent.post("/v2/room/ops/notification?auth_token=hunter+2", "application/json");
        assert_eq!(
            sent.body(),
            r#"{"from":"Alertmanager","notify":false,"message":"[FIRING:1] HighCPU (\u003ceu\u003e critical)","#.to_owned()
                + "\"message_format\":\"text\",\"color\":\"red\"}\n"
        );
        let yaml = MINIMAL_CONFIG.replace("room_id:", "send_resolved: true, room_id:");
        assert_eq!(testing::send(&yaml, resolved()).await.json()["color"], "green");
    }

    #[tokio::test]
    async fn every_config_key_is_applied() {
        let yaml = "global: {hipchat_api_url: '$URL/base', hipchat_auth_token: secret-token}\n---\n\
            hipchat_configs: [{room_id: 'the {{ .Status }}/room', from: '{{ .Receiver }}', notify: true, \
            message: '<b>{{ .CommonLabels.cluster }}</b>', message_format: html, color: purple}]";
        let sent = testing::send(yaml, firing()).await;
        sent.post(
            "/base/v2/room/the%20firing%2Froom/notification?auth_token=secret-token",
            "application/json",
        );
        assert_eq!(
            sent.body(),
            r#"{"from":"team","notify":true,"message":"\u003cb\u003e\u0026lt;eu\u0026gt;\u003c/b\u003e","#
                .to_owned()
                + "\"message_format\":\"html\",\"color\":\"purple\"}\n"
        );
    }

    #[tokio::test]
    async fn failing_templates_are_handled() {
        let yaml = MINIMAL_CONFIG
            .replace("room_id:", "from: '{{ .Nope }}', message_format: html, room_id:");
        let body = testing::send(&yaml, firing()).await.json();
        assert_eq!(body["from"], "");
        let text = body["message"].as_str().unwrap();
        assert!(
            text.contains("&lt;eu&gt;") && text.contains("The template of from failed"),
            "{text}"
        );
        let sent = testing::send(&MINIMAL_CONFIG.replace("ops", "'{{ .Nope }}'"), firing()).await;
        assert!(!sent.result.unwrap_err().retry && sent.seen.is_empty());
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["hunter 2", "hunter+2"]).await;
    }
}
