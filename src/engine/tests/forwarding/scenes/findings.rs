//! What the search has found, one scene for each kind. No exemption applies to these.

use std::ops::Range;
use std::time::Duration;

use super::trials::{RULE, assert_harmless, fault, forwarder, inhibitor, job, source, target};
use crate::engine::tests::forwarding::search::run::play;
use crate::engine::tests::forwarding::search::script::{Kind, LASTING, Script, Source};
use crate::engine::tests::forwarding::search::setup::{Own, Recipe, Setup};
use crate::engine::tests::sim::Answer;
use crate::engine::tests::simulation::notifier::Downtime;
use crate::engine::tests::world::Disturbance::{
    ChangedPassword, ClockSetBack, Crash, Failover, FailsToStart, Freeze, Link, NotDiscovered,
    Outage, Pager, QuickRestart, Reboot, RemovedRules, Replace, RuleEngineRestart, Tocsin,
};
use crate::engine::tests::world::{Age, Condition, Episode, Order, Response, Skew};

const EVENT: Kind = Kind::OpenEnded { is_resolved: false };
const SLOW_CLOCK: Skew = Skew::Behind(Duration::from_millis(500));

fn with_default_timers(recipe: Recipe) -> Setup {
    Setup { is_clustered: false, ..Setup::new(recipe, Own::NoOne, 1) }
}

/// Two alerts of one group. The first fires throughout.
fn joining(standing: Kind, kind: Kind, firing: Range<u64>) -> [Source; 2] {
    [
        Source::new("standing", "shared", standing, 10..LASTING),
        Source::new("joining", "shared", kind, firing),
    ]
}

fn blocked(response: Response, period: Range<u64>) -> Episode {
    fault(Link(Condition::Blocked(response)), period)
}

#[test]
fn a_pair_does_not_leave_a_late_page_to_each_other() {
    let faults = [fault(Freeze(Order::Reversed), 405..945)];
    assert_harmless(forwarder(Recipe::Pair), &joining(Kind::Job, RULE, 420..505), &faults);
}

#[test]
fn a_restart_of_tocsin_does_not_hide_that_a_hold_fell_in_an_outage() {
    let sources = [inhibitor(Kind::Job, 420..445), target(420..505)];
    let faults = [fault(Freeze(Order::AsSent), 425..575), fault(Tocsin(Downtime::Kill), 510..520)];
    assert_harmless(forwarder(Recipe::Socket), &sources, &faults);
}

#[test]
fn neither_does_an_edit_of_the_entries() {
    let sources = [inhibitor(Kind::Job, 420..445), target(420..505)];
    let sources = sources.map(|it| Source { tenant: Some("a"), ..it });
    let faults = [fault(Freeze(Order::AsSent), 425..575), fault(ChangedPassword, 510..520)];
    assert_harmless(forwarder(Recipe::Tenants), &sources, &faults);
}

#[test]
fn a_late_event_pages_although_an_old_alert_overtakes_it() {
    // Which of the two is retried first depends on when the outage ends.
    for end in [945, 950, 955] {
        let (sources, faults) =
            (joining(RULE, EVENT, 420..720), [blocked(Response::LoginPage, 405..end)]);
        assert_harmless(with_default_timers(Recipe::Port), &sources, &faults);
    }
}

#[test]
fn a_delayed_alerts_hold_does_not_cost_the_next_one_its_group_wait() {
    let sources = [job(420..465), Source::new("next", "job", Kind::Job, 840..885)];
    let faults = [blocked(Response::Refused, 415..425)];
    assert_harmless(with_default_timers(Recipe::Socket), &sources, &faults);
}

#[test]
fn a_firing_from_the_future_is_not_given_up_as_too_short() {
    let faults = [
        fault(Outage, 405..650),
        fault(ClockSetBack, 500..500),
        fault(Tocsin(Downtime::Kill), 500..525),
    ];
    assert_harmless(forwarder(Recipe::Socket), &[job(420..445)], &faults);
}

#[test]
fn a_late_firing_waits_for_its_group_at_a_restarted_alertmanager() {
    let faults = [fault(Outage, 405..945), blocked(Response::Refused, 965..1500)];
    assert_harmless(forwarder(Recipe::Port), &joining(RULE, Kind::Shortened, 420..445), &faults);
}

#[test]
fn a_timed_out_alert_is_late_at_every_replica() {
    let setup = Setup { replicas: 3, is_clustered: true, ..forwarder(Recipe::Port) };
    let [mut standing, removed] = joining(Kind::Job, RULE, 420..445);
    standing.firings[0].end = 865;
    let faults = [fault(QuickRestart, 425..425), fault(RemovedRules, 425..425)];
    assert_harmless(setup, &[standing, Source { is_removable: true, ..removed }], &faults);
}

#[test]
fn a_restart_without_a_status_loses_neither_an_event_nor_a_resolve() {
    let faults = [fault(Link(Condition::StatusHangs), 300..1500), fault(QuickRestart, 425..425)];
    let sources = [
        job(420..765),
        source("short", Kind::Job, 410..445),
        source("event", EVENT, 420..720),
        source("repaired", Kind::Job, 10..400),
    ];
    assert_harmless(with_default_timers(Recipe::Port), &sources, &faults);
}

#[test]
fn an_inhibitor_whose_timeout_starts_after_an_outage_loses_no_page() {
    let sources = [inhibitor(EVENT, 420..720), target(1080..1105)];
    let faults = [blocked(Response::Refused, 405..945)];
    assert_harmless(forwarder(Recipe::Socket), &sources, &faults);
}

#[test]
fn a_slow_clock_does_not_keep_an_inhibitor_firing() {
    let sources = [inhibitor(RULE, 420..505), Source { kind: EVENT, ..target(240..540) }];
    assert_harmless(Setup { skew: SLOW_CLOCK, ..forwarder(Recipe::Port) }, &sources, &[]);
}

#[test]
fn nor_a_target_that_ends_with_its_inhibitor() {
    let sources = [inhibitor(RULE, 420..505), Source { kind: RULE, ..target(420..505) }];
    assert_harmless(Setup { skew: SLOW_CLOCK, ..forwarder(Recipe::Socket) }, &sources, &[]);
}

#[test]
fn a_late_firing_does_not_take_its_end_from_a_peers_hold_before_an_outage() {
    let setup = Setup { start_delay: 90, ..Setup::new(Recipe::PolledOnlyPath, Own::NoOne, 3) };
    let faults = [fault(Outage, 405..1425), fault(Freeze(Order::Reversed), 1545..2085)];
    assert_harmless(setup, &[job(420..465)], &faults);
}

/// Each run ends with a comparison of the journal and the running engine.
#[test]
fn a_replay_closes_a_firing_that_has_timed_out_between_two_reviews() {
    let setup = Setup { skew: SLOW_CLOCK, ..Setup::new(Recipe::Socket, Own::Backup, 3) };
    let faults = [
        Episode::new(Link(Condition::Blocked(Response::LoginPage)), Some(0), 425..450),
        fault(Replace, 435..445),
    ];
    assert_harmless(setup, &[source("event", Kind::Shortened, 420..435)], &faults);
}

#[test]
fn an_inhibitor_ends_although_every_request_times_out() {
    let setup =
        Setup { group_wait: 10, group_interval: 60, ..Setup::new(Recipe::Beside, Own::Backup, 1) };
    for (kind, start) in [(Kind::Job, 420), (Kind::Shortened, 240), (Kind::Shortened, 420)] {
        let direct = Source { kind: RULE, ..target(840..925) };
        let sources = [job(10..LASTING), inhibitor(kind, start..445), direct];
        assert_harmless(setup, &sources, &[fault(Link(Condition::Overloaded), 405..1425)]);
    }
}

#[test]
fn a_restart_of_tocsin_does_not_hide_a_freeze() {
    let event = [source("event", Kind::Expiring { has_start: true }, 420..505)];
    for setup in [forwarder(Recipe::Port), with_default_timers(Recipe::Port)] {
        for downtime in [555..565, 555..600] {
            let faults =
                [fault(Freeze(Order::AsSent), 425..575), fault(Tocsin(Downtime::Stop), downtime)];
            assert_harmless(setup, &event, &faults);
        }
    }
}

#[test]
fn an_inhibitors_old_resolve_does_not_close_its_group_at_a_restarted_replica() {
    let setup = Setup { replicas: 3, is_clustered: true, ..forwarder(Recipe::PolledOnlyPath) };
    let target = Source { kind: RULE, group: "inhibitor".to_owned(), ..target(840..LASTING) };
    let faults = [
        Episode::new(Link(Condition::LosesResponses), Some(0), 450..1470),
        fault(Outage, 960..970),
    ];
    assert_harmless(setup, &[inhibitor(RULE, 420..505), target], &faults);
}

#[test]
fn a_target_that_timed_out_behind_a_stale_inhibitor_is_resolved_after_a_gap_in_discovery() {
    let setup = Setup::new(Recipe::Port, Own::NoOne, 3);
    let sources = [inhibitor(Kind::Job, 420..465), Source { kind: EVENT, ..target(240..540) }];
    let freeze = Episode::new(Freeze(Order::AsSent), Some(0), 425..1445);
    assert_harmless(setup, &sources, &[fault(NotDiscovered, 425..1445), freeze]);
}

#[test]
fn a_delayed_alert_that_times_out_before_its_flush_gets_a_whole_hold() {
    let faults = [fault(Outage, 405..555), fault(Tocsin(Downtime::Kill), 480..1500)];
    assert_harmless(forwarder(Recipe::Socket), &joining(Kind::Job, RULE, 420..505), &faults);
}

#[test]
fn a_target_that_a_late_inhibitor_mutes_does_not_count_as_delivered_directly() {
    let setup = Setup { own: Own::Backup, ..with_default_timers(Recipe::Beside) };
    let target = Source { kind: RULE, group: "inhibitor".to_owned(), ..target(420..765) };
    let faults = [
        fault(Link(Condition::FailsAfterApplying(500)), 425..575),
        blocked(Response::Closed, 695..845),
    ];
    assert_harmless(setup, &[inhibitor(RULE, 420..465), target], &faults);
}

#[test]
fn a_failing_alert_that_delays_an_inhibitors_resolve_loses_no_page() {
    let sources = [inhibitor(Kind::Job, 420..435), Source { kind: RULE, ..target(420..465) }];
    let faults = [fault(Link(Condition::FailsBadAlert(Response::Status(500))), 425..450)];
    assert_harmless(with_default_timers(Recipe::Socket), &sources, &faults);
}

#[test]
fn a_late_firing_does_not_wait_at_a_replica_that_awaits_another_group() {
    let setup = Setup::new(Recipe::PolledOnlyPath, Own::NoOne, 3);
    let pending = Kind::Rule { hold: 300 };
    let target = Source { group: "inhibitor".to_owned(), ..target(240..255) };
    let sources = [source("rule", pending, 420..LASTING), inhibitor(pending, 420..765), target];
    assert_harmless(
        setup,
        &sources,
        &[fault(Reboot, 425..965), fault(RuleEngineRestart, 425..965)],
    );
}

#[test]
fn an_event_that_a_frozen_alertmanager_applies_late_still_gets_its_hold() {
    let sources = joining(Kind::Job, Kind::OpenEnded { is_resolved: true }, 420..765);
    let faults = [fault(Freeze(Order::Reversed), 405..945)];
    assert_harmless(with_default_timers(Recipe::Port), &sources, &faults);
}

#[test]
fn a_replica_that_has_left_discovery_does_not_resolve_a_job_that_has_failed_again() {
    let setup = Setup::new(Recipe::Port, Own::NoOne, 3);
    let faults = [Episode::new(NotDiscovered, Some(0), 425..965)];
    let flapping = Source { firings: vec![420..465, 485..LASTING], ..job(0..0) };
    assert_harmless(setup, &[flapping], &faults);

    let next = Source::new("next", "job", Kind::Job, 485..LASTING);
    assert_harmless(setup, &[job(420..465), next], &faults);
}

#[test]
fn an_old_resolve_waits_for_the_senders_if_an_outage_may_have_been_a_restart() {
    let faults = [fault(Replace, 775..800), fault(Link(Condition::StatusHangs), 785..1805)];
    let setup = Setup { maintenance_at: 775, ..Setup::new(Recipe::Port, Own::NoOne, 1) };
    assert_harmless(setup, &joining(Kind::Bypass, Kind::Job, 420..435), &faults);
}

#[test]
fn a_late_page_that_meets_a_broken_pager_is_reported_without_the_log() {
    let setup = Setup { own: Own::Backup, ..forwarder(Recipe::Socket) };
    let faults = vec![fault(FailsToStart, 405..555), fault(Pager(Answer::Refuse), 480..1020)];
    let sources = vec![source("failing", RULE, 500..LASTING), source("rule", RULE, 420..505)];
    let script = Script::with_ending(setup, sources, faults);

    let (played, _) = play(&script);
    assert!(played.missed.iter().any(|(_, summary)| summary.contains("rule")), "{script}");
}

#[test]
fn a_resolve_waits_for_the_other_senders_if_an_outage_follows_a_restart() {
    let setup = Setup { is_polled: true, ..with_default_timers(Recipe::Pair) };
    // With its resolve of this one, only the second tocsin notices the failover before the outage.
    let [standing, joining] = joining(Kind::Job, RULE, 420..435);
    let sources = [standing, joining, source("rule", RULE, 420..765)];
    // Which tocsin returns first depends on when the outage ends.
    for end in [1795, 1800, 1805] {
        let faults = [fault(Failover(Age::Older), 775..775), blocked(Response::Timeout, 780..end)];
        assert_harmless(setup, &sources, &faults);
    }
}

#[test]
fn a_target_that_timed_out_behind_a_late_inhibitor_is_resolved() {
    let sources = [
        inhibitor(Kind::Shortened, 420..445),
        Source { kind: EVENT, ..target(240..540) },
        source("rule", RULE, 420..505),
    ];
    for end in [500, 575] {
        let faults = [fault(Link(Condition::FailsBadAlert(Response::Timeout)), 425..end)];
        assert_harmless(forwarder(Recipe::Port), &sources, &faults);
    }
    assert_harmless(forwarder(Recipe::Port), &sources, &[blocked(Response::Refused, 425..495)]);
}

#[test]
fn a_target_outlasts_a_late_inhibitor_that_a_long_start_delay_has_prolonged() {
    let setup = Setup { start_delay: 200, maintenance_at: 435, ..forwarder(Recipe::Port) };
    let sources = [
        inhibitor(Kind::Expiring { has_start: true }, 420..505),
        Source { kind: EVENT, ..target(420..720) },
        source("rule", RULE, 465..1140),
        source("short", RULE, 420..445),
    ];
    for end in [665, 680] {
        assert_harmless(setup, &sources, &[fault(Crash, 515..end)]);
    }
}
