//! Compares what fires with what the Alertmanagers have received.

use std::collections::BTreeSet;
use std::time::Duration;

use super::read::AuditedSetup;
use crate::daemon::protection::check::common;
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
        let has_errors = !setup.failed_targets.is_empty();
        let mut arrival = Self::default();
        for alertmanager in &setup.alertmanagers {
            for (sample, has_it) in
                setup.samples.iter().zip(alertmanager.has_samples.iter().flatten())
            {
                arrival.is_shown |= has_it;
                if !has_it && (sample.is_due || has_errors) {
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

    /// What to say if there is evidence neither way.
    pub(super) fn caveat(&self, setup: &AuditedSetup) -> Option<String> {
        if self.is_shown || !self.lacking.is_empty() || setup.lists_none {
            return None;
        }
        let rest = common::push_errors(&setup.failed_targets).map(|it| it.sentences());
        let rest = rest.as_deref().unwrap_or("A firing Watchdog rule would.");
        Some(format!("Nothing shows that alerts reach Alertmanager. {rest}"))
    }
}
