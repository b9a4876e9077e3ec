//! Local routes beside a backup or a named pager. The local receiver is `chat`, and the backup is `team`.

use serde_json::Value;

use super::confirm::site::{Setup, config, site};
use super::sim::{Answer, Sim, matcher, plan, receiver, root, secs};
use super::stages::silence;
use super::world::{MINUTE, NOTHING, Views, World, upstream};
use crate::engine::{Input, Options, PlanDefinition, RouteDefinition};
use crate::model::{ACKNOWLEDGEMENT, PageOutcome};

/// They discard `quiet`, and wait longer for `slow` than it fires.
fn local_routes() -> PlanDefinition {
    let route = |name: &str| RouteDefinition {
        matchers: vec![matcher(&format!("name={name}"))],
        ..RouteDefinition::default()
    };
    let routes = vec![
        RouteDefinition { receiver: Some("chat".into()), ..root(&["name"]) },
        RouteDefinition { receiver: Some("discard".into()), ..route("quiet") },
        RouteDefinition { group_wait: Some(secs(2 * MINUTE)), ..route("slow") },
    ];
    let receivers = vec![receiver("chat", &[true]), receiver("discard", &[])];
    PlanDefinition { receivers, ..plan(routes) }
}

fn with_failing_pager(has_backup: bool) -> World {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Refuse);
    (world.has_backup, world.local_routes) = (has_backup, Some(local_routes()));
    world.start();
    world.confirm();
    world
}

/// The notifications since the last call, such as `chat a` and `team -a`.
fn notified(sim: &mut Sim) -> Vec<String> {
    let sent = sim.sent.drain(..);
    let mut all =
        Vec::from_iter(sent.map(|it| {
            format!("{} {}", it.notification.integration.receiver, it.names().join(" "))
        }));
    all.sort();
    all
}

fn told(world: &World) -> Vec<String> {
    let all = world.sidecar.pages_missed.iter().map(|it| &it.notification);
    all.map(|it| format!("{}: {}", it.integration.receiver, it.alerts[0].summary())).collect()
}

fn fire_briefly(world: &mut World, names: &[&'static str]) {
    names.iter().for_each(|name| world.fire(name));
    world.wait(50);
    names.iter().for_each(|name| world.resolve(name));
    world.run(9);
}

#[test]
fn a_local_notification_does_not_excuse_the_backup() {
    let mut world = with_failing_pager(true);
    world.fire("a");
    world.run(10);
    assert_eq!(notified(&mut world.sidecar), ["chat a", "team a"]);

    world.resolve("a");
    world.run(20);
    assert_eq!(notified(&mut world.sidecar), ["chat -a", "team -a"]);
}

#[test]
fn the_backup_is_told_of_a_missed_page_that_a_local_route_has_delivered() {
    let mut world = with_failing_pager(true);
    fire_briefly(&mut world, &["a"]);
    assert_eq!(notified(&mut world.sidecar), ["chat -a", "chat a"]);
    assert_eq!(told(&world), ["team: At least 1 page was missed: a"]);
}

#[test]
fn without_a_backup_the_local_routes_are_told_of_pages_that_no_pager_got() {
    let mut world = with_failing_pager(false);
    fire_briefly(&mut world, &["a", "quiet", "slow"]);
    assert_eq!(notified(&mut world.sidecar), ["chat -a", "chat a"]);
    assert_eq!(told(&world), ["chat: At least 2 pages were missed: a, slow"]);
}

#[test]
fn the_history_has_a_muted_row_for_each_root() {
    let mut world = with_failing_pager(true);
    let mut views = Views::attach(&mut world);
    world.kill_alertmanagers();
    world.fire("b");
    world.run(5);
    world.copy_silence("a", 20 * MINUTE);
    world.fire("a");
    world.run(10);

    let found = views.get(&mut world, "history", "outcome=silenced");
    let rows = found["events"].as_array().unwrap().iter();
    let describe =
        |row: &Value| format!("{} {} {}", row["receivers"], row["fallback"], row["fallbackReason"]);
    let mut rows = Vec::from_iter(rows.map(describe));
    rows.sort();
    assert_eq!(rows, [r#"["chat"] null null"#, r#"["team"] true null"#], "{found:#}");
}

#[test]
fn an_acknowledgement_covers_both_roots() {
    let mut world = with_failing_pager(true);
    world.fire("a");
    world.run(10);
    assert_eq!(notified(&mut world.sidecar).len(), 2);

    let mut silence = Box::new(silence(&["name=a"], 300 * MINUTE));
    silence.annotations.insert(ACKNOWLEDGEMENT.to_owned(), "true".to_owned());
    world.sidecar.handle(Input::SilenceSet { silence, new_id: "acknowledgement".into() });
    world.run(295);
    assert_eq!(notified(&mut world.sidecar), NOTHING);
    world.run(310);
    assert_eq!(notified(&mut world.sidecar), ["chat a", "team a"]);
}

#[test]
fn a_local_storm_takes_neither_the_backups_groups_nor_its_requests() {
    let mut world = World::with(&upstream(), 1, |it| it.local_routes = Some(local_routes()));
    let mut definition = world.sidecar.engine.delivery().plan().unwrap().definition().clone();
    definition.options =
        Options { max_aggregation_groups: 5, max_requests: 2, ..definition.options };
    definition.routes[0].group_by = root(&[]).group_by;
    world.sidecar.apply(definition);
    world.sidecar.answers.insert("chat".to_owned(), Answer::Never);

    world.kill_alertmanagers();
    for name in ["a", "b", "c", "d", "e", "f", "g"] {
        world.fire(name);
    }
    world.run(3);
    assert!(notified(&mut world.sidecar).contains(&"team a b c d e f g".to_owned()));
}

#[test]
fn adding_and_removing_a_root_repeats_nothing_and_closes_each_incident() {
    for keeps_backup in [true, false] {
        let (kept, added) = if keeps_backup { ("team", "chat") } else { ("chat", "team") };
        let set_roots = |world: &mut World, has_both: bool| {
            world.has_backup = has_both || keeps_backup;
            world.local_routes = (has_both || !keeps_backup).then(local_routes);
        };
        let mut world = with_failing_pager(keeps_backup);
        set_roots(&mut world, false);
        world.start();
        world.fire("a");
        world.fire("b");
        world.run(10);
        assert_eq!(notified(&mut world.sidecar), [format!("{kept} a"), format!("{kept} b")]);

        set_roots(&mut world, true);
        world.restart_sidecar(5);
        world.run(20);
        assert_eq!(notified(&mut world.sidecar), [format!("{added} a"), format!("{added} b")]);
        world.resolve("a");
        world.run(30);
        assert_eq!(notified(&mut world.sidecar), ["chat -a", "team -a"]);

        set_roots(&mut world, false);
        world.restart_sidecar(5);
        world.run(40);
        world.resolve("b");
        world.run(50);
        assert_eq!(told(&world), NOTHING);
        assert!(world.sidecar.engine.outcome_counts().contains(&(PageOutcome::BackupPaged, 1)));
        assert_eq!(notified(&mut world.sidecar), [format!("{kept} -b")]);
    }
}

#[test]
fn a_clustered_pair_notifies_each_receiver_once() {
    let mut world = World::with(&upstream(), 1, |world| {
        world.local_routes = Some(local_routes());
        world.add_peer("eu");
    });
    world.cluster();
    world.kill_alertmanagers();
    let of_both = |world: &mut World| {
        let mut all = Vec::from_iter(world.sidecars().flat_map(|it| notified(it)));
        all.sort();
        all
    };

    world.fire("a");
    world.run(10);
    assert_eq!(of_both(&mut world), ["chat a", "team a"]);
    world.resolve("a");
    world.run(20);
    assert_eq!(of_both(&mut world), ["chat -a", "team -a"]);
}
