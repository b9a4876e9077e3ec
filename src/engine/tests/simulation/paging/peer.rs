//! What one tocsin must know, judging by what has reached it. The checker derives from this which
//! pages are due.
//!
//! The checker cannot see flushes, so it must not demand a page that depends on their timing.
//! Suppose that an alert resolves at 10:00, and fires again at 10:01. If a flush fell in between,
//! the second firing needs a page of its own. Otherwise the two are one firing, and no page is due.
//! So a state counts only once it has lasted for a whole `Peer::deadline`, within which a flush
//! must have found it.
//!
//! The checker advances in steps of `STEP` seconds. Routes, alerts and integrations are indexes
//! into the tables of `setup`.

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

/// Since when a condition has held without interruption. `None` while it does not hold.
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

/// The first and the last step of a state that has lasted so long that a flush found it.
#[derive(Clone, Copy, Default)]
pub(super) struct Period {
    pub(super) from: Timestamp,
    pub(super) until: Timestamp,
}

#[derive(Clone, Copy)]
struct Push {
    at: Timestamp,
    ends_at: Timestamp,
}

/// The last resolve of an alert that an integration was sent, by any peer.
#[derive(Clone, Copy, Default)]
pub(super) struct SentResolve {
    pub(super) sent_at: Timestamp,
    /// When this peer sent it, or received its log entry.
    pub(super) learned_at: Timestamp,
}

#[derive(Clone, Copy, Default)]
pub(super) struct PeerAlert {
    last_push: Option<Push>,
    /// Whether the peer has received the alert, or a log entry with its resolve.
    pub(super) is_known: bool,
    /// Since when nothing has suggested that the firing has ended.
    pub(super) firing: Since,
    /// The last time that something happened that could be a reason to notify the alert again.
    pub(super) disturbed_at: Timestamp,
}

/// An alert in the group of one route.
#[derive(Clone, Copy, Default)]
pub(super) struct Member {
    resolved: Since,
    /// Firing and muted.
    muted: Since,
    /// Firing and not muted.
    pub(super) pageable: Since,
    /// Pageable, and certainly not acknowledged.
    pub(super) unacknowledged: Since,
    /// Unacknowledged, and its escalation clock has had no reason to restart.
    pub(super) escalating: Since,
    /// The last time that it was resolved. The next firing needs a page of its own.
    pub(super) ended: Period,
    /// As `ended.from`, for integrations without `send_resolved`. Their incident stays open while
    /// another alert of the group fires, so only an end without such an alert counts.
    pub(super) ended_without_resolve: Timestamp,
    /// The last time that it was muted, which clears its escalation clock.
    pub(super) cleared: Period,
    /// The end of its last acknowledgement.
    pub(super) handed_back_at: Timestamp,
}

#[derive(Default)]
pub(super) struct Peer {
    /// Its position in the cluster. It waits for each peer before it.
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
    /// The silences and acknowledgements that have reached it, by ID.
    pub(super) mutes: BTreeMap<usize, Mute>,
    /// By integration: the newest entry that it received, if it has not notified since.
    pub(super) entries: [Option<Message>; INTEGRATIONS.len()],
    /// By integration: when it last notified.
    pub(super) notified_at: [Timestamp; INTEGRATIONS.len()],
    /// By integration and alert.
    pub(super) told_resolved: [[SentResolve; ALERTS]; INTEGRATIONS.len()],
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
        for resolve in self.told_resolved.iter_mut().flatten() {
            if resolve.learned_at == now {
                *resolve = SentResolve::default();
            }
        }

        // No flush finds anything while it is down.
        for member in self.members.iter_mut().flatten() {
            let Member { ended, ended_without_resolve, cleared, handed_back_at, .. } = *member;
            *member = Member {
                ended,
                ended_without_resolve,
                cleared,
                handed_back_at,
                ..Member::default()
            };
        }
    }

    pub(super) fn push(
        &mut self,
        alert: usize,
        starts_at: Timestamp,
        ends_at: Timestamp,
        now: Timestamp,
    ) {
        self.alerts[alert].is_known = true;
        let previous = self.alerts[alert].last_push.replace(Push { at: now, ends_at });
        let is_firing = ends_at > now;

        // The alert had ended, if only at this very moment, at which a flush may have found that.
        if is_firing && previous.is_none_or(|previous| previous.ends_at <= now) {
            self.alerts[alert].firing = Since::default();
            for members in &mut self.members {
                members[alert].pageable = Since::default();
            }
            self.disturb(alert, now);
        }

        // The peer has missed the end of a firing from before its startup. A much later `startsAt`
        // shows that there was one.
        let has_ended_unseen = previous.is_some_and(|previous| {
            Some(previous.at) < self.started_at && starts_at > previous.ends_at + STARTUP
        });
        for route in (0..ROUTES.len()).filter(|route| ROUTES[*route].alerts.contains(&alert)) {
            self.grouped_at[route].get_or_insert(now);
            if is_firing && has_ended_unseen {
                let just_before = starts_at - secs(STEP);
                self.members[route][alert].ended = Period { from: just_before, until: just_before };
            }
        }
    }

    /// Notes a change after which the peer may restart the alert's clocks.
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
        match self.alerts[alert].last_push.filter(|push| push.at >= started_at) {
            Some(push) if push.ends_at > now => Known::Yes,
            // Its rule engine may have yet to resend it.
            None if now < started_at + STARTUP => Known::Unknown,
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

        match INHIBITIONS.iter().find(|(_, target)| *target == alert) {
            Some(&(source, _)) if self.alerts[source].last_push.is_some() => fires[source],
            _ => Known::No,
        }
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
                self.step_member(route, alert, fires[alert], muted, now);
                self.step_acknowledgements(route, alert, first_pushes[alert], now);
            }
        }
    }

    fn step_member(
        &mut self,
        route: usize,
        alert: usize,
        fires: Known,
        muted: Known,
        now: Timestamp,
    ) {
        let deadline = self.deadline(route);
        let may_repeat = self.may_repeat(route, alert, now);
        let member = &mut self.members[route][alert];
        member.resolved.update(fires == Known::No, now);
        member.muted.update(fires == Known::Yes && muted == Known::Yes, now);
        member.pageable.update(fires == Known::Yes && muted == Known::No, now);

        let has_just_refired = member.ended.until + secs(STEP) == now;
        if let Some(from) = member.resolved.lasted(deadline, now) {
            member.ended = Period { from, until: now };
        } else if has_just_refired && !may_repeat {
            member.ended_without_resolve = member.ended.from;
        }
        if let Some(from) = member.muted.lasted(deadline, now) {
            member.cleared = Period { from, until: now };
        }

        // The alert may become pageable at any moment of this step.
        if member.pageable.0.is_none() {
            self.alerts[alert].disturbed_at = now + secs(STEP);
        }
    }

    /// Returns true if an integration without `send_resolved` may take the alert's new firing for a
    /// repeat: no rule escalates it, and another alert may have kept the incident open meanwhile.
    fn may_repeat(&self, route: usize, alert: usize, now: Timestamp) -> bool {
        if RULES.iter().any(|rule| rule.from == route && rule.alerts.contains(&alert)) {
            return false;
        }

        let members = &self.members[route];
        let is_earlier = |period: Period| {
            period.from < members[alert].ended.from && period.until + secs(STEP) < now
        };
        let mut others = ROUTES[route].alerts.iter().filter(|other| **other != alert);
        others.any(|&other| is_earlier(members[other].ended) && is_earlier(members[other].cleared))
    }

    fn step_acknowledgements(
        &mut self,
        route: usize,
        alert: usize,
        first_push: Option<Timestamp>,
        now: Timestamp,
    ) {
        // An acknowledgement applies only to the firing during which it started. Any of the alert's
        // groups can have found that firing's end.
        let ends = self.members.iter().map(|members| members[alert].ended.from);
        let ended_at = ends.fold(self.members[route][alert].ended.until, Timestamp::max);
        let may_be_acknowledged = self.acknowledgements(alert).any(|mute| {
            let had_fired = first_push.is_some_and(|at| at <= mute.starts_at);
            had_fired && ended_at < mute.starts_at && now <= mute.ends_at
        });
        if may_be_acknowledged {
            self.alerts[alert].disturbed_at = now;
        }

        // Unless it is certain to have run out, it may have ceased to apply right at its start.
        let handed_back = self.acknowledgements(alert).map(|mute| {
            let has_run_out = mute.ends_at < now && self.is_covered_by(alert, mute);
            if has_run_out { mute.ends_at } else { mute.starts_at }
        });
        let handed_back_at = handed_back.max().unwrap_or_default();

        let member = &mut self.members[route][alert];
        member.handed_back_at = handed_back_at;
        member.unacknowledged.update(member.pageable.0.is_some() && !may_be_acknowledged, now);
        member.escalating.update(member.unacknowledged.0.is_some(), now);
    }
}
