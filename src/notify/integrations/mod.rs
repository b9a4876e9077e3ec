//! One module per notification service. Only the registry builds them.

mod discord;
mod email;
mod exec;
mod hipchat;
mod incidentio;
mod jira;
mod mattermost;
mod msteams;
mod msteamsv2;
mod opsgenie;
mod pagerduty;
mod pushover;
mod registry;
mod rocketchat;
mod slack;
mod sns;
mod teams;
mod telegram;
mod victorops;
mod webex;
mod webhook;
mod wechat;

pub use email::check_email_addresses;
pub(super) use registry::notifier;

#[cfg(test)]
mod tests;
