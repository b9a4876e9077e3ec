//! `global`: defaults that integrations inherit.

use std::fmt;
use std::time::Duration;

use serde::{Serialize, Serializer};

use super::settings::Key;
use crate::config::http::{HttpClientConfig, OAuth2, Source, TlsConfig};
use crate::config::secret::Secret;
use crate::config::url::{SecretUrl, ServiceUrl};
use crate::config::yaml::{Decode, Fields, Value};

settings! {
    /// The `global` block with defaults applied. A URL that the file sets to null is `None`, which
    /// is an error for any integration that needs it.
    GlobalConfig {
        /// How long an alert without `endsAt` keeps firing after it was last received.
        #[serde(serialize_with = "crate::config::duration::serialize_duration")]
        resolve_timeout: Duration = Duration::from_secs(300),
        /// The default HTTP client settings for integrations.
        http_config: HttpClientConfig => |key| {
            let value = key.fields.non_null(key.name);
            let written = value.and_then(|value| value.resolving_paths(true).fields(HttpClientConfig::decode));
            let position = key.fields.position();
            Some(written.unwrap_or_else(|| HttpClientConfig { position, ..Default::default() }))
        },
        jira_api_url: Option<ServiceUrl> => |key| Some(key.pointer(None)),
        smtp_from: Option<String> => |key| Some(key.fields.text(key.name)),
        /// The name for EHLO.
        smtp_hello: String = "localhost".to_owned(),
        smtp_smarthost: Option<HostPort> => |key| Some(key.fields.get_if_set(key.name)),
        smtp_auth_username: String,
        /// For PLAIN and LOGIN.
        smtp_auth_password: Option<Source<Secret>> => |mut key| Some(key.source()),
        /// For CRAM-MD5.
        smtp_auth_secret: Option<Source<Secret>> => |mut key| Some(key.source()),
        /// For PLAIN.
        smtp_auth_identity: String,
        /// For XOAUTH2. Not printed, because Alertmanager rejects it.
        #[serde(skip)]
        smtp_auth_xoauth2: Option<OAuth2> => |key| Some(key.fields.block(key.name, OAuth2::decode)),
        /// Whether SMTP connections must use TLS.
        #[serde(serialize_with = "crate::config::yaml::always")]
        smtp_require_tls: bool = true,
        /// Relative paths here are not resolved against the file's directory.
        smtp_tls_config: TlsConfig => |key| Some(TlsConfig::decode_at(key.fields, key.name)),
        /// Whether to use implicit TLS. If unset, port 465 uses it.
        smtp_force_implicit_tls: Option<bool> => |key| Some(key.pointer(None)),
        slack_api_url: Option<Source<SecretUrl>> => |mut key| Some(key.source()),
        slack_app_token: Option<Source<Secret>> => |mut key| Some(key.resolved_source()),
        slack_app_url: Option<ServiceUrl> => |key| key.url("https://slack.com/api/chat.postMessage"),
        pagerduty_url: Option<ServiceUrl> => |key| key.url("https://events.pagerduty.com/v2/enqueue"),
        opsgenie_api_url: Option<ServiceUrl> => |key| key.url("https://api.opsgenie.com/"),
        opsgenie_api_key: Option<Source<Secret>> => |mut key| Some(key.source()),
        wechat_api_url: Option<ServiceUrl> => |key| key.url("https://qyapi.weixin.qq.com/cgi-bin/"),
        wechat_api_secret: Option<Source<Secret>> => |mut key| Some(key.source()),
        wechat_api_corp_id: String,
        victorops_api_url: Option<ServiceUrl> => |key| {
            key.url("https://alert.victorops.com/integrations/generic/20131114/alert/")
        },
        victorops_api_key: Option<Source<Secret>> => |mut key| Some(key.source()),
        telegram_api_url: Option<ServiceUrl> => |key| key.url("https://api.telegram.org"),
        telegram_bot_token: Option<Source<Secret>> => |mut key| Some(key.source()),
        webex_api_url: Option<ServiceUrl> => |key| key.url("https://webexapis.com/v1/messages"),
        rocketchat_api_url: Option<ServiceUrl> => |key| key.url("https://open.rocket.chat/"),
        rocketchat_token: Option<Source<Secret>> => |mut key| Some(key.source()),
        rocketchat_token_id: Option<Source<Secret>> => |mut key| Some(key.source()),
        mattermost_webhook_url: Option<Source<SecretUrl>> => |mut key| Some(key.source()),
        /// Named `hipchat_url` before Alertmanager 0.11. Not printed, because current versions
        /// reject it.
        #[serde(skip)]
        hipchat_api_url: Option<ServiceUrl> => |key| {
            let old = Key::new(key.fields, "hipchat_url", "").url("https://api.hipchat.com/");
            Some(key.pointer(old?))
        },
        /// Not printed, because current Alertmanager versions reject it.
        #[serde(skip)]
        hipchat_auth_token: Option<Secret> => |key| Some(key.fields.get_if_set(key.name)),
    }
}

impl GlobalConfig {
    pub(super) fn decode_checked(fields: &mut Fields<'_>) -> Option<Self> {
        let global = Self::decode(fields)?;
        global.check_slack(fields);
        Some(global)
    }

    /// Rejects an app token combined with a webhook URL, unless that URL is the app API itself.
    /// Configs older than the token key use that form.
    fn check_slack(&self, fields: &Fields<'_>) {
        let app_url = self.slack_app_url.as_ref().map(ServiceUrl::as_written);
        let is_app_url = match &self.slack_api_url {
            Some(Source::Inline(url)) => Some(url.expose()) == app_url,
            _ => false,
        };
        if self.slack_app_token.is_some() && self.slack_api_url.is_some() && !is_app_url {
            fields.error_at_keys(
                &["slack_api_url", "slack_api_url_file"],
                "set either slack_app_token(_file) or slack_api_url(_file), not both",
            );
        }
    }
}

/// A server address, parsed like Go's `net.SplitHostPort` does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostPort {
    /// A host name or IP address without brackets. May be empty.
    pub host: String,
    /// A port number or service name.
    pub port: String,
}

impl HostPort {
    fn parse(text: &str) -> Result<Self, &'static str> {
        let (host, port) = match text.strip_prefix('[') {
            Some(rest) => {
                let (host, rest) = rest.split_once(']').ok_or("missing ']' in address")?;
                (host, rest.strip_prefix(':').ok_or("missing port in address")?)
            }
            None => text.rsplit_once(':').ok_or("missing port in address")?,
        };
        if (!text.starts_with('[') && host.contains(':')) || port.contains(':') {
            return Err("too many colons in address");
        }
        if port.is_empty() {
            return Err("port cannot be empty");
        }
        Ok(Self { host: host.to_owned(), port: port.to_owned() })
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

impl Serialize for HostPort {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl Decode for HostPort {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let text = String::decode(value)?;
        let address = Self::parse(&text);
        address
            .map_err(|error| {
                value.error_with_help(format!("address {text:?}: {error}"), "write host:port")
            })
            .ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_port_parses_like_go() {
        let round_trip = |text: &str| HostPort::parse(text).map(|address| address.to_string());
        for text in ["mail:25", "[::1]:465", ":25", "mail:smtp"] {
            assert_eq!(round_trip(text).as_deref(), Ok(text));
        }
        for (text, error) in [
            ("mail", "missing port in address"),
            ("mail:", "port cannot be empty"),
            ("::1:25", "too many colons in address"),
            ("[::1]", "missing port in address"),
            ("[::1", "missing ']' in address"),
            ("[::1]:2:3", "too many colons in address"),
        ] {
            assert_eq!(round_trip(text), Err(error), "{text}");
        }
    }
}
