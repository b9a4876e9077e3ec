//! Compares what fires with what the Alertmanagers have received.
//!
//! An alert that only a sidecar has forwarded counts as arrived too. `tocsin check` warns of
//! Prometheus's own failing pushes.

use std::collections::BTreeSet;
use std::time::Duration;

use super::read::AuditedSetup;
use crate::check::common;
use crate::model::Timestamp;

/// A restart of either program explains both push errors and missing alerts for a while.
const MIN_UPTIME: Duration = Duration::from_mins(5);

#[derive(Default)]
pub(super) struct Arrival {
    /// Whether an Alertmanager has one of the samples.
    is_shown: bool,
    /// The rules whose alerts are missing, and the Alertmanagers that miss them.
    pub(super) lacking: BTreeSet<String>,
    pub(super) lacking_at: BTreeSet<String>,
    /// Whether it is certain that nothing arrives.
    pub(super) is_broken: bool,
}

impl Arrival {
    pub(super) fn of(setup: &AuditedSetup) -> Self {
        let has_errors = !setup.failed_targets.is_empty() || !setup.redirects.is_empty();
        let mut arrival = Self::default();
        for alertmanager in &setup.alertmanagers {
            for (sample, has_it) in
                setup.samples.iter().zip(alertmanager.has_samples.iter().flatten())
            {
                arrival.is_shown |= has_it;
                if !has_it && (sample.is_due || !setup.failed_targets.is_empty()) {
                    arrival.lacking.insert(sample.rule.clone());
                    arrival.lacking_at.insert(alertmanager.url.clone());
                }
            }
        }

        let is_settled = |started_at: Option<Timestamp>| {
            started_at.is_some_and(|at| setup.read_at.since(at) >= MIN_UPTIME)
        };
        arrival.is_broken = has_errors
            && !arrival.is_shown
            && setup.samples.iter().any(|sample| sample.is_due)
            && is_settled(setup.server.started_at)
            && setup
                .alertmanagers
                .iter()
                .all(|it| is_settled(it.started_at) && it.has_samples.is_ok());
        arrival
    }

    /// The redirects, unless alerts have arrived past them. Some proxies respond to a GET with a 301,
    /// and to a push with a 308, which keeps the alerts.
    pub(super) fn redirects(&self, setup: &AuditedSetup) -> Vec<String> {
        let mut sentences = Vec::new();
        for (url, redirect) in &setup.redirects {
            if !self.is_shown || self.lacking_at.contains(url) {
                sentences.push(common::redirected(url, redirect).sentences());
            }
        }
        sentences
    }

    /// What to say if there is evidence neither way.
    pub(super) fn caveat(&self, setup: &AuditedSetup) -> Option<String> {
        let is_explained = setup.lists_none || !setup.redirects.is_empty();
        if self.is_shown || !self.lacking.is_empty() || is_explained {
            return None;
        }
        let rest = common::push_errors(&setup.failed_targets).map(|it| it.sentences());
        let is_firing = setup.firing.as_ref().is_ok_and(|alerts| !alerts.is_empty());
        let rest = rest.as_deref().unwrap_or(match (is_firing, setup.samples.is_empty()) {
            (false, _) => "A firing Watchdog rule would.",
            (true, true) => "The firing alerts may be dropped by relabeling, or rarely resent.",
            (true, false) => "The firing alerts may still be on their way.",
        });
        Some(format!("Nothing shows that alerts reach Alertmanager. {rest}"))
    }
}
