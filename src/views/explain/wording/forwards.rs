//! Renders the events of forwarding an alert.
//!
//! A firing alert is also sent to each Alertmanager that restarts, or that replaces another. An alert
//! that has fired for a year can have hundreds of these *resends*, and none of them is a delay.

use std::time::Duration;

use super::text::{Event, event, host, seconds};
use crate::history::ForwardRecord;
use crate::model::{ChangeOutcome, Suppression};
use crate::views::explain::evidence::AlertEvidence;
use crate::views::explain::response::Position;

/// A shorter delay in forwarding is not worth a mention.
const MIN_DELAY: Duration = Duration::from_secs(5);
/// How long after the first acceptance another Alertmanager's request may still be under way.
const MAX_REQUEST_TIME: Duration = Duration::from_mins(1);
/// If there are more resends than this, the last one stands for all.
const MAX_SEPARATE_RESENDS: usize = 3;

/// Why an Alertmanager was sent a change that another request had already delivered.
#[derive(Clone, Copy)]
enum Resend {
    SameAlertmanager,
    NewAlertmanager,
}

/// Returns the events, newest first.
pub(super) fn events(evidence: &AlertEvidence) -> Vec<Event> {
    let is_resend = |record: &ForwardRecord| record.firing && resend(evidence, record).is_some();
    let records = &evidence.past.forwards;
    let resends =
        records.iter().filter(|it| is_resend(it)).count() + evidence.past.skipped_acceptances;
    let last_resend = records.iter().position(is_resend);

    let mut events = Vec::new();
    for (index, record) in records.iter().enumerate() {
        let (at, mut event) = forwarded(evidence, record);
        if resends > MAX_SEPARATE_RESENDS && is_resend(record) {
            if Some(index) != last_resend {
                continue;
            }
            event.detail = format!("{}; earlier resends not shown: {}", event.detail, resends - 1);
        }
        events.push((at, event));
    }
    events
}

/// `None` unless the record is the acceptance of a resend.
fn resend(evidence: &AlertEvidence, record: &ForwardRecord) -> Option<Resend> {
    if record.outcome != ChangeOutcome::Delivered {
        return None;
    }
    let earlier = evidence.past.forwards.iter().filter(|other| {
        (other.firing, other.outcome) == (record.firing, record.outcome) && other.at < record.at
    });
    if earlier.clone().any(|other| other.url == record.url) {
        return Some(Resend::SameAlertmanager);
    }

    // Discovery is not recorded. But an Alertmanager that was known at the first acceptance has soon
    // accepted the change too, or begun to fail.
    let known_by = earlier.map(|other| other.at).min()? + MAX_REQUEST_TIME;
    let mut outages = evidence.alertmanagers.outages.iter();
    let was_failing = outages.any(|outage| outage.url == record.url && outage.since <= known_by);
    (record.at > known_by && !was_failing).then_some(Resend::NewAlertmanager)
}

fn acceptance(evidence: &AlertEvidence, record: &ForwardRecord) -> String {
    let received_at =
        evidence.firing().map(|firing| firing.received_at[usize::from(!record.firing)]);
    let delay = received_at.filter(|at| !at.is_zero()).map(|at| record.at.since(at));

    match (resend(evidence, record), delay) {
        (Some(Resend::SameAlertmanager), _) => "Accepted again".to_owned(),
        (None, Some(delay)) if delay >= MIN_DELAY => {
            format!("Accepted {} after tocsin received it", seconds(delay))
        }
        _ => "Accepted".to_owned(),
    }
}

fn forwarded(evidence: &AlertEvidence, record: &ForwardRecord) -> Event {
    let to = host(&record.url);
    let (sent, not_sent) =
        if record.firing { ("Sent", "Not sent") } else { ("Resolve sent", "Resolve not sent") };
    let (kind, text, detail) = match record.outcome {
        ChangeOutcome::Delivered => {
            ("sent", format!("{sent} to {to}"), acceptance(evidence, record))
        }
        ChangeOutcome::DeliveredLate => (
            "sent",
            format!("Sent late to {to}"),
            "Accepted as firing after it had ended".to_owned(),
        ),
        ChangeOutcome::Suppressed(Suppression::Silence) => {
            ("muted", format!("Not sent late to {to}"), "Silenced while it fired".to_owned())
        }
        ChangeOutcome::Rejected => ("failed", format!("Rejected by {to}"), record.reason.clone()),
        ChangeOutcome::Suppressed(Suppression::Relabel) if record.rule.selects_tenant() => {
            ("muted", format!("{not_sent} to {to}"), "The entry is another tenant's".to_owned())
        }
        ChangeOutcome::Suppressed(Suppression::Relabel) => {
            ("muted", format!("{not_sent} to {to}"), "Dropped by alert_relabel_configs".to_owned())
        }
        ChangeOutcome::Unnoticed => {
            ("failed", format!("Not sent to {to}"), "Resolved first".to_owned())
        }
        other => {
            ("failed", format!("{not_sent} to {to}"), format!("{} {}", other.name(), record.reason))
        }
    };

    let (at, mut event) = event(record.at, kind, &text, detail.trim());
    event.position = Position::of(&record.rule);
    (at, event)
}
