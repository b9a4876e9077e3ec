//! One module per webhook preset.

mod dingtalk;
mod feishu;
mod google_chat;
mod gotify;
mod matrix;
mod ntfy;
mod signal;
mod twilio;
mod wecom;

use super::preset::Preset;
use crate::config::alertmanager::WebhookPreset;

/// Returns the implementation of a preset.
pub(super) fn get(preset: WebhookPreset) -> &'static dyn Preset {
    match preset {
        WebhookPreset::DingTalk => &dingtalk::DingTalk,
        WebhookPreset::Feishu => &feishu::Feishu,
        WebhookPreset::WeCom => &wecom::WeCom,
        WebhookPreset::GoogleChat => &google_chat::GoogleChat,
        WebhookPreset::Matrix => &matrix::Matrix,
        WebhookPreset::Ntfy => &ntfy::Ntfy,
        WebhookPreset::Gotify => &gotify::Gotify,
        WebhookPreset::Signal => &signal::Signal,
        WebhookPreset::Twilio => &twilio::Twilio,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use crate::model::Notification;
    use crate::notify::testing::{self, firing, resolved, with_long_text};

    const PRESETS: [&str; 9] = [
        "dingtalk",
        "feishu",
        "google_chat",
        "gotify",
        "matrix",
        "ntfy",
        "signal, payload: {number: a, recipients: [b]}",
        "twilio, form: {To: a}",
        "wecom",
    ];

    /// The request body, with a form decoded.
    async fn body(preset: &str, notification: Notification) -> String {
        let yaml = format!("webhook_configs: [{{url: '$URL/x', preset: {preset}}}]");
        let body = testing::send(&yaml, notification).await.body();
        if !preset.starts_with("twilio") {
            return body;
        }
        url::form_urlencoded::parse(body.as_bytes()).map(|(_, value)| value).collect()
    }

    fn escalated(when: &str, more: &[(&str, &str)], notification: Notification) -> Notification {
        let labels = [("escalated_from", "oncall"), ("escalated_when", when)];
        let labels =
            labels.iter().chain(more).map(|(name, value)| ((*name).into(), (*value).into()));
        Notification { route_labels: Arc::new(labels.collect()), ..notification }
    }

    #[tokio::test]
    async fn every_preset_says_why_a_rule_notifies() {
        let acknowledgement =
            [("acknowledged_count", "1"), ("acknowledged_by", "ana"), ("acknowledged_until", "9")];
        for preset in PRESETS {
            for (when, more, title) in [
                ("unacknowledged", &[][..], "[ESCALATED: unacknowledged by oncall] [FIRING:1] H"),
                ("undelivered", &[], "[ESCALATED: undelivered to oncall] [FIRING:1] H"),
                ("undelivered", &[("escalation_ended", "true")], "[ESCALATION ENDED] [FIRING:1] H"),
                ("acknowledged", &acknowledgement, "[ACKNOWLEDGED:1 by ana until 9] [FIRING:1] H"),
            ] {
                let text = body(preset, escalated(when, more, firing())).await;
                assert!(text.contains(title), "{preset}: {text}");
            }
            let text = body(preset, escalated("undelivered", &[], resolved())).await;
            assert_eq!(text, body(preset, resolved()).await);
        }
    }

    #[tokio::test]
    async fn an_ended_escalation_has_the_priority_of_a_resolve() {
        let ended = escalated("unacknowledged", &[("escalation_ended", "true")], firing());
        assert!(body("ntfy", ended).await.contains(r#""priority":3"#));
    }

    #[tokio::test]
    #[ignore = "slow"]
    async fn every_preset_links_to_the_firing_group() {
        let link = "http://am.example/#/ack?receiver=team&label.alertname=";
        for preset in PRESETS {
            // The text escapes this name, and the link must not.
            let alert = testing::alert(&[("alertname", "<a>*@all")], &[], Duration::ZERO);
            let text = body(preset, testing::notification(vec![alert])).await;
            assert!(text.contains(&format!("{link}%3Ca%3E%2A%40all")), "{preset}: {text}");
            let text = body(preset, with_long_text(30_000)).await;
            assert!(text.contains(&format!("{link}HighCPU")), "{preset} drops it from a long text");
            assert!(!body(preset, resolved()).await.contains("/ack?"), "{preset}");
        }
        let sms = body(PRESETS[7], with_long_text(2000)).await;
        assert_eq!(sms.chars().count(), "a".len() + 630);
    }
}
