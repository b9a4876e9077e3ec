//! Lets the engine's simulated world ask the check about its pagers.

use std::sync::Arc;

use super::checker::{CheckMemory, Checker};
use super::facts::Facts;
use super::verdict::LinkId;
use crate::confirm::{Confirmer, Decision};
use crate::daemon::backup::alertmanagers::logs::Summary;
use crate::engine::Engine;
use crate::flags::Options;
use crate::model::Timestamp;

pub(crate) struct SimulatedCheck(Checker);

impl SimulatedCheck {
    /// `stored` is the content of `check.json`.
    pub(crate) fn new(options: &Options, stored: &str) -> Self {
        let memory: CheckMemory = serde_json::from_str(stored).unwrap();
        Self(Checker::new(options.clone(), memory))
    }

    pub(crate) fn stored(&self) -> String {
        serde_json::to_string(&self.0.evidence).unwrap()
    }

    /// The findings of the Pagers link that fail the check and stop the heartbeat. Most other links
    /// need a daemon.
    pub(crate) fn failures(
        &mut self,
        engine: &Engine,
        confirmer: &Confirmer,
        now: Timestamp,
    ) -> Vec<String> {
        let summary = Summary::new(now, confirmer, &Decision::default());
        let facts = Facts {
            now,
            paging: Arc::clone(&summary.paging),
            confirmation: Some(Arc::new(summary)),
            misses: engine.untold_misses(now),
            ..Facts::default()
        };
        let links = self.0.verdict(&facts).links.into_iter();
        let findings =
            links.filter(|link| link.id == LinkId::Pagers).flat_map(|link| link.findings);
        findings.filter(|it| !it.keeps_heartbeat).map(|it| it.message).collect()
    }
}
