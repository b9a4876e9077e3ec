//! The line about the Alertmanagers' pagers and chats, from their notification logs.

use super::text::muted;
use crate::history::{FiringRecord, Zone};
use crate::model::{
    Confirmation, ConfirmationState as State, ConfirmationSubject as Subject, Timestamp, name_list,
    sentence,
};
use crate::views::explain::evidence::AlertEvidence;

/// Further sentences are only counted.
const MAX_SENTENCES: usize = 5;
/// Stands for the integrations in a sentence that several share.
const NAMES: &str = "\0";

pub(super) fn sentences(
    evidence: &AlertEvidence,
    record: &FiringRecord,
    zone: &Zone,
) -> Vec<String> {
    let logs = record.logs();
    let notified = logs.iter().flat_map(|logs| &logs.notified).map(|(id, at)| {
        let at = zone.time_from(*at, evidence.sources.now);
        (format!("Alertmanager notified {NAMES} at {at}."), Subject::Integration(id.clone()))
    });
    let states = logs.iter().flat_map(|logs| logs.unconfirmed());
    let states = states.map(|one| (state(evidence, record, one), one.subject.clone()));

    let mut groups: Vec<(String, Vec<String>)> = Vec::new();
    for (text, subject) in states.chain(notified) {
        let name =
            if subject == Subject::Alert { "anyone".to_owned() } else { subject.to_string() };
        match groups.iter_mut().find(|(other, _)| *other == text) {
            Some((_, names)) => names.push(name),
            None => groups.push((text, vec![name])),
        }
    }

    let shown = groups.iter().take(MAX_SENTENCES);
    let mut all =
        Vec::from_iter(shown.map(|(text, names)| text.replacen(NAMES, &name_list(names), 1)));
    match groups.len() {
        0 => all.push("No notification by an Alertmanager is recorded.".to_owned()),
        count if count > MAX_SENTENCES => {
            all.push(format!("Other states, not shown: {}.", count - MAX_SENTENCES));
        }
        _ => {}
    }
    all
}

fn state(evidence: &AlertEvidence, record: &FiringRecord, one: &Confirmation) -> String {
    let is = if record.is_firing { "is" } else { "was" };
    let unconfirmed = if one.by_counters {
        format!("Without the notification log, tocsin cannot confirm a notification to {NAMES}.")
    } else {
        format!("The log shows no notification to {NAMES}.")
    };

    let text = match &one.state {
        State::Waiting { .. } | State::NoFailureSeen { .. } | State::Confirmed { .. } => {
            unconfirmed
        }
        State::Overdue { .. } => format!("{unconfirmed} It {is} overdue."),
        State::Excluded { .. } => {
            format!("{unconfirmed} It {is} overdue, but not one of --delivery.pagers.")
        }
        State::Misrouted { .. } => format!("No route leads this must-page alert to {NAMES}."),
        State::Muted(mute) => format!("For {NAMES}, the alert {is} {}.", muted(evidence, mute)),
        State::NoIntegrations => format!("The route leads to {NAMES}, without integrations."),
        State::Unknown(reason) => {
            sentence(&format!("It is unknown whether Alertmanager notified {NAMES}: {reason}"))
        }
    };
    match one.subject.integration().filter(|_| one.requests_failed) {
        Some(id) => format!("{text} Alertmanager's stderr has its failed {} requests.", id.kind),
        None => text,
    }
}

/// The deadlines of a firing alert.
pub(super) fn next(record: &FiringRecord) -> Vec<(Timestamp, String)> {
    let logs = record.logs().filter(|_| record.is_firing);
    let deadlines =
        logs.iter().flat_map(|logs| logs.unconfirmed()).filter_map(|one| match one.state {
            State::Waiting { deadline, .. } => {
                Some((deadline, format!("Deadline for {}", one.subject)))
            }
            _ => None,
        });
    let mut deadlines = Vec::from_iter(deadlines);
    deadlines.sort();
    deadlines.truncate(MAX_SENTENCES);
    deadlines
}
