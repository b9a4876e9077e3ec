//! Finds what Prometheus delivers to the Alertmanagers itself, and where only tocsin is locked out.
//!
//! A lockout that is not recognized counts as an outage, so the backup repeats Alertmanager's
//! pages. That happens behind a login page, and once one of Prometheus's own pushes has failed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::observation::Observation;
use super::proof::Proof;
use crate::engine::DirectPath;
use crate::forward::QueueView;
use crate::model::{FailureReason, Timestamp, with_api_v2};
use crate::remote::timers::scaled;

/// Prometheus's counters say nothing about a push this long after they were read.
const MAX_COUNTERS_AGE: Duration = Duration::from_secs(90);

/// Returns true if tocsin cannot connect or log in. A redirect and a login page do not count,
/// because Prometheus's counters show those as deliveries.
fn is_lockout(reason: FailureReason) -> bool {
    use FailureReason::{AuthError, ContextDeadlineExceeded, Other, Tls, Unreachable};
    matches!(reason, Unreachable | ContextDeadlineExceeded | Tls | AuthError | Other)
}

#[derive(Debug)]
pub(super) struct DirectWatch {
    max_counters_age: Duration,
    started_at: Timestamp,
    /// By push URL: the first of the consecutive polls at which tocsin could not connect or log in.
    failing_since: BTreeMap<String, Timestamp>,
}

impl DirectWatch {
    pub(super) fn new(poll_interval: Duration, now: Timestamp) -> Self {
        let max_counters_age = scaled(MAX_COUNTERS_AGE, poll_interval);
        Self { max_counters_age, started_at: now, failing_since: BTreeMap::new() }
    }

    /// Judges a poll. `follows_list` means that tocsin forwards to Prometheus's list.
    pub(super) fn path(
        &mut self,
        observed: &Observation,
        proof: &Proof,
        queues: &[QueueView],
        follows_list: bool,
        now: Timestamp,
    ) -> DirectPath {
        let before = std::mem::take(&mut self.failing_since);
        let mut reached = BTreeSet::new();
        for QueueView { alertmanager: url, last_response, .. } in queues {
            let Some(last) = last_response else { continue };
            if last.reason.is_some_and(is_lockout) {
                self.failing_since.insert(url.clone(), before.get(url).copied().unwrap_or(now));
            } else {
                reached.insert(url.as_str());
            }
        }
        let mut listed: BTreeSet<&str> = observed.state.targets.alertmanagers().collect();
        if follows_list {
            // The engine gets a new list before forwarding has left the old one.
            listed.extend(queues.iter().map(|queue| queue.alertmanager.as_str()));
        }
        let listed: BTreeSet<Arc<str>> =
            listed.into_iter().map(|it| with_api_v2(it).into()).collect();

        let read_at = proof.read_at().unwrap_or(self.started_at);
        let are_counters_current = observed.last_push_at <= Some(read_at + self.max_counters_age);
        let mut unreachable = BTreeMap::new();
        // With relabeling of its own, an entry's deliveries may all be of other alerts.
        if are_counters_current && !observed.relabels_per_entry() {
            for url in
                listed.iter().filter(|url| !reached.contains(&***url) && proof.may_deliver(url))
            {
                unreachable.insert(Arc::clone(url), proof.delivered_at(url));
            }
        }
        let (sender, has_list) = (observed.expected_sender(), observed.state.has_list);
        let is_only_path = has_list && observed.state.targets.has_only_own();
        let is_ready = observed.ready.is_ok();
        let since = |url: &Arc<str>| Some((Arc::clone(url), proof.error_free_since(url)?));
        let error_free_since = unreachable.keys().filter_map(since).collect();
        DirectPath {
            sender,
            is_ready,
            listed,
            unreachable,
            has_list,
            is_only_path,
            error_free_since,
        }
    }

    /// The push URLs to which Prometheus has delivered since tocsin's requests began to fail.
    pub(super) fn locked_out(&self, path: &DirectPath) -> BTreeSet<String> {
        let locked_out = self.failing_since.iter().filter(|(url, since)| {
            path.unreachable
                .get(url.as_str())
                .is_some_and(|delivered_at| *delivered_at > Some(**since))
        });
        locked_out.map(|(url, _)| url.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::observation::State;
    use super::*;
    use crate::forward::LastResponse;
    use crate::remote::prometheus::metrics::Notifications;

    const URL: &str = "http://a/api/v2/alerts";

    fn failing(reason: FailureReason) -> QueueView {
        let last = LastResponse {
            at: String::new(),
            delivered: false,
            error: String::new(),
            reason: Some(reason),
            redirect: None,
        };
        QueueView {
            alertmanager: URL.to_owned(),
            last_response: Some(last),
            ..QueueView::default()
        }
    }

    /// `pushes` has a character for each minute: Prometheus delivers (`.`), fails (`x`), restarts and
    /// fails (`r`), pushes while its counters cannot be read (`u`), or is idle. Returns `#` for each
    /// minute of a lockout, and `?` while there may be one.
    fn lockout(reason: FailureReason, pushes: &str) -> String {
        let mut now = Timestamp::from_unix(0, 0);
        let mut watch = DirectWatch::new(Duration::from_secs(15), now);
        let mut observed = Observation::restored("http://prometheus", false, State::default());
        let (mut proof, mut counters) = (Proof::default(), Notifications::default());
        let mut result = String::new();
        for push in pushes.chars() {
            now = now + Duration::from_mins(1);
            if push == 'r' {
                counters = Notifications::default();
            }
            if push != ' ' {
                observed.last_push_at = Some(now);
                counters.sent += 1;
                counters.errors += u64::from(matches!(push, 'x' | 'r'));
            }
            if push != 'u' {
                proof.record(Some(&[(URL.to_owned(), counters)].into()), now);
            }
            let path = watch.path(&observed, &proof, &[failing(reason)], true, now);
            result.push(match (path.unreachable.len(), watch.locked_out(&path).len()) {
                (0, _) => '-',
                (_, 0) => '?',
                _ => '#',
            });
        }
        result
    }

    #[test]
    fn a_lockout_needs_a_new_delivery_and_ends_with_an_error_or_stale_counters() {
        assert_eq!(lockout(FailureReason::Unreachable, ". . x .r"), "??##--#-");
        assert_eq!(lockout(FailureReason::AuthError, "..uu."), "?##-#");
    }

    #[test]
    fn a_response_that_prometheus_would_get_too_is_no_lockout() {
        for reason in
            [FailureReason::Unrecognized, FailureReason::Redirected, FailureReason::ServerError]
        {
            assert_eq!(lockout(reason, "..."), "---");
        }
    }
}
