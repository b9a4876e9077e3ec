//! What went wrong in trials with real programs. No exemption applies to these.

use std::ops::Range;
use std::time::Duration;

use crate::engine::tests::forwarding::search::checker::check;
use crate::engine::tests::forwarding::search::run::observe;
use crate::engine::tests::forwarding::search::script::{Kind, LASTING, Role, Script, Source};
use crate::engine::tests::forwarding::search::setup::{Own, Recipe, Setup, TENANTS};
use crate::engine::tests::simulation::notifier::Downtime;
use crate::engine::tests::world::Disturbance::{
    ChangedPassword, FailsToStart, Freeze, Outage, QuickRestart, RemovedRules, Replace,
    RuleEngineRestart, Tocsin,
};
use crate::engine::tests::world::{Disturbance, Episode, Order, Skew};

pub(super) const RULE: Kind = Kind::Rule { hold: 0 };
const RULE_WITH_FOR: Kind = Kind::Rule { hold: 300 };

pub(super) fn forwarder(recipe: Recipe) -> Setup {
    let defaults = Setup::new(recipe, Own::NoOne, 1);
    Setup { group_wait: 10, group_interval: 60, is_clustered: false, ..defaults }
}

pub(super) fn source(name: &str, kind: Kind, firing: Range<u64>) -> Source {
    Source::new(name, name, kind, firing)
}

pub(super) fn job(firing: Range<u64>) -> Source {
    source("job", Kind::Job, firing)
}

pub(super) fn inhibitor(kind: Kind, firing: Range<u64>) -> Source {
    Source { role: Role::Inhibitor, ..source("inhibitor", kind, firing) }
}

pub(super) fn target(firing: Range<u64>) -> Source {
    Source { role: Role::Target, ..source("target", Kind::Job, firing) }
}

fn job_of_each_tenant(firing: Range<u64>) -> [Source; 2] {
    TENANTS.map(|it| Source { tenant: Some(it), ..source(it, Kind::Job, firing.clone()) })
}

pub(super) fn fault(what: Disturbance, period: Range<u64>) -> Episode {
    Episode::new(what, None, period)
}

#[track_caller]
pub(super) fn assert_harmless(setup: Setup, sources: &[Source], faults: &[Episode]) {
    let script = Script::with_ending(setup, sources.to_vec(), faults.to_vec());
    let observed = observe(&script);
    let findings = check(&script, &observed);
    let harms = Vec::from_iter(findings.iter().map(ToString::to_string));
    assert!(harms.is_empty(), "{script}{}", harms.join("\n"));
}

#[test]
fn a_job_resolves_although_alertmanagers_clock_is_behind() {
    for lag in [50, 50_000].map(Duration::from_millis) {
        let setup = Setup { skew: Skew::Behind(lag), ..forwarder(Recipe::Socket) };
        assert_harmless(setup, &[job(60..300)], &[]);
    }
}

#[test]
fn a_job_resolves_although_a_frozen_alertmanager_applies_its_failure_last() {
    let faults = [fault(Freeze(Order::Reversed), 50..300), fault(Tocsin(Downtime::Stop), 200..205)];
    assert_harmless(forwarder(Recipe::Socket), &[job(60..120)], &faults);
}

#[test]
fn an_accepted_resolve_outlasts_a_long_outage_or_a_successor() {
    for what in [fault(Outage, 155..1500), fault(Replace, 155..165)] {
        assert_harmless(forwarder(Recipe::Socket), &[job(60..150)], &[what]);
    }
}

#[test]
fn an_end_that_passes_during_an_outage_closes_the_incident() {
    let kinds = [Kind::Shortened, Kind::Expiring { has_start: true }];
    for kind in kinds {
        let event = source("event", kind, 60..240);
        assert_harmless(forwarder(Recipe::Socket), &[event], &[fault(Outage, 200..400)]);
    }
}

#[test]
fn a_restarted_replica_does_not_reopen_an_incident_while_it_awaits_another_group() {
    let setup = Setup { replicas: 3, is_clustered: true, ..forwarder(Recipe::PolledOnlyPath) };
    let removed = Source { is_removable: true, ..source("removed", RULE, 10..LASTING) };
    let faults = [
        fault(RemovedRules, 300..300),
        fault(Tocsin(Downtime::Stop), 305..310),
        Episode::new(Outage, Some(0), 305..320),
    ];
    assert_harmless(setup, &[removed, job(60..360)], &faults);
}

#[test]
fn a_joint_restart_resolves_nothing_that_fires() {
    let faults = [fault(RuleEngineRestart, 600..625), fault(Outage, 600..625)];
    let rule = source("rule", RULE_WITH_FOR, 10..LASTING);
    assert_harmless(forwarder(Recipe::Port), &[rule], &faults);
}

#[test]
fn a_changed_password_keeps_each_tenants_pending_alerts() {
    let faults = [fault(Outage, 50..400), fault(ChangedPassword, 100..300)];
    assert_harmless(forwarder(Recipe::Tenants), &job_of_each_tenant(60..200), &faults);
}

#[test]
fn each_entry_of_one_url_is_refilled() {
    let faults = [fault(QuickRestart, 300..300)];
    assert_harmless(forwarder(Recipe::Tenants), &job_of_each_tenant(60..LASTING), &faults);
}

#[test]
fn a_late_inhibitor_pages_although_its_group_exists() {
    let mate = Source::new("mate", "inhibitor", Kind::Job, 10..LASTING);
    let sources = [mate, inhibitor(Kind::Job, 120..240), target(300..LASTING)];
    assert_harmless(forwarder(Recipe::Socket), &sources, &[fault(Outage, 100..400)]);
}

#[test]
fn a_late_alert_outlasts_the_start_delay() {
    let setup = Setup { start_delay: 90, ..forwarder(Recipe::Socket) };
    assert_harmless(setup, &[job(220..340)], &[fault(Outage, 200..400)]);
}

#[test]
fn an_inhibitor_that_ended_first_does_not_drop_a_late_page() {
    let sources = [inhibitor(Kind::Job, 10..150), target(120..330)];
    assert_harmless(forwarder(Recipe::Socket), &sources, &[fault(Outage, 100..400)]);
}

#[test]
fn a_late_page_is_not_judged_by_default_timers() {
    let faults = [fault(Outage, 50..400), fault(Tocsin(Downtime::Stop), 70..80)];
    assert_harmless(forwarder(Recipe::Socket), &[job(120..140)], &faults);
}

#[test]
fn a_rules_alert_that_times_out_undelivered_is_late() {
    let faults = [fault(Outage, 50..900), fault(RuleEngineRestart, 200..1000)];
    assert_harmless(forwarder(Recipe::Port), &[source("rule", RULE, 60..400)], &faults);
}

#[test]
fn a_removed_rule_resolves_in_time_and_inhibits_nothing() {
    let removed = Source { is_removable: true, ..inhibitor(RULE, 10..LASTING) };
    let setup = Setup { own: Own::LocalRoutes, ..forwarder(Recipe::PolledOnlyPath) };
    assert_harmless(setup, &[removed, target(660..780)], &[fault(RemovedRules, 300..300)]);
}

#[test]
fn a_dead_rule_engine_feeds_no_switch() {
    let switch = Source { role: Role::Switch, ..source("Heartbeat", RULE, 5..LASTING) };
    assert_harmless(forwarder(Recipe::Socket), &[switch], &[fault(RuleEngineRestart, 300..1500)]);
}

#[test]
fn a_resend_that_has_expired_in_the_socket_resolves_nothing() {
    let setup = Setup { own: Own::LocalRoutes, ..forwarder(Recipe::PolledOnlyPath) };
    assert_harmless(setup, &[source("rule", RULE, 10..LASTING)], &[fault(FailsToStart, 300..840)]);
}
