//! What mutes an alert at one of tocsin's own receivers.

use smol_str::SmolStr;

use crate::engine::{LiveAlert, LiveGroup, MuteReason, RouteOptions, StatusView};
use crate::history::records::{NotificationOutcome, NotificationRecord};
use crate::history::rules::{Rule, Rules};
use crate::model::{LabelSet, Silence, Timestamp, quote, truncate_for_display};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MuteKind {
    Silence,
    Inhibition,
    TimeInterval,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mute {
    pub(crate) kind: MuteKind,
    /// Completes "The alert is", as in `silenced by ana (silence 3f2c)`.
    pub(crate) words: String,
    /// The ID of the silence.
    pub(crate) silence: Option<String>,
    pub(crate) until: Option<Timestamp>,
    /// Empty if unknown.
    pub(crate) rule: Rule,
}

impl Mute {
    /// `None` unless the `record` is a decision not to notify.
    pub(super) fn recorded(
        record: &NotificationRecord,
        rules: Option<&Rules>,
        labels: Option<&LabelSet>,
    ) -> Option<Self> {
        let reason = &record.reason;
        let mute = match record.outcome {
            NotificationOutcome::Silenced => Self::silence(reason, &record.cause),
            NotificationOutcome::Inhibited => {
                let equal = rules.and_then(|rules| rules.equal_labels(&record.rule));
                Self::inhibition(reason, equal.unwrap_or_default(), labels)
            }
            NotificationOutcome::Muted => Self::new(MuteKind::TimeInterval, reason.clone()),
            _ => return None,
        };
        Some(Self { until: record.until, rule: record.rule.clone(), ..mute })
    }

    /// Returns the silence or inhibition that mutes `alert` on a route.
    pub(super) fn of_alert(
        live: &StatusView,
        alert: &LiveAlert,
        rules: &Rules,
        route: &RouteOptions,
    ) -> Option<Self> {
        let (delivery, labels) = (live.delivery.as_ref()?, &alert.alert.labels);
        let (root, targets) = (delivery.plan().root_of(&route.role), live.targets(alert, None));

        Some(match live.mute_reason_in(root, alert, &targets)? {
            MuteReason::Silenced(silence) => {
                let mut reason = format!("silenced{}", Silence::by(&silence.created_by));
                let reach = delivery.silences().owners().scope(&silence);
                reason.extend(reach.note().map(|note| format!(" ({note})")));
                Self { until: Some(silence.ends_at), ..Self::silence(&reason, &silence.id) }
            }
            MuteReason::Inhibited(source) => {
                let (index, _) = delivery.inhibitor(root, &targets, labels, live.at)?;
                let reason = format!("inhibited by {}", truncate_for_display(source.name()));
                let equal = &delivery.plan().inhibit_rules.get(index)?.equal;
                let rule = rules.inhibit_rule(index);
                Self { rule, ..Self::inhibition(&reason, equal, Some(labels)) }
            }
        })
    }

    pub(super) fn of_group(GroupMute { names, is_outside, until }: GroupMute) -> Self {
        let words = format!("muted {} {names}", if is_outside { "outside of" } else { "by" });
        Self { until, ..Self::new(MuteKind::TimeInterval, words) }
    }

    fn new(kind: MuteKind, words: String) -> Self {
        Self { kind, words, silence: None, until: None, rule: Rule::default() }
    }

    fn silence(reason: &str, id: &str) -> Self {
        let words = format!("{reason} (silence {id})");
        Self { silence: Some(id.to_owned()), ..Self::new(MuteKind::Silence, words) }
    }

    /// An `equal` label that both alerts lack counts as equal, so it is shown with an empty value.
    fn inhibition(reason: &str, equal: &[SmolStr], labels: Option<&LabelSet>) -> Self {
        let pairs = equal.iter().filter_map(|name| {
            Some(format!("{name}={}", quote(labels?.get(name).unwrap_or_default())))
        });
        let words = match Vec::from_iter(pairs).join(", ") {
            pairs if pairs.is_empty() => reason.to_owned(),
            pairs => format!("{reason} (equal: {pairs})"),
        };
        Self::new(MuteKind::Inhibition, words)
    }
}

/// The time intervals that mute a group, and until when.
#[derive(Debug)]
pub(crate) struct GroupMute {
    pub(crate) names: String,
    /// True if the names are `active_time_intervals`, and the group is muted because none is
    /// active.
    pub(crate) is_outside: bool,
    pub(crate) until: Option<Timestamp>,
}

impl GroupMute {
    /// Returns what currently mutes `group`.
    pub(crate) fn of(live: &StatusView, group: &LiveGroup) -> Option<Self> {
        // While the Alertmanagers notify, their own time intervals apply.
        let delivery = live.delivery.as_ref()?;
        let options = Some(&group.options).filter(|it| it.role.is_local() || !live.is_idle)?;
        let (names, until) = delivery.muted(options, live.at)?;
        let muting = delivery
            .plan()
            .time_intervals_of(live.root_of(group))
            .containing(&options.mute_time_intervals, live.at);
        Some(Self { names: names.join(", "), is_outside: muting.is_empty(), until })
    }
}
