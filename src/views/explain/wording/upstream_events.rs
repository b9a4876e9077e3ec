//! The Alertmanagers' notifications and states, for the timeline and as JSON.

use super::text::{Event, capitalize, event, host, muted};
use crate::history::{Zone, receiver_of};
use crate::model::{
    Confirmation, ConfirmationState as State, ConfirmationSubject as Subject, FiringFacts,
    IntegrationId, Timestamp, UpstreamMute,
};
use crate::views::explain::evidence::AlertEvidence;
use crate::views::explain::response::IntegrationState;

/// Returns the Alertmanagers' notifications and each change of a state.
pub(super) fn events(evidence: &AlertEvidence, zone: &Zone) -> Vec<Event> {
    let upstream = &evidence.past.upstream;
    let sent = upstream.notifications.iter().filter(|one| {
        (one.firing || one.sent_resolves != Some(false))
            && evidence.is_asked_about(&one.integration.receiver)
    });
    let sent = sent.map(|one| (notified(one.at, &one.integration, &one.url, one.firing), &one.url));

    let states = upstream.states.iter().filter(|(_, one)| {
        receiver_of(&one.subject).is_none_or(|name| evidence.is_asked_about(name))
    });
    let states = states.filter_map(|(at, one)| Some((change(evidence, *at, one, zone)?, &one.url)));

    let events = sent.chain(states).map(|((at, mut event), url)| {
        event.alertmanager = Some(url.to_string());
        (at, event)
    });
    events.collect()
}

fn notified(at: Timestamp, id: &IntegrationId, url: &str, is_firing: bool) -> Event {
    let what = if is_firing { "" } else { " of the resolve" };
    let detail = format!("{}: in the cluster's log, read from {}", id.short_name(), host(url));
    event(at, "notified", &format!("Alertmanager notified {}{what}", id.receiver), &detail)
}

/// `None` for a state that every alert passes through.
fn change(
    evidence: &AlertEvidence,
    seen_at: Timestamp,
    one: &Confirmation,
    zone: &Zone,
) -> Option<Event> {
    let (kind, text, detail) = match (&one.state, &one.subject) {
        // A later log entry is among the notifications.
        (State::Confirmed { at }, Subject::Integration(id)) if *at < evidence.period().0 => {
            return Some(notified(*at, id, &one.url, true));
        }
        (State::Waiting { .. }, subject) if follows_mute(evidence, seen_at, subject) => {
            ("ended", "Not listed as muted".to_owned(), "waiting for a flush".to_owned())
        }
        (State::Confirmed { .. } | State::Waiting { .. } | State::NoFailureSeen { .. }, _) => {
            return None;
        }
        (State::Overdue { .. } | State::Excluded { .. }, _) if one.is_carried_over() => {
            ("unknown", "Still overdue".to_owned(), "carried over until a delivery is seen".into())
        }
        (State::Overdue { deadline, .. } | State::Excluded { deadline, .. }, _) => {
            let by = zone.time_from(*deadline, seen_at);
            let why = if one.requests_failed { "; requests of its type failed" } else { "" };
            ("failed", "Overdue".to_owned(), format!("no notification seen by {by}{why}"))
        }
        (State::Misrouted { .. }, _) => {
            ("failed", "Misrouted".to_owned(), "no route leads to a pager".to_owned())
        }
        (State::Muted(by), _) => {
            (by.state_name(), capitalize(by.state_name()), muted(evidence, by))
        }
        (State::NoIntegrations, _) => ("dropped", "Not notified".into(), "no integrations".into()),
        (State::Unknown(reason), _) => ("unknown", "Unknown".to_owned(), reason.to_string()),
    };

    let to = receiver_of(&one.subject).map(|_| format!("{}: ", one.subject)).unwrap_or_default();
    let at = Some(host(&one.url)).filter(|host| !host.is_empty()).unwrap_or("Alertmanager");
    Some(event(seen_at, kind, &format!("{text} at {at}"), &format!("{to}{detail}")))
}

/// Returns true if the subject's last state before `at` is a mute.
fn follows_mute(evidence: &AlertEvidence, at: Timestamp, subject: &Subject) -> bool {
    let mut states = evidence.past.upstream.states.iter();
    let last = states.find(|(seen_at, one)| *seen_at < at && one.subject == *subject);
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
pub(super) fn state(one: &Confirmation, facts: Option<&FiringFacts>) -> IntegrationState {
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
