//! Tests the web UI's strips, and the history's outcomes, with the same engine and history as `explain`.

use std::sync::Arc;
use std::time::Duration;

use super::confirmation::{overdue, set};
use super::instance::{Instance, Reply, at, destination, labels};
use super::report::{log, named_pagers, pagerduty};
use crate::engine::{Pagers, RecordedFacts, Report};
use crate::history::{Search, SearchEntry, Slots, Strip, TimelineRequest};
use crate::model::{
    Confirmation, ConfirmationState as State, ConfirmationSubject, FiringFacts, FiringPhase,
    Obstacle, PageEvidence, PageRoute, PageStage, PagerFacts, UpstreamMute, hash_labels,
};

const SLOT: u64 = 600;
const BY_NAME: &str = "route: {receiver: pager, group_by: [alertname]}";

/// Returns the six slots of the first hour for one row of `alerts`.
fn strip_with(
    tocsin: &Instance,
    alerts: &[&str],
    change: impl FnOnce(&mut TimelineRequest),
) -> Strip {
    let mut request = TimelineRequest {
        slots: Slots { since: at(0), length: Duration::from_secs(SLOT), count: 6 },
        now: tocsin.now,
        strips: vec![alerts.iter().map(|alert| hash_labels(&labels(alert))).collect()],
        unmuted: Default::default(),
        pagers: Pagers::All,
    };
    change(&mut request);
    tocsin.sources().history.unwrap().timeline(&request).unwrap().strips.remove(0)
}

fn strip(tocsin: &Instance, alerts: &[&str]) -> Strip {
    strip_with(tocsin, alerts, |_| {})
}

#[test]
fn a_storm_raises_firing_and_a_flapping_alert_raises_started() {
    let mut tocsin = Instance::new("route: {receiver: both, group_by: [alertname]}");
    for start in [60, 200, 400, 2 * SLOT + 60] {
        tocsin.run_until(at(start));
        tocsin.fire("Flap");
        tocsin.run_until(at(start + 60));
        tocsin.resolve("Flap", start);
    }
    tocsin.run_until(at(3 * SLOT + 60));
    let storm = ["Down pod=a", "Down pod=b", "Down pod=c"];
    for alert in storm {
        tocsin.fire(alert);
    }
    tocsin.run_until(at(4 * SLOT + 60));
    let flap = strip(&tocsin, &["Flap"]);
    assert_eq!([flap.firing, flap.started], [[1, 0, 1, 0, 0, 0], [3, 0, 1, 0, 0, 0]]);
    let storm = strip(&tocsin, &storm);
    assert_eq!([storm.firing, storm.started], [[0, 0, 0, 3, 3, 0], [0, 0, 0, 3, 0, 0]]);
    // One message about three alerts to two integrations.
    assert_eq!([storm.pages, storm.missed], [[0, 0, 0, 1, 0, 0], [0; 6]]);
}

#[test]
fn a_jobs_success_starts_no_firing() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    tocsin.run_until(at(100));
    tocsin.push("Export", at(40), at(40));
    tocsin.run_until(at(SLOT + 60));
    tocsin.fire("Export");
    assert_eq!(strip(&tocsin, &["Export"]).started, [0, 1, 0, 0, 0, 0]);
}

#[test]
fn a_failed_or_truncated_page_is_missed() {
    for (reply, pages) in [(Reply::BadRequest, 0), (Reply::FirstAlertOnly, 1)] {
        let mut tocsin = Instance::new(BY_NAME);
        tocsin.replies.insert(("pager", 0), reply);
        let alerts = ["Disk node=a", "Disk node=b"];
        for alert in alerts {
            tocsin.fire(alert);
        }
        // A failed page is sent again after 5m.
        tocsin.run_until(at(400));
        let strip = strip(&tocsin, &alerts);
        assert_eq!([strip.pages[0], strip.missed[0]], [pages, 1], "{reply:?}");
    }
}

#[test]
fn a_mute_ends_with_its_silence() {
    let mut tocsin = Instance::new(BY_NAME);
    tocsin.fire("Disk");
    tocsin.run_until(at(SLOT + 60));
    tocsin.silence("Disk", Duration::from_secs(SLOT));
    tocsin.run_until(at(5 * SLOT));
    assert_eq!(strip(&tocsin, &["Disk"]).muted, [0, 1, 1, 0, 0, 0]);
    // Its start is before the period.
    let later = strip_with(&tocsin, &["Disk"], |request| request.slots.since = at(2 * SLOT));
    assert_eq!([later.muted, later.started], [[1, 0, 0, 0, 0, 0], [0; 6]]);
}

#[test]
fn a_mute_whose_end_is_not_recorded_is_not_drawn_up_to_now() {
    let mut tocsin = Instance::new(&format!(
        "{BY_NAME}\ninhibit_rules: [{{source_matchers: [alertname=Down], target_matchers: [alertname=Disk]}}]"
    ));
    tocsin.fire("Down");
    tocsin.fire("Disk");
    tocsin.run_until(at(2 * SLOT + 60));
    assert_eq!(strip(&tocsin, &["Disk"]).muted, [1, 1, 1, 0, 0, 0]);
    let unmuted = strip_with(&tocsin, &["Disk"], |request| {
        request.unmuted.insert(hash_labels(&labels("Disk")));
    });
    assert_eq!(unmuted.muted, [1, 0, 0, 0, 0, 0]);
}

#[test]
fn a_sidecar_draws_what_the_alertmanagers_pagers_did() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    let alert = tocsin.fire("Disk").alert;
    let overdue = State::Overdue { accepted_at: at(0), deadline: at(450) };
    let silenced = State::Muted(UpstreamMute::Silence("id".into()));
    let waiting = State::Waiting { accepted_at: at(0), deadline: at(4 * SLOT) };
    for (second, state) in [(460, overdue), (SLOT + 60, silenced), (2 * SLOT + 60, waiting)] {
        tocsin.run_until(at(second));
        let subject = ConfirmationSubject::Integration(pagerduty(0));
        let changed = vec![Confirmation::new(destination("am").url, subject, state)];
        tocsin.note(Report::Confirmations { alert: Arc::clone(&alert), changed });
    }
    log(&mut tocsin, 3 * SLOT + 60, &[&alert], &[]);
    let of = |pagers| strip_with(&tocsin, &["Disk"], |it| it.pagers = named_pagers(pagers));
    let Strip { missed, muted, pages, .. } = of("oncall/pagerduty");
    assert_eq!(
        [missed, muted, pages],
        [[1, 0, 0, 0, 0, 0], [0, 1, 1, 0, 0, 0], [0, 0, 0, 1, 0, 0]]
    );
    let chat = of("other/pagerduty");
    assert_eq!([chat.missed, chat.pages], [[0; 6]; 2]);
}

#[test]
fn a_page_is_missed_once_although_its_reason_changes() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    let alert = tocsin.fire("Disk").alert;
    for (second, requests_failed) in [(460, false), (SLOT + 60, true)] {
        tocsin.run_until(at(second));
        let subject = ConfirmationSubject::Integration(pagerduty(0));
        let state = State::Overdue { accepted_at: at(0), deadline: at(450) };
        let overdue = Confirmation::new(destination("am").url, subject, state);
        let changed = vec![Confirmation { requests_failed, ..overdue }];
        tocsin.note(Report::Confirmations { alert: Arc::clone(&alert), changed });
    }
    assert_eq!(strip(&tocsin, &["Disk"]).missed, [1, 0, 0, 0, 0, 0]);
}

/// Records that the firings have ended, and that requests to their pager had failed.
pub(super) fn end_at_failing_pager(
    tocsin: &mut Instance,
    alerts: &[&str],
    stage: PageStage,
    evidence: PageEvidence,
) {
    record_at_failing_pager(tocsin, alerts, 0, stage, evidence);
}

/// Likewise for firings that were pushed with this `start`.
pub(super) fn record_at_failing_pager(
    tocsin: &mut Instance,
    alerts: &[&str],
    start: u64,
    stage: PageStage,
    evidence: PageEvidence,
) {
    let pager = ConfirmationSubject::Integration(pagerduty(0));
    let pager = PagerFacts {
        stage,
        evidence,
        obstacle: Some(Obstacle::FailedRequests),
        ..PagerFacts::new(pager, Duration::ZERO, Duration::ZERO)
    };
    let (phase, route, pagers) = (FiringPhase::Read, PageRoute::Pagers, vec![pager]);
    let facts = Arc::new(FiringFacts { phase, route, pagers, ..FiringFacts::default() });
    let recorded = alerts.iter().map(|alert| RecordedFacts {
        at: tocsin.now,
        alert: hash_labels(&labels(alert)),
        starts_at: at(start),
        facts: Arc::clone(&facts),
    });
    tocsin.note(Report::Facts(recorded.collect()));
}

#[test]
fn the_strip_and_the_history_follow_the_last_facts_of_a_firing() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    let alerts = ["Disk node=a", "Disk node=b"];
    let [first, _] = alerts.map(|alert| tocsin.fire(alert).alert);
    set(&mut tocsin, &first, "oncall", overdue());
    tocsin.run_until(at(SLOT + 25));
    let listed = |tocsin: &Instance, only_failures, receiver: &str| {
        let (outcome, receiver) = (Some("missed,probably_paged".into()), Some(receiver.into()));
        let search = Search { only_failures, outcome, receiver, ..Search::default() };
        let entries = tocsin.sources().history.unwrap().search(&search).unwrap().entries;
        let line =
            |it: SearchEntry| format!("{} {} {}", it.outcome.as_str(), it.alertname, it.count);
        Vec::from_iter(entries.into_iter().map(line)).join(", ")
    };
    for (evidence, crosses, all, failed) in [
        (PageEvidence::NotSent, 1, "missed Disk 2", "missed Disk 2"),
        (PageEvidence::Success, 0, "probably_paged Disk 2", ""),
        (PageEvidence::Logged, 0, "", ""),
    ] {
        end_at_failing_pager(&mut tocsin, &alerts, PageStage::Flushed, evidence);
        assert_eq!(strip(&tocsin, &alerts).missed, [0, crosses, 0, 0, 0, 0], "{evidence:?}");
        assert_eq!([false, true].map(|only| listed(&tocsin, only, "oncall")), [all, failed]);
        assert_eq!(listed(&tocsin, false, "chat"), "");
    }
}

#[test]
fn a_probable_page_keeps_the_time_at_which_it_was_seen() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    tocsin.fire("Disk");
    for (second, stage) in [(40, PageStage::Flushed), (340, PageStage::GroupInterval)] {
        tocsin.run_until(at(second));
        end_at_failing_pager(&mut tocsin, &["Disk"], stage, PageEvidence::Success);
    }

    let times = |since| {
        let search = Search { since: Some(at(since)), ..Search::default() };
        let entries = tocsin.sources().history.unwrap().search(&search).unwrap().entries;
        Vec::from_iter(entries.iter().map(|entry| entry.at))
    };
    assert_eq!([0, 100].map(times), [vec![at(40)], vec![]]);
}
