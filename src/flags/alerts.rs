//! The flags of the alert store and of intake: `--alerts.*`.

use std::time::Duration;

use clap::Args;

use super::parsers::{parse_alert_name, parse_exception, parse_grace};
use crate::config::TenantRename;
use crate::model::{Matchers, parse_positive_duration as parse_positive, parse_size};

const HEADING: &str = "Alerts";

#[derive(Debug, Clone, Args)]
pub struct AlertsFlags {
    /// Maximum alerts in the store. At the limit, resolved alerts are evicted, and then those of an
    /// alert name with a much larger share. Otherwise a push with a new alert gets a 503.
    #[arg(long = "alerts.max", help_heading = HEADING, value_name = "N",
        default_value_t = 1_000_000)]
    pub max: usize,

    /// Memory limit of the alert store, enforced like --alerts.max. Default: half of the
    /// container's or the machine's memory.
    #[arg(long = "alerts.max-bytes", help_heading = HEADING, value_name = "BYTES",
        value_parser = parse_size::<usize>)]
    pub max_bytes: Option<usize>,

    /// Maximum firing alerts per alert name. Further new alerts are dropped and counted. 0 means
    /// unlimited.
    #[arg(
        long = "alerts.per-alertname-limit", help_heading = HEADING,
        value_name = "N",
        default_value_t = 0,
        allow_hyphen_values = true
    )]
    pub per_alertname_limit: i64,

    /// Apply external_labels and alert_relabel_configs. Disable this if Prometheus has already
    /// applied them.
    #[arg(long = "alerts.relabel", help_heading = HEADING, num_args = 0..=1, require_equals = true,
        default_missing_value = "true", default_value_t = true, action = clap::ArgAction::Set,
        value_name = "BOOL")]
    pub relabel: bool,

    /// How long to keep resolved alerts. Default: 20m.
    #[arg(long = "alerts.gc-interval", help_heading = HEADING, value_name = "DURATION",
        value_parser = parse_positive)]
    pub gc_interval: Option<Duration>,

    /// Keep a firing alert firing for this long after its endsAt, so that a restart of Prometheus
    /// does not resolve it. An explicit resolve applies at once. A value applies to every sender,
    /// locally and in the Alertmanagers. Default: 15m for a rule engine's alerts, in local routes
    /// and wherever tocsin knows that it is their only path to the Alertmanagers.
    #[arg(long = "alerts.timeout-grace", help_heading = HEADING, value_name = "DURATION",
        value_parser = parse_grace)]
    pub timeout_grace: Option<Duration>,

    /// Alerts that --alerts.timeout-grace does not extend, besides the dead man's switches:
    /// AlertName or 'Name{label="value"}'. Repeatable.
    #[arg(long = "alerts.timeout-grace-except", help_heading = HEADING, value_name = "SELECTOR",
        default_value = "Watchdog", value_parser = parse_exception)]
    pub timeout_grace_except: Vec<Matchers>,

    /// Names of alerts that always fire to feed a dead man's switch, besides Watchdog and
    /// DeadMansSwitch. They never page with --delivery.pagers, and get no --alerts.timeout-grace.
    /// Repeatable, or separated by commas.
    #[arg(long = "alerts.dead-mans-switch", help_heading = HEADING, value_name = "NAME",
        value_delimiter = ',', value_parser = parse_alert_name)]
    pub dead_mans_switches: Vec<String>,

    /// Treat a push whose X-Scope-OrgID is FROM as the tenant TO's. Repeatable, or separated by
    /// commas.
    #[arg(long = "alerts.rename-tenant", help_heading = HEADING, value_name = "FROM=TO",
        value_delimiter = ',')]
    pub tenant_renames: Vec<TenantRename>,
}
