//! `tocsin history show`: prints one notification with its alerts, or as a case for `tocsin test`.

use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::Args;
use serde::Deserialize as _;
use serde_json::Value;

use super::as_test::{RecordedAlert, RecordedEscalation, Scenario};
use super::entry::{result, shown_time, time};
use super::json::{list, text};
use crate::cli::connection::Connection;
use crate::cli::explain;
use crate::cli::terminal::Screen;
use crate::cli::time::format_local;
use crate::engine::PlanDefinition;
use crate::model::{LabelSet, printable, printable_line};

const UNEXPECTED_FORMAT: &str =
    "unexpected response format; check that the server runs the same tocsin version";

#[derive(Debug, Args)]
pub(super) struct Show {
    #[command(flatten)]
    connection: Connection,
    /// The notification's ID, as listed by `tocsin history`.
    #[arg(value_name = "ID")]
    id: i64,
    /// Print a case for `tocsin test` that reproduces the notification.
    #[arg(long)]
    as_test: bool,
}

impl Show {
    pub(super) fn run(&self) -> anyhow::Result<ExitCode> {
        let response = self.connection.get_ok(&format!("/api/v1/history/{}", self.id), &[])?;
        let requested = list(&response["notifications"]).next_back().context(UNEXPECTED_FORMAT)?;
        if !self.as_test {
            print!("{}", Screen::stdout().fit(&render(&response, requested)));
            return Ok(ExitCode::SUCCESS);
        }
        if response["event"]["alertmanager"].is_string() {
            bail!(
                "cannot write a test: entry {} is about an Alertmanager; choose one of tocsin's own",
                self.id
            );
        }
        let scenario = scenario(&response, requested).context(UNEXPECTED_FORMAT)?;
        if scenario.alerts.is_empty() {
            bail!("cannot write a test: the alerts of this notification have expired");
        }
        let plan = PlanDefinition::deserialize(&response["plan"])
            .context("cannot write a test: the server has no alertmanager.yml for that time")?;
        print!("{}", printable(&scenario.as_test(plan)?));
        Ok(ExitCode::SUCCESS)
    }
}

/// Renders one line for the notification and one for each alert.
fn render(response: &Value, requested: &Value) -> String {
    let [receiver, integration, why] =
        ["receiver", "integration", "why"].map(|name| text(&requested[name]));
    let what = if is_sent(requested) {
        format!("/{integration}  {why}").trim_end().to_owned()
    } else if response["event"]["alertmanager"].is_string() {
        String::new()
    } else {
        "  not notified".to_owned()
    };
    let entry = response.get("event").unwrap_or(requested);
    let mut lines =
        vec![format!("{}  {receiver}{what}: {}", format_local(shown_time(entry)), result(entry))];
    lines.extend(alerts_of(response, requested).map(|(labels, is_firing)| {
        let state = if is_firing { "firing" } else { "resolved" };
        format!("  {state:<8}  {}", explain::labels(&(&labels).into()))
    }));
    lines.iter().map(|line| printable_line(line) + "\n").collect()
}

fn scenario<'a>(response: &'a Value, requested: &'a Value) -> Option<Scenario<'a>> {
    let alerts = list(&response["alerts"]).map(|alert| {
        Some(RecordedAlert {
            labels: labels(alert)?,
            starts_at: time(&alert["startsAt"])?,
            arrived_at: time(&alert["from"])?,
            ended_at: time(&alert["to"]),
        })
    });

    let silences = |key: &str| -> Option<Vec<_>> {
        let silences = list(&response[key]).map(|silence| {
            let matchers = list(&silence["matchers"]).map(text).collect();
            Some((matchers, time(&silence["from"])?, time(&silence["to"])?))
        });
        silences.collect()
    };

    let rule = &response["event"]["escalation"];
    Some(Scenario {
        at: time(&requested["at"])?,
        receiver: text(&requested["receiver"]),
        is_sent: is_sent(requested),
        subjects: alerts_of(response, requested).collect(),
        alerts: alerts.collect::<Option<_>>()?,
        silences: silences("silences")?,
        acknowledgements: silences("acknowledgements")?,
        has_failed: response["event"]["outcome"] == "failed",
        escalation: rule["from"].as_str().map(|from| RecordedEscalation {
            from,
            is_undelivered: rule["when"] == "undelivered",
            file: text(&rule["file"]),
        }),
    })
}

/// Iterates over the alerts of a notification, each with whether it is firing.
fn alerts_of<'a>(
    response: &'a Value,
    notification: &'a Value,
) -> impl Iterator<Item = (LabelSet, bool)> {
    [("firing", true), ("resolved", false)].into_iter().flat_map(move |(state, is_firing)| {
        list(&notification[state]).filter_map(move |index| {
            Some((labels(&response["alerts"][usize::try_from(index.as_u64()?).ok()?])?, is_firing))
        })
    })
}

fn labels(alert: &Value) -> Option<LabelSet> {
    Some(alert["labels"].as_object()?.iter().map(|(name, value)| (name, text(value))).collect())
}

/// Returns false for a recorded decision not to notify.
fn is_sent(notification: &Value) -> bool {
    notification["integration"] != ""
}
