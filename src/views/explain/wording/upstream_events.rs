//! The Alertmanagers' notifications and states, for the timeline and as JSON.

use std::sync::Arc;

use super::confirmation::muted;
use super::text::{Event, capitalize, event, host};
use crate::history::Zone;
use crate::model::{
    Confirmation, ConfirmationState as State, ConfirmationSubject as Subject, FiringFacts,
    IntegrationId, Timestamp, UpstreamMute,
};
use crate::views::explain::evidence::{AlertEvidence, receiver_of};
use crate::views::explain::response::IntegrationState;

/// Says why the Alertmanagers sent the firing alert in the notification at this index, as far as
/// their logs show.
pub(super) fn why_sent(evidence: &AlertEvidence, index: usize) -> Option<&'static str> {
    let (record, older) = evidence.past.upstream.notifications.get(index..)?.split_first()?;
    if !record.firing {
        return None;
    }
    let previous = older.iter().find(|other| other.integration == record.integration);
    let Some(previous) = previous else { return Some("first notification") };
    if !previous.firing {
        return Some("again, after Alertmanager had sent a resolve");
    }
    match record.new_alerts? {
        1.. => Some("alerts joined its group"),
        0 if record.sent_resolves == Some(true) => Some("other alerts of its group resolved"),
        0 => None,
    }
}

/// Returns the Alertmanagers' notifications and each change of a state.
pub(super) fn events(evidence: &AlertEvidence, zone: &Zone) -> Vec<Event> {
    let upstream = &evidence.past.upstream;
    let is_wanted = |name: &str| evidence.is_asked_about(name);
    let notified = |at, id: &IntegrationId, url: &str, what: &str, why: Option<&str>| {
        let text = format!("Alertmanager notified {}{what}", id.receiver);
        let why = why.map(|why| format!("; {why}")).unwrap_or_default();
        let detail =
            format!("{}: in the cluster's log, read from {}{why}", id.short_name(), host(url));
        event(at, "notified", &text, &detail)
    };

    let logged = upstream.notifications.iter().enumerate();
    let sent = logged.filter(|(_, one)| one.firing || one.sent_resolves != Some(false));
    let sent = sent.filter(|(_, one)| is_wanted(&one.integration.receiver)).map(|(index, one)| {
        let what = if one.firing { "" } else { " of the resolve" };
        (notified(one.at, &one.integration, &one.url, what, why_sent(evidence, index)), &one.url)
    });
    let states = upstream.states.iter().filter_map(|(seen_at, one)| {
        let (to, at) = (one.subject.to_string(), host(&one.url));

        let state = |kind: &str, text: &str, detail: &str| {
            let detail = if receiver_of(&one.subject).is_none() {
                detail.to_owned()
            } else {
                format!("{to}: {detail}")
            };
            let at = if at.is_empty() { "Alertmanager" } else { at };
            event(*seen_at, kind, &format!("{text} at {at}"), &detail)
        };

        let event = match (&one.state, &one.subject) {
            _ if !receiver_of(&one.subject).is_none_or(is_wanted) => return None,
            // A later log entry is among the notifications.
            (State::Confirmed { at }, Subject::Integration(id)) if *at < evidence.began => {
                notified(*at, id, &one.url, "", None)
            }
            (State::Waiting { .. }, _)
                if follows_mute(&upstream.states, *seen_at, &one.subject) =>
            {
                let why = "the mute has ended, or Alertmanager has just restarted";
                state("ended", "Not listed as muted", why)
            }
            (State::Confirmed { .. } | State::Waiting { .. } | State::NoFailureSeen { .. }, _) => {
                return None;
            }
            (State::Overdue { .. } | State::Excluded { .. }, _) if one.is_carried_over() => {
                state("unknown", "Still overdue", "carried over until a delivery is seen")
            }
            (State::Overdue { deadline, .. } | State::Excluded { deadline, .. }, _) => {
                let by = zone.time_from(*deadline, *seen_at);
                let why = if one.requests_failed { "; requests of its type failed" } else { "" };
                state("failed", "Overdue", &format!("no notification seen by {by}{why}"))
            }
            (State::Misrouted { .. }, _) => {
                state("failed", "Misrouted", "no route leads to a pager")
            }
            (State::Muted(mute), _) => {
                let kind = state_name(&one.state);
                state(kind, &capitalize(kind), &muted(evidence, mute))
            }
            (State::NoIntegrations, _) => state("dropped", "Not notified", "no integrations"),
            (State::Unknown(reason), _) => state("unknown", "Unknown", reason),
        };
        Some((event, &one.url))
    });

    let with_url = |((at, mut event), url): (Event, &Arc<str>)| {
        event.alertmanager = Some(url.to_string());
        (at, event)
    };
    sent.chain(states).map(with_url).collect()
}

/// Returns true if the subject's last state before `at` is a mute. `states` are newest first.
fn follows_mute(states: &[(Timestamp, Confirmation)], at: Timestamp, subject: &Subject) -> bool {
    let last = states.iter().find(|(seen_at, one)| *seen_at < at && one.subject == *subject);
    last.is_some_and(|(_, one)| matches!(one.state, State::Muted(_)))
}

fn state_name(state: &State) -> &'static str {
    match state {
        State::Waiting { .. } => "waiting",
        State::Confirmed { .. } => "confirmed",
        State::Overdue { .. } => "overdue",
        State::Excluded { .. } => "excluded",
        State::Misrouted { .. } => "misrouted",
        State::Muted(by) => by.state_name(),
        State::NoIntegrations => "no_integrations",
        State::NoFailureSeen { .. } => "no_failure_seen",
        State::Unknown(_) => "unknown",
    }
}

/// Returns an item of the field `confirmations`.
pub(super) fn integration_state(
    one: &Confirmation,
    facts: Option<&FiringFacts>,
) -> IntegrationState {
    let mut item = IntegrationState {
        alertmanager: one.url.to_string(),
        state: state_name(&one.state).to_owned(),
        requests_failed: one.requests_failed.then_some(true),
        uncertain: one.may_have_arrived(facts).then_some(true),
        receiver: receiver_of(&one.subject).map(String::from),
        integration: one.subject.integration().map(IntegrationId::short_name),
        ..IntegrationState::default()
    };

    let known = |at: &Timestamp| (!at.is_zero()).then(|| at.to_rfc3339_millis());
    match &one.state {
        State::Waiting { accepted_at, deadline }
        | State::Overdue { accepted_at, deadline }
        | State::Misrouted { accepted_at, deadline }
        | State::NoFailureSeen { accepted_at, deadline }
        | State::Excluded { accepted_at, deadline } => {
            (item.accepted_at, item.deadline) = (Some(known(accepted_at)), Some(known(deadline)));
        }
        State::Confirmed { at } => item.notified_at = Some(at.to_rfc3339_millis()),
        State::Muted(
            UpstreamMute::Silence(by) | UpstreamMute::Inhibition(by) | UpstreamMute::Time(by),
        ) => item.muted_by = Some(by.to_string()),
        State::Unknown(reason) => item.reason = Some(reason.to_string()),
        State::NoIntegrations => {}
    }
    item
}
