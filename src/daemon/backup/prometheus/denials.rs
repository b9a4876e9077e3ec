//! When a sender whose pushes get 401 counts as *locked out*.
//!
//! One 401 means little: wget sends its password only after one, and two files cannot change in the
//! same instant. A rule engine resends every minute, so 90s without an accepted push is a lockout. It
//! ends an hour after the last 401, or a retired sender would fail the check forever.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::observation::Observation;
use super::proof::Proof;
use crate::model::Timestamp;
use crate::remote::timers::scaled;

const DELAY: Duration = Duration::from_secs(90);
const RETENTION: Duration = Duration::from_hours(1);
/// A poll finds Prometheus's error at most this long after the 401.
const MAX_LAG: Duration = Duration::from_mins(2);

/// A sender's 401s since its last accepted push. This is a stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Denials {
    first_at: Timestamp,
    last_at: Timestamp,
}

impl Denials {
    /// The `earlier` ones, and one more.
    pub(crate) fn add(earlier: Option<Self>, at: Timestamp) -> Self {
        Self { first_at: earlier.map_or(at, |it| it.first_at.min(at)), last_at: at }
    }

    /// The time of the first, if the sender is locked out.
    pub(crate) fn lockout(self, now: Timestamp, poll_interval: Duration) -> Option<Timestamp> {
        let is_locked_out = now.since(self.first_at) >= scaled(DELAY, poll_interval)
            && self.is_recent(now, poll_interval);
        is_locked_out.then_some(self.first_at)
    }

    pub(super) fn is_recent(self, now: Timestamp, poll_interval: Duration) -> bool {
        now.since(self.last_at) < scaled(RETENTION, poll_interval)
    }
}

/// Updates the polled Prometheus's 401s. `denied_at` is when any push last got one. That may be a
/// stranger's, so it counts only if Prometheus has counted an error for tocsin at about that time.
pub(super) fn update(observed: &mut Observation, proof: &Proof, denied_at: Option<Timestamp>) {
    let url = observed.own_target().map(|target| target.url);
    let accepted_at = observed.last_push_at.max(url.and_then(|url| proof.delivered_at(url)));
    let failed_at = url.and_then(|url| proof.failed_at(url)).filter(|_| observed.has_pushed());

    let denials = &mut observed.state.denials;
    denials.take_if(|it| accepted_at > Some(it.last_at));
    if let Some((failed_at, denied_at)) = failed_at.zip(denied_at) {
        let at = failed_at.min(denied_at);
        if failed_at.max(denied_at).since(at) <= MAX_LAG && accepted_at < Some(at) {
            *denials = Some(Denials::add(*denials, at));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::observation::State;
    use super::*;
    use crate::remote::prometheus::metrics::Notifications;

    const URL: &str = "http://tocsin/api/v2/alerts";

    /// `pushes` has a character for each minute: Prometheus's push is accepted (`.`), gets a 401 (`x`) or
    /// times out (`t`), a stranger's gets a 401 (`s`), or nothing happens. Returns `#` for each minute of
    /// a lockout.
    fn lockout(pushes: &str) -> String {
        let mut observed = Observation::restored("", false, State::default());
        observed.state.targets.identify(URL.to_owned(), None, true);
        let (mut proof, mut counters) = (Proof::default(), Notifications::default());
        let (mut now, mut denied_at, mut result) =
            (Timestamp::from_unix(0, 0), None, String::new());
        for push in pushes.chars() {
            now = now + Duration::from_mins(1);
            counters.sent += u64::from(".xt".contains(push));
            counters.errors += u64::from("xt".contains(push));
            match push {
                '.' => {
                    (observed.last_push_at, observed.state.pushed_as) =
                        (Some(now), Some(String::new()))
                }
                'x' | 's' => denied_at = Some(now),
                _ => {}
            }

            proof.record(Some(&BTreeMap::from([(URL.to_owned(), counters)])), now);
            update(&mut observed, &proof, denied_at);
            let since =
                observed.state.denials.and_then(|it| it.lockout(now, Duration::from_secs(15)));
            result.push(if since.is_some() { '#' } else { '-' });
        }
        result
    }

    #[test]
    fn a_lockout_begins_after_90s_and_ends_with_an_accepted_push_or_after_an_hour() {
        assert_eq!(lockout(".xx.xxxx.x"), "------##--");
        assert_eq!(lockout(&format!(".x{:61}", "")), format!("---{}--", "#".repeat(58)));
    }

    #[test]
    fn a_stranger_another_error_or_a_first_login_is_no_lockout() {
        for pushes in [".ssssss", ".tttttt", ".s   tttt", " xxxxxx"] {
            assert!(!lockout(pushes).contains('#'), "{pushes}");
        }
    }
}
