//! Checks that a storm does not cost a page, against services whose responses depend on the load.

mod scenarios;
mod service;
mod world;

use std::time::Duration;

use self::service::Service;
use self::world::{GROUP_WAIT, Page, Request, Requests, Scenario};
use crate::engine::tests::sim::{START, secs};
use crate::model::Timestamp;
use crate::seeds;

/// When each of a group's firing or resolved notifications was delivered.
fn deliveries(requests: &Requests, group: &str, is_firing: bool) -> Vec<Duration> {
    let requests = requests.get(group).into_iter().flatten();
    requests.filter(|it| it.is_firing == is_firing).filter_map(|it| it.delivered).collect()
}

fn duplicates(requests: &Requests) -> usize {
    let copies = |group: &String| deliveries(requests, group, true).len().saturating_sub(1);
    requests.keys().map(copies).sum()
}

fn count(requests: &Requests) -> usize {
    requests.values().map(Vec::len).sum()
}

/// How long a page may take from coming due, which is as soon as the service has capacity for it.
fn allowance(scenario: &Scenario, page: &Page) -> Duration {
    let due = page.at + GROUP_WAIT;
    match scenario.page_service.unwrap_or(scenario.service) {
        // Any peer may be the one that gets a token, and each waits 15s longer.
        Service::Bucket { .. } => secs(15) * scenario.peers,
        // The storm and the other pages may have used up the minute.
        Service::Windows { per_minute, .. } => {
            let minutes = (scenario.groups + scenario.pages.len() - 1) as u32 / per_minute;
            // No lane pauses for another, so the storm may use up the next minute too.
            secs(15) + secs(60) * minutes.min(if page.receiver == "team" { 1 } else { 2 })
        }
        Service::LimitsUntil { end, .. } | Service::FailsUntil(end) => {
            end.since(START + secs(due)) + secs(15)
        }
        Service::Worker(each) => {
            (each * (scenario.groups as u32 + 1) + secs(GROUP_WAIT)).saturating_sub(secs(due))
                + each
        }
        Service::Slow(each) => each * 2,
        Service::HangsUntil(_) | Service::Foreign => secs(1),
    }
}

/// What a run did wrong, judged only by the requests.
fn violations(scenario: &Scenario, requests: &Requests) -> Vec<String> {
    let mut found = Vec::new();
    for (number, page) in scenario.pages.iter().enumerate() {
        let due = page.at + GROUP_WAIT;
        let deadline = secs(due) + allowance(scenario, page);
        // A reload ends the flush, and the next one may find the alert resolved.
        let mut ends = scenario.reloads.iter().copied().chain([due + scenario.group_interval]);
        let is_excused = ends.any(|end| end >= page.at + page.lasts && secs(end) <= deadline);
        let arrived = deliveries(requests, &format!("p{number}"), true).into_iter().min();
        if arrived.is_none_or(|at| at > deadline) && !is_excused {
            found.push(format!("p{number} was due by {deadline:?}, and arrived at {arrived:?}"));
        }
    }
    for group in (0..scenario.groups).map(|number| format!("s{number}")) {
        let mut sent = requests.get(&group).into_iter().flatten();
        // As in Alertmanager, a peer applies silences before it waits for the others.
        let wait = |it: &Request| secs(15) * if it.is_retry { 0 } else { scenario.peers - 1 };
        if scenario.silenced_at.is_some_and(|at| sent.any(|it| it.started > secs(at) + wait(it))) {
            found.push(format!("{group} was sent under its silence"));
        }
        let is_owed = match scenario.service {
            Service::Bucket { .. } => false,
            Service::LimitsUntil { end, .. } => end < START + secs(scenario.end),
            _ => true,
        };
        if is_owed && deliveries(requests, &group, true).is_empty() {
            found.push(format!("{group} never arrived"));
        }
    }
    if let (Service::Bucket { refill, .. }, None) = (scenario.service, scenario.page_service) {
        // Each peer makes one first request for each group, and then a few for each token.
        let tokens =
            secs(scenario.end).div_duration_f64(refill) as usize + scenario.pages.len() * 2;
        if count(requests) > (scenario.groups + tokens * 3) * scenario.peers as usize {
            found.push(format!("{} requests for {tokens} tokens", count(requests)));
        }
    }
    // A lane sees only its own responses, so a page behind another lane's backlog seems to hang.
    let is_blind = matches!(scenario.service, Service::Worker(_))
        && scenario.pages.iter().any(|page| page.receiver == "other");
    // A service that never hangs has a request cancelled only by the end of its flush.
    let cut_off = requests
        .values()
        .flatten()
        .filter(|it| it.is_cancelled && matches!(scenario.service, Service::Bucket { .. }));
    if scenario.peers == 1 && duplicates(requests) > usize::from(is_blind) + cut_off.count() {
        found.push(format!("{} duplicates", duplicates(requests)));
    }
    found
}

fn random(peers: u32, seed: u64) -> Scenario {
    let mut rng = fastrand::Rng::with_seed(seed);
    let groups = rng.usize(100..300);
    let page = |rng: &mut fastrand::Rng, at| Page {
        at,
        lasts: if rng.bool() { rng.u64(2..10) } else { 240 },
        receiver: if rng.bool() { "team" } else { "other" },
    };
    let base = |service| Scenario { peers, ..Scenario::storm(groups, service) };
    match rng.u8(..if peers == 1 { 6 } else { 3 }) {
        0..3 => {
            let (burst, refill) = (rng.u32(5..60), Duration::from_millis(rng.u64(1000..=5000)));
            let spacing = rng.u64(20..40);
            Scenario {
                pages: (0..5).map(|turn| page(&mut rng, 30 + turn * spacing)).collect(),
                silenced_at: (rng.u8(..3) == 0).then(|| rng.u64(5..200)),
                reloads: (0..rng.u8(..3)).map(|_| rng.u64(5..250)).collect(),
                group_interval: [120, 300][rng.usize(..2)],
                end: 330,
                ..base(Service::Bucket { burst, refill, has_retry_after: rng.bool() })
            }
        }
        3 => {
            let at = rng.u64(30..90);
            let service = Service::Worker(Duration::from_millis(rng.u64(300..800)));
            Scenario { pages: vec![page(&mut rng, at)], ..base(service) }
        }
        4 => Scenario {
            pages: vec![page(&mut rng, 3)],
            storm_ends: rng.u64(2..8),
            max_requests: rng.usize(16..64),
            ..base(Service::Slow(secs(rng.u64(1..4))))
        },
        _ => {
            let until = rng.u64(65..115);
            let page = Page { receiver: "team", ..page(&mut rng, until) };
            Scenario { pages: vec![page], ..base(Service::HangsUntil(START + secs(until))) }
        }
    }
}

/// A storm against limits per second and minute, or pages whose destination has a limit of its own.
fn random_limits(peers: u32, seed: u64) -> Scenario {
    let mut rng = fastrand::Rng::with_seed(seed);
    let page = |rng: &mut fastrand::Rng, at| Page {
        at,
        lasts: if rng.bool() { rng.u64(2..10) } else { 240 },
        receiver: if rng.bool() { "team" } else { "other" },
    };
    let first = rng.u64(2..40);
    let pages = (0..4).map(|turn| page(&mut rng, first + turn * 25)).collect();
    let windows = Service::Windows { per_second: rng.u32(5..50), per_minute: rng.u32(120..400) };
    let never = Service::LimitsUntil { end: Timestamp::MAX, retry_after: None };
    let brief = START + secs(first + rng.u64(2..6));
    let (service, page_service) = match rng.u8(..5) {
        0 | 1 => (windows, None),
        2 => (never, Some(Service::FailsUntil(brief))),
        3 => (never, Some(Service::LimitsUntil { end: brief, retry_after: None })),
        _ => (windows, Some(Service::Bucket { burst: 1, refill: secs(26), has_retry_after: true })),
    };
    Scenario { peers, pages, page_service, ..Scenario::storm(rng.usize(20..300), service) }
}

/// Runs these seeds and returns the number of duplicates. Panics on any violation.
fn simulate(
    random: fn(u32, u64) -> Scenario,
    peers: u32,
    seeds: impl IntoIterator<Item = u64>,
) -> usize {
    let (mut copies, mut failed) = (0, Vec::new());
    for seed in seeds {
        let scenario = random(peers, seed);
        let requests = scenario.run();
        copies += duplicates(&requests);
        if let Some(first) = violations(&scenario, &requests).first() {
            failed.push(format!("seed {seed}: {first} in {scenario:?}"));
        }
    }
    println!("{peers} peers: {copies} duplicates");
    assert!(failed.is_empty(), "{} runs failed:\n{}", failed.len(), failed.join("\n"));
    copies
}

#[test]
fn standalone() {
    // In the last seeds, a page competes with another receiver's backlog for each token.
    simulate(
        random,
        1,
        seeds::up_to(30).chain(seeds::unless_sample([46, 53, 82, 101, 121, 297, 444, 478, 5192])),
    );
    // In these, the limit refills as often as a backlog without jitter would ask.
    simulate(random, 1, seeds::unless_sample([6065, 6745, 9629]));
}

#[test]
fn limits_per_second_and_per_destination() {
    simulate(random_limits, 1, seeds::up_to(20).chain(seeds::unless_sample([909, 4599])));
}

#[test]
fn a_cluster_of_three() {
    assert_eq!(simulate(random, 3, seeds::up_to(4)), 0, "duplicates");
    // A short page competes with the backlogs of two peers.
    simulate(random, 3, seeds::unless_sample([379, 669, 3402, 4668, 4828]));
    // It comes due just as the last peer begins to send the storm.
    simulate(random, 3, seeds::unless_sample([1262, 6125]));
}

mod long_runs {
    use super::super::long_seeds;
    use super::*;

    #[test]
    #[ignore = "long"]
    fn limits_per_second_and_per_destination() {
        simulate(random_limits, 1, long_seeds());
    }

    #[test]
    #[ignore = "long"]
    fn standalone() {
        simulate(random, 1, long_seeds());
    }

    #[test]
    #[ignore = "long"]
    fn a_cluster_of_three() {
        simulate(random, 3, long_seeds());
    }
}
