//! What a link does to a request: whether and when it arrives, and what its sender sees.

use std::time::Duration;

use fastrand::Rng;

use crate::engine::tests::sim::{START, secs};
use crate::model::{Alert, Timestamp};

/// The name of the alert that [`Condition::FailsBadAlert`] fails.
pub(crate) const BAD_ALERT: &str = "bad";

/// What is wrong with one sidecar's link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition {
    /// No request arrives, and each gets this response.
    Blocked(Response),
    /// Requests arrive, and then time out.
    LosesResponses,
    /// Alertmanager applies each request after 12s, which is past the timeout.
    Overloaded,
    /// A proxy responds with 504 after 5s, and Alertmanager applies the request after 7s.
    GatewayTimeout,
    /// Alertmanager applies each request, and it or a proxy then responds with this 5xx.
    FailsAfterApplying(u16),
    /// Each request arrives after 5s to 25s, so a later one can overtake it.
    Delayed,
    /// Pushes work, but the status and the list of alerts time out.
    StatusHangs,
    /// The response to a push takes two seconds.
    Slow,
    /// An empty list gets a 400.
    RejectsProbes,
    /// A request with [`BAD_ALERT`] does not arrive, and gets this response.
    FailsBadAlert(Response),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Response {
    /// The Alertmanager's own.
    Original,
    Status(u16),
    /// A 429 with a `Retry-After` of 20s.
    RateLimited,
    /// A 200 with a proxy's login page.
    LoginPage,
    /// The connection closes after the request.
    Closed,
    Refused,
    Timeout,
}

#[derive(Clone, Copy)]
pub(crate) enum Request<'a> {
    Get,
    Post(&'a [Alert]),
}

/// What happens to one request.
#[derive(Clone, Copy)]
pub(crate) struct RequestOutcome {
    /// When the Alertmanager processes it, if ever.
    pub(crate) arrives_after: Option<Duration>,
    pub(crate) responds_after: Duration,
    pub(crate) response: Response,
}

impl RequestOutcome {
    pub(crate) fn of(condition: Option<Condition>, request: Request<'_>, now: Timestamp) -> Self {
        let has_bad = |alerts: &[Alert]| alerts.iter().any(|it| it.name() == BAD_ALERT);
        match (condition, request) {
            (Some(Condition::Blocked(response)), _) => Self::blocked(response),
            (Some(Condition::LosesResponses), _) => Self::applied(0, 0, Response::Timeout),
            (Some(Condition::Overloaded), _) => Self::applied(12, 12, Response::Original),
            (Some(Condition::GatewayTimeout), _) => Self::applied(7, 5, Response::Status(504)),
            (Some(Condition::FailsAfterApplying(status)), _) => {
                Self::applied(0, 0, Response::Status(status))
            }
            (Some(Condition::Delayed), _) => {
                let delay = Rng::with_seed(now.since(START).as_millis() as u64).u64(5..=25);
                Self::applied(delay, delay, Response::Original)
            }
            (Some(Condition::StatusHangs), Request::Get) => Self::blocked(Response::Timeout),
            (Some(Condition::Slow), Request::Post(_)) => Self::applied(0, 2, Response::Original),
            (Some(Condition::RejectsProbes), Request::Post([])) => {
                Self::blocked(Response::Status(400))
            }
            (Some(Condition::FailsBadAlert(response)), Request::Post(all)) if has_bad(all) => {
                Self::blocked(response)
            }
            _ => Self::applied(0, 0, Response::Original),
        }
    }

    pub(crate) fn blocked(response: Response) -> Self {
        Self { arrives_after: None, responds_after: Duration::ZERO, response }
    }

    fn applied(arrives_after: u64, responds_after: u64, response: Response) -> Self {
        let (arrives_after, responds_after) = (Some(secs(arrives_after)), secs(responds_after));
        Self { arrives_after, responds_after, response }
    }

    /// How long a sender with this `timeout` waits, and what it then has.
    pub(crate) fn within(self, timeout: Duration) -> (Duration, Response) {
        if self.response == Response::Timeout || self.responds_after >= timeout {
            (timeout, Response::Timeout)
        } else {
            (self.responds_after, self.response)
        }
    }
}

impl Condition {
    /// Returns true if an ordinary push fails, whether or not it arrives.
    pub(crate) fn fails_pushes(self) -> bool {
        !matches!(
            self,
            Self::StatusHangs | Self::Slow | Self::RejectsProbes | Self::FailsBadAlert(_)
        )
    }

    pub(crate) fn fails_reads(self) -> bool {
        self.fails_pushes() || self == Self::StatusHangs
    }
}

/// The requests that are on their way, in the order of their arrival.
#[derive(Default)]
pub(crate) struct LateRequests(Vec<(Timestamp, Vec<Alert>)>);

impl LateRequests {
    pub(crate) fn add(&mut self, arrives_at: Timestamp, alerts: Vec<Alert>) {
        self.0.insert(self.0.partition_point(|(at, _)| *at <= arrives_at), (arrives_at, alerts));
    }

    pub(crate) fn take_due(&mut self, now: Timestamp) -> Vec<(Timestamp, Vec<Alert>)> {
        self.0.drain(..self.0.partition_point(|(at, _)| *at <= now)).collect()
    }
}

/// The alerts of a request that has waited, as a server decodes them `at` this time.
pub(crate) fn read_late(mut alerts: Vec<Alert>, at: Timestamp) -> Vec<Alert> {
    for alert in &mut alerts {
        if alert.timeout {
            alert.ends_at = alert.ends_at + at.since(alert.updated_at);
        }
        alert.updated_at = at;
    }
    alerts
}
