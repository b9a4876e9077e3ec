//! The flags of tocsin's own notifications and silences.

use std::time::Duration;

use clap::Args;

use super::parsers::negative_is_zero;
use crate::model::{parse_flag_duration as parse_duration, parse_size};

const HEADING: &str = "Notifications and silences";

#[derive(Debug, Clone, Args)]
pub struct NotificationsFlags {
    /// Let the Alertmanagers' silences mute the local routes too. Disable this for routes that must
    /// be independent of them.
    #[arg(long = "silences.copy", help_heading = HEADING, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", default_value_t = true,
        action = clap::ArgAction::Set, value_name = "BOOL")]
    pub copy_silences: bool,

    /// Maximum number of silences, including expired ones. 0 means unlimited.
    #[arg(long = "silences.max-silences", help_heading = HEADING, value_name = "N",
        default_value_t = 0, value_parser = negative_is_zero(str::parse::<usize>))]
    pub max_silences: usize,

    /// Maximum size of one silence. 0 means unlimited.
    #[arg(long = "silences.max-silence-size-bytes", help_heading = HEADING,
        value_name = "BYTES", default_value_t = 0, value_parser = negative_is_zero(parse_size::<usize>))]
    pub max_silence_size: usize,

    /// Delay all notifications for this long after startup.
    #[arg(long = "dispatch.start-delay", help_heading = HEADING, value_name = "DURATION",
        default_value = "0s", value_parser = parse_duration)]
    pub start_delay: Duration,

    /// Maximum number of aggregation groups. Alerts that need a new group wait until one is
    /// removed. 0 means unlimited.
    #[arg(long = "dispatch.max-aggregation-groups", help_heading = HEADING, value_name = "N",
        default_value_t = 0)]
    pub max_aggregation_groups: usize,

    /// Send the resolve for an alert that was notified as firing, even if it has since been
    /// silenced, inhibited or muted. A backup always sends it.
    #[arg(long = "notify.resolve-when-muted", help_heading = HEADING, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set,
        value_name = "BOOL", default_value_t = true)]
    pub resolve_when_muted: bool,

    /// Allow `exec_configs` to run programs. Without this flag the configuration loads with a
    /// warning, and their notifications fail.
    #[arg(long = "notify.allow-exec", help_heading = HEADING, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", default_value_t = false,
        action = clap::ArgAction::Set, value_name = "BOOL")]
    pub allow_exec: bool,
}
