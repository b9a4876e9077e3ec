//! What the Alertmanagers notified, and the confirmation of each alert.

use super::*;

fn confirmation(state: ConfirmationState) -> Confirmation {
    let subject = match state {
        ConfirmationState::Unknown(_) => ConfirmationSubject::Alert,
        ConfirmationState::NoIntegrations => ConfirmationSubject::Receiver("void".into()),
        _ => ConfirmationSubject::Integration(upstream_integration("webhook")),
    };
    Confirmation::new("http://am".into(), subject, state)
}

fn changed(seconds: u64, state: ConfirmationState) -> HistoryEvent {
    let changed = vec![confirmation(state)];
    event(seconds, Report::Confirmations { alert: alert("Disk", later(600)), changed })
}

#[test]
fn an_alertmanagers_notification_is_stored_once_and_is_not_tocsins_own() {
    let directory = tempfile::tempdir().unwrap();
    let old = NOW - Duration::from_hours(1);
    let first = vec![
        fired("Disk"),
        by_alertmanager(old, "webhook", &["Disk"]),
        by_alertmanager(later(31), "webhook", &["Disk"]),
        by_alertmanager(later(31), "webhook", &["Disk"]),
    ];
    let second = vec![
        by_alertmanager(old, "webhook", &["Disk"]),
        by_alertmanager(later(31), "webhook", &["Disk", "Load"]),
        by_alertmanager(later(31), "email", &["Disk"]),
    ];
    let history = written_across_restarts(directory.path(), vec![first, second]);
    let found = history.search(&Search::default()).unwrap();
    assert_eq!(Vec::from_iter(found.counts), [("alertmanager_notified", 4)]);
    let oldest = found.entries.last().unwrap();
    assert_eq!((oldest.at, oldest.alertmanager.as_deref()), (old, Some("http://am")));

    let past = history.alert_history(&alert("Disk", NOW).labels, None).unwrap();
    assert!(past.notifications.iter().all(|row| row.outcome.is_upstream()));
    assert_eq!(Vec::from_iter(past.firings.iter().map(|firing| firing.times.accepted_at)), [NOW]);
    let sent = past.upstream.notifications.iter().map(|sent| (sent.at, &*sent.integration.kind));
    assert_eq!(Vec::from_iter(sent), [(later(31), "email"), (later(31), "webhook")]);
    let reader = HistoryReader::open(None, directory.path()).unwrap();
    assert!(reader.notifications_since(old).unwrap().is_empty());
    assert_eq!(reader.until().unwrap(), NOW);
}

#[test]
fn each_change_of_a_confirmation_is_stored_once() {
    let directory = tempfile::tempdir().unwrap();
    let (accepted_at, deadline) = (later(1), later(450));
    let states = [
        ConfirmationState::Unknown("clustering is off".into()),
        ConfirmationState::NoIntegrations,
        ConfirmationState::Waiting { accepted_at, deadline },
        ConfirmationState::Muted(UpstreamMute::Silence("8d6c".into())),
        ConfirmationState::Muted(UpstreamMute::Inhibition("00ff".into())),
        ConfirmationState::Muted(UpstreamMute::Time("nights".into())),
        ConfirmationState::Waiting { accepted_at, deadline },
        ConfirmationState::Excluded { accepted_at: Timestamp::ZERO, deadline },
        ConfirmationState::Overdue { accepted_at, deadline },
        ConfirmationState::Confirmed { at: later(9) },
    ];
    // Each run repeats the state that the previous one ended with.
    let runs = (10..).zip(states.windows(2)).map(|(seconds, pair)| {
        vec![changed(seconds * 2, pair[0].clone()), changed(seconds * 2 + 1, pair[1].clone())]
    });
    let runs = [vec![fired("Disk")]].into_iter().chain(runs).collect();
    let history = written_across_restarts(directory.path(), runs);
    let past = history.alert_history(&alert("Disk", NOW).labels, None).unwrap();
    let stored = past.upstream.states.into_iter().rev().map(|(_, state)| state);
    assert_eq!(Vec::from_iter(stored), states.map(confirmation));
    let listed = history.search(&Search::default()).unwrap().entries;
    assert_eq!(listed.len(), 7);
    let failures = history.search(&Search { only_failures: true, ..Search::default() }).unwrap();
    assert_eq!(
        Vec::from_iter(failures.counts),
        [("alertmanager_excluded", 1), ("alertmanager_overdue", 1)]
    );
    assert!(listed.iter().all(|entry| !entry.unconfirmed && entry.delivered_at.is_none()));
}

#[test]
fn an_alertmanagers_inhibitor_is_named_if_it_is_known() {
    let directory = tempfile::tempdir().unwrap();
    let [known, unknown] = ["Down", "Other"].map(|name| alert(name, NOW).fingerprint().to_string());
    let by = |source: &str| ConfirmationState::Muted(UpstreamMute::Inhibition(source.into()));
    let events =
        vec![fired("Down"), fired("Disk"), changed(10, by(&unknown)), changed(20, by(&known))];
    let history = written_across_restarts(directory.path(), vec![events]);
    let entries = history.search(&Search::default()).unwrap().entries;
    assert_eq!(
        Vec::from_iter(entries.into_iter().map(|entry| entry.reason)),
        ["Down", &unknown].map(|name| format!("inhibited in Alertmanager by {name}"))
    );
}
