//! Fixed storms, each with the exact promise that it checks.

use std::time::Duration;

use super::service::Service;
use super::world::{Page, Requests, Scenario};
use super::{count, deliveries, duplicates, violations};
use crate::engine::tests::sim::{START, secs};

/// ntfy's default limit.
const NTFY: Service =
    Service::Bucket { burst: 60, refill: Duration::from_secs(5), has_retry_after: false };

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
