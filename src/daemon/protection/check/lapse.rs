//! One sentence about what the Alertmanagers have failed to deliver, and what the fallback has done
//! about it.

use std::collections::{BTreeSet, HashSet};

use super::verdict::{count, list};
use crate::engine::{ConfirmationStates, LiveAlert, NotifyStatus, StatusView};
use crate::model::{AlertId, ConfirmationState};

/// `None` if no firing alert is overdue, misrouted or stranded. `is_any_up` tells whether an
/// Alertmanager accepts alerts.
pub(super) fn sentence(
    live: &StatusView,
    states: &ConfirmationStates,
    is_any_up: bool,
) -> Option<String> {
    let lapse = Lapse::find(live, states);
    if lapse.alerts.is_empty() {
        return None;
    }
    let cause = if !lapse.overdue_at.is_empty() {
        format!("Alertmanager has not notified {}", list(lapse.overdue_at.iter().cloned()))
    } else if !lapse.uncertain_at.is_empty() {
        format!("Alertmanager may not have notified {}", list(lapse.uncertain_at.iter().cloned()))
    } else if !lapse.recovering_at.is_empty() {
        let pagers = list(lapse.recovering_at.iter().cloned());
        format!("Alertmanager delivers to {pagers}, but may have missed alerts earlier")
    } else if lapse.has_misrouted {
        "Alertmanager has no route to a pager for an alert that must page".to_owned()
    } else if let Some(trigger) = live.fallback_trigger() {
        format!("{} is firing and matches --delivery.fallback-on", trigger.name())
    } else if is_any_up {
        format!("No Alertmanager has accepted {}", count(lapse.alerts.len(), "alert"))
    } else {
        "No Alertmanager accepts alerts".to_owned()
    };
    Some(format!("{cause}; tocsin {}.", lapse.outcome(live)))
}

#[derive(Default)]
struct Lapse {
    alerts: HashSet<AlertId>,
    overdue_at: BTreeSet<String>,
    /// Where only the counters make alerts overdue.
    uncertain_at: BTreeSet<String>,
    recovering_at: BTreeSet<String>,
    has_misrouted: bool,
}

impl Lapse {
    fn find(live: &StatusView, states: &ConfirmationStates) -> Self {
        let is_active = live.stranded().is_some();
        let mut lapse = Self::default();
        for alert in &live.alerts {
            for known in states.of(&alert.alert.labels) {
                match known.state {
                    ConfirmationState::Overdue { .. } if known.is_recovering() => {
                        lapse.recovering_at.insert(known.subject.to_string());
                    }
                    ConfirmationState::Overdue { .. } if known.is_uncertain => {
                        lapse.uncertain_at.insert(known.subject.to_string());
                    }
                    ConfirmationState::Overdue { .. } => {
                        lapse.overdue_at.insert(known.subject.to_string());
                    }
                    ConfirmationState::Misrouted { .. } => lapse.has_misrouted = true,
                    _ => continue,
                }
                lapse.alerts.insert(alert.id);
            }
            if is_active && !alert.is_covered && live.mute_reason(alert).is_none() {
                lapse.alerts.insert(alert.id);
            }
        }
        lapse
    }

    /// Completes "tocsin …".
    fn outcome(&self, live: &StatusView) -> String {
        let [mut paged, mut pending, mut failed] = [const { BTreeSet::new() }; 3];
        let mut served = HashSet::new();
        for group in &live.groups {
            let by_time =
                live.delivery.as_ref().and_then(|it| it.muted_by(&group.options, live.at));
            let is_muted =
                |alert: &LiveAlert| by_time.is_some() || live.mute_reason(alert).is_some();
            let members = live.members(group).filter(|(alert, _)| self.alerts.contains(&alert.id));
            for (alert, member) in members {
                for (id, status) in group.statuses(alert, member) {
                    let receivers = match status {
                        NotifyStatus::Notified { .. } | NotifyStatus::NotifiedBefore { .. } => {
                            &mut paged
                        }
                        NotifyStatus::Withheld { .. } | NotifyStatus::Forwarded => continue,
                        _ if is_muted(alert) => continue,
                        NotifyStatus::Failed { .. } => &mut failed,
                        _ => &mut pending,
                    };
                    receivers.insert(&*id.receiver);
                    served.insert(alert.id);
                }
            }
        }
        let own = live.alerts.iter().filter(|alert| self.alerts.contains(&alert.id));
        served.extend(own.filter(|alert| live.acknowledgement(alert).is_some()).map(|it| it.id));
        let names = |receivers: &BTreeSet<&str>| list(receivers.iter().map(|it| (*it).to_owned()));
        let action = if !failed.is_empty() && !paged.is_empty() {
            format!("paged {} instead, but some pages to {} failed", names(&paged), names(&failed))
        } else if !failed.is_empty() {
            format!("cannot page {} either", names(&failed))
        } else if !paged.is_empty() {
            format!("paged {} instead", names(&paged))
        } else if !pending.is_empty() {
            format!("will page {} instead", names(&pending))
        } else if !served.is_empty() {
            "does not page for acknowledged alerts".to_owned()
        } else {
            return "has paged no one instead".to_owned();
        };
        match self.alerts.len() - served.len() {
            0 => action,
            left => {
                let all = self.alerts.len();
                format!("{action}, but its own routes or mutes leave out {left} of {all} alerts")
            }
        }
    }
}
