//! `tocsin compare`: whether a shadow would have notified the same receivers as the Alertmanagers.

use std::process::ExitCode;

use clap::Args;
use jiff::tz::TimeZone;
use serde_json::Value;

use super::amtool::Table;
use super::connection::Connection;
use super::history::json::{labels, list, target, text};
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
        let response = self.connection.get_ok("/api/v1/compare", &query)?;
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

/// Renders a list. Returns `None` if it is empty.
fn table<const N: usize>(
    rows: &Value,
    headings: [&str; N],
    cells: impl Fn(&Value) -> [String; N],
) -> Option<String> {
    if list(rows).count() == 0 {
        return None;
    }
    let mut table = Table::new(&headings);
    for row in list(rows) {
        table.row(cells(row).map(|cell| printable_line(&cell)));
    }
    Some(table.text())
}

fn differences(response: &Value) -> Option<String> {
    let listed = &response["differences"];
    let time = format!("Firing since ({})", zone());
    let table = table(listed, [&time, "Only", "Receiver", "Alert", "Reason"], |one| {
        [
            format_local(text(&one["startsAt"])),
            if one["only"] == "tocsin" { "tocsin" } else { "Alertmanager" }.to_owned(),
            target(one),
            labels(&one["labels"]),
            one["reason"].as_str().unwrap_or("see `tocsin explain`").to_owned(),
        ]
    })?;
    let listed = list(listed).count();
    let count = |field: &str| response["counts"][field].as_u64().unwrap_or_default();
    match (count("onlyAlertmanager") + count("onlyTocsin")).saturating_sub(listed as u64) {
        0 => Some(table),
        older => Some(format!("{table}{older} older differences are not listed.\n")),
    }
}

fn unrendered(response: &Value) -> Option<String> {
    let time = format!("Last not rendered ({})", zone());
    table(&response["unrendered"], [&time, "Receiver", "Alert", "Error"], |one| {
        let at = format_local(text(&one["lastAt"]));
        [at, target(one), labels(&one["labels"]), text(&one["error"]).to_owned()]
    })
}

fn unreceived(response: &Value) -> Option<String> {
    let time = format!("Last notified ({})", zone());
    let table = table(&response["unreceived"], [&time, "Receiver", "Alerts", "Group"], |one| {
        let at = format_local(text(&one["lastAt"]));
        [at, target(one), one["alerts"].to_string(), text(&one["groupKey"]).to_owned()]
    })?;
    Some(format!(
        "Alertmanager notified of alerts that the shadow never received. Send it the alerts of \
         every rule engine.\n{table}"
    ))
}
