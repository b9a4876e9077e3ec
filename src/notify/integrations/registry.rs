//! Builds the notifier for each kind of integration.

use super::discord::Discord;
use super::email::Email;
use super::exec::Exec;
use super::hipchat::HipChat;
use super::incidentio::Incidentio;
use super::jira::Jira;
use super::mattermost::Mattermost;
use super::msteams::MsTeams;
use super::msteamsv2::MsTeamsV2;
use super::opsgenie::OpsGenie;
use super::pagerduty::Pagerduty;
use super::pushover::Pushover;
use super::rocketchat::Rocketchat;
use super::slack::Slack;
use super::sns::Sns;
use super::telegram::Telegram;
use super::victorops::VictorOps;
use super::webex::Webex;
use super::webhook::Webhook;
use super::wechat::Wechat;
use crate::config::alertmanager::Integration as Settings;
use crate::notify::notifier::{Build, BuildError, DynNotifier};

pub(in crate::notify) fn notifier(
    build: &mut Build<'_>,
) -> Result<Box<dyn DynNotifier>, BuildError> {
    Ok(match &build.config.settings {
        Settings::Webhook(config) => Box::new(Webhook::new(config, build)?),
        Settings::Email(config) => Box::new(Email::new(config, build)?),
        Settings::Pagerduty(config) => Box::new(Pagerduty::new(config, build)?),
        Settings::OpsGenie(config) => Box::new(OpsGenie::new(config, build)?),
        Settings::Wechat(config) => Box::new(Wechat::new(config, build)?),
        Settings::Slack(config) => Box::new(Slack::new(config, build)?),
        Settings::VictorOps(config) => Box::new(VictorOps::new(config, build)?),
        Settings::Pushover(config) => Box::new(Pushover::new(config, build)?),
        Settings::Sns(config) => Box::new(Sns::new(config, build)?),
        Settings::Telegram(config) => Box::new(Telegram::new(config, build)?),
        Settings::Discord(config) => Box::new(Discord::new(config, build)?),
        Settings::Webex(config) => Box::new(Webex::new(config, build)?),
        Settings::MsTeams(config) => Box::new(MsTeams::new(config, build)?),
        Settings::MsTeamsV2(config) => Box::new(MsTeamsV2::new(config, build)?),
        Settings::Jira(config) => Box::new(Jira::new(config, build)?),
        Settings::Incidentio(config) => Box::new(Incidentio::new(config, build)?),
        Settings::Rocketchat(config) => Box::new(Rocketchat::new(config, build)?),
        Settings::Mattermost(config) => Box::new(Mattermost::new(config, build)?),
        Settings::HipChat(config) => Box::new(HipChat::new(config, build)?),
        Settings::Exec(config) => Box::new(Exec::new(config, build)?),
    })
}
