//! Asks about every alert at random times, while receivers fail and tocsin reloads and restarts.
//! Each certain verdict must agree with what the receivers got.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::instance::{Instance, Reply, at, labels, question};
use crate::explain::Question;
use crate::model::Timestamp;

const ALERTS: [&str; 4] = ["Disk node=a", "Disk node=b", "Down node=a", "Lag node=b"];
const CONFIGS: [&str; 4] = [
    "route: {receiver: pager, group_interval: 2m, repeat_interval: 20m}",
    "route: {receiver: void, group_by: [alertname], routes: [{matchers: [node=b], receiver: both}]}",
    "route: {receiver: both, group_by: [node], group_wait: 90s}\ninhibit_rules: \
     [{source_matchers: [alertname=Down], target_matchers: [alertname=Disk], equal: [node]}]",
    "route: {receiver: void, routes: [{matchers: [alertname=Disk], receiver: pager, continue: true}, \
     {receiver: both, mute_time_intervals: [early]}]}\n\
     time_intervals: [{name: early, time_intervals: [{times: [{start_time: '12:00', end_time: '13:00'}]}]}]",
];
const STEPS: usize = 100;

struct Run {
    tocsin: Instance,
    random: fastrand::Rng,
    /// When each firing alert started, and the `endsAt` of its last push.
    firing: BTreeMap<&'static str, (Timestamp, Timestamp)>,
    /// How often each kind of verdict was certain.
    certain: BTreeMap<String, usize>,
    uncertain: usize,
}

impl Run {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.usize(..choices.len())]
    }

    fn step(&mut self) {
        let pause = Duration::from_millis(self.random.u64(1000..120_000));
        self.tocsin.run_until(self.tocsin.now + pause);
        match self.random.u8(..20) {
            0 => self.reload(),
            1 => self.tocsin.restart(pause * self.random.u32(1..4)),
            2 => {
                let name = self.pick(&["Disk", "Lag"]);
                self.tocsin.silence(name, pause * 10);
            }
            3..8 => {
                let integration = self.pick(&[("pager", 0), ("both", 0), ("both", 1)]);
                let bad = self.pick(&[
                    Reply::Unavailable,
                    Reply::BadRequest,
                    Reply::Lost,
                    Reply::FirstAlertOnly,
                ]);
                let reply = self.pick(&[Reply::Ok, bad]);
                self.tocsin.replies.insert(integration, reply);
                self.tocsin.latency = Duration::from_millis(self.pick(&[10, 8000]));
            }
            _ => {}
        }
        ALERTS.into_iter().for_each(|alert| self.evaluate(alert));
    }

    /// Acts as the rule engine. A firing that misses its resends times out and is not resumed.
    fn evaluate(&mut self, alert: &'static str) {
        let now = self.tocsin.now;
        let known = self.firing.remove(alert).filter(|(_, ends_at)| *ends_at > now);
        let (starts_at, ends_at) = match (known, self.random.u8(..20)) {
            (None, 0..3) => (now, now + Duration::from_mins(4)),
            (None, _) | (Some(_), 0) => return,
            (Some((starts_at, _)), 1..4) => (starts_at, now),
            (Some((starts_at, _)), _) => (starts_at, now + Duration::from_mins(4)),
        };
        let stored = self.tocsin.push(alert, starts_at, ends_at).alert;
        // The store merges a firing with one that it overlaps.
        self.firing.insert(alert, (stored.starts_at, ends_at));
    }

    fn random_past(&mut self) -> Timestamp {
        let millis = self.random.i64(at(0).unix_millis()..self.tocsin.now.unix_millis());
        Timestamp::from_unix_millis(millis)
    }

    fn reload(&mut self) {
        let at = Some(self.random_past());
        let verdicts = |tocsin: &Instance| {
            ALERTS.map(|alert| {
                let response = tocsin.ask(&Question { at, ..question(alert) });
                [response["verdict"].clone(), response["routes"].clone()]
            })
        };
        let before = verdicts(&self.tocsin);
        let config = self.pick(&CONFIGS);
        self.tocsin.reload(config);
        assert_eq!(verdicts(&self.tocsin), before, "a reload changed a past verdict");
    }

    fn check(&mut self, alert: &str, at: Option<Timestamp>) {
        let receiver = self.pick(&[None, None, Some("pager"), Some("both")]);
        let response = self.tocsin.ask(&Question { at, receiver, ..question(alert) });
        let until = at.unwrap_or(self.tocsin.now);
        let labels = labels(alert);
        let pages = self.tocsin.pages.iter().filter(|page| {
            page.at <= until
                && page.alert.labels == labels
                && receiver.is_none_or(|name| *page.receiver == *name)
        });
        let starts: Vec<Value> =
            pages.map(|page| page.alert.starts_at.to_rfc3339_millis().into()).collect();
        let verdict = &response["verdict"];
        let context = || {
            format!(
                "{alert} to {receiver:?} at {at:?}, now {}: {response:#}\n{starts:?}",
                self.tocsin.now
            )
        };
        let explained = &response["alert"]["startsAt"];
        assert!(
            starts.iter().all(|start| start.as_str() <= explained.as_str()),
            "not the latest firing: {}",
            context()
        );
        if verdict["known"] == true {
            assert_eq!(verdict["notified"], starts.contains(explained), "{}", context());
            *self.certain.entry(verdict["kind"].as_str().unwrap().to_owned()).or_default() += 1;
        } else if !explained.is_null() {
            self.uncertain += 1;
        }
    }
}

fn simulate(seeds: std::ops::Range<u64>) {
    let (mut certain, mut uncertain) = (BTreeMap::new(), 0);
    for seed in seeds {
        println!("seed {seed}");
        let tocsin = Instance::new(CONFIGS[seed as usize % CONFIGS.len()]);
        let random = fastrand::Rng::with_seed(seed);
        let mut run = Run { tocsin, random, firing: BTreeMap::new(), certain, uncertain };
        for step in 0..STEPS {
            run.step();
            let alert = ALERTS[step % ALERTS.len()];
            let past = run.random_past();
            run.check(alert, None);
            run.check(alert, Some(past));
        }
        (certain, uncertain) = (run.certain, run.uncertain);
    }
    println!("certain: {certain:?}, uncertain: {uncertain}");
    assert!(certain.len() >= 8, "too few kinds of verdict: {certain:?}");
    assert!(uncertain * 4 < certain.values().sum(), "\"unknown\" is never wrong, but useless");
}

#[test]
fn certain_verdicts_agree_with_the_receivers() {
    simulate(0..4);
}

#[test]
#[ignore = "long"]
fn long_certain_verdicts_agree_with_the_receivers() {
    simulate(4..64);
}
