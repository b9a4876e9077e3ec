//! The flags of the HTTP server: `--web.*`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::parsers::{negative_is_zero, parse_mode};
use crate::model::{PathFlag, Regex, parse_flag_duration as parse_duration, parse_size};
use crate::net::{ListenAddress, UserSource};

const HEADING: &str = "Web server";

/// The default listen address, unless tocsin replaces an Alertmanager.
pub const SIDECAR_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9095);

#[derive(Debug, Clone, Args)]
pub struct WebFlags {
    /// Address to listen on: HOST:PORT or unix:PATH. Repeatable. Default with only an
    /// alertmanager.yml: port 9093 on all interfaces. Otherwise: 127.0.0.1:9095, and
    /// unix:/run/tocsin/tocsin.sock (or tocsin.sock in $RUNTIME_DIRECTORY) if that directory is
    /// writable.
    #[arg(long = "web.listen-address", help_heading = HEADING, value_name = "ADDRESS")]
    pub listen_addresses: Vec<ListenAddress>,

    /// Use systemd socket activation instead of --web.listen-address.
    #[arg(long = "web.systemd-socket", help_heading = HEADING, num_args = 0..=1, require_equals = true,
        default_missing_value = "true", default_value_t = false, action = clap::ArgAction::Set,
        value_name = "BOOL")]
    pub systemd_socket: bool,

    /// File mode of Unix sockets, in octal.
    #[arg(long = "web.socket-mode", help_heading = HEADING, value_name = "MODE",
        default_value = "0660", value_parser = parse_mode)]
    pub socket_mode: u32,

    /// Group that owns Unix sockets, by name or ID.
    #[arg(long = "web.socket-group", help_heading = HEADING, value_name = "GROUP")]
    pub socket_group: Option<String>,

    /// File that configures TLS and authentication, in Prometheus's exporter-toolkit format.
    #[arg(long = "web.config.file", help_heading = HEADING, value_name = "FILE",
        value_parser = PathFlag::MayBeEmpty)]
    pub config_file: Option<PathBuf>,

    /// URL at which users reach tocsin, for links in notifications. Default: the host name and the
    /// listening port.
    #[arg(long = "web.external-url", help_heading = HEADING, value_name = "URL")]
    pub external_url: Option<String>,

    /// Regex for the other origins that may call the API from a browser, such as
    /// https?://karma\.example\.org(:\d+)? It must match the whole origin. Default: none.
    #[arg(long = "web.cors.origin", help_heading = HEADING, value_name = "REGEX",
        value_parser = Regex::matcher)]
    pub cors_origin: Option<Regex>,

    /// Path prefix of all HTTP routes. Default: the path of --web.external-url.
    #[arg(long = "web.route-prefix", help_heading = HEADING, value_name = "PATH")]
    pub route_prefix: Option<String>,

    /// Web UI mode: full or read-only.
    #[arg(long = "web.page", help_heading = HEADING, value_name = "MODE", default_value = "full")]
    pub ui_mode: UiMode,

    /// Record the authenticated user as the author of silences and acknowledgements: basic-auth, or
    /// header:NAME for a header that a proxy sets. Default: the author that the client sends.
    #[arg(long = "web.user-from", help_heading = HEADING, value_name = "SOURCE")]
    pub user_source: Option<UserSource>,

    /// Serve the web UI from this directory, for development.
    #[arg(long = "web.page-folder", help_heading = HEADING, value_name = "DIR", hide = true,
        value_parser = PathFlag::NonEmpty)]
    pub ui_folder: Option<PathBuf>,

    /// Maximum open connections. At the limit, idle and slow connections are closed first.
    #[arg(long = "web.max-connections", help_heading = HEADING, value_name = "N",
        default_value_t = 512)]
    pub max_connections: usize,

    /// Maximum concurrent GET requests. 0 means the number of CPUs, but at least 8.
    #[arg(long = "web.get-concurrency", help_heading = HEADING, value_name = "N", default_value_t = 0,
        value_parser = negative_is_zero(str::parse::<usize>))]
    pub get_concurrency: usize,

    /// Timeout for handling a request. 0 means none.
    #[arg(long = "web.timeout", help_heading = HEADING, value_name = "DURATION", default_value = "0s",
        value_parser = negative_is_zero(parse_duration))]
    pub request_timeout: Duration,

    /// Timeout for reading a request body.
    #[arg(long = "web.read-timeout", help_heading = HEADING, value_name = "DURATION",
        default_value = "1m", value_parser = parse_duration)]
    pub read_timeout: Duration,

    /// Maximum size of a request body.
    #[arg(long = "web.max-body-size", help_heading = HEADING, value_name = "BYTES",
        default_value_t = 32 << 20, value_parser = parse_size::<usize>)]
    pub max_body_size: usize,
}

/// `--web.page`: what the web UI may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UiMode {
    /// Everything that the API allows.
    Full,
    /// View only.
    ReadOnly,
}

impl std::str::FromStr for UiMode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "full" => Ok(Self::Full),
            "read-only" => Ok(Self::ReadOnly),
            _ => Err(format!("unknown web UI mode {text:?}: expected full or read-only")),
        }
    }
}
