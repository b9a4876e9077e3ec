//! The flags of the log: `--log.*`.

use std::str::FromStr;

use clap::Args;
use tracing::level_filters::LevelFilter;

const HEADING: &str = "Logging";

#[derive(Debug, Clone, Args)]
pub struct LoggingFlags {
    /// Minimum log level: debug, info, warn or error.
    #[arg(long = "log.level", help_heading = HEADING, value_name = "LEVEL", default_value = "info")]
    pub level: LogLevel,

    /// Log format: logfmt or json.
    #[arg(long = "log.format", help_heading = HEADING, value_name = "FORMAT",
        default_value = "logfmt")]
    pub format: LogFormat,

    /// Log each silence that is created, updated or expired.
    #[arg(long = "log.silences", help_heading = HEADING, num_args = 0..=1, require_equals = true,
        default_missing_value = "true", default_value_t = false, action = clap::ArgAction::Set,
        value_name = "BOOL")]
    pub silences: bool,
}

/// `--log.format`
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    /// `time=… level=INFO msg="…" key=value`
    Logfmt,
    /// `{"time":"…","level":"INFO","msg":"…","key":"value"}`
    Json,
}

impl FromStr for LogFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "logfmt" => Ok(Self::Logfmt),
            "json" => Ok(Self::Json),
            _ => Err(format!("unrecognized log format {text:?}: expected logfmt or json")),
        }
    }
}

/// `--log.level`
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogLevel(pub(crate) LevelFilter);

impl LogLevel {
    pub const ERROR: Self = Self(LevelFilter::ERROR);
}

impl FromStr for LogLevel {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "debug" => Ok(Self(LevelFilter::DEBUG)),
            "info" => Ok(Self(LevelFilter::INFO)),
            "warn" => Ok(Self(LevelFilter::WARN)),
            "error" => Ok(Self(LevelFilter::ERROR)),
            _ => {
                Err(format!("unrecognized log level {text:?}: expected debug, info, warn or error"))
            }
        }
    }
}
