//! The causes of harm that no sender could prevent, or that the design accepts. Each is recognized from
//! the script, and has an entry in Limits. It excuses only the harms that this entry names, and only
//! if it overlaps them in time.

use std::ops::Range;

use super::checker::{Finding, GRACE, Harm, RESEND_TIME, Receiver, Story};
use super::rule_engine::RESOLVED_RETENTION;
use super::script::{Kind, RESOLVE_TIMEOUT, Role, Source, VALIDITY};
use super::senders::REPEAT_INTERVAL;
use super::setup::Recipe;
use crate::engine::tests::world::{
    Condition, DEADLINE, Disturbance, Episode, MINUTE, Part, SAVE_INTERVAL, Skew,
};

/// tocsin assumes this delay if Alertmanager's metrics do not show it.
const ASSUMED_START_DELAY: u64 = 2 * MINUTE;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    BrokenPager,
    FailedResolve,
    LostLog,
    OldLog,
    LostSilence,
    CollectedTimeout,
    SlowClock,
    MutedResolve,
    TocsinDown,
    OutlastedValidity,
    ShortWithBackup,
    BetweenFlushes,
    UnseenFreeze,
    UnseenRestart,
    HiddenStartDelay,
    ShiftedMute,
    GraceMutes,
    LateInhibitor,
    Twins,
    OtherSender,
    StaleFlush,
    FlakyLink,
}

const PAGE: &[Harm] = &[Harm::LostPage, Harm::LatePage];
/// An incident that stays open also swallows the next page.
const OPEN: &[Harm] = &[Harm::OpenIncident, Harm::LostPage];

/// Each with the harms that it may excuse, and the words that begin its entry.
const CAUSES: [(Cause, &[Harm], &str); 22] = [
    (Cause::BrokenPager, PAGE, "Alertmanager accepts the alert, but pages no one"),
    (Cause::FailedResolve, OPEN, "The pager fails during a page or its resolve"),
    (Cause::LostLog, OPEN, "Alertmanager loses its notification log"),
    (Cause::OldLog, PAGE, "A killed Alertmanager restores an old notification log"),
    (Cause::LostSilence, &[Harm::NeedlessPage], "A killed Alertmanager loses its newest silences"),
    (Cause::CollectedTimeout, OPEN, "Alertmanager is reloaded just after an alert has timed out"),
    (Cause::SlowClock, OPEN, "Alertmanager's clock is behind"),
    (Cause::MutedResolve, OPEN, "The alert ends while Alertmanager mutes it"),
    (
        Cause::TocsinDown,
        &[Harm::LostPage, Harm::LatePage, Harm::FalseResolve],
        "tocsin is down, or rejects the pushes",
    ),
    (Cause::OutlastedValidity, &[Harm::FalseResolve], "A rule engine's pushes stop for 19m"),
    (Cause::ShortWithBackup, PAGE, "The alert is too short"),
    (Cause::BetweenFlushes, &[Harm::LostPage], "An alert starts and ends between two flushes"),
    (Cause::UnseenFreeze, PAGE, "A freeze of Alertmanager goes unnoticed"),
    (Cause::UnseenRestart, PAGE, "Alertmanager restarts while tocsin cannot read its status"),
    (Cause::HiddenStartDelay, PAGE, "Alertmanager's start delay is over 2m"),
    (Cause::ShiftedMute, PAGE, "An outage shifts an alert"),
    (Cause::GraceMutes, PAGE, "The grace keeps an inhibitor firing"),
    (Cause::LateInhibitor, PAGE, "A late alert inhibits another sender's alerts"),
    (Cause::Twins, &[Harm::Reopened], "Each Prometheus replica has its own tocsin"),
    (Cause::OtherSender, &[Harm::FalseResolve], "Alertmanager is recovering from a fault"),
    (
        Cause::StaleFlush,
        &[Harm::FalseResolve, Harm::Reopened],
        "A replica sends a resolve after waiting for its turn",
    ),
    (Cause::FlakyLink, &[Harm::FalseResolve], "Only some requests get through in time"),
];

pub(super) fn cause_of(finding: &Finding<'_>) -> Option<Cause> {
    let named = CAUSES.into_iter().filter(|(_, harms, _)| harms.contains(&finding.harm));
    named.map(|it| it.0).find(|cause| cause.excuses(finding))
}

impl Cause {
    fn excuses(self, Finding { harm, at, story }: &Finding<'_>) -> bool {
        let (ending, pager) = (story.script.ending, story.at(Receiver::Pager));
        if story.receiver == Receiver::Local {
            return matches!(
                self,
                Self::TocsinDown
                    | Self::OutlastedValidity
                    | Self::BetweenFlushes
                    | Self::ShiftedMute
                    | Self::GraceMutes
            ) && self.explains(*harm, *at, story);
        }

        let leaves_open = CAUSES.iter().any(|it| it.0 == self && it.1 == OPEN);
        if *harm == Harm::LostPage && leaves_open {
            let is_swallowed = *at > ending && pager.received.is_open_at(ending);
            return is_swallowed && self.explains(Harm::OpenIncident, ending, &pager);
        }
        if *harm == Harm::LostPage && !self.may_spare_direct_pushes(story, story.firing_before(*at))
        {
            let window =
                story.firing_before(*at).start..if *at < ending { ending } else { u64::MAX };
            if pager.direct.page_in(&window).is_some() {
                return false;
            }
        }
        self.explains(*harm, *at, story)
    }

    /// Otherwise a lost page is excused only if direct pushes lose it too.
    fn may_spare_direct_pushes(self, story: &Story<'_>, firing: &Range<u64>) -> bool {
        match self {
            Self::TocsinDown | Self::ShiftedMute | Self::GraceMutes | Self::LateInhibitor => true,
            // The refill of a restarted Alertmanager starts the flushes of a group.
            Self::BetweenFlushes => {
                let from = firing.start.saturating_sub(story.recovery());
                story.faults(from, firing.start).any(|it| it.disturbance.restarts_alertmanager())
            }
            Self::BrokenPager => {
                delays_into_broken_pager(story, firing) || is_broken_throughout(story, firing)
            }
            _ => false,
        }
    }

    fn explains(self, harm: Harm, at: u64, story: &Story<'_>) -> bool {
        let (firing, is_at_pager) = (story.firing_before(at), story.receiver == Receiver::Pager);
        match self {
            Self::BrokenPager => is_at_pager && meets_broken_pager(story, firing),
            Self::FailedResolve => is_at_pager && may_fail_resolve(story, firing),
            Self::LostLog => is_at_pager && loses_page_from_log(story, at),
            Self::OldLog => restores_page_to_log(story, firing),
            Self::LostSilence => {
                matches!(story.source.role, Role::Silenced { .. })
                    && crashes(story, 0, at).next().is_some()
            }
            Self::CollectedTimeout => is_at_pager && times_out_before_reload(story, firing),
            Self::SlowClock => is_at_pager && pages_for_a_resolve(story, at),
            Self::MutedResolve => {
                let may_differ =
                    story.direct.is_open_at(at) || story.faults(0, at).next().is_some();
                is_at_pager && may_differ && story.group().any(|it| ends_muted(story, it))
            }
            // The resolve is that of the previous firing.
            Self::TocsinDown if harm == Harm::FalseResolve => {
                let mut faults = story.faults(firing.start, firing.start);
                story.firings[0].end < firing.start
                    && faults.any(|it| {
                        hides_pushes(it, story.source) && at <= it.period.end + story.recovery()
                    })
            }
            Self::TocsinDown => is_hidden_from_tocsin(story, firing),
            Self::OutlastedValidity => outlasts_validity(story, at),
            Self::ShortWithBackup => {
                story.receiver == Receiver::Backup
                    && may_end_unreported(story, firing)
                    && meets_broken_pager(story, firing)
            }
            Self::BetweenFlushes => may_miss_flushes(story, firing),
            Self::UnseenFreeze => ends_in_unseen_freeze(story, firing),
            Self::UnseenRestart => meets_unseen_restart(story, firing),
            Self::HiddenStartDelay => ends_in_hidden_start_delay(story, firing),
            Self::ShiftedMute => has_shifted_mute(story, firing),
            Self::GraceMutes => story.source.role == Role::Target && grace_may_mute(story),
            Self::LateInhibitor => has_late_inhibitor_at_twin(story),
            Self::Twins => {
                // Each ends its late alert at another time, or passes on its own rule engine's resolves.
                story.script.setup.recipe == Recipe::Pair
                    && story.source.is_rule()
                    && story.observed.tocsin.sent_late.contains(&story.source.name)
                    && story.faults(firing.start, firing.end).next().is_some()
            }
            Self::FlakyLink => is_at_pager && has_flaky_link(story, at),
            Self::StaleFlush if harm == Harm::Reopened => {
                is_at_pager && closes_during_a_wait(story, at)
            }
            Self::StaleFlush => is_at_pager && arrives_during_a_wait(story, at),
            Self::OtherSender => is_at_pager && awaits_other_sender(story, at),
        }
    }
}

fn is_pager(fault: &Episode) -> bool {
    fault.disturbance.part() == Part::Pager
}

/// Returns true if the fault can keep a push from Alertmanager, or make it lose one.
fn delays_alerts(fault: &Episode) -> bool {
    let what = fault.disturbance;
    let is_harmless = matches!(what, Disturbance::Link(Condition::Slow) | Disturbance::SmallQueues);
    !(is_harmless || what.only_hides_evidence() || is_pager(fault))
}

/// When the faults that follow each other from this time on have all ended, and tocsin has recovered.
fn recovered_at(story: &Story<'_>, from: u64) -> u64 {
    let after = |at: u64| at + story.script.setup.start_delay + story.recovery();
    let mut faults = Vec::from_iter(story.script.episodes.iter().filter(|it| delays_alerts(it)));
    faults.sort_by_key(|it| it.period.start);
    let extend = |until: u64, it: &Episode| {
        if it.period.start <= until { until.max(after(it.period.end)) } else { until }
    };
    faults.into_iter().fold(from + story.script.setup.group_interval, extend)
}

fn meets_broken_pager(story: &Story<'_>, firing: &Range<u64>) -> bool {
    story.faults(firing.start, firing.end + story.script.setup.peer_wait()).any(is_pager)
        || delays_into_broken_pager(story, firing)
}

fn delays_into_broken_pager(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let delays = story.faults(firing.start.saturating_sub(story.recovery()), firing.end);
    let mut delays = delays.filter(|it| delays_alerts(it));
    delays.any(|it| story.faults(it.period.end, recovered_at(story, it.period.end)).any(is_pager))
}

/// Direct pushes then page only if a slow clock hides their resolve.
fn is_broken_throughout(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let first_flush = firing.start + story.script.setup.group_wait;
    story
        .faults(first_flush, first_flush)
        .any(|it| is_pager(it) && it.replica.is_none() && it.period.end >= firing.end)
}

/// Alertmanager retries a resolve, unless it loses the alert meanwhile.
fn may_fail_resolve(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let forgets = |it: &Episode| {
        it.disturbance.restarts_alertmanager() || it.disturbance == Disturbance::Reload
    };
    let flushed_at = recovered_at(story, firing.end);
    let mut failures = story.faults(firing.end, flushed_at).filter(|it| is_pager(it));
    failures.any(|it| story.faults(it.period.start, it.period.end + story.recovery()).any(forgets))
}

/// The kills after which no peer that has kept running gives the replica its log back.
fn crashes<'a>(story: &Story<'a>, from: u64, until: u64) -> impl Iterator<Item = &'a Episode> {
    story.faults(from, until).filter(|crash| {
        let mut others = story.faults(crash.period.end, crash.period.end).filter(|it| it != crash);
        let has_peer = crash.replica.is_some()
            && story.script.setup.is_clustered
            && !others.any(|it| it.disturbance.isolates());
        crash.disturbance == Disturbance::Crash && !has_peer
    })
}

/// Returns true if a page of the group had yet to be saved when Alertmanager was killed.
fn loses_page_from_log(story: &Story<'_>, at: u64) -> bool {
    let mut pages = story.received.pages().filter(|it| it.at < at);
    pages.any(|it| crashes(story, it.at, it.at + SAVE_INTERVAL.as_secs()).next().is_some())
}

/// Returns true if the previous firing's resolve had yet to be saved when Alertmanager was killed, and
/// tocsin could not repeat it before this firing without risking a false resolve.
fn restores_page_to_log(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let pager = story.at(Receiver::Pager);
    let mut closings =
        pager.received.closings().filter(|it| it.at <= firing.start + story.recovery());
    closings.any(|closing| {
        let mut crashes = crashes(story, closing.at, closing.at + SAVE_INTERVAL.as_secs());
        crashes.any(|crash| {
            // No firing waits for a status, without which tocsin does not know of the restart.
            let is_unknown = story
                .faults(crash.period.end, crash.period.end)
                .any(|it| hides_status(it) && firing.start <= it.period.end);
            // tocsin knows of the flush only once the process has responded a hold after the resolve.
            let ended_at = story.firing_before(firing.start).end;
            let hides_flush =
                crash.period.start <= ended_at + story.script.setup.group_interval + MINUTE;
            firing.start <= crash.period.start
                || story.source.role != Role::Plain
                || is_unknown
                || hides_flush
        })
    })
}

/// Alertmanager then rebuilds the group without the alert, which no sender resolves.
fn times_out_before_reload(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let times_out = |it: &Source| {
        matches!(it.kind, Kind::Expiring { .. } | Kind::OpenEnded { is_resolved: false })
            || story.script.removal(it).is_some()
    };
    let mut faults = story.faults(firing.end, recovered_at(story, firing.end + GRACE + VALIDITY));
    story.group().any(times_out) && faults.any(|it| it.disturbance == Disturbance::Reload)
}

/// Returns true if tocsin has forwarded only the firing's resolve, which has paged before a restart.
fn pages_for_a_resolve(story: &Story<'_>, at: u64) -> bool {
    let firing = story.firing_before(at);
    let mut restarts = story.faults(firing.end, firing.end + story.recovery());
    matches!(story.script.setup.skew, Skew::Behind(_))
        && story.direct.is_open_at(at)
        && story.faults(firing.start, firing.start).any(|it| hides_pushes(it, story.source))
        && restarts.any(|it| it.disturbance.restarts_alertmanager())
}

fn hides_status(fault: &Episode) -> bool {
    matches!(fault.disturbance, Disturbance::Freeze(_))
        || fault.disturbance.condition().is_some_and(Condition::fails_reads)
}

fn hides_pushes(fault: &Episode, source: &Source) -> bool {
    fault.disturbance.downtime().is_some()
        || (fault.disturbance == Disturbance::RejectedPushes && source.is_rule())
}

/// Alertmanager gets a job's stored result and an only path's missed firing late. The local routes do not.
fn is_hidden_from_tocsin(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let source = story.source;
    let is_late = source.kind == Kind::Job || (source.is_rule() && story.script.setup.has_grace());
    (story.receiver == Receiver::Local || !is_late)
        && story.faults(firing.start, firing.end).any(|it| hides_pushes(it, source))
}

/// Returns true if no push has reached Alertmanager for as long as the last one was valid.
fn outlasts_validity(story: &Story<'_>, at: u64) -> bool {
    let (setup, source) = (&story.script.setup, story.source);
    let has_grace = setup.has_grace() || story.receiver == Receiver::Local;
    let (validity, resend) = match source.kind {
        Kind::Rule { .. } => (VALIDITY + if has_grace { GRACE } else { 0 }, RESEND_TIME / 2),
        Kind::OpenEnded { .. } => (RESOLVE_TIMEOUT, REPEAT_INTERVAL),
        _ => return false,
    };

    // The last resend precedes the first fault, and the next one follows the last.
    let recent = story.faults(at.saturating_sub(validity + story.recovery()), at);
    let recent = Vec::from_iter(recent.filter(|it| delays_alerts(it)));
    let hold = if let Kind::Rule { hold } = source.kind { hold } else { 0 };
    let gap = |it: &&Episode| {
        let is_restart = it.disturbance == Disturbance::RuleEngineRestart;
        it.period.end - it.period.start + resend + if is_restart { hold } else { 0 }
    };
    recent.iter().any(|it| hides_pushes(it, source))
        && recent.iter().map(gap).sum::<u64>() + resend >= validity
}

fn ends_in_hidden_start_delay(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let setup = &story.script.setup;
    let restarts = story
        .faults(firing.start.saturating_sub(setup.start_delay), recovered_at(story, firing.end));
    let mut restarts = restarts.filter(|it| it.disturbance.restarts_alertmanager());
    let hides = |it: &Episode| {
        it.disturbance == Disturbance::UnreadableCounters
            || it.disturbance.condition().is_some_and(Condition::fails_reads)
    };
    setup.start_delay > ASSUMED_START_DELAY
        && restarts.any(|it| {
            setup.hides_start_delay
                || story.faults(it.period.end, it.period.end + setup.start_delay).any(hides)
        })
}

/// Only the first tocsin of a pair gets the events, and both get the rules.
fn has_late_inhibitor_at_twin(story: &Story<'_>) -> bool {
    let is_late = |it: &Source| {
        let firing = &it.firings[0];
        it.is_rule() && story.faults(firing.start, firing.end + MINUTE).any(delays_alerts)
    };
    story.script.setup.recipe == Recipe::Pair
        && story.source.role == Role::Target
        && !story.source.is_rule()
        && inhibitors(story).any(is_late)
}

/// Returns true if the link has applied requests late, or without a response.
fn has_flaky_link(story: &Story<'_>, at: u64) -> bool {
    let lets_some_through = |it: Condition| {
        matches!(it, Condition::Delayed | Condition::Overloaded | Condition::GatewayTimeout)
            || matches!(it, Condition::LosesResponses | Condition::FailsAfterApplying(_))
    };
    let recent = story.faults(at.saturating_sub(VALIDITY + story.recovery()), at);
    let links = Vec::from_iter(recent.filter_map(|it| it.disturbance.condition()));
    links.contains(&Condition::Delayed)
        || (links.len() > 1 && links.into_iter().any(lets_some_through))
}

/// Returns true if a restarted Alertmanager lacked this alert, which tocsin could not resend, when it
/// got a resolve that does not wait: a new one, or a rule engine's live resend.
fn awaits_other_sender(story: &Story<'_>, at: u64) -> bool {
    let (setup, source) = (&story.script.setup, story.source);
    let has_restart =
        story.faults(0, at).any(|it| it.disturbance == Disturbance::RuleEngineRestart);
    let is_awaited =
        source.is_rule() && (setup.recipe == Recipe::Beside || (has_restart && !setup.has_grace()));
    let recent = || story.faults(at.saturating_sub(story.recovery() + setup.start_delay), at);
    if is_awaited {
        return story.group().count() > 1 && recent().any(delays_alerts);
    }

    let has_news = |restart: &Episode| {
        let others = story.group().filter(|it| it.name != source.name);
        others.flat_map(|it| it.firings.iter().map(move |firing| (it, firing.end))).any(
            |(it, end)| {
                let resent_for = if it.is_rule() { RESOLVED_RETENTION } else { 0 };
                end <= at && restart.period.end <= end + resent_for
            },
        )
    };
    source.kind == Kind::Bypass
        && recent().any(|it| it.disturbance.restarts_alertmanager() && has_news(it))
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

/// Returns true if a peer has resolved a late or timed-out alert between a replica's flush and its turn `at`.
fn closes_during_a_wait(story: &Story<'_>, at: u64) -> bool {
    let mut openings = story.received.openings().filter(|it| it.at == at);
    openings.any(|opening| {
        story.received.closings().any(|it| (opening.flushed_at..at).contains(&it.at))
    })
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

/// Returns true if a short firing meets a restart that only the status would show.
fn meets_unseen_restart(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let hides = |it: &Episode| it.disturbance.condition().is_some_and(Condition::fails_reads);
    story.faults(firing.start, firing.end).any(|it| {
        it.disturbance.restarts_alertmanager()
            && firing.end <= it.period.end + story.recovery()
            && story.faults(it.period.end, it.period.end).any(hides)
    })
}

/// Returns true if the firing ends before the backup's deadline, and `PagesMissed` may lack the evidence.
fn may_end_unreported(story: &Story<'_>, firing: &Range<u64>) -> bool {
    let is_disturbed = story.faults(firing.start, firing.end + DEADLINE).any(|it| !is_pager(it));
    let lacks_evidence = !story.script.setup.is_clustered || is_disturbed;
    fits_between_flushes(story, firing)
        || (lacks_evidence && firing.end - unmuted_at(story, firing).min(firing.end) < DEADLINE)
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
            Role::Target => inhibitors(story)
                .flat_map(|it| it.firings.iter().map(move |firing| (it, firing)))
                .any(|(inhibitor, it)| {
                    // tocsin cannot pass the inhibitor's resolve on while it is down.
                    let down =
                        story.faults(it.end, it.end).filter(|fault| hides_pushes(fault, inhibitor));
                    // A rule engine that is down at that time sends no resolve either.
                    let mut restarts = story.script.periods_of(Disturbance::RuleEngineRestart);
                    let times_out = story.script.removal(inhibitor).is_some()
                        || (inhibitor.is_rule() && restarts.any(|down| down.contains(&it.end)));
                    let timeout = if times_out { GRACE + VALIDITY } else { 0 };
                    let end = down.map(|it| it.period.end).fold(it.end + timeout, u64::max);
                    it.start <= flush.end && flush.start <= end && it.start < story.script.ending
                }),
            _ => false,
        }
    })
}

/// From when the firing can page.
fn unmuted_at(story: &Story<'_>, firing: &Range<u64>) -> u64 {
    // A rule engine that was down at the start reports it after the rule's `for`.
    let mut restarts = story.script.periods_of(Disturbance::RuleEngineRestart);
    let start = match (story.source.kind, restarts.find(|it| it.contains(&firing.start))) {
        (Kind::Rule { hold }, Some(restart)) if story.script.setup.recipe != Recipe::Pair => {
            restart.end + hold
        }
        _ => firing.start,
    };
    match story.source.role {
        Role::Silenced { until } => until.max(start),
        _ => start,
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
        let faults = story.faults(own.start.min(firing.start), own.end.max(firing.end));
        faults.filter(|it| delays_alerts(it)).any(|fault| {
            let is_live =
                own.start <= fault.period.end + story.recovery() && fault.period.end <= own.end;
            let is_down = it.is_rule() && fault.disturbance == Disturbance::RuleEngineRestart;
            let misses_end =
                (is_down || hides_pushes(fault, it)) && fault.period.contains(&own.end);
            is_live
                || misses_end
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
    let may_miss_removal = !setup.is_polled || script.episodes.len() > 1;
    (setup.has_grace() || story.receiver == Receiver::Local)
        && inhibitors(story).any(|it| {
            it.is_rule() && (has_restart || (may_miss_removal && script.removal(it).is_some()))
        })
}

#[test]
fn each_cause_has_an_entry_in_limits() {
    let limits = include_str!("../../../../../docs/limitations.md");
    let missing = CAUSES.iter().filter(|(.., entry)| !limits.contains(entry));
    assert_eq!(Vec::from_iter(missing), [] as [&(Cause, &[Harm], &str); 0]);
}
