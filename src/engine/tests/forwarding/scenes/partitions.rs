//! The order of a returning replica's backlog, and the harms that holding that backlog would do.

use std::ops::Range;

use super::site::DAY;
use crate::engine::tests::forwarding::search::checker::{Harm, check};
use crate::engine::tests::forwarding::search::run::{Message, observe, play};
use crate::engine::tests::forwarding::search::script::{Kind, LASTING, Role, Script, Source};
use crate::engine::tests::forwarding::search::setup::{Own, Recipe, Setup};
use crate::engine::tests::sim::{Answer, START, Sent};
use crate::engine::tests::world::{Disturbance, Episode, MINUTE, Order, Part, Response, STEP};

pub(super) fn rule(group: &str, name: &str, period: Range<u64>) -> Source {
    Source::new(name, group, Kind::Rule { hold: 0 }, period)
}

/// The first replica of a pair is unreachable, and needs the longest time to rejoin. The run ends two
/// flushes later.
pub(super) fn partition(outage: Range<u64>, sources: Vec<Source>) -> Script {
    let end = outage.end + 11 * MINUTE;
    let episodes = vec![Episode::new(Disturbance::Partition(Response::Refused), Some(0), outage)];
    Script {
        setup: Setup::new(Recipe::Port, Own::NoOne, 2),
        sources,
        episodes,
        step: 1,
        ending: end,
        end,
    }
}

/// Returns true if an incident closes while one of its alerts fires, whatever direct pushes do.
pub(super) fn closes_early(script: &Script, pager: &[Message]) -> bool {
    // The socket replays old pushes, so a replica flushes the first alert alone. If it waits for its
    // turn, a real one still sends that as firing, and a simulated one its later state.
    let has_replay = script.episodes.iter().any(|it| it.disturbance == Disturbance::FailsToStart);
    let real = pager.iter().filter(|it| !has_replay || it.at == it.flushed_at);
    real.filter(|it| it.alerts.values().all(|fires| !fires)).any(|closing| {
        let own = script.sources.iter().filter(|it| it.group == closing.group);
        own.flat_map(|it| &it.firings).any(|it| it.start < closing.at && closing.at < it.end)
    })
}

/// The second in which the first replica first accepts the alert.
fn accepted_at(script: &Script, name: &str) -> u64 {
    let (_, world) = play(script);
    let mut requests = world.alertmanagers[0].accepted.iter();
    let found =
        requests.find(|(.., alerts)| alerts.iter().any(|it| it.labels.get("name") == Some(name)));
    found.unwrap().0.since(START).as_secs()
}

/// The last resend of db2 follows the resolve of db1.
#[test]
fn a_resolve_does_not_overtake_a_firing_of_its_group() {
    let firings = [rule("Disk", "db1", 70..140), rule("Disk", "db2", 80..LASTING)];
    let mut harmful =
        Disturbance::all_except(|it| matches!(it.part(), Part::Pager | Part::RuleEngine));
    harmful.retain(|disturbance| {
        let episodes = vec![Episode::new(*disturbance, Some(0), 60..180)];
        let script = Script { episodes, step: STEP, ..partition(0..0, firings.to_vec()) };
        closes_early(&script, &play(&script).0.pager)
    });
    assert_eq!(harmful, []);
}

#[test]
fn a_flapping_link_does_not_starve_the_replica() {
    let cut = Disturbance::Partition(Response::Refused);
    let episodes =
        Vec::from_iter((0..20).map(|n| Episode::new(cut, Some(0), 60 + n * 15..67 + n * 15)));
    let mut firings = Vec::from_iter((0..15).map(|n| {
        // Their resends make tocsin notice each outage.
        rule("Old", &format!("old{n}"), 1 + n * 3..LASTING)
    }));
    firings.push(rule("New", "new", 62..LASTING));

    let script = Script { episodes, ..partition(0..0, firings) };
    assert!(accepted_at(&script, "new") < 120);
}

/// It may have other receivers than the other Alertmanager of its entry.
#[test]
fn an_unclustered_alertmanager_pages_for_a_short_alert() {
    let mut script = partition(60..180, vec![rule("Short", "short", 120..186)]);
    script.setup.is_clustered = false;
    let (_, world) = play(&script);

    let first = world.alertmanagers[0].sim.sent.first().map(Sent::names);
    assert_eq!(first, Some(vec!["short".to_owned()]));
}

/// In the second case, it begins while the replica is rejoining its cluster.
#[test]
fn an_inhibited_alert_does_not_overtake_its_inhibitor() {
    for start in [140, 186] {
        let firings = vec![
            Source { role: Role::Inhibitor, ..rule("Maintenance", "inhibitor", 130..LASTING) },
            Source { role: Role::Target, ..rule("JobDown", "inhibited", start..LASTING) },
        ];
        let script = partition(60..180, firings);
        assert!(accepted_at(&script, "inhibitor") <= accepted_at(&script, "inhibited"));
        assert!(play(&script).0.pager.iter().all(|it| it.group != "JobDown"), "{start}");
    }
}

/// The replica flushes the group at 5m40s, 6s after its return. db1 has resolved or timed out there.
#[test]
fn a_firing_is_not_held_from_a_group_that_would_close_without_it() {
    for (ends_at, outage) in [(200, 210..334), (100, 60..334)] {
        let firings = vec![rule("Disk", "db1", 10..ends_at), rule("Disk", "db2", 250..LASTING)];
        let pager = play(&partition(outage, firings)).0.pager;
        assert!(
            pager.iter().all(|it| it.alerts.values().any(|fires| *fires)),
            "{ends_at}: {pager:?}"
        );
    }
}

/// Three replicas, and a rule's alert for each firing. Each pair of numbers is a group and an alert.
fn cluster(firings: &[(u8, u8, Range<u64>)], episodes: Vec<Episode>, rejoins_after: u64) -> Script {
    let mut sources = Vec::<Source>::new();
    for (group, number, period) in firings.iter().cloned() {
        let name = format!("alert{number}");
        match sources.iter_mut().find(|it| it.name == name) {
            Some(source) => source.firings.push(period),
            None => sources.push(rule(&format!("Group{group}"), &name, period)),
        }
    }

    let setup = Setup { rejoins_after, ..Setup::new(Recipe::Port, Own::NoOne, 3) };
    Script { setup, episodes, ..partition(0..730, sources) }
}

/// The replica can reach neither its peers nor the pager.
fn isolation(response: Response, replica: usize, period: Range<u64>) -> Vec<Episode> {
    let faults = [Disturbance::Partition(response), Disturbance::Pager(Answer::Retry)];
    faults.map(|it| Episode::new(it, Some(replica), period.clone())).to_vec()
}

fn loses_a_page(script: &Script) -> bool {
    check(script, &observe(script)).iter().any(|it| it.harm == Harm::LostPage)
}

/// In this and the next two, even a hold that passes the scenes above does harm.
#[test]
fn a_backlog_arrives_before_the_replica_rejoins_and_closes_a_group() {
    let firings = [
        (7, 0, 526..1035),
        (9, 2, 203..338),
        (9, 4, 420..814),
        (7, 5, 284..421),
        (9, 8, 271..443),
        (9, 10, 541..1315),
    ];
    let script = cluster(&firings, isolation(Response::Timeout, 2, 361..588), 4);
    assert!(!closes_early(&script, &play(&script).0.pager));
}

#[test]
fn a_replica_that_freezes_repeatedly_pages_when_its_peer_stops() {
    let firings = [
        (0, 1, 463..611),
        (4, 2, 467..1203),
        (4, 3, 542..976),
        (0, 4, 422..983),
        (5, 5, 546..1223),
        (4, 6, 445..774),
        (1, 7, 615..1294),
    ];
    let freezes = [419..537, 554..583, 586..605, 609..616];
    let freezes = freezes.map(|it| Episode::new(Disturbance::Freeze(Order::AsSent), Some(1), it));
    let outage = Episode::new(Disturbance::Outage, Some(2), 608..DAY);
    assert!(!loses_a_page(&cluster(&firings, [&freezes[..], &[outage]].concat(), 7)));
}

#[test]
fn a_replica_that_is_cut_off_twice_loses_no_page() {
    let firings = [
        (0, 0, 516..939),
        (4, 1, 547..1296),
        (2, 2, 434..758),
        (2, 2, 899..1486),
        (3, 3, 458..1035),
        (4, 4, 672..1487),
        (0, 5, 643..1476),
        (2, 6, 555..1296),
        (0, 7, 410..860),
        (0, 7, 1010..1668),
        (2, 8, 297..362),
        (2, 8, 458..515),
    ];
    let episodes = [407..696, 705..724].map(|it| isolation(Response::Refused, 0, it)).concat();
    assert!(!loses_a_page(&cluster(&firings, episodes, 1)));
}
