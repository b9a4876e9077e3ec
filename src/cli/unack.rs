//! `tocsin unack`: removes acknowledgements.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use serde::Deserialize;

use super::connection::Connection;
use super::selector::selector;
use crate::model::printable;

/// Remove the acknowledgements of firing alerts, so that they are notified again.
///
/// An acknowledgement is removed as a whole, even if it also covers alerts that do not match.
#[derive(Debug, Args)]
pub(super) struct Unack {
    #[command(flatten)]
    connection: Connection,
    /// Acknowledged alerts: a name, label matchers, or both as in PromQL.
    #[arg(value_name = "ALERT", required = true)]
    matchers: Vec<String>,
}

#[derive(Deserialize)]
struct Selected {
    #[serde(default)]
    notifies: String,
    count: usize,
    acknowledgements: Vec<Acknowledgement>,
}

#[derive(Deserialize)]
struct Acknowledgement {
    id: String,
    by: String,
    /// How many selected alerts it covers.
    alerts: usize,
    /// How many other alerts it covers.
    others: usize,
}

impl Unack {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let filter = [("filter", selector(&self.matchers)?.to_string())];
        let body = self.connection.get_ok("/api/v1/acknowledgements", &filter)?;
        let selected: Selected = serde_json::from_value(body)?;

        let wanted = self.matchers.join(" ");
        if selected.notifies == "alertmanagers" {
            bail!("acknowledgements need receivers, but tocsin only forwards alerts");
        }
        if selected.count == 0 {
            bail!("no firing alert matches {wanted}");
        }
        if selected.acknowledgements.is_empty() {
            bail!("no alert that matches {wanted} is acknowledged");
        }

        for Acknowledgement { id, by, alerts, others } in selected.acknowledgements {
            self.connection.delete(&format!("/api/v2/silence/{id}"))?;
            let by = if by.is_empty() { by } else { format!(" by {by}") };
            let covered = super::ack::count(alerts + others);
            let others = if others == 0 {
                String::new()
            } else {
                format!(", {others} not matching {wanted}")
            };
            let text = format!("Removed the acknowledgement{by} ({covered}{others}).");
            println!("{}", printable(&text));
        }

        println!("The next flush notifies again, unless the acknowledgement was under 30s old.");
        Ok(ExitCode::SUCCESS)
    }
}
