//! The outcome and the reason in ordinary situations, with the log and without it.

use crate::engine::tests::confirm::must_page::{route, routing};
use crate::engine::tests::confirm::site::{SETUPS, Setup, config, site};
use crate::engine::tests::sim::{Answer, START, secs};
use crate::engine::tests::world::{MINUTE, Views, World};
use crate::engine::{DeliveryInput, Input, PlanDefinition};
use crate::model::PageOutcome;

struct Site {
    setup: Setup,
    world: World,
    views: Views,
}

fn sites(definition: PlanDefinition, answer: Answer) -> impl Iterator<Item = Site> {
    SETUPS.into_iter().map(move |setup| {
        let mut world = site(setup, &definition, answer);
        world.poll_prometheus();
        let views = Views::attach(&mut world);
        world.run(1);
        world.step();
        Site { setup, world, views }
    })
}

impl Site {
    /// Fires an alert, resolves it after this many seconds, and waits for a read.
    fn fire_for(&mut self, name: &'static str, seconds: u64) {
        self.world.fire(name);
        self.world.wait(seconds);
        self.world.resolve(name);
        self.world.wait(MINUTE);
    }

    /// The report must agree with `explain`, unless it has no row for such an outcome.
    #[track_caller]
    fn assert(&mut self, name: &str, outcome: &str, reason: &str) {
        let verdict = self.views.explain(&mut self.world, name, None)["verdict"].take();
        assert_eq!(verdict["pageOutcome"], outcome, "{verdict}");
        assert!(verdict["pageReason"].as_str().unwrap().contains(reason), "{verdict}");
        let report = self.views.report(&mut self.world);
        match report["shouldHavePaged"]
            .as_array()
            .unwrap()
            .iter()
            .find(|row| row["alertname"] == name)
        {
            Some(row) => assert_eq!(row["pageReason"], verdict["pageReason"]),
            None => assert!(matches!(outcome, "waiting" | "no_page_due"), "{report}"),
        }
    }
}

#[test]
fn a_healthy_day_looks_healthy() {
    for mut site in sites(config("webhook"), Answer::Ok) {
        site.world.fire("noise");
        site.world.fire("source");
        site.world.fire("a");
        site.assert("source", "waiting", "due to notify team (webhook)");
        site.fire_for("apart", 15);
        site.fire_for("b", MINUTE);
        let paged = if site.setup == Setup::Log { "paged" } else { "probably_paged" };
        site.assert("source", paged, "team (webhook)");
        site.assert("noise", "no_page_due", "chat (webhook), and to no pager");
        site.assert("a", "no_page_due", "The alert source inhibited it.");
        site.assert("apart", "no_page_due", "within group_wait (30s)");
        site.assert("b", "no_page_due", "between two flushes");
    }
}

#[test]
fn a_missed_page_stays_missed_beside_chat_and_after_a_reload() {
    let mut definition = config("slack");
    definition.routes[1].continues = true;
    definition.routes.push(route("name=noise", "team"));
    for mut site in sites(definition, Answer::Refuse) {
        site.fire_for("noise", 50);
        site.assert("noise", "missed", "webhook requests were failing");
        let mut slower = routing("chat", Vec::new());
        slower.routes[0].group_wait = Some(secs(600));
        site.world.reload(&slower);
        site.world.sidecar.checkpoint();
        site.world.kill_sidecar();
        site.world.run(10);
        site.assert("noise", "missed", "webhook requests were failing");
        let counts = site.world.sidecar.engine.outcome_counts();
        assert_eq!(
            Vec::from_iter(counts.into_iter().filter(|(_, count)| *count > 0)),
            [(PageOutcome::Missed, 1)]
        );
    }
}

#[test]
fn a_firing_that_ends_while_its_request_hangs_is_missed_once_that_times_out() {
    for mut site in sites(config("slack"), Answer::Never) {
        site.fire_for("a", 2 * MINUTE);
        site.world.run(8);
        site.assert("a", "missed", "webhook requests were failing");
    }
}

#[test]
fn a_request_that_hangs_is_not_called_a_flush_to_come() {
    for mut site in sites(config("slack"), Answer::Never) {
        site.world.fire("a");
        site.world.wait(2 * MINUTE);
        site.assert("a", "waiting", "or for a request to finish.");
    }
}

#[test]
fn a_request_that_hangs_is_not_called_failed() {
    let mut site = sites(config("slack"), Answer::Never).find(|it| it.setup == Setup::Log).unwrap();
    site.world.fire("a");
    site.world.wait(3 * MINUTE);
    site.world.fire("apart");
    site.world.wait(MINUTE);

    let answer = site.views.explain(&mut site.world, "apart", None);
    assert!(answer["confirmations"][0]["requestsFailed"].is_null(), "{answer}");
    site.assert("apart", "waiting", "requests have been failing or hanging");
}

#[test]
fn the_first_page_after_a_repair_is_not_said_to_be_ahead() {
    for mut site in sites(config("slack"), Answer::Refuse) {
        site.fire_for("a", MINUTE);
        site.world.answer("team", Answer::Ok);
        site.world.fire("apart");
        site.world.wait(90);
        let outcome = if site.setup == Setup::Log { "paged" } else { "waiting" };
        site.assert("apart", outcome, "notified team (webhook)");
    }
}

#[test]
fn an_old_alert_that_arrives_during_a_round_gets_the_routes_that_it_reads() {
    for mut site in sites(config("slack"), Answer::Ok) {
        site.world.reload(&routing("chat", vec![route("name=b", "team")]));
        site.world.firing.insert("a", START);
        site.world.confirm_during(|world| world.fire("a"));
        site.world.run(2);
        site.assert("a", "no_page_due", "and to no pager");
    }
}

#[test]
fn a_failing_pagers_alert_says_when_the_backup_is_due() {
    for mut site in sites(config("slack"), Answer::Refuse) {
        site.world.fire("a");
        site.world.wait(MINUTE);
        site.assert("a", "waiting", "the backup is due at 12:02:20 UTC");
        site.world.run(3);
        site.assert("a", "backup_paged", "failed webhook requests, so tocsin paged team.");
        site.world.sidecar.answers.insert("team".to_owned(), Answer::Refuse);
        site.world.fire("b");
        site.world.run(5);
        site.assert("b", "missed", "The backup's page failed too.");
    }
}

#[test]
fn an_outage_delays_a_short_firing_and_pages_the_backup_for_a_long_one() {
    for mut site in sites(config("slack"), Answer::Ok) {
        site.world.kill_alertmanagers();
        site.world.fire("source");
        site.world.fire("a");
        site.assert("source", "waiting", "the backup is due at 12:03:00 UTC");
        site.fire_for("b", 70);
        site.assert("b", "waiting", "tocsin delivers it late");
        site.assert("source", "backup_paged", "down or unreachable");
        site.assert("a", "no_page_due", "The alert source inhibited it.");
    }
}

#[test]
fn a_late_page_that_follows_its_hold_is_not_called_missed() {
    let mut site = sites(config("slack"), Answer::Retry).find(|it| it.setup == Setup::Log).unwrap();
    site.world.kill_alertmanagers();
    site.fire_for("a", MINUTE);
    site.world.restart_alertmanagers();
    // The hold has ended, and Alertmanager is still retrying its last flush.
    site.world.wait(390);
    site.assert("a", "missed", "requests were failing");

    site.world.answer("team", Answer::Ok);
    site.world.wait(5 * MINUTE);
    site.assert("a", "paged", "notified team (webhook)");
    let lost = site.views.get(&mut site.world, "history", "outcome=missed");
    assert_eq!(lost["events"], serde_json::json!([]));
}

#[test]
fn an_alert_stays_inhibited_while_alertmanager_restarts() {
    for downtime in [0, 2 * MINUTE] {
        for mut site in sites(config("slack"), Answer::Ok) {
            site.world.fire("source");
            site.world.fire("a");
            site.world.wait(2 * MINUTE);
            site.world.kill_alertmanagers();
            site.world.wait(downtime);
            site.world.restart_alertmanagers();
            for _ in 0..6 {
                site.world.wait(15);
                site.assert("a", "no_page_due", "The alert source inhibited it.");
            }
            site.fire_for("a", 0);
            site.assert("a", "no_page_due", "The alert source inhibited it.");
        }
    }
}

#[test]
fn a_page_during_a_lockout_is_not_called_missed() {
    for mut site in sites(config("slack"), Answer::Ok) {
        site.world.cut_off();
        site.fire_for("a", MINUTE);
        site.world.run(10);
        site.world.repair_links();
        site.world.run(12);
        site.assert("a", "unknown", "own requests to Alertmanager failed");
        site.assert("a", "unknown", "Prometheus reported no error");
    }
}

#[test]
fn an_outage_is_not_called_a_lockout() {
    for delay in [0, 30, 40] {
        for mut site in sites(config("slack"), Answer::Ok) {
            site.world.without_late_delivery();
            site.world.fire("noise");
            site.world.wait(10);
            site.world.kill_alertmanagers();
            site.world.wait(delay);
            site.world.fire("a");
            site.world.confirm();
            site.fire_for("a", 65);
            site.assert("a", "missed", "was not accepting the alert");
        }
    }
}

#[test]
fn a_firing_that_ends_before_a_poll_shows_the_lockout_is_unknown() {
    let mut definition = config("slack");
    definition.routes[0].group_wait = Some(secs(0));
    for mut site in sites(definition, Answer::Ok) {
        site.world.without_late_delivery();
        site.world.cut_off();
        site.world.fire("a");
        site.world.wait(20);
        site.world.resolve("a");
        site.world.confirm();
        site.assert("a", "unknown", "tocsin was not reading Alertmanager");
    }
}

#[test]
fn retries_name_no_time_for_the_backup_and_are_a_lapse() {
    for mut site in sites(config("slack"), Answer::Retry) {
        site.world.fire("a");
        site.world.wait(MINUTE);
        site.assert("a", "waiting", "If that lasts, the backup is paged.");
        assert_eq!(site.world.sidecar.engine.paging_failures(site.world.now()).len(), 1);
        site.world.answer("team", Answer::Ok);
        site.world.run(4);
        assert_eq!(site.world.sidecar.engine.paging_failures(site.world.now()), []);
    }
}

#[test]
fn the_backups_time_in_an_outage_follows_a_long_group_wait() {
    let mut definition = config("slack");
    definition.routes[0].group_wait = Some(secs(10 * MINUTE));
    for mut site in sites(definition, Answer::Ok) {
        site.world.kill_alertmanagers();
        site.world.fire("a");
        site.world.wait(30);
        site.assert("a", "waiting", "the backup is due at 12:11:05 UTC");
        site.world.run(12);
        assert_eq!(site.world.pages(), ["11:05 a"]);
    }
}

#[test]
fn an_alert_is_not_called_dropped_before_forwarding_has_worked() {
    let mut world = World::with(&config("slack"), 1, |world| {
        (world.flags.backup.confirm, world.flags.backup.pagers) =
            (true, "team/webhook".parse().ok());
        world.kill_alertmanagers();
    });
    world.poll_prometheus();
    let mut site = Site { setup: Setup::Log, views: Views::attach(&mut world), world };
    site.world.fire("a");
    site.world.fire("b");
    site.world.run(1);
    site.assert("a", "waiting", "No reachable Alertmanager has accepted it from tocsin.");
    site.world.resolve("a");
    site.world.run(4);
    site.assert("a", "unknown", "tocsin was not reading Alertmanager");
    // Prometheus's errors have shown an outage.
    site.assert("b", "backup_paged", "down or unreachable");
}

#[test]
fn a_muted_route_has_no_page_due_although_another_receiver_fails() {
    let mut definition = config("webhook");
    definition.routes[2].mute_time_intervals = vec!["noon".into()];
    for mut site in sites(definition, Answer::Ok) {
        site.world.answer("chat", Answer::Retry);
        site.world.fire("noise");
        site.world.fire("apart");
        site.world.run(3);
        site.assert("apart", "no_page_due", "The time interval noon muted it.");
        site.fire_for("apart", 0);
        site.assert("apart", "no_page_due", "The time interval noon muted it.");
    }
}

#[test]
fn an_alert_that_falls_to_an_empty_receiver_is_missed() {
    let routes = vec![route("name=a", "team"), route("name=noise", "null")];
    for mut site in sites(routing("null", routes), Answer::Ok) {
        site.world.fire("noise");
        site.fire_for("b", 10 * MINUTE);
        site.assert("b", "missed", "only to null (no integrations)");
        site.assert("noise", "no_page_due", "to no pager");
        assert_eq!(site.world.sidecar.sent, []);
    }
}

#[test]
fn a_page_from_before_the_upgrade_counts_while_no_alertmanager_can_be_read() {
    for mut site in sites(config("slack"), Answer::Ok) {
        site.world.sidecar.handle(Input::Delivery(DeliveryInput::HasOutcomes(false)));
        site.world.fire("a");
        site.world.run(15);
        site.world.kill_alertmanagers();
        site.world.kill_sidecar();
        site.world.confirm();
        let paged = if site.setup == Setup::Log { "paged" } else { "probably_paged" };
        site.assert("a", paged, "team (webhook)");
    }
}
