//! Lets the engine's simulated world judge its Prometheus as the polling task does.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::active_alerts::ActiveAlerts;
use super::direct::DirectWatch;
use super::observation::{Observation, State};
use super::proof::{Proof, Rising};
use super::reader::{READ_PERIOD, RETRY_DELAY};
use super::timeouts::{Found, Sender, TimedOut, Timeouts};
use crate::engine::{DirectPath, Engine};
use crate::flags::Options;
use crate::forward::QueueView;
use crate::model::{Accepted, AlertId, LabelSet, Timestamp};
use crate::remote::prometheus::metrics::Notifications;
use crate::remote::prometheus::targets::Targets;
use crate::remote::prometheus::{ReadError, Rule, RuleHealth, RuleLabels, RuleState};

/// The polls of a Prometheus whose list forwarding follows, unless it has only tocsin.
pub(crate) struct SimulatedPolls {
    observed: Observation,
    proof: Proof,
    direct: DirectWatch,
    rising: Rising,
    timeouts: Timeouts,
    read_rules_at: Timestamp,
    started_at: (Timestamp, Instant),
}

impl SimulatedPolls {
    /// Prometheus pushes as `sender`.
    pub(crate) fn new(sender: &str, options: &Options, now: Timestamp) -> Self {
        let state = State {
            ready_url: sender.to_owned(),
            pushed_as: Some(sender.to_owned()),
            is_sender_certain: true,
            is_adopted: true,
            has_list: true,
            ..State::default()
        };
        Self::restored(state, options, now)
    }

    /// Keeps only what tocsin stores.
    pub(crate) fn restarted(self, options: &Options, now: Timestamp) -> Self {
        Self::restored(self.observed.state, options, now)
    }

    fn restored(state: State, options: &Options, now: Timestamp) -> Self {
        let observed = Observation::restored(&state.ready_url.clone(), false, state);
        Self {
            observed: Observation { ready: Ok(()), ..observed },
            proof: Proof::default(),
            direct: DirectWatch::new(options.config.prometheus_interval, now),
            rising: Rising::new(options.backup.fallback_after, options.config.prometheus_interval),
            timeouts: Timeouts::default(),
            read_rules_at: now,
            started_at: (now, Instant::now()),
        }
    }

    pub(crate) fn is_proven(&self) -> bool {
        self.observed.is_proven
    }

    pub(crate) fn note_push(&mut self, now: Timestamp) {
        self.observed.last_push_at = Some(now);
    }

    /// Prometheus lists the push URLs for which it has `counters`.
    pub(crate) fn poll(
        &mut self,
        counters: &BTreeMap<String, Notifications>,
        queues: &[QueueView],
        now: Timestamp,
    ) -> DirectPath {
        let Self { observed, proof, .. } = self;
        observed.state.targets = Targets::default();
        counters.keys().for_each(|url| observed.state.targets.identify(url.clone(), None, false));
        proof.record(Some(counters), now);
        observed.is_proven = proof.judge_forwarding(observed, queues, self.rising, now);
        self.direct.path(observed, proof, queues, true, now)
    }

    /// Prometheus lists only tocsin, which has its own list of Alertmanagers.
    pub(crate) fn poll_as_only_path(&mut self, queues: &[QueueView], now: Timestamp) -> DirectPath {
        let Self { observed, proof, .. } = self;
        observed.state.targets.identify("http://tocsin/api/v2/alerts".to_owned(), None, true);
        observed.is_proven = true;
        self.direct.path(observed, proof, queues, false, now)
    }

    /// Reads the rules if that is due, and returns true then. `rules` is `None` while Prometheus is
    /// down.
    pub(crate) fn poll_rules(
        &mut self,
        rules: Option<&[(LabelSet, RuleState)]>,
        has_reloaded: bool,
        engine: &Engine,
        (now, world_time): (Timestamp, Timestamp),
    ) -> bool {
        let observed = &mut self.observed;
        let timed_out = Sender::of(observed).timed_out(engine, now);
        if self.timeouts.grace.needs_read(&timed_out, observed.rules_read_at, RETRY_DELAY, now) {
            self.read_rules_at = world_time;
        }

        let are_new = has_reloaded || observed.ready.is_err() || observed.rules.is_err();
        observed.ready = rules.map(drop).ok_or_else(|| ReadError::other("connection refused"));
        let Some(rules) = rules.filter(|_| are_new || self.read_rules_at <= world_time) else {
            return false;
        };

        observed.rules = Ok(rules.iter().map(|(labels, state)| rule(labels, *state)).collect());
        observed.rules_read_at = Some(now);
        self.read_rules_at = world_time + if are_new { RETRY_DELAY } else { READ_PERIOD };
        true
    }

    /// The alerts whose timeouts this poll confirms, and those whose grace can end. `now` is by tocsin's clock, which may step.
    pub(crate) fn confirm_timeouts(
        &mut self,
        engine: &Engine,
        has_read_rules: bool,
        (now, world_time): (Timestamp, Timestamp),
    ) -> (Vec<AlertId>, Vec<Accepted>) {
        let timed_out = has_read_rules.then(|| Sender::of(&self.observed).timed_out(engine, now));
        let found = Found {
            left_out: TimedOut::left_out(engine, now),
            timed_out,
            active: ActiveAlerts::of(self.observed.rules.as_deref().unwrap_or_default(), &[]),
        };
        let instant = self.started_at.1 + world_time.since(self.started_at.0);
        let dropped = self.timeouts.dropped(&found, &self.observed, false, now);
        (
            self.timeouts.confirm(&found, &self.observed, false, instant),
            engine.graces_to_end(dropped, now),
        )
    }
}

/// A rule with one alert.
fn rule(alert: &LabelSet, state: RuleState) -> Rule {
    let name = alert.get("alertname").unwrap_or_default();
    let known = LabelSet::from_iter([("alertname", name)]);
    Rule {
        name: name.to_owned(),
        written: known.clone(),
        labels: Some(RuleLabels { known, templated: BTreeSet::new(), may_be_dropped: false }),
        value_labels: BTreeSet::new(),
        interval: Duration::from_secs(15),
        hold: Duration::ZERO,
        is_constant: false,
        state,
        alerts: Vec::from_iter((state != RuleState::Inactive).then(|| alert.clone())),
        health: RuleHealth::Ok,
    }
}
