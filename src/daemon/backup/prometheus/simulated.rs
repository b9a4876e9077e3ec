//! Lets the engine's simulated world judge its Prometheus as the polling task does.

use std::collections::BTreeMap;

use super::direct::DirectWatch;
use super::observation::{Observation, State};
use super::proof::{Proof, Rising};
use crate::daemon::Options;
use crate::engine::DirectPath;
use crate::forward::QueueView;
use crate::model::Timestamp;
use crate::remote::prometheus::metrics::Notifications;
use crate::remote::prometheus::targets::Targets;

/// The polls of a Prometheus that is ready, and whose list forwarding follows.
pub(crate) struct SimulatedPolls {
    observed: Observation,
    proof: Proof,
    direct: DirectWatch,
    rising: Rising,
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
            direct: DirectWatch::new(options.prometheus_interval, now),
            rising: Rising::new(options.fallback_after, options.prometheus_interval),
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
}
