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
        let (status, response) = connection.get("/api/v1/queues", &[])?;
        if !status.is_success() {
            bail!("{} returned {status}", connection.display_url());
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
        bail!("{} returned {status}: {}", wanted.connection.display_url(), response["error"]);
    }
    let over = match response["over"].as_u64().unwrap_or_default() {
        0 => String::new(),
        over => format!(" Skipped {over} that no longer fire or whose Alertmanager is gone."),
    };
    println!(
        "{} resent. Run `tocsin rejected` to see whether they are rejected again.{over}",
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
        return "No rejected alerts.\n".to_owned();
    }
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut table = Table::new(&[
        &format!("Last ({})", zone()),
        "Count",
        "Alertmanager",
        "Alert",
        "State",
        "Reason",
    ]);
    for alert in rejected {
        let cells = [
            format_local(&text(&alert["at"])),
            alert["times"].to_string(),
            text(&alert["alertmanager"]),
            labels(&alert["labels"]),
            if alert["firing"] == true { "firing" } else { "resolved" }.to_owned(),
            text(&alert["reason"]),
        ];
        table.row(cells.map(|cell| printable_line(&cell)));
    }
    table.text()
}
