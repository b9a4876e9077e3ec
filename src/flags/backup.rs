//! The flags that say when the backup is paged, and what counts as a page: `--delivery.*`.

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use clap::builder::ArgPredicate;

use super::parsers::{parse_fallback_name, parse_one_selector, parse_trigger};
use crate::config::PagerList;
use crate::model::{Matchers, parse_positive_duration as parse_positive};

const HEADING: &str = "Paging the backup";

#[derive(Debug, Clone, Args)]
pub struct BackupFlags {
    /// How long tocsin waits before it pages the backup for an alert that no Alertmanager accepts.
    /// It is also the extra time that Alertmanager gets, after its group timers, to deliver a page.
    /// If the pager is known to be failing, that extra time is shorter: 45s with the default, and
    /// in proportion with other values. With or without a backup, `tocsin check` reports an
    /// Alertmanager for which an alert has waited this long.
    #[arg(long = "delivery.fallback-after", help_heading = HEADING, value_name = "DURATION",
        default_value = "2m", value_parser = parse_positive)]
    pub fallback_after: Duration,

    /// The name in the group label tocsin="fallback:NAME" of the backup's pages, and in the group
    /// keys of local routes. Instances with the same name share their incidents. Default: the host
    /// name and four random characters, kept in --storage.path. A cluster agrees on a random name.
    #[arg(long = "delivery.fallback-name", help_heading = HEADING, value_name = "NAME",
        value_parser = parse_fallback_name)]
    pub fallback_name: Option<Arc<str>>,

    /// Treat the Alertmanagers as down while a matching alert fires, such as
    /// AlertmanagerClusterFailedToSendAlerts or 'Name{label="value"}'. Repeatable.
    #[arg(long = "delivery.fallback-on", help_heading = HEADING, value_name = "SELECTOR",
        value_parser = parse_trigger)]
    pub fallback_on: Vec<Matchers>,

    /// The Alertmanagers' integrations that wake a person, separated by commas: types such as
    /// pagerduty, or regexes for RECEIVER/INTEGRATION such as oncall/slack. tocsin pages the backup
    /// if one of them misses an alert, or else tells the local routes. Turns on --delivery.confirm.
    /// Repeatable.
    #[arg(long = "delivery.pagers", help_heading = HEADING, value_name = "LIST")]
    pub pager_lists: Vec<PagerList>,

    /// Those lists, joined.
    #[arg(skip)]
    pub pagers: Option<PagerList>,

    /// Confirm that the Alertmanagers delivered each alert. If they did not, tocsin pages the
    /// backup. It reads their notification logs from their cluster ports, with --cluster.label and
    /// --cluster.tls-config, and does not join their cluster. If there is no log and
    /// --delivery.pagers is set, it uses their failure counters.
    #[arg(long = "delivery.confirm", help_heading = HEADING, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", default_value_t = false,
        default_value_if("prometheus_url", ArgPredicate::IsPresent, "true"),
        default_value_if("pager_lists", ArgPredicate::IsPresent, "true"),
        action = clap::ArgAction::Set, value_name = "BOOL")]
    pub confirm: bool,

    /// Interval between reads of the Alertmanagers' failure counters and notification logs. tocsin
    /// reads five times as often while a page is due.
    #[arg(long = "delivery.confirm-interval", help_heading = HEADING, value_name = "DURATION",
        default_value = "1m", value_parser = parse_positive)]
    pub confirm_interval: Duration,

    /// Alerts that must reach a pager, such as severity=critical. If Alertmanager routes one to no
    /// pager, tocsin pages the backup. Needs --delivery.pagers. Repeatable.
    #[arg(long = "delivery.must-page", help_heading = HEADING, value_name = "MATCHERS",
        value_parser = parse_one_selector)]
    pub must_page: Vec<Matchers>,
}
