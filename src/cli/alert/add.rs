//! `tocsin alert add`.

use std::process::ExitCode;

use clap::Args;

use crate::cli::amtool::{Amtool, imply_alert_name, pairs};
use crate::client::{ApiTime, PostableAlert};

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
    /// Start time (RFC 3339). Default: now.
    #[arg(long, value_name = "TIME", value_parser = ApiTime::parse_rfc3339)]
    start: Option<ApiTime>,
    /// End time (RFC 3339). Default: after the server's resolve_timeout.
    #[arg(long, value_name = "TIME", value_parser = ApiTime::parse_rfc3339)]
    end: Option<ApiTime>,
    /// Annotation to add. Repeatable.
    #[arg(long = "annotation", value_name = "NAME=VALUE")]
    annotations: Vec<String>,
}

impl Add {
    pub(super) fn run(mut self) -> anyhow::Result<ExitCode> {
        let mode = self.amtool.mode;
        imply_alert_name(&mut self.labels, mode);
        let alert = PostableAlert {
            labels: pairs(&self.labels, "labels", mode)?,
            annotations: pairs(&self.annotations, "annotations", mode)?,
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
