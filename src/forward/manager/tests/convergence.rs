//! Every Alertmanager ends with each alert's latest state, however it leaves, joins or fails.

use fastrand::Rng;
use tokio::time::sleep;

use super::*;
use crate::seeds;

const SECOND: Duration = Duration::from_secs(1);
const YEAR: Duration = Duration::from_hours(365 * 24);

/// A job's alert, which has resolved if it `lasts` no time.
fn job(rig: &Rig, name: &str, lasts: Duration) -> Alert {
    let now = (rig.clock)();
    Alert { generator_url: Arc::from(""), ..alert(name, now, now + lasts) }
}

fn end_of(alert: &Value) -> (String, Timestamp) {
    let name = alert["labels"]["alertname"].as_str().unwrap().to_owned();
    (name, Timestamp::parse(alert["endsAt"].as_str().unwrap()).unwrap())
}

fn firing_at(rig: &Rig, host: &str) -> Vec<String> {
    let ends = BTreeMap::from_iter(rig.network.alerts(host).iter().map(end_of));
    ends.into_iter().filter(|(_, end)| *end > (rig.clock)()).map(|(name, _)| name).collect()
}

/// `export` has failed, and then `two` has left discovery.
async fn with_a_removed_replica(behaves: Behavior) -> Rig {
    let rig = Rig::with(&["one", "two"], |_| {}).await;
    rig.push(vec![job(&rig, "export", YEAR)]);
    sleep(5 * SECOND).await;
    rig.network.set("two", behaves);
    rig.discover(&[(1, &["one"])]).await;
    sleep(SECOND).await;
    rig
}

#[tokio::test(start_paused = true)]
async fn a_removed_replica_gets_the_resolves_of_its_events_and_nothing_else() {
    let rig = with_a_removed_replica(Behavior::Up).await;
    rig.push(vec![job(&rig, "export", Duration::ZERO), job(&rig, "backup", YEAR)]);
    sleep(10 * SECOND).await;
    assert_eq!(rig.network.names("two"), ["export", "export"]);
    assert_eq!(firing_at(&rig, "two"), [""; 0]);

    // The job could fail again before that resolve is flushed.
    sleep(420 * SECOND).await;
    rig.network.status_requests.lock().unwrap().clear();
    sleep(60 * SECOND).await;
    assert!(rig.network.status_requests.lock().unwrap().iter().all(|url| url.contains("one")));
}

#[tokio::test(start_paused = true)]
async fn a_removed_replica_gets_no_resolve_while_another_alert_of_the_group_fires() {
    let rig = with_a_removed_replica(Behavior::Up).await;
    let labels = LabelSet::from_iter([("alertname", "export"), ("host", "other")]);
    let other = |lasts| Alert { labels: labels.clone(), ..job(&rig, "", lasts) };
    rig.push(vec![other(YEAR), job(&rig, "export", Duration::ZERO)]);
    sleep(1800 * SECOND).await;
    assert_eq!(firing_at(&rig, "two"), ["export"]);

    rig.push(vec![other(Duration::ZERO)]);
    sleep(10 * SECOND).await;
    assert_eq!(firing_at(&rig, "two"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn another_process_at_a_removed_address_gets_nothing() {
    let rig = with_a_removed_replica(Behavior::Up).await;
    rig.network.restart("two");
    rig.push(vec![job(&rig, "export", Duration::ZERO)]);
    sleep(60 * SECOND).await;
    assert_eq!(rig.network.names("two"), ["export"]);
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_is_listed_again_gets_what_it_has_missed() {
    let rig = with_a_removed_replica(Behavior::Down).await;
    rig.push(vec![job(&rig, "export", Duration::ZERO), job(&rig, "backup", YEAR)]);
    sleep(3600 * SECOND).await;
    rig.push(rig.firing(["rule".to_owned()]));
    rig.settle().await;

    rig.network.set("two", Behavior::Up);
    rig.discover(&[(1, &["one", "two"])]).await;
    sleep(5 * SECOND).await;
    assert_eq!(rig.network.names("two"), ["export", "backup", "rule", "export"]);
}

#[tokio::test(start_paused = true)]
async fn an_events_resolve_is_kept_as_long_as_its_firing_would_have_lasted() {
    let rig = Rig::with(&["am"], |_| {}).await;
    rig.push(vec![job(&rig, "long", YEAR), job(&rig, "short", 3600 * SECOND)]);
    rig.settle().await;
    rig.network.set("am", Behavior::Down);
    rig.push(["long", "short"].map(|name| job(&rig, name, Duration::ZERO)).into());

    let mut engine = rig.store.engine.lock().unwrap();
    for (after, pending) in [(YEAR / 2, 1), (YEAR * 2, 0)] {
        engine.poll((rig.clock)() + after);
        assert_eq!(engine.ledger().balance().pending, pending);
    }
}

#[tokio::test(start_paused = true)]
async fn an_event_without_an_end_that_a_replica_is_never_sent_does_not_stay_pending() {
    let rig = Rig::with(&["one", "two"], |_| {}).await;
    rig.network.set("two", Behavior::Down);
    rig.push(vec![Alert { timeout: true, ..job(&rig, "once", 300 * SECOND) }]);
    sleep(310 * SECOND).await;
    rig.network.set("two", Behavior::Up);
    sleep(90 * SECOND).await;

    let (network, balance) = rig.stop().await;
    assert_eq!((network.names("two").len(), balance.pending), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn too_many_targets_keep_the_previous_ones() {
    let rig = Rig::with(&["am"], |_| {}).await;
    let hosts = numbered(0..201);
    rig.discover(&[(1, &Vec::from_iter(hosts.iter().map(String::as_str)))]).await;
    rig.push(rig.firing(numbered(0..1)));
    rig.settle().await;

    assert_eq!(rig.network.names("//am:"), numbered(0..1));
    let shown = rig.manager.alertmanagers();
    assert_eq!(shown.active.len(), 1);
    assert!(shown.errors[0].error.contains("201 Alertmanagers were discovered"));
}

/// Random changes and faults at the replica `two`, whose queue is too small for the alerts.
struct Run {
    rig: Rig,
    random: Rng,
    /// Since when each alert fires.
    firing: BTreeMap<String, Timestamp>,
    /// The ends that the running process of `two` has, and how many of its alerts were read.
    ends: BTreeMap<String, Timestamp>,
    read: usize,
    listed_at: Option<Timestamp>,
}

impl Run {
    fn change_an_alert(&mut self) {
        let (rig, number) = (&self.rig, self.random.usize(..12));
        let name = if number < 6 { format!("job{number}") } else { format!("rule{number}") };
        let resolves = self.firing.remove(&name).is_some();
        if !resolves {
            self.firing.insert(name.clone(), (rig.clock)());
        }

        rig.push(match (number < 6, resolves) {
            (true, _) => vec![job(rig, &name, if resolves { Duration::ZERO } else { YEAR })],
            (false, false) => rig.firing([name]),
            (false, true) => rig.resolved([name]),
        });
    }

    async fn disturb(&mut self) {
        let behavior = match self.random.u8(..9) {
            0 => Behavior::Down,
            1 => Behavior::Status(self.random.u16(500..600)),
            2 => Behavior::Late(None),
            3 | 4 => Behavior::Slow(2 * SECOND),
            5 => return self.set_listed(self.listed_at.is_none()).await,
            6 => {
                self.rig.network.set("two", Behavior::Down);
                self.wait(15).await;
                self.rig.network.restart("two");
                self.ends.clear();
                Behavior::Up
            }
            _ => Behavior::Up,
        };
        self.rig.network.set("two", behavior);
    }

    async fn set_listed(&mut self, is_listed: bool) {
        self.listed_at = is_listed.then(|| (self.rig.clock)());
        self.rig.discover(&[(1, if is_listed { &["one", "two"] } else { &["one"] })]).await;
    }

    /// Checks that no resolve arrives before an earlier firing that still fires.
    async fn wait(&mut self, seconds: u32) {
        let rules = self.firing.keys().filter(|name| name.starts_with("rule"));
        self.rig.push(self.rig.firing(rules.cloned()));
        sleep(seconds * SECOND).await;

        let (now, alerts) = ((self.rig.clock)(), self.rig.network.alerts("two"));
        let is_listed = self.listed_at.is_some_and(|at| at + (seconds + 15) * SECOND < now);
        for (name, end) in alerts[self.read..].iter().map(end_of) {
            let lacks = |(other, since): &(&String, &Timestamp)| {
                **since < end && self.ends.get(*other).is_none_or(|known| known < *since)
            };
            let overtaken = self.firing.iter().filter(|it| *it.0 != name).find(lacks);
            assert!(end > now || !is_listed || overtaken.is_none(), "{name} before {overtaken:?}");
            self.ends.insert(name, end);
        }
        self.read = alerts.len();
    }
}

#[tokio::test(start_paused = true)]
async fn resolves_follow_earlier_firings_and_every_replica_converges() {
    for seed in seeds::up_to(100) {
        println!("seed {seed}");
        let small = |it: &mut Options| (it.queue_capacity, it.max_batch_size) = (4, 3);
        let rig = Rig::with(&["one", "two"], small).await;
        let (random, listed_at) = (Rng::with_seed(seed), Some(Timestamp::ZERO));
        let (firing, ends) = Default::default();
        let mut run = Run { rig, random, firing, ends, read: 0, listed_at };

        for _ in 0..60 {
            if run.random.u8(..4) == 0 {
                run.disturb().await;
            }
            run.change_an_alert();
            let seconds = run.random.u32(1..4);
            run.wait(seconds).await;
        }

        run.rig.network.set("two", Behavior::Up);
        run.set_listed(true).await;
        for _ in 0..5 {
            run.wait(60).await;
        }
        run.ends.retain(|_, end| *end > (run.rig.clock)());
        let expected = Vec::from_iter(run.firing.into_keys());
        assert_eq!(Vec::from_iter(run.ends.into_keys()), expected);
        assert_eq!(firing_at(&run.rig, "one"), expected);
        assert_eq!(run.rig.stop().await.1.pending, 0);
    }
}
