//! What happened to an alert, line by line.

use serde_json::{Value, json};

use super::evidence::Evidence;
use super::route_trace::arrival;
use super::text::{add_rule, capitalised, host};
use crate::history::{AlertEvent, Firing};
use crate::model::Timestamp;

/// The same that happened to more receivers than this is one event.
const MAX_SEPARATE_RECEIVERS: usize = 5;

impl Evidence {
    /// The events, the newest first. Of failures that repeat themselves only the last and the first
    /// are there; the last says how many are not.
    fn without_repeats(&self) -> Vec<(&AlertEvent, usize)> {
        let mut shown: Vec<(&AlertEvent, usize)> = Vec::new();
        for event in self.events.iter().chain(&self.earlier) {
            let is_of_it = |(_, (other, _)): &(usize, &(&AlertEvent, usize))| {
                (&other.to, &other.integration) == (&event.to, &event.integration)
            };
            let is_like = |place: usize| {
                let other = shown[place].0;
                (&*other.outcome, other.firing, &other.reason)
                    == ("failed", event.firing, &event.reason)
            };
            let mut newer = shown.iter().enumerate().rev().filter(is_of_it).map(|(place, _)| place);
            match (newer.next(), newer.next()) {
                (Some(first), Some(last))
                    if event.outcome == "failed" && is_like(first) && is_like(last) =>
                {
                    shown[first].0 = event;
                    shown[last].1 += 1;
                }
                _ => shown.push((event, 0)),
            }
        }
        shown
    }

    pub(super) fn shown_events(&self) -> Vec<Value> {
        let mut events: Vec<(Timestamp, Value)> = Vec::new();
        let all = self.without_repeats();
        for (event, repeats) in &all {
            let same = |(other, _): &&(&AlertEvent, usize)| {
                !other.is_forwarded
                    && (&other.outcome, other.firing, other.flushed_at)
                        == (&event.outcome, event.firing, event.flushed_at)
            };
            let count = all.iter().filter(same).count();
            let is_first =
                || all.iter().find(same).is_some_and(|(first, _)| std::ptr::eq(*first, *event));
            let many = (!event.is_forwarded && count > MAX_SEPARATE_RECEIVERS).then_some(count);
            if many.is_none() || is_first() {
                let mut shown = shown(event, many);
                if *repeats > 0 {
                    let detail = shown["detail"].as_str().unwrap_or_default();
                    shown["detail"] = json!(format!("{detail}, and {repeats} times before"));
                }
                events.push((event.at, shown));
            }
        }
        events.extend(self.changes());
        for silence in &self.acknowledgements {
            let text = format!("Acknowledged by {}", silence.created_by);
            events.push((
                silence.starts_at,
                entry(silence.starts_at, "acknowledged", &text, &silence.comment),
            ));
        }
        events.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
        events.into_iter().map(|(_, event)| event).collect()
    }

    /// When it began, came and ended.
    fn changes(&self) -> Vec<(Timestamp, Value)> {
        let Some(firing) = self.firings.first() else { return Vec::new() };
        let mut changes = Vec::new();
        for firing in [firing].into_iter().chain(self.interrupted()) {
            changes.extend(firing.resolved_at.map(|at| (at, end(firing, at))));
            if !firing.received_at[0].is_zero() {
                let at = firing.accepted_at;
                changes
                    .push((at, entry(at, "accepted", "Accepted by tocsin", &arrival(&self.texts))));
            }
        }
        let pushed = match host(&self.texts.generator_url) {
            "" => String::new(),
            from => format!("Pushed by {from}"),
        };
        changes
            .push((firing.starts_at, entry(firing.starts_at, "firing", "Started firing", &pushed)));
        changes
    }
}

fn end(firing: &Firing, at: Timestamp) -> Value {
    if firing.timed_out {
        entry(at, "resolved", "Resolved", "Timed out: nobody has repeated it")
    } else if firing.received_at[1].is_zero() {
        entry(
            at,
            "resolved",
            "No longer firing here",
            "The history does not say when or how it ended",
        )
    } else {
        entry(at, "resolved", "Resolved", "")
    }
}

fn entry(at: Timestamp, kind: &str, text: &str, detail: &str) -> Value {
    json!({ "at": at.to_rfc3339_millis(), "kind": kind, "text": text, "detail": detail })
}

/// An event; one that `many` receivers have in common names none of them.
fn shown(event: &AlertEvent, many: Option<usize>) -> Value {
    if event.is_forwarded {
        return forwarded(event);
    }
    let to = many.map_or_else(|| event.to.clone(), |count| format!("{count} receivers"));
    let attempts =
        if event.attempts > 1 { format!(", {} attempts", event.attempts) } else { String::new() };
    let answer = format!("{}{attempts}", event.reason);
    let (kind, text, detail) = match event.outcome.as_str() {
        "notified" if !event.firing => {
            ("notified", format!("Notified {to} that it is resolved"), answer)
        }
        "notified" => ("notified", format!("Notified {to}"), answer),
        "resolved" => ("notified", format!("Notified {to} that it is resolved"), answer),
        "withheld" if !event.firing => {
            ("withheld", format!("Would have notified {to} that it is resolved"), answer)
        }
        "withheld" => ("withheld", format!("Would have notified {to}"), answer),
        "failed" => {
            let what = if event.firing { "" } else { " that it is resolved" };
            (
                "failed",
                format!("Could not notify {to}{what}"),
                format!("{}: {answer}", event.integration),
            )
        }
        "pending" => ("pending", format!("Notifying {to}"), answer),
        held => {
            let detail = if event.comment.is_empty() { &event.rule.text } else { &event.comment };
            (held, capitalised(&event.reason), detail.clone())
        }
    };
    let mut shown = entry(event.at, kind, &text, &detail);
    match kind {
        "silenced" => shown["silence"] = json!(event.cause),
        "inhibited" => shown["alert"] = json!(event.cause),
        _ => {}
    }
    if many.is_none() {
        shown["receiver"] = json!(event.to);
    }
    add_rule(&mut shown, &event.rule);
    shown
}

/// What became of a change at an Alertmanager.
fn forwarded(event: &AlertEvent) -> Value {
    let to = host(&event.to);
    let change = if event.firing { "" } else { " that it is resolved" };
    let (kind, text, detail) = match event.outcome.as_str() {
        "delivered" => ("sent", format!("Sent{change} to {to}"), "Acknowledged".to_owned()),
        "rejected" => ("failed", format!("Rejected by {to}"), event.reason.clone()),
        "suppressed" if event.reason == "relabel" => {
            ("muted", format!("Not sent to {to}"), "Dropped by alert_relabel_configs".to_owned())
        }
        "unnoticed" => ("failed", format!("Not sent to {to}"), "Resolved before that".to_owned()),
        outcome => {
            ("failed", format!("Not sent{change} to {to}"), format!("{outcome} {}", event.reason))
        }
    };
    let mut shown = entry(event.at, kind, &text, detail.trim());
    add_rule(&mut shown, &event.rule);
    shown
}
