//! `tocsin alert add`.

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use http::StatusCode;
use serde::Serialize;
use tokio::time::Instant;

use crate::cli::amtool::{Amtool, ApiError, ApiV2, annotations, equalities};
use crate::cli::time::parse_api_time;
use crate::model::{ApiTime, PostableAlert, Timestamp, printable_line};
use crate::net::SendError;

const RETRY_INTERVAL: Duration = Duration::from_millis(250);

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
            labels: equalities(&mode.parse_arguments(&self.labels)?, "labels")?,
            annotations: annotations(&self.annotations, mode)?,
            ends_at: self.end,
            starts_at: self.start,
            generator_url: self.generator_url,
        };

        let deadline = Instant::now() + self.amtool.timeout;
        self.amtool.run(async |client| {
            let warn = |error: &ApiError| {
                let error = printable_line(&error.to_string());
                eprintln!("Warning: {error}; retrying until --timeout");
            };
            post_until(&client, &[alert], deadline, warn).await?;
            Ok(ExitCode::SUCCESS)
        })
    }
}

/// Retries while the server restarts, because a script does not push its event again. `warn` gets
/// the first error that is retried.
pub(in crate::cli) async fn post_until(
    client: &ApiV2,
    alerts: &[impl Serialize],
    deadline: Instant,
    warn: impl Fn(&ApiError),
) -> Result<(), ApiError> {
    let mut has_warned = false;
    loop {
        let Err(error) = client.post_alerts(alerts).await else { return Ok(()) };
        // The last attempt needs some time too, or its timeout would hide the cause.
        if !is_temporary(&error) || Instant::now() + RETRY_INTERVAL * 2 > deadline {
            return Err(error);
        }

        if !has_warned {
            warn(&error);
            has_warned = true;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

fn is_temporary(error: &ApiError) -> bool {
    match error {
        ApiError::Send { source, .. } => matches!(
            source,
            SendError::Refused
                | SendError::Resolve(_)
                | SendError::Connect(_)
                | SendError::Closed(_)
        ),
        // tocsin responds with this while it shuts down.
        ApiError::Unexpected { status, .. } => *status == StatusCode::SERVICE_UNAVAILABLE,
        ApiError::Refused { .. } => false,
    }
}

/// An empty value, as from an unset shell variable, becomes the zero time, which means not given.
fn parse_alert_time(text: &str) -> Result<ApiTime, String> {
    if text.is_empty() { Ok(ApiTime::utc(Timestamp::ZERO)) } else { parse_api_time(text) }
}
