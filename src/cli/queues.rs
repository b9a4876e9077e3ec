//! `tocsin queues`: shows the queue of each Alertmanager.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use serde_json::Value;

use super::connection::Connection;
use crate::model::{printable, printable_line};

#[derive(Debug, Args)]
pub(super) struct Queues {
    #[command(flatten)]
    connection: Connection,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

impl Queues {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let (status, response) = self.connection.get("/api/v1/queues", &[])?;
        if !status.is_success() {
            bail!("{} returned {status}", self.connection.display_url());
        }
        let queues = &response["data"];
        if self.json {
            println!("{}", printable(&queues.to_string()));
        } else {
            print!("{}", render(queues));
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn render(queues: &Value) -> String {
    let none = Vec::new();
    let mut lines = Vec::new();
    let alertmanagers = queues["alertmanagers"].as_array().unwrap_or(&none);
    lines.extend(notice(queues, alertmanagers));
    for rule in queues["targetsDroppedBy"].as_array().unwrap_or(&none) {
        lines.push(format!("Targets are dropped by {}.", text(rule)));
    }
    for failure in queues["discoveryErrors"].as_array().unwrap_or(&none) {
        lines.push(format!(
            "Discovery error: {}: {}",
            text(&failure["source"]),
            text(&failure["error"])
        ));
    }
    for queue in alertmanagers {
        lines.extend(queue_lines(queue));
        lines.extend(log_line(&queues["confirmation"], &queue["alertmanager"]));
    }
    lines.extend(confirmation_lines(&queues["confirmation"]));
    for drop in queues["relabelDrops"].as_array().unwrap_or(&none) {
        lines.push(format!(
            "dropped by alert_relabel_configs[{}]: {} ({} times, last at {})",
            drop["rule"],
            text(&drop["labels"]),
            drop["count"],
            text(&drop["at"])
        ));
    }
    lines.iter().map(|line| printable_line(line) + "\n").collect()
}

/// Explains why there are no queues, or why some are missing.
fn notice(queues: &Value, alertmanagers: &[Value]) -> Option<String> {
    let waiting = queues["undiscovered"].as_u64().unwrap_or(0);
    if queues["forwards"] == false && queues["shadow"] == true {
        Some(
            "No queues: tocsin runs in shadow mode and neither forwards nor notifies. `tocsin \
             history` shows what it would have sent."
                .to_owned(),
        )
    } else if queues["forwards"] == false {
        Some(
            "No queues: tocsin notifies receivers itself and forwards nothing. `tocsin history` \
             lists the notifications."
                .to_owned(),
        )
    } else if alertmanagers.is_empty() || waiting > 0 {
        let problem = if alertmanagers.is_empty() {
            "No Alertmanager discovered"
        } else {
            "An entry of alerting.alertmanagers has no discovered Alertmanager"
        };
        Some(format!("{problem}. {waiting} alert changes are pending."))
    } else {
        None
    }
}

fn queue_lines(queue: &Value) -> Vec<String> {
    let mut lines = vec![text(&queue["alertmanager"])];
    let behind = if queue["behind"] == true { ", more pending in the store" } else { "" };
    lines.push(format!(
        "  queued     {} of {}, {} in flight{behind}",
        queue["length"], queue["capacity"], queue["inFlight"]
    ));
    if let Some(oldest) = queue["oldest"].as_str() {
        lines.push(format!("  oldest     {oldest}"));
    }
    if queue["holdsResolves"] == true {
        lines.push(
            "  resolves   held until this restarted Alertmanager has the firing alerts again"
                .to_owned(),
        );
    }
    let response = &queue["lastAnswer"];
    if response.is_object() {
        let at = text(&response["at"]);
        lines.push(match response["delivered"] == true {
            true => format!("  response   accepted at {at}"),
            false => format!("  response   failed at {at}: {}", text(&response["error"])),
        });
    }
    if let Some(until) = queue["backOffUntil"].as_str() {
        lines.push(format!("  next retry {until}"));
    }
    if let Some(dropped) = queue["outcomes"]["suppressed"].as_u64().filter(|dropped| *dropped > 0) {
        lines
            .push(format!("  dropped    {dropped} changes, by this entry's alert_relabel_configs"));
    }
    for rejected in queue["rejected"].as_array().into_iter().flatten() {
        lines.push(format!(
            "  rejected   {} ({} times, last at {}): {}",
            rejected["labels"],
            rejected["times"],
            text(&rejected["at"]),
            text(&rejected["reason"])
        ));
    }
    lines
}

/// Whether the notification log of the Alertmanager at `url` is readable.
fn log_line(confirmation: &Value, url: &Value) -> Option<String> {
    let log = confirmation["logs"].as_array()?.iter().find(|log| log["alertmanager"] == *url)?;
    Some(match log["error"].as_str() {
        None => format!("  confirm    log read at {}", text(&confirmation["readAt"])),
        Some(_) if log["byCounters"] == true => {
            format!("  confirm    failure counters read at {}", text(&confirmation["readAt"]))
        }
        Some(reason) => format!("  confirm    unknown: {reason}"),
    })
}

fn confirmation_lines(confirmation: &Value) -> Vec<String> {
    if confirmation.is_null() {
        return Vec::new();
    }
    if confirmation["readAt"].is_null() {
        return vec!["Confirmation: no notification log has been read yet".to_owned()];
    }
    let counts = ["confirmed", "waiting", "muted", "overdue", "unknown", "excluded", "misrouted"]
        .map(|state| format!("{} {state}", confirmation["alerts"][state]));
    let mut counts = counts.to_vec();
    if let Some(count) = confirmation["alerts"]["no_failure_seen"].as_u64() {
        counts.push(format!("{count} no failure seen"));
    }
    let reasons = confirmation["unknownReasons"].as_array().into_iter().flatten();
    let reasons = reasons.map(|reason| format!("  unknown    {}", text(reason)));
    std::iter::once(format!("Confirmation: {}", counts.join(", "))).chain(reasons).collect()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn shows_queued_and_rejected_alerts() {
        let queues = json!({
            "alertmanagers": [{
                "alertmanager": "http://am:9093/api/v2/alerts", "length": 3, "capacity": 100, "inFlight": 2,
                "oldest": "2026-01-01T00:00:00.000Z", "behind": true,
                "lastAnswer": { "at": "2026-01-01T00:00:01.000Z", "delivered": false, "error": "bad response status 503" },
                "backOffUntil": "2026-01-01T00:00:05.000Z", "tocsin": null, "outcomes": { "suppressed": 7 },
                "rejected": [{ "labels": { "alertname": "x" }, "reason": "no", "at": "then", "times": 2 }],
            }],
            "relabelDrops": [{ "labels": "{a=\"b\"}", "rule": 1, "at": "then", "count": 4 }],
        });
        assert_eq!(
            render(&queues),
            "http://am:9093/api/v2/alerts\n  \
               queued     3 of 100, 2 in flight, more pending in the store\n  \
               oldest     2026-01-01T00:00:00.000Z\n  \
               response   failed at 2026-01-01T00:00:01.000Z: bad response status 503\n  \
               next retry 2026-01-01T00:00:05.000Z\n  \
               dropped    7 changes, by this entry's alert_relabel_configs\n  \
               rejected   {\"alertname\":\"x\"} (2 times, last at then): no\n\
             dropped by alert_relabel_configs[1]: {a=\"b\"} (4 times, last at then)\n"
        );
        assert!(render(&json!({ "forwards": false })).contains("tocsin notifies receivers itself"));
        assert_eq!(
            render(&json!({})),
            "No Alertmanager discovered. 0 alert changes are pending.\n"
        );
    }
}
