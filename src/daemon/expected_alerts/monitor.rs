//! Decides when an expected alert is missing. Pure: the time is an argument.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::{ExpectedAlertConfig, TENANT_LABEL};
use crate::model::{Alert, LabelSet, MatchType, Matchers, Timestamp, format_duration, utc};

/// After a startup or a clock gap, senders get this long to push again.
const MAX_GRACE: Duration = Duration::from_mins(5);
/// Resends keep the alert firing in an Alertmanager that restarts.
const RESEND_INTERVAL: Duration = Duration::from_mins(1);
/// Long, so that the alert does not look resolved while tocsin is down.
const VALIDITY: Duration = Duration::from_hours(24);
/// For how long after a stored match further matches can stay unsaved.
pub(super) const MAX_UNSAVED: Duration = Duration::from_mins(10);

/// What survives a restart, by entry name.
pub(crate) type States = BTreeMap<String, State>;

/// The state of one entry. This is a stored format; times are Unix seconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct State {
    pub(crate) first_loaded: i64,
    pub(crate) last_received: Option<i64>,
    /// With `count_resolved`: whether a matching alert fired after the last match. 0.11.0 did not
    /// store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) last_failed: Option<bool>,
    /// Whether a crash may have lost matches of up to [`MAX_UNSAVED`] after `last_received`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) may_be_stale: bool,
    pub(crate) missing: bool,
    /// The labels of the raised alert, which are needed to resolve it once the entry is gone.
    pub(crate) labels: BTreeMap<String, String>,
}

impl State {
    /// When the wait for the next push began.
    pub(crate) fn waiting_since(&self) -> Timestamp {
        Timestamp::from_unix(self.last_received.unwrap_or(self.first_loaded), 0)
    }

    fn alert(&self, now: Timestamp, ends_at: Timestamp, annotations: LabelSet) -> Alert {
        Alert {
            labels: self.labels.iter().collect(),
            annotations,
            starts_at: now,
            ends_at,
            updated_at: now,
            generator_url: "".into(),
            timeout: false,
        }
    }

    fn resolve(&self, now: Timestamp) -> Alert {
        self.alert(now, now, LabelSet::default())
    }
}

/// What the check and the web UI show of one entry.
#[derive(Debug)]
pub(crate) struct JobStatus {
    pub(crate) name: String,
    pub(crate) matchers: Matchers,
    /// False without `count_resolved`: the entry then expects an alert that always fires.
    pub(crate) is_job: bool,
    pub(crate) last_run_at: Option<Timestamp>,
    /// `None` if that is unknown, or if only firing alerts count.
    pub(crate) has_failed: Option<bool>,
    /// When `ExpectedAlertMissing` fires, or was due to.
    pub(crate) due_at: Timestamp,
    pub(crate) is_overdue: bool,
}

/// Each method returns the alerts to push. A resolve is returned even if the alert is not known to
/// be firing, because a crash can leave the stored state behind the journal.
#[derive(Debug, Default)]
pub(crate) struct Monitor {
    entries: Vec<ExpectedAlertConfig>,
    states: States,
    resumed_at: Timestamp,
    resend_at: Timestamp,
    /// The indexes of the entries for which the last push was a success.
    succeeded: Vec<usize>,
    /// The names of the entries whose file is disabled. Their runs are recorded and an alert that
    /// fires is resent, but no new one is raised.
    held: BTreeSet<String>,
}

impl Monitor {
    pub(crate) fn new(states: States) -> Self {
        Self { states, ..Self::default() }
    }

    pub(crate) fn states(&self) -> &States {
        &self.states
    }

    /// In the order of the configuration.
    pub(crate) fn jobs(&self) -> Vec<JobStatus> {
        let watched = self.entries.iter().filter(|entry| !self.held.contains(&entry.name));
        let jobs = watched.filter_map(|entry| {
            let state = self.states.get(&entry.name)?;
            let due_at = if state.missing {
                state.waiting_since() + entry.within
            } else {
                deadline(entry, state, self.resumed_at)
            };
            Some(JobStatus {
                name: entry.name.clone(),
                matchers: entry.matchers.clone(),
                is_job: entry.count_resolved,
                last_run_at: state.last_received.map(|seconds| Timestamp::from_unix(seconds, 0)),
                has_failed: state.last_failed,
                due_at,
                is_overdue: state.missing,
            })
        });
        jobs.collect()
    }

    /// Starts the grace period after a startup or a clock gap.
    pub(crate) fn resume(&mut self, now: Timestamp) {
        self.resumed_at = now;
        self.resend_at = now;
    }

    /// Applies a configuration. Resolves the alerts of entries that are gone or have new labels.
    pub(crate) fn configure(
        &mut self,
        now: Timestamp,
        entries: &[ExpectedAlertConfig],
    ) -> Vec<Alert> {
        let mut old = std::mem::take(&mut self.states);
        let mut resolved = Vec::new();
        for entry in entries {
            let labels = labels_of(entry);
            let state = match old.remove(&entry.name) {
                Some(state) => {
                    resolved.extend((state.labels != labels).then(|| state.resolve(now)));
                    State { labels, ..state }
                }
                None => State { first_loaded: round_up(now), labels, ..State::default() },
            };
            self.states.insert(entry.name.clone(), state);
        }

        resolved.extend(old.values().map(|state| state.resolve(now)));
        self.entries = entries.to_vec();
        self.resend_at = now;
        resolved
    }

    /// Replaces the held entries.
    pub(crate) fn hold(&mut self, names: impl IntoIterator<Item = String>) {
        self.held = names.into_iter().collect();
    }

    /// Records a push.
    pub(crate) fn receive(&mut self, now: Timestamp, alerts: &[Alert]) -> Vec<Alert> {
        let mut resolved = Vec::new();
        self.succeeded.clear();
        for (index, entry) in self.entries.iter().enumerate() {
            let matches = |alert: &Alert| entry.matchers.matches(&alert.labels);
            let Some(first) = alerts.iter().position(matches) else { continue };
            let is_firing =
                alerts[first..].iter().any(|alert| !alert.is_resolved_at(now) && matches(alert));

            if (is_firing || entry.count_resolved)
                && let Some(state) = self.states.get_mut(&entry.name)
            {
                state.last_received = Some(round_up(now));
                state.last_failed = entry.count_resolved.then_some(is_firing);
                state.may_be_stale = false;
                state.missing = false;
                resolved.push(state.resolve(now));
                self.succeeded.extend((!is_firing).then_some(index));
            }
        }
        resolved
    }

    /// Follows [`Self::receive`], once the push is stored. One entry can match several runs, such as
    /// a dump of each database, and the success of one must not hide the failure of another.
    pub(crate) fn keep_failed(&mut self, has_firing_alert: impl Fn(&Matchers) -> bool) {
        for entry in self.succeeded.drain(..).filter_map(|index| self.entries.get(index)) {
            if let Some(state) = self.states.get_mut(&entry.name) {
                state.last_failed = Some(has_firing_alert(&entry.matchers));
            }
        }
    }

    /// Raises the alerts of entries that are overdue, and resends those of missing ones.
    pub(crate) fn poll(&mut self, now: Timestamp) -> Vec<Alert> {
        let resends = self.resend_at <= now;
        if resends {
            self.resend_at = now + RESEND_INTERVAL;
        }
        let mut firing = Vec::new();
        for entry in &self.entries {
            let Some(state) = self.states.get_mut(&entry.name) else { continue };
            let is_overdue =
                !self.held.contains(&entry.name) && now >= deadline(entry, state, self.resumed_at);
            if if state.missing { resends } else { is_overdue } {
                state.missing = true;
                firing.push(state.alert(now, now + VALIDITY, annotations_of(entry, state)));
            }
        }
        firing
    }

    /// When [`Self::poll`] next returns an alert, if nothing arrives.
    pub(crate) fn next_alert_at(&self) -> Option<Timestamp> {
        let times = self.entries.iter().filter_map(|entry| {
            let state = self.states.get(&entry.name)?;
            if state.missing {
                return Some(self.resend_at);
            }
            (!self.held.contains(&entry.name)).then(|| deadline(entry, state, self.resumed_at))
        });
        times.min()
    }
}

fn deadline(entry: &ExpectedAlertConfig, state: &State, resumed_at: Timestamp) -> Timestamp {
    let mut since = state.waiting_since();
    if state.may_be_stale {
        // Assume the latest match that can have been lost, so that a crash causes no false page.
        since = since.max((since + MAX_UNSAVED).min(resumed_at));
    }
    (since + entry.within).max(resumed_at + entry.within.min(MAX_GRACE))
}

/// Rounds up to Unix seconds, so that an alert is never reported missing early.
fn round_up(time: Timestamp) -> i64 {
    let seconds = time.unix_seconds();
    seconds + i64::from(Timestamp::from_unix(seconds, 0) < time)
}

fn labels_of(entry: &ExpectedAlertConfig) -> BTreeMap<String, String> {
    let own = [
        ("alertname", "ExpectedAlertMissing"),
        ("expected", &entry.name),
        ("severity", "critical"),
    ];
    let tenant = entry.matchers.iter().filter(|it| it.kind() == MatchType::Equal);
    let tenant = tenant.map(|it| (it.name(), it.value())).find(|(name, _)| *name == TENANT_LABEL);
    let labels = own.into_iter().chain(tenant).chain(&entry.labels);
    labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn annotations_of(entry: &ExpectedAlertConfig, state: &State) -> LabelSet {
    let ExpectedAlertConfig { name, matchers, .. } = entry;
    let within = format_duration(entry.within);
    let since = state.waiting_since();

    // A job's alert means a failure, so its page must not say that the alert is expected.
    let (summary, description) = if entry.count_resolved {
        let cause = if state.last_received.is_some() {
            "Check its cron line or timer, and whether it hangs."
        } else {
            "tocsin has never seen a run. Check its cron line or timer, and the entry's matchers."
        };
        (
            format!("{name} has not run since {}", utc(since, "%Y-%m-%d %H:%M UTC")),
            format!("A run that matches {matchers} must end at least every {within}. {cause}"),
        )
    } else {
        (
            format!("The expected alert {name} is missing"),
            format!(
                "An alert matching {matchers} is expected every {within}, but none has arrived \
                 since {}. Check that its sender is running and can reach tocsin.",
                since.to_rfc3339_millis()
            ),
        )
    };
    LabelSet::from_iter([("summary", summary), ("description", description)])
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::config::TocsinFile;
    use crate::model::MatcherMode;

    fn minute(minute: i64) -> Timestamp {
        Timestamp::from_unix(1_800_000_000 + minute * 60, 0)
    }

    fn entries(settings: &str) -> Vec<ExpectedAlertConfig> {
        let text = format!("expected_alerts: [{{name: eu, matchers: [alertname=Up], {settings}}}]");
        TocsinFile::parse(Path::new("t.yml"), &text, MatcherMode::default(), None)
            .unwrap()
            .expected_alerts
    }

    fn started(states: &States, at: i64, settings: &str) -> Monitor {
        let mut monitor = Monitor::new(states.clone());
        monitor.resume(minute(at));
        assert_eq!(monitor.configure(minute(at), &entries(settings)), []);
        monitor
    }

    fn push(monitor: &mut Monitor, at: i64, name: &str, ends: i64) -> Vec<Alert> {
        let labels = LabelSet::from_iter([("alertname", name)]);
        let alert = monitor.states["eu"].alert(minute(at - 1), minute(ends), LabelSet::default());
        monitor.receive(minute(at), &[Alert { labels, ..alert }])
    }

    /// The minutes at which the alert is pushed as firing.
    fn firing(monitor: &mut Monitor, minutes: std::ops::RangeInclusive<i64>) -> Vec<i64> {
        minutes.filter(|at| !monitor.poll(minute(*at)).is_empty()).collect()
    }

    #[test]
    fn a_restart_postpones_the_alert_and_the_next_match_resolves_it() {
        let mut monitor = started(&States::new(), 0, "within: 5m, labels: {team: sre}");
        push(&mut monitor, 10, "Up", 14);
        let mut monitor = started(monitor.states(), 12, "within: 5m, labels: {team: sre}");
        assert_eq!(firing(&mut monitor, 12..=20), [17, 18, 19, 20]);
        let resolved = push(&mut monitor, 21, "Up", 25);
        assert!(resolved[0].is_resolved_at(minute(21)));
        let labels = [
            ("alertname", "ExpectedAlertMissing"),
            ("expected", "eu"),
            ("severity", "critical"),
            ("team", "sre"),
        ];
        assert_eq!(resolved[0].labels, LabelSet::from_iter(labels));
        assert_eq!(firing(&mut monitor, 21..=26), [26]);
    }

    #[test]
    fn each_entry_has_its_own_timer_and_its_own_push() {
        let eu = entries("within: 10m").remove(0);
        let us = ExpectedAlertConfig { name: "us".to_owned(), ..entries("within: 20m").remove(0) };
        for entries in [[eu.clone(), us.clone()], [us, eu]] {
            let mut monitor = Monitor::default();
            monitor.configure(minute(0), &entries);

            // The second round follows a page for each.
            for start in [0, 30] {
                assert_eq!(push(&mut monitor, start, "Up", start + 4).len(), 2);
                assert_eq!(monitor.next_alert_at(), Some(minute(start + 10)));
                assert_eq!(monitor.poll(minute(start + 10)).len(), 1);
                assert_eq!(monitor.next_alert_at(), Some(minute(start + 11)));
                assert_eq!(monitor.poll(minute(start + 20)).len(), 2);
            }
        }
    }

    #[test]
    fn restarts_do_not_reset_a_long_wait() {
        let monitor = started(&States::new(), 0, "within: 1h");
        let mut monitor = started(monitor.states(), 50, "within: 1h");
        assert_eq!(firing(&mut monitor, 50..=60), [60]);
        // An alert that is already missing gets no grace period.
        let mut monitor = started(monitor.states(), 70, "within: 1h");
        assert_eq!(firing(&mut monitor, 70..=70), [70]);
    }

    #[test]
    fn resolves_and_other_alerts_do_not_count() {
        let mut monitor = started(&States::new(), 0, "within: 5m");
        assert_eq!(push(&mut monitor, 3, "Up", 3), []);
        assert_eq!(push(&mut monitor, 3, "Other", 9), []);
        assert_eq!(firing(&mut monitor, 3..=5), [5]);
    }

    #[test]
    fn with_count_resolved_both_successes_and_failures_count() {
        let mut monitor = started(&States::new(), 0, "within: 5m, count_resolved: true");
        push(&mut monitor, 3, "Up", 2);
        push(&mut monitor, 4, "Other", 3);
        assert_eq!(firing(&mut monitor, 4..=8), [8]);

        push(&mut monitor, 9, "Up", 1000);
        assert_eq!(firing(&mut monitor, 9..=14), [14]);
    }

    #[test]
    fn a_jobs_status_has_its_last_run_and_when_it_pages() {
        const JOB: &str = "within: 1h, count_resolved: true";
        let status = |monitor: &Monitor| {
            let job = monitor.jobs().remove(0);
            (job.last_run_at, job.has_failed, job.due_at, job.is_overdue)
        };
        let mut monitor = started(&States::new(), 0, JOB);
        assert_eq!(status(&monitor), (None, None, minute(60), false));
        push(&mut monitor, 1, "Up", 1000);
        assert_eq!(status(&monitor), (Some(minute(1)), Some(true), minute(61), false));
        push(&mut monitor, 2, "Up", 1);
        assert_eq!(status(&monitor), (Some(minute(2)), Some(false), minute(62), false));

        // The grace period after a startup moves the due time, unless the job is already missing.
        let mut monitor = started(monitor.states(), 60, JOB);
        assert_eq!(status(&monitor).2, minute(65));
        assert_eq!(firing(&mut monitor, 60..=65), [65]);
        let monitor = started(monitor.states(), 90, JOB);
        assert_eq!(status(&monitor), (Some(minute(2)), Some(false), minute(62), true));

        // A firing Watchdog is no failure.
        let mut monitor = started(&States::new(), 0, "within: 5m");
        push(&mut monitor, 1, "Up", 1000);
        assert_eq!(status(&monitor), (Some(minute(1)), None, minute(6), false));
    }

    #[test]
    fn the_page_says_since_when_a_job_has_not_run() {
        let text = |monitor: &mut Monitor, at, name| {
            monitor.poll(minute(at))[0].annotations.get(name).unwrap().to_owned()
        };
        let mut monitor = started(&States::new(), 0, "within: 5m, count_resolved: true");
        assert!(text(&mut monitor, 5, "description").contains("never seen a run"));
        push(&mut monitor, 7, "Up", 6);
        assert_eq!(text(&mut monitor, 12, "summary"), "eu has not run since 2027-01-15 08:07 UTC");
        assert!(!text(&mut monitor, 13, "description").contains("never"));

        let mut monitor = started(&States::new(), 0, "within: 5m");
        assert_eq!(text(&mut monitor, 5, "summary"), "The expected alert eu is missing");
    }

    #[test]
    fn changing_or_removing_an_entry_resolves_its_alert() {
        let mut monitor = started(&States::new(), 0, "within: 5m");
        let first = monitor.poll(minute(5));
        let resolved = monitor.configure(minute(6), &entries("within: 5m, labels: {severity: p1}"));
        assert_eq!(resolved[0].labels, first[0].labels);
        let second = monitor.poll(minute(6));
        assert_eq!(second[0].labels.get("severity"), Some("p1"));
        // The entry is removed while tocsin is down.
        let mut monitor = Monitor::new(monitor.states().clone());
        let resolved = monitor.configure(minute(7), &[]);
        assert!(resolved[0].labels == second[0].labels && resolved[0].is_resolved_at(minute(7)));
        assert!(monitor.states().is_empty());
    }
}
