//! `webhook_configs`.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use super::IntegrationContext;
use crate::config::alertmanager::settings::Key;
use crate::config::duration::serialize_go_duration;
use crate::config::http::Source;
use crate::config::secret::Secret;
use crate::config::url::ServiceUrl;
use crate::config::yaml::{Decode, Fields, Value, always};

settings! {
    /// Settings for a generic webhook.
    WebhookConfig(_context: &IntegrationContext<'_>) {
        /// Validated at load time unless it contains `{{`.
        #[serde(serialize_with = "always")]
        url: Source<Secret> => |key| match key.required_source()? {
            Source::Inline(TemplateUrl(url)) => Some(Source::Inline(url)),
            Source::File(file) => Some(Source::File(file)),
        },
        /// The maximum number of alerts per notification. 0 means no limit.
        #[serde(serialize_with = "always")]
        max_alerts: u64,
        /// The timeout for one attempt. Zero means none.
        #[serde(serialize_with = "serialize_go_duration")]
        timeout: Duration => |key| key.go_duration(Duration::ZERO),
        /// Replaces the default JSON body. String values are templates.
        payload: Option<serde_json::Value> => |key| Some(key.pointer(None)),
        /// tocsin's extensions.
        #[serde(skip)]
        request: WebhookRequest => |key| Some(WebhookRequest::decode(key.fields)),
    }
}

/// Extensions that customize the webhook request. Alertmanager rejects these keys, so they cannot
/// change the meaning of a file that it accepts.
#[derive(Debug, Clone, PartialEq, Eq, Default, serde::Serialize)]
pub struct WebhookRequest {
    /// `preset`: the request format of a known service. The other keys override it.
    pub preset: Option<WebhookPreset>,
    /// `method`. Defaults to the preset's method, or POST.
    pub method: Option<String>,
    /// `query`: parameters added to the URL. Values are templates.
    pub query: BTreeMap<String, Secret>,
    /// `headers`: values are templates. Static headers can also go in `http_config.http_headers`.
    pub headers: BTreeMap<String, Secret>,
    /// `body` or `form`, where `payload` is not set.
    pub body: Option<WebhookBody>,
    /// `content_type`. The default depends on the kind of body.
    pub content_type: Option<String>,
    /// `secret` or `secret_file`: signs requests to DingTalk and Feishu.
    pub secret: Option<Source<Secret>>,
}

/// A body that is not JSON.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub enum WebhookBody {
    /// `body`: a template, sent as `text/plain` by default. Empty sends no body.
    Text(String),
    /// `form`: sent as `application/x-www-form-urlencoded`. Values are templates.
    Form(BTreeMap<String, Secret>),
}

/// A service whose request format is built in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub enum WebhookPreset {
    /// `dingtalk`: DingTalk's group robot, signed if there is a `secret`.
    DingTalk,
    /// `feishu`: the group robot of Feishu and Lark, signed if there is a `secret`.
    Feishu,
    /// `wecom`: WeCom's group robot.
    WeCom,
    /// `google_chat`: a Google Chat space, one thread for each group of alerts.
    GoogleChat,
    /// `matrix`: a Matrix room.
    Matrix,
    /// `ntfy`.
    Ntfy,
    /// `gotify`.
    Gotify,
    /// `signal`: the REST API of signal-cli.
    Signal,
    /// `twilio`: an SMS.
    Twilio,
}

impl WebhookPreset {
    /// The valid values of ntfy's `payload.priority`.
    pub const NTFY_PRIORITIES: RangeInclusive<i64> = 1..=5;

    /// All presets, in the order that error messages list them.
    pub const ALL: [Self; 9] = [
        Self::DingTalk,
        Self::Feishu,
        Self::WeCom,
        Self::GoogleChat,
        Self::Matrix,
        Self::Ntfy,
        Self::Gotify,
        Self::Signal,
        Self::Twilio,
    ];

    /// The value of `preset`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::DingTalk => "dingtalk",
            Self::Feishu => "feishu",
            Self::WeCom => "wecom",
            Self::GoogleChat => "google_chat",
            Self::Matrix => "matrix",
            Self::Ntfy => "ntfy",
            Self::Gotify => "gotify",
            Self::Signal => "signal",
            Self::Twilio => "twilio",
        }
    }

    /// Returns true if the service supports signed requests.
    #[must_use]
    pub fn is_signed(self) -> bool {
        matches!(self, Self::DingTalk | Self::Feishu)
    }
}

impl Decode for WebhookPreset {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let name = String::decode(value)?;
        let presets = Self::ALL.map(|preset| (preset.name(), preset));
        value.choose(&name, &presets, format!("unknown preset {name:?}"))
    }
}

/// A secret URL, validated unless it is a template.
struct TemplateUrl(Secret);

impl Decode for TemplateUrl {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let secret = Secret::decode(value)?;
        let text = secret.expose();
        let is_url = !text.contains("{{") && text != "<secret>";
        if let Some(Err(error)) = is_url.then(|| ServiceUrl::new(text)) {
            value.secret_error(error.to_string());
            return None;
        }
        Some(Self(secret))
    }
}

/// Headers that `headers` must not set, each with the hint for its error message.
const RESERVED_HEADERS: [(&str, &str); 6] = [
    ("content-type", "use content_type"),
    ("authorization", "use http_config.authorization or http_config.basic_auth"),
    ("content-length", "it is derived from the body"),
    ("transfer-encoding", "it is derived from the body"),
    ("host", "it is derived from the URL"),
    ("connection", "the HTTP client manages connections"),
];

impl WebhookRequest {
    /// Returns the names of the keys that are set, in documentation order.
    #[must_use]
    pub fn keys(&self) -> Vec<&'static str> {
        let body = match self.body {
            Some(WebhookBody::Text(_)) => Some("body"),
            Some(WebhookBody::Form(_)) => Some("form"),
            None => None,
        };
        let keys = [
            self.preset.map(|_| "preset"),
            self.method.as_ref().map(|_| "method"),
            (!self.query.is_empty()).then_some("query"),
            (!self.headers.is_empty()).then_some("headers"),
            body,
            self.content_type.as_ref().map(|_| "content_type"),
            self.secret.as_ref().map(|_| "secret"),
        ];
        keys.into_iter().flatten().collect()
    }

    fn decode(fields: &mut Fields<'_>) -> Self {
        let preset: Option<WebhookPreset> = fields.get_if_set("preset");
        let secret = Key::new(fields, "secret", "secret_file").source();
        if secret.is_some() && !preset.is_some_and(WebhookPreset::is_signed) {
            let signed = WebhookPreset::ALL.into_iter().filter(|preset| preset.is_signed());
            let signed = signed.map(WebhookPreset::name).collect::<Vec<_>>().join(" or ");
            let message = format!("secret requires preset {signed}");
            fields.error_at_keys(&["secret", "secret_file"], &message);
        }

        let text: Option<String> = fields.pointer("body", None);
        let form: Option<BTreeMap<String, Secret>> = fields.pointer("form", None);
        fields.at_most_one(&["payload", "body", "form"], "set only one of payload, body and form");

        let method = fields.text("method");
        if method.as_deref().is_some_and(|method| !is_token(method)) {
            fields.error_at_value("method", "not a valid HTTP method: use one word, such as PUT");
        }

        Self {
            preset,
            method: method.map(|method| method.to_ascii_uppercase()),
            query: fields.get_or_default("query"),
            headers: decode_headers(fields),
            body: text.map(WebhookBody::Text).or_else(|| form.map(WebhookBody::Form)),
            content_type: fields.text("content_type"),
            secret,
        }
    }
}

fn decode_headers(fields: &mut Fields<'_>) -> BTreeMap<String, Secret> {
    for (name, value) in fields.entries("headers") {
        let reserved =
            RESERVED_HEADERS.iter().find(|(reserved, _)| name.eq_ignore_ascii_case(reserved));
        match reserved {
            Some((_, help)) => {
                value.key_error_with_help(format!("header {name:?} cannot be set here"), *help);
            }
            None if !is_token(name) => {
                value.key_error(format!("{name:?} is not a valid header name"))
            }
            None => {}
        }
    }
    fields.get_or_default("headers")
}

/// Returns true for a valid method or header name (`token` in RFC 9110).
pub(super) fn is_token(text: &str) -> bool {
    let is_token = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    !text.is_empty() && text.bytes().all(is_token)
}
