//! What local delivery has to do at some time, in the order in which it is due.

use super::flush::{FlushEvent, Phase};
use super::local_delivery::LocalDelivery;
use super::share::Share;
use super::timer::{Timer, TimerKind};
use crate::model::Timestamp;

/// What has a time at which it is due.
enum Due {
    Maintenance(Timestamp),
    Timer(Timer),
}

impl LocalDelivery {
    /// When [`Self::fire`] has something to do next.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Timestamp> {
        let timer = self.dispatcher.first_timer().map(|timer| timer.at);
        timer.into_iter().chain(self.maintenance_at).min()
    }

    /// What is due first, if it is due at `now`.
    fn first_due(&self, now: Timestamp) -> Option<Due> {
        let timer = self.dispatcher.first_timer().filter(|timer| timer.at <= now);
        let is_first = |at: &Timestamp| *at <= now && timer.is_none_or(|timer| *at < timer.at);
        self.maintenance_at.filter(is_first).map(Due::Maintenance).or_else(|| timer.map(Due::Timer))
    }

    /// Fires what is due first, if it is due at `now`, at its own time. Whether there was anything.
    pub fn fire(&mut self, now: Timestamp) -> bool {
        let Some(due) = self.first_due(now) else { return false };
        if let Due::Timer(timer) = &due {
            // Whatever comes of it: what stays due would be done for ever.
            self.dispatcher.timers.remove(timer);
        }
        match due {
            Due::Maintenance(at) => self.maintain(at),
            Due::Timer(Timer { at, kind, slot, .. }) => match kind {
                TimerKind::Tick => self.tick(slot, at),
                TimerKind::Deadline => {
                    self.on_flush(slot, FlushEvent::OutOfTime, at);
                    self.take_turns(at);
                }
                TimerKind::Settled => self.on_flush(slot, FlushEvent::Begun, at),
                TimerKind::Waited => self.on_flush(slot, FlushEvent::Waited, at),
                TimerKind::Retry(place) => self.on_flush(slot, FlushEvent::Retry(place), at),
            },
        }
        true
    }

    /// The group that asks the silences next, if that is what is due first at `now`: by its serial.
    pub(super) fn asks_silences(&self, now: Timestamp) -> Option<u64> {
        let Due::Timer(timer) = self.first_due(now)? else { return None };
        let is_free =
            || self.dispatcher.group(timer.slot).is_some_and(|group| group.flush.is_none());
        let asks = match timer.kind {
            TimerKind::Tick => is_free(),
            TimerKind::Settled => true,
            TimerKind::Deadline | TimerKind::Waited | TimerKind::Retry(_) => false,
        };
        (asks && self.cluster.settled).then_some(timer.serial)
    }

    /// Whether all silences have been compared with the alerts of the group that asks them next, or could be just now.
    pub(super) fn knows_silences(&mut self, now: Timestamp, share: &mut Share) -> bool {
        let Some(timer) = self.dispatcher.first_timer() else { return true };
        let Some(group) = self.dispatcher.group(timer.slot) else { return true };
        self.silences.compare(
            group.members.iter().map(|member| (member.id, &member.alert.labels)),
            now,
            share,
        )
    }

    /// The group that is due first waits until then. Whether it is this one.
    pub(super) fn wait(&mut self, serial: u64, until: Timestamp) -> bool {
        let Some(timer) = self.dispatcher.first_timer().filter(|timer| timer.serial == serial)
        else {
            return false;
        };
        match timer.kind {
            TimerKind::Tick => self.dispatcher.schedule(timer.slot, Some(until)),
            _ => self
                .dispatcher
                .change_flush(timer.slot, |flush| flush.phase = Phase::Settled(until)),
        }
        true
    }
}
