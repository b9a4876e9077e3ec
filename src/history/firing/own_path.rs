//! Finds the state of each receiver on one of tocsin's own paths: the local routes, or the backup.
//!
//! A recorded request says the most. The engine's present state comes next, and the routes account
//! for the receivers that neither mentions.

use super::escalations;
use super::evidence::{FiringEvidence, Missing};
use super::mute::{GroupMute, Mute};
use super::next;
use super::receivers::{AtReceivers, Decider, Delivery, Failure, Impact, Target, TargetState};
use super::waits::Wait;
use crate::engine::{
    DecisionReason, LiveGroup, LiveMember, NotifyStatus, Plan, Root, Route, RouteOptions,
};
use crate::history::records::{NotificationOutcome, NotificationRecord};
use crate::history::rules::Rule;
use crate::model::{LabelSet, PagesMissed, Timestamp};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Local,
    Backup,
}

impl Purpose {
    const fn of(route: &RouteOptions) -> Self {
        if route.role.is_backup() { Self::Backup } else { Self::Local }
    }
}

/// The routes that an alert takes, on all paths, each with its index.
pub(crate) fn matching_routes<'a>(plan: &'a Plan, labels: &LabelSet) -> Vec<(usize, &'a Route)> {
    let indexes = match PagesMissed::of(labels) {
        Some(missed) => vec![missed.route],
        None => plan.roots().iter().flat_map(|it| plan.routes.matching_in(*it, labels)).collect(),
    };
    indexes.into_iter().filter_map(|index| Some((index, plan.routes.get(index)?))).collect()
}

/// The record's parts for the local routes and for the backup.
pub(super) fn local_and_backup(
    evidence: &FiringEvidence<'_>,
) -> (Option<AtReceivers>, Option<AtReceivers>) {
    let plan = evidence.plan();
    let labels = evidence.labels.filter(|_| evidence.missing != Some(&Missing::Configuration));
    let routes = plan.zip(labels).map(|(plan, it)| matching_routes(plan, it)).unwrap_or_default();
    let has_backup = plan.is_some_and(Plan::has_backup);
    let has_local = plan.is_some_and(|plan| plan.has(Root::Local) || !has_backup);

    // Older releases did not mark the backup's mutes, or its pages by a peer.
    let purpose_of = |record: &NotificationRecord| {
        let route = routes.iter().find(|(_, it)| *it.options.receiver == *record.receiver);
        match route {
            _ if record.backup => Purpose::Backup,
            Some((_, route)) if record.attempts == 0 => Purpose::of(&route.options),
            _ => Purpose::Local,
        }
    };

    let part = |purpose, is_configured: bool| {
        let own = evidence.notifications.iter().filter(|record| !record.outcome.is_upstream());
        let records = Vec::from_iter(own.filter(|record| purpose_of(record) == purpose));
        let taken = routes.iter().copied().filter(|(_, it)| Purpose::of(&it.options) == purpose);
        let taken = Vec::from_iter(taken);

        let exists = if routes.is_empty() { is_configured } else { !taken.is_empty() };
        let path = OwnPath { evidence, purpose, routes: taken, records };
        (exists || !path.records.is_empty()).then(|| path.part())
    };
    (part(Purpose::Local, has_local), part(Purpose::Backup, has_backup))
}

struct OwnPath<'a> {
    evidence: &'a FiringEvidence<'a>,
    purpose: Purpose,
    routes: Vec<(usize, &'a Route)>,
    /// Newest first.
    records: Vec<&'a NotificationRecord>,
}

impl OwnPath<'_> {
    fn part(&self) -> AtReceivers {
        let evidence = self.evidence;
        let mut targets = self.requested();
        let mut next = Vec::new();
        let mut mutes = Vec::new();
        for (group, member) in self.groups() {
            let mute = self.group_mute(group);
            self.add_current(&mut targets, group, member, mute.as_ref());
            if evidence.is_asked_about(&group.options.receiver) {
                next.extend(next::of_group(evidence, group, member).filter(|_| mute.is_none()));
                mutes.push(mute);
            }
        }
        for (index, route) in &self.routes {
            if targets.iter().all(|target| *target.receiver != *route.options.receiver) {
                targets.push(self.unattempted(*index, &route.options));
            }
        }

        self.keep_asked(&mut targets);
        targets.sort_by_key(|target| target.state.rank());
        next.extend(next::escalations(evidence, &self.routes));
        next.sort();
        next.dedup();

        let is_shadow = evidence.plan().is_some_and(|plan| plan.options().shadow);
        let mute = mutes.into_iter().reduce(|first, other| other.and(first)).flatten();
        AtReceivers {
            is_complete: evidence.missing.is_none() && !self.may_be_left_to_peers(&targets),
            targets,
            mute: mute.map(Box::new),
            next: if is_shadow { Vec::new() } else { next },
            is_firing: evidence.end().is_none(),
            is_shadow,
        }
    }

    fn groups(&self) -> impl Iterator<Item = (&LiveGroup, LiveMember)> {
        let all = self.evidence.current.iter().flat_map(|(live, alert)| live.groups_of(alert.id));
        all.filter(|(group, _)| Purpose::of(&group.options) == self.purpose)
    }

    /// Removes the receivers that the question is not about, and accounts for one that is missing.
    fn keep_asked(&self, targets: &mut Vec<Target>) {
        let Some(receiver) = self.evidence.receiver else { return };
        let unescalated = escalations::target(self.evidence, &self.routes, targets, receiver);
        targets.retain(|target| target.receiver == receiver);
        if !targets.is_empty() {
            return;
        }

        let routed = self.routes.iter().map(|(_, route)| route.options.receiver.to_string());
        let unrouted = self.routes.first().map(|(index, _)| Target {
            receiver: receiver.to_owned(),
            integration: String::new(),
            state: TargetState::NotRouted(routed.collect()),
            decider: self.route_rule(*index),
        });
        targets.extend(unescalated.or(unrouted));
    }

    /// An instance learns of a peer's notification only when its own turn comes.
    fn may_be_left_to_peers(&self, targets: &[Target]) -> bool {
        let has_ended = self.evidence.end().is_some();
        let is_left = |target: &Target| match &target.state {
            TargetState::Waiting(wait) => wait.reason == DecisionReason::Peers,
            TargetState::Failed(_) => has_ended,
            // Each peer keeps its own escalation clocks.
            TargetState::NotEscalated { .. } => true,
            TargetState::Ended(_) | TargetState::EndedEarly(_) => true,
            TargetState::Withheld(_) => true,
            _ => false,
        };
        self.evidence.has_peers && targets.iter().any(is_left)
    }

    /// The targets that have a recorded request.
    fn requested(&self) -> Vec<Target> {
        let mut names = Vec::from_iter(self.records.iter().map(|record| record.target()));
        names.retain(|(_, integration)| !integration.is_empty());
        names.sort_unstable();
        names.dedup();

        let targets = names.into_iter().flat_map(|name| {
            let records = self.records.iter().copied().filter(|record| record.target() == name);
            self.of_requests(&Vec::from_iter(records))
        });
        targets.flatten().collect()
    }

    /// One integration's state, and a failure that has followed its delivery. `records` are newest
    /// first.
    fn of_requests(&self, records: &[&NotificationRecord]) -> [Option<Target>; 2] {
        use NotificationOutcome::{Failed, Pending, Withheld};
        let firing = || records.iter().copied().filter(|record| record.firing);

        if let Some(first) = firing().rfind(|record| record.was_delivered()) {
            let latest = records.iter().find(|record| record.outcome != Pending);
            let failed = latest.filter(|record| record.outcome == Failed).map(|record| {
                let impact = if record.firing { Impact::Repeat } else { Impact::Resolve };
                self.target(record, failure(record, impact, false))
            });
            return [Some(self.target(first, TargetState::Notified(self.delivery(first)))), failed];
        }

        let target = if let Some(first) = firing().rfind(|record| record.outcome == Withheld) {
            Some(self.target(first, TargetState::Withheld(self.delivery(first))))
        } else if let Some(last) = firing().find(|it| it.outcome == Failed || it.omitted) {
            let impact = if last.omitted { Impact::Truncated } else { Impact::Missed };
            let may_have_arrived = firing().any(NotificationRecord::is_uncertain);
            (may_have_arrived || self.is_in_use(last))
                .then(|| self.target(last, failure(last, impact, may_have_arrived)))
        } else {
            let pending = firing().find(|record| record.outcome == Pending);
            pending.map(|record| self.target(record, TargetState::Sending))
        };
        [target, None]
    }

    /// Returns false if a reload has taken the integration off the alert's routes.
    fn is_in_use(&self, record: &NotificationRecord) -> bool {
        let Some(plan) = self.evidence.plan().filter(|_| !self.routes.is_empty()) else {
            return true;
        };
        let mut integrations = self.routes.iter().flat_map(|(it, _)| plan.integrations_of(*it));
        record.escalation.is_some()
            || self.evidence.receiver.is_some()
            || integrations.any(|id| (&*id.receiver, &*id.short_name()) == record.target())
    }

    fn delivery(&self, first: &NotificationRecord) -> Delivery {
        let by = match &first.escalation {
            _ if first.is_by_peer() => " by a cluster peer",
            Some(rule) if rule.when == "acknowledged" => " of the acknowledgement",
            Some(_) => " by escalation",
            None => "",
        };
        let after = Some(first.at.since(self.evidence.times.began()));
        Delivery {
            after,
            by,
            is_pager: self.evidence.is_pager(&first.receiver, &first.integration),
        }
    }

    fn target(&self, record: &NotificationRecord, state: TargetState) -> Target {
        let decider = match &record.escalation {
            Some(rule) => {
                let (text, file) = (rule.from.clone(), rule.file.clone());
                Some(Box::new(Decider::Escalation(Rule { text, file, line: rule.line })))
            }
            None if record.rule.line > 0 => Some(Box::new(Decider::Route(record.rule.clone()))),
            // A retry at startup has no position if the file changed during the downtime.
            None => self.rule_for(&record.receiver),
        };
        let (receiver, integration) = (record.receiver.clone(), record.integration.clone());
        Target { receiver, integration, state, decider }
    }

    /// Adds what the engine knows of a group's integrations, and the history does not.
    fn add_current(
        &self,
        targets: &mut Vec<Target>,
        group: &LiveGroup,
        member: LiveMember,
        mute: Option<&Mute>,
    ) {
        let Some((_, alert)) = self.evidence.current else { return };
        for (id, status) in group.statuses(alert, member) {
            let (receiver, integration) = (id.receiver.to_string(), id.short_name());
            let logged = self.logged(&status, &receiver, &integration);
            let mut known = targets.iter_mut();
            let known = known.find(|it| it.receiver == receiver && it.integration == integration);

            match (known.map(|target| &mut target.state), logged) {
                (Some(TargetState::Notified(_) | TargetState::Withheld(_)), _) => {}
                // The log lists an alert even if the message has left it out.
                (Some(TargetState::Failed(failure)), _) if failure.impact == Impact::Truncated => {}
                (Some(state), Some(logged)) => *state = logged,
                (Some(TargetState::Failed(failure)), None) => {
                    failure.is_rate_limited = mute.is_none() && is_rate_limited(&status);
                }
                (Some(_), None) => {}
                (None, logged) => {
                    let state = logged.or_else(|| self.awaited(group, status, mute));
                    let decider = self.rule_for(&receiver);
                    targets.extend(state.map(|state| Target {
                        receiver,
                        integration,
                        state,
                        decider,
                    }));
                }
            }
        }
    }

    /// A notification in the engine's log that the history may lack. Otherwise the history decides,
    /// because the log does not say which firing was sent.
    fn logged(
        &self,
        status: &NotifyStatus,
        receiver: &str,
        integration: &str,
    ) -> Option<TargetState> {
        let FiringEvidence { times, missing, has_peers, .. } = self.evidence;
        let may_be_unrecorded = |at: Option<Timestamp>| {
            let is_before_arrival = at.is_some_and(|at| at < times.accepted_at);
            at.is_none_or(|at| at >= times.began())
                && (missing.is_some() || *has_peers || is_before_arrival)
        };
        let is_pager = self.evidence.is_pager(receiver, integration);
        let delivery = Delivery { after: None, by: "", is_pager };

        match *status {
            NotifyStatus::Notified { at, .. } if may_be_unrecorded(at) => {
                Some(TargetState::Notified(delivery))
            }
            NotifyStatus::Withheld { at, .. } if may_be_unrecorded(at) => {
                Some(TargetState::Withheld(delivery))
            }
            _ => None,
        }
    }

    /// The state of an integration that has had no request. `None` if it waits for nothing.
    fn awaited(
        &self,
        group: &LiveGroup,
        status: NotifyStatus,
        mute: Option<&Mute>,
    ) -> Option<TargetState> {
        let wait = |reason, until| {
            let wait = Wait::new(reason, until, &group.options, self.evidence.plan());
            TargetState::Waiting(Box::new(wait))
        };
        let is_rate_limited = is_rate_limited(&status);
        let delivery = self.evidence.current.and_then(|(live, _)| live.delivery.as_ref());
        // The group's timer runs on, but no flush gets past the cluster.
        let is_settling = delivery.is_some_and(|it| !it.has_settled)
            && matches!(group.wait, DecisionReason::GroupInterval | DecisionReason::PreviousFlush);

        Some(match status {
            _ if let Some(mute) = mute => TargetState::Muted(Box::new(mute.clone())),
            // An escalation's group has the alert long before the rule applies.
            _ if self.evidence.end().is_some() || group.options.escalation.is_some() => {
                return None;
            }
            NotifyStatus::Forwarded => TargetState::Standby,
            NotifyStatus::Failed { error, .. } => TargetState::Failed(Box::new(Failure {
                impact: Impact::Missed,
                error: error.as_deref().unwrap_or("the error was not kept").to_owned(),
                may_have_arrived: false,
                is_rate_limited,
            })),
            NotifyStatus::PeersFirst { next } => wait(DecisionReason::Peers, next),
            NotifyStatus::Queued => wait(DecisionReason::SendQueue, Some(Timestamp::ZERO)),
            NotifyStatus::Pending { .. } if is_settling => wait(DecisionReason::Settling, None),
            NotifyStatus::Pending { next } => wait(group.wait, next),
            NotifyStatus::Notified { .. }
            | NotifyStatus::NotifiedBefore { .. }
            | NotifyStatus::Withheld { .. } => wait(DecisionReason::AlreadyNotified, None),
        })
    }

    fn group_mute(&self, group: &LiveGroup) -> Option<Mute> {
        let (live, alert) = self.evidence.current?;
        let of_group = || GroupMute::of(live, group).filter(|_| !group.leaves(alert));
        let mut mute = Mute::of_alert(live, alert, self.evidence.rules?, &group.options)
            .or_else(|| of_group().map(Mute::of_group))?;

        // Only the recorded decision has the position of a time interval.
        let mut recorded = self.records.iter().filter_map(|record| self.recorded_mute(record));
        if let Some(same) = recorded.find(|it| it.words == mute.words && mute.rule.line == 0) {
            mute.rule = same.rule;
        }
        Some(mute)
    }

    fn recorded_mute(&self, record: &NotificationRecord) -> Option<Mute> {
        Mute::recorded(record, self.evidence.rules, self.evidence.labels)
    }

    /// The state of a route's receiver that has had no request, and that no group accounts for.
    fn unattempted(&self, index: usize, route: &RouteOptions) -> Target {
        let (evidence, receiver) = (self.evidence, &*route.receiver);
        let mute = match evidence.current.zip(evidence.rules) {
            Some(((live, alert), rules)) => Mute::of_alert(live, alert, rules, route),
            None => {
                let last = self.records.iter().find(|it| it.firing && it.receiver == receiver);
                last.and_then(|record| self.recorded_mute(record))
            }
        };
        let is_empty = evidence.plan().is_some_and(|it| it.integrations_of(index).next().is_none());

        let state = match (mute, evidence.end()) {
            (Some(mute), _) => TargetState::Muted(Box::new(mute)),
            _ if is_empty => TargetState::NoIntegrations,
            (None, end) => self.not_yet(route, end),
        };
        let (receiver, decider) = (receiver.to_owned(), self.route_rule(index));
        Target { receiver, integration: String::new(), state, decider }
    }

    /// A timer that had run out by the firing's `end` explains nothing.
    fn not_yet(&self, route: &RouteOptions, end: Option<Timestamp>) -> TargetState {
        let evidence = self.evidence;
        let mut held = evidence.decisions.iter().filter(|it| it.reason.withholds());
        let last = held.find(|decision| decision.is_for(&route.receiver));
        let last = last.filter(|it| it.until.zip(end).is_none_or(|(until, end)| end <= until));
        let wait = |reason, until| Box::new(Wait::new(reason, until, route, evidence.plan()));

        match (end, last) {
            (_, None) if self.purpose == Purpose::Backup => TargetState::Standby,
            (_, Some(last)) if last.reason == DecisionReason::Covered => TargetState::Standby,
            (None, Some(last)) => TargetState::Waiting(wait(last.reason, last.until)),
            (None, None) => TargetState::Waiting(wait(DecisionReason::GroupWait, None)),
            (Some(end), _) if end.since(evidence.times.began()) < route.group_wait => {
                TargetState::EndedEarly(wait(
                    last.map_or(DecisionReason::GroupWait, |it| it.reason),
                    None,
                ))
            }
            (Some(_), last) => TargetState::Ended(last.map(|last| wait(last.reason, last.until))),
        }
    }

    fn rule_for(&self, receiver: &str) -> Option<Box<Decider>> {
        let (index, _) = self.routes.iter().find(|(_, it)| *it.options.receiver == *receiver)?;
        self.route_rule(*index)
    }

    fn route_rule(&self, index: usize) -> Option<Box<Decider>> {
        let rule = self.evidence.rules?.route(Some(index));
        (*rule != Rule::default()).then(|| Box::new(Decider::Route(rule.clone())))
    }
}

fn failure(record: &NotificationRecord, impact: Impact, may_have_arrived: bool) -> TargetState {
    let error = match impact {
        Impact::Truncated if record.warnings.is_empty() => "max_alerts or a size limit".to_owned(),
        Impact::Truncated => record.warnings.join("; "),
        _ if record.was_interrupted() => "tocsin stopped before the response arrived".to_owned(),
        _ => record.reason.clone(),
    };
    TargetState::Failed(Box::new(Failure {
        impact,
        error,
        may_have_arrived,
        is_rate_limited: false,
    }))
}

fn is_rate_limited(status: &NotifyStatus) -> bool {
    matches!(status, NotifyStatus::Failed { reason: Some(reason), .. } if reason.is_rate_limit())
}
