//! Computes the verdict. Pure: all that it knows comes in as [`Facts`] and [`CheckMemory`].

use std::collections::HashSet;

use serde::{Deserialize, Serialize};

use super::confirmation::Confirmation;
use super::coverage::{self, RuleCoverage};
use super::facts::{Facts, Rules};
use super::heartbeat::Condition;
use super::missed::{MissedPages, Misses};
use super::pagers::{PagerRecords, untested};
use super::protection_lost::Loss;
use super::pushes::logins::Login;
use super::receivers::{Receivers, Versions};
use super::senders::SeenSenders;
use super::verdict::{Finding, LastPage, Link, LinkId, Pager, Sender, Verdict, integration_name};
use super::watched::Watched;
use super::{failing, flags, paging_failures, path, setup};
use crate::engine::Root;
use crate::flags::Options;

/// `check.json` in the data directory: what outlives a restart. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct CheckMemory {
    #[serde(flatten)]
    pub(super) senders: SeenSenders,
    integrations: Versions,
    pagers: PagerRecords,
    #[serde(flatten)]
    missed: MissedPages,
    pub(super) loss: Loss,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) logins: Vec<Login>,
}

pub(super) struct Checker {
    pub(super) options: Options,
    pub(super) evidence: CheckMemory,
    /// Whether the last verdict warned of an open listener, which is logged once.
    pub(super) was_open: bool,
    confirmation: Confirmation,
    /// `None` unless tocsin is a backup.
    coverage: Option<RuleCoverage>,
}

impl Checker {
    pub(super) fn new(options: Options, evidence: CheckMemory) -> Self {
        Self {
            options,
            evidence,
            was_open: false,
            confirmation: Confirmation::default(),
            coverage: None,
        }
    }

    pub(super) fn verdict(&mut self, facts: &Facts) -> Verdict {
        if let Some(summary) = &facts.confirmation {
            self.evidence.pagers.update(summary, &facts.paging, facts.now);
        }
        let misses = self.evidence.missed.update(facts, &self.evidence.pagers);
        // Confirmation needs the coverage's summary of the rules.
        let coverage = self.coverage(facts);
        let flag = self.options.backup.pagers.as_ref();
        let watched = Watched::new(&facts.paging, flag).beside_local(flag, facts.local_routes());
        let pagers = self.evidence.pagers.view(facts);
        let observed = &facts.observed;
        let engine = if matches!(facts.rules, Rules::NotPolled) { "Senders" } else { "Prometheus" };
        let links = [
            (LinkId::Mode, "Mode", setup::mode(&facts.prepared)),
            (LinkId::Configuration, "Configuration", observed.configuration.clone()),
            (LinkId::RuleEngine, engine, observed.rule_engine.clone()),
            (LinkId::Pushes, "Pushes", observed.pushes.clone()),
            (LinkId::Jobs, "Jobs", observed.jobs.clone()),
            (LinkId::Alertmanagers, "Alertmanagers", observed.alertmanagers.clone()),
            (LinkId::Pagers, "Pagers", pager_findings(&watched, &pagers, &misses, facts)),
            (LinkId::Confirmation, "Confirmation", self.confirmation(facts)),
            (LinkId::Coverage, "Coverage", coverage),
            (LinkId::LocalRoutes, "Receivers", local_routes(facts)),
            (LinkId::Receivers, facts.receivers_name(), self.receivers(facts)),
            (LinkId::Peers, "Peers", observed.peers.clone()),
            (LinkId::Storage, "Storage", observed.storage.clone()),
            (LinkId::Heartbeat, "Heartbeat", observed.heartbeat.clone()),
        ];
        let links = links.into_iter().filter_map(|(id, name, found)| Link::new(id, name, found));
        let paging_failure = paging_failures::sentence(&facts.paging_failures);
        let promise = match &paging_failure {
            Some(sentence) => sentence,
            None if facts.backup().is_some() => "If Alertmanager does not page, tocsin does.",
            None if facts.prepared.config.forwards() => {
                "tocsin forwards alerts and can notify its receivers."
            }
            None => "tocsin receives alerts and can notify its receivers.",
        };
        let mut verdict = Verdict::new(links.collect(), promise, facts.now);
        verdict.protected &= facts.backup().is_some();
        verdict.forwarder = self.is_forwarder(facts);
        if verdict.forwarder || facts.prepared.plan.is_none() {
            verdict.forwarding = Some(verdict.forwarding_headline());
        }
        if let Some(stale) = watched.stale() {
            verdict.summary =
                format!("{}. Warning: {stale}.", verdict.summary.trim_end_matches('.'));
            verdict.unmatched_pagers = watched.unmatched_items;
        }

        let verdict =
            Verdict { paging_failure, pagers, last_page: self.last_page(facts), ..verdict };
        path::with_views(verdict, facts)
    }

    /// Returns true if tocsin forwards, and neither a file nor a flag asks for protection.
    fn is_forwarder(&self, facts: &Facts) -> bool {
        let options = &self.options;
        let has_heartbeat = options.heartbeat.url.is_some() || options.heartbeat.url_file.is_some();
        let expects_protection = facts.backup().is_some()
            || flags::expect_protection(options)
            || (has_heartbeat && Condition::of(options, &facts.prepared) == Condition::Protected);
        !expects_protection
            && !facts.prepared.is_shadow()
            && !facts.observed.alertmanagers.is_empty()
    }

    fn confirmation(&mut self, facts: &Facts) -> Vec<Finding> {
        if !is_watching(facts) {
            return Vec::new();
        }
        let none = HashSet::new();
        let required = self.coverage.as_ref().map_or(&none, |it| &it.summary.required_routes);
        let mut findings = self.confirmation.findings(facts, &self.options, required);
        findings.extend(self.evidence.pagers.long_mutes(facts.now));
        findings
    }

    fn coverage(&mut self, facts: &Facts) -> Vec<Finding> {
        let old = self.coverage.take();
        let Some(backup) = facts.backup() else { return Vec::new() };
        let coverage = RuleCoverage::update(old, facts, backup, self.options.alerts.relabel);
        self.coverage.insert(coverage).findings(facts)
    }

    fn last_page(&self, facts: &Facts) -> Option<LastPage> {
        let own = facts.integrations.iter().filter_map(|integration| {
            let at = facts.counts.get(&integration.id)?.succeeded_at?;
            Some((at, &integration.id, Sender::Tocsin))
        });
        let upstream = self.evidence.pagers.last_page(&facts.paging);
        let (at, id, by) =
            upstream.map(|(at, id)| (at, id, Sender::Alertmanager)).or_else(|| own.max())?;
        Some(LastPage { at: at.to_rfc3339_millis(), name: integration_name(id), by })
    }

    fn receivers(&mut self, facts: &Facts) -> Vec<Finding> {
        if !facts.notifies() {
            return Vec::new();
        }
        let Facts { integrations, counts, now, .. } = facts;
        let receivers = Receivers {
            integrations,
            counts,
            now: *now,
            was_protected: self.evidence.loss.was_protected,
        };
        if facts.backup().is_none() {
            let mut findings = receivers.findings(None);
            findings.extend(coverage::discarded_own_alert(facts));
            return findings;
        }
        receivers.update(&mut self.evidence.integrations);
        receivers.findings(Some(&self.evidence.integrations))
    }
}

fn pager_findings(
    watched: &Watched<'_>,
    pagers: &[Pager],
    misses: &Misses,
    facts: &Facts,
) -> Vec<Finding> {
    let Some(summary) = &facts.confirmation else { return Vec::new() };
    let failing = failing::of_pagers(&summary.health, misses, facts);
    failing.into_iter().chain(watched.findings()).chain(untested(pagers)).collect()
}

/// The receivers of the local routes beside a backup.
fn local_routes(facts: &Facts) -> Vec<Finding> {
    if !facts.backup().is_some_and(|plan| plan.has(Root::Local)) {
        return Vec::new();
    }
    let Facts { local_integrations: integrations, counts, now, .. } = facts;
    Receivers { integrations, counts, now: *now, was_protected: false }.findings(None)
}

/// Returns true for a backup, and for a sidecar that only confirms.
fn is_watching(facts: &Facts) -> bool {
    facts.backup().is_some() || (facts.confirmation.is_some() && !facts.notifies())
}
