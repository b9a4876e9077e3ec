//! Settings for each kind of integration.
//!
//! String settings are templates, rendered for each notification, unless their comment states
//! otherwise. Alertmanager's defaults and the values inherited from `global` are already applied.

mod chat;
mod email;
mod exec;
mod hipchat;
mod incidentio;
mod jira;
mod mattermost;
mod opsgenie;
mod pagerduty;
mod pushover;
mod rocketchat;
mod slack;
mod sns;
mod victorops;
mod webhook;
mod wechat;

use serde::Serialize;

pub use chat::{DiscordConfig, MsTeamsConfig, MsTeamsV2Config, TelegramConfig, WebexConfig};
pub use email::{EmailConfig, ThreadByDate};
pub use exec::ExecConfig;
pub use hipchat::HipChatConfig;
pub use incidentio::IncidentioConfig;
pub use jira::JiraConfig;
pub use mattermost::{MattermostAttachment, MattermostConfig};
pub use opsgenie::OpsGenieConfig;
pub use pagerduty::{PagerdutyConfig, PagerdutyKey};
pub use pushover::PushoverConfig;
pub use rocketchat::RocketchatConfig;
pub use slack::{SlackAction, SlackConfig};
pub use sns::SnsConfig;
pub use victorops::VictorOpsConfig;
pub use webhook::{WebhookBody, WebhookConfig, WebhookPreset, WebhookRequest};
pub use wechat::WechatConfig;

use super::global::GlobalConfig;
use crate::config::http::{Authentication, HttpClientConfig};
use crate::config::yaml::Fields;

/// The settings that an integration inherits.
pub(in crate::config) struct IntegrationContext<'g> {
    pub(super) global: &'g GlobalConfig,
    /// Whether the integration has an `http_config` of its own.
    pub(super) has_local_http: bool,
    /// The integration's own `http_config`, or else the global one. Its decoder may add to it.
    pub(super) http: HttpClientConfig,
}

impl IntegrationContext<'_> {
    /// Returns true if the HTTP client sends a static `Authorization` header.
    fn is_authorized(&self) -> bool {
        matches!(self.http.authentication, Some(Authentication::Authorization(_)))
    }
}

/// A kind of integration.
pub struct IntegrationKind {
    /// The name in metrics and in the notification log.
    pub name: &'static str,
    service: Service,
    /// The key of a receiver that lists integrations of this kind.
    pub(super) key: &'static str,
    /// The default for `send_resolved`.
    pub(super) send_resolved: bool,
    /// Whether this kind accepts `http_config`.
    pub(super) has_http: bool,
    pub(super) decode: fn(&mut Fields<'_>, &mut IntegrationContext<'_>) -> Option<Integration>,
}

/// Declares the kinds, in the order in which Alertmanager builds them.
macro_rules! kinds {
    ($($(#[$attribute:meta])* $name:literal $kind:ident($settings:ty), $send_resolved:literal, $has_http:literal;)*) => {
        /// The settings of one integration. Kinds that current Alertmanager versions reject are not
        /// printed.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize)]
        #[serde(untagged)]
        pub enum Integration {
            $(
                #[doc = concat!("`", $name, "_configs`.")]
                $(#[$attribute])*
                $kind(Box<$settings>),
            )*
        }

        /// An [`Integration`] without its settings.
        #[derive(Clone, Copy)]
        enum Service {
            $($kind,)*
        }

        pub const KINDS: &[IntegrationKind] = &[$(IntegrationKind {
            name: $name,
            service: Service::$kind,
            key: concat!($name, "_configs"),
            send_resolved: $send_resolved,
            has_http: $has_http,
            decode: |fields, context| {
                <$settings>::decode(fields, context).map(|settings| Integration::$kind(Box::new(settings)))
            },
        }),*];
    };
}

kinds! {
    // name, settings type, default for `send_resolved`, accepts `http_config`
    "webhook" Webhook(WebhookConfig), true, true;
    "email" Email(EmailConfig), false, false;
    "pagerduty" Pagerduty(PagerdutyConfig), true, true;
    "opsgenie" OpsGenie(OpsGenieConfig), true, true;
    "wechat" Wechat(WechatConfig), false, true;
    "slack" Slack(SlackConfig), false, true;
    "victorops" VictorOps(VictorOpsConfig), true, true;
    "pushover" Pushover(PushoverConfig), true, true;
    "sns" Sns(SnsConfig), true, true;
    "telegram" Telegram(TelegramConfig), true, true;
    "discord" Discord(DiscordConfig), true, true;
    "webex" Webex(WebexConfig), true, true;
    "msteams" MsTeams(MsTeamsConfig), true, true;
    "msteamsv2" MsTeamsV2(MsTeamsV2Config), true, true;
    "jira" Jira(JiraConfig), true, true;
    "incidentio" Incidentio(IncidentioConfig), true, true;
    "rocketchat" Rocketchat(RocketchatConfig), false, true;
    "mattermost" Mattermost(MattermostConfig), true, true;
    /// Removed in Alertmanager 0.21.
    #[serde(skip)]
    "hipchat" HipChat(HipChatConfig), false, true;
    /// A tocsin extension.
    #[serde(skip)]
    "exec" Exec(ExecConfig), true, false;
}

/// What a kind of integration is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A service that exists to wake a person.
    OnCall,
    /// A push service that can repeat a message until a person acknowledges it.
    Push,
    /// A team's chat, which wakes no one.
    Chat,
    /// Some teams page with it, and others do not.
    General,
}

impl Purpose {
    /// `kind` is an [`IntegrationKind::name`]. A newer Alertmanager may have others.
    pub(crate) fn of(kind: &str) -> Self {
        let Some(kind) = KINDS.iter().find(|known| known.name == kind) else {
            return Self::General;
        };

        match kind.service {
            Service::Pagerduty | Service::OpsGenie | Service::VictorOps | Service::Incidentio => {
                Self::OnCall
            }
            Service::Pushover => Self::Push,
            Service::Slack
            | Service::Discord
            | Service::MsTeams
            | Service::MsTeamsV2
            | Service::Mattermost
            | Service::Rocketchat
            | Service::Webex
            | Service::HipChat => Self::Chat,
            Service::Webhook
            | Service::Email
            | Service::Wechat
            | Service::Sns
            | Service::Telegram
            | Service::Jira
            | Service::Exec => Self::General,
        }
    }

    pub(crate) fn has_own_acknowledgements(self) -> bool {
        matches!(self, Self::OnCall | Self::Push)
    }
}

impl Integration {
    /// Returns true if a `timeout` limits its attempts.
    #[must_use]
    pub fn has_timeout(&self) -> bool {
        let timeout = match self {
            Self::Webhook(config) => config.timeout,
            Self::Pagerduty(config) => config.timeout,
            Self::Slack(config) => config.timeout,
            Self::Telegram(config) => config.timeout,
            Self::Incidentio(config) => config.timeout,
            Self::Exec(config) => config.timeout,
            _ => return false,
        };
        !timeout.is_zero()
    }
}
