//! The order of a returning replica's backlog, and the harms that holding that backlog would do.

use super::checker::{Harm, harms, messages};
use super::run::{Path, notifications, play};
use super::script::{FOREVER, Firing, INHIBITED, INHIBITOR, Script, is_excluded};
use crate::engine::tests::sim::{START, Sent};
use crate::engine::tests::world::{Condition, Disturbance, Episode, Order, Part, Response, STEP};
use crate::seeds;

fn has_harm(script: &Script, harm: Harm) -> bool {
    let found = harms(script, &messages(script, Path::Reference), &messages(script, Path::Tocsin));
    found.iter().any(|(kind, _)| *kind == harm)
}

/// The second in which the first replica first accepts the alert.
fn accepted_at(script: &Script, name: &str) -> u64 {
    let world = play(script, Path::Tocsin);
    let mut requests = world.alertmanagers[0].accepted.iter();
    let found =
        requests.find(|(.., alerts)| alerts.iter().any(|it| it.labels.get("name") == Some(name)));
    found.unwrap().0.since(START).as_secs()
}

/// The last resend of db2 follows the resolve of db1.
#[test]
fn a_resolve_does_not_overtake_a_firing_of_its_group() {
    let firings = [Firing::new("Disk", "db1", 70..140), Firing::new("Disk", "db2", 80..FOREVER)];
    let mut harmful = Disturbance::all_except(|it| is_excluded(it) || it.part() == Part::Pager);
    harmful.retain(|disturbance| {
        let episodes = vec![Episode::new(*disturbance, Some(0), 60..180)];
        let partition = Script::partition(0..0, firings.to_vec());
        has_harm(&Script { episodes, step: STEP, ..partition }, Harm::FalseResolve)
    });
    assert_eq!(harmful, []);
}

#[test]
fn a_flapping_link_does_not_starve_the_replica() {
    let partition = Disturbance::Partition(Response::Refused);
    let episodes =
        Vec::from_iter((0..20).map(|n| Episode::new(partition, Some(0), 60 + n * 15..67 + n * 15)));
    let mut firings = Vec::from_iter((0..15).map(|n| {
        // Their resends make tocsin notice each outage.
        Firing::new("Old", &format!("old{n}"), 1 + n * 3..FOREVER)
    }));
    firings.push(Firing::new("New", "new", 62..FOREVER));

    let script = Script { episodes, ..Script::partition(0..0, firings) };
    assert!(accepted_at(&script, "new") < 120);
}

/// It may have other receivers than the other Alertmanager of its entry.
#[test]
fn an_unclustered_alertmanager_pages_for_a_short_alert() {
    let partition = Script::partition(60..180, vec![Firing::new("Short", "short", 120..186)]);
    let world = play(&Script { is_clustered: false, ..partition }, Path::Tocsin);

    let first = world.alertmanagers[0].sim.sent.first().map(Sent::names);
    assert_eq!(first, Some(vec!["short".to_owned()]));
}

/// In the second case, it begins while the replica is rejoining its cluster.
#[test]
fn an_inhibited_alert_does_not_overtake_its_inhibitor() {
    for start in [140, 186] {
        let firings = vec![
            Firing::new(INHIBITOR, "inhibitor", 130..FOREVER),
            Firing::new(INHIBITED, "inhibited", start..FOREVER),
        ];
        let script = Script::partition(60..180, firings);
        assert!(accepted_at(&script, "inhibitor") <= accepted_at(&script, "inhibited"));
        assert!(!has_harm(&script, Harm::InhibitedPage), "{start}");
    }
}

/// The replica flushes the group at 5m40s, 6s after its return. db1 has resolved or timed out there.
#[test]
fn a_firing_is_not_held_from_a_group_that_would_close_without_it() {
    for (ends_at, outage) in [(200, 210..334), (100, 60..334)] {
        let firings =
            vec![Firing::new("Disk", "db1", 10..ends_at), Firing::new("Disk", "db2", 250..FOREVER)];
        let world = play(&Script::partition(outage, firings), Path::Tocsin);

        let sent = Vec::from_iter(notifications(&world).iter().map(|it| it.names().join(" ")));
        assert!(!sent.contains(&"-db1".to_owned()), "{ends_at}: {sent:?}");
    }
}

/// In these seeds, even a hold that passes the scenarios above does harm.
#[test]
fn a_backlog_is_delivered_before_the_replica_has_rejoined() {
    let pool = [
        Disturbance::Partition(Response::Refused),
        Disturbance::Partition(Response::Timeout),
        Disturbance::Link(Condition::Blocked(Response::Refused)),
        Disturbance::Freeze(Order::AsSent),
    ];
    let cases = [(1011, Harm::FalseResolve), (1061, Harm::LostPage), (1156, Harm::LostPage)];
    for (seed, harm) in seeds::unless_sample(cases) {
        let script = Script::with_one_of(&pool, &mut fastrand::Rng::with_seed(seed));
        assert!(!has_harm(&script, harm), "seed {seed}");
    }
}
