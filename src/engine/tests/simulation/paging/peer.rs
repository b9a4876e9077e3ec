//! What one tocsin must know, judging by what has reached it.
//!
//! Flushes cannot be observed. A state therefore counts only once it has lasted so long that a flush
//! must have found it, and every time here is the earliest that the peer can assume.

use std::collections::BTreeMap;
use std::time::Duration;

use super::super::ALERTS;
use super::observation::{Message, Mute};
use super::setup::{INHIBITIONS, INTEGRATIONS, PEER_TIMEOUT, ROUTES, RULES, STEP};
use crate::engine::tests::sim::secs;
use crate::model::Timestamp;

/// How long after a startup an alert may be missing without having resolved.
pub(super) const STARTUP: Duration = Duration::from_mins(15);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Known {
    Yes,
    No,
    Unknown,
}

/// Since when a condition has held without interruption.
#[derive(Clone, Copy, Default)]
pub(super) struct Since(pub(super) Option<Timestamp>);

impl Since {
    pub(super) fn update(&mut self, holds: bool, now: Timestamp) {
        self.0 = holds.then(|| self.0.unwrap_or(now));
    }

    /// Its start, if it has lasted for `duration`.
    pub(super) fn lasted(self, duration: Duration, now: Timestamp) -> Option<Timestamp> {
        self.0.filter(|since| *since + duration <= now)
    }
}

#[derive(Clone, Copy, Default)]
pub(super) struct PeerAlert {
    /// The time and the `endsAt` of the last push.
    pub(super) pushed: Option<(Timestamp, Timestamp)>,
    /// Whether the peer has received it, or a log entry with its resolve.
    pub(super) is_known: bool,
    /// Nothing suggests that the firing has ended since.
    pub(super) firing: Since,
    /// The last event that could be a reason to notify it again.
    pub(super) disturbed_at: Timestamp,
}

/// An alert in the group of one route.
#[derive(Clone, Copy, Default)]
pub(super) struct Member {
    resolved: Since,
    muted: Since,
    /// Firing and not muted.
    pub(super) pageable: Since,
    pub(super) unacknowledged: Since,
    /// Its escalation clock has had no reason to restart.
    pub(super) escalating: Since,
    /// The first and the last moment of the latest gap that ended a firing.
    pub(super) ended: (Timestamp, Timestamp),
    /// Like `ended.0`, but without gaps after which the alert may count as a repeat for
    /// integrations without `send_resolved`.
    pub(super) ended_without_resolve: Timestamp,
    /// The same for the latest mute that a flush found.
    pub(super) cleared: (Timestamp, Timestamp),
    /// The end of its last acknowledgement.
    pub(super) handed_back_at: Timestamp,
}

#[derive(Default)]
pub(super) struct Peer {
    pub(super) position: u64,
    /// `None` while it is down.
    pub(super) started_at: Option<Timestamp>,
    /// Whether it has run only since it started without data.
    pub(super) is_new: bool,
    pub(super) alerts: [PeerAlert; ALERTS],
    /// By route and alert.
    pub(super) members: [[Member; ALERTS]; ROUTES.len()],
    /// When each route first got an alert.
    pub(super) grouped_at: [Option<Timestamp>; ROUTES.len()],
    pub(super) mutes: BTreeMap<usize, Mute>,
    /// By integration: the newest entry that it received, if it has not notified since.
    pub(super) entries: [Option<Message>; INTEGRATIONS.len()],
    pub(super) notified_at: [Timestamp; INTEGRATIONS.len()],
    /// By integration and alert: when a resolve was last sent, and when the peer learned of it.
    pub(super) told_resolved: [[(Timestamp, Timestamp); ALERTS]; INTEGRATIONS.len()],
}

impl Peer {
    /// The longest time from a change to its notification. A flush that is running waits for the
    /// other peers and uses up its time, and the next one waits again.
    pub(super) fn deadline(&self, route: usize) -> Duration {
        secs(ROUTES[route].group_interval + 2 * PEER_TIMEOUT * self.position + 2 * STEP)
    }

    pub(super) fn stop(&mut self, now: Timestamp) {
        self.started_at = None;
        // A crash may lose the gossip of its last moment.
        self.entries = Default::default();
        let told_resolved = self.told_resolved.iter_mut().flatten();
        told_resolved
            .filter(|(_, learned_at)| *learned_at == now)
            .for_each(|told| *told = Default::default());
        for member in self.members.iter_mut().flatten() {
            [member.resolved, member.muted, member.pageable] = Default::default();
            [member.unacknowledged, member.escalating] = Default::default();
        }
    }

    pub(super) fn push(&mut self, alert: usize, times: (Timestamp, Timestamp), now: Timestamp) {
        let (starts_at, ends_at) = times;
        self.alerts[alert].is_known = true;
        let before = self.alerts[alert].pushed.replace((now, ends_at));
        if before.is_none_or(|(_, last_end)| last_end <= now) && ends_at > now {
            // A flush at this very moment may have found it timed out.
            self.alerts[alert].firing = Since::default();
            self.members.iter_mut().for_each(|members| members[alert].pageable = Since::default());
            self.disturb(alert, now);
        }
        let is_new_firing = before.is_some_and(|(at, last_end)| {
            Some(at) < self.started_at && starts_at > last_end + STARTUP && ends_at > now
        });
        for route in (0..ROUTES.len()).filter(|route| ROUTES[*route].alerts.contains(&alert)) {
            self.grouped_at[route].get_or_insert(now);
            if is_new_firing {
                self.members[route][alert].ended = (starts_at - secs(STEP), starts_at - secs(STEP));
            }
        }
    }

    /// Notes an event after which the peer may restart the alert's clocks.
    pub(super) fn disturb(&mut self, alert: usize, now: Timestamp) {
        self.alerts[alert].disturbed_at = now;
        self.members.iter_mut().for_each(|members| members[alert].escalating = Since::default());
    }

    pub(super) fn acknowledgements(&self, alert: usize) -> impl Iterator<Item = &Mute> {
        let all = self.mutes.values().filter(|mute| mute.is_acknowledgement);
        all.filter(move |mute| mute.alerts.contains(&alert))
    }

    /// Returns true if the alert has been firing since before the acknowledgement.
    pub(super) fn is_covered_by(&self, alert: usize, acknowledgement: &Mute) -> bool {
        self.alerts[alert].firing.0.is_some_and(|since| since < acknowledgement.starts_at)
    }

    fn fires(&self, alert: usize, started_at: Timestamp, now: Timestamp) -> Known {
        match self.alerts[alert].pushed {
            Some((at, ends_at)) if at >= started_at && ends_at > now => Known::Yes,
            Some((at, _)) if at >= started_at => Known::No,
            _ if now < started_at + STARTUP => Known::Unknown,
            _ => Known::No,
        }
    }

    fn is_muted(&self, route: usize, alert: usize, fires: &[Known], now: Timestamp) -> Known {
        let silences = self.mutes.values().filter(|mute| !mute.is_acknowledgement);
        let silences = silences.filter(|mute| mute.alerts.contains(&alert));
        let silenced_until = silences.map(|mute| mute.ends_at).max().unwrap_or_default();
        if ROUTES[route].is_muted_at(now) || now < silenced_until {
            return Known::Yes;
        }
        // A silence includes its last instant.
        if now == silenced_until {
            return Known::Unknown;
        }
        let source = INHIBITIONS.iter().find(|(_, target)| *target == alert);
        let source = source.filter(|(source, _)| self.alerts[*source].pushed.is_some());
        source.map_or(Known::No, |(source, _)| fires[*source])
    }

    /// Accounts for the step that begins at `now`. `first_pushes` has the time at which any peer
    /// first received each alert.
    pub(super) fn step(&mut self, first_pushes: &[Option<Timestamp>], now: Timestamp) {
        let Some(started_at) = self.started_at else { return };
        let fires: [Known; ALERTS] =
            std::array::from_fn(|alert| self.fires(alert, started_at, now));
        for (alert, fires) in self.alerts.iter_mut().zip(fires) {
            alert.firing.update(fires == Known::Yes, now);
        }
        for (route, definition) in ROUTES.iter().enumerate() {
            for &alert in definition.alerts {
                let muted = self.is_muted(route, alert, &fires, now);
                self.step_member(route, alert, (fires[alert], muted), now);
                self.step_acknowledgements(route, alert, first_pushes[alert], now);
            }
        }
    }

    fn step_member(&mut self, route: usize, alert: usize, state: (Known, Known), now: Timestamp) {
        let deadline = self.deadline(route);
        let may_repeat = self.may_repeat(route, alert, now);
        let member = &mut self.members[route][alert];
        member.resolved.update(state.0 == Known::No, now);
        member.muted.update(state == (Known::Yes, Known::Yes), now);
        member.pageable.update(state == (Known::Yes, Known::No), now);
        if let Some(since) = member.resolved.lasted(deadline, now) {
            member.ended = (since, now);
        } else if member.ended.1 + secs(STEP) == now && !may_repeat {
            member.ended_without_resolve = member.ended.0;
        }
        if let Some(since) = member.muted.lasted(deadline, now) {
            member.cleared = (since, now);
        }
        if member.pageable.0.is_none() {
            self.alerts[alert].disturbed_at = now + secs(STEP);
        }
    }

    /// Returns true if no rule escalates the alert, and another may have kept firing unmuted since
    /// this one ended.
    fn may_repeat(&self, route: usize, alert: usize, now: Timestamp) -> bool {
        let members = &self.members[route];
        let is_before = |(from, until): (Timestamp, Timestamp)| {
            from < members[alert].ended.0 && until + secs(STEP) < now
        };
        let mut others = ROUTES[route].alerts.iter().filter(|other| **other != alert);
        !RULES.iter().any(|rule| rule.from == route && rule.alerts.contains(&alert))
            && others
                .any(|&other| is_before(members[other].ended) && is_before(members[other].cleared))
    }

    fn step_acknowledgements(
        &mut self,
        route: usize,
        alert: usize,
        first_push: Option<Timestamp>,
        now: Timestamp,
    ) {
        let ends = self.members.iter().map(|members| members[alert].ended.0);
        let ended_at = ends.fold(self.members[route][alert].ended.1, Timestamp::max);
        let (mut may_hold, mut handed_back_at) = (false, Timestamp::ZERO);
        for mute in self.acknowledgements(alert) {
            may_hold |= now <= mute.ends_at
                && ended_at < mute.starts_at
                && first_push.is_some_and(|at| at <= mute.starts_at);
            let has_run_out = mute.ends_at < now && self.is_covered_by(alert, mute);
            handed_back_at =
                handed_back_at.max(if has_run_out { mute.ends_at } else { mute.starts_at });
        }
        if may_hold {
            self.alerts[alert].disturbed_at = now;
        }
        let member = &mut self.members[route][alert];
        member.handed_back_at = handed_back_at;
        member.unacknowledged.update(member.pageable.0.is_some() && !may_hold, now);
        member.escalating.update(member.unacknowledged.0.is_some(), now);
    }
}
