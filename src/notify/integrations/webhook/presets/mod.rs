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
