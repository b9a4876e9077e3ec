//! Which of an alert's routes are muted now, and why.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::daemon::UpstreamSilences;
use crate::engine::{MuteReason, Paging, Plan, Root, StatusView, muting_interval};
use crate::model::{LabelSet, Silence, SilenceState, truncate_for_display};

#[derive(Default)]
pub(super) struct Muted {
    /// The IDs of the muted routes.
    pub(super) routes: Vec<Arc<str>>,
    pub(super) sentences: BTreeSet<String>,
}

pub(super) struct Present<'a> {
    pub(super) live: &'a StatusView,
    /// Set if tocsin keeps no copies of them.
    pub(super) upstream: Option<&'a UpstreamSilences>,
}

impl Present<'_> {
    pub(super) fn own(&self, plan: &Plan, root: Root, labels: Option<&LabelSet>) -> Muted {
        let mut muted = Muted::default();
        if let Some(labels) = labels {
            self.add(&mut muted, (plan, root), labels, self.live.would_mute(root, labels).as_ref());
        }
        muted
    }

    /// At the Alertmanagers with this plan.
    pub(super) fn upstream(&self, plan: &Arc<Plan>, paging: &Paging, stored: &LabelSet) -> Muted {
        let mut muted = Muted::default();
        for entry in paging.entries().iter().filter(|entry| entry.plans().contains(plan)) {
            let Some(labels) = entry.receives(stored) else { continue };
            let mut listed = self.upstream.iter().flat_map(|all| &all.silences).map(|(_, it)| it);
            let listed = listed
                .find(|silence| {
                    silence.state_at(self.live.at) == SilenceState::Active
                        && silence.matcher_sets.compiled().matches(&labels, true)
                })
                .cloned();
            let silence = listed.or_else(|| self.live.would_silence_upstream(stored));

            let source =
                || self.live.would_inhibit_upstream(plan, &labels, |it| entry.receives(it));
            let mute =
                silence.map(MuteReason::Silenced).or_else(|| source().map(MuteReason::Inhibited));
            self.add(&mut muted, (plan, Root::Main), &labels, mute.as_ref());
        }
        muted
    }

    /// `mute` applies to all routes.
    fn add(
        &self,
        muted: &mut Muted,
        (plan, root): (&Plan, Root),
        labels: &LabelSet,
        mute: Option<&MuteReason>,
    ) {
        for index in plan.routes.matching_in(root, labels) {
            let Some(route) = plan.routes.get(index) else { continue };
            let by = match (mute, muting_interval(plan, index, self.live.at)) {
                (Some(MuteReason::Silenced(it)), _) => {
                    format!("a silence{}", Silence::by(&it.created_by))
                }
                (Some(MuteReason::Inhibited(source)), _) => {
                    format!("the alert {}", truncate_for_display(source.name()))
                }
                (None, Some(name)) => format!("the time interval {name}"),
                (None, None) => continue,
            };
            muted.routes.push(Arc::clone(&route.id));
            muted
                .sentences
                .insert(format!("It is muted now for {}, by {by}.", route.options.receiver));
        }
    }
}
