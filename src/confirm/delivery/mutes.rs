//! Tracks whether Alertmanager mutes an alert at one integration, and restarts its deadline after a
//! mute.
//!
//! Alertmanager sends no muted alert, so the time under a mute must not count against it. Suppose
//! that an alert is accepted at 10:00, and silenced until 10:20. Its first deadline has long passed
//! by then, but Alertmanager may need until its next flush. So the deadline starts again at the end
//! of the mute.
//!
//! tocsin learns of mutes in two ways. Silences come with the notification log, so each round has
//! them. Inhibitions and time intervals show only in a *listing*, which tocsin must request.

use std::sync::Arc;
use std::time::Duration;

use super::{ExpectedDelivery, WaitState};
use crate::confirm::deadline::Start;
use crate::confirm::round::Round;
use crate::confirm::state::Mute;
use crate::engine::backup::counted_results::{CountedResults, Failures};
use crate::model::{LabelSet, Timestamp, UpstreamMute};

impl ExpectedDelivery {
    /// Applies the silences that were read with the logs. Returns true if the Alertmanagers must be
    /// asked whether they mute the alert. While the pager `is_failing`, the end of a mute is
    /// urgent.
    pub(super) fn needs_listing(
        &mut self,
        labels: &LabelSet,
        is_failing: bool,
        round: &Round<'_>,
    ) -> bool {
        let now = round.began_at;
        // A confirmed alert needs no listing until its repeat is due, which a mute may delay.
        if self.evidence.confirmation(now, self.expected.repeat_interval).is_some() {
            return false;
        }

        // The logs are back, and may show a missed page that the counters did not.
        if self.counted.is_settled() && round.has_logs() {
            self.counted.failures = Failures::None;
        }

        // No later failure can concern this alert, so tocsin stops watching its mutes.
        if self.counted.is_settled() {
            self.mute_unknown_since.get_or_insert(now);
            return false;
        }

        if let Some((url, silence)) = round.last_silence(labels) {
            if silence.ends_at >= now {
                let cause = UpstreamMute::Silence(silence.id.clone());
                self.set_muted(Mute { url: Arc::clone(url), cause, recheck_at: now }, now);
                return false;
            }
            // Alertmanager could not notify during the silence, so that time does not count.
            self.deadline.restart(Start::SilenceEnded(silence.ends_at), round);
            self.muted_until(silence.ends_at);
            self.muted_at = self.muted_at.max(silence.ends_at);
        }

        is_failing || self.mute().is_none_or(|mute| mute.recheck_at <= now)
    }

    /// The earliest time at which the alert's last mute can have ended. `None` while it is muted.
    pub(in crate::confirm) fn unmuted_at(&self) -> Option<Timestamp> {
        if self.mute().is_some() { None } else { Some(self.muted_at) }
    }

    pub(super) fn set_muted(&mut self, mute: Mute, now: Timestamp) {
        self.wait_state = WaitState::Muted(Box::new(mute));
        self.mute_unknown_since = None;
        self.muted_until(now);
        self.muted_at = now;
    }

    /// Alertmanager sends no muted alert, so nothing that it counted before `at` concerns this one.
    fn muted_until(&mut self, at: Timestamp) {
        self.deadline.waiting_since = self.deadline.waiting_since.max(at);
        self.counted = CountedResults::default();
    }

    /// Takes a listing that shows no mute.
    pub(super) fn set_unmuted(&mut self, round: &Round<'_>) {
        let Some(mute) = self.mute() else { return };
        let was_silenced = matches!(mute.cause, UpstreamMute::Silence(_));
        self.wait_state = WaitState::Waiting;
        self.deadline.restart(Start::Unmuted, round);

        if !was_silenced {
            // An inhibited alert often ends just after its source, so it gets its full time.
            self.muted_until(round.began_at);
        } else if let Some(ended_at) =
            round.basis.earliest_silence_end(round.began_at, &round.margins)
        {
            // An older failure may have been during the silence.
            self.muted_until(ended_at);
        }
    }

    /// Restarts the deadline if the alert's mutes were unknown for a whole one. A mute may have
    /// ended just now, and Alertmanager then needs its time again.
    pub(super) fn end_unknown_mute(&mut self, deadline_length: Duration, round: &Round<'_>) {
        let Some(since) = self.mute_unknown_since.take() else { return };
        if round.began_at.since(since) >= deadline_length
            && round.basis.restarts_after_unknown_mute()
        {
            self.deadline.restart(Start::EvidenceReturned, round);
        }
    }
}
