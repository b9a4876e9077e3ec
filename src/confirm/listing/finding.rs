//! Reads from one Alertmanager's *listing*, the response of `/api/v2/alerts/groups`, whether it
//! mutes an alert at a receiver.
//!
//! An alert that seems unmuted can page the backup, so a listing that cannot be trusted must count
//! as unknown. That is so in two cases:
//!
//! - It names other receivers than tocsin computes from Alertmanager's configuration.
//! - The alert's routes have time intervals, and Alertmanager is older than 0.28, which does not
//!   report them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::answers::{Answer, ListedAlert, alertname};
use crate::confirm::source::{Source, Status};
use crate::engine::Route;
use crate::model::{LabelSet, Timestamp, UpstreamMute};

/// What one Alertmanager reports in this round about an alert at a receiver.
#[derive(Debug)]
pub(in crate::confirm) enum Finding {
    Muted(UpstreamMute),
    /// The Alertmanager lists the alert, and does not mute it.
    Listed {
        starts_at: Timestamp,
        /// How long before this alert the oldest listed alert of its groups at the receiver began.
        group_age: Duration,
    },
    NotListed,
    /// The Alertmanager gives no evidence, for this reason.
    Unknown(Arc<str>),
    /// The Alertmanager was read, but cannot list the alerts of this name.
    Unlistable(Arc<str>),
    /// The Alertmanager was read, but not asked about the alert.
    NotAsked,
}

impl Source {
    /// Without a `receiver`, the finding is about a misrouted alert, which no time interval mutes.
    pub(in crate::confirm) fn finding(
        &self,
        labels: &LabelSet,
        hash: u64,
        receiver: Option<&str>,
    ) -> Finding {
        if let Some(error) = &self.error {
            return Finding::Unknown(error.text());
        }
        let Some(status) = &self.status else { return Finding::NotAsked };

        match self.planner.answers.about(alertname(labels)) {
            Some(Answer::Listed) => {
                status.judge(labels, receiver, self.planner.answers.groups_of(hash))
            }
            Some(Answer::Failed(reason)) => Finding::Unknown(reason.text()),
            Some(Answer::Unlistable(reason)) => Finding::Unlistable(reason.text()),
            None => Finding::NotAsked,
        }
    }

    /// Whether it lists the alert with other receivers than its configuration shows. `None` if it
    /// has not listed the alert in this round.
    pub(in crate::confirm) fn routes_otherwise(
        &self,
        labels: &LabelSet,
        hash: u64,
    ) -> Option<bool> {
        let listed = self.planner.answers.groups_of(hash);
        if listed.is_empty() {
            return None;
        }
        Some(self.status.as_ref()?.routes_otherwise(labels, listed))
    }
}

impl Status {
    fn routes_otherwise(&self, labels: &LabelSet, listed: &[ListedAlert]) -> bool {
        let computed = BTreeSet::from_iter(self.plan.receivers_of(labels));
        listed.iter().any(|alert| BTreeSet::from_iter(alert.receivers.iter().cloned()) != computed)
    }

    /// `listed` has one item for each of the alert's groups.
    fn judge(&self, labels: &LabelSet, receiver: Option<&str>, listed: &[ListedAlert]) -> Finding {
        // tocsin would wait for the wrong receivers, and page although nothing was missed.
        if self.routes_otherwise(labels, listed) {
            return Finding::Unknown(
                "Alertmanager routes the alert to other receivers than the configuration in its \
                 /api/v2/status does; check the matchers of its routes"
                    .into(),
            );
        }

        if let Some(mute) = listed_mute(listed, receiver) {
            return Finding::Muted(mute.clone());
        }

        // A page could wake someone for an alert that is muted on purpose.
        if let Some(receiver) = receiver
            && self.may_hide_time_mute(labels, receiver)
        {
            return Finding::Unknown(
                "the alert's route has time intervals, and this Alertmanager does not report \
                 whether they mute it; upgrade it to 0.28 or later"
                    .into(),
            );
        }

        let Some(starts_at) = listed.iter().map(|alert| alert.starts_at).min() else {
            return Finding::NotListed;
        };
        let groups = listed.iter().filter(|alert| Some(&*alert.group_receiver) == receiver);
        let ages = groups.map(|alert| alert.starts_at.since(alert.group_starts_at));
        Finding::Listed { starts_at, group_age: ages.max().unwrap_or_default() }
    }

    /// Returns true if time intervals could mute all of the alert's routes to this receiver, and
    /// the Alertmanager would not report it.
    fn may_hide_time_mute(&self, labels: &LabelSet, receiver: &str) -> bool {
        if self.reports_time_mutes {
            return false;
        }

        let mut has_route = false;
        for index in self.plan.routes.matching(labels) {
            let Some(Route { options, .. }) = self.plan.routes.get(index) else { continue };
            if &*options.receiver != receiver {
                continue;
            }
            if options.mute_time_intervals.is_empty() && options.active_time_intervals.is_empty() {
                return false;
            }
            has_route = true;
        }
        has_route
    }
}

/// What mutes the alert at this receiver. Without one, the alert is misrouted, and no time interval
/// mutes it.
fn listed_mute<'a>(listed: &'a [ListedAlert], receiver: Option<&str>) -> Option<&'a UpstreamMute> {
    let Some(receiver) = receiver else {
        let mut mutes = listed.iter().filter_map(|alert| alert.mute.as_ref());
        return mutes.find(|mute| !matches!(mute, UpstreamMute::Time(_)));
    };

    let mut groups = listed.iter().filter(|alert| &*alert.group_receiver == receiver);
    let first = groups.next()?.mute.as_ref()?;
    // One unmuted group is enough for a page to be due.
    if groups.all(|alert| alert.mute.is_some()) { Some(first) } else { None }
}
