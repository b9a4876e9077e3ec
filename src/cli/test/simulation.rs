//! Runs a test case on a virtual clock.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::cases::{Case, TestAlert, TestSilence};
use crate::cli::dry_run::{DryRun, FOREVER};
use crate::config::ExpectedAlertConfig;
use crate::daemon::ExpectedAlertMonitor;
use crate::engine::VirtualRun as _;
use crate::engine::{Input, LiveGroup, NotifyRequest, NotifyStatus, Plan, Report, RequestStatus};
use crate::model::{ACKNOWLEDGEMENT, Alert, LabelSet, Silence, Timestamp};

/// How often Prometheus resends an alert.
const RESEND_INTERVAL: Duration = Duration::from_mins(1);
/// How long Prometheus keeps resending a resolved alert.
const RESOLVED_RESEND_TIME: Duration = Duration::from_mins(15);
/// How far ahead Prometheus sets the `endsAt` of a firing alert.
const ALERT_TTL: Duration = Duration::from_mins(4);
/// The engine searches at least this far for the end of a time interval.
const INTERVAL_SEARCH_RANGE: Duration = Duration::from_hours(7 * 24);

/// A notification to a receiver. All of its integrations get the same one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SentNotification {
    group: Arc<str>,
    /// Relative to the start of the test.
    pub(super) at: Duration,
    pub(super) receiver: Arc<str>,
    pub(super) firing: Vec<LabelSet>,
    pub(super) resolved: Vec<LabelSet>,
}

pub(super) struct Simulation {
    pub(super) run: DryRun,
    start: Timestamp,
    /// How far the simulation has run.
    elapsed: Option<Duration>,
    pub(super) sent: Vec<SentNotification>,
    /// The indices of the routes that have notified, including derived ones.
    pub(super) notified_routes: BTreeSet<usize>,
    expected_alerts: ExpectedAlertMonitor,
    /// How long a watched expected alert can take to be reported missing.
    pub(super) longest_within: Duration,
}

impl Simulation {
    pub(super) fn new(plan: &Arc<Plan>, case: &Case) -> Self {
        let start = case.start;
        let mut run = DryRun::new(plan, start);
        run.outages.extend(case.failures.iter().map(|outage| {
            let until = outage.until.map_or(Timestamp::MAX, |until| start + until);
            (outage.receiver.clone(), start + outage.from..until)
        }));
        Self {
            run,
            start,
            elapsed: None,
            sent: Vec::new(),
            notified_routes: BTreeSet::new(),
            expected_alerts: ExpectedAlertMonitor::default(),
            longest_within: Duration::ZERO,
        }
    }

    /// Starts waiting for these expected alerts.
    pub(super) fn watch(&mut self, entries: &[ExpectedAlertConfig]) {
        self.expected_alerts.configure(self.run.now, entries);
        self.longest_within = entries.iter().map(|entry| entry.within).max().unwrap_or_default();
    }

    /// Advances the clock. An expected alert that arrives exactly at `end` is in time.
    fn advance(&mut self, end: Timestamp) {
        while let Some(at) = self.expected_alerts.next_alert_at().filter(|at| *at < end) {
            self.run.run_until(at);
            let missing = self.expected_alerts.poll(self.run.now);
            self.raise(missing);
        }
        self.run.run_until(end);
    }

    fn raise(&mut self, alerts: Vec<Alert>) {
        for alert in alerts {
            if let Some(alert) = self.run.engine.raised(self.run.now, alert) {
                self.run.submit(Input::Alerts { alerts: vec![alert], path: None });
            }
        }
    }

    /// Feeds the case's inputs to the engine and advances the clock to `end`.
    pub(super) fn run_until(&mut self, case: &Case, end: Duration) {
        let mut steps = steps(case, self.elapsed.unwrap_or_default(), end);
        steps.retain(|(at, _)| self.elapsed.is_none_or(|elapsed| *at > elapsed));
        steps.sort_by_key(|(at, _)| *at);
        for (at, step) in steps {
            self.advance(self.start + at);
            match step {
                Step::Silence(silence) => self.silence(silence, &[]),
                Step::Acknowledge(silence) => self.silence(silence, &[(ACKNOWLEDGEMENT, "true")]),
                Step::Fires(alert) => self.push(alert, self.run.now + ALERT_TTL),
                Step::Resolves(alert, until) => self.push(alert, self.start + until),
            }
        }
        self.advance(self.start + end);
        self.elapsed = Some(end);
        for (_, report) in self.run.take_reports() {
            if let Report::Notify { request, answer: RequestStatus::Accepted } = report {
                self.notified_routes.extend(request.group.route);
                let sent = self.notification(&request);
                if !self.sent.contains(&sent) {
                    self.sent.push(sent);
                }
            }
        }
    }

    /// The earliest end, before `latest`, of a time interval that delays a pending notification.
    pub(super) fn muted_until(&self, latest: Duration) -> Option<Duration> {
        let now = self.run.now;
        let live = self.run.engine.live(now);
        let delivery = live.delivery.as_ref()?;
        let is_awaited = |group: &&LiveGroup| {
            live.members(group).any(|(alert, member)| {
                let mut statuses = group.statuses(alert, member);
                live.mute_reason(alert, &live.targets(alert, None)).is_none()
                    && statuses.any(|(_, status)| matches!(status, NotifyStatus::Pending { .. }))
            })
        };
        let groups = live.groups.iter().filter(is_awaited);
        let muted: Vec<_> =
            groups.filter(|group| delivery.muted(&group.options, now).is_some()).collect();
        let weeks = std::iter::successors(Some(now), |at| Some(*at + INTERVAL_SEARCH_RANGE));
        let end = weeks.take_while(|at| at.since(self.start) < latest).find_map(|at| {
            muted.iter().filter_map(|group| delivery.muted(&group.options, at)?.1).min()
        });
        end.map(|end| end.since(self.start)).filter(|end| *end < latest)
    }

    fn silence(&mut self, silence: &TestSilence, annotations: &[(&str, &str)]) {
        let id = self.run.engine.delivery().silences().iter().len().to_string().into();
        self.run.silence(Silence {
            id,
            matcher_sets: vec![silence.matchers.clone()].into(),
            starts_at: self.run.now,
            ends_at: self.start + silence.until.unwrap_or(FOREVER),
            updated_at: self.run.now,
            annotations: annotations
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
            ..Silence::default()
        });
    }

    fn push(&mut self, alert: &TestAlert, ends_at: Timestamp) {
        self.run.push([(&alert.labels, self.start + alert.from - alert.fired_for, ends_at)]);
        let stored = self.run.engine.alerts().get(&alert.labels);
        let pushed = stored.map_or(&[][..], |stored| std::slice::from_ref(&*stored.alert));
        let resolved = self.expected_alerts.receive(self.run.now, pushed);
        self.raise(resolved);
    }

    fn notification(&self, request: &NotifyRequest) -> SentNotification {
        let (resolved, firing): (Vec<&Arc<Alert>>, Vec<_>) =
            request.alerts.iter().partition(|alert| alert.is_resolved_at(request.flushed_at));
        let labels =
            |alerts: Vec<&Arc<Alert>>| alerts.iter().map(|alert| alert.labels.clone()).collect();
        SentNotification {
            group: Arc::clone(&request.group.key),
            at: request.flushed_at.since(self.start),
            receiver: Arc::clone(&request.integration.receiver),
            firing: labels(firing),
            resolved: labels(resolved),
        }
    }
}

enum Step<'a> {
    Silence(&'a TestSilence),
    Acknowledge(&'a TestSilence),
    Fires(&'a TestAlert),
    Resolves(&'a TestAlert, Duration),
}

/// The inputs up to `end`, with alerts resent as Prometheus does. Most resends before `elapsed` are
/// skipped.
fn steps(case: &Case, elapsed: Duration, end: Duration) -> Vec<(Duration, Step<'_>)> {
    let silences = case.silences.iter().map(|silence| (silence.from, Step::Silence(silence)));
    let acknowledgements =
        case.acknowledgements.iter().map(|silence| (silence.from, Step::Acknowledge(silence)));
    let mut steps: Vec<_> = silences.chain(acknowledgements).filter(|(at, _)| *at <= end).collect();
    let each_minute = |from: Duration, until: Duration| {
        let from = from + Duration::from_mins(elapsed.saturating_sub(from).as_secs() / 60);
        std::iter::successors(Some(from), |at| Some(*at + RESEND_INTERVAL))
            .take_while(move |at| *at <= until.min(end))
    };
    for alert in &case.alerts {
        let until = alert.until.unwrap_or(Duration::MAX);
        steps.extend(
            each_minute(alert.from, until)
                .filter(|at| *at < until)
                .map(|at| (at, Step::Fires(alert))),
        );
        if until <= end {
            let resolved = each_minute(until, until + RESOLVED_RESEND_TIME);
            steps.extend(resolved.map(|at| (at, Step::Resolves(alert, until))));
        }
    }
    steps
}
