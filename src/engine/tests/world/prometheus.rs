//! Prometheus: what it pushes to tocsin and to the Alertmanagers, and what tocsin's polls show.

use std::collections::BTreeMap;

use super::{Link, Listener, MINUTE, Pusher, STEP, World};
use crate::daemon::SimulatedPolls;
use crate::engine::tests::sim::{RULE_LINK, labels, secs};
use crate::engine::{DeliveryInput, Input};
use crate::model::{Alert, LabelSet, Timestamp};
use crate::remote::prometheus::{PushCounters, RuleState};

/// The name under which it pushes once it is polled.
pub(crate) const PROMETHEUS: &str = "http://prometheus";
/// The second Prometheus of an HA pair.
pub(crate) const TWIN: &str = "http://twin";
const POLLED_LINK: &str = "http://prometheus/graph";

#[derive(Default)]
pub(crate) struct Prometheus {
    /// The seconds between two resends, for the rules that do not run every minute.
    pub(crate) intervals: BTreeMap<&'static str, u64>,
    /// By push URL.
    counters: BTreeMap<String, PushCounters>,
    /// For each tocsin with `--prometheus.url`. Otherwise it pushes only to tocsin, and names no sender.
    polls: [Option<SimulatedPolls>; 2],
    pub(crate) lists_only_tocsin: bool,
    /// For each tocsin, what its polls read.
    pub(crate) rules: [Option<Rules>; 2],
}

#[derive(Default)]
pub(crate) struct Rules {
    /// Each with its alert's labels. `None` while Prometheus is down.
    pub(crate) states: Option<Vec<(LabelSet, RuleState)>>,
    /// Whether it has loaded its rules since the last poll.
    pub(crate) has_reloaded: bool,
}

impl Prometheus {
    pub(super) fn is_proven(&self) -> bool {
        self.polls[0].as_ref().is_none_or(SimulatedPolls::is_proven)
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
    /// Sets `--prometheus.url`. Unless it lists only tocsin, Prometheus pushes to the Alertmanagers too.
    pub(crate) fn poll_prometheus(&mut self) {
        self.prometheus.polls[0] = Some(SimulatedPolls::new(PROMETHEUS, &self.flags, self.now()));
        self.start();
    }

    /// Likewise for the second tocsin and its own Prometheus.
    pub(crate) fn poll_twin(&mut self) {
        self.prometheus.polls[1] = Some(SimulatedPolls::new(TWIN, &self.flags, self.now()));
        self.start();
    }

    pub(super) fn restart_polls(&mut self, index: usize) {
        let Some(old) = self.prometheus.polls[index].take() else { return };
        self.prometheus.polls[index] = Some(old.restarted(&self.flags, self.now()));
        let name = Some([PROMETHEUS, TWIN][index].into());
        self.sidecar_at(index).handle(Input::PolledSender { name });
        self.poll_one(index);
    }

    pub(super) fn poll_if_due(&mut self) {
        if self.elapsed() % self.flags.config.prometheus_interval.as_secs() == STEP {
            self.poll();
        }
    }

    pub(super) fn poll(&mut self) {
        for index in 0..self.sidecars().count() {
            if self.sidecar_at(index).down.is_none() {
                self.poll_one(index);
            }
        }
    }

    fn poll_one(&mut self, index: usize) {
        let Some(mut polls) = self.prometheus.polls[index].take() else { return };
        let now = self.now();
        let sidecar = std::iter::once(&self.sidecar).chain(&self.peer).nth(index).unwrap();
        let has_read_rules = self.prometheus.rules[index].as_mut().map(|rules| {
            let has_reloaded = std::mem::take(&mut rules.has_reloaded);
            polls.poll_rules(
                rules.states.as_deref(),
                has_reloaded,
                &sidecar.engine,
                (sidecar.now, now),
            )
        });

        let (was_proven, queues) = (polls.is_proven(), self.queues(index));
        let path = if self.prometheus.lists_only_tocsin {
            polls.poll_as_only_path(&queues, now)
        } else {
            let counters = &mut self.prometheus.counters;
            let urls = self.alertmanagers.iter().map(|it| it.destination.url.to_string());
            *counters =
                urls.map(|url| (url.clone(), counters.remove(&url).unwrap_or_default())).collect();
            polls.poll(counters, &queues, now)
        };
        let is_proven = polls.is_proven();
        self.prometheus.polls[index] = Some(polls);
        if self.sidecar_at(index).engine.delivery().direct != path {
            self.sidecar_at(index)
                .handle(Input::Delivery(DeliveryInput::DirectPath(Box::new(path))));
        }
        if is_proven != was_proven {
            self.configure_sidecar(index);
        }

        self.confirm_timeouts(index, has_read_rules);
    }

    /// Without [`Prometheus::rules`], no rule is ever pending or failing.
    fn confirm_timeouts(&mut self, index: usize, has_read_rules: Option<bool>) {
        let (mut polls, now) = (self.prometheus.polls[index].take().unwrap(), self.now());
        let sidecar = self.sidecar_at(index);
        let (ended, dropped) = match has_read_rules {
            Some(has_read) => polls.confirm_timeouts(&sidecar.engine, has_read, (sidecar.now, now)),
            None => (
                sidecar.engine.left_out_by_polled(now).map(|stored| stored.id).collect(),
                Vec::new(),
            ),
        };
        sidecar.end_grace(dropped);
        if !ended.is_empty() {
            sidecar.handle(Input::Delivery(DeliveryInput::TimeoutsConfirmed(ended)));
        }
        self.prometheus.polls[index] = Some(polls);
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
        let sender = if self.prometheus.polls[0].is_some() { POLLED_LINK } else { RULE_LINK };
        alert(name, sender, (starts_at, ended_at.unwrap_or(now + validity)), now)
    }

    fn send(&mut self, alerts: Vec<Alert>) {
        if self.prometheus.polls[0].is_some() {
            self.note_push(0);
            for index in 0..self.alertmanagers.len() {
                let (now, one) = (self.now(), &mut self.alertmanagers[index]);
                let is_accepted = one.has(Link::Direct);
                if is_accepted {
                    one.receive(alerts.clone(), now);
                }
                self.count_direct_push(index, is_accepted);
            }
        }
        self.push(alerts);
    }

    /// The Prometheus of this tocsin has pushed to it.
    pub(crate) fn note_push(&mut self, index: usize) {
        let now = self.now();
        self.prometheus.polls[index].iter_mut().for_each(|polls| polls.note_push(now));
    }

    pub(crate) fn count_direct_push(&mut self, replica: usize, is_accepted: bool) {
        let url = self.alertmanagers[replica].destination.url.to_string();
        let counters = self.prometheus.counters.entry(url).or_default();
        counters.sent += 1;
        counters.errors += u64::from(!is_accepted);
    }

    fn send_elsewhere(&mut self, alert: Alert) {
        let running = self.alertmanagers.iter_mut().filter(|it| it.started_at.is_some());
        running.for_each(|it| it.receive(vec![alert.clone()], alert.updated_at));
    }

    /// Pushes only to the sidecars, which forward at once.
    pub(crate) fn push(&mut self, alerts: Vec<Alert>) {
        let now = self.now();
        let from = (Pusher::RuleEngine, Listener::Port);
        self.sidecars().for_each(|it| it.receive(alerts.clone(), from, now));
        self.forward();
    }
}
