//! A random day of one cluster peer, with its journal and history on disk. Receivers fail, alerts
//! time out, another peer notifies, users add silences and reload, and the process is paused and
//! killed.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use crate::config::AlertmanagerFile;
use crate::engine::{
    Action, Cluster, DeliveryInput, Engine, Input, Options, Plan, PlanDefinition, ReportLevel,
    Scheduled, StoreLimits, VirtualRun,
};
use crate::history::{History, HistoryEvent, Settings};
use crate::journal::{self, Disk, Journal};
use crate::model::{
    Alert, DeliveryOutcome, FailureReason, LogEntry, MatcherMode, Notification, NotifiedBy,
};
use crate::seeds;

#[tokio::test]
#[ignore = "slow"]
async fn the_journal_reproduces_the_history_and_rebuilds_a_damaged_one() {
    for seed in seeds::up_to(3) {
        let directory = tempfile::tempdir().unwrap();
        let storage = directory.path();
        let mut instance = Instance::new(storage, seed);
        while instance.now < at(24 * 60) {
            instance.step();
        }
        instance.journal.all_durable().await;
        instance.history.stop();
        let read = || {
            HistoryReader::open(None, storage)
                .unwrap()
                .last(Duration::from_hours(25), WARM_UP)
                .unwrap()
        };
        let mut recorded = read();
        let found = check(&recorded, storage).unwrap();
        assert!(found.causes.is_empty(), "seed {seed}: {}", found.report(true).plain());
        assert_eq!(found.checked, Some((instance.sent, 0)));
        assert!(
            instance.sent > 100 && recorded.notifications.len() > instance.sent,
            "the peer has notified too"
        );

        std::fs::write(storage.join("history.db"), "damaged".repeat(1000)).unwrap();
        let rebuilt = history(storage);
        while crate::history::recorded_until(storage) < Some(recorded.until) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        rebuilt.stop();
        assert_eq!(check(&read(), storage).unwrap().checked, Some((instance.sent, 0)));

        let ended = recorded.notifications.iter_mut().find(|notification| notification.has_ended);
        ended.unwrap().alerts[0].1 ^= true;
        assert_eq!(
            check(&recorded, storage).unwrap().causes.len(),
            2,
            "one is missing on each side"
        );
    }
}

fn history(storage: &Path) -> History {
    let directory = storage.to_owned();
    let time = Duration::from_hours(24 * 365 * 100);
    let settings = Settings {
        directory,
        retention_time: time,
        retention_bytes: 1 << 30,
        rebuild_memory_bytes: usize::MAX,
        clock: || at(48 * 60),
    };
    History::start(&settings, Rules::default(), false).unwrap()
}

fn plan(group_by: &str) -> Input {
    let yaml = format!(
        "route: {{receiver: a, group_by: [{group_by}], repeat_interval: 1h, routes: \
         [{{receiver: b, continue: true}}, {{matchers: [alertname=~A.], continue: true}}, {{matchers: [alertname=A2]}}]}}\n\
         inhibit_rules: [{{source_matchers: [alertname=A0], target_matchers: [alertname=A1], equal: [instance]}}]\n\
         receivers: [{{name: a, webhook_configs: [{{url: 'http://a/'}}]}}, \
         {{name: b, webhook_configs: [{{url: 'http://b/'}}, {{url: 'http://c/', send_resolved: false}}]}}]\n"
    );
    let file = AlertmanagerFile::parse(Path::new("a.yml"), &yaml, MatcherMode::default()).unwrap();
    Input::PlanApplied(Arc::new(
        Plan::new(PlanDefinition::from_config(&file, Options::default())).unwrap(),
    ))
}

struct Instance {
    random: fastrand::Rng,
    now: Timestamp,
    engine: Engine,
    /// The peer at position 0. Half of its log entries arrive.
    peer: Peer,
    journal: Journal,
    history: History,
    /// The last snapshot, and the records since.
    durable: (Vec<u8>, Vec<Vec<u8>>),
    scheduled: Scheduled,
    /// When each firing alert started.
    firing: BTreeMap<usize, Timestamp>,
    /// How many notifications were sent.
    sent: usize,
}

impl Instance {
    fn new(storage: &Path, seed: u64) -> Self {
        let recovery =
            Journal::recover(Disk::in_storage(storage), journal::Options::default()).unwrap();
        let [engine, peer] = [(); 2].map(|()| Engine::new(StoreLimits::default()));
        let mut instance = Self {
            random: fastrand::Rng::with_seed(seed),
            now: NOON,
            durable: (engine.snapshot().into_bytes(), Vec::new()),
            engine,
            peer: Peer {
                engine: peer,
                now: NOON,
                scheduled: Scheduled::default(),
                gossip: Vec::new(),
            },
            journal: recovery.finish().unwrap().0,
            history: history(storage),
            scheduled: Scheduled::default(),
            firing: BTreeMap::new(),
            sent: 0,
        };
        instance.start();
        instance.send_to_both(plan("alertname"));
        instance
    }

    fn start(&mut self) {
        self.engine = Engine::restore(StoreLimits::default(), &self.durable.0[..]).unwrap();
        for record in &self.durable.1 {
            self.engine.replay(record).unwrap();
        }
        self.engine.set_report_level(ReportLevel::Changes);
        self.scheduled.0.clear();
        let cluster = Cluster { position: 1, ..Cluster::default() };
        let stopped_at = self.engine.ran_until();
        self.submit(Input::Delivery(DeliveryInput::Started { cluster, stopped_at }));
    }

    fn random_delay(&mut self, seconds: u64) -> Duration {
        Duration::from_nanos(self.random.u64(1..seconds * 1_000_000_000))
    }

    /// Simulates a minute or two.
    fn step(&mut self) {
        let end = self.now + self.random_delay(150);
        self.advance(end);
        let downtime = self.random_delay(600);
        match self.random.u8(..150) {
            0 => self.send_to_both(plan("alertname")),
            1 => self.send_to_both(plan("instance")),
            2..5 => self.silence(),
            5..8 => {
                self.now = self.now + downtime;
                self.start();
            }
            8 => {
                self.now = self.now + downtime;
                self.submit(Input::Delivery(DeliveryInput::Gap(downtime)));
            }
            _ => {}
        }
        let alerts = (0..18).filter_map(|number| self.evaluate(number)).collect();
        self.send_to_both(Input::Alerts { alerts, path: None });
        if self.random.u8(..) == 0 {
            let snapshot = self.engine.snapshot().into_bytes();
            self.durable = (snapshot.clone(), Vec::new());
            self.journal.snapshot(Box::new(move |out| out.write_all(&snapshot)));
        }
    }

    fn evaluate(&mut self, number: usize) -> Option<Alert> {
        let now = self.now;
        let later = self.now + Duration::from_mins(4);
        let (starts_at, ends_at) = match self.random.u8(..100) {
            0..2 => (*self.firing.entry(number).or_insert(now), later),
            2..7 => (self.firing.remove(&number)?, now),
            7..20 => return None,
            _ => (*self.firing.get(&number)?, later),
        };
        let labels =
            [("alertname", format!("A{}", number / 3)), ("instance", (number % 3).to_string())];
        let (labels, (annotations, generator_url)) =
            (labels.into_iter().collect(), Default::default());
        Some(Alert {
            labels,
            annotations,
            starts_at,
            ends_at,
            updated_at: now,
            generator_url,
            timeout: false,
        })
    }

    fn silence(&mut self) {
        let value = self.random.u8(..3).to_string().into();
        let matcher_sets =
            vec![vec![SilenceMatcher { kind: MatchType::Equal, name: "instance".into(), value }]]
                .into();
        let silence = Box::new(Silence {
            matcher_sets,
            ends_at: self.now + self.random_delay(7200),
            ..Silence::default()
        });
        self.send_to_both(Input::SilenceSet {
            silence,
            new_id: self.now.to_rfc3339_millis().into(),
        });
    }

    fn advance(&mut self, end: Timestamp) {
        while self.now < end {
            let next = self.peer.next_event_at().map_or(end, |next| next.min(end)).max(self.now);
            self.run_until(next);
            self.peer.run_until(next);
            for event in std::mem::take(&mut self.peer.gossip) {
                if self.random.bool() {
                    self.schedule(event);
                }
            }
        }
    }

    fn schedule(&mut self, event: DeliveryInput) {
        let at = self.now + self.random_delay(20);
        self.scheduled.add(at, event);
    }

    fn send_to_both(&mut self, event: Input) {
        self.peer.run_until(self.now);
        self.peer.submit(event.clone());
        self.submit(event);
    }
}

impl VirtualRun for Instance {
    fn parts(&mut self) -> (&mut Engine, &mut Timestamp, &mut Scheduled) {
        (&mut self.engine, &mut self.now, &mut self.scheduled)
    }

    fn deliver(&mut self, notification: Notification) {
        self.sent += usize::from(notification.attempt == 1);
        let error = "503".to_owned();
        let reason = FailureReason::ServerError;
        let unconfirmed = self.random.bool();
        let outcome = match self.random.u8(..) {
            0..25 => DeliveryOutcome::Retry { error, reason, unconfirmed, after: None },
            25..40 => DeliveryOutcome::Failed { error, reason, unconfirmed },
            _ => DeliveryOutcome::Delivered(None),
        };
        self.schedule(DeliveryInput::Finished { delivery: notification.delivery, outcome });
    }

    fn append_record(&mut self, record: Vec<u8>) {
        self.journal.append_later(record.clone());
        self.durable.1.push(record);
    }

    fn report(&mut self) {
        let reports = self.engine.take_reports().into_iter();
        self.history
            .record(reports.map(|(at, report)| HistoryEvent::new(at, report, &Rules::default())));
    }
}

/// Its receivers accept everything at once.
struct Peer {
    engine: Engine,
    now: Timestamp,
    scheduled: Scheduled,
    gossip: Vec<DeliveryInput>,
}

impl VirtualRun for Peer {
    fn parts(&mut self) -> (&mut Engine, &mut Timestamp, &mut Scheduled) {
        (&mut self.engine, &mut self.now, &mut self.scheduled)
    }

    fn deliver(&mut self, notification: Notification) {
        self.scheduled.respond(self.now, notification.delivery, DeliveryOutcome::Delivered(None));
    }

    fn act(&mut self, action: Action) {
        if let Action::GossipEntry(key, entry) = action {
            let entry = LogEntry { by: NotifiedBy::Peer, ..entry };
            self.gossip.push(DeliveryInput::PeerEntry { key, entry });
        }
    }
}
