//! `tocsin rejected`: lists and retries the alerts that Alertmanagers rejected.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::json;

use super::amtool::Table;
use super::connection::Connection;
use super::hints;
use super::history::json::labels;
use super::queues;
use super::selector::selector;
use super::time::{format_local, zone};
use crate::daemon::{Queues, RejectedView};
use crate::model::{LabelSet, Matchers, printable, printable_line};

/// List or retry the alerts that Alertmanagers rejected.
///
/// An alert leaves the list once it is accepted.
#[derive(Debug, Args)]
#[command(mut_arg("url", |url| url.global(true)),
    mut_arg("http_config", |file| file.global(true)),
    mut_arg("timeout", |timeout| timeout.global(true)))]
pub(super) struct Rejected {
    #[command(flatten)]
    wanted: Selection,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Resend the current state of rejected alerts after you have fixed the cause. Alerts that no
    /// longer fire are skipped.
    Retry(Selection),
}

#[derive(Debug, Args)]
struct Selection {
    #[command(flatten)]
    connection: Connection,
    /// Only these alerts: a name, label matchers, or both as in PromQL.
    #[arg(value_name = "ALERT")]
    matchers: Vec<String>,
}

impl Rejected {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        if let Some(Command::Retry(wanted)) = &self.command {
            return retry(wanted);
        }
        let Selection { connection, matchers } = &self.wanted;
        let wanted = selector(matchers)
            .map_err(|error| hints::selector_error("rejected", matchers, error))?;
        let queues = queues::get(connection)?.queues;
        let rejected = rejected(&queues, &wanted);

        if self.json {
            println!("{}", printable(&json!(rejected).to_string()));
        } else if rejected.is_empty() && !wanted.is_empty() {
            println!("No rejected alerts match {}.", printable_line(&wanted.to_string()));
            hints::note_subcommand("rejected", matchers);
        } else {
            print!("{}", render(&rejected));
        }
        if !self.json {
            eprintln!("Note: For pushes that tocsin itself has rejected, run `tocsin check`.");
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn retry(wanted: &Selection) -> anyhow::Result<ExitCode> {
    let matchers = selector(&wanted.matchers)?;
    let filter = if matchers.is_empty() { String::new() } else { matchers.to_string() };
    let (status, response) =
        wanted.connection.post("/api/v1/rejected/retry", &[("filter", filter)], &())?;
    wanted.connection.check_status(status, &response)?;
    let over = match response["over"].as_u64().unwrap_or_default() {
        0 => String::new(),
        over => format!(" Skipped {over} that no longer fire or whose Alertmanager is gone."),
    };
    println!(
        "{} resent. Run `tocsin rejected` to see whether they are rejected again.{over}",
        response["retried"]
    );
    if response["retried"] == 0 && over.is_empty() {
        hints::note_no_match("rejected alert", &matchers, &[]);
    }
    Ok(ExitCode::SUCCESS)
}

/// A rejected alert, with the Alertmanager that rejected it.
#[derive(Serialize)]
struct Row<'a> {
    alertmanager: &'a str,
    #[serde(flatten)]
    alert: &'a RejectedView,
}

fn rejected<'a>(queues: &'a Queues, wanted: &Matchers) -> Vec<Row<'a>> {
    let mut found = Vec::new();
    for view in &queues.alertmanagers {
        for alert in &view.rejected {
            if wanted.passes_filter(&LabelSet::from_iter(&alert.labels)) {
                found.push(Row { alertmanager: &view.queue.alertmanager, alert });
            }
        }
    }
    found
}

fn render(rejected: &[Row<'_>]) -> String {
    if rejected.is_empty() {
        return "No rejected alerts.\n".to_owned();
    }
    let mut table = Table::new(&[
        &format!("Last ({})", zone()),
        "Count",
        "Alertmanager",
        "Alert",
        "State",
        "Reason",
    ]);
    for Row { alertmanager, alert } in rejected {
        let cells = [
            format_local(&alert.at),
            alert.times.to_string(),
            (*alertmanager).to_owned(),
            labels(&json!(alert.labels)),
            if alert.firing { "firing" } else { "resolved" }.to_owned(),
            alert.reason.clone(),
        ];
        table.row(cells.map(|cell| printable_line(&cell)));
    }
    table.text()
}
