//! Leaves out the late firings that a silence had covered, even if it has expired since.

use std::sync::Arc;

use super::Manager;
use super::state::Recipient;
use crate::model::{Accepted, ChangeOutcome, Silence, Suppression, Timing};
use crate::net::blocking::run_blocking;

impl Manager {
    pub(super) async fn without_silenced(
        &self,
        to: &Recipient,
        states: Vec<Accepted>,
    ) -> Vec<Accepted> {
        if !states.iter().any(|state| matches!(state.timing, Timing::Ended(_))) {
            return states;
        }

        let url = Arc::clone(&to.contact.destination.url);
        let mut silences = to.entry.client.silences(url, to.entry.config.timeout).await;
        silences.sort_by_key(|silence| silence.starts_at);
        let (silenced, states): (Vec<_>, Vec<_>) =
            run_blocking(|| states.into_iter().partition(|it| was_silenced(it, &silences)));
        self.leave_out(to, &silenced, ChangeOutcome::Suppressed(Suppression::Silence)).await;
        states
    }
}

/// Returns true if the silences, which are sorted by their starts, leave no gap in the firing.
fn was_silenced(state: &Accepted, silences: &[Silence]) -> bool {
    let Timing::Ended(ended_at) = state.timing else { return false };
    let mut covered_until = state.alert.starts_at;
    for silence in silences {
        if (silence.starts_at..silence.ends_at).contains(&covered_until)
            && silence.matcher_sets.compiled().matches(&state.alert.labels, true)
        {
            covered_until = silence.ends_at;
        }
    }
    covered_until > state.alert.starts_at && covered_until >= ended_at
}
