//! Fixed storms, each with the exact promise that it checks.

use std::time::Duration;

use super::service::Service;
use super::world::{Page, Requests, Scenario};
use super::{count, deliveries, duplicates, violations};
use crate::engine::tests::sim::{START, secs};
use crate::model::Timestamp;

/// ntfy's default limit.
const NTFY: Service =
    Service::Bucket { burst: 60, refill: Duration::from_secs(5), has_retry_after: false };

const WINDOWS: Service = Service::Windows { per_second: 20, per_minute: 240 };
/// Slack's limit for one channel.
const CHAT: Service =
    Service::Bucket { burst: 20, refill: Duration::from_secs(1), has_retry_after: true };

/// A destination that rejects everything, without `Retry-After` and with an hour of it.
const ALWAYS_LIMITED: [Service; 2] = [
    Service::LimitsUntil { end: Timestamp::MAX, retry_after: None },
    Service::LimitsUntil { end: Timestamp::MAX, retry_after: Some(Duration::from_hours(1)) },
];

/// When the last group with this prefix was first delivered, in seconds. Each one must have been.
fn last_delivery(requests: &Requests, prefix: char, is_firing: bool) -> u64 {
    let groups = requests.keys().filter(|group| group.starts_with(prefix));
    let first = |group: &String| {
        let first = deliveries(requests, group, is_firing).into_iter().min();
        first.unwrap_or_else(|| panic!("{group} never arrived")).as_secs()
    };
    groups.map(first).max().unwrap()
}

fn page(at: u64, receiver: &'static str) -> Page {
    Page { at, lasts: 240, receiver }
}

fn checked(scenario: &Scenario) -> Requests {
    let requests = scenario.run();
    assert_eq!(violations(scenario, &requests), [""; 0]);
    requests
}

/// When a group's requests started, in seconds.
fn starts(requests: &Requests, group: &str) -> Vec<u64> {
    requests[group].iter().map(|request| request.started.as_secs()).collect()
}

#[test]
fn a_rate_limited_storm_leaves_room_for_pages_and_uses_the_rest() {
    let pages = (0..8).map(|turn| page(30 + turn * 20, "other")).collect();
    let requests = checked(&Scenario { pages, end: 900, ..Scenario::storm(300, NTFY) });
    let storm = requests.keys().filter(|group| group.starts_with('s'));
    let delivered = storm.filter(|group| !deliveries(&requests, group, true).is_empty()).count();
    // Alertmanager delivers 172 with 734 requests.
    assert!(delivered >= 172 && count(&requests) <= 2 * 734, "{delivered}, {}", count(&requests));
}

#[test]
fn a_page_passes_the_storm_of_its_own_receiver() {
    checked(&Scenario { pages: vec![page(30, "team")], ..Scenario::storm(300, NTFY) });
}

#[test]
fn a_silenced_storm_causes_no_further_request() {
    checked(&Scenario { silenced_at: Some(60), end: 700, ..Scenario::storm(300, NTFY) });
}

#[test]
fn hung_requests_do_not_delay_a_page() {
    let storm = Scenario::storm(200, Service::HangsUntil(START + secs(10)));
    checked(&Scenario { pages: vec![page(30, "team")], ..storm });
}

#[test]
fn a_busy_worker_is_not_taken_for_a_hung_one() {
    let storm = Scenario::storm(400, Service::Worker(Duration::from_millis(500)));
    assert_eq!(count(&checked(&Scenario { pages: vec![page(30, "team")], ..storm })), 401);
}

#[test]
#[ignore = "slow"]
fn pages_that_resolve_while_they_wait_are_sent_and_then_resolved() {
    let storm = Scenario::storm(800, Service::Slow(secs(3)));
    let requests = checked(&Scenario { storm_ends: 8, max_requests: 256, end: 400, ..storm });
    let is_resolved = |group| deliveries(&requests, group, false).len() == 1;
    assert_eq!(requests.keys().filter(|group| is_resolved(group)).count(), 800);
}

#[test]
fn a_hung_retry_is_sent_again_when_another_request_succeeds() {
    let storm = Scenario::storm(1, Service::HangsUntil(START + secs(90)));
    let requests = checked(&Scenario { pages: vec![page(100, "team")], ..storm });
    assert_eq!(starts(&requests, "s0"), [1, 61, 121]);
}

#[test]
fn a_service_that_needs_80s_gets_one_duplicate() {
    let requests = Scenario { end: 900, ..Scenario::storm(1, Service::Slow(secs(80))) }.run();
    assert_eq!((starts(&requests, "s0"), duplicates(&requests)), (vec![1, 61], 1));
}

#[test]
fn a_group_that_always_fails_delays_no_other() {
    let requests = Scenario::storm(50, Service::FailsUntil(START + secs(3))).run();
    let is_early = |group| deliveries(&requests, group, true).iter().any(|at| *at < secs(7));
    assert_eq!(requests.keys().filter(|group| is_early(group)).count(), 49);
}

#[test]
fn an_unrecognized_response_is_retried_three_times_and_then_once_per_flush() {
    let requests = Scenario { end: 700, ..Scenario::storm(1, Service::Foreign) }.run();
    assert_eq!(starts(&requests, "s0"), [1, 6, 41, 161, 301, 601]);
}

#[test]
fn a_limit_per_second_is_used_in_full() {
    let requests = checked(&Scenario::storm(200, WINDOWS));
    // Alertmanager needs 16s.
    let last = last_delivery(&requests, 's', true);
    assert!(last <= 16 + 15, "{last}s");
}

#[test]
#[ignore = "slow"]
fn a_storm_of_several_minutes_allowances_arrives_and_resolves() {
    let requests =
        checked(&Scenario { storm_ends: 280, end: 600, ..Scenario::storm(600, WINDOWS) });
    // The resolves are due at 301s, and the limit allows the last ones at 425s.
    let last = last_delivery(&requests, 's', false);
    assert!(last <= 425 + 60, "{last}s");
}

#[test]
fn a_limited_destination_does_not_delay_the_others_of_its_integration() {
    for service in ALWAYS_LIMITED {
        let requests = checked(&Scenario {
            pages: vec![page(30, "team")],
            page_service: Some(Service::FailsUntil(START + Duration::from_millis(31_100))),
            end: 400,
            ..Scenario::storm(20, service)
        });
        assert_eq!(starts(&requests, "p0"), [31, 31, 331]);
    }
}

#[test]
fn a_resolve_that_waits_behind_a_storm_does_not_delay_the_next_page() {
    let scenario = Scenario {
        pages: vec![page(0, "team")],
        storm_starts: 290,
        fires_again_at: Some(303),
        end: 590,
        ..Scenario::storm(150, CHAT)
    };
    let requests = scenario.run();
    let pages = deliveries(&requests, "p0", true);
    assert!(pages.len() == 2 && pages[1] <= secs(304 + 15), "{pages:?}");
    assert!(deliveries(&requests, "p0", false).iter().all(|at| *at < pages[1]));
}

#[test]
fn a_limited_chat_does_not_pause_a_pager() {
    let requests = checked(&Scenario {
        pages: vec![page(30, "other"); 15],
        page_service: Some(Service::FailsUntil(START + secs(35))),
        storm_starts: 29,
        ..Scenario::storm(25, Service::Bucket { burst: 20, refill: secs(3), has_retry_after: true })
    });
    assert!(last_delivery(&requests, 'p', true) <= 31 + 15);
}

#[test]
fn a_receiver_that_is_always_limited_does_not_slow_another() {
    for page_service in ALWAYS_LIMITED.map(Some) {
        let service = Service::LimitsUntil { end: START + secs(4), retry_after: None };
        let pages = (0..5).map(|turn| page(turn * 8, "other")).collect();
        let requests = Scenario { pages, page_service, ..Scenario::storm(300, service) }.run();
        let last = last_delivery(&requests, 's', true);
        assert!(last <= 4 + 15, "{last}s");
    }
}

#[test]
fn three_peers_leave_room_for_pages() {
    let pages = (0..8).map(|turn| page(30 + turn * 20, "other")).collect();
    checked(&Scenario { peers: 3, pages, ..Scenario::storm(300, NTFY) });
}
