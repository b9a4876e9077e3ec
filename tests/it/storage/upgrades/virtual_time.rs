//! The exact state after recovery, and what follows from it. Time continues from the fixture's last
//! record.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use tocsin::daemon::{merge_set_aside, recover};
use tocsin::engine::{
    Cluster, DeliveryInput, Engine, EntryDefinition, Input, Loader, Plan, Scheduled, StoreLimits,
    VirtualRun,
};
use tocsin::journal::{Disk, Epoch, Options, unreadable_files};
use tocsin::model::{
    Alert, ChangeOutcome, DeliveryOutcome, Destination, ForwardOutcome, LabelSet, NameValidation,
    Notification, Timestamp,
};

use super::unreadable::set_aside;
use super::{ACKNOWLEDGED, FIRING, Fixture, UNACKNOWLEDGED, sorted};

pub(super) const MINUTE: Duration = Duration::from_mins(1);
/// Longer than a restored alert waits to be resent.
pub(super) const SETTLED: Duration = Duration::from_mins(17);

fn labels(name: &str) -> LabelSet {
    [("alertname", name)].into_iter().collect()
}

pub(super) fn recovered(fixture: Fixture) -> Engine {
    let directory = tempfile::tempdir().expect("a directory");
    let storage = fixture.unpack(directory.path());
    let recovered =
        recover(Disk::in_storage(&storage), Options::default(), &StoreLimits::default(), None);
    let recovered = recovered.expect("a journal");
    assert_eq!(recovered.journal.stats().damaged_files, 0);
    assert_eq!(unreadable_files(&storage), [] as [&Path; 0]);
    recovered.engine
}

/// A running engine. Its receivers accept everything.
pub(super) struct Running {
    pub(super) engine: Engine,
    pub(super) now: Timestamp,
    responses: Scheduled,
    records: Vec<Vec<u8>>,
    sent: Vec<String>,
    /// The summary of each firing alert that was notified.
    pub(super) summaries: Vec<String>,
    /// With true if it accepts requests.
    pub(super) alertmanager: Option<(Destination, bool)>,
}

impl Running {
    fn new(engine: Engine, now: Timestamp) -> Self {
        let (responses, records, sent, summaries) = Default::default();
        Self { engine, now, responses, records, sent, summaries, alertmanager: None }
    }

    pub(super) fn start(engine: Engine) -> Self {
        let stopped_at = engine.ran_until();
        let mut running = Self::new(engine, stopped_at + MINUTE);
        running.handle(Input::Delivery(DeliveryInput::Started {
            cluster: Cluster::default(),
            stopped_at,
        }));
        running
    }

    fn handle(&mut self, event: Input) {
        let handled = self.submit(event);
        if let Some((destination, true)) = self.alertmanager.clone()
            && !handled.accepted.is_empty()
        {
            let outcomes = handled.accepted.iter().map(|alert| ForwardOutcome {
                id: alert.id,
                sequence: alert.sequence,
                change: alert.change,
                outcome: ChangeOutcome::Delivered,
            });
            self.handle(Input::Outcomes {
                destination,
                outcomes: outcomes.collect(),
                notifies: true,
            });
        }
    }

    fn resend(&mut self, names: &[&str]) {
        let alerts = names.iter().map(|name| self.stored(name)).collect();
        self.handle(Input::Alerts { alerts, path: None });
    }

    fn resolve(&mut self, name: &str) {
        let alerts = vec![Alert { ends_at: self.now, ..self.stored(name) }];
        self.handle(Input::Alerts { alerts, path: None });
    }

    pub(super) fn set_group_interval(&mut self, interval: Duration) {
        let mut definition = self.engine.delivery().plan().expect("a plan").definition().clone();
        definition.routes[0].group_interval = Some(interval);
        self.handle(Input::PlanApplied(Plan::new(definition).expect("a plan").into()));
    }

    fn stored(&self, name: &str) -> Alert {
        Alert::clone(&self.engine.alerts().get(&labels(name)).expect("a stored alert").alert)
    }

    /// Lets time pass, and returns the notifications sent. Those under a backup key end in its
    /// label.
    pub(super) fn run_for(&mut self, duration: Duration) -> Vec<String> {
        let end = self.now + duration;
        while self.now < end {
            self.run_until(self.now + Duration::from_secs(1));
            if let Some((destination, accepted)) = self.alertmanager.clone() {
                self.handle(Input::Attempted { destination, accepted });
            }
        }
        assert!(
            self.engine.ledger().balance().is_balanced()
                && self.engine.delivery().balance().is_balanced()
        );
        sorted(std::mem::take(&mut self.sent))
    }
}

impl VirtualRun for Running {
    fn parts(&mut self) -> (&mut Engine, &mut Timestamp, &mut Scheduled) {
        (&mut self.engine, &mut self.now, &mut self.responses)
    }

    fn deliver(&mut self, notification: Notification) {
        let mark = notification.group_labels.get("tocsin");
        let mark = mark.map(|mark| format!(" {mark}")).unwrap_or_default();
        let receiver = &notification.integration.receiver;
        for alert in notification.alerts.iter() {
            let status = if notification.is_resolved(alert) { "resolved" } else { "firing" };
            self.sent.push(format!("{receiver} {status} {}{mark}", alert.name()));
            if !notification.is_resolved(alert) {
                self.summaries.push(alert.summary().to_owned());
            }
        }
        self.responses.respond(self.now, notification.delivery, DeliveryOutcome::Delivered(None));
    }

    fn append_record(&mut self, record: Vec<u8>) {
        self.records.push(record);
    }
}

pub(super) fn firing(engine: &Engine) -> Vec<&str> {
    let firing =
        engine.alerts().iter().filter(|stored| !stored.alert.is_resolved_at(engine.ran_until()));
    sorted(firing.map(|stored| stored.alert.name()))
}

fn silences(engine: &Engine) -> Vec<&str> {
    sorted(engine.delivery().silences().iter().map(|(silence, _)| silence.comment.as_str()))
}

#[test]
fn nothing_is_lost() {
    for fixture in Fixture::all("always") {
        let engine = recovered(fixture);
        assert_eq!(firing(&engine), FIRING);
        assert_eq!(silences(&engine), fixture.silences());
        for stored in engine.alerts().iter() {
            assert_eq!(stored.alert.annotations.get("summary"), Some(stored.alert.name()));
        }
        // Unforwarded, Unnotified, and the resolve of Resolving.
        let balance = engine.ledger().balance();
        assert_eq!((balance.accepted, balance.pending), (11, 3));
        // Notified, Acknowledged, Closed, Resolving, Unforwarded, and Moved for both receivers.
        assert_eq!(engine.delivery().nflog().sorted().len(), 7);
    }
}

#[test]
fn only_pending_notifications_are_sent() {
    for fixture in Fixture::sampled("always") {
        let mut running = Running::start(recovered(fixture));
        running.resend(&FIRING);
        assert_eq!(running.run_for(SETTLED), ["team firing Unnotified", "team resolved Resolving"]);
        assert_eq!(running.engine.delivery().balance().pending, 0);
        // The route to `database` was removed after it had been notified.
        running.resolve("Moved");
        assert_eq!(running.run_for(MINUTE), ["database resolved Moved", "team resolved Moved"]);
    }
}

/// Starts on an escalation fixture. Returns when its last record was written, too.
fn start_escalation(engine: Engine) -> (Running, Timestamp) {
    let stopped_at = engine.ran_until();
    let all = sorted([&UNACKNOWLEDGED[..], &ACKNOWLEDGED].concat());
    assert_eq!(firing(&engine), all);
    let mut running = Running::start(engine);
    running.resend(&all);
    (running, stopped_at)
}

/// That includes Unacknowledged and Refired, which the release that stored them did not page again.
#[test]
#[ignore = "slow"]
fn an_upgrade_makes_no_page_due_and_escalation_clocks_keep_running() {
    for fixture in Fixture::sampled("escalation") {
        let (mut running, stopped_at) = start_escalation(recovered(fixture));
        assert_eq!(running.run_for(MINUTE), ["team firing Undelivered"]);

        // The fixture's groups flush every second, which is costly for a whole hour.
        running.set_group_interval(MINUTE);
        assert_eq!(running.run_for(MINUTE * 55), [""; 0]);
        running.set_group_interval(Duration::from_secs(1));

        // The clocks started in the last minute before the stop, and run for 1h.
        let until_due = (stopped_at + MINUTE * 59).since(running.now);
        assert_eq!(running.run_for(until_due), [""; 0]);
        let escalated = UNACKNOWLEDGED.map(|name| format!("manager firing {name}"));
        assert_eq!(running.run_for(MINUTE + Duration::from_secs(2)), escalated);
        assert_eq!(running.run_for(MINUTE * 5), [""; 0]);
    }
}

#[test]
#[ignore = "slow"]
fn escalations_from_before_an_upgrade_are_resolved() {
    for fixture in Fixture::sampled("escalation") {
        let (mut running, _) = start_escalation(recovered(fixture));
        running.run_for(MINUTE);
        for (name, to) in [
            ("Escalated", "lead"),
            ("EscalatedLater", "lead"),
            ("EscalatedAcknowledged", "lead"),
            ("Undelivered", "backup"),
        ] {
            running.resolve(name);
            let resolved = [to, "team"].map(|receiver| format!("{receiver} resolved {name}"));
            assert_eq!(running.run_for(MINUTE), resolved);
        }
    }
}

/// Starts on a backup fixture as the daemon does: with a plan that has a backup name. Since
/// 0.2.0 that name is stored.
fn start_backup(fixture: Fixture, is_back: bool) -> Running {
    let engine = recovered(fixture);
    assert_eq!(firing(&engine), ["Forwarded", "Incident"]);
    assert_eq!(engine.ledger().balance().pending, 1);
    let destination = engine.ledger().balances().next().expect("an Alertmanager").0.clone();
    let mut definition = engine.delivery().plan().expect("a plan").definition().clone();
    definition.options.fallback_name.get_or_insert_with(|| "new".into());
    definition.entries = vec![EntryDefinition::new(destination.set, &[], NameValidation::Utf8)];
    let mut running = Running::start(engine);
    running.handle(Input::PlanApplied(Plan::new(definition).expect("a plan").into()));
    running.handle(Input::Destinations(vec![destination.clone()]));
    running.alertmanager = Some((destination, is_back));
    running.resend(&["Forwarded", "Incident"]);
    running
}

/// The resolves of both incidents, under the name in the fixture's `fallback-name`.
fn resolves_under_stored_name(fixture: Fixture) -> Vec<String> {
    let directory = tempfile::tempdir().expect("a directory");
    let name = std::fs::read_to_string(fixture.unpack(directory.path()).join("fallback-name"));
    let name = name.expect("the fallback's name");
    let resolve = |alert| format!("team resolved {alert} fallback:{}", name.trim());
    ["Forwarded", "Incident"].map(resolve).into()
}

#[test]
#[ignore = "slow"]
fn an_open_backup_incident_is_resolved_under_its_old_key() {
    for fixture in Fixture::sampled("fallback") {
        let mut running = start_backup(fixture, true);
        assert_eq!(running.run_for(SETTLED), [""; 0]);
        let resolved = if fixture.is_before_0_2() {
            vec!["team resolved Incident".to_owned()]
        } else {
            resolves_under_stored_name(fixture)
        };
        running.resolve("Incident");
        running.resolve("Forwarded");
        assert_eq!(running.run_for(MINUTE), resolved);
        assert_eq!(running.run_for(SETTLED), [""; 0]);
    }
}

#[test]
fn an_outage_that_outlasts_the_upgrade_opens_new_incidents_and_resolves_all() {
    for fixture in Fixture::sampled("fallback").filter(|fixture| fixture.is_before_0_2()) {
        let mut running = start_backup(fixture, false);
        let opened = ["team firing Forwarded fallback:new", "team firing Incident fallback:new"];
        assert_eq!(running.run_for(SETTLED), opened);
        running.resolve("Incident");
        running.resolve("Forwarded");
        let resolved = [
            "team resolved Forwarded fallback:new",
            "team resolved Incident",
            "team resolved Incident fallback:new",
        ];
        assert_eq!(running.run_for(SETTLED), resolved);
    }
}

#[test]
fn an_outage_that_outlasts_the_upgrade_keeps_its_own_incidents() {
    for fixture in Fixture::sampled("fallback").filter(|fixture| !fixture.is_before_0_2()) {
        let mut running = start_backup(fixture, false);
        assert_eq!(silences(&running.engine), ["HandedOver"]);
        assert_eq!(running.run_for(SETTLED), [""; 0]);
        running.resolve("Incident");
        running.resolve("Forwarded");
        assert_eq!(running.run_for(MINUTE), resolves_under_stored_name(fixture));
    }
}

/// The latest snapshot of a fixture and the records after it.
fn contents(fixture: Fixture) -> (Vec<u8>, Vec<Vec<u8>>) {
    let directory = tempfile::tempdir().expect("a directory");
    let files = Disk::in_storage(&fixture.unpack(directory.path()));
    let stretch = Epoch::newest(&files).expect("a journal");
    let (mut snapshot, mut records) = (Vec::new(), Vec::new());
    stretch
        .snapshot()
        .expect("a file")
        .expect("a snapshot")
        .read_to_end(&mut snapshot)
        .expect("its bytes");
    let keep = |record: &[u8]| {
        records.push(record.to_vec());
        true
    };
    stretch.records(keep).expect("its records");
    (snapshot, records)
}

/// Recovers from the fixture's journal, followed by the records of `running`.
fn after_crash(fixture: Fixture, running: &Running) -> Engine {
    let (snapshot, records) = contents(fixture);
    let mut loader = Loader::restore(StoreLimits::default(), &snapshot[..]).expect("a snapshot");
    for record in records.iter().chain(&running.records) {
        loader.replay(record).expect("a record");
    }
    loader.finish()
}

#[test]
#[ignore = "slow"]
fn a_crash_before_the_first_new_snapshot_repeats_nothing() {
    for fixture in Fixture::sampled("always") {
        let mut running = Running::start(recovered(fixture));
        running.resend(&FIRING);
        assert_eq!(running.run_for(SETTLED).len(), 2);

        let mut running = Running::start(after_crash(fixture, &running));
        running.resend(&FIRING);
        assert_eq!(running.run_for(SETTLED), [""; 0]);
    }
    for fixture in Fixture::sampled("escalation") {
        let (mut running, _) = start_escalation(recovered(fixture));
        assert_eq!(running.run_for(MINUTE).len(), 1);

        let (mut running, _) = start_escalation(after_crash(fixture, &running));
        assert_eq!(running.run_for(SETTLED), [""; 0]);
    }
}

#[test]
#[ignore = "slow"]
fn corrupt_version_1_data_does_not_panic() {
    let mut random = fastrand::Rng::with_seed(1);
    let mut results = BTreeSet::new();
    for ending in ["clean", "killed"] {
        let (snapshot, records) =
            contents(Fixture { release: "e485d82", scenario: "always", ending });
        for _ in 0..200 {
            let mut parts = [std::slice::from_ref(&snapshot), &records].concat();
            let part = &mut parts[random.usize(..=records.len())];
            let offset = random.usize(1..part.len());
            part[offset] = random.u8(..);
            let loaded =
                Loader::restore(StoreLimits::default(), &parts[0][..]).and_then(|mut loader| {
                    parts[1..].iter().try_for_each(|record| loader.replay(record).map(drop))?;
                    Ok(loader.finish())
                });
            results.insert(loaded.is_ok());
        }
    }
    assert_eq!(results.len(), 2, "some changes are detected and some are not");
}

/// Merges the fixture, as a set-aside journal, into the running engine.
fn merge(running: &mut Running, fixture: Fixture) {
    let directory = tempfile::tempdir().expect("a directory");
    let storage = fixture.unpack(directory.path());
    set_aside(&storage);
    let retention = Duration::from_hours(120);
    assert_eq!(merge_set_aside(&mut running.engine, &storage, running.now, retention).len(), 1);
}

/// An engine that knows only the fixture's plan, and has run for this long since the fixture was
/// written.
fn empty_after(fixture: Fixture, duration: Duration) -> Running {
    let old = recovered(fixture);
    let mut running = Running::new(Engine::new(StoreLimits::default()), old.ran_until());
    running.handle(Input::PlanApplied(old.delivery().plan().expect("a plan").clone()));
    running.now = running.now + duration;
    running.engine.poll(running.now);
    running
}

#[test]
#[ignore = "slow"]
fn a_recent_set_aside_journal_is_restored_without_duplicates() {
    for fixture in Fixture::sampled("always") {
        let mut running = empty_after(fixture, MINUTE);
        merge(&mut running, fixture);
        assert_eq!(firing(&running.engine), FIRING);
        let mut running = Running::start(running.engine);
        running.resend(&FIRING);
        assert_eq!(running.run_for(SETTLED), ["team firing Unnotified", "team resolved Resolving"]);
    }
}

#[test]
fn a_set_aside_journal_does_not_override_newer_state() {
    for fixture in Fixture::sampled("always") {
        let mut running = Running::start(recovered(fixture));
        running.resolve("Notified");
        let alerts =
            vec![Alert { ends_at: running.now + SETTLED * 9, ..running.stored("Resolving") }];
        running.handle(Input::Alerts { alerts, path: None });
        running.run_for(MINUTE);
        let before = running.engine.snapshot().into_bytes();
        merge(&mut running, fixture);
        assert!(running.engine.snapshot().into_bytes() == before);
    }
}

#[test]
#[ignore = "slow"]
fn an_old_set_aside_journal_restores_only_what_is_pending_or_cannot_have_been_forgotten() {
    for fixture in Fixture::all("always") {
        let mut running = empty_after(fixture, Duration::from_hours(1));
        merge(&mut running, fixture);
        let mut names = Vec::from_iter(running.engine.alerts().iter().map(|it| it.alert.name()));
        names.sort_unstable();
        assert_eq!(names, ["Resolving", "Unforwarded", "Unnotified"]);
        assert_eq!(silences(&running.engine), fixture.silences());

        let mut running = empty_after(fixture, Duration::from_hours(121));
        merge(&mut running, fixture);
        assert!(running.engine.alerts().is_empty());
        assert_eq!(silences(&running.engine), [""; 0]);
    }
}
