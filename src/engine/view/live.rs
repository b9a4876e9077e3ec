//! Live state: of every alert that fires, who was notified of it and when, who will be, and what holds it back.
//!
//! The engine's task gives a copy ([`Engine::live`]) that costs it little: numbers and counters, no text. What is asked
//! of the copy holds up nobody.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::delivery::DeliveryView;
use super::live_alert::LiveAlert;
use super::notify_status::{LiveGroup, LiveMember, Standing};
use crate::engine::engine::Engine;
use crate::engine::mute::inhibit::Target;
use crate::engine::mute::silence_table::StoredSilence;
use crate::model::{Alert, AlertId, Change, Silence, Timestamp};

/// What fires at one moment, and who knows.
#[derive(Debug, Clone)]
pub struct Live {
    /// The moment.
    pub at: Timestamp,
    /// Where alerts go, and what holds them; `None` without an `alertmanager.yml`.
    pub delivery: Option<DeliveryView>,
    /// The alerts that fire, ascending by id.
    pub alerts: Vec<LiveAlert>,
    /// Those that nobody has repeated in time, as long as no [`Report`](super::Report) says so.
    pub timed_out: Vec<Arc<Alert>>,
    /// The aggregation groups in which alerts fire, oldest first.
    pub groups: Vec<LiveGroup>,
    /// The push URLs of the Alertmanagers, 64 at most: the first of them has the lowest bit in [`LiveAlert`].
    pub alertmanagers: Vec<Arc<str>>,
    /// What those said that refuse an alert for good, by its number and theirs.
    rejections: HashMap<(AlertId, usize), Arc<str>>,
    /// Whether tocsin is a fallback with nothing to do: no alert is stranded, and an Alertmanager is up.
    pub is_idle: bool,
}

/// What an Alertmanager has of an alert that fires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AtAlertmanager<'a> {
    /// It has it, and decides who is notified.
    Acknowledged,
    /// It has not answered yet.
    Pending,
    /// It refuses the alert for good, and said why.
    Refused(&'a str),
    /// It does not have it, and will not: the `alert_relabel_configs` of its entry drop it, or it has timed out.
    Nothing,
}

/// What holds an alert back from everybody.
#[derive(Debug, Clone)]
pub enum Held {
    /// Of several silences the one that lasts longest.
    Silenced(Arc<Silence>),
    /// By this alert.
    Inhibited(Arc<Alert>),
}

/// Time intervals mute an alert if they mute all of its groups; gives what mutes the first.
pub fn muted_in_all<T>(groups: impl IntoIterator<Item = Option<T>>) -> Option<T> {
    let mut groups = groups.into_iter();
    let first = groups.next()??;
    groups.all(|muted| muted.is_some()).then_some(first)
}

impl Engine {
    /// What fires at `now`, and who knows.
    #[must_use]
    pub fn live(&self, now: Timestamp) -> Live {
        let grace = self.delivery.grace;
        let destinations = self.ledger.destinations();
        let known = destinations.iter().filter(|state| !state.destination.url.is_empty()).take(64);
        let mut alerts: Vec<LiveAlert> = Vec::with_capacity(self.alerts.len());
        let mut timed_out = Vec::new();
        for (slot, stored) in self.alerts.slots() {
            if !grace.is_firing(&stored.alert, now) {
                if stored.phase == Change::Firing && grace.end_of(&stored.alert) > self.swept_at {
                    timed_out.push(grace.shown(&stored.alert));
                }
                continue;
            }
            let mut accepted = 0;
            let mut pending = 0;
            for (bit, state) in known.clone().enumerate() {
                accepted |= u64::from(state.has_accepted(slot)) << bit;
                pending |= u64::from(state.is_pending(slot)) << bit;
            }
            alerts.push(LiveAlert {
                id: stored.id,
                alert: grace.shown(&stored.alert),
                starts_at: stored.alert.starts_at,
                remembered_until: stored
                    .alert
                    .is_resolved_at(now)
                    .then(|| grace.end_of(&stored.alert)),
                is_covered: self.delivery.is_covered(stored.id),
                accepted,
                pending,
                matching: self.delivery.silences.matches.matching(stored.id),
            });
        }
        alerts.sort_unstable_by_key(|alert| alert.id);

        let groups = self.delivery.dispatcher.groups();
        let alertmanagers: Vec<_> = known.map(|state| Arc::clone(&state.destination.url)).collect();
        let rejections = self.ledger.rejected().filter_map(|rejected| {
            let stored = self.alerts.get(&rejected.labels)?;
            let index = alertmanagers.iter().position(|url| *url == rejected.destination.url)?;
            Some(((stored.id, index), Arc::clone(&rejected.reason)))
        });
        Live {
            at: now,
            delivery: self.delivery.view(),
            alerts,
            timed_out,
            groups: groups.filter_map(|group| self.delivery.live_group(group, now)).collect(),
            is_idle: self.delivery.is_idle(),
            rejections: rejections.collect(),
            alertmanagers,
        }
    }
}

impl Live {
    /// The place in [`Self::alerts`] of the alert with this number.
    #[must_use]
    pub fn index(&self, id: AlertId) -> Option<usize> {
        id.place_in(&self.alerts, |alert| alert.id).ok()
    }

    /// How many alerts are stranded; `None` unless the fallback is active.
    #[must_use]
    pub fn stranded(&self) -> Option<usize> {
        self.delivery
            .as_ref()
            .filter(|delivery| delivery.plan().fallback.is_some() && !self.is_idle)?;
        Some(self.alerts.iter().filter(|alert| !alert.is_covered).count())
    }

    /// The alerts of which somebody was notified, or that an Alertmanager has.
    #[must_use]
    pub fn known(&self) -> HashSet<AlertId> {
        let has = |alert: &&LiveAlert| alert.accepted != 0;
        let mut known: HashSet<AlertId> =
            self.alerts.iter().filter(has).map(|alert| alert.id).collect();
        for group in &self.groups {
            let was_notified = |(alert, member): &(&LiveAlert, LiveMember)| {
                let mut standings = group.standings(alert, *member);
                standings.any(|(_, standing)| matches!(standing, Standing::Notified { .. }))
            };
            known.extend(self.members(group).filter(was_notified).map(|(alert, _)| alert.id));
        }
        known
    }

    /// The alerts of a group that fire.
    pub fn members<'a>(
        &'a self,
        group: &'a LiveGroup,
    ) -> impl Iterator<Item = (&'a LiveAlert, LiveMember)> {
        group
            .members
            .iter()
            .filter_map(|member| Some((self.alerts.get(self.index(member.id)?)?, *member)))
    }

    /// The groups that an alert is in, each with its place there.
    pub fn groups_of(&self, id: AlertId) -> impl Iterator<Item = (&LiveGroup, LiveMember)> {
        self.groups.iter().filter_map(move |group| {
            let index = group.members.binary_search_by_key(&id, |member| member.id).ok()?;
            Some((group, *group.members.get(index)?))
        })
    }

    /// What each Alertmanager has of an alert, by its push URL.
    pub fn at_alertmanagers(
        &self,
        alert: &LiveAlert,
    ) -> impl Iterator<Item = (&Arc<str>, AtAlertmanager<'_>)> {
        let id = alert.id;
        let pending = alert.pending;
        let accepted = alert.accepted;
        self.alertmanagers.iter().enumerate().map(move |(index, url)| {
            let rejection = || self.rejections.get(&(id, index));
            let at = match (pending >> index & 1, accepted >> index & 1) {
                (1, _) => AtAlertmanager::Pending,
                (_, 1) => AtAlertmanager::Acknowledged,
                _ => rejection()
                    .map_or(AtAlertmanager::Nothing, |reason| AtAlertmanager::Refused(reason)),
            };
            (url, at)
        })
    }

    /// The acknowledgement of an alert: somebody works on it.
    #[must_use]
    pub fn acknowledgement(&self, alert: &LiveAlert) -> Option<&Arc<Silence>> {
        self.matching(alert, |stored| stored.acknowledges(alert.starts_at, self.at))
            .into_iter()
            .next()
    }

    /// The silences that hold an alert back.
    #[must_use]
    pub fn silences(&self, alert: &LiveAlert) -> Vec<&Arc<Silence>> {
        self.matching(alert, |stored| stored.silences_at(self.at))
    }

    /// The inhibition rules that an alert is a target of; `before` has those that it was one of at another moment.
    #[must_use]
    pub fn targets(
        &self,
        alert: &LiveAlert,
        before: Option<(&Self, &Arc<[Target]>)>,
    ) -> Arc<[Target]> {
        let Some(delivery) = &self.delivery else { return Arc::default() };
        let before = before.and_then(|(live, targets)| Some((live.delivery.as_ref()?, targets)));
        delivery.targets(&alert.alert.labels, before)
    }

    /// What holds an alert back from everybody.
    #[must_use]
    pub fn held(&self, alert: &LiveAlert) -> Option<Held> {
        self.held_as(alert, &self.targets(alert, None))
    }

    /// What holds an alert back from everybody that is a target of these inhibition rules.
    #[must_use]
    pub fn held_as(&self, alert: &LiveAlert, targets: &[Target]) -> Option<Held> {
        if let Some(silence) =
            self.silences(alert).into_iter().max_by_key(|silence| silence.ends_at)
        {
            return Some(Held::Silenced(Arc::clone(silence)));
        }
        // The Alertmanagers have rules of their own; only their silences are known here.
        if alert.is_covered {
            return None;
        }
        let (_, inhibitor) =
            self.delivery.as_ref()?.inhibitor(targets, &alert.alert.labels, self.at)?;
        Some(Held::Inhibited(inhibitor))
    }

    /// Those of the `wanted` silences that match an alert.
    fn matching(
        &self,
        alert: &LiveAlert,
        wanted: impl Fn(&StoredSilence) -> bool,
    ) -> Vec<&Arc<Silence>> {
        let Some(delivery) = &self.delivery else { return Vec::new() };
        let matching = delivery.silences().matching(&alert.alert.labels, &alert.matching, wanted);
        matching.into_iter().map(StoredSilence::silence).collect()
    }
}
