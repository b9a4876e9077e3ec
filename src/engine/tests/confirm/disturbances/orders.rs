//! A pager breaks, and a second event comes before the alert, before its flush, or after that.

use super::{Event, fail_second_pager, time_to_backup};
use crate::engine::tests::confirm::answers::told_names;
use crate::engine::tests::confirm::pager_simulation::{cluster, two_pagers};
use crate::engine::tests::sim::Answer;
use crate::engine::tests::world::{Disturbance, MINUTE, Part, World};

/// Each event is over at once.
fn is_excluded(disturbance: Disturbance) -> bool {
    match disturbance {
        // Without a duration, these have no effect, or that of another row.
        Disturbance::Freeze(_) | Disturbance::OutageBehindProxy | Disturbance::FailsToStart => true,
        _ => matches!(disturbance.part(), Part::Link | Part::Pager),
    }
}

const CHANGES: [Event; 3] = [
    Event::Change("a silence of 5s", |it| drop(it.copy_silence("a2", it.elapsed() + 5))),
    Event::Change("another pager's page", |it| it.fire("c1")),
    Event::Change("another pager's failure", |it| fail_second_pager(it, Answer::Refuse)),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Group {
    New,
    /// It was paged one `group_interval` before the flush that fails.
    Open,
}

/// Runs until `a2` has fired for 1m. Undisturbed, it is flushed after 30s.
fn play(group: Group, answer: Answer, event: Event, offset: i64) -> World {
    let mut world = cluster(&two_pagers("slack"), 1);
    world.step();
    if group == Group::Open {
        world.fire("a1");
        world.wait(4 * MINUTE);
    }

    for second in (-60..60).step_by(5) {
        if second == 0 {
            world.answer("team", answer);
            world.fire("a2");
        } else if second == offset {
            event.last_until(world.elapsed(), &mut world);
        }
        world.step();
    }
    world
}

/// One row for each event, and one column for each of its times.
fn table(group: Group, answer: Answer, result: impl Fn(World) -> String) -> String {
    let row = |name: &str, [before, between, after]: [String; 3]| {
        format!("{name:26}{before:>6}{between:>6}{after:>6}\n")
    };

    let offsets = [-15, 15, 50];
    let mut table =
        row(&format!("{group:?} group, {answer:?}"), offsets.map(|it| format!("{it:+}s")));
    for event in Event::all(is_excluded, &CHANGES) {
        let cells = offsets.map(|offset| result(play(group, answer, event, offset)));
        table += &row(&format!("  {}", event.name()), cells);
    }
    table
}

#[test]
#[ignore = "slow"]
fn the_time_to_the_backup() {
    let time = |mut world: World| {
        let seconds = time_to_backup(&mut world);
        format!("{}:{:02}", seconds / MINUTE, seconds % MINUTE)
    };

    let mut tables = String::new();
    for group in [Group::New, Group::Open] {
        for answer in [Answer::Refuse, Answer::Never] {
            tables += &table(group, answer, time);
        }
    }
    insta::assert_snapshot!("time_to_backup", tables, "the time from the firing to the backup");
}

/// The one `LOST` is a known limit: the silence ends after the firing's last read, so it seems muted.
#[test]
#[ignore = "slow"]
fn whether_a_short_firing_is_told() {
    let table = table(Group::Open, Answer::Refuse, |mut world| {
        world.resolve("a2");
        world.wait(7 * MINUTE);

        let failed = &world.alertmanagers[0].sim.failed;
        let has_failed = failed.iter().any(|it| it.names().contains(&"a2".to_owned()));
        match (told_names(&world).contains(&"a2"), has_failed) {
            (true, _) => "told",
            (false, false) => "-",
            (false, true) => "LOST",
        }
        .to_owned()
    });
    insta::assert_snapshot!("told", table, "whether PagesMissed names a firing of 1m");
}
