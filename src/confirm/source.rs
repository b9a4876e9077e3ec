//! One Alertmanager as a source of evidence: what it reported, and whether it is down.
//!
//! An Alertmanager that tocsin cannot read may still have paged. To ignore it would page the backup
//! needlessly, and to wait for it forever would lose pages. Suppose that its notification log was
//! last read at 10:00:
//!
//! | What happens next | Result |
//! |---|---|
//! | It neither responds nor accepts alerts | It is *down* from 10:02, and the other replicas decide |
//! | It accepts alerts, but cannot be read | Its entry's unconfirmed alerts stay unknown |
//! | Only its cluster port, which serves the log, is blocked | Its counters replace the log from 10:07:30 |
//! | It restarts with clustering off | Its counters replace the log at once |
//!
//! The times are for default timers. The counters replace the log only with `--delivery.pagers`.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use super::clock::RoundClock;
use super::expectation::normal_deadline;
use super::failing::balancer::BalancerDetector;
use super::failing::counters::Counters;
use super::failing::history::CounterHistory;
use super::listing::answers::{Answers, ListedAlert, Purpose, Question};
use super::listing::planner::Planner;
use super::unknown::{NoLog, UnknownReason};
use crate::engine::mute::silence_table::{MatchedSilences, StoredSilence};
use crate::engine::{Plan, SilenceTable};
use crate::model::{LabelSet, LogEntry, LogKey, Silence, Timestamp};

/// Beyond this, silences are not copied, and the Alertmanager is asked about their alerts.
const MAX_SILENCE_BYTES: usize = 64 << 20;

/// An Alertmanager's status, cluster state and counters.
#[derive(Debug, Clone)]
pub struct Reading {
    pub started_at: Timestamp,
    /// The routes and receivers of its configuration.
    pub plan: Arc<Plan>,
    /// Whether its API has `mutedBy`.
    pub reports_time_mutes: bool,
    pub state: Result<ClusterState, NoLog>,
    /// `None` if `/metrics` cannot be read. The counters must be read before the log, so that the
    /// log has every delivery that preceded a counted failure.
    pub counters: Option<Counters>,
    /// A second response, fetched at once because [`Counters::version`] had changed.
    pub recount: Option<Counters>,
}

/// What an Alertmanager shares on its cluster port.
#[derive(Debug, Clone, Default)]
pub struct ClusterState {
    pub log: Vec<(LogKey, LogEntry)>,
    pub silences: Vec<Arc<Silence>>,
}

#[derive(Debug)]
pub(super) struct Source {
    /// When the Alertmanager was discovered, was last read, or last accepted a request.
    pub(super) alive_at: Timestamp,
    /// The status from the last successful read.
    pub(super) status: Option<Status>,
    /// Why this round's read failed.
    pub(super) error: Option<UnknownReason>,
    /// Its silences, which are read together with the log.
    pub(super) silences: Arc<SilenceTable>,
    /// The last round that read the notification log.
    log_read_at: Option<Timestamp>,
    /// Why there is no log, while the counters replace it.
    pub(super) no_log: Option<NoLog>,
    pub(super) counters: CounterHistory,
    /// The configuration of the last reading, even if that had no usable log.
    counted_plan: Option<Arc<Plan>>,
    /// Notices if the address leads to several processes.
    balancer: BalancerDetector,
    /// Which alerts it is asked to list, and its answers.
    pub(super) planner: Planner,
    /// The last round in which the Alertmanager returned a listing.
    pub(super) listed_at: Timestamp,
}

#[derive(Debug)]
pub(super) struct Status {
    pub(super) started_at: Timestamp,
    pub(super) plan: Arc<Plan>,
    pub(super) reports_time_mutes: bool,
}

impl Source {
    pub(super) fn new(now: Timestamp) -> Self {
        Self {
            alive_at: now,
            status: None,
            error: None,
            silences: Arc::default(),
            log_read_at: None,
            no_log: None,
            counters: CounterHistory::default(),
            counted_plan: None,
            balancer: BalancerDetector::default(),
            planner: Planner::default(),
            listed_at: Timestamp::ZERO,
        }
    }

    /// Forgets the last round. Until a response arrives, nothing counts as read.
    pub(super) fn begin(&mut self) {
        self.error = Some("it has not been read".into());
        self.planner.answers = Answers::default();
    }

    /// Takes a reading, and returns its log. The log is optional only with `--delivery.pagers`.
    pub(super) fn read(
        &mut self,
        clock: RoundClock,
        reading: Reading,
        is_log_optional: bool,
    ) -> Vec<(LogKey, LogEntry)> {
        let Reading { started_at, plan, reports_time_mutes, state, counters, recount } = reading;
        let RoundClock { began_at: now, running_since, margins, .. } = clock;
        let root = plan.routes.get(0);
        let deadline =
            root.map_or(Duration::ZERO, |root| normal_deadline(&root.options, margins.retries));

        // After a reload, the counters may hold the failures of an integration that is gone.
        if let Some(old) = self.counted_plan.replace(Arc::clone(&plan))
            && !Arc::ptr_eq(&old, &plan)
        {
            self.counters.discard_removed(&old, &plan);
        }

        for response in counters.iter().chain(&recount) {
            self.balancer.observe(response, now);
        }
        let is_balanced = self.balancer.detected_within(deadline, now);
        if is_balanced {
            // The difference between two processes would look like failures or deliveries.
            self.counters = CounterHistory::default();
        } else if let Some(first) = counters {
            let counters = first.checked_by(recount);
            self.counters.read(counters, started_at, running_since, margins.retries, now);
        }

        // A silence that ended while tocsin was down restarts a deadline too, so the first read looks
        // back that far.
        let read_before = self.log_read_at.unwrap_or(running_since - deadline);
        let state = match state {
            Ok(state) => {
                self.log_read_at = Some(now);
                self.no_log = None;
                state
            }
            Err(no_log) if is_log_optional && self.counters_replace(&no_log, deadline, now) => {
                self.no_log = Some(no_log);
                ClusterState::default()
            }
            Err(no_log) => {
                self.error = Some(if is_balanced { balanced() } else { no_log.reason().clone() });
                return Vec::new();
            }
        };

        self.copy_silences(&state.silences, read_before);
        self.status = Some(Status { started_at, plan, reports_time_mutes });
        self.alive_at = now;
        self.error = None;
        state.log
    }

    /// Returns true if the counters replace the missing log. A log that was readable first gets the
    /// root route's `deadline` to return, because it is better evidence.
    fn counters_replace(&self, no_log: &NoLog, deadline: Duration, now: Timestamp) -> bool {
        let may_return = matches!(no_log, NoLog::Unreadable(_))
            && self.log_read_at.is_some_and(|at| now < at + deadline);
        !may_return && self.counters.was_read_at(now)
    }

    /// Returns true if this round has read its log.
    pub(super) const fn has_log(&self) -> bool {
        self.error.is_none() && self.no_log.is_none()
    }

    /// Keeps the silences that had not ended at `since`. Unchanged ones are not compiled again.
    fn copy_silences(&mut self, silences: &[Arc<Silence>], since: Timestamp) {
        let is_wanted =
            |silence: &&Arc<Silence>| silence.ends_at >= since && !silence.is_acknowledgement();
        let ids: HashSet<&str> =
            silences.iter().filter(is_wanted).map(|silence| silence.id.as_str()).collect();
        let known = self.silences.iter().map(|(silence, _)| &silence.id);
        let gone: Vec<SmolStr> = known.filter(|id| !ids.contains(id.as_str())).cloned().collect();
        for id in &gone {
            Arc::make_mut(&mut self.silences).forget(id);
        }

        for silence in silences.iter().filter(is_wanted) {
            let version = |silence: &Silence| (silence.updated_at, silence.ends_at);
            if self.silences.get(&silence.id).is_none_or(|old| version(old) != version(silence)) {
                let table = Arc::make_mut(&mut self.silences);
                table.forget(&silence.id);
                if table.bytes() < MAX_SILENCE_BYTES {
                    table.put(Silence::clone(silence), Timestamp::MAX);
                }
            }
        }
    }

    /// Takes its answer to a question about some alerts.
    pub(super) fn listed(
        &mut self,
        clock: RoundClock,
        question: &Question,
        purpose: Purpose,
        alerts: Result<Vec<ListedAlert>, UnknownReason>,
    ) {
        if alerts.is_ok() {
            self.listed_at = clock.began_at;
        }
        self.planner.listed(question, purpose, alerts, clock);
    }

    /// Why the Alertmanager's log gave no evidence about pages in this round. A failed listing
    /// counts only if the counters are missing too. With them, tocsin's copy of the mute rules
    /// stands in for the listing.
    pub(super) fn failure(&self, now: Timestamp) -> Option<&UnknownReason> {
        if let Some(error) = &self.error {
            return Some(error);
        }
        if let Some(no_log) = &self.no_log {
            return Some(no_log.reason());
        }

        let listing = self.planner.answers.failure.as_ref()?;
        if self.counters.was_read_at(now) { None } else { Some(listing) }
    }

    /// An Alertmanager that accepts alerts is not down, even if it cannot be read: it may have
    /// notified.
    pub(super) fn is_down(&self, now: Timestamp, after: Duration) -> bool {
        self.error.is_some() && self.alive_at + after <= now
    }

    /// The matching silence that ends last, among those that were active since the previous read.
    pub(super) fn silence(&self, labels: &LabelSet, now: Timestamp) -> Option<&Arc<Silence>> {
        if self.error.is_some() {
            return None;
        }
        let has_begun = |stored: &StoredSilence| stored.silence().starts_at <= now;
        let matching = self.silences.matching(labels, &MatchedSilences::default(), has_begun);
        matching.into_iter().map(StoredSilence::silence).max_by_key(|silence| silence.ends_at)
    }
}

fn balanced() -> UnknownReason {
    UnknownReason::new(
        "it has no readable log, and returns the counters of several processes, as a load balancer does",
        "list each replica in alerting.alertmanagers instead of this address",
    )
}
