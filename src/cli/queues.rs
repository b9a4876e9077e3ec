//! `tocsin queues`: shows the queue of each Alertmanager.

use std::process::ExitCode;

use clap::Args;
use serde_json::{Value, json};

use super::connection::Connection;
use crate::api::v1::operations::QueuesData;
use crate::daemon::{self, AlertmanagerView, ConfirmationView};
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
        if self.json {
            // A newer server's fields pass through.
            println!("{}", printable(&get_json(&self.connection)?.to_string()));
        } else {
            print!("{}", render(&get(&self.connection)?));
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn get_json(connection: &Connection) -> anyhow::Result<Value> {
    Ok(connection.get_ok("/api/v1/queues", &[])?["data"].clone())
}

pub(super) fn get(connection: &Connection) -> anyhow::Result<QueuesData> {
    connection.decode(get_json(connection)?)
}

fn render(QueuesData { queues, relabel_drops }: &QueuesData) -> String {
    let mut lines = Vec::from_iter(notice(queues));
    for rule in &queues.dropped_target_rules {
        lines.push(format!("Targets are dropped by {rule}."));
    }
    lines.extend(queues.held_entries.iter().map(|error| format!("Held entry: {error}")));
    for failure in &queues.discovery_errors {
        lines.push(format!("Discovery error: {failure}"));
    }
    for receiver in &queues.receivers {
        lines.extend(receiver.failure().map(|failure| format!("The receiver {failure}")));
    }

    let confirmation = queues.confirmation.as_ref();
    for view in &queues.alertmanagers {
        lines.extend(queue_lines(view));
        lines.extend(confirmation.and_then(|it| log_line(it, &view.queue.alertmanager)));
    }

    lines.extend(queues.dropped_targets.iter().map(|url| format!("Dropped target: {url}")));
    let unlisted = queues.dropped_target_count.saturating_sub(queues.dropped_targets.len());
    if unlisted > 0 {
        lines.push(format!("Dropped targets: {unlisted} more, which /api/v1/alertmanagers lists"));
    }

    lines.extend(confirmation.into_iter().flat_map(confirmation_lines));
    for drop in relabel_drops {
        lines.push(format!(
            "dropped by alert_relabel_configs[{}]: {} ({} times, last at {})",
            drop.rule, drop.labels, drop.count, drop.at
        ));
    }

    lines.iter().map(|line| printable_line(line) + "\n").collect()
}

/// Explains why there are no queues, or why some are missing.
fn notice(queues: &daemon::Queues) -> Option<String> {
    let waiting = queues.undiscovered;
    if !queues.forwards && queues.shadow {
        Some(
            "No queues: tocsin runs in shadow mode and neither forwards nor notifies. `tocsin \
             history` shows what it would have sent."
                .to_owned(),
        )
    } else if !queues.forwards {
        Some(
            "No queues: tocsin notifies receivers itself and forwards nothing. `tocsin history` \
             lists the notifications."
                .to_owned(),
        )
    } else if queues.alertmanagers.is_empty() || waiting > 0 {
        let problem = if !queues.held_entries.is_empty() {
            "An entry of alerting.alertmanagers waits for its tenant's file"
        } else if queues.alertmanagers.is_empty() {
            "No Alertmanager discovered"
        } else {
            "An entry of alerting.alertmanagers has no discovered Alertmanager"
        };
        Some(format!("{problem}. Pending alert changes: {waiting}."))
    } else {
        None
    }
}

fn queue_lines(view: &AlertmanagerView) -> Vec<String> {
    let queue = &view.queue;
    let mut lines = vec![queue.alertmanager.clone()];
    lines.extend(view.entry.iter().map(|position| format!("  entry      {position}")));
    let behind = if queue.behind { ", more pending in the store" } else { "" };
    lines.push(format!(
        "  queued     {} of {}, {} in flight{behind}",
        queue.length, queue.capacity, queue.in_flight
    ));
    if let Some(oldest) = &queue.oldest {
        lines.push(format!("  oldest     {oldest}"));
    }

    if queue.holds_resolves {
        lines.push("  resolves   held until this Alertmanager has the firing alerts, also from other senders".to_owned());
    }

    let (pending, delivered) = (view.late.pending, view.late.delivered);
    if pending > 0 || delivered > 0 {
        lines.push(format!("  late       {pending} ended alerts pending, {delivered} delivered"));
    }

    if let Some(response) = &queue.last_response {
        lines.push(if response.delivered {
            format!("  response   accepted at {}", response.at)
        } else {
            format!("  response   failed at {}: {}", response.at, response.error)
        });
    }
    if let Some(until) = &queue.back_off_until {
        lines.push(format!("  next retry {until}"));
    }

    if let Some(dropped @ 1..) = view.outcomes.get("suppressed") {
        let causes =
            "by alert_relabel_configs, as another tenant's, or as late alerts that were silenced";
        lines.push(format!("  dropped    {dropped} changes, {causes}"));
    }
    for rejected in &view.rejected {
        lines.push(format!(
            "  rejected   {} ({} times, last at {}): {}",
            json!(rejected.labels),
            rejected.times,
            rejected.at,
            rejected.reason
        ));
    }
    lines
}

/// Whether the notification log of the Alertmanager at `url` is readable.
fn log_line(confirmation: &ConfirmationView, url: &str) -> Option<String> {
    let log = confirmation.logs.iter().find(|log| log.alertmanager == url)?;
    let at = confirmation.read_at.as_deref().unwrap_or_default();
    Some(match &log.error {
        None => format!("  confirm    log read at {at}"),
        Some(_) if log.by_counters => format!("  confirm    failure counters read at {at}"),
        Some(reason) => format!("  confirm    unknown: {reason}"),
    })
}

fn confirmation_lines(confirmation: &ConfirmationView) -> Vec<String> {
    if confirmation.read_at.is_none() {
        return vec!["Confirmation: no notification log has been read yet".to_owned()];
    }
    let reasons =
        confirmation.unknown_reasons.iter().map(|reason| format!("  unknown    {reason}"));
    std::iter::once(format!("Confirmation: {}", confirmation.counts())).chain(reasons).collect()
}

#[cfg(test)]
mod tests {
    use serde::Deserialize as _;

    use super::*;

    fn render(data: &Value) -> String {
        super::render(&QueuesData::deserialize(data).unwrap())
    }

    #[test]
    fn shows_queued_and_rejected_alerts() {
        let queues = json!({
            "forwards": true,
            "alertmanagers": [{
                "alertmanager": "http://am:9093/api/v2/alerts", "length": 3, "capacity": 100, "inFlight": 2,
                "oldest": "2026-01-01T00:00:00.000Z", "behind": true,
                "lastAnswer": { "at": "2026-01-01T00:00:01.000Z", "delivered": false, "error": "bad response status 503" },
                "backOffUntil": "2026-01-01T00:00:05.000Z", "tocsin": null, "outcomes": { "suppressed": 7 },
                "rejected": [{ "labels": { "alertname": "x" }, "reason": "no", "at": "then", "times": 2 }],
            }],
            "droppedTargets": ["http://old:9093/api/v2/alerts"], "droppedTargetCount": 3,
            "relabelDrops": [{ "labels": "{a=\"b\"}", "rule": 1, "at": "then", "count": 4 }],
        });
        assert_eq!(
            render(&queues),
            "http://am:9093/api/v2/alerts\n  \
               queued     3 of 100, 2 in flight, more pending in the store\n  \
               oldest     2026-01-01T00:00:00.000Z\n  \
               response   failed at 2026-01-01T00:00:01.000Z: bad response status 503\n  \
               next retry 2026-01-01T00:00:05.000Z\n  \
               dropped    7 changes, by alert_relabel_configs, as another tenant's, or as late alerts that were silenced\n  \
               rejected   {\"alertname\":\"x\"} (2 times, last at then): no\n\
             Dropped target: http://old:9093/api/v2/alerts\n\
             Dropped targets: 2 more, which /api/v1/alertmanagers lists\n\
             dropped by alert_relabel_configs[1]: {a=\"b\"} (4 times, last at then)\n"
        );
        assert!(render(&json!({ "forwards": false })).contains("tocsin notifies receivers itself"));
        assert_eq!(
            render(&json!({ "forwards": true })),
            "No Alertmanager discovered. Pending alert changes: 0.\n"
        );
    }
}
