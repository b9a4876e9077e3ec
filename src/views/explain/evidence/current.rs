//! What the engine knows about a firing alert.

use std::sync::Arc;

use smol_str::SmolStr;

use super::routing::distinct;
use crate::engine::{
    DecisionReason, ForwardStatus, LiveAlert, MuteReason, NextEscalation, NotifyStatus, Root,
    RouteOptions, StatusView, Withheld, muted_in_all,
};
use crate::history::{GroupMute, Rule, Rules};
use crate::model::{Alert, MatchType, Silence, SilenceMatcher, Timestamp, truncate_for_display};

const MAX_UNUSABLE_SILENCES: usize = 2;

/// The state of a firing alert.
#[derive(Debug)]
pub(crate) struct CurrentState {
    pub(crate) alert: Arc<Alert>,
    /// See [`LiveAlert::starts_at`].
    pub(crate) starts_at: Timestamp,
    /// What mutes the alert for all receivers.
    pub(crate) mute: Option<Mute>,
    /// True if tocsin is a backup and leaves the alert to the Alertmanagers.
    pub(crate) is_covered: bool,
    /// Why the backup leaves it alone although no Alertmanager covers it.
    pub(crate) withheld: Option<Withheld>,
    pub(crate) acknowledgement: Option<Arc<Silence>>,
    /// For a muted group, only the integrations that were notified before.
    pub(crate) statuses: Vec<IntegrationStatus>,
    pub(crate) escalations: Vec<NextEscalation>,
    /// For a restored alert whose `endsAt` has passed: when it resolves unless it is resent.
    pub(crate) restored_until: Option<Timestamp>,
    /// True if the alert has not been pushed since tocsin started.
    pub(crate) is_restored: bool,
    /// True if the alert is firing only through `--alerts.timeout-grace`.
    pub(crate) is_in_grace: bool,
    /// The push URLs of the Alertmanagers that accepted the alert.
    pub(crate) accepted_by: Vec<Arc<str>>,
    /// The push URLs of the Alertmanagers for which the alert is pending.
    pub(crate) pending_at: Vec<Arc<str>>,
    /// The push URLs of the Alertmanagers that are not sent the alert.
    pub(crate) not_sent_to: Vec<Arc<str>>,
    /// The start of the oldest silence that belongs to every entry that gets the alert.
    pub(crate) silenced_upstream_since: Option<Timestamp>,
    /// The active silences that may be meant for the alert but cannot be applied, with the reason.
    pub(crate) unusable_silences: Vec<(Arc<Silence>, String)>,
    /// The push URL and error of an Alertmanager that rejected the alert permanently.
    pub(crate) rejection: Option<(Arc<str>, String)>,
}

#[derive(Debug)]
pub(crate) struct IntegrationStatus {
    pub(crate) receiver: Arc<str>,
    /// For example, `webhook[0]`.
    pub(crate) integration: String,
    pub(crate) status: NotifyStatus,
    /// What the group's next flush is waiting for.
    pub(crate) wait: DecisionReason,
    pub(crate) options: Arc<RouteOptions>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MuteKind {
    Silence,
    Inhibition,
    TimeInterval,
}

/// What mutes an alert, or muted it.
#[derive(Debug, Clone)]
pub(crate) struct Mute {
    pub(crate) kind: MuteKind,
    /// As the history records it, such as `silenced by ana`.
    pub(crate) reason: String,
    /// The ID of the silence.
    pub(crate) silence: Option<String>,
    pub(crate) until: Option<Timestamp>,
    /// The `equal` labels of the inhibition rule.
    pub(crate) equal: Vec<SmolStr>,
    /// Empty if unknown.
    pub(crate) rule: Rule,
}

impl Mute {
    pub(super) fn new(kind: MuteKind, reason: String) -> Self {
        Self { kind, reason, silence: None, until: None, equal: Vec::new(), rule: Rule::default() }
    }

    /// Returns the silence or inhibition that mutes `alert`.
    fn of_alert(live: &StatusView, rules: &Rules, root: Root, alert: &LiveAlert) -> Option<Self> {
        let targets = live.targets(alert, None);
        let source = match live.mute_reason_in(root, alert, &targets)? {
            MuteReason::Inhibited(source) => source,
            MuteReason::Silenced(silence) => {
                let mut reason = format!("silenced{}", Silence::by(&silence.created_by));
                let reach = live.delivery.as_ref()?.silences().owners().reach(&silence);
                reason.extend(reach.note().map(|note| format!(" ({note})")));
                return Some(Self {
                    silence: Some(silence.id.to_string()),
                    until: Some(silence.ends_at),
                    ..Self::new(MuteKind::Silence, reason)
                });
            }
        };
        let delivery = live.delivery.as_ref()?;
        let (index, _) = delivery.inhibitor(root, &targets, &alert.alert.labels, live.at)?;
        let reason = format!("inhibited by {}", truncate_for_display(source.name()));
        Some(Self {
            equal: delivery.plan().inhibit_rules.get(index)?.equal.clone(),
            rule: rules.inhibit_rule(index),
            ..Self::new(MuteKind::Inhibition, reason)
        })
    }

    fn of_group(GroupMute { names, is_outside, until }: &GroupMute) -> Self {
        let reason = format!("muted {} {names}", if *is_outside { "outside of" } else { "by" });
        Self { until: *until, ..Self::new(MuteKind::TimeInterval, reason) }
    }
}

impl CurrentState {
    /// Reads the state of `alert` in a root, for one receiver or for all.
    pub(super) fn of(
        live: &StatusView,
        rules: &Rules,
        root: Root,
        alert: &LiveAlert,
        receiver: Option<&str>,
    ) -> Self {
        let mut statuses = Vec::new();
        let mut group_mutes = Vec::new();
        for (group, member) in live.groups_of(alert.id).filter(|(it, _)| live.root_of(it) == root) {
            if receiver.is_some_and(|receiver| *group.options.receiver != *receiver) {
                continue;
            }
            let mute = GroupMute::of(live, group).filter(|_| !group.leaves(alert));
            statuses.extend(group.statuses(alert, member).filter_map(|(id, status)| {
                Some(IntegrationStatus {
                    receiver: Arc::clone(&id.receiver),
                    integration: id.short_name(),
                    status: if mute.is_some() { while_muted(&status)? } else { status },
                    wait: group.wait,
                    options: Arc::clone(&group.options),
                })
            }));
            group_mutes.push(mute);
        }

        let escalations = live.next_escalations(alert).into_iter().filter(|next| {
            rules.plan().is_some_and(|plan| plan.root_of_receiver(&next.rule.from) == root)
                && receiver.is_none_or(|name| name == &*next.rule.from || name == &*next.rule.to)
        });
        let urls = |wanted: ForwardStatus<'_>| {
            let all = live.at_alertmanagers(alert);
            all.filter(|(_, status)| *status == wanted).map(|(url, _)| Arc::clone(url)).collect()
        };

        Self {
            alert: Arc::clone(&alert.alert),
            starts_at: alert.starts_at,
            mute: Mute::of_alert(live, rules, root, alert)
                .or_else(|| muted_in_all(group_mutes).as_ref().map(Mute::of_group)),
            is_covered: alert.is_covered && root == Root::First,
            withheld: live.withheld(alert.id).filter(|_| root == Root::First).cloned(),
            acknowledgement: live
                .acknowledgements(alert)
                .into_iter()
                .max_by_key(|ack| ack.ends_at)
                .cloned(),
            statuses,
            escalations: escalations.cloned().collect(),
            restored_until: alert.restored_until,
            is_restored: alert.is_restored,
            is_in_grace: alert.is_in_grace,
            accepted_by: urls(ForwardStatus::Accepted),
            pending_at: urls(ForwardStatus::Pending),
            not_sent_to: urls(ForwardStatus::NotSent),
            silenced_upstream_since: silenced_upstream_since(live, alert),
            unusable_silences: unusable_silences(live, alert),
            rejection: live.at_alertmanagers(alert).find_map(|(url, status)| match status {
                ForwardStatus::Rejected(error) => Some((Arc::clone(url), error.to_owned())),
                _ => None,
            }),
        }
    }

    /// Returns the receivers that have an integration with such a status, each once.
    pub(crate) fn receivers(&self, is_wanted: impl Fn(&NotifyStatus) -> bool) -> Vec<&str> {
        distinct(self.statuses.iter().filter(|it| is_wanted(&it.status)).map(|it| &*it.receiver))
    }

    pub(crate) fn waits_for_peers(&self) -> bool {
        self.statuses.iter().any(|found| matches!(found.status, NotifyStatus::PeersFirst { .. }))
    }
}

fn silenced_upstream_since(live: &StatusView, alert: &LiveAlert) -> Option<Timestamp> {
    let (table, labels) = (live.delivery.as_ref()?.silences(), &alert.alert.labels);
    table.owners().receivers(labels).next()?;
    let mut listed = live.silences(alert);
    listed.retain(|silence| !table.owners().of(&silence.id).is_empty());
    listed.sort_by_key(|silence| silence.starts_at);
    let last =
        (0..listed.len()).find(|last| table.mute_alertmanagers(&listed[..=*last], labels))?;
    Some(listed[last].starts_at)
}

fn unusable_silences(live: &StatusView, alert: &LiveAlert) -> Vec<(Arc<Silence>, String)> {
    let Some(delivery) = live.delivery.as_ref().filter(|_| live.silences(alert).is_empty()) else {
        return Vec::new();
    };
    let labels = &alert.alert.labels;
    // Regexes are not run: they are what cannot be applied.
    let may_match = |matcher: &SilenceMatcher| {
        let is_equal = labels.get(&matcher.name).unwrap_or_default() == matcher.value;
        matcher.kind.is_regex() || is_equal == (matcher.kind == MatchType::Equal)
    };
    let silences = delivery.silences().iter().filter_map(|(silence, _)| {
        let is_candidate = silence.starts_at <= live.at
            && !silence.is_acknowledgement()
            && silence.matcher_sets.iter().any(|set| set.iter().all(may_match));
        Some((Arc::clone(silence), is_candidate.then(|| silence.warning(live.at))??))
    });
    silences.take(MAX_UNUSABLE_SILENCES).collect()
}

/// A muted group sends nothing, so only its past notifications remain.
fn while_muted(status: &NotifyStatus) -> Option<NotifyStatus> {
    match *status {
        NotifyStatus::Notified { at, .. } => Some(NotifyStatus::Notified { at, next: None }),
        NotifyStatus::Withheld { at, .. } => Some(NotifyStatus::Withheld { at, next: None }),
        _ => None,
    }
}
