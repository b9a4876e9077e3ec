//! The evidence about one alert.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use super::lookup::Match;
use super::near_misses::{self, NearMiss};
use super::question::Sources;
use crate::daemon::UpstreamStatus;
use crate::engine::{ForwardStatus, LiveAlert, Route};
use crate::history::{
    AlertContent, AlertHistory, ConfigHistory, Dropped, FiringEvidence, FiringRecord,
    ForwardRecord, Gap, Logs, Missing, NotificationRecord, Outage, RecordedFiring, Rules,
    StoredFiring, matching_routes, rules_at,
};
use crate::model::{
    ChangeOutcome, Forwarding, LabelSet, Silence, Suppression, Timestamp, hash_labels,
};
use crate::views::explain::response::UnmatchedRule;

/// Everything that is known about the firing that a question has selected.
pub(crate) struct AlertEvidence {
    pub(crate) sources: Arc<Sources>,
    pub(crate) content: AlertContent,
    pub(crate) firing: StoredFiring,
    /// Its `firings` are the earlier ones.
    pub(crate) past: AlertHistory,
    /// The alert's index in the engine's view, while this firing lasts.
    pub(super) live_index: Option<usize>,
    /// The receiver in the question.
    pub(crate) receiver: Option<String>,
    pub(crate) configs: ConfigHistory,
    /// All gaps of the history, newest first.
    pub(crate) gaps: Vec<Gap>,
    pub(crate) missing: Option<Missing>,
    /// True if the history cannot be written, so that the alert may have fired again since.
    pub(super) may_be_outdated: bool,
    /// `None` unless tocsin reads the Alertmanagers' logs, or has.
    pub(crate) logs: Option<Logs>,

    /// The Alertmanagers' outages during the firing, oldest first.
    pub(crate) outages: Vec<Outage>,
    /// The silences and acknowledgements that applied during the firing. Those that were read from an
    /// Alertmanager have its push URL.
    pub(crate) silences: Vec<(Option<Arc<str>>, Arc<Silence>)>,
    pub(crate) near_misses: Vec<NearMiss>,
    /// What the Alertmanagers report about the alert.
    pub(crate) statuses: Vec<UpstreamStatus>,
    /// The names of the alerts that have inhibited it there, by fingerprint.
    pub(crate) inhibitors: HashMap<String, String>,

    /// The other alerts that match the question, and the evidence about the first of them.
    pub(crate) others: Vec<Match>,
    pub(crate) other_evidence: Vec<Self>,
    /// The last matching alerts that were dropped or rejected, newest first.
    pub(crate) dropped: Vec<Dropped>,
    /// A push that got a 401 between the firing's start and its arrival.
    pub(crate) unauthorized: Option<Dropped>,
    /// `None` unless the question is verbose.
    pub(crate) unmatched: Option<Vec<UnmatchedRule>>,
}

impl AlertEvidence {
    pub(crate) fn record(&self) -> FiringRecord {
        let shared = FiringEvidence {
            times: self.firing.times,
            rules: Some(self.rules()),
            missing: self.missing.as_ref(),
            ..self.shared()
        };
        if self.may_be_outdated {
            return shared.record();
        }

        let live = &*self.sources.live;
        let is_pending =
            self.is_latest() && live.pending_hashes().contains(&hash_labels(self.labels()));
        // A firing that has timed out and resumed must be accepted again.
        let is_outdated = is_pending && !self.firing.is_last_part_settled;
        let is_whole = |it: &Forwarding| *it != Forwarding::Dropped || !self.has_failed_elsewhere();
        let evidence = FiringEvidence {
            current: self.current().map(|alert| (live, alert)),
            forwarded: self.firing.forwarded.filter(|it| is_whole(it) && !is_outdated),
            is_pending,
            silence: self.covering_silence(),
            facts: self.current().and_then(|it| it.facts.as_ref()).or(self.firing.facts.as_ref()),
            logs: self.logs.as_ref(),
            notifications: &self.past.notifications,
            decisions: &self.past.decisions,
            ..shared
        };
        evidence.record()
    }

    /// The record of an earlier firing. `rows` are `None` if they were not read.
    pub(crate) fn earlier_record(
        &self,
        firing: &StoredFiring,
        rows: Option<&[NotificationRecord]>,
    ) -> FiringRecord {
        let (times, has_peers) = (firing.times, self.sources.has_peers);
        let missing = match rows {
            None => Some(Missing::Unread),
            _ => Missing::find(
                &times,
                firing.lacks_start,
                &self.gaps,
                self.configs.first_at,
                has_peers,
            ),
        };
        let evidence = FiringEvidence {
            times,
            rules: rules_at(&self.configs.periods, times.routed_at())
                .or_else(|| Some(self.rules())),
            missing: missing.as_ref(),
            forwarded: firing.forwarded,
            facts: firing.facts.as_ref(),
            notifications: rows.unwrap_or_default(),
            ..self.shared()
        };
        evidence.record()
    }

    fn shared(&self) -> FiringEvidence<'_> {
        FiringEvidence {
            labels: Some(self.labels()),
            pagers: self.sources.paging.as_ref().map(|paging| &paging.flags().pagers),
            receiver: self.receiver.as_deref(),
            has_peers: self.sources.has_peers,
            ..FiringEvidence::default()
        }
    }

    pub(crate) fn labels(&self) -> &LabelSet {
        &self.content.labels
    }

    pub(crate) fn times(&self) -> &RecordedFiring {
        &self.firing.times
    }

    /// The engine's state of the alert, while this firing lasts.
    pub(crate) fn current(&self) -> Option<&LiveAlert> {
        self.sources.live.alerts.get(self.live_index?)
    }

    pub(crate) fn is_latest(&self) -> bool {
        self.past.next_firing.is_none()
    }

    /// From the firing's start to its end, or to now.
    pub(crate) fn period(&self) -> (Timestamp, Timestamp) {
        (self.times().began(), self.times().resolved_at.unwrap_or(self.sources.now))
    }

    /// The configuration when the firing ended. Until then, or if that is unknown, the running one.
    pub(crate) fn rules(&self) -> &Rules {
        let recorded = self.configs.periods.first().filter(|_| self.current().is_none());
        recorded.map_or(&self.sources.rules, |(_, rules)| rules)
    }

    /// The alert's routes on all of tocsin's own paths, each with its index.
    pub(crate) fn routes(&self) -> Vec<(usize, &Route)> {
        let plan = self.rules().plan().filter(|_| self.missing != Some(Missing::Configuration));
        plan.map(|plan| matching_routes(plan, self.labels())).unwrap_or_default()
    }

    /// Returns true unless the question is about another receiver.
    pub(crate) fn is_asked_about(&self, receiver: &str) -> bool {
        self.receiver.as_ref().is_none_or(|name| name == receiver)
    }

    /// Returns true if the alert had already ended when the history first recorded it.
    pub(crate) fn is_first_seen_resolved(&self) -> bool {
        let times = self.times();
        self.firing.lacks_start && times.resolved_at.is_some_and(|end| end <= times.accepted_at)
    }

    /// Returns true if a resolve arrived without a firing, as after a job's success. After a timeout,
    /// the resolve is the real end of that firing.
    pub(crate) fn is_resolve_only(&self) -> bool {
        self.is_first_seen_resolved()
            && self.times().has_no_length()
            && !matches!(self.missing, Some(Missing::Gap(_)))
            && self.past.firings.first().is_none_or(|previous| !previous.times.timed_out)
    }

    /// The attempts to forward the firing alert that had this outcome, newest first.
    pub(crate) fn forwards(&self, outcome: ChangeOutcome) -> impl Iterator<Item = &ForwardRecord> {
        self.past.forwards.iter().filter(move |record| record.firing && record.outcome == outcome)
    }

    /// The push URLs of the Alertmanagers at which the firing alert has this status.
    pub(crate) fn urls_with(&self, wanted: ForwardStatus<'static>) -> impl Iterator<Item = &str> {
        let all = self.current().into_iter().flat_map(|it| self.sources.live.at_alertmanagers(it));
        all.filter(move |(_, status)| *status == wanted).map(|(url, _)| &**url)
    }

    /// The push URLs of the Alertmanagers that have accepted the firing alert.
    pub(crate) fn accepted_by(&self) -> BTreeSet<&str> {
        let recorded =
            self.past.forwards.iter().filter(|it| it.firing && it.outcome.is_delivered());
        let urls = BTreeSet::from_iter(recorded.map(|record| &*record.url));
        // In the engine, a replacement inherits what its predecessor has accepted.
        if urls.is_empty() { self.urls_with(ForwardStatus::Accepted).collect() } else { urls }
    }

    /// Returns true if the `alert_relabel_configs` of this Alertmanager's entry drop the alert.
    pub(crate) fn is_dropped_for(&self, url: &str) -> bool {
        let mut drops = self.forwards(ChangeOutcome::Suppressed(Suppression::Relabel));
        drops.any(|record| record.url == url)
    }

    /// Returns true if an Alertmanager was failing whose entry does not drop the alert. The history has
    /// no outcome at such an Alertmanager.
    fn has_failed_elsewhere(&self) -> bool {
        let failing = self.sources.forwarding_errors.keys().filter(|_| self.is_latest());
        self.outages.iter().map(|it| &it.url).chain(failing).any(|url| !self.is_dropped_for(url))
    }

    /// A silence that has covered all of the firing, if each Alertmanager has one. The alert's sender
    /// may push to an Alertmanager that tocsin cannot reach.
    fn covering_silence(&self) -> Option<&Arc<Silence>> {
        let (began, end) = self.period();
        let covering = |url: &str| {
            let mut listed = self.silences.iter().filter(|(at, _)| at.as_deref() == Some(url));
            listed.find(|(_, it)| it.starts_at <= began && end <= it.ends_at).map(|(_, it)| it)
        };

        let accepted = self.accepted_by();
        let others = self.sources.live.alertmanagers.iter().map(|url| &**url);
        let mut all = accepted.iter().copied().chain(others.filter(|it| !self.is_dropped_for(it)));
        covering(accepted.first()?).filter(|_| all.all(|url| covering(url).is_some()))
    }

    pub(crate) fn silence(&self, id: &str) -> Option<&Silence> {
        self.silences.iter().map(|(_, silence)| &**silence).find(|silence| silence.id == id)
    }

    /// Returns the Alertmanagers whose status of the alert can tell why they have not notified.
    pub(crate) fn alertmanagers_to_ask(&self) -> Vec<Arc<str>> {
        let has_notified = self.logs.as_ref().is_some_and(|logs| !logs.notified.is_empty());
        if self.current().is_none() || has_notified {
            return Vec::new();
        }
        self.accepted_by().into_iter().map(Arc::from).collect()
    }

    /// Adds the Alertmanagers' silences, each list with its push URL. This may compile their regexes.
    pub(crate) fn add_upstream_silences(&mut self, lists: Vec<(Arc<str>, Vec<Silence>)>) {
        let ((began, end), labels) = (self.period(), &self.content.labels);
        for (url, silences) in lists {
            let silences: Vec<_> = silences.into_iter().map(Arc::new).collect();
            near_misses::add(&mut self.near_misses, silences.iter(), labels, (began, end));
            let matching = silences.into_iter().filter(|silence| {
                silence.starts_at <= end
                    && began <= silence.ends_at
                    && near_misses::matches(silence, labels)
            });
            self.silences.extend(matching.map(|one| (Some(Arc::clone(&url)), one)));
        }
    }
}
