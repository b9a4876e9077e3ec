//! The causes of harm that no sender could prevent, or that the design accepts. Each is recognized from
//! the script, and has an entry in Limits.

use std::ops::Range;

use super::checker::{Finding, GRACE, Harm, RESEND_TIME, Receiver, Story};
use super::script::{Kind, RESOLVE_TIMEOUT, Role, Source, VALIDITY};
use super::setup::{Own, Recipe};
use crate::engine::tests::world::{Condition, Disturbance, Episode, MINUTE, Part, Skew};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    BrokenPager,
    LostLog,
    MutedResolve,
    TocsinDown,
    DirectPath,
    ShortWithBackup,
    BetweenFlushes,
    UnseenFreeze,
    ShiftedMute,
    GraceMutes,
    LateInhibitor,
    Twins,
    OtherSender,
    StaleFlush,
    FlakyLink,
}

/// Each with the words that begin its entry.
const CAUSES: [(Cause, &str); 15] = [
    (Cause::BrokenPager, "Alertmanager accepts the alert, but pages no one"),
    (Cause::LostLog, "Alertmanager loses its notification log"),
    (Cause::MutedResolve, "The alert ends while Alertmanager mutes it"),
    (Cause::TocsinDown, "tocsin or its host is down"),
    (Cause::DirectPath, "Prometheus also sends to the Alertmanagers"),
    (Cause::ShortWithBackup, "The alert is too short"),
    (Cause::BetweenFlushes, "An alert starts and ends between two flushes"),
    (Cause::UnseenFreeze, "A freeze of Alertmanager goes unnoticed"),
    (Cause::ShiftedMute, "An outage shifts an alert"),
    (Cause::GraceMutes, "The grace keeps an inhibitor firing"),
    (Cause::LateInhibitor, "A late alert inhibits another sender's alerts"),
    (Cause::Twins, "Each Prometheus replica has its own tocsin"),
    (Cause::OtherSender, "Alertmanager is recovering from a fault"),
    (Cause::StaleFlush, "A replica sends a resolve after waiting for its turn"),
    (Cause::FlakyLink, "Only some requests get through in time"),
];

pub(super) fn cause_of(finding: &Finding<'_>) -> Option<Cause> {
    CAUSES.into_iter().map(|it| it.0).find(|cause| cause.explains(finding))
}

impl Cause {
    /// Otherwise a lost page is excused only if direct pushes lose it too.
    fn may_spare_direct_pushes(self, story: &Story<'_>, firing: &Range<u64>) -> bool {
        match self {
            Self::TocsinDown | Self::ShiftedMute | Self::GraceMutes | Self::LateInhibitor => true,
            // A few seconds decide whether it meets its flush.
            Self::ShortWithBackup => {
                firing.end - firing.start <= MINUTE || fits_between_flushes(story, firing)
            }
            // A resent event begins the group, which direct pushes leave to this alert.
            Self::DirectPath => {
                story.group().any(|it| {
                    !it.is_rule()
                        && it.firings[0].start < firing.start
                        && firing.end <= it.firings[0].end
                }) && ends_before_a_flush(story, firing)
            }
            // The pager has lost an earlier resolve, or has broken while the page was delayed.
            Self::BrokenPager => {
                firing.start >= story.script.ending
                    || delays_into_broken_pager(story, firing)
                    || is_broken_throughout(story, firing)
            }
            _ => false,
        }
    }

    fn explains(self, Finding { harm, at, story }: &Finding<'_>) -> bool {
        let (setup, source) = (&story.script.setup, story.source);
        let firing = story.firing_before(*at);
        let is_page = matches!(harm, Harm::LostPage | Harm::LatePage);
        let is_at_pager = story.receiver == Receiver::Pager;
        let faults =
            || story.faults(firing.start.saturating_sub(story.recovery()), *at.max(&firing.end));

        if *harm == Harm::LostPage && is_at_pager && !self.may_spare_direct_pushes(story, firing) {
            let ending = story.script.ending;
            let window = firing.start..if *at < ending { ending } else { u64::MAX };
            if story.direct.page_in(&window).is_some() {
                return false;
            }
        }

        match self {
            Self::BrokenPager => {
                is_at_pager
                    && !matches!(harm, Harm::Crossed | Harm::FedSwitch)
                    && !(is_page && setup.own == Own::Backup)
                    && story.script.episodes.iter().any(|it| it.disturbance.part() == Part::Pager)
            }
            Self::LostLog => {
                *harm == Harm::OpenIncident
                    && is_at_pager
                    && story.faults(0, *at).any(|it| loses_log(story, it))
            }
            Self::MutedResolve => {
                *harm == Harm::OpenIncident
                    && is_at_pager
                    && story.group().any(|it| ends_muted(story, it))
            }
            Self::TocsinDown => {
                let is_stored = (source.kind == Kind::Job
                    || (source.is_rule() && setup.has_grace()))
                    && is_at_pager
                    && setup.own != Own::Backup;
                (*harm == Harm::FalseResolve || (is_page && !is_stored))
                    && faults().any(|it| it.disturbance.downtime().is_some())
            }
            Self::DirectPath => {
                is_page
                    && is_at_pager
                    && setup.recipe == Recipe::Beside
                    && source.is_rule()
                    && faults().next().is_some()
            }
            Self::ShortWithBackup => {
                is_page
                    && setup.own == Own::Backup
                    && firing.end - firing.start <= 6 * MINUTE
                    && faults().next().is_some()
            }
            Self::BetweenFlushes => is_page && may_miss_flushes(story, firing),
            Self::UnseenFreeze => is_page && is_at_pager && ends_in_unseen_freeze(story, firing),
            Self::ShiftedMute => is_page && has_shifted_mute(story, firing),
            Self::GraceMutes => is_page && source.role == Role::Target && grace_may_mute(story),
            Self::LateInhibitor => {
                // Only the first tocsin of a pair gets the events, and both get the rules.
                let is_late = |it: &Source| {
                    it.is_rule()
                        && story
                            .faults(it.firings[0].start, it.firings[0].end + MINUTE)
                            .next()
                            .is_some()
                };
                is_page
                    && setup.recipe == Recipe::Pair
                    && source.role == Role::Target
                    && !source.is_rule()
                    && inhibitors(story).any(is_late)
            }
            Self::Twins => {
                // Each ends its late alert at another time.
                *harm == Harm::Reopened
                    && setup.recipe == Recipe::Pair
                    && source.is_rule()
                    && source.role == Role::Target
                    && story.faults(firing.start, firing.end).next().is_some()
            }
            Self::FlakyLink => {
                let recent = story.faults(at.saturating_sub(VALIDITY + story.recovery()), *at);
                let links =
                    Vec::from_iter(recent.filter(|it| it.disturbance.condition().is_some()));
                let is_delayed =
                    links.iter().any(|it| it.disturbance == Disturbance::Link(Condition::Delayed));
                *harm == Harm::FalseResolve && is_at_pager && (is_delayed || links.len() > 1)
            }
            Self::StaleFlush => {
                is_at_pager
                    && match harm {
                        Harm::FalseResolve => arrives_during_a_wait(story, *at),
                        Harm::Reopened => times_out_during_a_wait(story, *at),
                        _ => false,
                    }
            }
            Self::OtherSender => {
                let has_restart =
                    story.script.periods_of(Disturbance::RuleEngineRestart).next().is_some();
                let is_awaited = source.is_rule()
                    && (setup.recipe == Recipe::Beside || (has_restart && !setup.has_grace()));
                *harm == Harm::FalseResolve
                    && (source.kind == Kind::Bypass || is_awaited)
                    && story.group().count() > 1
                    && story.faults(at.saturating_sub(story.recovery()), *at).next().is_some()
            }
        }
    }
}

fn delays_into_broken_pager(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let is_pager = |it: &Episode| it.disturbance.part() == Part::Pager;
    let mut delays = story.faults(firing.start, firing.end).filter(|it| !is_pager(it));
    delays.any(|it| story.faults(it.period.end, it.period.end + story.recovery()).any(is_pager))
}

/// Direct pushes then page only if a slow clock hides their resolve.
fn is_broken_throughout(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let first_flush = firing.start + story.script.setup.group_wait;
    story.faults(first_flush, first_flush).any(|it| {
        it.disturbance.part() == Part::Pager && it.replica.is_none() && it.period.end >= firing.end
    })
}

/// Returns true if less than `group_interval` of the firing is left after a fault and a resend.
fn ends_before_a_flush(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let back_at = story.faults(firing.start, firing.end).map(|it| it.period.end).max();
    back_at.is_some_and(|at| firing.end < at + RESEND_TIME + story.script.setup.group_interval)
}

/// A replica that is killed gets its log back only from a peer that has kept running.
fn loses_log(story: &Story<'_>, fault: &Episode) -> bool {
    let has_peer = fault.replica.is_some() && story.script.setup.is_clustered;
    fault.disturbance == Disturbance::Crash && (!has_peer || story.script.episodes.len() > 1)
}

/// Returns true if a fault has delayed the alert into the time between a replica's flush and its turn `at`.
fn arrives_during_a_wait(story: &Story<'_>, at: u64) -> bool {
    let (setup, firing) = (&story.script.setup, story.firing_before(at));
    let wait = at.saturating_sub(setup.peer_wait() + 1)..=at;
    let page = story.received.page_in(&(firing.start..at));
    setup.replicas > 1
        && story.faults(firing.start, at).next().is_some()
        && page.is_some_and(|it| wait.contains(&it.at))
}

/// Returns true if a peer has resolved a removed rule's alert between a replica's flush and its turn `at`.
fn times_out_during_a_wait(story: &Story<'_>, at: u64) -> bool {
    let wait = at.saturating_sub(story.script.setup.peer_wait())..at;
    story.script.removal(story.source).is_some()
        && story.received.closings().any(|it| wait.contains(&it.at))
}

/// Returns true if a freeze lasts from before a flush until after its end, and no request of
/// tocsin's need time out.
fn ends_in_unseen_freeze(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let is_unseen = |freeze: &Range<u64>| {
        let mut faults = story.faults(freeze.start, freeze.start);
        freeze.end - freeze.start < MINUTE / 2
            || faults.any(|it| it.disturbance.downtime().is_some() && freeze.end <= it.period.end)
    };
    story.faults(firing.end, firing.end).any(|it| {
        matches!(it.disturbance, Disturbance::Freeze(_))
            && it.period.start <= firing.start + story.script.setup.group_interval
            && is_unseen(&it.period)
    })
}

fn inhibitors<'a>(story: &Story<'a>) -> impl Iterator<Item = &'a Source> + use<'a> {
    story.script.sources.iter().filter(|it| it.role == Role::Inhibitor)
}

/// Returns true if a silence, or an inhibitor that really fires, may cover the flush of a resolve.
fn ends_muted(story: &Story<'_>, source: &Source) -> bool {
    story.script.truth(source).iter().any(|firing| {
        // It may time out instead, and a fault may delay either end.
        let timeout = if story.script.removal(source).is_some()
            || story.faults(0, firing.end).next().is_some()
        {
            GRACE + VALIDITY
        } else {
            0
        };
        let delayed =
            story.faults(firing.end, firing.end + story.recovery()).map(|it| it.period.end).max();
        let flush = firing.end..delayed.unwrap_or(0).max(firing.end + timeout) + story.recovery();
        match source.role {
            Role::Silenced { until } => flush.start < until,
            Role::Target => inhibitors(story).flat_map(|it| &it.firings).any(|it| {
                // tocsin cannot pass the inhibitor's resolve on while it is down.
                let down =
                    story.faults(it.end, it.end).filter(|it| it.disturbance.downtime().is_some());
                let end = down.map(|it| it.period.end).fold(it.end, u64::max);
                it.start <= flush.end && flush.start <= end && it.start < story.script.ending
            }),
            _ => false,
        }
    })
}

fn unmuted_at(story: &Story<'_>, firing: &Range<u64>) -> u64 {
    match story.source.role {
        Role::Silenced { until } => until.max(firing.start),
        _ => firing.start,
    }
}

/// Returns true if no flush of its group, or no turn of a replica, need fall within this firing.
fn fits_between_flushes(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let (setup, unmuted_at) = (&story.script.setup, unmuted_at(story, firing));
    let has_begun = |it: &Source| it.firings[0].start < unmuted_at;
    let wait = if story.group().any(has_begun) { setup.group_interval } else { setup.group_wait };
    firing.end.saturating_sub(unmuted_at) <= wait + setup.peer_wait()
}

/// Returns true if a fault has moved those flushes.
fn may_miss_flushes(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let (setup, unmuted_at) = (&story.script.setup, unmuted_at(story, firing));
    // tocsin delivers it late only if it has seen every replica fail.
    let is_unseen = |it: &Episode| {
        it.replica.is_some()
            || it.period.end <= unmuted_at
            || it.period.is_empty()
            || it.disturbance.only_hides_evidence()
            || it.disturbance.condition().is_some_and(|it| !it.fails_pushes())
            || matches!(it.disturbance.part(), Part::RuleEngine | Part::Pager)
    };
    let mut faults = story.faults(0, firing.end).peekable();
    let is_moved = faults.peek().is_some() || matches!(setup.skew, Skew::Behind(_));
    fits_between_flushes(story, firing) && is_moved && faults.all(is_unseen)
}

/// Returns true if a fault delays the alert into a mute, or an inhibitor's end beyond the alert's.
fn has_shifted_mute(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let shifts = |it: &Source| {
        let own = &it.firings[0];
        let is_open_ended = matches!(it.kind, Kind::OpenEnded { .. });
        story.faults(own.start.min(firing.start), own.end.max(firing.end)).any(|fault| {
            let is_live =
                own.start <= fault.period.end + story.recovery() && fault.period.end <= own.end;
            let misses_end =
                fault.disturbance.downtime().is_some() && fault.period.contains(&own.end);
            // The link reorders the inhibitor's firing and its resolve, and no target is ever late.
            let is_revived = fault.disturbance == Disturbance::Link(Condition::Delayed)
                && fault.period.contains(&own.end)
                && story.script.setup.recipe == Recipe::Beside
                && story.source.is_rule();
            is_live
                || misses_end
                || is_revived
                || (is_open_ended
                    && firing.start < fault.period.end + story.recovery() + RESOLVE_TIMEOUT)
        })
    };
    story.source.role == Role::Target && inhibitors(story).any(shifts)
}

/// Returns true if an inhibitor's rule has gone silent where tocsin cannot see that it has ended.
fn grace_may_mute(story: &Story<'_>) -> bool {
    let (script, setup) = (story.script, &story.script.setup);
    let has_restart = script.periods_of(Disturbance::RuleEngineRestart).next().is_some();
    let is_blind = !setup.is_polled() || script.episodes.len() > 1;
    (setup.has_grace() || story.receiver == Receiver::Local)
        && inhibitors(story)
            .any(|it| it.is_rule() && (has_restart || (is_blind && script.removal(it).is_some())))
}

#[test]
fn each_cause_has_an_entry_in_limits() {
    let limits = include_str!("../../../../../docs/limitations.md");
    let missing = CAUSES.iter().filter(|(_, entry)| !limits.contains(entry));
    assert_eq!(Vec::from_iter(missing), [] as [&(Cause, &str); 0]);
}
