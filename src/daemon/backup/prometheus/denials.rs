//! Tells the polled Prometheus's 401s from a stranger's.

use std::time::Duration;

use super::observation::Observation;
use super::proof::Proof;
use crate::model::Timestamp;
use crate::remote::denials::Denials;

/// A poll finds Prometheus's error at most this long after the 401.
const MAX_LAG: Duration = Duration::from_mins(2);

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
            let since = observed.denied_since(now, Duration::from_secs(15));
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
