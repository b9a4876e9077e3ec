//! Confirms the timeouts of the polled Prometheus's alerts from its rules.
//!
//! The backup keeps the incident of a timed-out alert open until there is evidence that the alert
//! has ended. The engine takes pushes without the alert as evidence, but an idle Prometheus sends
//! none, and the engine does not know that a renamed Prometheus is the same rule engine.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::observation::Observation;
use super::rules::{Rule, RuleHealth, RuleState};
use crate::daemon::actor::mailbox::EngineHandle;
use crate::model::{Alert, AlertId, Change, Timestamp};

/// For how many of its validities no rule must have been able to produce an alert.
const QUIET_VALIDITIES: u32 = 3;

/// An alert that was neither resent nor resolved.
#[derive(Debug, Clone)]
pub(super) struct TimedOut {
    id: AlertId,
    pub(super) alert: Arc<Alert>,
    /// Its `endsAt` without `--alerts.timeout-grace`.
    pub(super) valid_until: Timestamp,
    /// Whether Prometheus keeps pushing under a new name, without this alert.
    is_left_out: bool,
}

impl TimedOut {
    /// The stored ones of the polled Prometheus, under its present and former names.
    pub(super) async fn of(engine: &EngineHandle, observed: &Observation) -> Vec<Self> {
        let Some(present) = observed.sender().map(str::to_owned) else { return Vec::new() };
        let former = observed.state.former_senders.clone();
        let pushed_at = observed.last_push_at;
        let read = engine.read(move |state| {
            let mut all = Vec::new();
            for stored in state.engine.alerts().iter() {
                let valid_until = stored.valid_until();
                if stored.phase != Change::Firing || valid_until > state.now {
                    continue;
                }
                let Some(sender) = stored.alert.sender() else { continue };
                if sender != present && former.iter().all(|name| name != sender) {
                    continue;
                }

                let validity = valid_until.since(stored.alert.updated_at);
                let is_pushing = pushed_at.is_some_and(|at| state.now.since(at) < validity);
                let is_left_out = sender != present && is_pushing;
                let alert = Arc::clone(&stored.alert);
                all.push(Self { id: stored.id, alert, valid_until, is_left_out });
            }
            all
        });
        read.await.unwrap_or_default()
    }

    fn validity(&self) -> Duration {
        self.valid_until.since(self.alert.updated_at)
    }
}

/// The timed-out alerts that seem to have ended, by their ID and their last push.
#[derive(Debug, Default)]
pub(super) struct QuietTimeouts(BTreeMap<(AlertId, Timestamp), Quiet>);

#[derive(Debug, Clone, Copy)]
enum Quiet {
    Since(Instant),
    Confirmed,
}

impl QuietTimeouts {
    /// The rules are unknown, so every count restarts.
    pub(super) fn interrupt(&mut self) {
        self.0.clear();
    }

    /// Takes a new read of the rules, and returns the alerts that have ended. `may_be_renamed`
    /// means that further relabeling applies before tocsin stores an alert.
    pub(super) fn confirm(
        &mut self,
        timed_out: &[TimedOut],
        rules: &[Rule],
        may_be_renamed: bool,
        now: Instant,
    ) -> Vec<AlertId> {
        let before = std::mem::take(&mut self.0);
        let active = active_names(rules, may_be_renamed);
        let is_inactive = |name: &str| active.as_ref().is_some_and(|names| !names.contains(name));
        let mut ended = Vec::new();
        for alert in timed_out.iter().filter(|it| it.is_left_out || is_inactive(it.alert.name())) {
            let key = (alert.id, alert.alert.updated_at);
            let mut quiet = before.get(&key).copied().unwrap_or(Quiet::Since(now));
            if let Quiet::Since(since) = quiet
                && now - since >= alert.validity().saturating_mul(QUIET_VALIDITIES)
            {
                quiet = Quiet::Confirmed;
                ended.push(alert.id);
            }
            self.0.insert(key, quiet);
        }
        ended
    }
}

/// The alert names of the rules that are pending, firing, failing or not evaluated yet. `None` if
/// one of them could have any name.
fn active_names(rules: &[Rule], may_be_renamed: bool) -> Option<BTreeSet<&str>> {
    let mut names = BTreeSet::new();
    for rule in rules {
        let Some(labels) = &rule.labels else { continue };
        if rule.state == RuleState::Inactive && rule.health == RuleHealth::Ok {
            continue;
        }
        if may_be_renamed {
            return None;
        }
        names.insert(labels.known.get("alertname")?);
    }
    Some(names)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::LabelSet;

    /// The alert `A` is valid for 4m. `reads` has a character for each read, 5m apart: its rule is
    /// inactive (`.`), pending, failing, unevaluated or removed (`-`), or Prometheus is down. Another
    /// rule is pending throughout. Returns the reads at which the alert ends.
    fn ends_at(reads: &str, may_be_renamed: bool) -> Vec<usize> {
        let pushed_at = Timestamp::from_unix(0, 0);
        let valid_until = pushed_at + Duration::from_mins(4);
        let alert = Arc::new(Alert {
            labels: LabelSet::from_iter([("alertname", "A")]),
            annotations: LabelSet::default(),
            starts_at: pushed_at,
            ends_at: valid_until,
            updated_at: pushed_at,
            generator_url: "".into(),
            timeout: false,
        });
        let timed_out = [TimedOut { id: AlertId(1), alert, valid_until, is_left_out: false }];
        let pending = RuleState::Pending { since: None };
        let mut timeouts = QuietTimeouts::default();
        let mut now = Instant::now();
        let mut ends = Vec::new();
        for (index, read) in reads.chars().enumerate() {
            now += Duration::from_mins(5);
            let mut rules = vec![Rule::for_test("A", &[]), Rule::for_test("B", &[])];
            rules[1].state = pending;
            match read {
                'p' => rules[0].state = pending,
                'f' => {
                    rules[0].health =
                        RuleHealth::Failing { error: String::new(), is_repeated: false }
                }
                'u' => rules[0].health = RuleHealth::Unknown,
                '-' => drop(rules.remove(0)),
                'd' => {
                    timeouts.interrupt();
                    continue;
                }
                _ => {}
            }
            if !timeouts.confirm(&timed_out, &rules, may_be_renamed, now).is_empty() {
                ends.push(index);
            }
        }
        ends
    }

    #[test]
    fn an_alert_ends_once_no_rule_could_produce_it_for_three_validities() {
        assert_eq!(ends_at("......", false), [3]);
        assert_eq!(ends_at("------", false), [3]);
        for interrupted in ["..p....", "..f....", "..u....", "..d...."] {
            assert_eq!(ends_at(interrupted, false), [6], "{interrupted}");
        }
        assert_eq!(ends_at("......", true), [0; 0]);
    }
}
