//! Leaves out the late firings that a silence had covered, even if it has expired since.

use std::sync::Arc;

use super::Manager;
use super::state::Recipient;
use crate::engine::SilenceTable;
use crate::model::{Accepted, ChangeOutcome, Suppression, Timestamp, Timing};
use crate::net::blocking::run_blocking;

impl Manager {
    pub(super) async fn without_silenced(
        &self,
        to: &Recipient,
        states: Vec<Accepted>,
    ) -> Vec<Accepted> {
        let Some(last_end) = states.iter().filter_map(ended_at).max() else { return states };

        // No one can silence the past, so one read serves all that had ended by then.
        let silences = match to.observed.silences(last_end) {
            Some(silences) => silences,
            None => self.read_silences(to).await,
        };
        let (silenced, states): (Vec<_>, Vec<_>) =
            run_blocking(|| states.into_iter().partition(|it| was_silenced(it, &silences)));
        self.leave_out(to, &silenced, ChangeOutcome::Suppressed(Suppression::Silence)).await;
        states
    }

    async fn read_silences(&self, to: &Recipient) -> Arc<SilenceTable> {
        let (url, now) = (Arc::clone(&to.contact.destination.url), (self.0.options.clock)());
        let silences = to.entry.client.silences(url, to.entry.config.timeout).await;
        let mut table = SilenceTable::default();
        run_blocking(|| silences.into_iter().for_each(|it| _ = table.put(it, Timestamp::MAX)));

        let table = Arc::new(table);
        to.observed.set_silences(now, Arc::clone(&table));
        table
    }
}

fn ended_at(state: &Accepted) -> Option<Timestamp> {
    if let Timing::Ended(end) = state.timing { Some(end.at) } else { None }
}

/// Returns true if the silences leave no gap in the firing.
fn was_silenced(state: &Accepted, silences: &SilenceTable) -> bool {
    let (starts_at, Some(ended_at)) = (state.alert.starts_at, ended_at(state)) else {
        return false;
    };
    let mut periods = silences.periods(&state.alert.labels, starts_at..ended_at);
    periods.sort_by_key(|period| period.start);

    let extend = |until, period: &std::ops::Range<_>| {
        if period.contains(&until) { period.end } else { until }
    };
    let covered_until = periods.iter().fold(starts_at, extend);
    covered_until > starts_at && covered_until >= ended_at
}
