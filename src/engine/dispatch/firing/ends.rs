//! Remembers when firings ended, and begins the next ones.
//!
//! Nothing else shows that an alert has fired before: a group forgets an alert that has resolved,
//! and the notification log does not record a resolve that was muted. Suppose that an alert pages
//! at 03:00, resolves under a silence at 03:30, and fires again at 04:00. The end at 03:30 shows
//! that the log entry from 03:00 belongs to another firing, so the alert pages again.
//!
//! Each firing gets a `due_since`: only a log entry after that time counts as its page. So with
//! `Timestamp::ZERO`, every entry counts. A *routed* group comes from the configured routes, and a
//! *derived* one from an escalation rule.

use std::collections::HashSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::xxh64;

use super::group_firing::GroupFiring;
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::dispatch::nflog::Nflog;
use crate::engine::routing::escalation::is_derived;
use crate::engine::store::restart_grace::{GRACE_PERIOD, RestartGrace};
use crate::model::{Alert, AlertId, Change, HashedMap, Timestamp};

/// How long an end is kept although no log entry lists its alert. A peer's entry may arrive late.
const RETENTION: Duration = Duration::from_hours(24);
/// After this many ends, those that no log entry needs are dropped at once.
const MAX_UNLISTED: usize = 100_000;

/// The last end of each alert's firings.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::engine) struct Firings {
    /// Nothing that happened up to this time makes a page due, so that an upgrade notifies no one.
    pub(super) tracked_since: Timestamp,
    /// The end of the last grace period that an earlier run of tocsin completed. The *grace period*
    /// is the time after a startup within which the rule engines resend all firing alerts.
    complete_at: Timestamp,
    /// When each alert last ended. The key is the alert's hash for its end in any routed group, and
    /// `in_group` for its end in one group.
    #[serde(with = "sorted")]
    ends: HashedMap<Timestamp>,
    /// The simulations' Alertmanager resolves a group although an alert has joined it since its tick.
    #[cfg(test)]
    #[serde(skip)]
    pub(in crate::engine) plays_alertmanager: bool,
    /// It also sends a flush unchanged after the wait for peers.
    #[cfg(test)]
    #[serde(skip)]
    pub(in crate::engine) keeps_batch: bool,
}

fn in_group(group_key: &str, hash: u64) -> u64 {
    xxh64(group_key.as_bytes(), hash)
}

impl Firings {
    pub(in crate::engine) fn tracked_since(at: Timestamp) -> Self {
        Self { tracked_since: at, ..Self::default() }
    }

    /// Notes the end of a run that began with `grace`.
    pub(in crate::engine) fn stop(&mut self, grace: RestartGrace, stopped_at: Timestamp) {
        if !grace.started_at.is_zero() && grace.ends_at() <= stopped_at {
            self.complete_at = grace.ends_at();
        }
    }

    /// When the alert with this hash last ended in this group.
    pub(in crate::engine) fn end_in(&self, group_key: &str, hash: u64) -> Option<Timestamp> {
        if self.ends.is_empty() { None } else { self.ends.get(&in_group(group_key, hash)).copied() }
    }

    /// When the alert with this hash last ended in any of its routed groups.
    pub(super) fn last_end(&self, hash: u64) -> Option<Timestamp> {
        self.ends.get(&hash).copied()
    }

    /// Ends a firing in a group.
    pub(in crate::engine) fn end(
        &mut self,
        group_key: &str,
        hash: u64,
        at: Timestamp,
        nflog: &Nflog,
    ) {
        let of_alert = (!is_derived(group_key)).then_some(hash);
        for key in of_alert.into_iter().chain([in_group(group_key, hash)]) {
            // Pruning reads the whole log, so it runs only once per `MAX_UNLISTED` new ends.
            if !self.ends.contains_key(&key) && self.ends.len() % MAX_UNLISTED == MAX_UNLISTED - 1 {
                self.retain(Timestamp::MAX, nflog);
            }
            let end = self.ends.entry(key).or_insert(at);
            *end = at.max(*end);
        }
    }

    /// Begins a firing, unless the one in the group goes on. `previous` is the state that the group
    /// had before this one, which is new to it or a change to firing.
    pub(in crate::engine) fn begin(
        &self,
        group: &mut AggregationGroup,
        id: AlertId,
        previous: Option<&Alert>,
        change: Option<Change>,
        grace: RestartGrace,
        now: Timestamp,
    ) {
        let Some(member) = group.member(id) else { return };
        let (alert, ended_at) = (&member.alert, self.end_in(&group.key, member.hash));
        // The firing as far as the alert itself shows it, with its `startsAt`.
        let ongoing = GroupFiring::ongoing(alert);
        let due_since = |at| GroupFiring { began_at: now, due_since: at, ..GroupFiring::default() };

        let firing = match previous {
            None if alert.is_resolved_at(now) => due_since(Timestamp::ZERO),
            // A reload has moved the alert here, and its firing goes on.
            None if change.is_none() => {
                GroupFiring { due_since: ended_at.unwrap_or_default(), ..ongoing }
            }
            None => {
                // Whatever was firing at a startup arrived within the grace period. So a log entry
                // from before the end of that period is about an earlier firing. While this
                // run's period lasts, that holds only for the last completed one.
                let unseen =
                    if grace.ends_at() <= now { grace.ends_at() } else { self.complete_at };
                due_since(ended_at.map_or(unseen, |end| end.max(ongoing.began_at).max(unseen)))
            }
            // The alert fires again. Unless a flush or a peer has seen it end, that is a flap.
            Some(previous) => match ended_at.filter(|end| *end > member.firing.due_since) {
                Some(end) => due_since(end.max(ongoing.began_at)),
                None if is_new_after_downtime(previous, alert, grace) => {
                    due_since(ongoing.began_at)
                }
                None => return,
            },
        };

        group.set_firing(id, firing);
    }

    pub(in crate::engine) fn gc(&mut self, now: Timestamp, nflog: &Nflog) {
        self.retain(now - RETENTION, nflog);
    }

    /// Keeps the ends after `since`, and those of alerts that the log lists as firing.
    fn retain(&mut self, since: Timestamp, nflog: &Nflog) {
        if self.ends.values().all(|end| *end > since) {
            return;
        }
        let listed = nflog.firing().flat_map(|(group_key, hash)| [hash, in_group(group_key, hash)]);
        let listed: HashSet<u64> = listed.filter(|key| self.ends.contains_key(key)).collect();
        self.ends.retain(|key, end| *end > since || listed.contains(key));
    }

    pub(in crate::engine) fn set_clock_back(&mut self, now: Timestamp) {
        self.ends.values_mut().for_each(|end| *end = now.min(*end));
        self.complete_at = self.complete_at.min(now);
        self.tracked_since = self.tracked_since.min(now);
    }
}

/// A rule engine that restarts together with tocsin gives its alerts a new `startsAt`. Only a longer
/// gap shows that the alert had ended.
fn is_new_after_downtime(previous: &Alert, alert: &Alert, grace: RestartGrace) -> bool {
    previous.updated_at < grace.started_at
        && GroupFiring::ongoing(alert).began_at > previous.ends_at + GRACE_PERIOD
}

/// Hash order must not affect a snapshot.
mod sorted {
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};

    use crate::model::{HashedMap, Timestamp};

    pub(super) fn serialize<S: Serializer>(
        map: &HashedMap<Timestamp>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        let mut all = Vec::from_iter(map);
        all.sort_unstable();
        all.serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<HashedMap<Timestamp>, D::Error> {
        Vec::<(u64, Timestamp)>::deserialize(from).map(HashedMap::from_iter)
    }
}
