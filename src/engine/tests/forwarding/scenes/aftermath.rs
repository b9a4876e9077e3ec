//! Any two disturbances overlap while alerts fire and resolve. They close no firing incident, and
//! afterwards forwarding works as it did before.

use super::partitions::{closes_early, partition, rule};
use crate::engine::Audience;
use crate::engine::tests::forwarding::search::run::play;
use crate::engine::tests::forwarding::search::script::{LASTING, Script};
use crate::engine::tests::sim::{RULE_LINK, START, secs};
use crate::engine::tests::world::{
    Condition, Disturbance, Episode, Link, MINUTE, Part, STEP, World, alert,
};
use crate::seeds;

fn is_excluded(disturbance: Disturbance) -> bool {
    // A forwarder notices no broken pager, and the rule engine must resend what fires.
    matches!(disturbance.part(), Part::Pager | Part::RuleEngine)
        || disturbance.only_hides_evidence()
}

/// `Old` has paged before, so a replica that restarts must not receive the resolve of `old1` first.
/// `Disk` is paged by the peer, so the same holds for `db1` at a replica that only returns.
fn script(first: Disturbance, second: Disturbance) -> Script {
    let firings = vec![
        rule("Old", "old1", 5..125),
        rule("Old", "old2", 5..LASTING),
        rule("Disk", "db1", 70..140),
        rule("Disk", "db2", 80..LASTING),
    ];
    let episodes =
        vec![Episode::new(first, Some(0), 60..150), Episode::new(second, Some(0), 120..180)];
    Script { episodes, step: STEP, end: 4 * MINUTE + 10, ..partition(0..0, firings) }
}

/// Pushes alerts that fire for an hour, or resolves those whose name starts with `-`.
fn push(world: &mut World, names: &str) {
    let now = world.now();
    let alerts = names.split(' ').map(|name| match name.strip_prefix('-') {
        Some(name) => alert(name, RULE_LINK, (START, now), now),
        None => alert(name, RULE_LINK, (START, now + secs(60 * MINUTE)), now),
    });
    world.push(alerts.collect());
}

/// Waits, and returns the alerts that the disturbed replica has accepted since the last call, named
/// as in [`push`].
fn accepted_within(world: &mut World, seconds: u64) -> Vec<String> {
    world.advance(secs(seconds));

    let mut names = Vec::new();
    for (at, _, alerts) in world.alertmanagers[0].accepted.drain(..) {
        for alert in alerts {
            let sign = if alert.is_resolved_at(at) { "-" } else { "" };
            names.push(format!("{sign}{}", alert.labels.get("name").unwrap()));
        }
    }
    names
}

fn expect(mut accepted: Vec<String>, sorted: &[&str]) -> Result<(), String> {
    accepted.sort();
    if accepted == sorted { Ok(()) } else { Err(format!("{accepted:?} instead of {sorted:?}")) }
}

fn check_aftermath(world: &mut World) -> Result<(), String> {
    let stored = world.alertmanagers[0].sim.engine.alerts().iter();
    let firing = stored.filter(|it| it.fires(Audience::Routes, world.now()));
    let names = firing.filter_map(|it| it.alert.labels.get("name")).filter(|it| *it != "bad");
    expect(names.map(str::to_owned).collect(), &["db2", "old2"])?;
    world.alertmanagers[0].accepted.clear();

    // An alert that was rejected gets another chance, and no alert waits for a backoff.
    push(world, "bad one two -three");
    let mut accepted = accepted_within(world, 1);
    // Only a resolve may wait, for the next round. The peer can have just begun one.
    if !accepted.iter().any(|it| it == "-three") {
        accepted.extend(accepted_within(world, 9).into_iter().filter(|it| it.starts_with('-')));
    }
    // If tocsin has restored `bad`, a restarted replica's resolves have waited for this resend.
    accepted.retain(|it| it != "-db1" && it != "-old1");
    expect(accepted, &["-three", "bad", "one", "two"])?;
    if world.sidecar.failing() > 0 {
        return Err("an Alertmanager still counts as failing".to_owned());
    }

    world.alertmanagers[0].rejects.insert("invalid", 400);
    push(world, "one invalid two");
    expect(accepted_within(world, 1), &["one", "two"])?;

    // Another sender fires `one` again while its resolve waits.
    world.alertmanagers[0].broken.insert(Link::Push);
    push(world, "-one three");
    world.advance(secs(1));
    let now = world.now();
    let other = alert("one", "http://other/graph?g0.expr=", (now, now + secs(4 * MINUTE)), now);
    world.alertmanagers[0].receive(vec![other], now);
    world.repair_links();
    expect(accepted_within(world, 10), &["three"])?;

    let now = world.now();
    world.alertmanagers[0].restart(now);
    push(world, "-two");
    let mut accepted = accepted_within(world, 10);
    let resolves = accepted.split_off(accepted.partition_point(|it| !it.starts_with('-')));
    // db2 and old2 are valid for only 4m, so they wait for their next push.
    expect(accepted, &["bad", "three"])?;
    if resolves.contains(&"-two".to_owned()) { Ok(()) } else { Err("-two is held".to_owned()) }
}

/// Returns true if a known limit lets this pair close the group's incident.
fn is_exempt(first: Disturbance, second: Disturbance) -> bool {
    // Pushes are accepted for over 25s without a status, so tocsin has stopped holding resolves.
    let hides_status =
        matches!(first, Disturbance::Link(Condition::StatusHangs | Condition::Delayed));
    hides_status && second.is_instant() && second.restarts_alertmanager()
}

/// Checks so many pairs, in a fixed random order.
fn check_pairs(count: usize) {
    let all = Disturbance::all_except(is_excluded);
    let mut pairs = Vec::from_iter(all.iter().flat_map(|a| all.iter().map(|b| (*a, *b))));
    fastrand::Rng::with_seed(1).shuffle(&mut pairs);
    pairs.truncate(count);

    let mut failures = Vec::new();
    for (first, second) in pairs {
        let script = script(first, second);
        let (played, mut world) = play(&script);

        let is_closed = closes_early(&script, &played.pager) && !is_exempt(first, second);
        let closed = is_closed.then(|| "an incident is closed".to_owned()).into_iter();
        for failure in closed.chain(check_aftermath(&mut world).err()) {
            failures.push(format!("{first:?}, then {second:?}: {failure}"));
        }
    }

    failures.sort();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn no_pair_closes_a_firing_incident_or_lingers() {
    check_pairs(seeds::count(300) as usize);
}

#[test]
#[ignore = "long"]
fn long_run_of_all_pairs() {
    check_pairs(usize::MAX);
}
