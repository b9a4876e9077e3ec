//! Warnings about the settings of integrations.

use super::global::GlobalConfig;
use super::integration::{
    EmailConfig, Integration, MattermostConfig, OpsGenieConfig, PagerdutyConfig, PagerdutyKey,
    PushoverConfig, VictorOpsConfig, WebhookPreset,
};
use super::receiver::{IntegrationConfig, ReceiverConfig};
use crate::config::warning::WarningCode;
use crate::config::yaml::Value;
use crate::model::truncate_for_display;

/// The PagerDuty keys that only Events API v2 has.
const EVENTS_V2_KEYS: [&str; 10] = [
    "routing_key",
    "routing_key_file",
    "url",
    "severity",
    "source",
    "class",
    "component",
    "group",
    "images",
    "links",
];

/// Checks the receivers that were decoded from the list `value` without errors.
pub(super) fn check(value: &Value<'_>, receivers: &[ReceiverConfig], global: &GlobalConfig) {
    for (value, receiver) in value.items().iter().zip(receivers) {
        for configs in receiver.integrations.chunk_by(|left, right| left.kind == right.kind) {
            let list = value.get(&format!("{}_configs", configs[0].kind));
            for (value, config) in list.iter().flat_map(Value::items).zip(configs) {
                check_http_config(&value, config, global);
                check_settings(&value, &config.settings, global);
            }
        }
    }
}

fn check_settings(value: &Value<'_>, settings: &Integration, global: &GlobalConfig) {
    match settings {
        Integration::Email(email) => check_email(value, email, global),
        Integration::Pagerduty(config) if matches!(config.key, PagerdutyKey::ServiceKey(_)) => {
            for unused in EVENTS_V2_KEYS.iter().filter_map(|key| set_value(value, key)) {
                let message = "has no effect, because service_key selects Events API v1; remove \
                               one of the two, and use routing_key for Events API v2";
                unused.warn(WarningCode::NoEffect, message);
            }
        }
        Integration::Pagerduty(_) => check_choice(value, "severity", PagerdutyConfig::SEVERITIES),
        Integration::OpsGenie(_) => check_choice(value, "priority", OpsGenieConfig::PRIORITIES),
        Integration::Pushover(_) => check_choice(value, "priority", PushoverConfig::PRIORITIES),
        Integration::VictorOps(_) => {
            check_choice(value, "message_type", VictorOpsConfig::MESSAGE_TYPES);
        }
        Integration::Mattermost(_) => {
            let priority = value.get("priority").and_then(|block| set_value(&block, "priority"));
            let known = MattermostConfig::PRIORITIES;
            check_literal(priority, &known.join(", "), |text| {
                known.iter().any(|known| known.eq_ignore_ascii_case(text))
            });
        }
        Integration::Webhook(webhook) if webhook.request.preset == Some(WebhookPreset::Ntfy) => {
            let payload = value.get("payload").filter(|payload| payload.is_mapping());
            let priority = payload.and_then(|payload| set_value(&payload, "priority"));
            let known = WebhookPreset::NTFY_PRIORITIES;
            check_literal(priority, &format!("{} to {}", known.start(), known.end()), |text| {
                text.parse::<i64>().is_ok_and(|number| known.contains(&number))
            });
        }
        Integration::MsTeams(_) => value.warn(
            WarningCode::RetiredService,
            "Microsoft has retired the Office 365 connectors that msteams_configs posts to; create \
             a Teams workflow and use msteamsv2_configs",
        ),
        _ => {}
    }
}

/// Returns the value at `key`, unless it is missing or empty.
fn set_value<'a>(block: &Value<'a>, key: &str) -> Option<Value<'a>> {
    block.get(key).filter(|value| value.scalar().is_none_or(|scalar| !scalar.text.is_empty()))
}

fn check_choice(block: &Value<'_>, key: &str, known: &[&str]) {
    check_literal(set_value(block, key), &known.join(", "), |text| known.contains(&text));
}

/// Checks a value that is not a template. `expected` describes the valid ones.
fn check_literal(value: Option<Value<'_>>, expected: &str, is_valid: impl Fn(&str) -> bool) {
    let Some(value) = value else { return };
    let Some(text) = value.scalar().map(|scalar| scalar.text.trim()) else { return };
    if !text.contains("{{") && !is_valid(text) {
        let text = truncate_for_display(text);
        let message = format!(
            "the service does not accept {text:?}, so its default applies; write one of: {expected}"
        );
        value.warn(WarningCode::InvalidValue, message);
    }
}

/// An integration's own `http_config` replaces the global one. A key that is written, even as
/// empty, is taken to be deliberate.
fn check_http_config(value: &Value<'_>, config: &IntegrationConfig, global: &GlobalConfig) {
    let (Some(own), Some(http)) = (value.get("http_config"), &config.http_config) else { return };
    let global = &global.http_config;
    let warn = |lost: &str, opt_out: &str| {
        let message = format!(
            "replaces global.http_config as a whole, so this integration does not use its {lost}; \
             repeat the setting here, or write {opt_out} if that is intended"
        );
        own.warn(WarningCode::SettingNotInherited, message);
    };
    let has_proxy_key =
        own.get("proxy_url").or_else(|| own.get("proxy_from_environment")).is_some();
    if global.proxy.is_some() && http.proxy.is_none() && !has_proxy_key {
        warn("proxy", "proxy_from_environment: false");
    }
    if !global.tls_config.is_default() && own.get("tls_config").is_none() {
        warn("tls_config", "tls_config: {}");
    }
}

fn check_email(value: &Value<'_>, email: &EmailConfig, global: &GlobalConfig) {
    let has_tls_config = value.get("tls_config").is_some() || !email.tls_config.is_default();
    if email.require_tls && !has_tls_config && !global.http_config.tls_config.is_default() {
        let message = "email does not use global.http_config.tls_config; set \
                       global.smtp_tls_config, or write tls_config: {} here if that is intended";
        value.warn(WarningCode::SettingNotInherited, message);
    }
    for (name, header) in value.get("headers").iter().flat_map(Value::entries) {
        let text =
            header.scalar().filter(|_| !header.is_null()).map_or("", |text| text.text.trim());
        if name.eq_ignore_ascii_case("bcc") && !text.is_empty() {
            let message = "adds no recipients, and every recipient can read it; move the addresses \
                           to `to`, and set headers.To to the visible ones";
            header.warn(WarningCode::CopyHeader, message);
        } else if name.eq_ignore_ascii_case("cc") && !is_listed(text, &email.to) {
            let message = "adds no recipients, because only `to` gets the email; add the addresses \
                           to `to` as well";
            header.warn(WarningCode::CopyHeader, message);
        }
    }
}

/// Returns true if every address in `header` is in `to`. What a template in `to` yields is unknown.
fn is_listed(header: &str, to: &str) -> bool {
    let to = to.to_lowercase();
    let header = header.to_lowercase();
    let mut addresses = header.split([',', ' ', '<', '>']).filter(|word| word.contains(['@', '{']));
    to.contains("{{") || addresses.all(|address| to.contains(address))
}
