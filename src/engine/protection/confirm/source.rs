//! One Alertmanager as a source of evidence: what it reported, and whether it is down.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use super::clock::Clock;
use super::listing::answers::{Answer, Answers, ListedAlert, Purpose, Question};
use super::unknown::UnknownReason;
use crate::engine::mute::silence_table::{MatchedSilences, SilenceTable, StoredSilence};
use crate::engine::routing::plan::Plan;
use crate::model::{LabelSet, LogEntry, LogKey, Silence, Timestamp, UpstreamMute};

/// Beyond this, silences are not copied, and the Alertmanager is asked about their alerts.
const MAX_SILENCE_BYTES: usize = 64 << 20;

/// An Alertmanager's status and cluster state.
#[derive(Debug, Clone)]
pub struct Reading {
    pub started_at: Timestamp,
    /// The routes and receivers of its configuration.
    pub plan: Arc<Plan>,
    /// Whether its API has `mutedBy`.
    pub reports_time_mutes: bool,
    pub log: Vec<(LogKey, LogEntry)>,
    pub silences: Vec<Arc<Silence>>,
    /// `alertmanager_notification_requests_failed_total` by integration type, if it could be read.
    pub failed_requests: Option<BTreeMap<SmolStr, u64>>,
}

/// What one Alertmanager reports in this round about an alert at a receiver.
#[derive(Debug)]
pub(super) enum Finding {
    Muted(UpstreamMute),
    /// It lists the alert, and does not mute it.
    Listed {
        starts_at: Timestamp,
        /// How much earlier the oldest listed alert of its groups at the receiver began.
        group_age: Duration,
    },
    NotListed,
    Unknown(Arc<str>),
    /// It was read, but not asked about the alert.
    NotAsked,
}

#[derive(Debug)]
pub(super) struct Source {
    /// When it was discovered, was last read, or last accepted a request.
    pub(super) alive_at: Timestamp,
    /// Of the last successful read.
    pub(super) status: Option<Status>,
    /// Why this round's read failed.
    pub(super) error: Option<UnknownReason>,
    silences: SilenceTable,
    /// By integration type: its counter of failed requests, and the last round that saw it rise.
    failed_requests: BTreeMap<SmolStr, (u64, Timestamp)>,
    answers: Answers,
    /// The last round in which it responded to questions.
    pub(super) listed_at: Timestamp,
}

#[derive(Debug)]
pub(super) struct Status {
    pub(super) read_at: Timestamp,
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
            silences: SilenceTable::default(),
            failed_requests: BTreeMap::new(),
            answers: Answers::default(),
            listed_at: Timestamp::ZERO,
        }
    }

    /// Forgets the last round. Until a response arrives, nothing counts as read.
    pub(super) fn begin(&mut self) {
        self.error = Some("it has not been read".into());
        self.answers = Answers::default();
    }

    /// Takes the status and the silences of a reading, and returns its log.
    pub(super) fn read(&mut self, clock: Clock, reading: Reading) -> Vec<(LogKey, LogEntry)> {
        let Reading { started_at, plan, reports_time_mutes, log, silences, failed_requests } =
            reading;
        let now = clock.began_at;
        let read_before = self.status.as_ref().map_or(clock.running_since, |status| status.read_at);
        self.copy_silences(&silences, read_before);
        self.status = Some(Status { read_at: now, started_at, plan, reports_time_mutes });
        if let Some(counters) = failed_requests {
            self.count_failures(counters, now);
        }
        self.alive_at = now;
        self.error = None;
        log
    }

    /// A counter that is new or has fallen has risen from zero.
    fn count_failures(&mut self, counters: BTreeMap<SmolStr, u64>, now: Timestamp) {
        let before = std::mem::take(&mut self.failed_requests);
        for (kind, count) in counters.into_iter().filter(|(_, count)| *count > 0) {
            let rose_at = match before.get(&kind) {
                Some(&(old, rose_at)) if old == count => rose_at,
                _ => now,
            };
            self.failed_requests.insert(kind, (count, rose_at));
        }
    }

    /// The last round in which it had counted another failed request of this integration type.
    pub(super) fn last_failure_seen(&self, kind: &str) -> Option<Timestamp> {
        self.failed_requests.get(kind).map(|&(_, rose_at)| rose_at)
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
            self.silences.forget(id);
        }
        for silence in silences.iter().filter(is_wanted) {
            let version = |silence: &Silence| (silence.updated_at, silence.ends_at);
            if self.silences.get(&silence.id).is_none_or(|old| version(old) != version(silence)) {
                self.silences.forget(&silence.id);
                if self.silences.bytes() < MAX_SILENCE_BYTES {
                    self.silences.put(Silence::clone(silence), Timestamp::MAX);
                }
            }
        }
    }

    pub(super) fn listed(
        &mut self,
        now: Timestamp,
        question: &Question,
        purpose: Purpose,
        alerts: Result<Vec<ListedAlert>, UnknownReason>,
    ) {
        if alerts.is_ok() {
            self.listed_at = now;
        }
        self.answers.add(question, purpose, alerts);
    }

    /// Frees the listing at the end of a round.
    pub(super) fn end(&mut self) {
        self.answers = Answers::default();
    }

    /// Why it gave no evidence about pages, or only part of it, in this round.
    pub(super) fn failure(&self) -> Option<&UnknownReason> {
        self.error.as_ref().or(self.answers.failure.as_ref())
    }

    /// One that accepts alerts is not down, even if it cannot be read: it may have notified.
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

    /// Without a `receiver`, the finding is about a misrouted alert, which no time interval mutes.
    pub(super) fn finding(&self, labels: &LabelSet, hash: u64, receiver: Option<&str>) -> Finding {
        if let Some(error) = &self.error {
            return Finding::Unknown(error.text());
        }
        let Some(status) = &self.status else { return Finding::NotAsked };
        match self.answers.about(labels, hash) {
            Answer::Listed(groups) => status.judge(labels, receiver, groups),
            Answer::Failed(reason) => Finding::Unknown(reason.text()),
            Answer::NotAsked => Finding::NotAsked,
        }
    }

    /// Whether it lists the alert with other receivers than its configuration shows. `None` if it
    /// has not listed the alert in this round.
    pub(super) fn routes_otherwise(&self, labels: &LabelSet, hash: u64) -> Option<bool> {
        let listed = self.answers.groups_of(hash);
        if listed.is_empty() {
            return None;
        }
        Some(self.status.as_ref()?.routes_otherwise(labels, listed))
    }
}

impl Status {
    fn routes_otherwise(&self, labels: &LabelSet, listed: &[ListedAlert]) -> bool {
        let computed = BTreeSet::from_iter(self.plan.receivers_of(labels));
        listed.iter().any(|alert| BTreeSet::from_iter(alert.receivers.iter().cloned()) != computed)
    }

    /// `listed` has one item for each of the alert's groups.
    fn judge(&self, labels: &LabelSet, receiver: Option<&str>, listed: &[ListedAlert]) -> Finding {
        let routes = self.plan.routes.matching(labels).into_iter();
        let routes: Vec<_> =
            routes.filter_map(|index| Some(&self.plan.routes.get(index)?.options)).collect();
        if self.routes_otherwise(labels, listed) {
            return Finding::Unknown(
                "Alertmanager routes the alert to other receivers than the configuration in its \
                 /api/v2/status does; check the matchers of its routes"
                    .into(),
            );
        }
        let groups = listed.iter().filter(|alert| Some(&*alert.group_receiver) == receiver);
        let ages = groups.clone().map(|alert| alert.starts_at.since(alert.group_starts_at));
        let group_age = ages.max().unwrap_or_default();
        let unmuted = match listed.iter().map(|alert| alert.starts_at).min() {
            Some(starts_at) => Finding::Listed { starts_at, group_age },
            None => Finding::NotListed,
        };
        let Some(receiver) = receiver else {
            let mut mutes = listed.iter().filter_map(|alert| alert.mute.clone());
            let mute = mutes.find(|mute| !matches!(mute, UpstreamMute::Time(_)));
            return mute.map_or(unmuted, Finding::Muted);
        };
        let mutes: Option<Vec<&UpstreamMute>> = groups.map(|alert| alert.mute.as_ref()).collect();
        if let Some(mute) = mutes.as_ref().and_then(|mutes| mutes.first()) {
            return Finding::Muted(UpstreamMute::clone(mute));
        }
        let mut own = routes.iter().filter(|route| &*route.receiver == receiver).peekable();
        if !self.reports_time_mutes
            && own.peek().is_some()
            && own.all(|route| {
                !(route.mute_time_intervals.is_empty() && route.active_time_intervals.is_empty())
            })
        {
            return Finding::Unknown(
                "the alert's route has time intervals, and this Alertmanager does not report \
                 whether they mute it; upgrade it to 0.28 or later"
                    .into(),
            );
        }
        unmuted
    }
}
