//! `tocsin rejected`: lists and retries the alerts that Alertmanagers rejected.

use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, Subcommand};
use serde_json::Value;

use super::amtool::Table;
use super::connection::Connection;
use super::explain::labels;
use super::selector::selector;
use super::time::{format_local, zone};
use crate::model::{LabelSet, Matchers, printable, printable_line};

/// Show the alerts that Alertmanagers refuse, and send them once more.
///
/// One that is taken later leaves the list.
#[derive(Debug, Args)]
#[command(mut_arg("url", |url| url.global(true)), mut_arg("timeout", |timeout| timeout.global(true)))]
pub(super) struct Rejected {
    #[command(flatten)]
    wanted: Selection,
    /// Print the list as JSON.
    #[arg(long)]
    json: bool,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Send what is true now of these alerts, once what was wrong is corrected. Nobody is sent an
    /// alert that is over.
    Retry(Selection),
}

#[derive(Debug, Args)]
struct Selection {
    #[command(flatten)]
    connection: Connection,
    /// Only these alerts: their name, matchers of their labels, or both as in PromQL.
    #[arg(value_name = "ALERT")]
    matchers: Vec<String>,
}

impl Rejected {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        if let Some(Command::Retry(wanted)) = &self.command {
            return retry(wanted);
        }
        let Selection { connection, matchers } = &self.wanted;
        let (status, response) = connection.get("/api/v1/queues", &[])?;
        if !status.is_success() {
            bail!("{} answered {status}", connection.display_url());
        }
        let rejected = rejected(&response["data"], &selector(matchers)?);
        if self.json {
            println!("{}", printable(&Value::from(rejected).to_string()));
        } else {
            print!("{}", render(&rejected));
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn retry(wanted: &Selection) -> anyhow::Result<ExitCode> {
    let matchers = selector(&wanted.matchers)?;
    let filter = if matchers.is_empty() { String::new() } else { matchers.to_string() };
    let (status, response) =
        wanted.connection.post("/api/v1/rejected/retry", &[("filter", filter)], &())?;
    if !status.is_success() {
        bail!("{} answered {status}: {}", wanted.connection.display_url(), response["error"]);
    }
    let over = match response["over"].as_u64().unwrap_or_default() {
        0 => String::new(),
        over => format!(
            " {over} more no longer fire, or the Alertmanager that refused them is gone: there is nothing to send."
        ),
    };
    println!(
        "{} sent again; `tocsin rejected` says whether they are refused once more.{over}",
        response["retried"]
    );
    Ok(ExitCode::SUCCESS)
}

/// The matching rejected alerts, each with the Alertmanager that rejected it.
fn rejected(queues: &Value, wanted: &Matchers) -> Vec<Value> {
    let mut found = Vec::new();
    for queue in queues["alertmanagers"].as_array().into_iter().flatten() {
        for rejected in queue["rejected"].as_array().into_iter().flatten() {
            let pairs = rejected["labels"].as_object().into_iter().flatten();
            let set: LabelSet =
                pairs.map(|(name, value)| (name, value.as_str().unwrap_or_default())).collect();
            if wanted.passes_filter(&set) {
                let mut rejected = rejected.clone();
                rejected["alertmanager"] = queue["alertmanager"].clone();
                found.push(rejected);
            }
        }
    }
    found
}

fn render(rejected: &[Value]) -> String {
    if rejected.is_empty() {
        return "No Alertmanager refuses an alert.\n".to_owned();
    }
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut table =
        Table::new(&[&format!("Last ({})", zone()), "Times", "By", "Alert", "Now", "Why"]);
    for alert in rejected {
        let cells = [
            format_local(&text(&alert["at"])),
            alert["times"].to_string(),
            text(&alert["alertmanager"]),
            labels(&alert["labels"]),
            if alert["firing"] == true { "firing" } else { "over" }.to_owned(),
            text(&alert["reason"]),
        ];
        table.row(cells.map(|cell| printable_line(&cell)));
    }
    table.text()
}
