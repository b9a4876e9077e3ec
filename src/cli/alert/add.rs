//! `tocsin alert add`.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Args;

use crate::cli::amtool::{Amtool, annotations, equalities};
use crate::cli::selector::selector_in;
use crate::cli::time::parse_api_time;
use crate::client::{ApiTime, PostableAlert, Timestamp};

#[derive(Debug, Args)]
pub(in crate::cli) struct Add {
    #[command(flatten)]
    amtool: Amtool,
    /// Labels as NAME=VALUE. A bare first value is the alert name.
    #[arg(value_name = "LABEL")]
    labels: Vec<String>,
    /// URL of the alert's source.
    #[arg(long = "generator-url", value_name = "URL", default_value = "")]
    generator_url: String,
    /// Start time: 03:12, -2h or 2026-12-17T03:12:00Z. Default: --end if given, or else now.
    #[arg(long, value_name = "TIME", value_parser = parse_alert_time, allow_hyphen_values = true)]
    start: Option<ApiTime>,
    /// End time, written like --start. Default: after the server's resolve_timeout.
    #[arg(long, value_name = "TIME", value_parser = parse_alert_time, allow_hyphen_values = true)]
    end: Option<ApiTime>,
    /// Annotation to add. Repeatable.
    #[arg(long = "annotation", value_name = "NAME=VALUE")]
    annotations: Vec<OsString>,
}

impl Add {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let mode = self.amtool.mode;
        let alert = PostableAlert {
            labels: equalities(selector_in(mode, &self.labels)?.as_slice(), "labels")?,
            annotations: annotations(&self.annotations, mode)?,
            ends_at: self.end,
            starts_at: self.start,
            generator_url: self.generator_url,
        };
        self.amtool.run(async |client| {
            client.post_alerts(&[alert]).await?;
            Ok(ExitCode::SUCCESS)
        })
    }
}

/// An empty value, as from an unset shell variable, becomes the zero time, which means not given.
fn parse_alert_time(text: &str) -> Result<ApiTime, String> {
    if text.is_empty() { Ok(ApiTime::utc(Timestamp::ZERO)) } else { parse_api_time(text) }
}
