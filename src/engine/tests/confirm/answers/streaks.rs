//! A rule with `$value` in a label, which replaces its alert at each evaluation.

use crate::engine::tests::confirm::site::{SETUPS, Setup, config, site};
use crate::engine::tests::sim::{Answer, RULE_LINK, labels, root, secs};
use crate::engine::tests::world::{MINUTE, NOTHING, World, alert};
use crate::model::Alert;

/// The rule fires for 12m. Returns the summaries of `PagesMissed`.
fn told_of_streak(mut world: World, interval: u64) -> Vec<String> {
    world.run(1);
    let mut previous: Option<Alert> = None;
    for value in 0..12 * MINUTE / interval {
        let now = world.now();
        let firing = Alert {
            labels: labels(&[("alertname", "a"), ("name", "a"), ("value", &value.to_string())]),
            ..alert("a", RULE_LINK, (now, now + secs(4 * MINUTE)), now)
        };
        let replaced = previous.replace(firing.clone());
        let resolve = replaced.map(|it| Alert { ends_at: now, updated_at: now, ..it });
        world.push(resolve.into_iter().chain([firing]).collect());
        world.wait(interval);
    }

    let pages = world.sidecar.pages_missed.iter();
    pages.map(|sent| sent.notification.alerts[0].summary().to_owned()).collect()
}

#[track_caller]
fn assert_told_once(told: &[String]) {
    assert!(matches!(told, [summary] if summary.ends_with(" missed: a")), "{told:?}");
}

#[test]
fn the_backup_is_told_if_the_pager_is_broken() {
    for setup in SETUPS {
        for interval in [15, MINUTE] {
            let world = site(setup, &config("slack"), Answer::Refuse);
            assert_told_once(&told_of_streak(world, interval));
        }
    }
}

#[test]
fn the_backup_is_told_if_alertmanager_is_down() {
    let mut world = site(Setup::Log, &config("slack"), Answer::Ok);
    world.backup.routes[0].group_wait = Some(secs(30));
    world.kill_alertmanagers();
    assert_told_once(&told_of_streak(world, 15));
}

#[test]
fn a_working_pager_needs_no_backup_although_another_of_its_type_fails() {
    let mut world = site(Setup::Log, &config("webhook"), Answer::Ok);
    world.answer("chat", Answer::Retry);
    world.fire_elsewhere("noise");
    assert_eq!(told_of_streak(world, 15), NOTHING);
}

#[test]
fn short_alerts_in_groups_of_their_own_are_due_no_page() {
    let mut definition = config("slack");
    definition.routes[0] = root(&["value"]);
    let mut world = site(Setup::Log, &definition, Answer::Refuse);
    world.fire_elsewhere("other");
    assert_eq!(told_of_streak(world, 15), NOTHING);
}
