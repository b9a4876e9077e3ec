//! The server's flags, with one file for each heading of `--help`. Only `--cluster.*` is elsewhere,
//! in `src/gossip/options.rs`.
//!
//! The same definition parses the command line and the key `flags` of a `tocsin.yml`.

mod alerts;
mod backup;
mod config;
mod features;
mod forwarding;
mod heartbeat;
mod ignored;
mod logging;
mod notifications;
pub(crate) mod parsers;
mod storage;
#[cfg(test)]
mod tests;
mod web;

use anyhow::Context as _;
use clap::{Args, Command, FromArgMatches as _};

pub use self::alerts::AlertsFlags;
pub use self::backup::BackupFlags;
pub use self::config::{ConfigFlags, DeliveryMode};
pub use self::features::matcher_mode;
pub use self::forwarding::ForwardingFlags;
pub use self::heartbeat::HeartbeatFlags;
pub use self::ignored::IgnoredFlags;
pub use self::logging::{LogFormat, LogLevel, LoggingFlags};
pub use self::notifications::NotificationsFlags;
pub use self::storage::StorageFlags;
pub use self::web::{SIDECAR_ADDRESS, UiMode, WebFlags};
use crate::config::flags::{FlagSources, Flags, last_wins, reason};
use crate::config::{FileKind, PagerList};
use crate::gossip::ClusterOptions;
use crate::net::ListenAddress;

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

/// The server's flags. Those that Prometheus or Alertmanager also has keep its name and default.
#[derive(Debug, Clone, Args)]
#[command(mut_args = last_wins)]
pub struct Options {
    #[command(flatten)]
    pub config: ConfigFlags,
    #[command(flatten)]
    pub web: WebFlags,
    #[command(flatten)]
    pub storage: StorageFlags,
    #[command(flatten)]
    pub alerts: AlertsFlags,
    #[command(flatten)]
    pub forwarding: ForwardingFlags,
    #[command(flatten)]
    pub backup: BackupFlags,
    #[command(flatten)]
    pub heartbeat: HeartbeatFlags,
    #[command(flatten)]
    pub notifications: NotificationsFlags,
    #[command(flatten)]
    pub cluster: ClusterOptions,
    #[command(flatten)]
    pub logging: LoggingFlags,
    #[command(flatten)]
    pub _ignored: IgnoredFlags,

    /// Set by `check-config` to leave out Kubernetes discovery that needs a pod's service account.
    #[arg(skip)]
    pub skips_service_account: bool,

    /// The command line, and the file with `flags`.
    #[arg(skip)]
    pub sources: FlagSources,
}

/// The default of every flag.
impl Default for Options {
    fn default() -> Self {
        let none = Self::augment_args(Command::new("tocsin")).get_matches_from(["tocsin"]);
        Self::from_arg_matches(&none).unwrap_or_else(|error| error.exit())
    }
}

/// The server's flags, without the commands.
pub(crate) fn definition() -> Command {
    Options::augment_args(Command::new("tocsin").no_binary_name(true).disable_help_flag(true))
}

impl Options {
    /// The options that a startup with this command line would have now. This blocks.
    pub(crate) fn from_command_line(command_line: Flags) -> anyhow::Result<Self> {
        let definition = definition();
        let sources = FlagSources::read(&definition, command_line)?;

        // Each value is valid, but two flags may conflict.
        let parsed = definition.try_get_matches_from(sources.arguments());
        let parsed = parsed.and_then(|matches| Self::from_arg_matches(&matches));
        let options = parsed.map_err(|error| anyhow::anyhow!(reason(&error)));
        let options = options.and_then(Self::normalized);
        let options = match &sources.file {
            Some(file) => options.with_context(|| format!("{}: flags", file.display()))?,
            None => options?,
        };
        Ok(Self { sources, ..options })
    }

    /// Joins repeated flags, and unsets the optional ones whose value is empty, which is their default
    /// in Alertmanager.
    pub fn normalized(mut self) -> anyhow::Result<Self> {
        anyhow::ensure!(
            self.config.local_routes.is_none() || self.config.local == DeliveryMode::Fallback,
            "--delivery.local-routes cannot be combined with --delivery.local=always or shadow. \
             Remove --delivery.local, and pass the file with the local routes only in \
             --delivery.local-routes"
        );
        anyhow::ensure!(
            self.config.prometheus_http_config.is_none() || self.config.prometheus_url.is_some(),
            "--prometheus.http.config.file needs --prometheus.url"
        );
        ListenAddress::check_all(&self.web.listen_addresses)?;
        let pagers = PagerList::join(&self.backup.pager_lists);
        self.backup.pagers = pagers
            .map_err(|error| anyhow::anyhow!("--delivery.pagers: {error}"))?
            .or(self.backup.pagers);

        self.web.config_file.take_if(|path| path.as_os_str().is_empty());
        self.cluster.tls_config.take_if(|path| path.as_os_str().is_empty());
        self.web.external_url.take_if(|url| url.is_empty());
        Ok(self)
    }

    /// Returns true if there is an `alertmanager.yml` and neither a `prometheus.yml` nor
    /// `--prometheus.url`. This blocks.
    pub(crate) fn is_standalone(&self) -> bool {
        let kinds = self.config.files.iter().map(|path| FileKind::of_file(path));
        let kinds = kinds.filter(|kind| *kind != Some(FileKind::Tocsin));
        self.config.prometheus_url.is_none() && kinds.eq([Some(FileKind::Alertmanager)])
    }

    /// Gossip is not authenticated by default, so in standalone mode its port opens only if a
    /// `--cluster.*` flag asks for it. This blocks.
    pub(crate) fn with_implied_cluster(mut self) -> Self {
        if self.cluster != Self::default().cluster && self.is_standalone() {
            self.cluster = self.cluster.with_default_listen_address();
        }
        self
    }

    /// Returns true with `--delivery.local=shadow`.
    pub(crate) fn is_shadow(&self) -> bool {
        self.config.local == DeliveryMode::Shadow
    }
}
