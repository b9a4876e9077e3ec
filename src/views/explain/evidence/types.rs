//! The evidence about one alert.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use super::Mode;
use super::confirmation::Confirmations;
use super::current::{CurrentState, Mute, MuteKind};
use super::episode::interrupted;
use super::following::Following;
use super::lookup::Match;
use super::near_misses::{self, NearMiss};
use super::routing::{MatchedRoute, Routing, Unmatched};
use crate::daemon::UpstreamStatus;
use crate::engine::{Disagreement, StatusView};
use crate::history::{
    AlertContent, AlertHistory, Dropped, ForwardRecord, Gap, NotificationOutcome,
    NotificationRecord, Outage, RecordedFiring,
};
use crate::model::{
    ChangeOutcome, Confirmation, ConfirmationState, Fingerprint, FiringFacts, Forwarding, LabelSet,
    Silence, Suppression, Timestamp, UpstreamMute,
};

/// Everything that is known about an alert's latest firing.
#[derive(Debug)]
pub(crate) struct AlertEvidence {
    /// The time that is explained.
    pub(crate) at: Timestamp,
    /// The start of the firing, from which delays are measured.
    pub(crate) began: Timestamp,
    pub(crate) content: AlertContent,
    /// `None` if the alert has resolved, or the question is about the past.
    pub(crate) current: Option<CurrentState>,
    /// With a receiver in the question, only the notifications to that receiver.
    pub(crate) past: AlertHistory,
    /// The notifications from before the alert timed out and was resumed. They are shown, but do
    /// not count.
    pub(crate) earlier: Vec<NotificationRecord>,
    /// The silences and acknowledgements that applied during the firing, oldest first.
    pub(crate) silences: Vec<Arc<Silence>>,
    pub(crate) config: Configurations,
    pub(crate) missing: Missing,
    pub(crate) alertmanagers: Alertmanagers,
    pub(crate) confirmations: Confirmations,
    pub(crate) following: Following,
    /// `None` unless tocsin is a sidecar that confirms delivery.
    pub(crate) facts: Option<Arc<FiringFacts>>,
    /// True if the alert has timed out, and the backup is holding back its resolve.
    pub(crate) is_resolve_held: bool,
    /// Set if rule engines have recently disagreed on whether the alert fires.
    pub(crate) disagreement: Option<Disagreement>,
    /// The name of the job that pushes this alert, if it is overdue and the question is about now.
    pub(crate) overdue_job: Option<String>,
    /// The name of an alert that matched `--delivery.fallback-on` when it mattered for this one.
    pub(crate) backup_trigger: Option<String>,
    pub(crate) near_misses: Vec<NearMiss>,
    /// The receiver in the question.
    pub(crate) receiver: Option<String>,
    /// The notifications to the other receivers, which decide whether the alert escalates.
    pub(crate) to_others: Vec<NotificationRecord>,
    /// With two roots, this evidence is about the backup, and that one about the local routes.
    pub(crate) local: Option<Box<Self>>,
    /// The other alerts that match the question.
    pub(crate) others: Vec<Match>,
    /// The evidence about the first of `others`.
    pub(crate) other_evidence: Vec<Self>,
    /// The last matching alerts that were dropped or rejected, newest first.
    pub(crate) dropped: Vec<Dropped>,
    /// A push that got a 401 between the firing's start and its arrival.
    pub(crate) unauthorized: Option<Dropped>,
    /// `None` unless the question is verbose.
    pub(crate) unmatched: Option<Vec<Unmatched>>,
}

/// The configurations that applied to the alert.
#[derive(Debug)]
pub(crate) struct Configurations {
    /// The configuration when the alert resolved, or at the time that is explained. If that was not
    /// recorded, the running one.
    pub(crate) routing: Routing,
    pub(crate) is_recorded: bool,
    /// The last configurations during the firing, each with when it was loaded, newest first.
    pub(crate) periods: Vec<(Timestamp, Routing)>,
    /// If the running configuration routes the alert elsewhere: when it was loaded, and the
    /// receivers.
    pub(crate) rerouted: Option<(Timestamp, Vec<Arc<str>>)>,
    pub(crate) has_failed_reload: bool,
}

/// The reasons why a notification may have gone unrecorded.
#[derive(Debug)]
pub(crate) struct Missing {
    pub(crate) is_history_disabled: bool,
    /// The gaps during the firing or at the time that is explained, newest first.
    pub(crate) gaps: Vec<Gap>,
    /// True if the alert was already firing when the history began.
    pub(crate) predates_history: bool,
    /// True if cluster peers may notify instead.
    pub(crate) has_peers: bool,
    /// True if a peer has left or never joined, so that its notifications are unknown.
    pub(crate) has_failed_peers: bool,
}

/// The current state of the Alertmanagers.
#[derive(Debug, Default)]
pub(crate) struct Alertmanagers {
    /// Their push URLs.
    pub(crate) discovered: Vec<Arc<str>>,
    /// True if some are configured but none is discovered.
    pub(crate) are_missing: bool,
    /// The relabeling rules that leave an entry without any.
    pub(crate) dropped_by: Vec<String>,
    /// Why sources of discovery yield none.
    pub(crate) discovery_errors: Vec<String>,
    /// The last errors of those that get the alert, by push URL. Empty if the question is about the past.
    pub(crate) errors: HashMap<String, String>,
    /// Those that have restarted, and whose resolves are held back.
    pub(crate) holding_resolves: Vec<Arc<str>>,
    /// Those for which the alert is retried past its end. An entry without any has an empty URL.
    pub(crate) kept_for: Vec<Arc<str>>,
    /// True if its sender has ended it, so that they are to get it late.
    pub(crate) is_late: bool,
    /// Their outages during the firing, oldest first.
    pub(crate) outages: Vec<Outage>,
    /// Their silences that match the alert during the firing, each with the push URL.
    pub(crate) silences: Vec<(Arc<str>, Arc<Silence>)>,
    /// What they report about the alert.
    pub(crate) statuses: Vec<UpstreamStatus>,
    /// The names of the alerts that inhibit it there, by fingerprint.
    pub(crate) inhibitors: HashMap<String, String>,
}

impl Missing {
    /// Returns a gap in which events were lost. Downtime loses none, because nothing is sent.
    pub(crate) fn lost_events(&self) -> Option<&Gap> {
        self.gaps.iter().find(|gap| !matches!(gap, Gap::Downtime(..)))
    }

    /// Returns true if tocsin was down at this time.
    pub(crate) fn was_down_at(&self, at: Timestamp) -> bool {
        self.gaps.iter().any(|gap| matches!(gap, Gap::Downtime(..)) && gap.touches(at, at))
    }

    /// Returns true if the history has every notification that this instance sent.
    pub(crate) fn is_history_complete(&self) -> bool {
        !self.is_history_disabled && !self.predates_history && self.lost_events().is_none()
    }
}

impl AlertEvidence {
    pub(crate) fn labels(&self) -> &LabelSet {
        &self.content.labels
    }

    pub(crate) fn firing(&self) -> Option<&RecordedFiring> {
        self.past.firings.first()
    }

    /// Returns the previous firing if the latest one resumes it.
    pub(crate) fn interrupted(&self) -> Option<&RecordedFiring> {
        interrupted(&self.past.firings)
    }

    /// Returns when the alert resolved, or `None` if it is firing.
    pub(crate) fn ended(&self) -> Option<Timestamp> {
        self.firing()?.resolved_at.filter(|_| self.current.is_none())
    }

    /// Returns true if the alert is firing and no Alertmanager covers it, so the backup applies.
    pub(crate) fn is_stranded(&self) -> bool {
        self.config.routing.mode == Mode::Backup
            && self.current.as_ref().is_some_and(|current| !current.is_covered)
    }

    /// Returns the acknowledgement that keeps the backup from paging, or did so until the alert ended.
    pub(crate) fn held_back_by(&self) -> Option<&Silence> {
        if self.config.routing.mode != Mode::Backup || self.while_firing().next().is_some() {
            return None;
        }
        if let Some(current) = &self.current {
            return current.acknowledgement.as_deref();
        }
        let end = self.ended().unwrap_or(self.at);
        let mut all = self.silences.iter().map(Arc::as_ref);
        all.find(|it| it.is_acknowledgement() && self.began <= it.starts_at && end <= it.ends_at)
    }

    /// Returns the alert's routes at the time, or none if that configuration was not recorded.
    pub(crate) fn routes(&self) -> &[MatchedRoute] {
        if self.config.is_recorded { &self.config.routing.routes } else { &[] }
    }

    /// Returns the receiver in the question, if no route or escalation rule ever led to it.
    pub(crate) fn unrouted_receiver(&self) -> Option<&str> {
        let is_unrouted =
            |name: &&str| self.past.notifications.is_empty() && !self.config.routing.leads_to(name);
        self.receiver.as_deref().filter(is_unrouted)
    }

    /// Returns true if the Alertmanagers route the alert, but not to the receiver in the question.
    pub(crate) fn is_routed_elsewhere(&self) -> bool {
        self.confirmations.is_empty() && !self.confirmations.other_receivers.is_empty()
    }

    /// Returns true if the alert had already ended when the history first recorded it.
    pub(crate) fn is_first_seen_resolved(&self) -> bool {
        let is_late = |firing: &RecordedFiring| {
            firing.resolved_at.is_some_and(|end| end <= firing.accepted_at)
        };
        self.current.is_none() && self.past.lacks_start && self.firing().is_some_and(is_late)
    }

    /// Returns true if the alert arrived resolved, and does not claim to have fired before that.
    pub(crate) fn is_resolve_only(&self) -> bool {
        self.is_first_seen_resolved() && self.firing().is_some_and(RecordedFiring::has_no_length)
    }

    /// Returns true if the alert fired and ended while tocsin was down.
    pub(crate) fn fired_during_downtime(&self) -> bool {
        self.is_first_seen_resolved() && self.ended().is_some_and(|at| self.missing.was_down_at(at))
    }

    /// Iterates over the notifications that had the alert as firing, newest first.
    pub(crate) fn while_firing(&self) -> impl DoubleEndedIterator<Item = &NotificationRecord> {
        self.past.notifications.iter().filter(|record| record.firing)
    }

    /// Iterates over the attempts to forward the firing alert that had this outcome.
    pub(crate) fn forwarded(&self, outcome: ChangeOutcome) -> impl Iterator<Item = &ForwardRecord> {
        let is_same =
            move |it: ChangeOutcome| it == outcome || (it.is_delivered() && outcome.is_delivered());
        self.past.forwards.iter().filter(move |record| record.firing && is_same(record.outcome))
    }

    /// What has become of the firing on its way to the Alertmanagers.
    pub(crate) fn forwarding(&self) -> Forwarding {
        if !self.config.routing.rules.forwards() {
            return Forwarding::Absent;
        }

        // An alert whose `endsAt` has passed is not forwarded, unless it is kept or late.
        let current = self.current.as_ref().filter(|current| current.restored_until.is_none());
        let Alertmanagers { are_missing, kept_for, .. } = &self.alertmanagers;
        let is_pending =
            current.map_or(!kept_for.is_empty(), |it| *are_missing || !it.pending_at.is_empty());
        // A job's resolve after a success had no firing to lose.
        let is_over = current.is_none()
            && (self.ended().is_some() || self.current.is_some())
            && !self.is_first_seen_resolved()
            && self.missing.is_history_complete();

        // The engine fills the gaps of the history.
        let recorded =
            self.firing().and_then(|it| self.past.forwarding.get(&it.starts_at)).copied();
        let recorded = match recorded {
            Some(known) if known.is_accepted() => Some(known),
            _ if !self.accepted_by().is_empty() => Some(Forwarding::Accepted(Duration::ZERO)),
            _ if current.is_some_and(|it| it.rejection.is_some()) => Some(Forwarding::Rejected),
            other => other,
        };
        Forwarding::settle(recorded, is_pending, is_over)
    }

    /// Returns the sorted push URLs of the Alertmanagers that accepted the firing alert.
    pub(crate) fn accepted_by(&self) -> Vec<&str> {
        let mut urls: Vec<&str> =
            self.forwarded(ChangeOutcome::Delivered).map(|record| &*record.url).collect();
        // In the engine, a replacement inherits what its predecessor accepted.
        if let Some(current) = self.current.as_ref().filter(|_| !self.is_acceptor_gone()) {
            urls.extend(current.accepted_by.iter().map(|url| &**url));
        }
        urls.sort_unstable();
        urls.dedup();
        urls
    }

    /// Returns true if the `alert_relabel_configs` of this Alertmanager's entry drop the alert.
    pub(crate) fn is_dropped_for(&self, url: &str) -> bool {
        let mut drops = self.forwarded(ChangeOutcome::Suppressed(Suppression::Relabel));
        // The engine does not know why it will not send an alert.
        let unsent = self.current.iter().filter(|_| !self.missing.is_history_complete());
        drops.any(|record| record.url == url)
            || unsent.flat_map(|current| &current.not_sent_to).any(|other| **other == *url)
    }

    /// Returns true if every Alertmanager that gets the alert has silenced it since it started, by
    /// the backup's copy of their silences.
    pub(crate) fn is_silenced_everywhere(&self) -> bool {
        let since = self.current.as_ref().and_then(|current| current.silenced_upstream_since);
        // Without a history, the arrival of an alert with a future `startsAt` is unknown.
        let is_start_known = self.firing().is_some() || self.began < self.at;
        is_start_known && since.is_some_and(|since| since <= self.began)
    }

    /// Returns true if an Alertmanager that accepted the alert has left service discovery.
    pub(crate) fn is_acceptor_gone(&self) -> bool {
        let is_discovered =
            |url: &str| self.alertmanagers.discovered.iter().any(|known| **known == *url);
        self.forwarded(ChangeOutcome::Delivered).any(|record| !is_discovered(&record.url))
    }

    /// Returns the Alertmanagers whose status of the alert could change the verdict.
    pub(crate) fn alertmanagers_to_ask(&self) -> Vec<Arc<str>> {
        let is_delivered = self.while_firing().any(NotificationRecord::was_delivered);
        if self.current.is_none() || is_delivered || !self.confirmations.notified.is_empty() {
            return Vec::new();
        }
        self.accepted_by().into_iter().map(Arc::from).collect()
    }

    /// Adds the current states at the Alertmanagers, which are `None` without `--delivery.confirm`.
    pub(crate) fn add_confirmations(&mut self, states: Option<Vec<Confirmation>>) {
        self.confirmations.is_enabled = states.is_some() && self.receiver.is_none();
        // Until the next read, the states may be those of the previous firing.
        let is_stale = self.past.firings.len() > 1
            && self.missing.is_history_complete()
            && self.confirmations.is_empty();
        let is_usable = self.current.is_some() && !is_stale;
        if let Some(states) = states.filter(|states| is_usable && !states.is_empty()) {
            self.confirmations.set_current(self.at, states);
            if let Some(receiver) = &self.receiver {
                self.confirmations.restrict_to(receiver);
            }
        }
    }

    /// Returns an Alertmanager's silence, if it is known.
    pub(crate) fn silence(&self, id: &str) -> Option<&Silence> {
        let reported = self.alertmanagers.silences.iter().map(|(_, silence)| silence);
        let mut silences = reported.chain(&self.silences);
        silences.find(|silence| silence.id == id).map(Arc::as_ref)
    }

    /// Adds the Alertmanagers' silences, each list with its push URL. This may compile their regexes.
    pub(crate) fn add_upstream_silences(&mut self, lists: Vec<(Arc<str>, Vec<Silence>)>) {
        let (began, end, labels) =
            (self.began, self.ended().unwrap_or(self.at), &self.content.labels);
        for (url, silences) in lists {
            let silences: Vec<_> = silences.into_iter().map(Arc::new).collect();
            near_misses::add(&mut self.near_misses, silences.iter(), labels, (began, end));
            let matching = silences.into_iter().filter(|silence| {
                silence.starts_at <= end
                    && began <= silence.ends_at
                    && near_misses::matches(silence, labels)
            });
            self.alertmanagers.silences.extend(matching.map(|one| (Arc::clone(&url), one)));
        }
    }

    /// Adds the Alertmanagers' responses.
    pub(crate) fn add_upstream_statuses(
        &mut self,
        statuses: Vec<UpstreamStatus>,
        live: &StatusView,
    ) {
        let name_of = |wanted: Fingerprint| {
            let found = live.alerts.iter().find(|live| live.alert.fingerprint() == wanted)?;
            Some(found.alert.name().to_owned())
        };
        let sources =
            statuses.iter().filter_map(|found| found.status.inhibited_by.as_ref()?.first());
        let confirmed = self.confirmations.states.iter().filter_map(|one| match &one.state {
            ConfirmationState::Muted(UpstreamMute::Inhibition(source)) => Some(source.as_str()),
            _ => None,
        });
        let names = sources
            .map(String::as_str)
            .chain(confirmed)
            .filter_map(|source| Some((source.to_owned(), name_of(source.parse().ok()?)?)));
        self.alertmanagers.inhibitors.extend(names);
        self.alertmanagers.statuses = statuses;
    }

    /// Returns what muted the alert, if `record` is a decision not to notify.
    pub(crate) fn mute_of(&self, record: &NotificationRecord) -> Option<Mute> {
        let kind = match record.outcome {
            NotificationOutcome::Silenced => MuteKind::Silence,
            NotificationOutcome::Inhibited => MuteKind::Inhibition,
            NotificationOutcome::Muted => MuteKind::TimeInterval,
            _ => return None,
        };
        let mut configs = self.config.periods.iter().filter(|(since, _)| *since <= record.at);
        let equal =
            configs.next().and_then(|(_, routing)| routing.rules.equal_labels(&record.rule));
        Some(Mute {
            silence: (kind == MuteKind::Silence).then(|| record.cause.clone()),
            until: record.until,
            equal: equal.unwrap_or_default().to_vec(),
            rule: record.rule.clone(),
            ..Mute::new(kind, record.reason.clone())
        })
    }

    /// Returns what mutes a firing alert. Otherwise returns what muted it last, unless a
    /// notification followed or the alert went on firing after that silence.
    pub(crate) fn last_mute(&self) -> Option<Mute> {
        let Some(current) = &self.current else {
            let has_lapsed = |mute: &Mute| {
                self.ended().is_none() && mute.until.is_some_and(|until| until <= self.at)
            };
            return self.mute_of(self.while_firing().next()?).filter(|mute| !has_lapsed(mute));
        };
        let mut mute = current.mute.clone()?;
        let mut recorded = self.while_firing().filter_map(|record| self.mute_of(record));
        if mute.kind != MuteKind::Inhibition
            && let Some(same) =
                recorded.find(|other| other.reason == mute.reason && other.silence == mute.silence)
        {
            mute.rule = same.rule;
        }
        Some(mute)
    }
}
