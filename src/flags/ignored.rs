//! Alertmanager's flags that have no effect here, so that its command line starts tocsin too.

use std::time::Duration;

use clap::Args;

use super::parsers::negative_is_zero;
use crate::model::{
    parse_flag_duration as parse_duration, parse_positive_duration as parse_positive,
};

const HEADING: &str = "Accepted for Alertmanager compatibility";

#[derive(Debug, Clone, Args)]
pub struct IgnoredFlags {
    /// Ignored: tocsin has no Go garbage collector.
    #[arg(long = "auto-gomemlimit", help_heading = HEADING, num_args = 0..=1, require_equals = true,
        default_missing_value = "true", default_value_t = false, action = clap::ArgAction::Set,
        value_name = "BOOL")]
    _gomemlimit: bool,

    /// Ignored, like --auto-gomemlimit.
    #[arg(long = "auto-gomemlimit.refresh-interval", help_heading = HEADING,
        value_name = "DURATION", default_value = "0s", value_parser = parse_duration)]
    _gomemlimit_refresh_interval: Duration,

    /// Ignored, like --auto-gomemlimit.
    #[arg(long = "auto-gomemlimit.ratio", help_heading = HEADING, value_name = "RATIO",
        default_value_t = 0.9)]
    _gomemlimit_ratio: f64,

    /// Ignored: tocsin removes empty aggregation groups at once, not at an interval.
    #[arg(long = "dispatch.maintenance-interval", help_heading = HEADING, value_name = "DURATION",
        default_value = "30s", value_parser = parse_positive)]
    _dispatch_maintenance_interval: Duration,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.unary-concurrency", help_heading = HEADING, value_name = "N")]
    _connect_unary_concurrency: Option<i64>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.stream-concurrency", help_heading = HEADING, value_name = "N")]
    _connect_stream_concurrency: Option<i64>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.unary-timeout", help_heading = HEADING, value_name = "DURATION",
        value_parser = negative_is_zero(parse_duration))]
    _connect_unary_timeout: Option<Duration>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.stream-idle-timeout", help_heading = HEADING, value_name = "DURATION",
        value_parser = negative_is_zero(parse_duration))]
    _connect_stream_idle_timeout: Option<Duration>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.stream-lifetime", help_heading = HEADING, value_name = "DURATION",
        value_parser = negative_is_zero(parse_duration))]
    _connect_stream_lifetime: Option<Duration>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.read-max-bytes", help_heading = HEADING, value_name = "BYTES")]
    _connect_read_max_bytes: Option<i64>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.send-max-bytes", help_heading = HEADING, value_name = "BYTES")]
    _connect_send_max_bytes: Option<i64>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.max-request-body-bytes", help_heading = HEADING, value_name = "BYTES")]
    _connect_max_request_body_bytes: Option<i64>,
}
