//! The server's flags, and the options of each component that are derived from them.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::builder::ArgPredicate;
use clap::{Args, FromArgMatches as _};
use http::Method;
use url::Url;

use super::clock;
use super::features::Features;
use super::flag_parsers::{
    ExternalUrl, HeartbeatUrl, ServerUrl, negative_is_zero, parse_alert_name, parse_exception,
    parse_grace, parse_method, parse_mode, parse_one_selector, parse_poll_interval, parse_trigger,
};
use super::flags::ConnectFlags;
use super::host::{memory, open_files};
use super::storage::fallback_name;
use super::telemetry::log::{LogFormat, LogLevel};
use crate::config::flags::{FlagSources, last_wins};
use crate::config::{Config, FileKind, PagerList, SecretUrl, TenantRename};
use crate::engine::{self, MatcherDefinition, Pagers, PagingFlags, StoreLimits};
use crate::gossip::ClusterOptions;
use crate::history::PushKind;
use crate::model::{
    MatchType, Matcher, MatcherMode, Matchers, PathFlag, Regex,
    parse_flag_duration as parse_duration, parse_positive_duration as parse_positive, parse_size,
};
use crate::net::{ListenAddress, UserSource};
use crate::{history, journal};

/// The default listen address, unless tocsin replaces an Alertmanager.
pub const SIDECAR_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9095);

/// The `User-Agent` of tocsin's commands. Their pushes do not show that a rule engine works.
pub const COMMAND_USER_AGENT: &str = concat!("tocsin/", env!("CARGO_PKG_VERSION"), " (command)");
/// The `User-Agent` of `tocsin alert-on-failure`.
pub const JOB_USER_AGENT: &str = concat!("tocsin/", env!("CARGO_PKG_VERSION"), " (job)");
/// The `User-Agent` of `tocsin alert expire`.
pub(crate) const EXPIRE_USER_AGENT: &str =
    concat!("tocsin/", env!("CARGO_PKG_VERSION"), " (command) (expire)");

/// Reads one of these `User-Agent`s, of any version.
pub(crate) fn push_kind(user_agent: &str) -> PushKind {
    let comments = user_agent.strip_prefix("tocsin/").and_then(|rest| rest.split_once(' '));
    match comments.map(|(_version, comments)| comments) {
        Some("(job)") => PushKind::Job,
        Some("(command)") => PushKind::Command,
        Some("(command) (expire)") => PushKind::Expire,
        _ => PushKind::Sender,
    }
}

/// Boolean flags, which can be negated as `--no-FLAG`.
pub const BOOLEAN_FLAGS: [&str; 13] = [
    "alertmanager.drain-notification-queue-on-shutdown",
    "alerts.relabel",
    "auto-gomemlimit",
    "cluster.allow-insecure-public-advertise-address-discovery",
    "config.auto-reload",
    "config.expand-env",
    "delivery.confirm",
    "history.enabled",
    "log.silences",
    "notify.allow-exec",
    "notify.resolve-when-muted",
    "silences.copy",
    "web.systemd-socket",
];

// The headings of `--help`.
const CONFIGURATION: &str = "Configuration";
const WEB: &str = "Web server";
const STORAGE: &str = "Storage";
const ALERTS: &str = "Alerts";
const FORWARDING: &str = "Forwarding to Alertmanagers";
const DELIVERY: &str = "Paging the backup";
const HEARTBEAT: &str = "Heartbeat";
const NOTIFICATIONS: &str = "Notifications and silences";
const LOGGING: &str = "Logging";
pub(super) const IGNORED: &str = "Accepted for Alertmanager compatibility";

/// The server's flags. Those that Prometheus or Alertmanager also has keep its name and default.
#[derive(Debug, Clone, Args)]
#[command(mut_args = last_wins)]
pub struct Options {
    /// Configuration file: a prometheus.yml (forward to the Alertmanagers in its `alerting`
    /// section), an alertmanager.yml (its receivers are the backup, or get every alert if tocsin
    /// does not forward) or a tocsin.yml (flags, expected alerts, receiver tests and escalations). Pass
    /// the flag once for each file.
    #[arg(long = "config.file", help_heading = CONFIGURATION, value_name = "FILE",
        default_value = "prometheus.yml",
        default_value_if("prometheus_url", ArgPredicate::IsPresent, None),
        value_parser = PathFlag::NonEmpty)]
    pub config_files: Vec<PathBuf>,

    /// File with local routes, in the format of alertmanager.yml. They get every alert, beside the
    /// Alertmanagers and a backup.
    #[arg(long = "delivery.local-routes", help_heading = CONFIGURATION, value_name = "FILE",
        value_parser = PathFlag::NonEmpty)]
    pub local_routes: Option<PathBuf>,

    /// When tocsin notifies the receivers of its alertmanager.yml. fallback: only for alerts that no
    /// Alertmanager accepts or delivers, or for all if tocsin does not forward. always: for all alerts.
    /// shadow: never, but `tocsin history` shows what it would have sent.
    #[arg(long = "delivery.local", help_heading = CONFIGURATION, value_name = "WHEN",
        default_value = "fallback")]
    pub local: DeliveryMode,

    /// URL of the Prometheus to protect. tocsin pages when it is down, and turns on
    /// --delivery.confirm. Without a prometheus.yml, tocsin forwards to its Alertmanagers.
    #[arg(long = "prometheus.url", help_heading = CONFIGURATION, value_name = "URL",
        value_parser = ServerUrl::PROMETHEUS)]
    pub prometheus_url: Option<Url>,

    /// File with the CA and the credentials for --prometheus.url, in http_config format.
    #[arg(long = "prometheus.http.config.file", help_heading = CONFIGURATION, value_name = "FILE",
        value_parser = PathFlag::NonEmpty)]
    pub prometheus_http_config: Option<PathBuf>,

    /// Interval between polls of --prometheus.url, for tests. Other timers scale with it.
    #[arg(long = "prometheus.poll-interval", help_heading = CONFIGURATION, value_name = "DURATION",
        default_value = "15s", value_parser = parse_poll_interval, hide = true)]
    pub prometheus_interval: Duration,

    /// Reload automatically when a config or template file changes, after 2s without further writes.
    #[arg(long = "config.auto-reload", help_heading = CONFIGURATION, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", default_value_t = true,
        action = clap::ArgAction::Set, value_name = "BOOL")]
    pub auto_reload: bool,

    /// Replace `${NAME}` in configuration values with that environment variable.
    #[arg(long = "config.expand-env", help_heading = CONFIGURATION, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", default_value_t = false,
        action = clap::ArgAction::Set, value_name = "BOOL")]
    pub expand_env: bool,

    /// Set by `check-config` to leave out Kubernetes discovery that needs a pod's service account.
    #[arg(skip)]
    pub skips_service_account: bool,

    /// The command line, and the file with `flags`.
    #[arg(skip)]
    pub sources: FlagSources,

    /// Comma-separated Alertmanager features. classic-mode and utf8-strict-mode select the syntax
    /// of matchers and label names. receiver-name-in-metrics adds a receiver label to notification
    /// metrics. event-recorder enables the event_recorder section. Alertmanager's other features
    /// are accepted and ignored.
    #[arg(long = "enable-feature", help_heading = CONFIGURATION, value_name = "FEATURES",
        default_value = "", hide_default_value = true, value_parser = Features::parse)]
    pub features: Features,

    /// Address to listen on: HOST:PORT or unix:PATH. Repeatable. Default with only an
    /// alertmanager.yml: port 9093 on all interfaces. Otherwise: 127.0.0.1:9095, and
    /// unix:/run/tocsin/tocsin.sock (or tocsin.sock in $RUNTIME_DIRECTORY) if that directory is
    /// writable.
    #[arg(long = "web.listen-address", help_heading = WEB, value_name = "ADDRESS")]
    pub listen_addresses: Vec<ListenAddress>,

    /// Use systemd socket activation instead of --web.listen-address.
    #[arg(long = "web.systemd-socket", help_heading = WEB, num_args = 0..=1, require_equals = true,
        default_missing_value = "true", default_value_t = false, action = clap::ArgAction::Set,
        value_name = "BOOL")]
    pub systemd_socket: bool,

    /// File mode of Unix sockets, in octal.
    #[arg(long = "web.socket-mode", help_heading = WEB, value_name = "MODE",
        default_value = "0660", value_parser = parse_mode)]
    pub socket_mode: u32,

    /// Group that owns Unix sockets, by name or ID.
    #[arg(long = "web.socket-group", help_heading = WEB, value_name = "GROUP")]
    pub socket_group: Option<String>,

    /// File that configures TLS and authentication, in Prometheus's exporter-toolkit format.
    #[arg(long = "web.config.file", help_heading = WEB, value_name = "FILE",
        value_parser = PathFlag::MayBeEmpty)]
    pub web_config_file: Option<PathBuf>,

    /// URL at which users reach tocsin, for links in notifications. Default: the host name and the
    /// listening port.
    #[arg(long = "web.external-url", help_heading = WEB, value_name = "URL",
        value_parser = ExternalUrl)]
    pub external_url: Option<String>,

    /// Regex for the other origins that may call the API from a browser, such as
    /// https?://karma\.example\.org(:\d+)? It must match the whole origin. Default: none.
    #[arg(long = "web.cors.origin", help_heading = WEB, value_name = "REGEX",
        value_parser = Regex::matcher)]
    pub cors_origin: Option<Regex>,

    /// Path prefix of all HTTP routes. Default: the path of --web.external-url.
    #[arg(long = "web.route-prefix", help_heading = WEB, value_name = "PATH")]
    pub route_prefix: Option<String>,

    /// Web UI mode: full or read-only.
    #[arg(long = "web.page", help_heading = WEB, value_name = "MODE", default_value = "full")]
    pub ui_mode: UiMode,

    /// Record the authenticated user as the author of silences and acknowledgements: basic-auth, or
    /// header:NAME for a header that a proxy sets. Default: the author that the client sends.
    #[arg(long = "web.user-from", help_heading = WEB, value_name = "SOURCE")]
    pub user_source: Option<UserSource>,

    /// Serve the web UI from this directory, for development.
    #[arg(long = "web.page-folder", help_heading = WEB, value_name = "DIR", hide = true,
        value_parser = PathFlag::NonEmpty)]
    pub ui_folder: Option<PathBuf>,

    /// Maximum open connections. At the limit, idle and slow connections are closed first.
    #[arg(long = "web.max-connections", help_heading = WEB, value_name = "N",
        default_value_t = 512)]
    pub max_connections: usize,

    /// Maximum concurrent GET requests. 0 means the number of CPUs, but at least 8.
    #[arg(long = "web.get-concurrency", help_heading = WEB, value_name = "N", default_value_t = 0,
        value_parser = negative_is_zero(str::parse::<usize>))]
    pub get_concurrency: usize,

    /// Timeout for handling a request. 0 means none.
    #[arg(long = "web.timeout", help_heading = WEB, value_name = "DURATION", default_value = "0s",
        value_parser = negative_is_zero(parse_duration))]
    pub request_timeout: Duration,

    /// Timeout for reading a request body.
    #[arg(long = "web.read-timeout", help_heading = WEB, value_name = "DURATION",
        default_value = "1m", value_parser = parse_duration)]
    pub read_timeout: Duration,

    /// Maximum size of a request body.
    #[arg(long = "web.max-body-size", help_heading = WEB, value_name = "BYTES",
        default_value_t = 32 << 20, value_parser = parse_size::<usize>)]
    pub max_body_size: usize,

    /// Data directory for the journal, the history, and Alertmanager's `silences` and `nflog`
    /// files.
    #[arg(long = "storage.path", help_heading = STORAGE, value_name = "DIR",
        default_value = "data/", value_parser = PathFlag::NonEmpty)]
    pub storage_path: PathBuf,

    /// Maximum size of old journal segments.
    #[arg(long = "journal.retention.size", help_heading = STORAGE, value_name = "BYTES",
        default_value_t = 1_000_000_000, value_parser = parse_size::<u64>)]
    pub journal_size: u64,

    /// Maximum age of old journal segments.
    #[arg(long = "journal.retention.time", help_heading = STORAGE, value_name = "DURATION",
        default_value = "7d", value_parser = parse_duration)]
    pub journal_time: Duration,

    /// Record alerts and notifications for `tocsin explain`, `tocsin history` and `tocsin replay`.
    #[arg(long = "history.enabled", help_heading = STORAGE, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", default_value_t = true,
        action = clap::ArgAction::Set, value_name = "BOOL")]
    pub history: bool,

    /// Maximum size of the history.
    #[arg(long = "history.retention.size", help_heading = STORAGE, value_name = "BYTES",
        default_value_t = 1_000_000_000, value_parser = parse_size::<u64>)]
    pub history_size: u64,

    /// How long to keep the history.
    #[arg(long = "history.retention.time", help_heading = STORAGE, value_name = "DURATION",
        default_value = "90d", value_parser = parse_positive)]
    pub history_time: Duration,

    /// How long to keep expired silences. Also the maximum age of notification log entries.
    #[arg(long = "data.retention", help_heading = STORAGE, value_name = "DURATION",
        default_value = "120h", value_parser = parse_positive)]
    pub retention: Duration,

    /// Interval for removing expired data and writing the `silences` and `nflog` files.
    #[arg(long = "data.maintenance-interval", help_heading = STORAGE, value_name = "DURATION",
        default_value = "15m", value_parser = parse_positive)]
    pub maintenance_interval: Duration,

    /// Maximum alerts in the store. At the limit, resolved alerts are evicted, and then those of an
    /// alert name with a much larger share. Otherwise a push with a new alert gets a 503.
    #[arg(long = "alerts.max", help_heading = ALERTS, value_name = "N",
        default_value_t = 1_000_000)]
    pub alerts_max: usize,

    /// Memory limit of the alert store, enforced like --alerts.max. Default: half of the
    /// container's or the machine's memory.
    #[arg(long = "alerts.max-bytes", help_heading = ALERTS, value_name = "BYTES",
        value_parser = parse_size::<usize>)]
    pub alerts_max_bytes: Option<usize>,

    /// Maximum firing alerts per alert name. Further new alerts are dropped and counted. 0 means
    /// unlimited.
    #[arg(
        long = "alerts.per-alertname-limit", help_heading = ALERTS,
        value_name = "N",
        default_value_t = 0,
        allow_hyphen_values = true
    )]
    pub per_alertname_limit: i64,

    /// Apply external_labels and alert_relabel_configs. Disable this if Prometheus has already
    /// applied them.
    #[arg(long = "alerts.relabel", help_heading = ALERTS, num_args = 0..=1, require_equals = true,
        default_missing_value = "true", default_value_t = true, action = clap::ArgAction::Set,
        value_name = "BOOL")]
    pub alerts_relabel: bool,

    /// How long to keep resolved alerts. Default: 20m.
    #[arg(long = "alerts.gc-interval", help_heading = ALERTS, value_name = "DURATION",
        value_parser = parse_positive)]
    pub alerts_gc_interval: Option<Duration>,

    /// Keep a firing alert firing for this long after its endsAt, so that a restart of Prometheus
    /// does not resolve it. An explicit resolve applies at once. A value applies to every sender,
    /// locally and in the Alertmanagers. Default: 15m for a rule engine's alerts, in local routes
    /// and wherever tocsin knows that it is their only path to the Alertmanagers.
    #[arg(long = "alerts.timeout-grace", help_heading = ALERTS, value_name = "DURATION",
        value_parser = parse_grace)]
    pub timeout_grace: Option<Duration>,

    /// Alerts that --alerts.timeout-grace does not extend, besides the dead man's switches:
    /// AlertName or 'Name{label="value"}'. Repeatable.
    #[arg(long = "alerts.timeout-grace-except", help_heading = ALERTS, value_name = "SELECTOR",
        default_value = "Watchdog", value_parser = parse_exception)]
    pub timeout_grace_except: Vec<Matchers>,

    /// Names of alerts that always fire to feed a dead man's switch, besides Watchdog and
    /// DeadMansSwitch. They never page with --delivery.pagers, and get no --alerts.timeout-grace.
    /// Repeatable, or separated by commas.
    #[arg(long = "alerts.dead-mans-switch", help_heading = ALERTS, value_name = "NAME",
        value_delimiter = ',', value_parser = parse_alert_name)]
    pub dead_mans_switches: Vec<String>,
    /// Treat a push whose X-Scope-OrgID is FROM as the tenant TO's. Repeatable, or separated by
    /// commas.
    #[arg(long = "alerts.rename-tenant", help_heading = ALERTS, value_name = "FROM=TO",
        value_delimiter = ',')]
    pub tenant_renames: Vec<TenantRename>,

    /// Queue capacity per Alertmanager, in alerts. Alerts that overflow stay in the store and are
    /// sent later.
    #[arg(
        long = "alertmanager.notification-queue-capacity", help_heading = FORWARDING,
        value_name = "N",
        default_value_t = 10_000
    )]
    pub queue_capacity: usize,

    /// Maximum alerts per request to an Alertmanager.
    #[arg(long = "alertmanager.notification-batch-size", help_heading = FORWARDING,
        value_name = "N", default_value_t = 256)]
    pub batch_size: usize,

    /// Send queued alerts before shutting down.
    #[arg(long = "alertmanager.drain-notification-queue-on-shutdown", help_heading = FORWARDING,
        num_args = 0..=1, require_equals = true, default_missing_value = "true",
        default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub drain: bool,

    /// How long shutdown waits for queued alerts and notifications in flight. The rest is sent
    /// after the next startup.
    #[arg(long = "alertmanager.drain-deadline", help_heading = FORWARDING, value_name = "DURATION",
        default_value = "10s", value_parser = parse_duration)]
    pub drain_deadline: Duration,

    /// How long to retry a resolved alert, or an event without endsAt.
    #[arg(long = "alertmanager.resolved-retention", help_heading = FORWARDING,
        value_name = "DURATION", default_value = "1d", value_parser = parse_duration)]
    pub resolved_retention: Duration,

    /// How long after its end an alert still pages, if an outage kept every Alertmanager from
    /// notifying it. 0 turns late delivery off.
    #[arg(long = "alertmanager.late-max-age", help_heading = FORWARDING, value_name = "DURATION",
        default_value = "1d", value_parser = parse_duration)]
    pub late_max_age: Duration,

    /// How long tocsin waits before it pages the backup for an alert that no Alertmanager accepts.
    /// It is also the extra time that Alertmanager gets, after its group timers, to deliver a page.
    /// If the pager is known to be failing, that extra time is shorter: 45s with the default, and
    /// in proportion with other values. With or without a backup, `tocsin check` reports an
    /// Alertmanager for which an alert has waited this long.
    #[arg(long = "delivery.fallback-after", help_heading = DELIVERY, value_name = "DURATION",
        default_value = "2m", value_parser = parse_positive)]
    pub fallback_after: Duration,

    /// The name in the group label tocsin="fallback:NAME" of the backup's pages, and in the group
    /// keys of local routes. Instances with the same name share their incidents. Default: the host
    /// name and four random characters, kept in --storage.path. A cluster agrees on a random name.
    #[arg(long = "delivery.fallback-name", help_heading = DELIVERY, value_name = "NAME",
        value_parser = fallback_name::parse)]
    pub fallback_name: Option<Arc<str>>,

    /// Treat the Alertmanagers as down while a matching alert fires, such as
    /// AlertmanagerClusterFailedToSendAlerts or 'Name{label="value"}'. Repeatable.
    #[arg(long = "delivery.fallback-on", help_heading = DELIVERY, value_name = "SELECTOR",
        value_parser = parse_trigger)]
    pub fallback_on: Vec<Matchers>,

    /// The Alertmanagers' integrations that wake a person, separated by commas: types such as
    /// pagerduty, or regexes for RECEIVER/INTEGRATION such as oncall/slack. tocsin pages the backup
    /// if one of them misses an alert, or else tells the local routes. Turns on --delivery.confirm.
    /// Repeatable.
    #[arg(long = "delivery.pagers", help_heading = DELIVERY, value_name = "LIST")]
    pub pager_lists: Vec<PagerList>,

    /// Those lists, joined.
    #[arg(skip)]
    pub pagers: Option<PagerList>,

    /// Confirm that the Alertmanagers delivered each alert. If they did not, tocsin pages the
    /// backup. It reads their notification logs from their cluster ports, with --cluster.label and
    /// --cluster.tls-config, and does not join their cluster. If there is no log and
    /// --delivery.pagers is set, it uses their failure counters.
    #[arg(long = "delivery.confirm", help_heading = DELIVERY, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", default_value_t = false,
        default_value_if("prometheus_url", ArgPredicate::IsPresent, "true"),
        default_value_if("pager_lists", ArgPredicate::IsPresent, "true"),
        action = clap::ArgAction::Set, value_name = "BOOL")]
    pub confirm: bool,

    /// Interval between reads of the Alertmanagers' failure counters and notification logs. tocsin
    /// reads five times as often while a page is due.
    #[arg(long = "delivery.confirm-interval", help_heading = DELIVERY, value_name = "DURATION",
        default_value = "1m", value_parser = parse_positive)]
    pub confirm_interval: Duration,

    /// Alerts that must reach a pager, such as severity=critical. If Alertmanager routes one to no
    /// pager, tocsin pages the backup. Needs --delivery.pagers. Repeatable.
    #[arg(long = "delivery.must-page", help_heading = DELIVERY, value_name = "MATCHERS",
        value_parser = parse_one_selector)]
    pub must_page: Vec<Matchers>,

    /// URL of an external dead man's switch. tocsin requests it every minute while `tocsin check`
    /// passes, or fails only for a failed reload or an untested change of the backup. Without a backup, a dead rule
    /// engine stops it only until RuleEngineSilent is delivered. Without receivers,
    /// --prometheus.url, --delivery.pagers and --delivery.must-page, `tocsin check --forwarding`
    /// decides.
    #[arg(long = "heartbeat.url", help_heading = HEARTBEAT, value_name = "URL",
        value_parser = HeartbeatUrl)]
    pub heartbeat_url: Option<SecretUrl>,

    /// File that contains --heartbeat.url, which keeps it out of the process list. It is read for
    /// each request.
    #[arg(long = "heartbeat.url-file", help_heading = HEARTBEAT, value_name = "FILE",
        conflicts_with = "heartbeat_url", value_parser = PathFlag::NonEmpty)]
    pub heartbeat_url_file: Option<PathBuf>,

    /// HTTP method of the heartbeat: GET or POST.
    #[arg(long = "heartbeat.method", help_heading = HEARTBEAT, value_name = "METHOD",
        default_value = "GET", value_parser = parse_method)]
    pub heartbeat_method: Method,

    /// File with the credentials for the heartbeat, in http_config format. The proxy and the CA
    /// default to those in the receivers' global.http_config.
    #[arg(long = "heartbeat.http.config.file", help_heading = HEARTBEAT, value_name = "FILE",
        value_parser = PathFlag::NonEmpty)]
    pub heartbeat_http_config: Option<PathBuf>,

    /// Let the Alertmanagers' silences mute the local routes too. Disable this for routes that must
    /// be independent of them.
    #[arg(long = "silences.copy", help_heading = NOTIFICATIONS, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", default_value_t = true,
        action = clap::ArgAction::Set, value_name = "BOOL")]
    pub copy_silences: bool,

    /// Maximum number of silences, including expired ones. 0 means unlimited.
    #[arg(long = "silences.max-silences", help_heading = NOTIFICATIONS, value_name = "N",
        default_value_t = 0, value_parser = negative_is_zero(str::parse::<usize>))]
    pub max_silences: usize,

    /// Maximum size of one silence. 0 means unlimited.
    #[arg(long = "silences.max-silence-size-bytes", help_heading = NOTIFICATIONS,
        value_name = "BYTES", default_value_t = 0, value_parser = negative_is_zero(parse_size::<usize>))]
    pub max_silence_size: usize,

    /// Delay all notifications for this long after startup.
    #[arg(long = "dispatch.start-delay", help_heading = NOTIFICATIONS, value_name = "DURATION",
        default_value = "0s", value_parser = parse_duration)]
    pub start_delay: Duration,

    /// Maximum number of aggregation groups. Alerts that need a new group wait until one is
    /// removed. 0 means unlimited.
    #[arg(long = "dispatch.max-aggregation-groups", help_heading = NOTIFICATIONS, value_name = "N",
        default_value_t = 0)]
    pub max_aggregation_groups: usize,

    /// Send the resolve for an alert that was notified as firing, even if it has since been
    /// silenced, inhibited or muted. A backup always sends it.
    #[arg(long = "notify.resolve-when-muted", help_heading = NOTIFICATIONS, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set,
        value_name = "BOOL", default_value_t = true)]
    pub resolve_when_muted: bool,

    /// Allow `exec_configs` to run programs. Without this flag the configuration loads with a
    /// warning, and their notifications fail.
    #[arg(long = "notify.allow-exec", help_heading = NOTIFICATIONS, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", default_value_t = false,
        action = clap::ArgAction::Set, value_name = "BOOL")]
    pub allow_exec: bool,

    #[command(flatten)]
    pub cluster: ClusterOptions,

    /// Minimum log level: debug, info, warn or error.
    #[arg(long = "log.level", help_heading = LOGGING, value_name = "LEVEL", default_value = "info")]
    pub log_level: LogLevel,

    /// Log format: logfmt or json.
    #[arg(long = "log.format", help_heading = LOGGING, value_name = "FORMAT",
        default_value = "logfmt")]
    pub log_format: LogFormat,

    /// Log each silence that is created, updated or expired.
    #[arg(long = "log.silences", help_heading = LOGGING, num_args = 0..=1, require_equals = true,
        default_missing_value = "true", default_value_t = false, action = clap::ArgAction::Set,
        value_name = "BOOL")]
    pub log_silences: bool,

    /// Ignored: tocsin has no Go garbage collector.
    #[arg(long = "auto-gomemlimit", help_heading = IGNORED, num_args = 0..=1, require_equals = true,
        default_missing_value = "true", default_value_t = false, action = clap::ArgAction::Set,
        value_name = "BOOL")]
    pub _gomemlimit: bool,

    /// Ignored, like --auto-gomemlimit.
    #[arg(long = "auto-gomemlimit.refresh-interval", help_heading = IGNORED,
        value_name = "DURATION", default_value = "0s", value_parser = parse_duration)]
    pub _gomemlimit_refresh_interval: Duration,

    /// Ignored, like --auto-gomemlimit.
    #[arg(long = "auto-gomemlimit.ratio", help_heading = IGNORED, value_name = "RATIO",
        default_value_t = 0.9)]
    pub _gomemlimit_ratio: f64,

    /// Ignored: tocsin removes empty aggregation groups at once, not at an interval.
    #[arg(long = "dispatch.maintenance-interval", help_heading = IGNORED, value_name = "DURATION",
        default_value = "30s", value_parser = parse_positive)]
    pub _dispatch_maintenance_interval: Duration,

    #[command(flatten)]
    pub _connect: ConnectFlags,
}

/// The default of every flag.
impl Default for Options {
    fn default() -> Self {
        let none = Self::augment_args(clap::Command::new("tocsin")).get_matches_from(["tocsin"]);
        Self::from_arg_matches(&none).unwrap_or_else(|error| error.exit())
    }
}

impl Options {
    /// Joins repeated flags, and unsets the optional ones whose value is empty, which is their default
    /// in Alertmanager.
    pub fn normalized(mut self) -> anyhow::Result<Self> {
        anyhow::ensure!(
            self.local_routes.is_none() || self.local == DeliveryMode::Fallback,
            "--delivery.local-routes cannot be combined with --delivery.local=always or shadow. \
             Remove --delivery.local, and pass the file with the local routes only in \
             --delivery.local-routes"
        );
        anyhow::ensure!(
            self.prometheus_http_config.is_none() || self.prometheus_url.is_some(),
            "--prometheus.http.config.file needs --prometheus.url"
        );
        ListenAddress::check_all(&self.listen_addresses)?;
        let pagers = PagerList::join(&self.pager_lists);
        self.pagers =
            pagers.map_err(|error| anyhow::anyhow!("--delivery.pagers: {error}"))?.or(self.pagers);

        self.web_config_file.take_if(|path| path.as_os_str().is_empty());
        self.cluster.tls_config.take_if(|path| path.as_os_str().is_empty());
        self.external_url.take_if(|url| url.is_empty());
        Ok(self)
    }

    /// Returns true if there is an `alertmanager.yml` and neither a `prometheus.yml` nor
    /// `--prometheus.url`. This blocks.
    pub(crate) fn is_standalone(&self) -> bool {
        let kinds = self.config_files.iter().map(|path| FileKind::of_file(path));
        let kinds = kinds.filter(|kind| *kind != Some(FileKind::Tocsin));
        self.prometheus_url.is_none() && kinds.eq([Some(FileKind::Alertmanager)])
    }

    /// Gossip is not authenticated by default, so in standalone mode its port opens only if a
    /// `--cluster.*` flag asks for it. This blocks.
    pub(crate) fn with_implied_cluster(mut self) -> Self {
        if self.cluster != Self::default().cluster && self.is_standalone() {
            self.cluster = self.cluster.with_default_listen_address();
        }
        self
    }

    /// When tocsin notifies the receivers of the first root.
    pub(crate) fn mode(&self, config: &Config) -> DeliveryMode {
        let is_local = self.local_routes.is_some() && config.second_root.is_none();
        if is_local { DeliveryMode::Always } else { self.local }
    }

    /// The flags that say what pages.
    pub(crate) fn paging_flags(&self) -> PagingFlags {
        let pagers =
            self.pagers.as_ref().map_or(Pagers::All, |it| Pagers::Followed(it.regex.clone()));
        PagingFlags {
            pagers,
            must_page: self.must_page.clone(),
            fallback_on: self.fallback_on.clone(),
            dead_mans_switches: self.dead_mans_switches.clone(),
        }
    }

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
            retention_time: self.history_time,
            retention_bytes: self.history_size,
            rebuild_memory_bytes: self.store().max_bytes / 4,
            clock: clock::now,
        })
    }

    /// The limits of the alert store.
    pub fn store(&self) -> StoreLimits {
        let except = self.timeout_grace_except.iter().filter(|matchers| !matchers.is_empty());
        let flags = self.paging_flags();
        let switches = flags
            .switch_names()
            .filter_map(|name| Matcher::new(MatchType::Equal, "alertname", name).ok())
            .map(|matcher| Matchers::from(vec![matcher]));
        StoreLimits {
            max_alerts: self.alerts_max,
            max_bytes: self.alerts_max_bytes.unwrap_or_else(|| memory::available() / 2),
            per_alertname: usize::try_from(self.per_alertname_limit).unwrap_or(0),
            end_expiry: self.resolved_retention,
            late_max_age: self.late_max_age,
            resolved_retention: self
                .alerts_gc_interval
                .unwrap_or_else(|| StoreLimits::default().resolved_retention),
            timeout_grace: self.timeout_grace,
            timeout_grace_except: except.cloned().chain(switches).collect(),
            switches: flags.switch_names().map(str::to_owned).collect(),
        }
    }

    /// The engine's options for a replacement of Alertmanager, or a shadow.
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
            shadow: self.local == DeliveryMode::Shadow,
            max_requests: open_files::max_requests(),
            ..engine::Options::default()
        }
    }

    /// The engine's options for the local routes called `name`.
    pub(crate) fn local_routes(&self, name: Arc<str>) -> engine::Options {
        let pagers = self.pagers.as_ref().map(|it| it.regex.source().to_owned());
        engine::Options { local_name: Some(name), pagers, ..self.delivery() }
    }

    /// The engine's options for the backup called `name`.
    pub(crate) fn backup(&self, name: Arc<str>) -> engine::Options {
        let definitions =
            |matchers: &Matchers| matchers.iter().map(MatcherDefinition::from).collect();
        let mut options = engine::Options {
            fallback_after: Some(self.fallback_after),
            fallback_name: Some(name),
            fallback_on: self.fallback_on.iter().map(definitions).collect(),
            confirms: self.confirm,
            ..self.delivery()
        };
        if let Some(pagers) = &self.pagers {
            options.pagers = Some(pagers.regex.source().to_owned());
            options.must_page = self.must_page.iter().map(definitions).collect();
            options.dead_mans_switches.clone_from(&self.dead_mans_switches);
        }
        options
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
            _ => {
                Err(format!("unknown delivery mode {text:?}: expected always, fallback or shadow"))
            }
        }
    }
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
