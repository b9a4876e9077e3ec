//! The server's flags, and the options of each component that are derived from them.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, FromArgMatches as _};

use super::clock;
use super::features::Features;
use super::host::{memory, open_files};
use super::storage::fallback_name;
use super::telemetry::log::{LogFormat, LogLevel};
use crate::engine::{self, MatcherDefinition, StoreLimits};
use crate::gossip::ClusterOptions;
use crate::model::{
    MatcherMode, Matchers, Regex, parse_flag_duration as parse_duration,
    parse_positive_duration as parse_positive, parse_selector,
};
use crate::net::ListenAddress;
use crate::{history, journal};

/// The default listen address, unless tocsin replaces an Alertmanager.
pub const SIDECAR_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9095);

/// Boolean flags, which can be negated as `--no-FLAG`.
pub const BOOLEAN_FLAGS: [&str; 9] = [
    "alertmanager.drain-notification-queue-on-shutdown",
    "alerts.relabel",
    "cluster.allow-insecure-public-advertise-address-discovery",
    "config.auto-reload",
    "history.enabled",
    "log.silences",
    "notify.allow-exec",
    "notify.resolve-when-muted",
    "web.systemd-socket",
];

/// The server's flags. Those that Prometheus or Alertmanager also has keep its name and default.
#[derive(Debug, Clone, Args)]
pub struct Options {
    /// A prometheus.yml, whose `alerting` part says where alerts go, or an alertmanager.yml, by
    /// which they are notified from here. May be given twice: one of each.
    #[arg(long = "config.file", value_name = "FILE", default_value = "prometheus.yml")]
    pub config_files: Vec<PathBuf>,

    /// The directory of the journal, and of Alertmanager's files `silences` and `nflog`.
    #[arg(long = "storage.path", value_name = "DIR", default_value = "data/")]
    pub storage_path: PathBuf,

    /// Where to listen: HOST:PORT, or unix:PATH for a socket file. May be repeated. Default:
    /// 127.0.0.1:9095 and, where its directory can be written, unix:/run/tocsin/tocsin.sock (in
    /// $RUNTIME_DIRECTORY under systemd).
    #[arg(long = "web.listen-address", value_name = "ADDRESS")]
    pub listen_addresses: Vec<ListenAddress>,

    /// Use the sockets that systemd passes instead of listening.
    #[arg(long = "web.systemd-socket", num_args = 0..=1, require_equals = true, default_missing_value = "true",
        default_value_t = false, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub systemd_socket: bool,

    /// The file mode of Unix sockets, in octal.
    #[arg(long = "web.socket-mode", value_name = "MODE", default_value = "0660", value_parser = parse_mode)]
    pub socket_mode: u32,

    /// The group of Unix sockets, by name or number.
    #[arg(long = "web.socket-group", value_name = "GROUP")]
    pub socket_group: Option<String>,

    /// The file that enables TLS or authentication (the format of Prometheus's exporter-toolkit).
    #[arg(long = "web.config.file", value_name = "FILE")]
    pub web_config_file: Option<PathBuf>,

    /// The URL under which tocsin is reached from outside.
    #[arg(long = "web.external-url", value_name = "URL")]
    pub external_url: Option<String>,

    /// The pages that may use the API from a browser, beside our own: a regular expression for
    /// their whole origin, such as https?://karma\.example\.org(:\d+)?
    #[arg(long = "web.cors.origin", value_name = "REGEX", value_parser = Regex::matcher)]
    pub cors_origin: Option<Regex>,

    /// The prefix of all paths; by default the path of the external URL.
    #[arg(long = "web.route-prefix", value_name = "PATH")]
    pub route_prefix: Option<String>,

    /// What the web page may do: full, or read-only, which changes nothing.
    #[arg(long = "web.page", value_name = "MODE", default_value = "full")]
    pub ui_mode: PageMode,

    /// Serve the web page from this folder, for whoever changes it.
    #[arg(long = "web.page-folder", value_name = "DIR", hide = true)]
    pub ui_folder: Option<PathBuf>,

    /// How many connections may be open at once. Beyond that idle ones make room, and slow ones.
    #[arg(long = "web.max-connections", value_name = "N", default_value_t = 512)]
    pub max_connections: usize,

    /// How many GET requests are answered at once; 0 for as many as there are processors, but at
    /// least 8.
    #[arg(long = "web.get-concurrency", value_name = "N", default_value_t = 0)]
    pub get_concurrency: usize,

    /// How long a request may take; 0 for any time.
    #[arg(long = "web.timeout", value_name = "DURATION", default_value = "0s", value_parser = parse_duration)]
    pub request_timeout: Duration,

    /// How long the body of a request may take to come.
    #[arg(long = "web.read-timeout", value_name = "DURATION", default_value = "1m", value_parser = parse_duration)]
    pub read_timeout: Duration,

    /// The largest request body, in bytes.
    #[arg(long = "web.max-body-size", value_name = "BYTES", default_value_t = 32 << 20)]
    pub max_body_size: usize,

    /// How many alerts may wait for one Alertmanager. What does not fit stays in the store and
    /// follows.
    #[arg(
        long = "alertmanager.notification-queue-capacity",
        value_name = "N",
        default_value_t = 10_000
    )]
    pub queue_capacity: usize,

    /// How many alerts one request to an Alertmanager carries at most.
    #[arg(long = "alertmanager.notification-batch-size", value_name = "N", default_value_t = 256)]
    pub batch_size: usize,

    /// Send what is queued before stopping.
    #[arg(long = "alertmanager.drain-notification-queue-on-shutdown", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub drain: bool,

    /// How long stopping may take for that. What is left is in the journal and is sent after the
    /// next start.
    #[arg(long = "alertmanager.drain-deadline", value_name = "DURATION", default_value = "10s",
        value_parser = parse_duration)]
    pub drain_deadline: Duration,

    /// How long a resolved alert is still sent to an Alertmanager that has not acknowledged it.
    #[arg(long = "alertmanager.resolved-retention", value_name = "DURATION", default_value = "1d",
        value_parser = parse_duration)]
    pub resolved_retention: Duration,

    /// How many alerts the store holds. Beyond that resolved ones make room; if all fire, a push
    /// with an unknown alert is answered 503.
    #[arg(long = "alerts.max", value_name = "N", default_value_t = 1_000_000)]
    pub alerts_max: usize,

    /// How much memory the store may take, in bytes; beyond that as above. Default: half of what
    /// the container or the machine has.
    #[arg(long = "alerts.max-bytes", value_name = "BYTES")]
    pub alerts_max_bytes: Option<usize>,

    /// How many alerts of one name may fire at the same time; 0 for any number. Alertmanager's
    /// flag: unknown alerts beyond that are dropped, and counted.
    #[arg(
        long = "alerts.per-alertname-limit",
        value_name = "N",
        default_value_t = 0,
        allow_hyphen_values = true
    )]
    pub per_alertname_limit: i64,

    /// Apply external labels and alert_relabel_configs. Turn off when the Prometheus in front has
    /// done it.
    #[arg(long = "alerts.relabel", num_args = 0..=1, require_equals = true, default_missing_value = "true",
        default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub alerts_relabel: bool,

    /// Reload when a configuration file has changed and none of them has been written for two
    /// seconds.
    #[arg(long = "config.auto-reload", num_args = 0..=1, require_equals = true, default_missing_value = "true",
        default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub auto_reload: bool,

    /// How many bytes of old journal to keep.
    #[arg(long = "journal.retention.size", value_name = "BYTES", default_value_t = 1_000_000_000)]
    pub journal_size: u64,

    /// How long to keep old journal.
    #[arg(long = "journal.retention.time", value_name = "DURATION", default_value = "7d", value_parser = parse_duration)]
    pub journal_time: Duration,

    /// Keep a history of alerts and notifications: `tocsin explain` and `tocsin history` read it.
    #[arg(long = "history.enabled", num_args = 0..=1, require_equals = true, default_missing_value = "true",
        default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub history: bool,

    /// How many bytes of history to keep.
    #[arg(long = "history.retention.size", value_name = "BYTES", default_value_t = 1_000_000_000)]
    pub history_size: u64,

    /// How long to keep history.
    #[arg(long = "history.retention.time", value_name = "DURATION", default_value = "90d", value_parser = parse_positive)]
    pub history_time: Duration,

    /// How long silences are kept after their end, and at most entries of the notification log.
    #[arg(long = "data.retention", value_name = "DURATION", default_value = "120h", value_parser = parse_positive)]
    pub retention: Duration,

    /// How often what has expired is removed, and Alertmanager's files `silences` and `nflog` are
    /// written.
    #[arg(long = "data.maintenance-interval", value_name = "DURATION", default_value = "15m", value_parser = parse_positive)]
    pub maintenance_interval: Duration,

    /// How long resolved alerts are kept. Default: 20m.
    #[arg(long = "alerts.gc-interval", value_name = "DURATION", value_parser = parse_positive)]
    pub alerts_gc_interval: Option<Duration>,

    /// How many silences there may be, expired ones included; 0 for any number.
    #[arg(long = "silences.max-silences", value_name = "N", default_value_t = 0)]
    pub max_silences: usize,

    /// How large one silence may be, in bytes; 0 for any size.
    #[arg(long = "silences.max-silence-size-bytes", value_name = "BYTES", default_value_t = 0)]
    pub max_silence_size: usize,

    /// Log who sets, changes and ends silences.
    #[arg(long = "log.silences", num_args = 0..=1, require_equals = true, default_missing_value = "true",
        default_value_t = false, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub log_silences: bool,

    /// Alertmanager's features, separated by commas. classic-mode and utf8-strict-mode say how
    /// matchers and names of labels are read, receiver-name-in-metrics adds the receiver to the
    /// metrics of notifications, event-recorder writes what event_recorder of the configuration
    /// says; the others change nothing here.
    #[arg(long = "enable-feature", value_name = "FEATURES", default_value = "", hide_default_value = true,
        value_parser = Features::parse)]
    pub features: Features,

    /// Accepted for compatibility with Alertmanager, whose garbage collector it restrains. Here
    /// there is none.
    #[arg(long = "auto-gomemlimit.ratio", value_name = "RATIO", default_value_t = 0.9)]
    pub _gomemlimit_ratio: f64,

    /// How long after a start all notifications are held back.
    #[arg(long = "dispatch.start-delay", value_name = "DURATION", default_value = "0s", value_parser = parse_duration)]
    pub start_delay: Duration,

    /// Accepted for compatibility with Alertmanager, where groups that have lost their alerts are
    /// removed so often. Here they are removed at once: there is nothing left to do.
    #[arg(long = "dispatch.maintenance-interval", value_name = "DURATION", default_value = "30s",
        value_parser = parse_positive)]
    pub _dispatch_maintenance_interval: Duration,

    /// How many aggregation groups there may be; 0 for any number. Alerts beyond wait until a group
    /// is gone.
    #[arg(long = "dispatch.max-aggregation-groups", value_name = "N", default_value_t = 0)]
    pub max_aggregation_groups: usize,

    /// Notify as resolved whatever was notified as firing, although it is silenced, inhibited or
    /// muted by then.
    #[arg(long = "notify.resolve-when-muted", num_args = 0..=1, require_equals = true, default_missing_value = "true",
        default_value_t = false, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub resolve_when_muted: bool,

    /// Let `exec_configs` run programs. Without it their notifications fail.
    #[arg(long = "notify.allow-exec", num_args = 0..=1, require_equals = true, default_missing_value = "true",
        default_value_t = false, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub allow_exec: bool,

    /// When tocsin notifies receivers itself, given both a prometheus.yml and an alertmanager.yml.
    /// fallback: for alerts that no Alertmanager takes. always: for all alerts. shadow: never, but
    /// `tocsin history` shows what it would have sent.
    #[arg(long = "delivery.local", value_name = "WHEN", default_value = "fallback")]
    pub local: DeliveryMode,

    /// How long an Alertmanager may accept nothing, or an alert may stay unaccepted, before the
    /// fallback notifies.
    #[arg(long = "delivery.fallback-after", value_name = "DURATION", default_value = "2m", value_parser = parse_positive)]
    pub fallback_after: Duration,

    /// The name in the group label tocsin="fallback:NAME" of fallback notifications. Instances with
    /// the same name share their incidents. Default: the host name and four random characters, kept
    /// in --storage.path; in a cluster, --cluster.label or else "cluster".
    #[arg(long = "delivery.fallback-name", value_name = "NAME", value_parser = fallback_name::parse)]
    pub fallback_name: Option<Arc<str>>,

    /// Notify all alerts by fallback while a matching alert fires, such as
    /// AlertmanagerClusterFailedToSendAlerts or 'Name{label="value"}'. Repeatable.
    #[arg(long = "delivery.fallback-on", value_name = "SELECTOR", value_parser = parse_trigger)]
    pub fallback_on: Vec<Matchers>,

    #[command(flatten)]
    pub cluster: ClusterOptions,

    /// The least important messages to log: debug, info, warn or error.
    #[arg(long = "log.level", value_name = "LEVEL", default_value = "info")]
    pub log_level: LogLevel,

    /// The form of the log: logfmt or json.
    #[arg(long = "log.format", value_name = "FORMAT", default_value = "logfmt")]
    pub log_format: LogFormat,
}

/// The default of every flag.
impl Default for Options {
    fn default() -> Self {
        let none = Self::augment_args(clap::Command::new("tocsin")).get_matches_from(["tocsin"]);
        Self::from_arg_matches(&none).unwrap_or_else(|error| error.exit())
    }
}

impl Options {
    pub(crate) fn journal(&self) -> journal::Options {
        journal::Options {
            retention_bytes: self.journal_size,
            retention_age: self.journal_time,
            ..journal::Options::default()
        }
    }

    /// Returns `None` if the history is disabled.
    pub(crate) fn history(&self) -> Option<history::Settings> {
        self.history.then(|| history::Settings {
            directory: self.storage_path.clone(),
            time: self.history_time,
            bytes: self.history_size,
            memory: self.store().bytes_max / 4,
            clock: clock::now,
        })
    }

    /// The limits of the alert store.
    pub fn store(&self) -> StoreLimits {
        StoreLimits {
            alerts_max: self.alerts_max,
            bytes_max: self.alerts_max_bytes.unwrap_or_else(|| memory::available() / 2),
            per_alertname: usize::try_from(self.per_alertname_limit).unwrap_or(0),
            end_expiry: self.resolved_retention,
            resolved_retention: self
                .alerts_gc_interval
                .unwrap_or_else(|| StoreLimits::default().resolved_retention),
        }
    }

    /// The engine's options, unless tocsin is a fallback.
    pub fn delivery(&self) -> engine::Options {
        engine::Options {
            max_aggregation_groups: self.max_aggregation_groups,
            start_delay: self.start_delay,
            resolve_when_muted: self.resolve_when_muted,
            retention: self.retention,
            maintenance_interval: self.maintenance_interval,
            max_silences: self.max_silences,
            max_silence_size_bytes: self.max_silence_size,
            peer_timeout: self.cluster.peer_timeout,
            classic_mode: self.features.matcher_mode == MatcherMode::Classic,
            fallback_after: None,
            fallback_name: None,
            fallback_on: Vec::new(),
            shadow: self.local == DeliveryMode::Shadow,
            max_requests: open_files::max_requests(),
        }
    }

    /// The engine's options for the fallback called `name`.
    pub(crate) fn fallback(&self, name: Arc<str>) -> engine::Options {
        let definitions =
            |matchers: &Matchers| matchers.iter().map(MatcherDefinition::from).collect();
        engine::Options {
            fallback_after: Some(self.fallback_after),
            fallback_name: Some(name),
            fallback_on: self.fallback_on.iter().map(definitions).collect(),
            ..self.delivery()
        }
    }
}

/// `--delivery.local`: when tocsin notifies receivers itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryMode {
    /// For all alerts.
    Always,
    /// For alerts that no Alertmanager accepts.
    Fallback,
    /// Never, but the history records what would have been sent.
    Shadow,
}

impl std::str::FromStr for DeliveryMode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "always" => Ok(Self::Always),
            "fallback" => Ok(Self::Fallback),
            "shadow" => Ok(Self::Shadow),
            _ => Err(format!(
                "{text:?} is not a way of local delivery: expected always, fallback or shadow"
            )),
        }
    }
}

/// `--web.page`: what the web UI may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PageMode {
    /// Everything that the API allows.
    Full,
    /// View only.
    ReadOnly,
}

impl std::str::FromStr for PageMode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "full" => Ok(Self::Full),
            "read-only" => Ok(Self::ReadOnly),
            _ => Err(format!("{text:?} is not a mode of the page: expected full or read-only")),
        }
    }
}

fn parse_trigger(text: &str) -> Result<Matchers, String> {
    let example = "write AlertName, label=value or 'AlertName{label=\"value\"}'";
    let matchers =
        parse_selector(text.trim(), true).map_err(|error| format!("{error}; {example}"))?;
    if text.contains(',') && !text.contains('{') {
        return Err(format!("a comma does not separate selectors; repeat the flag, or {example}"));
    }
    if matchers.iter().all(|matcher| matcher.matches_value("")) {
        return Err(format!(
            "it matches alerts without any of its labels, so the fallback might never end; {example}"
        ));
    }
    Ok(Matchers::from(matchers))
}

fn parse_mode(text: &str) -> Result<u32, String> {
    u32::from_str_radix(text, 8)
        .ok()
        .filter(|mode| *mode <= 0o777)
        .ok_or_else(|| format!("{text:?} is not a file mode: expected octal digits such as 0660"))
}
