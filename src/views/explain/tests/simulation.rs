//! Asks about every alert at random times, while receivers fail and tocsin reloads and restarts.
//! Each certain verdict must agree with what the receivers got.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use super::instance::{Instance, Reply, at, labels, question};
use crate::model::{
    Fingerprint, LabelSet, Notification, NotificationReason as Reason, Timestamp, parse_duration,
};
use crate::seeds;
use crate::views::explain::Question;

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
    /// The reasons that were checked.
    reasons: RefCell<BTreeSet<String>>,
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
        for alert in ALERTS {
            // The history cannot order one push's flush and the next push in the same millisecond.
            self.tocsin.run_until(self.tocsin.now + Duration::from_millis(1));
            self.evaluate(alert);
        }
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
                // A firing that lasts follows the running configuration.
                let end =
                    response["firings"][0]["to"].as_str().map(|it| Timestamp::parse(it).unwrap());
                let has_ended = end.is_some_and(|end| end.unix_millis() < tocsin.now.unix_millis());
                has_ended.then(|| [response["verdict"]["kind"].clone(), response["routes"].clone()])
            })
        };
        let before = verdicts(&self.tocsin);
        let config = self.pick(&CONFIGS);
        self.tocsin.reload(config);
        assert_eq!(verdicts(&self.tocsin), before, "a reload changed a past verdict");
    }

    /// Compares the timeline's reasons and the counts of pages with the requests.
    fn check_reasons(&self, labels: &LabelSet, response: &Value) {
        let time = |value: &Value| Timestamp::parse(value.as_str().unwrap()).unwrap();
        let has_alert = |request: &Notification, confirmed: usize| {
            let mut alerts = request.alerts[..confirmed].iter();
            alerts.find(|alert| alert.labels == *labels && !request.is_resolved(alert)).cloned()
        };
        let requests = || self.tocsin.requests.iter();
        for event in response["events"].as_array().unwrap() {
            let Some(why) = event["why"].as_str() else { continue };
            let is_target = |request: &Notification| {
                event["receiver"] == *request.integration.receiver
                    && event["integration"] == format!("webhook[{}]", request.integration.index)
            };
            let mut sent = requests().filter(|(at, request, _)| {
                is_target(request)
                    && *at < time(&event["at"])
                    && has_alert(request, request.alerts.len()).is_some()
            });
            let (_, request, _) = sent.next_back().unwrap();
            let had_request = sent.any(|(_, other, _)| other.delivery != request.delivery);
            let fingerprint = Fingerprint::of(labels);
            let is_true = match (why, request.reason) {
                ("the previous request may not have arrived", _) => had_request,
                (
                    "the alert was muted during the last notification",
                    Reason::FirstNotification | Reason::NewAlertsAdded,
                ) => had_request,
                ("the alert joined its group", _) => request.newly_firing.contains(&fingerprint),
                ("other alerts joined its group", Reason::NewAlertsAdded) => {
                    had_request && !request.newly_firing.contains(&fingerprint)
                }
                ("other alerts of its group resolved", Reason::SomeAlertsResolved) => true,
                (why, reason) => why == reason.as_str(),
            };
            assert!(is_true, "{event:#} for {request:#?}");
            self.note(why);
        }
        // An earlier firing is credited only with pages that arrived while it was the latest.
        for pair in response["firings"].as_array().unwrap().windows(2) {
            let Some(pages) = pair[1]["pages"].as_u64() else { continue };
            let (mut counts, mut flushes) = (BTreeMap::new(), Vec::new());
            for (_, request, confirmed) in requests().filter(|(_, request, _)| {
                self.tocsin.answered.contains(&(request.delivery, request.attempt))
            }) {
                if has_alert(request, *confirmed)
                    .is_some_and(|alert| alert.starts_at == time(&pair[1]["from"]))
                {
                    *counts.entry(&request.integration).or_insert(0_u64) += 1;
                    flushes.push((&request.group_key, request.at));
                }
            }
            // Integrations that succeed in different flushes are paged separately, unless those
            // flushes are seconds apart.
            flushes.sort_unstable();
            flushes.dedup();
            let least = counts.into_values().max().unwrap_or(0);
            let expected = least..=least.max(flushes.len() as u64);
            assert!(expected.contains(&pages), "{}, not {expected:?}: {response:#}", pair[1]);
        }
        // A timer is blamed only if the alert did not outlast it.
        let text = response["verdict"]["text"].as_str().unwrap();
        if let Some((_, timer)) =
            text.split_once("was waiting for group_").or_else(|| text.split_once("within group_"))
        {
            let length = parse_duration(timer.split(['(', ')']).nth(1).unwrap()).unwrap();
            let (firing, events) = (&response["firings"][0], response["events"].to_string());
            let is_restarted = events.contains("configured") || events.contains("\"held\"");
            let lasted = time(&firing["to"]).since(time(&firing["from"]));
            assert!(is_restarted || lasted <= length + Duration::from_secs(1), "{response:#}");
            self.note("a timer");
        }
    }

    fn note(&self, reason: &str) {
        self.reasons.borrow_mut().insert(reason.to_owned());
    }

    fn check(&mut self, alert: &str, at: Option<Timestamp>) {
        let receiver = self.pick(&[None, None, Some("pager"), Some("both")]);
        let response = self.tocsin.ask(&Question { at, receiver, ..question(alert) });
        let labels = labels(alert);
        let pages = self.tocsin.pages.iter().filter(|page| {
            page.alert.labels == labels && receiver.is_none_or(|name| *page.receiver == *name)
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
        let until = at.unwrap_or(self.tocsin.now).to_rfc3339_millis();
        let is_by_then = |start: &&Value| start.as_str() <= Some(&until);
        assert!(
            starts.iter().filter(is_by_then).all(|start| start.as_str() <= explained.as_str()),
            "not the firing of that time: {}",
            context()
        );
        if at.is_none() && receiver.is_none() && !explained.is_null() {
            self.check_reasons(&labels, &response);
        }
        if verdict["known"] == true {
            assert_eq!(verdict["notified"], starts.contains(explained), "{}", context());
            *self.certain.entry(verdict["kind"].as_str().unwrap().to_owned()).or_default() += 1;
        } else if !explained.is_null() {
            self.uncertain += 1;
        }
    }
}

fn simulate(seeds: std::ops::Range<u64>) {
    let (mut certain, mut uncertain, mut reasons) = (BTreeMap::new(), 0, RefCell::default());
    for seed in seeds {
        println!("seed {seed}");
        let tocsin = Instance::new(CONFIGS[seed as usize % CONFIGS.len()]);
        let random = fastrand::Rng::with_seed(seed);
        let mut run = Run { tocsin, random, firing: BTreeMap::new(), certain, uncertain, reasons };
        for step in 0..STEPS {
            run.step();
            let alert = ALERTS[step % ALERTS.len()];
            let past = run.random_past();
            run.check(alert, None);
            run.check(alert, Some(past));
        }
        (certain, uncertain, reasons) = (run.certain, run.uncertain, run.reasons);
    }
    println!("certain: {certain:?}, uncertain: {uncertain}");
    if seeds::is_sample() {
        return;
    }
    assert!(reasons.borrow().len() >= 5, "too few reasons: {reasons:?}");
    assert!(certain.len() >= 8, "too few kinds of verdict: {certain:?}");
    assert!(uncertain * 4 < certain.values().sum(), "\"unknown\" is never wrong, but useless");
}

#[test]
fn certain_verdicts_agree_with_the_receivers() {
    simulate(seeds::up_to(4));
}

#[test]
#[ignore = "long"]
fn long_certain_verdicts_agree_with_the_receivers() {
    simulate(4..64);
}
