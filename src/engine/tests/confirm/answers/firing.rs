//! What really happened to one firing: what the receivers got, and which faults touched it.

use crate::engine::dispatch::nflog::alert_hash;
use crate::engine::tests::sim::{START, Sent};
use crate::engine::tests::world::{DEADLINE, MINUTE, STEP, World, labels_of};
use crate::model::{PageOutcome, Timestamp};

pub(super) const GROUP_WAIT: u64 = 30;
pub(super) const GROUP_INTERVAL: u64 = 5 * MINUTE;
pub(super) const CHECK_INTERVAL: u64 = 3 * STEP;
/// The views lag behind the world by up to two reads.
pub(super) const LAG: u64 = 2 * MINUTE + STEP;

/// All times are seconds since the start.
#[derive(Debug, Default)]
pub(super) struct Firing {
    pub(super) name: &'static str,
    pub(super) began_at: u64,
    pub(super) ended_at: Option<u64>,
    pub(super) next_at: Option<u64>,
    /// How long it has been routed to a pager and unmuted without a break, and the longest such time.
    pub(super) due_for: u64,
    pub(super) longest_due: u64,
    /// The last step in which it was muted, or had no route to a pager.
    pub(super) excused_at: Option<u64>,
    /// Whether Alertmanager's log still listed an earlier firing when it began.
    pub(super) is_in_old_log: bool,
    /// Whether tocsin read the Alertmanagers while it fired.
    pub(super) was_read: bool,
    /// Whether only tocsin was locked out at some time between its start and its last read.
    pub(super) was_locked_out: bool,
    /// The last step from its start to its last read in which a program had just started, or an
    /// Alertmanager was down or cut off.
    pub(super) disturbed_at: Option<u64>,
    /// The last step in which it fired while every Alertmanager was down or had just started.
    pub(super) outage_at: Option<u64>,
    /// The time that its last reason gave for the backup.
    pub(super) backup_at: Option<u64>,
    /// Whether that reason was an outage.
    pub(super) was_unaccepted: bool,
    pub(super) false_since: Option<u64>,
    /// The outcome once it had ended and been read.
    pub(super) settled: Option<PageOutcome>,
}

pub(super) fn second(at: Timestamp) -> u64 {
    at.since(START).as_secs()
}

pub(super) fn is_pager(receiver: &str) -> bool {
    matches!(receiver, "team" | "second")
}

/// When these messages listed the alert, and whether as firing, oldest first.
pub(super) fn mentions<'a>(
    messages: impl Iterator<Item = &'a Sent>,
    name: &str,
) -> Vec<(u64, bool)> {
    requests(messages.filter(|it| it.is_confirmed), name)
}

/// Likewise, whether or not they got a response.
pub(super) fn requests<'a>(
    messages: impl Iterator<Item = &'a Sent>,
    name: &str,
) -> Vec<(u64, bool)> {
    let to_pagers = messages.filter(|it| is_pager(&it.notification.integration.receiver));
    let mut all = Vec::from_iter(to_pagers.filter_map(|Sent { at, notification, .. }| {
        let alert = notification.alerts.iter().find(|alert| alert.name() == name)?;
        Some((second(*at), !notification.is_resolved(alert)))
    }));
    all.sort_unstable();
    all
}

pub(super) fn failed_requests(world: &World) -> impl Iterator<Item = &Sent> {
    world.alertmanagers.iter().flat_map(|it| &it.sim.failed)
}

pub(super) fn hung_requests(world: &World) -> impl Iterator<Item = &Sent> {
    world.alertmanagers.iter().flat_map(|it| &it.sim.sent).filter(|it| !it.is_confirmed)
}

pub(super) fn undelivered_requests(world: &World) -> impl Iterator<Item = &Sent> {
    failed_requests(world).chain(hung_requests(world))
}

impl Firing {
    /// The first message for this firing.
    pub(super) fn sent_at(&self, mentions: &[(u64, bool)]) -> Option<u64> {
        let period = self.began_at + 1..self.next_at.unwrap_or(u64::MAX);
        mentions.iter().find(|(at, fires)| *fires && period.contains(at)).map(|(at, _)| *at)
    }

    /// Returns true if the receiver had an open incident at some time of this firing.
    pub(super) fn was_known(&self, mentions: &[(u64, bool)]) -> bool {
        let before = mentions.iter().rfind(|(at, _)| *at < self.began_at);
        let period = self.began_at..=self.next_at.unwrap_or(u64::MAX);
        before.is_some_and(|(_, fires)| *fires)
            || mentions.iter().any(|(at, fires)| *fires && period.contains(at))
    }

    /// Returns true if a page at or after its end can go unseen. In the log, that takes a resolve
    /// before the next read. In the counters, a retry can pass for another notification.
    pub(super) fn has_hidden_page(&self, world: &World, has_log: bool) -> bool {
        let mentions = self.at_pager(world);
        let is_late = |at: &u64| self.ended_at.is_some_and(|ended_at| *at >= ended_at);
        let Some(sent_at) = self.sent_at(&mentions).filter(is_late) else { return false };
        if has_log {
            let unread = sent_at..=sent_at + MINUTE;
            return mentions.iter().any(|(at, fires)| !fires && unread.contains(at));
        }
        let failed = requests(failed_requests(world), self.name);
        failed.iter().any(|&(at, fires)| fires && (at..at + GROUP_INTERVAL).contains(&sent_at))
    }

    /// Returns true if an Alertmanager has lost the log entry that ended the alert's last incident.
    pub(super) fn has_stale_log(&self, world: &World) -> bool {
        let hash = alert_hash(&labels_of(self.name));
        let lost_at =
            world.alertmanagers.iter().filter_map(|it| it.revived_at.get(&hash).copied()).max();
        let last_page =
            self.at_pager(world).into_iter().rfind(|(at, fires)| *fires && *at < self.began_at);
        last_page.is_some_and(|(at, _)| lost_at.map(second) > Some(at))
    }

    pub(super) fn at_pager(&self, world: &World) -> Vec<(u64, bool)> {
        mentions(world.alertmanagers.iter().flat_map(|it| &it.sim.sent), self.name)
    }

    pub(super) fn at_backup(&self, world: &World) -> Vec<(u64, bool)> {
        mentions(world.sidecar.sent.iter(), self.name)
    }

    /// When a pager last got a message about any alert, before this firing began.
    pub(super) fn last_delivery_before(&self, world: &World) -> Option<u64> {
        let sent = world.alertmanagers.iter().flat_map(|it| &it.sim.sent);
        let pages =
            sent.filter(|it| it.is_confirmed && is_pager(&it.notification.integration.receiver));
        pages.map(|it| second(it.at)).filter(|at| *at < self.began_at).max()
    }

    /// Returns true if a fault can have changed its page or the evidence.
    pub(super) fn has_met_fault(&self, world: &World) -> bool {
        // A request is retried until the next flush, and then casts doubt for one deadline. A pager
        // counts as failing until it delivers.
        let delivered_at = self.last_delivery_before(world).unwrap_or(0);
        let since = delivered_at.min(self.began_at.saturating_sub(DEADLINE));
        let until = self.ended_at.unwrap_or_else(|| world.elapsed()) + LAG;
        let period = since.saturating_sub(GROUP_INTERVAL)..=until;
        let mut failures = undelivered_requests(world);
        self.disturbed_at.is_some()
            || failures.any(|it| period.contains(&second(it.at)))
            // A late page is requested after the firing's end.
            || self.sent_at(&mentions(failed_requests(world), self.name)).is_some()
    }

    /// Returns true if the backup was paged since the last check, and before the time that it showed.
    pub(super) fn was_paged_early(&self, world: &World) -> bool {
        let mut pages = self.at_backup(world);
        pages.retain(|(at, _)| at + CHECK_INTERVAL >= world.elapsed());
        // Only an Alertmanager that has returned can make the alert overdue.
        let has_outage_ended = self.was_unaccepted && world.is_overdue(self.name);
        !has_outage_ended && self.sent_at(&pages).is_some_and(|at| self.backup_at > Some(at + STEP))
    }

    pub(super) fn was_rejected(&self, world: &World) -> bool {
        let failed = mentions(failed_requests(world), self.name);
        self.was_due_in(&failed)
    }

    pub(super) fn has_timed_out(&self, world: &World) -> bool {
        let hung =
            hung_requests(world).filter(|it| second(it.at) + GROUP_INTERVAL < world.elapsed());
        self.was_due_in(&requests(hung, self.name))
    }

    fn was_due_in(&self, requests: &[(u64, bool)]) -> bool {
        let sent_at = self.sent_at(requests).filter(|at| self.ended_at.is_none_or(|end| *at < end));
        sent_at.is_some_and(|at| self.excused_at.is_none_or(|excused| excused + DEADLINE < at))
            && self.longest_due > GROUP_WAIT
    }
}
