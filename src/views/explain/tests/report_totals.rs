//! Compares the report's totals with what simulated receivers got.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use super::instance::{Instance, Reply, at, labels};
use super::report::{BY_NAME, HOUR, report};
use crate::engine::{Engine, Input, Scheduled, VirtualRun};
use crate::model::{
    Alert, EscalateWhen, LabelSet, Notification, NotificationReason as Reason, Timestamp,
};
use crate::seeds;

const ALERTS: [&str; 4] = ["Disk node=a", "Disk node=b", "Down node=a", "Lag node=b"];
/// The length of each of the simulation's two periods.
const PERIOD: u64 = 6 * HOUR;

/// Each figure that is not 0, by its name and its period.
type Figures = BTreeMap<(String, &'static str), u64>;

/// A day of random alerts and failing receivers, as the rule engine and the receivers see it.
struct World {
    tocsin: Instance,
    random: fastrand::Rng,
    /// Each request, and when the receiver accepted it.
    requests: Vec<(Notification, Option<Timestamp>)>,
    /// When each firing alert started, and whether it is acknowledged.
    firing: BTreeMap<&'static str, (Timestamp, bool)>,
    resolved: BTreeMap<&'static str, Timestamp>,
    expected: Figures,
}

impl VirtualRun for World {
    fn parts(&mut self) -> (&mut Engine, &mut Timestamp, &mut Scheduled) {
        self.tocsin.parts()
    }

    fn deliver(&mut self, notification: Notification) {
        let id = &notification.integration;
        let fails = self.tocsin.replies.iter().any(|((name, index), reply)| {
            (*name, *index) == (&*id.receiver, id.index) && *reply != Reply::Ok
        });
        let accepted_at = (!fails).then_some(self.tocsin.now + self.tocsin.latency);
        self.requests.push((notification.clone(), accepted_at));
        self.tocsin.deliver(notification);
    }

    fn report(&mut self) {
        self.tocsin.report();
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let mut tocsin = Instance::new(BY_NAME);
        match seed % 5 {
            0 => tocsin.reload("route: {receiver: both, group_by: [node], repeat_interval: 20m}"),
            1 => tocsin.reload(
                "route: {receiver: void, group_by: [alertname], group_interval: 2m, routes: \
                 [{matchers: [node=a], receiver: pager, continue: true}, {receiver: both}]}",
            ),
            2 => tocsin.escalate_with("both", EscalateWhen::Unacknowledged, |rule| {
                rule.repeat_interval = Some(Duration::from_mins(5));
            }),
            3 => tocsin.escalate("pager", EscalateWhen::Undelivered),
            _ => tocsin.escalate_with("pager", EscalateWhen::Acknowledged, |rule| {
                rule.after = Duration::ZERO;
            }),
        }
        Self {
            tocsin,
            random: fastrand::Rng::with_seed(seed),
            requests: Vec::new(),
            firing: BTreeMap::new(),
            resolved: BTreeMap::new(),
            expected: Figures::new(),
        }
    }

    fn expect(&mut self, name: impl Into<String>, time: Timestamp) {
        let period = if time >= at(PERIOD) { "current" } else { "previous" };
        *self.expected.entry((name.into(), period)).or_default() += 1;
    }

    fn step(&mut self) {
        let pause = Duration::from_millis(self.random.u64(1000..300_000));
        self.run_until(self.tocsin.now + pause);
        let now = self.tocsin.now;
        match self.random.u8(..10) {
            0..3 => {
                let integrations = [("pager", 0), ("both", 0), ("both", 1)];
                let replies = [Reply::Ok, Reply::Ok, Reply::Unavailable, Reply::BadRequest];
                let integration = self.random.choice(integrations).unwrap();
                self.tocsin.replies.insert(integration, self.random.choice(replies).unwrap());
            }
            3 => {
                self.tocsin.acknowledge("Down", Duration::from_mins(10));
                if let Some((_, is_acknowledged @ false)) = self.firing.get_mut("Down node=a") {
                    *is_acknowledged = true;
                    self.expect("acknowledged", now);
                }
                // A change at the same instant would be neither before nor after it.
                return;
            }
            _ => {}
        }
        for alert in ALERTS {
            if self.random.u8(..7) == 0 {
                self.toggle(alert);
            }
        }
    }

    fn toggle(&mut self, name: &'static str) {
        let now = self.tocsin.now;
        let pause = self.resolved.get(name).map_or(Duration::MAX, |end| now.since(*end));
        let (starts_at, ends_at) = if let Some((starts_at, _)) = self.firing.remove(name) {
            self.resolved.insert(name, now);
            (starts_at, now)
        } else if pause < Duration::from_mins(11) {
            // Without a flush in between, the engine would take the two firings for one.
            return;
        } else {
            self.firing.insert(name, (now, false));
            self.expect("firings", now);
            if pause <= Duration::from_mins(30) {
                self.expect("flaps", now);
            }
            (now, now + Duration::from_hours(100))
        };
        let alert = Alert {
            labels: labels(name),
            annotations: LabelSet::default(),
            starts_at,
            ends_at,
            updated_at: now,
            generator_url: "".into(),
            timeout: false,
        };
        self.submit(Input::Alerts { alerts: vec![alert], path: None });
    }

    fn expect_pages(&mut self, requests: &[(Notification, Option<Timestamp>)]) {
        let mut flushes = BTreeSet::new();
        for (message, accepted_at) in requests {
            let Some(time) = *accepted_at else { continue };
            let receiver = &message.integration.receiver;
            let has_firing = message.alerts.iter().any(|alert| !message.is_resolved(alert));
            if !has_firing || !flushes.insert((receiver, &message.group_key, message.at)) {
                continue;
            }
            self.expect("pages", time);
            self.expect(format!("receiver {receiver}"), time);
            self.expect(format!("hour {}", time.unix_seconds() / 3600 % 24), time);
            let firing = message.alerts.iter().filter(|alert| !message.is_resolved(alert));
            for name in firing.map(|alert| alert.name()).collect::<BTreeSet<_>>() {
                self.expect(format!("alert {name}"), time);
            }
            if &**receiver == "quiet"
                && matches!(message.reason, Reason::FirstNotification | Reason::NewAlertsAdded)
            {
                self.expect("escalations", time);
            }
        }
    }

    fn expect_problems(&mut self, requests: &[(Notification, Option<Timestamp>)]) {
        let (mut due, mut problems) = (BTreeMap::new(), BTreeSet::new());
        for (message, accepted_at) in requests {
            let group = (message.integration.to_string(), &message.group_key);
            for alert in message.alerts.iter().filter(|alert| !message.is_resolved(alert)) {
                let page = (group.clone(), alert.fingerprint().to_string(), alert.starts_at);
                let is_new = message.reason == Reason::FirstNotification
                    || message.newly_firing.contains(&alert.fingerprint());
                // If an acknowledgement ends between two retries, the page is due at the next flush.
                if is_new && message.attempt == 1 {
                    due.entry(page.clone()).or_insert(message.at);
                }
                if let Some(accepted_at) = accepted_at
                    && let Some(since) = due.remove(&page)
                    && accepted_at.since(since) > Duration::from_mins(1)
                {
                    problems.insert(("late", group.clone(), since));
                }
            }
        }
        problems.extend(due.into_iter().map(|((group, ..), since)| ("undelivered", group, since)));
        problems.into_iter().for_each(|(kind, _, since)| self.expect(kind, since));
    }
}

fn figures(report: &Value) -> Figures {
    let mut pairs: Vec<(String, &Value)> = Vec::new();
    for name in ["pages", "escalations", "late", "undelivered", "firings", "flaps", "acknowledged"]
    {
        pairs.push((name.to_owned(), &report["totals"][name]));
    }
    for (kind, field) in [("receiver", "receivers"), ("alert", "alerts")] {
        for row in report[field].as_array().unwrap() {
            pairs.push((format!("{kind} {}", row["name"].as_str().unwrap()), &row["pages"]));
        }
    }
    pairs.extend((0..24_usize).map(|hour| (format!("hour {hour}"), &report["hours"][hour])));
    let mut figures = Figures::new();
    for (name, pair) in pairs {
        for period in ["current", "previous"] {
            let count = pair[period].as_u64().filter(|count| *count > 0);
            figures.extend(count.map(|count| ((name.clone(), period), count)));
        }
    }
    figures
}

fn simulate(seeds: std::ops::Range<u64>) {
    let mut seen = BTreeSet::new();
    for seed in seeds {
        let mut world = World::new(seed);
        while world.tocsin.now < at(2 * PERIOD - 600) {
            world.step();
        }
        world.run_until(at(2 * PERIOD));
        let mut requests = std::mem::take(&mut world.requests);
        requests.retain(|(message, _)| {
            let when = message.route_labels.get("escalated_when");
            when.is_none_or(|when| when != "acknowledged")
        });
        world.expect_pages(&requests);
        world.expect_problems(&requests);
        assert_eq!(figures(&report(&world.tocsin, PERIOD)), world.expected, "seed {seed}");
        seen.extend(world.expected.into_keys().map(|(name, _)| name));
    }
    for name in ["escalations", "late", "undelivered", "flaps", "acknowledged"] {
        assert!(seeds::is_sample() || seen.contains(name), "no run had {name}");
    }
}

#[test]
fn the_totals_agree_with_the_receivers() {
    simulate(seeds::up_to(5));
}

#[test]
#[ignore = "long"]
fn long_totals_agree_with_the_receivers() {
    simulate(5..200);
}
