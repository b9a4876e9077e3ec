//! What would mute an alert with given labels, if it fired now.
//!
//! The web UI's route tester asks this, so the alert need not be in the store. *Upstream* means in
//! the Alertmanagers: tocsin answers for them from its copies of their silences and configurations.
//! A *root* is the route tree of one file: the `alertmanager.yml`, or the local routes.

use std::sync::Arc;

use super::live::{MuteReason, StatusView};
use crate::engine::mute::inhibit::Inhibitor;
use crate::engine::mute::silence_table::MatchedSilences;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::root::Root;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{Alert, LabelSet, Silence};

impl StatusView {
    /// What would mute the alert in one of tocsin's own roots.
    #[must_use]
    pub fn would_mute(&self, root: Root, labels: &LabelSet) -> Option<MuteReason> {
        let delivery = self.delivery.as_ref()?;
        if let Some(silence) = self.matching_silences(root, labels).first() {
            return Some(MuteReason::Silenced(Arc::clone(silence)));
        }
        let (_, source) =
            delivery.inhibitor(root, &delivery.targets(labels, None), labels, self.at)?;
        Some(MuteReason::Inhibited(source))
    }

    /// One of tocsin's copies of the silences, if those mute every Alertmanager.
    #[must_use]
    pub fn would_silence_upstream(&self, labels: &LabelSet) -> Option<Arc<Silence>> {
        let (table, all) =
            (self.delivery.as_ref()?.silences(), self.matching_silences(Root::Main, labels));
        let complete = all.iter().find(|silence| table.owners().is_complete(silence))?;
        table.mute_alertmanagers(&all, labels).then(|| Arc::clone(complete))
    }

    /// An alert that would inhibit `target` under an Alertmanager's configuration, its `plan`. Only
    /// the alerts that it `receives` from tocsin count.
    pub fn would_inhibit_upstream(
        &self,
        plan: &Plan,
        target: &LabelSet,
        receives: impl Fn(&LabelSet) -> Option<LabelSet>,
    ) -> Option<Arc<Alert>> {
        let mut inhibitor = Inhibitor::new(plan, RestartGrace::default());
        inhibitor.targets(plan, target, &mut Vec::new()).next()?;

        for live in &self.alerts {
            if let Some(labels) = receives(&live.alert.labels) {
                inhibitor.update(
                    plan,
                    live.id,
                    &Arc::new(Alert { labels, ..(*live.alert).clone() }),
                );
            }
        }
        let source = inhibitor.muted_by(plan, target, self.at, &mut Vec::new());
        source.map(|(_, source)| Arc::clone(source))
    }

    fn matching_silences(&self, root: Root, labels: &LabelSet) -> Vec<&Arc<Silence>> {
        let (tables, known) =
            (self.delivery.iter().map(|it| it.silences()), MatchedSilences::default());
        tables.flat_map(|table| table.silencing(root, labels, &known, self.at)).collect()
    }
}
