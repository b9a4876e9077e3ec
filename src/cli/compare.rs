//! `tocsin compare`: whether a shadow would have notified the same receivers as the Alertmanagers.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use jiff::tz::TimeZone;
use serde_json::Value;

use super::amtool::Table;
use super::connection::Connection;
use super::explain::{labels, target};
use super::time::{Since, format_local, parse_since, zone};
use crate::model::{printable, printable_line};

/// The fields of `counts`, and their names.
const COUNTS: [(&str, &str); 6] = [
    ("both", "both"),
    ("onlyAlertmanager", "only Alertmanager"),
    ("onlyTocsin", "only tocsin"),
    ("timing", "timing"),
    ("unknown", "unknown"),
    ("alreadyFiring", "already firing"),
];

/// Compare what a shadow would have sent with what the Alertmanagers sent.
///
/// The server needs --delivery.local=shadow and --delivery.confirm. Exit codes: 0 they agree; 1 they
/// differ, or a message could not be rendered; 2 error; 3 not enough evidence.
#[derive(Debug, Args)]
#[command(mut_arg("timeout", |timeout| timeout.default_value("1m")))]
pub(super) struct Compare {
    #[command(flatten)]
    connection: Connection,
    /// Compare the alerts that began to fire since this time, or within this duration.
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = parse_since,
        allow_hyphen_values = true)]
    since: Since,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

impl Compare {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let since = self.since.start(jiff::Timestamp::now());
        let mut query = vec![("since", since.unwrap_or(jiff::Timestamp::UNIX_EPOCH).to_string())];
        query.extend(TimeZone::system().iana_name().map(|name| ("tz", name.to_owned())));
        let (status, response) = self.connection.get("/api/v1/compare", &query)?;
        if !status.is_success() {
            let error = printable_line(text(&response["error"]));
            bail!("{} returned {status}: {error}", self.connection.display_url());
        }
        if self.json {
            println!("{}", printable(&response.to_string()));
        } else {
            print!("{}", render(&response));
        }
        Ok(ExitCode::from(match text(&response["verdict"]) {
            "same" => 0,
            "different" => 1,
            _ => 3,
        }))
    }
}

fn render(response: &Value) -> String {
    let counts = &response["counts"];
    let reason = response["unknownReason"].as_str().map(printable_line);
    if !counts.is_object() {
        return format!("UNKNOWN   {}\n", reason.unwrap_or_default());
    }
    let verdict = match text(&response["verdict"]) {
        "same" => "SAME   tocsin would have notified the same receivers as Alertmanager",
        "different" => "DIFFERENT   tocsin would not have sent the same as Alertmanager",
        _ => "UNKNOWN   There is not enough evidence",
    };
    let since = format_local(text(&response["since"]));
    let mut summary = format!("{verdict} since {since}.\n\n");
    summary.extend(COUNTS.map(|(field, name)| format!("  {name:<19}{}\n", counts[field])));
    let reason = reason.map(|reason| format!("The last unknown result: {reason}\n"));
    let sections =
        [Some(summary), reason, differences(response), unrendered(response), unreceived(response)];
    sections.into_iter().flatten().collect::<Vec<_>>().join("\n")
}

fn differences(response: &Value) -> Option<String> {
    let listed = response["differences"].as_array().filter(|listed| !listed.is_empty())?;
    let mut table =
        Table::new(&[&format!("Firing since ({})", zone()), "Only", "Receiver", "Alert", "Reason"]);
    for one in listed {
        let cells = [
            format_local(text(&one["startsAt"])),
            if one["only"] == "tocsin" { "tocsin" } else { "Alertmanager" }.to_owned(),
            target(one),
            labels(&one["labels"]),
            one["reason"].as_str().unwrap_or("see `tocsin explain`").to_owned(),
        ];
        table.row(cells.map(|cell| printable_line(&cell)));
    }
    let count = |field: &str| response["counts"][field].as_u64().unwrap_or_default();
    match (count("onlyAlertmanager") + count("onlyTocsin")).saturating_sub(listed.len() as u64) {
        0 => Some(table.text()),
        older => Some(format!("{}{older} older differences are not listed.\n", table.text())),
    }
}

fn unrendered(response: &Value) -> Option<String> {
    let listed = response["unrendered"].as_array().filter(|listed| !listed.is_empty())?;
    let mut table =
        Table::new(&[&format!("Last not rendered ({})", zone()), "Receiver", "Alert", "Error"]);
    for one in listed {
        let at = format_local(text(&one["lastAt"]));
        let cells = [at, target(one), labels(&one["labels"]), text(&one["error"]).to_owned()];
        table.row(cells.map(|cell| printable_line(&cell)));
    }
    Some(table.text())
}

fn unreceived(response: &Value) -> Option<String> {
    let listed = response["unreceived"].as_array().filter(|listed| !listed.is_empty())?;
    let mut table =
        Table::new(&[&format!("Last notified ({})", zone()), "Receiver", "Alerts", "Group"]);
    for one in listed {
        let (at, group) = (format_local(text(&one["lastAt"])), text(&one["groupKey"]).to_owned());
        table.row(
            [at, target(one), one["alerts"].to_string(), group].map(|cell| printable_line(&cell)),
        );
    }
    Some(format!(
        "Alertmanager notified of alerts that the shadow never received. Send it the alerts of \
         every rule engine.\n{}",
        table.text()
    ))
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
