//! Applies the Alertmanagers' inhibition rules and time intervals while no Alertmanager can.
//!
//! Suppose that `NodeDown` inhibits 50 `ServiceDown` alerts, and all Alertmanagers die at 10:00.
//! Without their rules, tocsin would page the backup for all 51 alerts. So it evaluates its copy of
//! the rules against its own alerts. An inhibiting alert, such as `NodeDown`, is a *source*.
//!
//! A source that times out keeps inhibiting for half of the time from its last push to its
//! `endsAt`. If it was last pushed at 10:00 with `endsAt` 10:04, it inhibits until 10:06. When
//! Prometheus has died, its targets time out meanwhile, and do not page in the gap.
//!
//! The copy can miss a mute, which costs a needless page. Silences are copied every 10s, and
//! inhibitions are seen about once a minute. In an outage, tocsin sees neither a new silence at an
//! Alertmanager nor a source that was not pushed to tocsin.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. A *pager* is an
//! integration that wakes a person. An *entry* is one item of `alerting.alertmanagers`, and a
//! *plan* is one of its compiled configurations.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::paging::{Paging, PagingEntry};
use crate::engine::mute::inhibit::Inhibitor;
use crate::engine::routing::plan::Plan;
use crate::engine::store::alerts::{Alerts, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::engine::store::restart_grace::{Extension, RestartGrace};
use crate::model::{Alert, AlertId, LabelSet, Timestamp};

/// The longest that a source inhibits after its timeout: a default `group_interval`.
const MAX_LINGERING: Duration = Duration::from_mins(5);

/// What would mute an alert at the Alertmanagers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::engine) enum CopiedMute {
    /// The `alertname` of a source.
    Inhibition(Arc<str>),
    /// The name of a time interval.
    Time(Arc<str>),
}

/// The inhibition sources of every copied configuration. It is valid for one [`Paging`].
#[derive(Debug)]
pub(in crate::engine) struct CopiedMutes {
    /// By the hash of an entry of `alerting.alertmanagers`: one inhibitor for each of its
    /// configurations.
    inhibitors: BTreeMap<[u8; 16], Vec<Inhibitor>>,
    /// Decides how long a source from before a restart inhibits.
    pub(in crate::engine) grace: RestartGrace,
}

/// One configuration of an entry, with an alert's routes to pagers in it.
struct RoutedCopy<'a> {
    plan: &'a Plan,
    inhibitor: &'a Inhibitor,
    routes: Vec<usize>,
}

impl CopiedMutes {
    pub(in crate::engine) fn new(paging: &Paging, alerts: &Alerts, grace: RestartGrace) -> Self {
        let inhibitors = paging.entries().iter().map(|entry| {
            let inhibitors = entry.plans().iter().map(|plan| Inhibitor::new(plan, grace));
            (entry.rules.set, inhibitors.collect())
        });
        let mut mutes = Self { inhibitors: inhibitors.collect(), grace };
        for stored in alerts.iter() {
            mutes.update(paging, stored);
        }
        mutes
    }

    /// Stores the latest state of an alert wherever it is a source.
    pub(in crate::engine) fn update(&mut self, paging: &Paging, stored: &StoredAlert) {
        let (id, alert) = (stored.id, &stored.alert);
        // When Prometheus dies, a source can time out one resend before its targets. Those must not
        // page in between. A resolve has no validity, so it applies at once.
        let mut ends_at = stored.end(Audience::Routes) + (stored.validity() / 2).min(MAX_LINGERING);
        let mut updated_at = alert.updated_at;
        if stored.is_open_ended() {
            // An event without `endsAt` is never resent, not even after a restart, so it ends like
            // a resolve.
            (ends_at, updated_at) = (stored.end(Audience::Sender), stored.end(Audience::Sender));
        } else if stored.extension() == Extension::None {
            // A restart does not prolong this event either.
            updated_at = ends_at;
        }

        for entry in paging.entries() {
            let Some(labels) = entry.receives(&alert.labels) else { continue };
            let received = Arc::new(Alert { labels, ends_at, updated_at, ..Alert::clone(alert) });
            let inhibitors = self.inhibitors.get_mut(&entry.rules.set).into_iter().flatten();
            for (inhibitor, plan) in inhibitors.zip(entry.plans()) {
                inhibitor.update(plan, id, &received);
            }
        }
    }

    /// Forgets an alert that left the store.
    pub(in crate::engine) fn forget(&mut self, paging: &Paging, id: AlertId, labels: &LabelSet) {
        for entry in paging.entries() {
            let Some(received) = entry.receives(labels) else { continue };
            let inhibitors = self.inhibitors.get_mut(&entry.rules.set).into_iter().flatten();
            for (inhibitor, plan) in inhibitors.zip(entry.plans()) {
                inhibitor.forget(plan, id, &received);
            }
        }
    }

    /// One of the alert's mutes, if all its routes to pagers are muted in every copy. Without such
    /// a route, every copy must inhibit it.
    pub(in crate::engine) fn of(
        &self,
        paging: &Paging,
        labels: &LabelSet,
        now: Timestamp,
    ) -> Option<CopiedMute> {
        let mut found = None;
        for (entry, received) in paging.responsible(labels) {
            found = Some(self.at_entry(paging, entry, &received, now)?);
        }
        found
    }

    /// A mute of the alert, if each of the entry's configurations has one.
    fn at_entry(
        &self,
        paging: &Paging,
        entry: &PagingEntry,
        received: &LabelSet,
        now: Timestamp,
    ) -> Option<CopiedMute> {
        let mut copies = Vec::new();
        for (plan, inhibitor) in entry.plans().iter().zip(self.inhibitors.get(&entry.rules.set)?) {
            let mut routes = plan.routes.matching(received);
            routes.retain(|route| paging.has_pager(plan, *route));
            copies.push(RoutedCopy { plan, inhibitor, routes });
        }

        // During a rollout, an Alertmanager that would not page has nothing to mute.
        if copies.iter().any(|copy| !copy.routes.is_empty()) {
            copies.retain(|copy| !copy.routes.is_empty());
        }

        let mut found = None;
        for RoutedCopy { plan, inhibitor, routes } in copies {
            if let Some((_, source)) = inhibitor.muted_by(plan, received, now, &mut Vec::new()) {
                found = Some(CopiedMute::Inhibition(source.name().into()));
                continue;
            }

            // A configuration that was not understood may have another route to a pager.
            if routes.is_empty() || !entry.is_understood() {
                return None;
            }
            for route in routes {
                found = Some(CopiedMute::Time(muting_interval(plan, route, now)?));
            }
        }
        found
    }
}

/// The time interval that mutes a route. One that was copied without times mutes nothing.
pub(crate) fn muting_interval(plan: &Plan, route: usize, now: Timestamp) -> Option<Arc<str>> {
    let options = &plan.routes.get(route)?.options;
    let intervals = plan.time_intervals_of(plan.root_of(&options.role));
    if let Some(name) = intervals.containing(&options.mute_time_intervals, now).pop() {
        return Some(name);
    }

    // A route with `active_time_intervals` is muted outside all of them.
    let active = &options.active_time_intervals;
    let may_be_active = active.iter().any(|name| intervals.is_empty(name))
        || !intervals.containing(active, now).is_empty();
    if may_be_active { None } else { active.first().cloned() }
}
