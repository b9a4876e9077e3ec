//! Prometheus: what it pushes to tocsin and to the Alertmanagers, and what tocsin's polls show.

use std::collections::BTreeMap;

use super::{Link, MINUTE, Pusher, STEP, World};
use crate::daemon::SimulatedPolls;
use crate::engine::tests::sim::{RULE_LINK, labels, secs};
use crate::engine::{DeliveryInput, Input};
use crate::model::{Alert, LabelSet, Timestamp};
use crate::remote::prometheus::PushCounters;

/// The name under which it pushes once it is polled.
pub(crate) const PROMETHEUS: &str = "http://prometheus";
const POLLED_LINK: &str = "http://prometheus/graph";

#[derive(Default)]
pub(crate) struct Prometheus {
    /// The seconds between two resends, for the rules that do not run every minute.
    pub(crate) intervals: BTreeMap<&'static str, u64>,
    /// By push URL.
    counters: BTreeMap<String, PushCounters>,
    /// With `--prometheus.url`. Otherwise it pushes only to tocsin, and names no sender.
    polls: Option<SimulatedPolls>,
}

impl Prometheus {
    pub(super) fn is_proven(&self) -> bool {
        self.polls.as_ref().is_none_or(SimulatedPolls::is_proven)
    }

    fn interval(&self, name: &str) -> u64 {
        self.intervals.get(name).copied().unwrap_or(MINUTE)
    }
}

pub(crate) fn labels_of(name: &str) -> LabelSet {
    labels(&[("alertname", name), ("name", name)])
}

/// An alert as `sender` pushes it at `now`.
pub(crate) fn alert(
    name: &str,
    sender: &str,
    (starts_at, ends_at): (Timestamp, Timestamp),
    now: Timestamp,
) -> Alert {
    Alert {
        labels: labels_of(name),
        annotations: LabelSet::default(),
        starts_at,
        ends_at,
        updated_at: now,
        generator_url: sender.into(),
        timeout: false,
    }
}

impl World {
    /// Sets `--prometheus.url`. Prometheus then pushes to the Alertmanagers too.
    pub(crate) fn poll_prometheus(&mut self) {
        self.prometheus.polls = Some(SimulatedPolls::new(PROMETHEUS, &self.flags, self.now()));
        self.start();
    }

    pub(super) fn restart_polls(&mut self) {
        let Some(old) = self.prometheus.polls.take() else { return };
        self.prometheus.polls = Some(old.restarted(&self.flags, self.now()));
        self.sidecar.handle(Input::PolledSender { name: Some(PROMETHEUS.into()) });
        self.poll();
    }

    pub(super) fn poll_if_due(&mut self) {
        if self.elapsed() % self.flags.prometheus_interval.as_secs() == STEP {
            self.poll();
        }
    }

    pub(super) fn poll(&mut self) {
        let Some(mut polls) = self.prometheus.polls.take() else { return };
        let counters = &mut self.prometheus.counters;
        let urls = self.alertmanagers.iter().map(|it| it.destination.url.to_string());
        *counters =
            urls.map(|url| (url.clone(), counters.remove(&url).unwrap_or_default())).collect();
        let (was_proven, queues) = (polls.is_proven(), self.queues());
        let path = polls.poll(&self.prometheus.counters, &queues, self.now());
        self.prometheus.polls = Some(polls);
        if self.sidecar.engine.delivery().direct != path {
            self.sidecar.handle(Input::Delivery(DeliveryInput::DirectPath(Box::new(path))));
        }
        if self.prometheus.is_proven() != was_proven {
            self.configure_sidecar(0);
        }

        // No rule is ever pending or failing.
        let ended = self.sidecar.engine.left_out_by_polled(self.now()).map(|stored| stored.id);
        let ended = Vec::from_iter(ended);
        if !ended.is_empty() {
            self.sidecar.handle(Input::Delivery(DeliveryInput::TimeoutsConfirmed(ended)));
        }
    }

    pub(crate) fn fire(&mut self, name: &'static str) {
        let now = self.now();
        let starts_at = *self.firing.entry(name).or_insert(now);
        self.send(vec![self.evaluated(name, starts_at, None)]);
    }

    pub(crate) fn resolve(&mut self, name: &'static str) {
        let starts_at = self.firing.remove(name).unwrap();
        self.send(vec![self.evaluated(name, starts_at, Some(self.now()))]);
    }

    /// Pushes an alert that fires until long after the scenario, and is never resent.
    pub(crate) fn fire_once(&mut self, name: &str) {
        let now = self.now();
        self.push(vec![alert(name, "", (now, now + secs(1000 * 3600)), now)]);
    }

    pub(crate) fn fire_elsewhere(&mut self, name: &'static str) {
        let now = self.now();
        let starts_at = *self.elsewhere.entry(name).or_insert(now);
        self.send_elsewhere(self.evaluated(name, starts_at, None));
    }

    pub(crate) fn resolve_elsewhere(&mut self, name: &'static str) {
        let starts_at = self.elsewhere.remove(name).unwrap();
        self.send_elsewhere(self.evaluated(name, starts_at, Some(self.now())));
    }

    pub(super) fn resend(&mut self) {
        let is_due = |name: &str| self.elapsed().is_multiple_of(self.prometheus.interval(name));
        let due = self.firing.iter().filter(|(name, _)| is_due(name));
        let alerts = Vec::from_iter(due.map(|(name, since)| self.evaluated(name, *since, None)));
        if !alerts.is_empty() {
            self.send(alerts);
        }
        if self.elapsed() % MINUTE == 20 {
            self.elsewhere.clone().into_keys().for_each(|name| self.fire_elsewhere(name));
        }
    }

    /// A firing alert is valid for four of its rule's intervals.
    fn evaluated(&self, name: &str, starts_at: Timestamp, ended_at: Option<Timestamp>) -> Alert {
        let (now, validity) = (self.now(), secs(4 * self.prometheus.interval(name)));
        let sender = if self.prometheus.polls.is_some() { POLLED_LINK } else { RULE_LINK };
        alert(name, sender, (starts_at, ended_at.unwrap_or(now + validity)), now)
    }

    fn send(&mut self, alerts: Vec<Alert>) {
        let now = self.now();
        if let Some(polls) = &mut self.prometheus.polls {
            polls.note_push(now);
            for one in &mut self.alertmanagers {
                let counters = self.prometheus.counters.entry(one.destination.url.to_string());
                let counters = counters.or_default();
                counters.sent += 1;
                if one.has(Link::Direct) {
                    one.receive(alerts.clone(), now);
                } else {
                    counters.errors += 1;
                }
            }
        }
        self.push(alerts);
    }

    fn send_elsewhere(&mut self, alert: Alert) {
        let running = self.alertmanagers.iter_mut().filter(|it| it.started_at.is_some());
        running.for_each(|it| it.receive(vec![alert.clone()], alert.updated_at));
    }

    /// Pushes only to the sidecars, which forward at once.
    pub(crate) fn push(&mut self, alerts: Vec<Alert>) {
        let now = self.now();
        self.sidecars().for_each(|it| it.receive(alerts.clone(), Pusher::RuleEngine, now));
        self.forward();
    }
}
