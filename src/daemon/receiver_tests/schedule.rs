//! Decides when an integration gets a test notification and its resolve. Pure: the time is an
//! argument.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::ReceiverTestConfig;
use crate::model::{LabelSet, Timestamp};

/// Some services open an incident asynchronously, and would ignore an immediate resolve.
const RESOLVE_DELAY: Duration = Duration::from_secs(10);
/// The delay doubles with each failure.
const MIN_RETRY_DELAY: Duration = Duration::from_mins(1);
const MAX_RETRY_DELAY: Duration = Duration::from_hours(1);

/// One of the two requests of a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Step {
    Firing,
    Resolved,
}

/// The test of one integration. This is a stored format; times are Unix milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct State {
    /// When the last scheduled test began. Retries do not move it.
    began_at: i64,
    attempted_at: i64,
    /// The request that the test still needs.
    pending: Option<Step>,
    /// Consecutive failed requests.
    failures: u32,
    /// The labels of the last firing request. Its resolve needs them, even after a reload.
    labels: BTreeMap<String, String>,
    /// The hash of the integration's settings. 0.3.0 did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    settings: Option<String>,
    #[serde(skip)]
    is_in_flight: bool,
}

impl State {
    /// Returns true if the service may have an incident that no resolve has tried to close.
    fn is_open(&self) -> bool {
        self.pending == Some(Step::Resolved) && self.failures == 0
    }

    fn delay(&self, every: Duration) -> Duration {
        match self.failures.checked_sub(1) {
            None => RESOLVE_DELAY.min(every / 2),
            Some(doublings) => {
                MIN_RETRY_DELAY.saturating_mul(2_u32.saturating_pow(doublings)).min(MAX_RETRY_DELAY)
            }
        }
    }
}

/// An integration of the current configuration.
#[derive(Debug, Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) name: &'a str,
    pub(super) send_resolved: bool,
    /// `None` if its receiver has no entry.
    pub(super) test: Option<&'a ReceiverTestConfig>,
}

/// By integration name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Schedule(BTreeMap<String, State>);

impl Schedule {
    /// Starts the request that is due, if any, and returns it with its labels. `is_active` tells
    /// whether the entry's time intervals allow a test.
    pub(super) fn poll(
        &mut self,
        now: Timestamp,
        Target { name, send_resolved, test }: Target<'_>,
        is_active: impl FnOnce(&ReceiverTestConfig) -> bool,
    ) -> Option<(Step, LabelSet)> {
        if test.is_some() && !self.0.contains_key(name) {
            self.0.insert(name.to_owned(), State::default());
        }
        let state = self.0.get_mut(name).filter(|state| !state.is_in_flight)?;

        let millis = now.unix_millis();
        // The clock may have been set back.
        state.began_at = state.began_at.min(millis);
        state.attempted_at = state.attempted_at.min(millis);

        state.pending.take_if(|step| *step == Step::Resolved && !send_resolved);
        if test.is_none() && !state.is_open() {
            self.0.remove(name);
            return None;
        }

        let every = test.map_or(Duration::MAX, |test| test.every);
        let has_passed =
            |since, time| since == 0 || now.since(Timestamp::from_unix_millis(since)) >= time;
        let is_scheduled = !state.is_open() && has_passed(state.began_at, every);
        let pending = state.pending.filter(|_| has_passed(state.attempted_at, state.delay(every)));
        let wants_firing = is_scheduled || pending == Some(Step::Firing);

        let step = match test.filter(|test| wants_firing && is_active(test)) {
            Some(test) => {
                if is_scheduled {
                    state.began_at = millis;
                }
                let labels = test.labels.iter();
                state.labels = labels.map(|(name, value)| (name.into(), value.into())).collect();
                // After a crash, the request counts as sent: it is resolved, and not repeated.
                state.pending = send_resolved.then_some(Step::Resolved).or(state.pending);
                Step::Firing
            }
            None => pending.filter(|step| *step == Step::Resolved)?,
        };

        state.attempted_at = millis;
        state.is_in_flight = true;
        Some((step, state.labels.iter().collect()))
    }

    /// Makes a test due if the integration's settings differ from those at the last call.
    pub(super) fn note_settings(&mut self, name: &str, hash: &str) {
        let state = self.0.entry(name.to_owned()).or_default();
        if state.settings.replace(hash.to_owned()).is_some_and(|previous| previous != hash) {
            state.began_at = 0;
        }
    }

    /// Records the result of a request that [`Self::poll`] has started.
    pub(super) fn finish(&mut self, now: Timestamp, name: &str, step: Step, has_failed: bool) {
        let Some(state) = self.0.get_mut(name) else { return };
        state.is_in_flight = false;
        state.attempted_at = now.unix_millis();
        if has_failed {
            state.failures = state.failures.saturating_add(1);
            state.pending = Some(step);
        } else {
            state.failures = 0;
            state.pending.take_if(|pending| *pending == step);
        }
    }

    /// Forgets integrations that no longer exist, and retries failed tests at once, because the
    /// reload may have fixed them.
    pub(super) fn reloaded(&mut self, exists: impl Fn(&str) -> bool) {
        self.0.retain(|name, _| exists(name));
        for state in self.0.values_mut().filter(|state| state.failures > 0) {
            state.attempted_at = 0;
        }
    }

    /// Drops the retry of a failed test, because a real notification has succeeded since.
    pub(super) fn recovered(&mut self, name: &str) {
        if let Some(state) = self.0.get_mut(name)
            && state.pending.take_if(|step| *step == Step::Firing).is_some()
        {
            state.failures = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Step::{Firing, Resolved};
    use super::*;

    const NAME: &str = "backup/webhook[0]";
    const HOUR: i64 = 3600;
    const DAY: i64 = 24 * HOUR;

    /// One integration that is tested daily. Times are seconds since the first startup.
    struct Run {
        schedule: Schedule,
        now: i64,
        test: Option<ReceiverTestConfig>,
        send_resolved: bool,
        failing: Vec<Step>,
        active: fn(i64) -> bool,
    }

    impl Run {
        fn new() -> Self {
            let test = ReceiverTestConfig {
                receiver: "backup".to_owned(),
                every: Duration::from_hours(24),
                labels: LabelSet::from_iter([("team", "db")]),
                active_time_intervals: Vec::new(),
            };
            Self {
                schedule: Schedule::default(),
                now: 0,
                test: Some(test),
                send_resolved: true,
                failing: Vec::new(),
                active: |_| true,
            }
        }

        fn time(&self) -> Timestamp {
            Timestamp::from_unix(1_800_000_000 + self.now, 0)
        }

        fn poll(&mut self) -> Option<(Step, LabelSet)> {
            let target =
                Target { name: NAME, send_resolved: self.send_resolved, test: self.test.as_ref() };
            let (time, is_active) = (self.time(), (self.active)(self.now));
            self.schedule.poll(time, target, |_| is_active)
        }

        /// The requests before `end`. Each ends at once.
        fn until(&mut self, end: i64) -> Vec<(i64, Step)> {
            let mut sent = Vec::new();
            while self.now < end {
                if let Some((step, _)) = self.poll() {
                    self.schedule.finish(self.time(), NAME, step, self.failing.contains(&step));
                    sent.push((self.now, step));
                }
                self.now += 10;
            }
            sent
        }

        fn restart(&mut self) {
            let stored = serde_json::to_string(&self.schedule).unwrap();
            self.schedule = serde_json::from_str(&stored).unwrap();
        }
    }

    #[test]
    fn restarts_neither_add_nor_delay_a_test() {
        let mut run = Run::new();
        assert_eq!(run.until(HOUR), [(0, Firing), (10, Resolved)]);
        run.restart();
        assert_eq!(run.until(DAY + HOUR), [(DAY, Firing), (DAY + 10, Resolved)]);
        run.restart();
        run.now = 5 * DAY;
        assert_eq!(run.until(6 * DAY), [(5 * DAY, Firing), (5 * DAY + 10, Resolved)]);
    }

    #[test]
    fn a_crash_during_the_request_causes_only_the_resolve() {
        let mut run = Run::new();
        let (_, labels) = run.poll().unwrap();
        run.now = 50;
        assert_eq!(run.poll(), None, "the request is in flight");
        run.restart();
        run.test.as_mut().unwrap().labels = LabelSet::default();
        run.now = 2 * DAY;
        assert_eq!(run.poll(), Some((Resolved, labels)));
    }

    #[test]
    fn a_failed_request_is_retried_with_backoff_and_keeps_the_schedule() {
        let mut run = Run { failing: vec![Firing], ..Run::new() };
        let minutes: Vec<i64> = run.until(4 * HOUR).iter().map(|(at, _)| at / 60).collect();
        assert_eq!(minutes, [0, 1, 3, 7, 15, 31, 63, 123, 183]);
        run.restart();
        run.failing = vec![Resolved];
        let at = 243 * 60;
        assert_eq!(run.until(at + 80), [(at, Firing), (at + 10, Resolved), (at + 70, Resolved)]);
        run.failing.clear();
        assert_eq!(run.until(DAY + 1), [(at + 190, Resolved), (DAY, Firing)]);
    }

    #[test]
    fn a_reload_hastens_a_retry_and_a_real_success_cancels_it() {
        let mut run = Run { failing: vec![Firing], ..Run::new() };
        run.until(2 * HOUR);
        run.schedule.reloaded(|_| true);
        assert_eq!(run.until(2 * HOUR + 60), [(2 * HOUR, Firing)]);
        run.schedule.recovered(NAME);
        run.schedule.reloaded(|_| true);
        assert_eq!(run.until(DAY + 1), [(DAY, Firing)]);
    }

    #[test]
    fn time_intervals_delay_a_test_but_not_its_resolve() {
        let mut run = Run { active: |now| now % DAY == 9 * HOUR, ..Run::new() };
        assert_eq!(run.until(DAY), [(9 * HOUR, Firing), (9 * HOUR + 10, Resolved)]);
        run.failing = vec![Firing];
        assert_eq!(run.until(2 * DAY), [(DAY + 9 * HOUR, Firing)]);
    }

    #[test]
    fn changed_settings_are_tested_after_the_open_incident_is_closed() {
        let mut run = Run::new();
        run.until(1);
        run.schedule.note_settings(NAME, "unknown before an upgrade");
        assert_eq!(run.until(HOUR), [(10, Resolved)]);
        run.restart();
        run.schedule.note_settings(NAME, "a");
        assert_eq!(run.until(HOUR + 1), [(HOUR, Firing)]);
        run.schedule.note_settings(NAME, "b");
        assert_eq!(run.until(HOUR + 21), [(HOUR + 10, Resolved), (HOUR + 20, Firing)]);
        run.schedule.note_settings(NAME, "b");
        assert_eq!(run.until(DAY), [(HOUR + 30, Resolved)]);
    }

    #[test]
    fn send_resolved_false_gets_no_resolve() {
        let mut run = Run { send_resolved: false, ..Run::new() };
        assert_eq!(run.until(DAY + HOUR), [(0, Firing), (DAY, Firing)]);
    }

    #[test]
    fn a_removed_entry_closes_its_incident() {
        let mut run = Run::new();
        run.until(1);
        run.test = None;
        assert_eq!(run.until(2 * DAY), [(10, Resolved)]);
        assert_eq!(run.schedule, Schedule::default());
    }

    #[test]
    fn a_clock_that_was_far_ahead_does_not_stop_the_tests() {
        let mut run = Run { now: 400 * DAY, ..Run::new() };
        run.until(400 * DAY + HOUR);
        run.now = 0;
        assert_eq!(run.until(DAY + 1), [(DAY, Firing)]);
    }
}
