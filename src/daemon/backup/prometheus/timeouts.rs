//! Confirms the timeouts of the polled Prometheus's alerts from its rules.
//!
//! tocsin resolves a timed-out alert only on evidence that the alert
//! has ended. For other rule engines, pushes without the alert are that evidence. But suppose that
//! the rule of `DiskFull` starts to fail at 03:00, while `Watchdog` is still pushed. The incident
//! would close at 03:12, although the disk is still full.
//!
//! So no timeout is confirmed while its rule is pending, failing or not evaluated yet. Otherwise,
//! one of these confirms it, after three of the alert's validities:
//!
//! - Prometheus pushes without the alert, under its present or a new name.
//! - No rule could produce the alert. An idle Prometheus pushes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::active_alerts::ActiveAlerts;
use super::grace::GraceEnds;
use super::observation::Observation;
use crate::daemon::actor::mailbox::EngineHandle;
use crate::engine::Audience;
use crate::engine::{Engine, StoredAlert};
use crate::model::{Accepted, Alert, AlertId, Change, Timestamp};
use crate::remote::prometheus::{Rule, RuleHealth, RuleState};

/// For how many of its validities no rule must have been able to produce an alert.
const QUIET_VALIDITIES: u32 = 3;

/// An alert that was neither resent nor resolved.
#[derive(Debug, Clone)]
pub(super) struct TimedOut {
    id: AlertId,
    pub(super) alert: Arc<Alert>,
    /// Whether Prometheus keeps pushing without this alert, under a new name.
    has_new_sender: bool,
    /// Whether it came through another tocsin.
    pub(super) is_relayed: bool,
    /// Set while it fires by the grace.
    pub(super) in_grace: Option<Accepted>,
}

/// Selects the stored alerts of the polled Prometheus.
#[derive(Debug)]
pub(super) struct Sender {
    name: Option<String>,
    former_names: Vec<String>,
    pushed_at: Option<Timestamp>,
}

impl Sender {
    pub(super) fn of(observed: &Observation) -> Self {
        Self {
            name: observed.sender().map(str::to_owned),
            former_names: observed.state.former_senders.clone(),
            pushed_at: observed.last_push_at,
        }
    }

    /// Its alerts that have timed out, under its present and former names.
    pub(super) fn timed_out(&self, engine: &Engine, now: Timestamp) -> Vec<TimedOut> {
        let Some(present) = &self.name else { return Vec::new() };
        let mut all = Vec::new();
        for stored in engine.alerts().iter() {
            if stored.phase != Change::Firing || stored.end(Audience::Sender) > now {
                continue;
            }
            let Some(sender) = stored.alert.sender() else { continue };
            if sender != present && self.former_names.iter().all(|name| name != sender) {
                continue;
            }

            let alert = TimedOut::new(stored);
            let is_pushing = self.pushed_at.is_some_and(|at| now.since(at) < alert.validity());
            all.push(TimedOut {
                has_new_sender: sender != present && is_pushing,
                in_grace: engine.state_in_grace(stored, now),
                ..alert
            });
        }
        all
    }
}

impl TimedOut {
    fn new(stored: &StoredAlert) -> Self {
        Self {
            id: stored.id,
            alert: Arc::clone(&stored.alert),
            has_new_sender: false,
            is_relayed: stored.path.is_some(),
            in_grace: None,
        }
    }

    /// See [`Sender::timed_out`].
    pub(super) async fn of(engine: &EngineHandle, observed: &Observation) -> Vec<Self> {
        let sender = Sender::of(observed);
        engine
            .read(move |state| sender.timed_out(state.engine, state.now))
            .await
            .unwrap_or_default()
    }

    /// The unconfirmed ones that Prometheus has left out of its pushes for three validities.
    pub(super) fn left_out(engine: &Engine, now: Timestamp) -> Vec<Self> {
        engine.left_out_by_polled(now).map(Self::new).collect()
    }

    pub(super) fn validity(&self) -> Duration {
        self.alert.ends_at.since(self.alert.updated_at)
    }
}

/// What the polls have shown of the timed-out alerts.
#[derive(Debug, Default)]
pub(super) struct Timeouts {
    quiet: QuietTimeouts,
    left_out: LeftOutTimeouts,
    pub(super) grace: GraceEnds,
}

/// The timed-out alerts at one poll.
pub(super) struct Found {
    pub(super) left_out: Vec<TimedOut>,
    /// All of them, if the poll has read the rules.
    pub(super) timed_out: Option<Vec<TimedOut>>,
    /// What the rules of their names still produce.
    pub(super) active: ActiveAlerts,
}

impl Timeouts {
    /// Takes a poll, and returns the alerts that have ended. `may_be_renamed` means that further
    /// relabeling applies before tocsin stores an alert.
    pub(super) fn confirm(
        &mut self,
        found: &Found,
        observed: &Observation,
        may_be_renamed: bool,
        now: Instant,
    ) -> Vec<AlertId> {
        let rules = observed.rules.as_deref().ok().filter(|_| observed.ready.is_ok());
        let mut ended = self.left_out.confirm(&found.left_out, rules, now);

        // Without samples, every rule is inactive.
        match (rules.filter(|_| !observed.stores_no_samples()), &found.timed_out) {
            (None, _) => self.quiet.interrupt(),
            (Some(rules), Some(all)) => {
                ended.extend(self.quiet.confirm(all, rules, may_be_renamed, now));
            }
            (Some(_), None) => {}
        }
        ended
    }

    /// Takes the same poll, and returns the alerts in their grace that no rule produces.
    pub(super) fn dropped(
        &mut self,
        found: &Found,
        observed: &Observation,
        may_be_renamed: bool,
        now: Timestamp,
    ) -> Vec<Accepted> {
        let is_ready = observed.ready.is_ok() && !observed.stores_no_samples();
        self.grace.note_poll(is_ready, now);

        let active = found
            .timed_out
            .as_ref()
            .and_then(|_| active_names(observed.rules.as_deref().ok()?, may_be_renamed));
        match (&found.timed_out, active, observed.rules_read_at) {
            (Some(all), Some(active), Some(read_at)) => {
                self.grace.dropped(all, &active, &found.active, read_at)
            }
            _ => Vec::new(),
        }
    }
}

/// Confirms the timeouts of the alerts that Prometheus has long left out of its pushes.
#[derive(Debug, Default)]
struct LeftOutTimeouts {
    /// The first of the consecutive polls without rules.
    unreadable_since: Option<Instant>,
}

impl LeftOutTimeouts {
    /// Returns those of `left_out` that have ended. `rules` is `None` if they are unknown. The
    /// pushes then decide, but only once that has lasted, because the next read may show a failure.
    fn confirm(
        &mut self,
        left_out: &[TimedOut],
        rules: Option<&[Rule]>,
        now: Instant,
    ) -> Vec<AlertId> {
        let since = self.unreadable_since.take().unwrap_or(now);
        self.unreadable_since = rules.is_none().then_some(since);

        let stalled = rules.filter(|_| !left_out.is_empty()).map(stalled_names);
        let has_ended = |alert: &&TimedOut| match &stalled {
            Some(names) => !names.contains(alert.alert.name()),
            None => now - since >= alert.validity().saturating_mul(QUIET_VALIDITIES),
        };
        left_out.iter().filter(has_ended).map(|alert| alert.id).collect()
    }
}

/// The timed-out alerts that seem to have ended, by their ID and their last push.
#[derive(Debug, Default)]
struct QuietTimeouts(BTreeMap<(AlertId, Timestamp), Quiet>);

#[derive(Debug, Clone, Copy)]
enum Quiet {
    Since(Instant),
    Confirmed,
}

impl QuietTimeouts {
    /// The rules are unknown, so every count restarts.
    fn interrupt(&mut self) {
        self.0.clear();
    }

    /// Takes a new read of the rules, and returns the alerts that have ended.
    fn confirm(
        &mut self,
        timed_out: &[TimedOut],
        rules: &[Rule],
        may_be_renamed: bool,
        now: Instant,
    ) -> Vec<AlertId> {
        let before = std::mem::take(&mut self.0);
        let active = active_names(rules, may_be_renamed);
        let is_inactive = |name: &str| active.as_ref().is_some_and(|names| !names.contains(name));
        let stalled = stalled_names(rules);
        let is_quiet = |it: &&TimedOut| {
            let name = it.alert.name();
            is_inactive(name) || (it.has_new_sender && !stalled.contains(name))
        };

        let mut ended = Vec::new();
        for alert in timed_out.iter().filter(is_quiet) {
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

/// The alert names of the rules that may push nothing although their problem persists.
fn stalled_names(rules: &[Rule]) -> BTreeSet<&str> {
    let is_stalled = |rule: &&Rule| {
        matches!(rule.state, RuleState::Pending { .. }) || rule.health != RuleHealth::Ok
    };
    rules.iter().filter(is_stalled).map(|rule| rule.sent_name().unwrap_or(&rule.name)).collect()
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

    /// The alert `A`, which was valid for 4m.
    fn timed_out(has_new_sender: bool) -> [TimedOut; 1] {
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
        [TimedOut { id: AlertId(1), alert, has_new_sender, is_relayed: false, in_grace: None }]
    }

    /// `reads` has a character for each read, 5m apart: the rule of the alert `A` is inactive (`.`),
    /// pending, failing, unevaluated, firing for others (`o`) or removed (`-`), or Prometheus is down.
    /// Another rule is pending throughout. Returns the reads at which `confirm` ends the alert.
    fn ends(
        reads: &str,
        mut confirm: impl FnMut(Option<&[Rule]>, Instant) -> Vec<AlertId>,
    ) -> Vec<usize> {
        let pending = RuleState::Pending { since: None };
        let mut now = Instant::now();
        let mut ends = Vec::new();
        for (index, read) in reads.chars().enumerate() {
            now += Duration::from_mins(5);
            let mut rules = vec![Rule::for_test("A", &[]), Rule::for_test("B", &[])];
            rules[1].state = pending;
            match read {
                'p' => rules[0].state = pending,
                'o' => rules[0].state = RuleState::Firing,
                'f' => {
                    rules[0].health =
                        RuleHealth::Failing { error: String::new(), is_repeated: false }
                }
                'u' => rules[0].health = RuleHealth::Unknown,
                '-' => drop(rules.remove(0)),
                _ => {}
            }
            if !confirm((read != 'd').then_some(&rules[..]), now).is_empty() {
                ends.push(index);
            }
        }
        ends
    }

    fn quiet_ends(reads: &str, may_be_renamed: bool, has_new_sender: bool) -> Vec<usize> {
        let mut timeouts = QuietTimeouts::default();
        ends(reads, |rules, now| {
            let Some(rules) = rules else {
                timeouts.interrupt();
                return Vec::new();
            };
            timeouts.confirm(&timed_out(has_new_sender), rules, may_be_renamed, now)
        })
    }

    fn left_out_ends(reads: &str) -> Vec<usize> {
        let mut timeouts = LeftOutTimeouts::default();
        ends(reads, |rules, now| timeouts.confirm(&timed_out(false), rules, now))
    }

    #[test]
    fn an_alert_ends_once_no_rule_could_produce_it_for_three_validities() {
        assert_eq!(quiet_ends("......", false, false), [3]);
        assert_eq!(quiet_ends("------", false, false), [3]);
        for interrupted in ["..p....", "..f....", "..u....", "..o....", "..d...."] {
            assert_eq!(quiet_ends(interrupted, false, false), [6], "{interrupted}");
        }
        assert_eq!(quiet_ends("......", true, false), [0; 0]);
    }

    #[test]
    fn pushes_without_an_alert_end_it_unless_its_rule_is_pending_or_failing() {
        assert_eq!(left_out_ends("pfu.-o"), [3, 4, 5]);
        assert_eq!(quiet_ends("ppffoooo", false, true), [7], "under a new name");
    }

    #[test]
    fn pushes_alone_decide_once_the_rules_have_been_unknown_for_three_validities() {
        assert_eq!(left_out_ends("dddfdddd"), [7]);
    }
}
