//! The flags of the heartbeat to an external dead man's switch: `--heartbeat.*`.

use std::path::PathBuf;

use clap::Args;
use http::Method;

use super::parsers::{HeartbeatUrl, parse_method};
use crate::config::SecretUrl;
use crate::model::PathFlag;

const HEADING: &str = "Heartbeat";

#[derive(Debug, Clone, Args)]
pub struct HeartbeatFlags {
    /// URL of an external dead man's switch. tocsin requests it every minute while `tocsin check`
    /// passes, or fails only for a failed reload or an untested change of the backup. Without a backup, a dead rule
    /// engine stops it only until RuleEngineSilent is delivered. Without receivers,
    /// --prometheus.url, --delivery.pagers and --delivery.must-page, `tocsin check --forwarding`
    /// decides.
    #[arg(id = "heartbeat_url", long = "heartbeat.url", help_heading = HEADING,
        value_name = "URL", value_parser = HeartbeatUrl)]
    pub url: Option<SecretUrl>,

    /// File that contains --heartbeat.url, which keeps it out of the process list. It is read for
    /// each request.
    #[arg(long = "heartbeat.url-file", help_heading = HEADING, value_name = "FILE",
        conflicts_with = "heartbeat_url", value_parser = PathFlag::NonEmpty)]
    pub url_file: Option<PathBuf>,

    /// HTTP method of the heartbeat: GET or POST.
    #[arg(long = "heartbeat.method", help_heading = HEADING, value_name = "METHOD",
        default_value = "GET", value_parser = parse_method)]
    pub method: Method,

    /// File with the credentials for the heartbeat, in http_config format. The proxy and the CA
    /// default to those in the receivers' global.http_config.
    #[arg(id = "heartbeat_http_config", long = "heartbeat.http.config.file",
        help_heading = HEADING, value_name = "FILE", value_parser = PathFlag::NonEmpty)]
    pub http_config: Option<PathBuf>,
}
