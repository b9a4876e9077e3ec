//! After any two disturbances, in either order, forwarding works as it did before.

use super::*;

#[derive(Debug)]
enum Disturbance {
    Responds(Behavior),
    Restart,
    NotDiscovered,
    ChangedEntry,
}

const SECOND: Duration = Duration::from_secs(1);

const DISTURBANCES: [Disturbance; 13] = [
    Disturbance::Responds(Behavior::Down),
    Disturbance::Responds(Behavior::Hangs),
    Disturbance::Responds(Behavior::Status(400)),
    Disturbance::Responds(Behavior::Status(502)),
    Disturbance::Responds(Behavior::RetryAfter(Duration::from_secs(20))),
    Disturbance::Responds(Behavior::LoginPage),
    Disturbance::Responds(Behavior::Rejects("bad")),
    Disturbance::Responds(Behavior::FailsOn("bad", 500)),
    Disturbance::Responds(Behavior::HangsOn("bad")),
    Disturbance::Responds(Behavior::RejectsProbes),
    Disturbance::Restart,
    Disturbance::NotDiscovered,
    Disturbance::ChangedEntry,
];

/// Pushes alerts that fire for an hour, or resolves those whose name starts with `-`.
fn push(rig: &Rig, names: &str) {
    let (starts_at, now) = (Timestamp::from_unix(1_700_000_000, 0), (rig.clock)());
    let alerts = names.split(' ').map(|name| match name.strip_prefix('-') {
        Some(name) => alert(name, starts_at, now),
        None => alert(name, starts_at, now + SECOND * 3600),
    });
    rig.push(alerts.collect());
}

/// Waits, and returns the alerts that were accepted since the last call, named as in [`push`].
async fn accepted_within(rig: &Rig, seconds: u32) -> Vec<String> {
    tokio::time::sleep(SECOND * seconds).await;
    let (alerts, now) = (rig.network.alerts("am"), (rig.clock)());
    rig.network.accepted.lock().unwrap().clear();

    let name = |alert: &Value| {
        let ends_at = Timestamp::parse(alert["endsAt"].as_str().unwrap()).unwrap();
        let sign = if ends_at <= now { "-" } else { "" };
        format!("{sign}{}", alert["labels"]["alertname"].as_str().unwrap())
    };
    alerts.iter().map(name).collect()
}

/// Pushes these alerts during 15s of each disturbance.
async fn disturb(rig: &Rig, steps: [(&Disturbance, &str); 2]) {
    let mut entry = 1;
    for (disturbance, names) in steps {
        match disturbance {
            Disturbance::Responds(behavior) => rig.network.set("am", behavior.clone()),
            Disturbance::Restart => rig.network.restart("am"),
            Disturbance::NotDiscovered => rig.discover(&[(entry, &[])]).await,
            Disturbance::ChangedEntry => {
                entry += 1;
                rig.apply(vec![SetConfig { discovery: set(1).discovery, ..set(entry) }]);
            }
        }
        rig.settle().await;
        push(rig, names);
        tokio::time::sleep(SECOND * 15).await;

        rig.network.set("am", Behavior::Up);
        rig.discover(&[(entry, &["am"])]).await;
    }
}

async fn assert_works(rig: &Rig, case: &str) {
    // An alert that was rejected gets another chance, and no alert waits for a backoff.
    push(rig, "bad one two -first");
    let mut accepted = accepted_within(rig, 1).await;
    accepted.sort();
    assert_eq!(accepted, ["-first", "bad", "one", "two"], "{case}");
    assert_eq!(rig.manager.alertmanagers().failing(), 0, "{case}");

    rig.network.set("am", Behavior::Rejects("invalid"));
    push(rig, "one invalid two");
    let mut accepted = accepted_within(rig, 1).await;
    accepted.sort();
    assert_eq!(accepted, ["one", "two"], "{case}");

    // Another sender fires `one` again while its resolve waits.
    rig.network.set("am", Behavior::Down);
    push(rig, "-one three");
    tokio::time::sleep(SECOND).await;
    rig.network.firing.lock().unwrap().insert("one".to_owned(), (rig.clock)());
    rig.network.set("am", Behavior::Up);
    assert_eq!(accepted_within(rig, 10).await, ["three"], "{case}");

    rig.network.restart("am");
    push(rig, "-two");
    let accepted = accepted_within(rig, 10).await;
    let firing = Vec::from_iter(accepted.iter().take_while(|name| !name.starts_with('-')));
    for name in ["bad", "second", "three"] {
        assert!(firing.contains(&&name.to_owned()), "{case}: {accepted:?}");
    }
    assert!(accepted.contains(&"-two".to_owned()), "{case}: {accepted:?}");
}

#[tokio::test(start_paused = true)]
async fn nothing_is_lost_and_nothing_lingers() {
    for first in &DISTURBANCES {
        for second in &DISTURBANCES {
            let case = format!("{first:?}, then {second:?}");
            let rig = Rig::with(&["am"], |_| {}).await;
            disturb(&rig, [(first, "bad first"), (second, "second bad")]).await;

            let accepted = accepted_within(&rig, 60).await;
            for name in ["first", "second"] {
                assert!(accepted.contains(&name.to_owned()), "{case}: {accepted:?}");
            }
            assert_works(&rig, &case).await;
            rig.stop().await;
        }
    }
}
