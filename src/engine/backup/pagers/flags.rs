//! The flags that say what pages.
//!
//! Alertmanager's configuration does not show which integrations wake a person. A Slack channel can
//! be a pager at one site, and chat at another. So the user names them.

use crate::model::{Matchers, Regex};

/// Which of the Alertmanagers' integrations wake a person. A regex matches `RECEIVER/INTEGRATION`.
#[derive(Debug, Clone, Default)]
pub enum Pagers {
    /// Without `--delivery.pagers`, every integration is a pager.
    #[default]
    All,
    /// `--delivery.pagers`: tocsin *follows* the Alertmanagers' configuration, so their routes and
    /// mutes select the alerts in an outage too.
    Followed(Regex),
}

impl Pagers {
    #[must_use]
    pub fn regex(&self) -> Option<&Regex> {
        match self {
            Self::All => None,
            Self::Followed(regex) => Some(regex),
        }
    }

    #[must_use]
    pub fn are_followed(&self) -> bool {
        matches!(self, Self::Followed(_))
    }

    /// Returns true if a receiver's integrations of this kind are pagers.
    #[must_use]
    pub fn contains(&self, receiver: &str, kind: &str) -> bool {
        self.regex().is_none_or(|regex| regex.is_match(&[receiver, kind].join("/")))
    }
}

#[derive(Debug, Clone, Default)]
pub struct PagingFlags {
    pub pagers: Pagers,
    /// `--delivery.must-page`
    pub must_page: Vec<Matchers>,
    /// `--delivery.fallback-on`
    pub fallback_on: Vec<Matchers>,
    /// `--alerts.dead-mans-switch`
    pub dead_mans_switches: Vec<String>,
}

impl PagingFlags {
    /// The names of the alerts that always fire, to feed a dead man's switch.
    pub fn switch_names(&self) -> impl Iterator<Item = &str> {
        let added = self.dead_mans_switches.iter().map(String::as_str);
        ["Watchdog", "DeadMansSwitch"].into_iter().chain(added)
    }
}
