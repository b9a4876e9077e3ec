//! Computes the verdict. Pure: all that it knows comes in as [`Facts`] and [`Evidence`].

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::confirmation::Confirmation;
use super::coverage::{Coverage, Examples};
use super::facts::Facts;
use super::receivers::{Receivers, Versions};
use super::verdict::{Finding, Link, Verdict};
use super::{lapse, setup};
use crate::daemon::Options;

/// Added to two confirmation intervals: the time until a restarted Alertmanager is probed.
const READ_GRACE: Duration = Duration::from_secs(10);

/// `check.json` in the data directory: what outlives a restart. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Evidence {
    pub(super) has_pushed: bool,
    examples: Examples,
    integrations: Versions,
}

pub(super) struct Checker {
    pub(super) options: Options,
    pub(super) evidence: Evidence,
    confirmation: Confirmation,
}

impl Checker {
    pub(super) fn new(options: Options, evidence: Evidence) -> Self {
        Self { options, evidence, confirmation: Confirmation::default() }
    }

    pub(super) fn verdict(&mut self, facts: &Facts) -> Verdict {
        let observed = &facts.observed;
        let engine = if facts.rules.is_some() { "Prometheus" } else { "Rule engine" };
        let links = [
            ("mode", "Mode", setup::mode(&facts.prepared)),
            ("configuration", "Configuration", observed.configuration.clone()),
            ("ruleEngine", engine, observed.rule_engine.clone()),
            ("alertmanagers", "Alertmanagers", observed.alertmanagers.clone()),
            ("confirmation", "Confirmation", self.confirmation(facts)),
            ("coverage", "Coverage", self.coverage(facts)),
            ("receivers", "Receivers", self.receivers(facts)),
            ("peers", "Peers", observed.peers.clone()),
            ("storage", "Storage", observed.storage.clone()),
            ("heartbeat", "Heartbeat", observed.heartbeat.clone()),
        ];
        let links = links.into_iter().filter_map(|(id, name, found)| Link::new(id, name, found));
        let states = facts.confirmation.as_ref().map(|it| it.states.clone()).unwrap_or_default();
        let live = facts.live.as_ref();
        let lapse = live.and_then(|live| lapse::sentence(live, &states, !facts.up.is_empty()));
        let promise = match &lapse {
            Some(sentence) => sentence,
            None if facts.fallback().is_some() => "If Alertmanager does not page, tocsin does.",
            None => "tocsin receives alerts and can notify its receivers.",
        };
        let verdict = Verdict::new(links.collect(), promise, facts.now);
        Verdict { lapse, ..verdict }
    }

    fn confirmation(&mut self, facts: &Facts) -> Vec<Finding> {
        let summary = facts.confirmation.as_deref();
        let only_confirms = summary.is_some() && !facts.notifies();
        if facts.fallback().is_none() && !only_confirms {
            return Vec::new();
        }
        let grace = self.options.confirm_interval * 2 + READ_GRACE;
        self.confirmation.findings(summary, &facts.up, grace, facts.now)
    }

    fn coverage(&mut self, facts: &Facts) -> Vec<Finding> {
        let Some(fallback) = facts.fallback() else { return Vec::new() };
        let coverage = Coverage {
            fallback,
            config: &facts.prepared.config,
            must_page: &self.options.must_page,
            confirm_only: self.options.confirm_only.as_ref(),
            confirmation: facts.confirmation.as_deref(),
            rules: facts.rules.as_ref(),
            relabels: self.options.alerts_relabel,
            silent: facts.silent.clone(),
        };
        coverage.findings(&facts.firing, &mut self.evidence.examples)
    }

    fn receivers(&mut self, facts: &Facts) -> Vec<Finding> {
        if !facts.notifies() {
            return Vec::new();
        }
        let Facts { integrations, counts, now, .. } = facts;
        let receivers = Receivers { integrations, counts, now: *now };
        if facts.fallback().is_none() {
            return receivers.findings(None);
        }
        receivers.update(&mut self.evidence.integrations);
        receivers.findings(Some(&self.evidence.integrations))
    }
}
