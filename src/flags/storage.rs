//! The flags of the data directory: the journal, the history and their retention.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::model::{
    PathFlag, parse_flag_duration as parse_duration, parse_positive_duration as parse_positive,
    parse_size,
};

const HEADING: &str = "Storage";

#[derive(Debug, Clone, Args)]
pub struct StorageFlags {
    /// Data directory for the journal, the history, and Alertmanager's `silences` and `nflog`
    /// files.
    #[arg(long = "storage.path", help_heading = HEADING, value_name = "DIR",
        default_value = "data/", value_parser = PathFlag::NonEmpty)]
    pub path: PathBuf,

    /// Maximum size of old journal segments.
    #[arg(long = "journal.retention.size", help_heading = HEADING, value_name = "BYTES",
        default_value_t = 1_000_000_000, value_parser = parse_size::<u64>)]
    pub journal_size: u64,

    /// Maximum age of old journal segments.
    #[arg(long = "journal.retention.time", help_heading = HEADING, value_name = "DURATION",
        default_value = "7d", value_parser = parse_duration)]
    pub journal_time: Duration,

    /// Record alerts and notifications for `tocsin explain`, `tocsin history` and `tocsin replay`.
    #[arg(long = "history.enabled", help_heading = HEADING, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", default_value_t = true,
        action = clap::ArgAction::Set, value_name = "BOOL")]
    pub history: bool,

    /// Maximum size of the history.
    #[arg(long = "history.retention.size", help_heading = HEADING, value_name = "BYTES",
        default_value_t = 1_000_000_000, value_parser = parse_size::<u64>)]
    pub history_size: u64,

    /// How long to keep the history.
    #[arg(long = "history.retention.time", help_heading = HEADING, value_name = "DURATION",
        default_value = "90d", value_parser = parse_positive)]
    pub history_time: Duration,

    /// How long to keep expired silences. Also the maximum age of notification log entries.
    #[arg(long = "data.retention", help_heading = HEADING, value_name = "DURATION",
        default_value = "120h", value_parser = parse_positive)]
    pub retention: Duration,

    /// Interval for removing expired data and writing the `silences` and `nflog` files.
    #[arg(long = "data.maintenance-interval", help_heading = HEADING, value_name = "DURATION",
        default_value = "15m", value_parser = parse_positive)]
    pub maintenance_interval: Duration,
}
