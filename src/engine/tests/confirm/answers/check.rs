//! Which missed pages fail the check, and until when.

use crate::check::SimulatedCheck;
use crate::engine::persist::legacy::v13;
use crate::engine::tests::confirm::must_page::{route, routing};
use crate::engine::tests::confirm::site::{SETUPS, Setup, config, site};
use crate::engine::tests::sim::Answer;
use crate::engine::tests::world::{MINUTE, Views, World};
use crate::engine::{PlanDefinition, RouteDefinition};

/// Whom tocsin notifies itself. The local receiver `team` is a named pager, and `chat` is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Own {
    NoOne,
    Local(&'static str),
    Backup,
}

struct Site {
    world: World,
    check: SimulatedCheck,
}

impl Site {
    /// The Alertmanagers' pager rejects every request.
    fn broken(setup: Setup, own: Own) -> Self {
        Self::new(site(setup, &config("slack"), Answer::Refuse), own)
    }

    fn new(mut world: World, own: Own) -> Self {
        world.has_backup = own == Own::Backup;
        if let Own::Local(receiver) = own {
            world.local_routes = Some(routing(receiver, Vec::new()));
        }
        world.start_without_data();
        // The first read after a startup is only a baseline.
        world.confirm();
        Self { check: SimulatedCheck::new(&world.flags, "{}"), world }
    }

    /// The alert ends before its deadline.
    fn miss(&mut self, name: &'static str) {
        self.world.fire(name);
        self.world.wait(50);
        self.world.resolve(name);
    }

    fn failures(&mut self) -> String {
        let World { sidecar, confirmer, .. } = &self.world;
        self.check.failures(&sidecar.engine, confirmer, sidecar.now).join("\n")
    }

    /// Runs until this minute. `failure` is empty if the check must pass.
    #[track_caller]
    fn assert_at(&mut self, minute: u64, failure: &str) {
        self.world.run(minute);
        let found = self.failures();
        assert!(found.ends_with(failure) && found.is_empty() == failure.is_empty(), "{found:?}");
    }

    fn restart(&mut self) {
        self.world.kill_sidecar();
        self.check = SimulatedCheck::new(&self.world.flags, &self.check.stored());
    }
}

/// Only `apart` has a route.
fn unrouted(more: Vec<RouteDefinition>) -> PlanDefinition {
    routing("null", [vec![route("name=apart", "team")], more].concat())
}

#[test]
fn a_miss_fails_until_the_pager_delivers_again_whatever_a_chat_has_got() {
    for (setup, own) in SETUPS.into_iter().zip([Own::Local("chat"), Own::NoOne]) {
        let mut site = Site::broken(setup, own);
        site.world.fire("a");
        site.assert_at(4, "it has missed a");
        site.world.resolve("a");
        site.assert_at(15, "it has missed a");
        assert_eq!(site.world.sidecar.pages_missed.len(), usize::from(own != Own::NoOne));
        site.restart();
        site.assert_at(17, "has missed a");

        site.world.answer("team", Answer::Ok);
        site.world.fire("apart");
        site.assert_at(20, "");
        site.restart();
        site.assert_at(22, "");
    }
}

#[test]
fn only_a_local_pager_takes_the_page_over_in_the_check_and_in_explain() {
    for (receiver, failure, outcome) in [("team", "", "notified"), ("chat", "missed a", "missed")] {
        let mut site = Site::broken(Setup::Log, Own::Local(receiver));
        let mut views = Views::attach(&mut site.world);
        site.world.fire("a");
        site.assert_at(4, failure);
        site.world.resolve("a");
        site.assert_at(15, failure);

        let explained = views.explain(&mut site.world, "a", None);
        assert_eq!(explained["verdict"]["answer"]["outcome"], outcome, "{explained}");
        let report = views.report(&mut site.world);
        assert_eq!(report["shouldHavePaged"][0]["answer"]["outcome"], outcome, "{report}");
        assert_eq!(report["unreached"], serde_json::json!([]));
    }
}

#[test]
fn a_miss_fails_until_pages_missed_is_delivered_but_not_while_that_awaits_its_spacing() {
    let mut site = Site::broken(Setup::Counters, Own::Backup);
    site.miss("a");
    site.assert_at(3, "it has missed a");
    site.assert_at(8, "");
    site.miss("b");
    site.assert_at(11, "");
    site.assert_at(20, "");

    site.world.sidecar.answers.insert("team".to_owned(), Answer::Retry);
    site.assert_at(26, "it has missed b");
    site.restart();
    site.assert_at(27, "has missed b");
    site.world.sidecar.answers.clear();
    site.assert_at(35, "");
    site.assert_at(100, "");
}

#[test]
fn pages_missed_at_a_local_pager_clears_the_miss() {
    let mut site = Site::broken(Setup::Log, Own::Local("chat"));
    let to_pager = vec![route("alertname=PagesMissed", "team")];
    site.world.local_routes = Some(routing("chat", to_pager));
    site.world.start();
    site.world.confirm();
    site.miss("a");
    site.assert_at(3, "it has missed a");
    site.assert_at(10, "");
}

#[test]
fn a_miss_that_the_backup_discards_on_purpose_fails_nothing() {
    for (discarded, at_first) in [("name=a", ""), ("alertname=PagesMissed", "it has missed a")] {
        let mut site = Site::broken(Setup::Counters, Own::Backup);
        site.world.backup = routing("team", vec![route(discarded, "null")]);
        site.world.start();
        site.world.confirm();
        site.miss("a");
        site.assert_at(3, at_first);
        site.assert_at(10, "");
        assert!(site.world.sidecar.pages_missed.is_empty());
    }
}

#[test]
fn a_silence_clears_a_miss_for_good() {
    let mut site = Site::broken(Setup::Log, Own::NoOne);
    site.miss("a");
    site.world.fire("apart");
    site.assert_at(10, "it has missed a, apart");
    site.world.silence("apart", 100 * MINUTE);
    site.assert_at(12, "it has missed a");
    site.world.silence("a", 15 * MINUTE);
    site.assert_at(14, "");
    site.assert_at(20, "");
}

#[test]
fn a_miss_is_over_when_its_pager_is_no_longer_named() {
    let mut site = Site::broken(Setup::Log, Own::NoOne);
    site.miss("a");
    site.assert_at(10, "it has missed a");
    site.world.set_pagers("chat/slack");
    site.assert_at(12, "");
}

#[test]
fn an_alert_that_reaches_no_one_fails_in_every_setup_until_it_has_a_route_of_its_own() {
    for own in [Own::NoOne, Own::Local("chat"), Own::Backup] {
        let mut site = Site::new(site(Setup::Log, &unrouted(Vec::new()), Answer::Ok), own);
        site.world.fire("a");
        site.assert_at(2, "a reached no pager");
        site.world.resolve("a");
        site.assert_at(10, "a reached no pager");
        site.world.reload(&unrouted(vec![route("name=a", "null")]));
        site.assert_at(12, "");
    }
}

#[test]
fn an_alert_that_only_a_local_pager_is_meant_for_never_fails() {
    let world = site(Setup::Log, &unrouted(Vec::new()), Answer::Ok);
    let mut site = Site::new(world, Own::Local("team"));
    site.world.fire("a");
    site.world.confirm();
    for _ in 0..12 {
        assert_eq!(site.failures(), "");
        site.world.step();
    }
}

#[test]
fn the_check_fails_while_no_route_leads_to_a_named_pager() {
    let mut site = Site::new(site(Setup::Log, &config("slack"), Answer::Ok), Own::NoOne);
    site.world.reload(&routing("chat", Vec::new()));
    site.assert_at(2, "leads to one of --delivery.pagers");
    site.world.reload(&config("slack"));
    site.assert_at(4, "");
}

#[test]
fn a_miss_that_the_check_of_0_15_0_had_recorded_fails_until_the_pager_delivers() {
    let stored = r#"{"missed": {"team/webhook[0]": {"alerts": {"1": "Old"}, "lastPageAt": null}}}"#;
    for setup in SETUPS {
        let mut site = Site::new(site(setup, &config("slack"), Answer::Ok), Own::NoOne);
        site.check = SimulatedCheck::new(&site.world.flags, stored);
        site.assert_at(2, "team (webhook) has missed Old");
        site.world.fire("a");
        site.assert_at(5, "");
    }
}

#[test]
fn any_other_miss_that_ended_before_the_upgrade_fails_nothing() {
    for (is_upgrade, failure) in [(false, "missed a"), (true, "")] {
        let mut site = Site::broken(Setup::Counters, Own::NoOne);
        site.miss("a");
        site.world.wait(2 * MINUTE);
        if is_upgrade {
            site.world.sidecar.records.iter_mut().for_each(|record| record[0] = v13::VERSION);
        }
        site.restart();
        site.assert_at(4, failure);
        site.assert_at(10, failure);
    }
}
