//! Alertmanager's `--api.connect.*`, so that its command line starts tocsin too.

use std::time::Duration;

use clap::Args;

use crate::daemon::flag_parsers::negative_is_zero;
use crate::daemon::options::IGNORED;
use crate::model::parse_flag_duration as parse_duration;

#[derive(Debug, Clone, Args)]
pub struct ConnectFlags {
    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.unary-concurrency", help_heading = IGNORED, value_name = "N")]
    _connect_unary_concurrency: Option<i64>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.stream-concurrency", help_heading = IGNORED, value_name = "N")]
    _connect_stream_concurrency: Option<i64>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.unary-timeout", help_heading = IGNORED, value_name = "DURATION",
        value_parser = negative_is_zero(parse_duration))]
    _connect_unary_timeout: Option<Duration>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.stream-idle-timeout", help_heading = IGNORED, value_name = "DURATION",
        value_parser = negative_is_zero(parse_duration))]
    _connect_stream_idle_timeout: Option<Duration>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.stream-lifetime", help_heading = IGNORED, value_name = "DURATION",
        value_parser = negative_is_zero(parse_duration))]
    _connect_stream_lifetime: Option<Duration>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.read-max-bytes", help_heading = IGNORED, value_name = "BYTES")]
    _connect_read_max_bytes: Option<i64>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.send-max-bytes", help_heading = IGNORED, value_name = "BYTES")]
    _connect_send_max_bytes: Option<i64>,

    /// Ignored: tocsin has no Connect API.
    #[arg(long = "api.connect.max-request-body-bytes", help_heading = IGNORED, value_name = "BYTES")]
    _connect_max_request_body_bytes: Option<i64>,
}
