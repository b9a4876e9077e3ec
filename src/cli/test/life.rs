//! What a test says, lived through on a virtual clock.

use std::sync::Arc;
use std::time::Duration;

use super::cases::{Case, TestAlert, TestSilence};
use crate::cli::day::{Day, LATER};
use crate::engine::{LiveGroup, NotifyAnswer, NotifyRequest, Plan, Report, Standing};
use crate::model::{Alert, LabelSet, Silence, Timestamp};

/// How often a Prometheus repeats an alert.
const REPEAT: Duration = Duration::from_mins(1);
/// For how long it repeats one that is resolved.
const REPEATED: Duration = Duration::from_mins(15);
/// After what time one counts as resolved that is not repeated.
const TIMEOUT: Duration = Duration::from_mins(4);
/// The engine looks at least so far for the end of a time interval.
const AHEAD: Duration = Duration::from_hours(7 * 24);

/// What a receiver was notified of. The integrations of a receiver are notified of the same.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Sent {
    group: Arc<str>,
    /// Since the beginning of the test.
    pub(super) at: Duration,
    pub(super) receiver: Arc<str>,
    pub(super) firing: Vec<LabelSet>,
    pub(super) resolved: Vec<LabelSet>,
}

pub(super) struct Life {
    pub(super) day: Day,
    start: Timestamp,
    /// Up to when everything has happened.
    lived: Option<Duration>,
    pub(super) sent: Vec<Sent>,
}

impl Life {
    pub(super) fn new(plan: &Arc<Plan>, start: Timestamp) -> Self {
        Self { day: Day::new(plan, start), start, lived: None, sent: Vec::new() }
    }

    /// Goes on to `end`, with what the test says.
    pub(super) fn live(&mut self, case: &Case, end: Duration) {
        let mut steps = steps(case, self.lived.unwrap_or_default(), end);
        steps.retain(|(at, _)| self.lived.is_none_or(|lived| *at > lived));
        steps.sort_by_key(|(at, _)| *at);
        for (at, step) in steps {
            self.day.advance(self.start + at);
            match step {
                Step::Silence(silence) => self.silence(silence),
                Step::Fires(alert) => self.push(alert, self.day.now + TIMEOUT),
                Step::Resolves(alert, until) => self.push(alert, self.start + until),
            }
        }
        self.day.advance(self.start + end);
        self.lived = Some(end);
        for (_, report) in self.day.take_reports() {
            if let Report::Notify { request, answer: NotifyAnswer::Awaited } = report {
                let sent = self.shown(&request);
                if !self.sent.contains(&sent) {
                    self.sent.push(sent);
                }
            }
        }
    }

    /// When the first time interval ends by which nobody is notified yet of an alert, if that is before `latest`.
    pub(super) fn muted_until(&self, latest: Duration) -> Option<Duration> {
        let now = self.day.now;
        let live = self.day.engine.live(now);
        let delivery = live.delivery.as_ref()?;
        let is_awaited = |group: &&LiveGroup| {
            live.members(group).any(|(alert, member)| {
                let mut standings = group.standings(alert, member);
                live.held(alert).is_none()
                    && standings.any(|(_, standing)| matches!(standing, Standing::Pending { .. }))
            })
        };
        let groups = live.groups.iter().filter(is_awaited);
        let muted: Vec<_> =
            groups.filter(|group| delivery.muted(&group.options, now).is_some()).collect();
        let weeks = std::iter::successors(Some(now), |at| Some(*at + AHEAD));
        let end = weeks.take_while(|at| at.since(self.start) < latest).find_map(|at| {
            muted.iter().filter_map(|group| delivery.muted(&group.options, at)?.1).min()
        });
        end.map(|end| end.since(self.start)).filter(|end| *end < latest)
    }

    fn silence(&mut self, silence: &TestSilence) {
        let id = self.day.engine.delivery().silences().iter().len().to_string().into();
        self.day.silence(Silence {
            id,
            matcher_sets: vec![silence.matchers.clone()].into(),
            starts_at: self.day.now,
            ends_at: self.start + silence.until.unwrap_or(LATER),
            updated_at: self.day.now,
            ..Silence::default()
        });
    }

    fn push(&mut self, alert: &TestAlert, ends_at: Timestamp) {
        self.day.push([(&alert.labels, self.start + alert.from - alert.fired_for, ends_at)]);
    }

    fn shown(&self, request: &NotifyRequest) -> Sent {
        let (resolved, firing): (Vec<&Arc<Alert>>, Vec<_>) =
            request.alerts.iter().partition(|alert| alert.is_resolved_at(request.flushed_at));
        let labels =
            |alerts: Vec<&Arc<Alert>>| alerts.iter().map(|alert| alert.labels.clone()).collect();
        Sent {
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
    Fires(&'a TestAlert),
    Resolves(&'a TestAlert, Duration),
}

/// What happens up to `end`, without most repeats before `lived`: alerts are pushed as a Prometheus does.
fn steps(case: &Case, lived: Duration, end: Duration) -> Vec<(Duration, Step<'_>)> {
    let silences = case.silences.iter().map(|silence| (silence.from, Step::Silence(silence)));
    let mut steps: Vec<_> = silences.filter(|(at, _)| *at <= end).collect();
    let each_minute = |from: Duration, until: Duration| {
        let from = from + Duration::from_mins(lived.saturating_sub(from).as_secs() / 60);
        std::iter::successors(Some(from), |at| Some(*at + REPEAT))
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
            let resolved = each_minute(until, until + REPEATED);
            steps.extend(resolved.map(|at| (at, Step::Resolves(alert, until))));
        }
    }
    steps
}
