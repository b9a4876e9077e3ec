//! The time intervals that mute a group.

use crate::engine::{LiveGroup, StatusView};
use crate::model::Timestamp;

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
