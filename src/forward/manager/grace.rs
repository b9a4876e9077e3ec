//! Asks the Alertmanagers before the grace of an alert ends early.
//!
//! Suppose that one Prometheus of an HA pair loses a rule that still fires in the other. Its tocsin's
//! resolve would close the incident until the twin's next push. So the grace stays if an Alertmanager
//! lists a newer push, or if no Alertmanager of an entry can tell.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::Manager;
use super::outdated::PRECISION;
use super::state::State;
use crate::forward::listing::{Filter, Listing};
use crate::forward::post::{Api, Listed};
use crate::forward::set::Entry;
use crate::model::{Accepted, AlertId, RESEND_TIME, Timestamp, Timing, Urgency};

/// How much later than tocsin an Alertmanager may have received tocsin's own last push.
const MAX_PUSH_DELAY: Duration = Duration::from_secs(10);

impl Manager {
    /// Ends the grace of those of these alerts that no one else sends. Their rule engine has dropped them.
    pub fn end_grace(&self, dropped: Vec<Accepted>) {
        if !dropped.is_empty() {
            self.inbox().dropped = dropped;
            self.set_more();
        }
    }

    /// The caller offers the alerts again, so a round that is still running is not disturbed.
    pub(super) fn start_grace_round(&self, state: &mut State, dropped: Vec<Accepted>) {
        while state.grace_tasks.try_join_next().is_some() {}
        if dropped.is_empty() || state.sets.is_empty() || !state.grace_tasks.is_empty() {
            return;
        }

        let entries = Vec::from_iter(state.sets.values().map(|set| {
            (Arc::clone(&set.entry), Vec::from_iter(set.alertmanagers.keys().cloned()))
        }));
        let this = self.clone();
        state.grace_tasks.spawn(async move {
            let mut firing = BTreeSet::new();
            for (entry, urls) in entries {
                firing.extend(
                    this.still_firing_at(&entry, &urls, entry.relabel(dropped.clone()).0).await,
                );
            }

            let ended = dropped.iter().filter(|it| !firing.contains(&it.id));
            let ended = Vec::from_iter(ended.map(|it| (it.id, it.sequence)));
            this.0.store.grace_ended(ended.clone()).await;
            this.enqueue(ended.into_iter().map(|(id, _)| (id, Urgency::Resolve)));
        });
    }

    /// The alerts that keep their grace because of this entry.
    async fn still_firing_at(
        &self,
        entry: &Entry,
        urls: &[Arc<str>],
        states: Vec<Accepted>,
    ) -> BTreeSet<AlertId> {
        let (mut unanswered, mut newer) =
            (BTreeSet::from_iter(states.iter().map(|it| it.id)), BTreeSet::new());
        let filter = Filter::of(&Vec::from_iter(states.iter().map(|it| &it.alert.labels)));
        for url in urls.iter().filter(|_| !states.is_empty()) {
            let status = entry.client.status(Arc::clone(url), entry.config.timeout).await;
            let Ok(Api::V2 { started_at }) = status.map(|it| it.api) else { continue };
            let Some(firing) = Listing::read(entry, url, filter.clone()).await.firing else {
                continue;
            };

            let now = (self.0.options.clock)();
            for state in &states {
                if firing.get(&state.alert.labels).is_some_and(|it| is_newer(it, state, now)) {
                    newer.insert(state.id);
                }
                // A restarted Alertmanager does not list the twin's alert until that is resent.
                if now.since(started_at) >= validity(state).min(RESEND_TIME) {
                    unanswered.remove(&state.id);
                }
            }
        }
        &unanswered | &newer
    }
}

fn validity(state: &Accepted) -> Duration {
    state.alert.ends_at.since(state.alert.updated_at)
}

/// A twin with the grace has a later end. One without it shows only by the time of its push.
fn is_newer(listed: &Listed, state: &Accepted, now: Timestamp) -> bool {
    let Timing::Ended(end) = state.timing else { return true };
    let margin = MAX_PUSH_DELAY.min(validity(state) / 4);
    listed.ends_at > end.valid_until + PRECISION
        || now + margin < listed.updated_at + validity(state)
}
