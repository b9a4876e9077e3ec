//! `tocsin alert query`.

use std::process::ExitCode;

use clap::Args;

use crate::cli::amtool::{AlertQuery, Amtool, Output, Table, json_line};
use crate::cli::selector::{filters, selector_in};
use crate::cli::{hints, terminal};
use crate::model::{ApiLabelSet, GettableAlert, printable};

#[derive(Debug, Args)]
pub(in crate::cli) struct Query {
    #[command(flatten)]
    amtool: Amtool,
    /// An alert name, label matchers, or both as in PromQL.
    #[arg(value_name = "MATCHER")]
    matchers: Vec<String>,
    /// Show inhibited alerts.
    #[arg(short, long)]
    inhibited: bool,
    /// Show silenced alerts.
    #[arg(short, long)]
    silenced: bool,
    /// Show active alerts.
    #[arg(short, long)]
    active: bool,
    /// Show unprocessed alerts.
    #[arg(short, long)]
    unprocessed: bool,
    /// Only show alerts whose receiver's full name matches this regex.
    #[arg(short, long, value_name = "REGEX", default_value = "")]
    receiver: String,
}

impl Query {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let matchers = selector_in(self.amtool.mode, &self.matchers)
            .map_err(|error| hints::selector_error("alert", &self.matchers, error))?;
        let has_state_flag = self.inhibited || self.silenced || self.active || self.unprocessed;
        let query = AlertQuery {
            active: self.active || !has_state_flag,
            inhibited: self.inhibited,
            silenced: self.silenced,
            unprocessed: self.unprocessed,
            receiver: self.receiver,
            filter: filters(&matchers),
        };

        let amtool = &self.amtool;
        amtool.run(async |client| {
            let alerts = client.alerts(&query).await?;
            if alerts.is_empty() && amtool.output != Output::Json {
                let what = if has_state_flag { "alert in these states" } else { "active alert" };
                hints::note_no_match(what, &matchers, &[("receiver", &query.receiver)]);
                hints::note_subcommand("alert", &self.matchers);
            }

            if (query.silenced || query.inhibited || !query.receiver.is_empty())
                && alerts.is_empty()
                && let Ok(status) = client.status().await
                && hints::lacks_receivers(&status.config.original)
            {
                terminal::note(&format!("Note: {}.", hints::NEEDS_RECEIVERS));
            }
            print!("{}", printable(&render(alerts, amtool)?));
            Ok(ExitCode::SUCCESS)
        })
    }
}

fn render(mut alerts: Vec<GettableAlert>, amtool: &Amtool) -> anyhow::Result<String> {
    if amtool.output == Output::Json {
        return Ok(json_line(&alerts)? + "\n");
    }

    alerts.sort_by_key(|alert| alert.starts_at.at);
    let value_of = |labels: &ApiLabelSet, name: &str| labels.get(name).cloned().unwrap_or_default();
    let mut table;
    if amtool.output == Output::Simple {
        table = Table::new(&["Alertname", "Starts At", "Summary", "State"]);
        for alert in alerts {
            table.row([
                value_of(&alert.labels, "alertname"),
                amtool.date(alert.starts_at),
                value_of(&alert.annotations, "summary"),
                alert.status.state,
            ]);
        }
    } else {
        table = Table::new(&[
            "Labels",
            "Annotations",
            "Starts At",
            "Ends At",
            "Generator URL",
            "State",
        ]);
        for alert in alerts {
            table.row([
                format_labels(&alert.labels),
                format_labels(&alert.annotations),
                amtool.date(alert.starts_at),
                amtool.date(alert.ends_at),
                alert.generator_url,
                alert.status.state,
            ]);
        }
    }
    Ok(table.text())
}

/// Formats labels as `a="1" b="2"`, without escaping, as amtool does.
fn format_labels(labels: &ApiLabelSet) -> String {
    let pairs: Vec<String> =
        labels.iter().map(|(name, value)| format!("{name}=\"{value}\"")).collect();
    pairs.join(" ")
}
