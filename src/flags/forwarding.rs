//! The flags of forwarding: `--alertmanager.*`.

use std::time::Duration;

use clap::Args;

use crate::model::parse_flag_duration as parse_duration;

const HEADING: &str = "Forwarding to Alertmanagers";

#[derive(Debug, Clone, Args)]
pub struct ForwardingFlags {
    /// Queue capacity per Alertmanager, in alerts. Alerts that overflow stay in the store and are
    /// sent later.
    #[arg(
        long = "alertmanager.notification-queue-capacity", help_heading = HEADING,
        value_name = "N",
        default_value_t = 10_000
    )]
    pub queue_capacity: usize,

    /// Maximum alerts per request to an Alertmanager.
    #[arg(long = "alertmanager.notification-batch-size", help_heading = HEADING,
        value_name = "N", default_value_t = 256)]
    pub batch_size: usize,

    /// Send queued alerts before shutting down.
    #[arg(long = "alertmanager.drain-notification-queue-on-shutdown", help_heading = HEADING,
        num_args = 0..=1, require_equals = true, default_missing_value = "true",
        default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub drain: bool,

    /// How long shutdown waits for queued alerts and notifications in flight. The rest is sent
    /// after the next startup.
    #[arg(long = "alertmanager.drain-deadline", help_heading = HEADING, value_name = "DURATION",
        default_value = "10s", value_parser = parse_duration)]
    pub drain_deadline: Duration,

    /// How long to retry a resolved alert, or an event without endsAt.
    #[arg(long = "alertmanager.resolved-retention", help_heading = HEADING,
        value_name = "DURATION", default_value = "1d", value_parser = parse_duration)]
    pub resolved_retention: Duration,

    /// How long after its end an alert still pages, if an outage kept every Alertmanager from
    /// notifying it. 0 turns late delivery off.
    #[arg(long = "alertmanager.late-max-age", help_heading = HEADING, value_name = "DURATION",
        default_value = "1d", value_parser = parse_duration)]
    pub late_max_age: Duration,
}
