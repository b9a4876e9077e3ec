//! Decides from tocsin's copy of the configuration what mutes an alert that Alertmanager cannot
//! list.
//!
//! Suppose that 5,000 `InstanceDown` alerts are accepted at 10:00, and their pager is failing. That
//! is too many to ask Alertmanager whether it mutes them, so they would stay unknown and never
//! page. tocsin applies the inhibition rules and time intervals itself instead. The alerts that
//! those do not mute are overdue at 10:01:15.
//!
//! The copy knows only the inhibiting alerts that tocsin has received. So the caller uses it only
//! if the pager has a failure, or the alert has no route to one.

use std::sync::Arc;

use crate::engine::mute::inhibit::Inhibitor;
use crate::engine::store::restart_grace::RestartGrace;
use crate::engine::{Plan, muting_interval};
use crate::model::{Alert, AlertId, LabelSet, Timestamp, UpstreamMute};

/// The configurations of one entry, each with its inhibition sources in one round.
#[derive(Debug)]
pub(in crate::confirm) struct CopiedInhibitors<'a>(Vec<(&'a Plan, Inhibitor)>);

impl<'a> CopiedInhibitors<'a> {
    pub(in crate::confirm) fn new(plans: &'a [Arc<Plan>]) -> Self {
        let grace = RestartGrace::default();
        Self(plans.iter().map(|plan| (&**plan, Inhibitor::new(plan, grace))).collect())
    }

    /// Adds an alert that the Alertmanagers have received with these `labels`.
    pub(in crate::confirm) fn add_source(&mut self, id: AlertId, alert: &Alert, labels: &LabelSet) {
        let received = Arc::new(Alert { labels: labels.clone(), ..alert.clone() });
        for (plan, inhibitor) in &mut self.0 {
            inhibitor.update(plan, id, &received);
        }
    }

    /// Without a `receiver`, the alert is misrouted, and no time interval mutes it.
    pub(in crate::confirm) fn mute(
        &self,
        labels: &LabelSet,
        receiver: Option<&str>,
        now: Timestamp,
    ) -> Option<UpstreamMute> {
        self.0.iter().find_map(|(plan, inhibitor)| {
            if let Some((_, source)) = inhibitor.muted_by(plan, labels, now, &mut Vec::new()) {
                return Some(UpstreamMute::Inhibition(source.fingerprint().to_string().into()));
            }
            time_mute(plan, labels, receiver?, now)
        })
    }
}

/// The time interval that mutes the alert, if all of its routes to this receiver are muted.
fn time_mute(
    plan: &Plan,
    labels: &LabelSet,
    receiver: &str,
    now: Timestamp,
) -> Option<UpstreamMute> {
    let mut mute = None;
    for route in plan.routes.matching(labels) {
        if *plan.routes.get(route)?.options.receiver != *receiver {
            continue;
        }

        // One unmuted route is enough for a page to be due.
        let interval = muting_interval(plan, route, now)?;
        mute = Some(UpstreamMute::Time((*interval).into()));
    }
    mute
}
