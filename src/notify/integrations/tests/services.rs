//! Mock services that enforce their documented limits. The figures are repeated here on purpose.

use std::sync::{Arc, Mutex};

use serde_json::Value;

use crate::config::alertmanager::Integration as Settings;
use crate::model::{DeliveryOutcome, Notification, Receipt};
use crate::net::testing::{MockResponse, RecordedRequest};
use crate::notify::integrations::pushover::Pushover;
use crate::notify::testing::{self, MockService};
use crate::notify::{Integration, Metrics, NotifyContext, SeriesLabels};

/// Each HTTP integration and preset with only its required keys.
pub(super) const SERVICES: [(&str, &str); 28] = [
    ("webhook", "webhook_configs: [{url: $URL}]"),
    ("pagerduty", "pagerduty_configs: [{url: $URL, routing_key: k}]"),
    ("opsgenie", "opsgenie_configs: [{api_url: $URL, api_key: k}]"),
    ("wechat", "wechat_configs: [{api_url: $URL, api_secret: s, corp_id: c}]"),
    ("slack", "slack_configs: [{api_url: $URL}]"),
    ("victorops", "victorops_configs: [{api_url: $URL, api_key: k, routing_key: r}]"),
    ("pushover", "pushover_configs: [{user_key: u, token: t}]"),
    (
        "sns",
        "sns_configs: [{api_url: $URL, topic_arn: t, sigv4: {region: r, access_key: a, secret_key: s}}]",
    ),
    ("telegram", "telegram_configs: [{api_url: $URL, bot_token: t, chat_id: 1}]"),
    ("discord", "discord_configs: [{webhook_url: $URL}]"),
    ("webex", "webex_configs: [{api_url: $URL, room_id: r, http_config: {bearer_token: t}}]"),
    ("msteams", "msteams_configs: [{webhook_url: $URL}]"),
    ("msteamsv2", "msteamsv2_configs: [{webhook_url: $URL}]"),
    ("jira", "jira_configs: [{api_url: $URL/rest/api/2, project: P, issue_type: Bug}]"),
    ("jira_v3", "jira_configs: [{api_url: $URL/rest/api/3, project: P, issue_type: Bug}]"),
    ("incidentio", "incidentio_configs: [{url: $URL, alert_source_token: t}]"),
    ("rocketchat", "rocketchat_configs: [{api_url: $URL, token: t, token_id: i}]"),
    ("mattermost", "mattermost_configs: [{webhook_url: $URL}]"),
    ("hipchat", "hipchat_configs: [{api_url: $URL, auth_token: t, room_id: r}]"),
    ("dingtalk", "webhook_configs: [{preset: dingtalk, url: $URL}]"),
    ("feishu", "webhook_configs: [{preset: feishu, url: $URL}]"),
    ("google_chat", "webhook_configs: [{preset: google_chat, url: $URL}]"),
    ("gotify", "webhook_configs: [{preset: gotify, url: $URL}]"),
    ("matrix", "webhook_configs: [{preset: matrix, url: $URL/room}]"),
    ("ntfy", "webhook_configs: [{preset: ntfy, url: $URL/topic}]"),
    (
        "signal",
        "webhook_configs: [{preset: signal, url: $URL, payload: {number: a, recipients: [b]}}]",
    ),
    ("twilio", "webhook_configs: [{preset: twilio, url: $URL, form: {To: a}}]"),
    ("wecom", "webhook_configs: [{preset: wecom, url: $URL}]"),
];

/// Lets a test respond in the service's place. It gets the request's fields.
type Intercept = dyn Fn(&Value) -> Option<MockResponse> + Send + Sync;

/// An integration and its mock service.
pub(super) struct Service {
    pub(super) name: &'static str,
    pub(super) integration: Integration,
    log: Arc<Mutex<Log>>,
    pub(super) server: MockService,
}

#[derive(Debug, Default)]
pub(super) struct Log {
    /// The fields of each accepted message.
    pub(super) accepted: Vec<Value>,
    /// The rule that each rejected message broke.
    pub(super) rejected: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Sent {
    pub(super) outcome: DeliveryOutcome,
    pub(super) receipt: Receipt,
    pub(super) log: Log,
}

impl Sent {
    /// The fields of the only message, which was accepted at once.
    #[track_caller]
    pub(super) fn message(&self) -> &Value {
        let Log { accepted, rejected } = &self.log;
        assert_eq!((self.outcome.error(), accepted.len(), &rejected[..]), (None, 1, &[][..]));
        &accepted[0]
    }
}

impl Service {
    /// Starts the service from [`SERVICES`]. `keys` are added to its config, each with a comma.
    pub(super) async fn start(name: &'static str, keys: &str) -> Self {
        Self::intercepted(name, keys, |_| None).await
    }

    pub(super) async fn intercepted(
        name: &'static str,
        keys: &str,
        intercept: impl Fn(&Value) -> Option<MockResponse> + Send + Sync + 'static,
    ) -> Self {
        Self::new(name, keys, &testing::context(), intercept).await
    }

    pub(super) async fn with_context(
        name: &'static str,
        keys: &str,
        context: &Arc<NotifyContext>,
    ) -> Self {
        Self::new(name, keys, context, |_| None).await
    }

    async fn new(
        name: &'static str,
        keys: &str,
        context: &Arc<NotifyContext>,
        intercept: impl Fn(&Value) -> Option<MockResponse> + Send + Sync + 'static,
    ) -> Self {
        let log = Arc::new(Mutex::new(Log::default()));
        let shared = Arc::clone(&log);
        let handler = move |request: &RecordedRequest| {
            respond(name, request, &intercept, &mut shared.lock().unwrap())
        };
        let server = MockService::with_handler(handler).await;
        let (_, yaml) = SERVICES.iter().find(|(known, _)| *known == name).unwrap();
        let yaml = yaml.replacen("[{", &format!("[{{{keys} "), 1).replace("$URL", &server.url());
        let config = &testing::receiver(&yaml).integrations[0];
        let integration = match name {
            "pushover" => Integration::with_notifier("team", config, context, |settings, build| {
                let Settings::Pushover(config) = settings else { panic!("Pushover") };
                Box::new(Pushover::new(config, build).unwrap().with_url(server.url()))
            }),
            _ => Integration::new("team", config, context).unwrap(),
        };
        Self { name, integration, log, server }
    }

    pub(super) async fn send(&self, notification: Notification) -> Sent {
        let deadline = testing::NOW + std::time::Duration::from_secs(600);
        let notification = Notification { deadline, ..notification };
        let metrics = Metrics::new(SeriesLabels::default()).unwrap();
        let (outcome, receipt) = self.integration.notify(notification, &metrics).await;
        Sent { outcome, receipt, log: std::mem::take(&mut self.log.lock().unwrap()) }
    }
}

pub(super) fn json(status: u16, body: &str) -> MockResponse {
    (status, vec![("content-type", "application/json".to_owned())], body.to_owned())
}

fn respond(
    name: &str,
    request: &RecordedRequest,
    intercept: &Intercept,
    log: &mut Log,
) -> MockResponse {
    if request.uri.path().ends_with("/gettoken") || request.uri.path().ends_with("/search") {
        return json(200, r#"{"access_token":"token","issues":[]}"#);
    }
    let query = request.uri.query().unwrap_or_default().as_bytes();
    let form = |bytes| url::form_urlencoded::parse(bytes).into_owned().collect();
    let fields: Value = match name {
        "pushover" => form(query),
        "sns" | "twilio" => form(&request.body),
        _ => serde_json::from_slice(&request.body).unwrap(),
    };
    if let Some(response) = intercept(&fields) {
        log.rejected.push("intercepted".to_owned());
        return response;
    }
    let broken = rules(name).into_iter().find(|rule| !rule.holds(&fields, request.body.len()));
    if let Some(rule) = broken {
        log.rejected.push(format!("{name}: {rule:?}"));
        return json(400, "invalid");
    }
    log.accepted.push(fields);
    match name {
        "sns" => json(200, "<PublishResult><MessageId>1</MessageId></PublishResult>"),
        _ => json(200, r#"{"ok":true,"success":true,"errcode":0,"code":0}"#),
    }
}

/// A rule for the request, or for the field at a JSON pointer.
#[derive(Debug)]
enum Rule {
    RequestBytes(usize),
    Bytes(&'static str, usize),
    Chars(&'static str, usize),
    Utf16(&'static str, usize),
    /// For HTML that has entities but no tags.
    ParsedChars(&'static str, usize),
    /// For the names and values of an object, or of the fields with this prefix.
    TotalChars(&'static str, usize),
    TotalBytes(&'static str, usize),
    Required(&'static str),
    /// The field may be absent, but not empty.
    NotEmpty(&'static str),
    OneLine(&'static str),
    OneOf(&'static str, &'static [&'static str]),
    NoSpaces(&'static str),
}

impl Rule {
    fn holds(&self, fields: &Value, request_bytes: usize) -> bool {
        let get = |pointer: &str| {
            let value = fields.pointer(pointer)?;
            Some(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
        };
        let text = |pointer: &str| get(pointer).unwrap_or_default();
        match *self {
            Self::RequestBytes(max) => request_bytes <= max,
            Self::Bytes(at, max) => text(at).len() <= max,
            Self::Chars(at, max) => text(at).chars().count() <= max,
            Self::Utf16(at, max) => text(at).encode_utf16().count() <= max,
            Self::ParsedChars(at, max) => {
                let entities = ["&lt;", "&gt;", "&#34;", "&#39;", "&#43;", "&amp;"];
                let parsed =
                    entities.iter().fold(text(at), |text, entity| text.replace(entity, "x"));
                parsed.encode_utf16().count() <= max
            }
            Self::TotalChars(name, max) => {
                let pairs = fields[name].as_object().unwrap().iter();
                pairs
                    .flat_map(|(name, value)| name.chars().chain(value.as_str().unwrap().chars()))
                    .count()
                    <= max
            }
            Self::TotalBytes(prefix, max) => {
                let pairs =
                    fields.as_object().unwrap().iter().filter(|(name, _)| name.starts_with(prefix));
                pairs.map(|(_, value)| value.as_str().unwrap().len()).sum::<usize>() <= max
            }
            Self::Required(at) => !text(at).trim().is_empty(),
            Self::NotEmpty(at) => get(at).is_none_or(|text| !text.is_empty()),
            Self::OneLine(at) => !text(at).contains(char::is_control),
            Self::OneOf(at, valid) => get(at).is_none_or(|text| valid.contains(&&*text)),
            Self::NoSpaces(at) => !text(at).contains(' '),
        }
    }
}

fn rules(name: &str) -> Vec<Rule> {
    use Rule::{
        Bytes, Chars, NoSpaces, NotEmpty, OneLine, OneOf, ParsedChars, RequestBytes, Required,
        TotalBytes, TotalChars, Utf16,
    };
    match name {
        "pagerduty" => vec![
            RequestBytes(512_000),
            Required("/payload/summary"),
            Chars("/payload/summary", 1024),
            Required("/payload/source"),
            OneOf("/payload/severity", &["critical", "error", "warning", "info"]),
        ],
        "opsgenie" => vec![
            Required("/message"),
            Chars("/message", 130),
            Chars("/description", 15_000),
            TotalChars("details", 8000),
            OneOf("/priority", &["P1", "P2", "P3", "P4", "P5"]),
        ],
        "wechat" => vec![Required("/text/content"), Bytes("/text/content", 2048)],
        "victorops" => vec![Chars("/state_message", 20_480)],
        "pushover" => vec![
            Chars("/title", 250),
            Required("/message"),
            Chars("/message", 1024),
            Chars("/url", 512),
            OneOf("/priority", &["", "-2", "-1", "0", "1", "2"]),
        ],
        "sns" => vec![
            Chars("/Subject", 99),
            OneLine("/Subject"),
            NotEmpty("/Subject"),
            Required("/Message"),
            TotalBytes("Message", 262_144),
            NotEmpty("/MessageAttributes.entry.1.Value.StringValue"),
        ],
        "telegram" => vec![Required("/text"), ParsedChars("/text", 4096)],
        "discord" => vec![
            RequestBytes(9000),
            Chars("/embeds/0/title", 256),
            Chars("/embeds/0/description", 4096),
        ],
        "webex" => vec![Required("/markdown"), Bytes("/markdown", 7439)],
        "msteams" | "msteamsv2" => vec![RequestBytes(28_000)],
        "jira" | "jira_v3" => vec![
            Required("/fields/summary"),
            OneLine("/fields/summary"),
            Utf16("/fields/summary", 255),
            Utf16("/fields/description", 32_767),
            NoSpaces("/fields/labels"),
            OneOf("/fields/description/type", &["doc"]),
        ],
        "incidentio" => vec![RequestBytes(512 << 10)],
        "mattermost" => vec![Chars("/attachments/0/text", 16_383)],
        "hipchat" => vec![Required("/message"), Chars("/message", 10_000)],
        "dingtalk" | "feishu" => vec![RequestBytes(20_000)],
        "google_chat" => vec![RequestBytes(32_000), Required("/text")],
        "gotify" => vec![Required("/message"), Bytes("/message", 65_535)],
        "matrix" => vec![RequestBytes(65_536)],
        "ntfy" => vec![
            RequestBytes(8191),
            Bytes("/message", 4095),
            OneOf("/priority", &["1", "2", "3", "4", "5"]),
        ],
        "twilio" => vec![Required("/Body"), Utf16("/Body", 1600)],
        "wecom" => vec![Bytes("/markdown/content", 4096)],
        _ => Vec::new(),
    }
}
