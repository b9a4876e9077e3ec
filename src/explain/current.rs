//! How an alert that fires stands now: what holds it back, and how each receiver stands towards it.

use std::sync::Arc;

use serde_json::{Value, json};

use super::mute::GroupMute;
use crate::engine::{ForwardStatus, LiveAlert, MuteReason, NotifyStatus, StatusView, muted_in_all};
use crate::model::{Alert, LabelSet, Timestamp};

/// The state of an alert that time intervals hold back.
const MUTED: &str = "muted";

/// An alert that fires.
pub(super) struct CurrentState {
    pub(super) alert: Arc<Alert>,
    pub(super) mute_cause: Option<MuteCause>,
    /// Whether nobody is ever notified from here.
    pub(super) is_shadow: bool,
    /// Whether tocsin is a fallback, and leaves the alert to the Alertmanagers.
    pub(super) is_covered: bool,
    /// Who works on it.
    pub(super) acknowledged_by: Option<String>,
    /// By receiver; each integration has its own. Of one that is muted only what it was notified
    /// of.
    pub(super) standings: Vec<(Arc<str>, NotifyStatus)>,
    /// When it counts as resolved, if it has timed out while we were away.
    pub(super) remembered_until: Option<Timestamp>,
    /// The receivers that have no integrations.
    pub(super) nobody: Vec<Arc<str>>,
    /// By receiver: what mutes each group.
    muted: Vec<(Arc<str>, Option<GroupMute>)>,
    /// The Alertmanagers that have acknowledged that it fires.
    pub(super) alertmanagers: Vec<Arc<str>>,
    /// Those that are still to be sent that.
    pub(super) pending: Vec<Arc<str>>,
    /// One that refuses it for good, and what it said.
    pub(super) refused: Option<(Arc<str>, String)>,
}

/// What holds an alert back from everybody.
pub(super) struct MuteCause {
    /// The alert's state, and the outcome of its notifications.
    pub(super) state: &'static str,
    /// Why nobody is notified.
    pub(super) sentence: String,
    pub(super) until: Option<Timestamp>,
    pub(super) silence: Option<String>,
}

impl CurrentState {
    /// How the alert with these labels stands; `None` if it does not fire.
    pub(super) fn of(live: &StatusView, is_it: impl Fn(&LiveAlert) -> bool) -> Option<Self> {
        let found = live.alerts.iter().find(|alert| is_it(alert))?;
        let (mut standings, mut nobody, mut muted) = (Vec::new(), Vec::new(), Vec::new());
        for (group, member) in live.groups_of(found.id) {
            let receiver = &group.options.receiver;
            let muted_by = GroupMute::of(live, group).filter(|_| !found.is_covered);
            if group.has_integrations() {
                let stands = |standing| {
                    if muted_by.is_none() { Some(standing) } else { while_muted(standing) }
                };
                let all =
                    group.statuses(found, member).filter_map(|(_, standing)| stands(standing));
                standings.extend(all.map(|standing| (Arc::clone(receiver), standing)));
            } else {
                nobody.push(Arc::clone(receiver));
            }
            muted.push((Arc::clone(receiver), muted_by));
        }
        let mute_cause = MuteCause::of(live, found).or_else(|| MuteCause::by_time(&muted));
        let acknowledgement = live.acknowledgement(found);
        let acknowledged_by = acknowledgement.map(|silence| silence.created_by.clone());
        let urls = |wanted: ForwardStatus<'_>| {
            let all = live.at_alertmanagers(found);
            all.filter(|(_, at)| *at == wanted).map(|(url, _)| Arc::clone(url)).collect()
        };
        let refused = live.at_alertmanagers(found).find_map(|(url, at)| match at {
            ForwardStatus::Rejected(reason) => Some((Arc::clone(url), reason.to_owned())),
            _ => None,
        });
        Some(Self {
            alert: Arc::clone(&found.alert),
            mute_cause,
            is_shadow: live
                .delivery
                .as_ref()
                .is_some_and(|delivery| delivery.plan().options().shadow),
            is_covered: found.is_covered,
            acknowledged_by,
            standings,
            remembered_until: found.restored_until,
            nobody,
            muted,
            alertmanagers: urls(ForwardStatus::Accepted),
            pending: urls(ForwardStatus::Pending),
            refused,
        })
    }

    /// What concerns `receiver`.
    pub(super) fn keep_only(&mut self, receiver: &str) {
        self.standings.retain(|(name, _)| **name == *receiver);
        self.nobody.retain(|name| **name == *receiver);
        self.muted.retain(|(name, _)| **name == *receiver);
        if self.mute_cause.as_ref().is_none_or(|mute_cause| mute_cause.state == MUTED) {
            self.mute_cause = MuteCause::by_time(&self.muted);
        }
    }

    /// The receivers that stand in such a way, each once.
    pub(super) fn receivers(&self, is_so: impl Fn(&NotifyStatus) -> bool) -> Vec<&str> {
        let mut names: Vec<&str> = self
            .standings
            .iter()
            .filter(|(_, standing)| is_so(standing))
            .map(|(name, _)| &**name)
            .collect();
        names.dedup();
        names
    }

    /// What will happen if nothing changes.
    pub(super) fn next(&self) -> Vec<Value> {
        if self.mute_cause.is_some() || self.is_shadow {
            return Vec::new();
        }
        let over = "Count it as resolved: nothing was heard of it since tocsin started";
        let mut next: Vec<(Timestamp, String)> =
            self.remembered_until.into_iter().map(|at| (at, over.to_owned())).collect();
        for (name, standing) in &self.standings {
            let (at, text) = match standing {
                NotifyStatus::Notified { next, .. } | NotifyStatus::NotifiedBefore { next, .. } => {
                    (next, format!("Notify {name} again if still firing"))
                }
                NotifyStatus::Pending { next } => (next, format!("Notify {name}")),
                NotifyStatus::PeersFirst { next } => {
                    (next, format!("Notify {name}, unless another member of the cluster has"))
                }
                NotifyStatus::Failed { next, .. } => (next, format!("Try to notify {name} again")),
                NotifyStatus::Withheld { .. } | NotifyStatus::Queued | NotifyStatus::Forwarded => {
                    continue;
                }
            };
            next.extend(at.map(|at| (at, text)));
        }
        next.sort();
        next.dedup();
        next.into_iter()
            .map(|(at, text)| json!({ "at": at.to_rfc3339_millis(), "text": text }))
            .collect()
    }
}

impl MuteCause {
    fn of(live: &StatusView, found: &LiveAlert) -> Option<Self> {
        match live.mute_reason(found) {
            Some(MuteReason::Silenced(silence)) => Some(Self {
                state: "silenced",
                sentence: format!("{} has silenced this alert", silence.created_by),
                until: Some(silence.ends_at),
                silence: Some(silence.id.to_string()),
            }),
            Some(MuteReason::Inhibited(by)) => Some(Self {
                state: "inhibited",
                sentence: format!("{} is firing and inhibits this alert", by.name()),
                until: None,
                silence: None,
            }),
            None => None,
        }
    }

    fn by_time(groups: &[(Arc<str>, Option<GroupMute>)]) -> Option<Self> {
        let GroupMute { names, is_outside, until } =
            muted_in_all(groups.iter().map(|(_, by)| by.as_ref()))?;
        let by = if *is_outside { "outside of" } else { "by" };
        let sentence = format!("the route is muted {by} {names}");
        Some(Self { state: MUTED, sentence, until: *until, silence: None })
    }
}

/// Who is muted keeps what is known, and hears nothing more.
fn while_muted(standing: NotifyStatus) -> Option<NotifyStatus> {
    match standing {
        NotifyStatus::Notified { at, .. } => Some(NotifyStatus::Notified { at, next: None }),
        NotifyStatus::NotifiedBefore { at, .. } => {
            Some(NotifyStatus::NotifiedBefore { at, next: None })
        }
        NotifyStatus::Withheld { at, .. } => Some(NotifyStatus::Withheld { at, next: None }),
        _ => None,
    }
}

/// The receivers that an alert with these labels goes to.
pub(super) fn receivers(live: &StatusView, labels: &LabelSet) -> Vec<Arc<str>> {
    let delivery = live.delivery.as_ref();
    let mut receivers = delivery.map(|delivery| delivery.receivers(labels)).unwrap_or_default();
    receivers.dedup();
    receivers
}
