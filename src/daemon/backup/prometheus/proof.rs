//! Whether the backup may page for the alerts that the listed Alertmanagers do not accept.
//!
//! A list that has never accepted a request from tocsin may only need a proxy, credentials or a
//! name that Prometheus has. Then Prometheus still delivers, and the backup must not page.

use std::collections::BTreeMap;
use std::time::Duration;

use super::observation::Observation;
use crate::forward::QueueView;
use crate::model::{FailureReason, Timestamp, with_api_v2};
use crate::remote::prometheus::metrics::Notifications;
use crate::remote::timers::scaled;

/// For how long Prometheus's last failed push counts.
const ERROR_RETENTION: Duration = Duration::from_mins(5);

/// Returns true for a forwarding failure that credentials or a CA would fix.
pub(crate) fn needs_credentials(reason: FailureReason) -> bool {
    use FailureReason::{AuthError, Redirected, Tls, Unrecognized};
    matches!(reason, AuthError | Tls | Redirected | Unrecognized)
}

#[derive(Debug, Default)]
pub(super) struct Proof {
    deliveries: Deliveries,
    read_at: Option<Timestamp>,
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
    /// By push URL, with API v2.
    Reported(BTreeMap<String, Target>),
}

#[derive(Debug, Clone, Copy, Default)]
struct Target {
    counters: Notifications,
    /// The first and the last poll that found new errors, with no success in between.
    failures: Option<(Timestamp, Timestamp)>,
    /// The last poll that found new deliveries.
    delivered_at: Option<Timestamp>,
    /// The last poll that found new errors, or else the first.
    error_free_since: Option<Timestamp>,
}

impl Target {
    fn update(mut self, counters: Notifications, now: Timestamp) -> Self {
        if counters.sent < self.counters.sent || counters.errors < self.counters.errors {
            // Prometheus has restarted.
            self = Self::default();
        }
        self.error_free_since.get_or_insert(now);
        if counters.errors > self.counters.errors {
            self.error_free_since = Some(now);
            self.failures = Some((self.failures.map_or(now, |(first, _)| first), now));
        } else if counters.sent > self.counters.sent {
            self.failures = None;
            self.delivered_at = Some(now);
        }
        Self { counters, ..self }
    }
}

/// When Prometheus's errors count as rising.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rising {
    /// They began at least this long ago. The restart of an Alertmanager is no outage.
    lasting: Duration,
    /// The last one is at most this old.
    recent: Duration,
}

impl Rising {
    pub(super) fn new(lasting: Duration, poll_interval: Duration) -> Self {
        Self { lasting, recent: scaled(ERROR_RETENTION, poll_interval) }
    }
}

impl Proof {
    pub(super) fn record(
        &mut self,
        counters: Option<&BTreeMap<String, Notifications>>,
        now: Timestamp,
    ) {
        self.read_at = Some(now);
        let Some(counters) = counters else {
            self.deliveries = Deliveries::Unreported;
            return;
        };
        let mut targets = BTreeMap::new();
        for (url, counters) in counters {
            let target = match self.deliveries {
                Deliveries::Reported(_) => {
                    self.target(url).copied().unwrap_or_default().update(*counters, now)
                }
                // The first read is only a baseline.
                _ => {
                    Target { counters: *counters, error_free_since: Some(now), ..Target::default() }
                }
            };
            targets.insert(with_api_v2(url), target);
        }
        self.deliveries = Deliveries::Reported(targets);
    }

    /// When the counters were last read.
    pub(super) fn read_at(&self) -> Option<Timestamp> {
        self.read_at
    }

    /// Returns true unless Prometheus's last push to `url` has failed, or it would not report that.
    pub(super) fn may_deliver(&self, url: &str) -> bool {
        !matches!(self.deliveries, Deliveries::Unreported)
            && self.target(url).is_none_or(|target| target.failures.is_none())
    }

    pub(super) fn delivered_at(&self, url: &str) -> Option<Timestamp> {
        self.target(url)?.delivered_at
    }

    /// The last poll that found new errors, unless a delivery has followed.
    pub(super) fn failed_at(&self, url: &str) -> Option<Timestamp> {
        self.target(url)?.failures.map(|(_, last)| last)
    }

    pub(super) fn error_free_since(&self, url: &str) -> Option<Timestamp> {
        self.target(url)?.error_free_since
    }

    pub(super) fn withdraw(&mut self, now: Timestamp) {
        self.withdrawn_at = now;
    }

    /// Returns false while a wrong setup may be why no Alertmanager accepts alerts.
    pub(super) fn judge_forwarding(
        &self,
        Observation { state, settings, .. }: &mut Observation,
        queues: &[QueueView],
        rising: Rising,
        now: Timestamp,
    ) -> bool {
        if state.has_accepted || !state.is_adopted {
            return state.has_accepted;
        }

        let mut failures = Vec::new();
        let mut urls: Vec<&str> = state.targets.alertmanagers().collect();
        for QueueView { alertmanager, last_response, .. } in queues {
            let Some(last) = last_response else { continue };
            // Prometheus's counters show these pushes as delivered.
            if last.redirect.as_ref().is_some_and(|it| settings.loses_pushes(alertmanager, it)) {
                urls.retain(|url| with_api_v2(url) != *alertmanager);
            }
            if let Some(reason) = last.reason {
                failures.push(reason);
            } else if Timestamp::parse(&last.at).is_ok_and(|at| at >= self.withdrawn_at) {
                state.has_accepted = true;
            }
        }

        state.has_accepted || self.is_outage(&urls, &failures, rising, now)
    }

    /// Returns true if Prometheus cannot deliver to the Alertmanagers at `urls` either. `failures`
    /// are why tocsin's last requests to them failed.
    fn is_outage(
        &self,
        urls: &[&str],
        failures: &[FailureReason],
        rising: Rising,
        now: Timestamp,
    ) -> bool {
        match self.deliveries {
            _ if urls.is_empty() => true,
            Deliveries::Unread => false,
            Deliveries::Unreported => failures.iter().any(|reason| !needs_credentials(*reason)),
            Deliveries::Reported(_) => urls.iter().all(|url| self.is_failing(url, rising, now)),
        }
    }

    pub(super) fn is_failing(&self, url: &str, rising: Rising, now: Timestamp) -> bool {
        self.target(url).and_then(|target| target.failures).is_some_and(|(first, last)| {
            first < last && now.since(first) >= rising.lasting && now.since(last) <= rising.recent
        })
    }

    fn target(&self, url: &str) -> Option<&Target> {
        match &self.deliveries {
            Deliveries::Reported(targets) => targets.get(&with_api_v2(url)),
            Deliveries::Unread | Deliveries::Unreported => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Timestamp = Timestamp::from_unix(0, 0);
    const RISING: Rising =
        Rising { lasting: Duration::from_mins(2), recent: Duration::from_mins(5) };

    /// Each argument has a character for each minute: a push that fails (`x`), one that succeeds
    /// (`.`), or none. Returns `#` for each minute of an outage.
    fn outage(first: &str, second: &str) -> String {
        let mut proof = Proof::default();
        let mut counters: BTreeMap<String, Notifications> = BTreeMap::new();
        let mut now = START;
        let mut result = String::new();
        for pushes in first.chars().zip(second.chars()) {
            for (url, push) in [("a", pushes.0), ("b", pushes.1)] {
                let target = counters.entry(url.to_owned()).or_default();
                target.sent += u64::from(push != ' ');
                target.errors += u64::from(push == 'x');
            }
            proof.record(Some(&counters), now);
            result.push(if proof.is_outage(&["a", "b"], &[], RISING, now) { '#' } else { '-' });
            now = now + Duration::from_mins(1);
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
        let is_outage = |proof: &Proof, reason| proof.is_outage(&["a"], &[reason], RISING, START);
        let mut proof = Proof::default();
        assert!(!is_outage(&proof, FailureReason::ServerError));
        proof.record(None, START);
        assert!(is_outage(&proof, FailureReason::ServerError));
        assert!(!is_outage(&proof, FailureReason::Redirected));
        proof.record(Some(&BTreeMap::new()), START);
        assert!(!is_outage(&proof, FailureReason::ServerError));
    }
}
