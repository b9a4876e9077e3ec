//! A sidecar beside a Prometheus that also sends to the Alertmanagers itself. Each scenario has an
//! alert from that Prometheus, and most have one from a script, for which tocsin is the only path.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::tests::sim::{START, Sim, labels, plan, root, secs, sent};
use crate::engine::{DeliveryEvent, DirectPath, Event, Options, PlanDefinition};
use crate::model::{Alert, Destination, ForwardOutcome, LabelSet, Outcome, Refill, Timestamp};

const PROMETHEUS: &str = "http://prometheus:9090";
const BOTH: &[&str] = &["rule", "script"];
const NOTHING: [&str; 0] = [];

struct Sidecar {
    sim: Sim,
    path: DirectPath,
    alertmanagers: Vec<&'static str>,
    down: BTreeSet<&'static str>,
    restarted: BTreeSet<&'static str>,
    /// What each Alertmanager has received from tocsin since its startup. `-a` is a resolve.
    received: BTreeMap<&'static str, Vec<String>>,
}

fn destination(url: &str) -> Destination {
    Destination { set: [1; 16], url: url.into() }
}

impl Sidecar {
    fn new(alertmanagers: &[&'static str]) -> Self {
        Self::with_options(alertmanagers, Options::default())
    }

    fn with_options(alertmanagers: &[&'static str], options: Options) -> Self {
        let options = Options {
            fallback_after: Some(secs(120)),
            fallback_name: Some("eu".into()),
            ..options
        };
        let mut sidecar = Self {
            sim: Sim::new(PlanDefinition { options, ..plan(vec![root(&["name"])]) }),
            path: DirectPath {
                sender: Some(PROMETHEUS.into()),
                is_ready: true,
                ..DirectPath::default()
            },
            alertmanagers: Vec::new(),
            down: BTreeSet::new(),
            restarted: BTreeSet::new(),
            received: BTreeMap::new(),
        };
        sidecar.sim.handle(Event::PolledSender { name: Some(PROMETHEUS.into()), has_list: true });
        sidecar.list(alertmanagers);
        sidecar
    }

    /// The Alertmanager has accepted `rule`, is down from 30s on, and misses `new`.
    fn miss_a_firing(mut self) -> Self {
        self.push(&["rule"]);
        self.run(30);
        self.down.insert("a");
        self.push(&["rule", "new"]);
        self.run(90);
        self
    }

    fn beside_vmalert() -> Self {
        let mut sidecar = Self::new(&["a"]);
        sidecar.sim.handle(Event::PolledSender { name: Some(PROMETHEUS.into()), has_list: false });
        sidecar.poll(|path| path.listed.clear());
        sidecar
    }

    fn poll(&mut self, change: impl FnOnce(&mut DirectPath)) {
        change(&mut self.path);
        self.sim.handle(Event::Delivery(DeliveryEvent::DirectPath(Box::new(self.path.clone()))));
    }

    fn list(&mut self, urls: &[&'static str]) {
        self.poll(|path| path.listed.extend(urls.iter().map(|url| (*url).into())));
        self.restarted.extend(urls.iter().filter(|url| !self.alertmanagers.contains(url)));
        self.alertmanagers = urls.to_vec();
        self.sim.handle(Event::Destinations(urls.iter().map(|url| destination(url)).collect()));
        self.forward();
    }

    /// Prometheus's counters show no error at `a`, and a delivery at this second.
    fn lock_out(&mut self, delivered_at: Option<u64>) {
        self.down.insert("a");
        let delivered_at = delivered_at.map(|second| START + secs(second));
        self.poll(|path| path.unreached = [("a".into(), delivered_at)].into());
    }

    fn restart(&mut self, url: &'static str) {
        self.down.remove(url);
        self.restarted.insert(url);
        self.received.remove(url);
        self.forward();
    }

    /// Alerts are valid for 4m, and `-a` is a resolve.
    fn push(&mut self, names: &[&str]) {
        let now = self.sim.now;
        let alert = |name: &&str| Alert {
            labels: labels(&[("name", name.trim_start_matches('-'))]),
            annotations: LabelSet::default(),
            starts_at: now,
            ends_at: if name.starts_with('-') { now } else { now + secs(240) },
            updated_at: now,
            generator_url: if *name == "script" { "" } else { PROMETHEUS }.into(),
            timeout: false,
        };
        self.sim.handle(Event::Alerts { alerts: names.iter().map(alert).collect(), path: None });
        self.forward();
    }

    fn forward(&mut self) {
        for url in self.alertmanagers.clone() {
            let accepted = !self.down.contains(url);
            if accepted {
                self.send_backlog(url);
            }
            self.sim.handle(Event::Attempted { destination: destination(url), accepted });
        }
    }

    fn send_backlog(&mut self, url: &'static str) {
        let (destination, now) = (destination(url), self.sim.now);
        let has_restarted = self.restarted.remove(url);
        let engine = &mut self.sim.engine;
        let ids = engine
            .backlog(
                now,
                &destination,
                Timestamp::ZERO,
                if has_restarted { Refill::All } else { Refill::Nothing },
                usize::MAX,
            )
            .ids;
        let received = self.received.entry(url).or_default();
        let mut outcomes = Vec::new();
        for state in engine.batch(now, &destination, &ids, Timestamp::ZERO) {
            let sign = if state.alert.is_resolved_at(now) { "-" } else { "" };
            received.push(format!("{sign}{}", state.alert.labels.get("name").unwrap()));
            let (id, sequence, change) = (state.id, state.sequence, state.change);
            outcomes.push(ForwardOutcome { id, sequence, change, outcome: Outcome::Delivered });
        }
        self.sim.handle(Event::Outcomes { destination, outcomes, notifies: true });
    }

    /// Runs until `second`, and checks that the journal and a snapshot restore the same state.
    fn run(&mut self, second: u64) {
        while self.sim.now < START + secs(second) {
            self.sim.advance(secs(10));
            self.forward();
        }
        for _ in 0..2 {
            let mut recovered = self.sim.recovered();
            recovered.poll(self.sim.now);
            assert_eq!(recovered.delivery().coverage, self.sim.engine.delivery().coverage);
            assert_eq!(recovered.delivery().direct, self.path);
            assert_eq!(recovered.ledger().balance(), self.sim.engine.ledger().balance());
            self.sim.checkpoint();
        }
    }
}

#[test]
fn a_restarted_alertmanager_gets_only_what_prometheus_does_not_send_to_it() {
    for (is_listed, refill) in [(true, &["script"][..]), (false, BOTH)] {
        let mut sidecar = Sidecar::new(&["a"]);
        sidecar.poll(|path| path.listed.retain(|_| is_listed));
        sidecar.push(BOTH);
        sidecar.run(30);
        sidecar.restart("a");
        assert_eq!(sidecar.received["a"], refill);
    }
}

#[test]
fn a_missed_resend_is_skipped_and_pages_no_one_but_a_missed_firing_is_retried() {
    let mut sidecar = Sidecar::new(&["a"]);
    sidecar.push(BOTH);
    sidecar.run(60);
    sidecar.down.insert("a");
    sidecar.push(&["rule", "script", "new"]);
    sidecar.run(90);
    sidecar.restart("a");
    sidecar.run(600);
    assert_eq!(sidecar.received["a"], ["script", "new"]);
    assert_eq!(sidecar.sim.take_sent(), []);
}

#[test]
fn a_missed_firing_follows_the_resends_and_precedes_the_resolves() {
    for mut sidecar in [Sidecar::new(&["a"]), Sidecar::beside_vmalert()] {
        sidecar.push(&["ended"]);
        let mut sidecar = sidecar.miss_a_firing();
        sidecar.push(&["-ended"]);
        sidecar.restart("a");
        sidecar.push(&["new", "later"]);
        sidecar.run(160);
        sidecar.push(&["rule"]);
        sidecar.forward();
        assert_eq!(sidecar.received["a"], ["later", "rule"]);
        sidecar.run(190);
        assert_eq!(sidecar.received["a"], ["later", "rule", "new", "-ended"]);
        assert_eq!(sidecar.sim.take_sent(), []);
    }
}

#[test]
fn missed_firings_do_not_wait_for_each_other() {
    let mut sidecar = Sidecar::new(&["a"]);
    sidecar.down.insert("a");
    sidecar.push(&["rule", "new"]);
    sidecar.restart("a");
    assert_eq!(sidecar.received["a"], ["rule", "new"]);
}

#[test]
fn a_missed_firing_waits_2_minutes_however_often_alertmanager_restarts() {
    let mut sidecar = Sidecar::new(&["a"]).miss_a_firing();
    for second in [120, 160, 200] {
        sidecar.restart("a");
        sidecar.push(&["new"]);
        sidecar.run(second);
        assert_eq!(sidecar.received["a"], NOTHING);
    }
    sidecar.run(210);
    assert_eq!(sidecar.received["a"], ["new"]);
    sidecar.run(600);
    assert_eq!(sidecar.sim.take_sent(), []);
}

#[test]
fn a_held_firing_pages_the_backup_if_alertmanager_never_accepts_it() {
    let mut sidecar = Sidecar::new(&["a"]).miss_a_firing();
    for second in [150, 200, 260] {
        sidecar.restart("a");
        sidecar.down.insert("a");
        sidecar.run(second);
    }
    assert_eq!(sidecar.sim.take_sent(), [sent(220, &["new"])]);
}

#[test]
fn a_held_firing_stays_stranded_and_is_sent_before_it_times_out() {
    let mut sidecar = Sidecar::new(&["a"]).miss_a_firing();
    sidecar.run(180);
    sidecar.restart("a");
    sidecar.run(200);
    assert_eq!(sidecar.received["a"], NOTHING);
    assert_eq!(sidecar.sim.engine.delivery().coverage.as_ref().unwrap().stranded().len(), 1);
    sidecar.run(210);
    assert_eq!(sidecar.received["a"], ["new"]);
}

#[test]
fn a_restart_of_tocsin_ends_the_wait_of_a_missed_firing() {
    let mut sidecar = Sidecar::new(&["a"]).miss_a_firing();
    sidecar.restart("a");
    assert_eq!(sidecar.received["a"], NOTHING);
    sidecar.sim.kill();
    sidecar.restart("a");
    assert_eq!(sidecar.received["a"], ["new"]);
}

#[test]
fn the_resolve_of_a_held_firing_takes_its_place() {
    let mut sidecar = Sidecar::new(&["a"]).miss_a_firing();
    sidecar.restart("a");
    sidecar.push(&["-new"]);
    sidecar.run(250);
    sidecar.push(&["rule"]);
    sidecar.run(270);
    assert_eq!(sidecar.received["a"], ["rule", "-new"]);
    assert_eq!(sidecar.sim.take_sent(), []);
}

#[test]
fn the_alerts_of_vmalert_are_not_replayed_but_page_in_any_outage() {
    let mut sidecar = Sidecar::beside_vmalert();
    sidecar.push(BOTH);
    sidecar.restart("a");
    assert_eq!(sidecar.received["a"], ["script"]);
    sidecar.down.insert("a");
    sidecar.poll(|path| path.is_ready = false);
    sidecar.run(180);
    assert!(sidecar.sim.take_sent().contains(&sent(120, &["rule"])));
}

#[test]
fn a_firing_that_a_peer_has_accepted_waits_for_its_resend() {
    let mut sidecar = Sidecar::new(&["a", "b"]);
    sidecar.down.insert("b");
    sidecar.push(BOTH);
    sidecar.run(30);
    sidecar.restart("b");
    sidecar.run(60);
    assert_eq!(sidecar.sim.engine.ledger().balance().pending, 0);
    sidecar.push(&["rule"]);
    assert_eq!(sidecar.received["b"], ["script", "rule"]);
}

#[test]
fn a_missed_resolve_waits_for_the_resends_or_for_15_minutes() {
    for is_resent in [true, false] {
        let mut sidecar = Sidecar::new(&["a"]);
        sidecar.push(&["rule", "ended"]);
        sidecar.run(30);
        sidecar.down.insert("a");
        sidecar.push(&["-ended"]);
        sidecar.restart("a");
        sidecar.run(600);
        assert_eq!(sidecar.received["a"], NOTHING);
        if is_resent {
            sidecar.push(&["rule"]);
            sidecar.run(620);
            assert_eq!(sidecar.received["a"], ["rule", "-ended"]);
        } else {
            sidecar.run(930);
            assert_eq!(sidecar.received["a"], ["-ended"]);
        }
    }
}

#[test]
fn an_alert_that_a_new_alertmanager_lacks_is_not_stranded() {
    let mut sidecar = Sidecar::new(&["a"]);
    sidecar.push(BOTH);
    sidecar.list(&["a", "b"]);
    sidecar.list(&["b"]);
    sidecar.run(600);
    assert_eq!(sidecar.received["b"], ["script"]);
    assert_eq!(sidecar.sim.take_sent(), []);
}

#[test]
fn an_accepted_alert_waits_while_prometheus_starts_and_for_its_new_list() {
    for (has_moved, pages) in [(true, vec![]), (false, vec![sent(300, &["rule"])])] {
        let mut sidecar = Sidecar::new(&["a"]);
        sidecar.push(BOTH);
        sidecar.down.insert("a");
        sidecar.poll(|path| path.is_ready = false);
        sidecar.run(180);
        assert_eq!(sidecar.sim.take_sent(), [sent(120, &["script"])]);
        sidecar.poll(|path| path.is_ready = true);
        sidecar.run(190);
        sidecar.push(&["rule"]);
        sidecar.run(200);
        if has_moved {
            sidecar.list(&["b"]);
        }
        sidecar.run(310);
        assert_eq!(sidecar.sim.take_sent(), pages);
    }
}

#[test]
fn a_restored_alert_that_expired_while_prometheus_started_also_waits_for_the_new_list() {
    for (has_moved, pages) in [(true, vec![]), (false, vec![sent(420, &["rule"])])] {
        let options = Options { confirms: true, ..Options::default() };
        let mut sidecar = Sidecar::with_options(&["a"], options);
        sidecar.push(&["rule"]);
        sidecar.run(60);
        sidecar.down.insert("a");
        sidecar.sim.kill();
        sidecar.poll(|path| path.is_ready = false);
        sidecar.run(300);
        sidecar.poll(|path| path.is_ready = true);
        sidecar.push(&["rule"]);
        sidecar.run(340);
        if has_moved {
            sidecar.list(&["b"]);
        }
        sidecar.run(430);
        assert_eq!(sidecar.sim.take_sent(), pages);
    }
}

#[test]
fn an_alert_that_no_one_has_accepted_pages_although_prometheus_is_not_ready() {
    let mut sidecar = Sidecar::new(&["a"]);
    sidecar.down.insert("a");
    sidecar.push(&["rule"]);
    sidecar.poll(|path| path.is_ready = false);
    sidecar.run(180);
    assert_eq!(sidecar.sim.take_sent(), [sent(120, &["rule"])]);
}

#[test]
fn a_lockout_pages_only_for_the_script_until_prometheus_fails_too() {
    let mut sidecar = Sidecar::new(&["a"]);
    sidecar.lock_out(None);
    sidecar.push(BOTH);
    sidecar.run(10);
    sidecar.lock_out(Some(10));
    sidecar.run(150);
    sidecar.sim.kill();
    sidecar.lock_out(None);
    sidecar.push(BOTH);
    sidecar.run(200);
    sidecar.poll(|path| path.unreached.clear());
    sidecar.run(210);
    assert_eq!(sidecar.sim.take_sent(), [sent(120, &["script"]), sent(200, &["rule"])]);
}

#[test]
fn a_delivery_from_before_the_push_spares_an_alert_for_2_minutes_at_most() {
    let mut sidecar = Sidecar::new(&["a"]);
    sidecar.lock_out(Some(0));
    sidecar.run(300);
    sidecar.push(&["rule"]);
    sidecar.run(450);
    assert_eq!(sidecar.sim.take_sent(), [sent(420, &["rule"])]);
}
