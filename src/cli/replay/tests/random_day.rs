//! A day of a cluster's member, with its journal and its history on disk. Services fail, alerts time out, a peer notifies,
//! people silence and reload, the process stands still and is killed.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use crate::config::AlertmanagerFile;
use crate::engine::{
    Action, Cluster, DeliveryEvent, Detail, Engine, Event, Options, Plan, PlanDefinition,
    StoreLimits,
};
use crate::history::{Fact, History, Settings};
use crate::journal::{self, Disk, Journal};
use crate::model::{Alert, DeliveryOutcome, FailureReason, LogEntry, MatcherMode, NotifiedBy};

#[tokio::test]
async fn is_reproduced_to_the_letter_and_a_lost_history_with_it() {
    for seed in 0..3 {
        let directory = tempfile::tempdir().unwrap();
        let storage = directory.path();
        let mut member = Member::new(storage, seed);
        while member.now < at(24 * 60) {
            member.live();
        }
        member.journal.all_durable().await;
        member.history.stop();
        let read = || {
            Recording::open(None, storage).unwrap().last(Duration::from_hours(25), BEFORE).unwrap()
        };
        let mut recorded = read();
        let found = check(&recorded, storage).unwrap();
        assert!(found.causes.is_empty(), "seed {seed}: {}", found.text(true, report::plain));
        assert_eq!(found.checked, Some((member.sent, 0)));
        assert!(
            member.sent > 100 && recorded.notifications.len() > member.sent,
            "the peer has notified too"
        );

        std::fs::write(storage.join("history.db"), "damaged".repeat(1000)).unwrap();
        let anew = history(storage);
        while crate::history::recorded_until(storage) < Some(recorded.until) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        anew.stop();
        assert_eq!(check(&read(), storage).unwrap().checked, Some((member.sent, 0)));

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
    let (directory, time) = (storage.to_owned(), Duration::from_hours(24 * 365 * 100));
    let settings =
        Settings { directory, time, bytes: 1 << 30, memory: usize::MAX, clock: || at(48 * 60) };
    History::start(&settings, Rules::default(), false).unwrap()
}

fn plan(group_by: &str) -> Event {
    let yaml = format!(
        "route: {{receiver: a, group_by: [{group_by}], repeat_interval: 1h, routes: \
         [{{receiver: b, continue: true}}, {{matchers: [alertname=~A.], continue: true}}, {{matchers: [alertname=A2]}}]}}\n\
         inhibit_rules: [{{source_matchers: [alertname=A0], target_matchers: [alertname=A1], equal: [instance]}}]\n\
         receivers: [{{name: a, webhook_configs: [{{url: 'http://a/'}}]}}, \
         {{name: b, webhook_configs: [{{url: 'http://b/'}}, {{url: 'http://c/', send_resolved: false}}]}}]\n"
    );
    let file = AlertmanagerFile::parse(Path::new("a.yml"), &yaml, MatcherMode::default()).unwrap();
    Event::PlanApplied(Arc::new(
        Plan::new(PlanDefinition::from_config(&file, Options::default())).unwrap(),
    ))
}

struct Member {
    random: fastrand::Rng,
    now: Timestamp,
    engine: Engine,
    /// It comes first, and half of what it has notified gets through.
    peer: Engine,
    journal: Journal,
    history: History,
    /// The last snapshot, and the records since.
    kept: (Vec<u8>, Vec<Vec<u8>>),
    /// What is on its way to us, by when it comes.
    coming: BTreeMap<Timestamp, DeliveryEvent>,
    /// Since when each alert fires.
    firing: BTreeMap<usize, Timestamp>,
    /// How many notifications have left.
    sent: usize,
}

impl Member {
    fn new(storage: &Path, seed: u64) -> Self {
        let recovery =
            Journal::recover(Disk::in_storage(storage), journal::Options::default()).unwrap();
        let [engine, peer] = [(); 2].map(|()| Engine::new(StoreLimits::default()));
        let mut member = Self {
            random: fastrand::Rng::with_seed(seed),
            now: NOON,
            kept: (engine.snapshot().into_bytes(), Vec::new()),
            engine,
            peer,
            journal: recovery.finish().unwrap().0,
            history: history(storage),
            coming: BTreeMap::new(),
            firing: BTreeMap::new(),
            sent: 0,
        };
        member.start();
        member.both(plan("alertname"));
        member
    }

    fn start(&mut self) {
        self.engine = Engine::restore(StoreLimits::default(), &self.kept.0[..]).unwrap();
        for record in &self.kept.1 {
            self.engine.replay(record).unwrap();
        }
        self.engine.report(Detail::Changes);
        self.coming.clear();
        let (cluster, stopped_at) =
            (Cluster { position: 1, ..Cluster::default() }, self.engine.ran_until());
        self.handle(Event::Delivery(DeliveryEvent::Started { cluster, stopped_at }));
    }

    fn pause(&mut self, seconds: u64) -> Duration {
        Duration::from_nanos(self.random.u64(1..seconds * 1_000_000_000))
    }

    /// A minute or two.
    fn live(&mut self) {
        let end = self.now + self.pause(150);
        self.advance(end);
        let away = self.pause(600);
        match self.random.u8(..150) {
            0 => self.both(plan("alertname")),
            1 => self.both(plan("instance")),
            2..5 => self.silence(),
            5..8 => {
                self.now = self.now + away;
                self.start();
            }
            8 => {
                self.now = self.now + away;
                self.handle(Event::Delivery(DeliveryEvent::Gap(away)));
            }
            _ => {}
        }
        let alerts = (0..18).filter_map(|number| self.evaluate(number)).collect();
        self.both(Event::Alerts { alerts, path: None });
        if self.random.u8(..) == 0 {
            let snapshot = self.engine.snapshot().into_bytes();
            self.kept = (snapshot.clone(), Vec::new());
            self.journal.snapshot(Box::new(move |out| out.write_all(&snapshot)));
        }
    }

    fn evaluate(&mut self, number: usize) -> Option<Alert> {
        let (now, later) = (self.now, self.now + Duration::from_mins(4));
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
            ends_at: self.now + self.pause(7200),
            ..Silence::default()
        });
        self.both(Event::SilenceSet { silence, new_id: self.now.to_rfc3339_millis().into() });
    }

    fn advance(&mut self, end: Timestamp) {
        while self.now < end {
            let due = [
                self.coming.keys().next().copied(),
                self.engine.next_timeout(),
                self.peer.next_timeout(),
            ];
            self.now = due.into_iter().flatten().fold(end, Timestamp::min).max(self.now);
            self.run_peer();
            if let Some(event) = self.coming.first_entry().filter(|event| *event.key() <= self.now)
            {
                let event = event.remove();
                self.handle(Event::Delivery(event));
            }
            self.engine.poll(self.now);
            self.act(None);
        }
    }

    fn run_peer(&mut self) {
        self.peer.poll(self.now);
        while let Some(action) = self.peer.next_action() {
            match action {
                Action::Deliver(notification) => {
                    let (delivery, outcome) =
                        (notification.delivery, DeliveryOutcome::Delivered(None));
                    self.peer.handle(
                        self.now,
                        Event::Delivery(DeliveryEvent::Finished { delivery, outcome }),
                    );
                }
                Action::GossipEntry(key, entry) if self.random.bool() => {
                    self.comes(DeliveryEvent::PeerEntry {
                        key,
                        entry: LogEntry { by: NotifiedBy::Peer, ..entry },
                    });
                }
                _ => {}
            }
        }
    }

    fn comes(&mut self, event: DeliveryEvent) {
        let at = self.now + self.pause(20);
        self.coming.insert(at, event);
    }

    fn both(&mut self, event: Event) {
        self.peer.handle(self.now, event.clone());
        self.handle(event);
    }

    fn handle(&mut self, event: Event) {
        let record = self.engine.handle(self.now, event).record;
        self.act(record);
    }

    fn act(&mut self, record: Option<Vec<u8>>) {
        let reports = self.engine.take_reports().into_iter();
        self.history.record(reports.map(|(at, report)| Fact::new(at, report, &Rules::default())));
        for record in record.into_iter().chain(self.engine.record_requests()) {
            self.journal.append_later(record.clone());
            self.kept.1.push(record);
        }
        while let Some(action) = self.engine.next_action() {
            let Action::Deliver(notification) = action else { continue };
            self.sent += usize::from(notification.attempt == 1);
            let (error, reason, unconfirmed) =
                ("503".to_owned(), FailureReason::ServerError, self.random.bool());
            let outcome = match self.random.u8(..) {
                0..25 => DeliveryOutcome::Retry { error, reason, unconfirmed, after: None },
                25..40 => DeliveryOutcome::Failed { error, reason, unconfirmed },
                _ => DeliveryOutcome::Delivered(None),
            };
            self.comes(DeliveryEvent::Finished { delivery: notification.delivery, outcome });
        }
    }
}
