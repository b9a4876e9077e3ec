//! Whether the fallback may page for the alerts that the listed Alertmanagers do not accept.
//!
//! A list that has never accepted a request from tocsin may only need a proxy, credentials or a
//! name that Prometheus has. Then Prometheus still delivers, and the fallback must not page.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::metrics::Notifications;
use crate::model::{FailureReason, Timestamp};

/// Returns true for a forwarding failure that credentials or a CA would fix.
pub(crate) fn needs_credentials(reason: FailureReason) -> bool {
    use FailureReason::{AuthError, Redirected, Tls, Unrecognized};
    matches!(reason, AuthError | Tls | Redirected | Unrecognized)
}

#[derive(Debug, Default)]
pub(super) struct Proof {
    deliveries: Deliveries,
    /// When an entry's HTTP client settings last changed. Earlier responses prove nothing.
    withdrawn_at: Timestamp,
}

/// How Prometheus's own pushes fare.
#[derive(Debug, Default)]
enum Deliveries {
    #[default]
    Unread,
    /// The server has no such metrics.
    Unreported,
    /// By push URL.
    Reported(BTreeMap<String, Target>),
}

#[derive(Debug, Clone, Copy)]
struct Target {
    counters: Notifications,
    /// The first and the last poll that found new errors, with no success in between.
    failures: Option<(Instant, Instant)>,
}

/// When Prometheus's errors count as rising.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rising {
    /// They began at least this long ago. The restart of an Alertmanager is no outage.
    pub(super) lasting: Duration,
    /// The last one is at most this old.
    pub(super) recent: Duration,
}

impl Proof {
    pub(super) fn record(
        &mut self,
        counters: Option<&BTreeMap<String, Notifications>>,
        now: Instant,
    ) {
        let Some(counters) = counters else {
            self.deliveries = Deliveries::Unreported;
            return;
        };
        let mut targets = BTreeMap::new();
        for (url, counters) in counters {
            let failures = match self.target(url) {
                Some(old) if counters.errors > old.counters.errors => {
                    Some((old.failures.map_or(now, |(first, _)| first), now))
                }
                Some(old) if *counters == old.counters => old.failures,
                _ => None,
            };
            targets.insert(url.clone(), Target { counters: *counters, failures });
        }
        self.deliveries = Deliveries::Reported(targets);
    }

    pub(super) fn withdraw(&mut self, now: Timestamp) {
        self.withdrawn_at = now;
    }

    /// Returns true if a request that was accepted at this time proves that tocsin can forward.
    pub(super) fn is_proven_at(&self, at: Timestamp) -> bool {
        at >= self.withdrawn_at
    }

    /// Returns true if Prometheus cannot deliver to the Alertmanagers at `urls` either. `failures`
    /// are why tocsin's last requests to them failed.
    pub(super) fn is_outage(
        &self,
        urls: &[&str],
        failures: &[FailureReason],
        rising: Rising,
        now: Instant,
    ) -> bool {
        let is_failing = |url: &&str| match self.target(url).and_then(|target| target.failures) {
            Some((first, last)) => {
                first < last && now - first >= rising.lasting && now - last <= rising.recent
            }
            None => false,
        };
        match self.deliveries {
            _ if urls.is_empty() => true,
            Deliveries::Unread => false,
            Deliveries::Unreported => failures.iter().any(|reason| !needs_credentials(*reason)),
            Deliveries::Reported(_) => urls.iter().all(is_failing),
        }
    }

    fn target(&self, url: &str) -> Option<&Target> {
        match &self.deliveries {
            Deliveries::Reported(targets) => targets.get(url),
            Deliveries::Unread | Deliveries::Unreported => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RISING: Rising =
        Rising { lasting: Duration::from_mins(2), recent: Duration::from_mins(5) };

    /// Each argument has a character for each minute: a push that fails (`x`), one that succeeds
    /// (`.`), or none. Returns `#` for each minute of an outage.
    fn outage(first: &str, second: &str) -> String {
        let mut proof = Proof::default();
        let mut counters: BTreeMap<String, Notifications> = BTreeMap::new();
        let mut now = Instant::now();
        let mut result = String::new();
        for pushes in first.chars().zip(second.chars()) {
            for (url, push) in [("a", pushes.0), ("b", pushes.1)] {
                let target = counters.entry(url.to_owned()).or_default();
                target.sent += u64::from(push != ' ');
                target.errors += u64::from(push == 'x');
            }
            proof.record(Some(&counters), now);
            result.push(if proof.is_outage(&["a", "b"], &[], RISING, now) { '#' } else { '-' });
            now += Duration::from_mins(1);
        }
        result
    }

    #[test]
    fn an_outage_needs_lasting_errors_at_every_target() {
        assert_eq!(outage(".xxxx.x", ".xxxxxx"), "---##--");
        assert_eq!(outage(".xxxx", "....."), "-----");
        assert_eq!(outage(".x    ", ".x    "), "------");
        assert_eq!(outage(".xx      ", ".xx      "), "---#####-");
    }

    #[test]
    fn only_a_server_without_the_metric_is_judged_by_the_kind_of_failure() {
        let is_outage =
            |proof: &Proof, reason| proof.is_outage(&["a"], &[reason], RISING, Instant::now());
        let mut proof = Proof::default();
        assert!(!is_outage(&proof, FailureReason::ServerError));
        proof.record(None, Instant::now());
        assert!(is_outage(&proof, FailureReason::ServerError));
        assert!(!is_outage(&proof, FailureReason::Redirected));
        proof.record(Some(&BTreeMap::new()), Instant::now());
        assert!(!is_outage(&proof, FailureReason::ServerError));
    }
}
