//! `--heartbeat.url`: tells an external dead man's switch that tocsin does its job.
//!
//! Each request follows a verdict, so the heartbeat also stops if the check itself hangs.

mod ping;

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use self::ping::Ping;
use super::flags::expect_protection;
use super::verdict::{Finding, Subject, Verdict, ago};
use crate::daemon::clock;
use crate::daemon::reload::delivery::PreparedDelivery;
use crate::flags::Options;
use crate::model::Timestamp;
use crate::remote::timers::scaled;

const PERIOD: Duration = Duration::from_mins(1);

/// What a heartbeat vouches for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    Forwarding,
    Protected,
}

impl Condition {
    /// A heartbeat for forwarding alone must not hide a failing receiver or a forgotten backup.
    pub(super) fn of(options: &Options, prepared: &PreparedDelivery) -> Self {
        if prepared.plan.is_some() || expect_protection(options) {
            Self::Protected
        } else {
            Self::Forwarding
        }
    }
}

pub(super) struct Heartbeat {
    ping: Ping,
    period: Duration,
    /// `None` while the heartbeat is stopped.
    next_at: Option<Instant>,
    /// At most one request.
    running: JoinSet<Result<Timestamp, String>>,
    /// When the last request was accepted, or why it was not.
    last: Option<Result<Timestamp, String>>,
}

impl Heartbeat {
    /// Returns `None` without either flag.
    pub(super) fn new(options: &Options) -> anyhow::Result<Option<Self>> {
        let Some(ping) = Ping::new(options)? else { return Ok(None) };
        Ok(Some(Self {
            ping,
            period: scaled(PERIOD, options.config.prometheus_interval),
            next_at: None,
            running: JoinSet::new(),
            last: None,
        }))
    }

    /// Continues or pauses the heartbeat.
    pub(super) fn follow(&mut self, verdict: &Verdict, prepared: &PreparedDelivery) {
        // With a heartbeat, tocsin is a forwarder only under `Condition::Forwarding`.
        let is_working = if verdict.forwarder {
            verdict.is_forwarding() && verdict.lost_pages().all(|it| it.keeps_heartbeat)
        } else {
            verdict.keeps_heartbeat()
        };
        if is_working {
            self.beat(prepared);
        } else {
            self.next_at = None;
        }
    }

    /// Returns true until [`Self::finding`] has the result of the first request, once that has begun.
    pub(super) fn is_pending(&self) -> bool {
        self.last.is_none() && !self.running.is_empty()
    }

    /// Starts a request if one is due.
    fn beat(&mut self, prepared: &PreparedDelivery) {
        let now = Instant::now();
        if !self.running.is_empty() || self.next_at.is_some_and(|at| now < at) {
            return;
        }
        // Verdicts come at an interval, so counting from `now` would lengthen every period.
        let on_schedule = self.next_at.map(|at| at + self.period).filter(|at| *at > now);
        self.next_at = on_schedule.or(Some(now + self.period));
        let ping = self.ping.clone();
        let global = prepared.file.as_ref().map(|file| file.global.http_config.clone());
        self.running.spawn(async move {
            ping.send(&global.unwrap_or_default()).await?;
            Ok(clock::now())
        });
    }

    /// The Heartbeat link, which never fails the check.
    pub(super) fn finding(&mut self, condition: Condition, now: Timestamp) -> Finding {
        if let Some(ended) = self.running.try_join_next() {
            self.record(ended.unwrap_or_else(|error| Err(error.to_string())));
        }

        let condition = match condition {
            Condition::Forwarding => "forwarding works",
            Condition::Protected => "the check passes",
        };
        match &self.last {
            Some(Err(error)) => Finding::warning(
                format!("the last request failed: {error}"),
                "Check the URL and --heartbeat.method. A token, CA or proxy for the switch goes in \
                 --heartbeat.http.config.file.",
            ),
            Some(Ok(at)) if self.next_at.is_none() => {
                Finding::ok(format!("paused until {condition}; last sent {}", ago(now, *at)))
                    .about(Subject::Untried)
            }
            Some(Ok(at)) => Finding::ok(format!("last sent {}", ago(now, *at))),
            None => Finding::ok(format!("runs while {condition}; none sent yet"))
                .about(Subject::Untried),
        }
    }

    fn record(&mut self, result: Result<Timestamp, String>) {
        let last_error = self.last.as_ref().and_then(|last| last.as_ref().err());
        if let Err(err) = &result
            && last_error != Some(err)
        {
            tracing::warn!(component = "check", err, "Cannot send the heartbeat");
        }
        self.last = Some(result);
    }
}
