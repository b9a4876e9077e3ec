//! `tocsin alert expire`: resolves alerts that their rule engine will never resolve.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;

use crate::cli::amtool::{AlertQuery, Amtool};
use crate::cli::hints;
use crate::cli::selector::{filters, selector_in};
use crate::daemon::EXPIRE_USER_AGENT;
use crate::model::{ApiTime, PostableAlert};
use crate::net::clock::now;

const MAX_BATCH_ALERTS: usize = 1_000;

#[derive(Debug, Args)]
pub(in crate::cli) struct Expire {
    #[command(flatten)]
    amtool: Amtool,
    /// An alert name, label matchers, or both as in PromQL.
    #[arg(value_name = "MATCHER")]
    matchers: Vec<String>,
}

impl Expire {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let matchers = selector_in(self.amtool.mode, &self.matchers)?;
        if matchers.is_empty() {
            bail!("no matchers specified; use alertname=~\".+\" to match every alert");
        }

        let query = AlertQuery { filter: filters(&matchers), ..AlertQuery::all() };
        self.amtool.run_as(EXPIRE_USER_AGENT, async |client| {
            let now = ApiTime::utc(now());
            let resolved: Vec<PostableAlert> = client
                .alerts_with_still_forwarded(&query)
                .await?
                .into_iter()
                .map(|alert| PostableAlert {
                    labels: alert.labels,
                    annotations: alert.annotations,
                    // An alert that was pushed with only `endsAt` has that as its `startsAt`.
                    starts_at: Some(if alert.starts_at.at > now.at {
                        now
                    } else {
                        alert.starts_at
                    }),
                    ends_at: Some(now),
                    generator_url: alert.generator_url,
                })
                .collect();

            for alerts in resolved.chunks(MAX_BATCH_ALERTS) {
                client.post_alerts(alerts).await?;
            }

            println!("{} alerts resolved", resolved.len());
            if resolved.is_empty() {
                hints::note_no_match("firing alert", &matchers, &[]);
            }
            Ok(ExitCode::SUCCESS)
        })
    }
}
