//! The faults of tocsin's that the search is expected to find, by cause. Each goes with its fix.

use super::checker::{Finding, Harm, Receiver};
use super::script::{Grouping, Kind};
use super::setup::{Own, Recipe};
use crate::engine::tests::world::Disturbance;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    OldLog,
    ReloadLosesResolve,
    RejectedPushes,
    SecondRestart,
    BackupHidesDowntime,
    BackupStopsLateDelivery,
    PollingStopsLateDelivery,
    RestartProlongsEvent,
    EmptyGroupBy,
    BackdatedResolve,
    OldResolve,
    StartDelay,
    GraceByName,
}

pub(super) fn fault_of(Finding { harm, at, story }: &Finding<'_>) -> Option<Fault> {
    let (script, setup, source) = (story.script, &story.script.setup, story.source);
    let has = |what| script.periods_of(what).next().is_some();
    let downtimes = script.episodes.iter().filter(|it| it.disturbance.downtime().is_some()).count();
    let is_missed = source.is_rule() && setup.has_grace();
    Some(match harm {
        Harm::LostPage if *at > script.ending && has(Disturbance::Crash) => Fault::OldLog,
        Harm::OpenIncident if has(Disturbance::Reload) => Fault::ReloadLosesResolve,
        Harm::LostPage if *at > script.ending && has(Disturbance::Reload) => {
            Fault::ReloadLosesResolve
        }
        Harm::LostPage | Harm::LatePage => match (setup.own, setup.recipe) {
            _ if is_missed && has(Disturbance::RejectedPushes) => Fault::RejectedPushes,
            (Own::Backup, _) if is_missed && downtimes > 0 => Fault::BackupHidesDowntime,
            (Own::Backup, _) => Fault::BackupStopsLateDelivery,
            (_, Recipe::Beside) if source.is_rule() => Fault::PollingStopsLateDelivery,
            _ if is_missed && downtimes > 1 => Fault::SecondRestart,
            _ if setup.start_delay > 0 => Fault::StartDelay,
            _ => return None,
        },
        Harm::LateResolve if story.receiver != Receiver::Pager && !source.is_rule() => {
            Fault::RestartProlongsEvent
        }
        Harm::LateResolve if source.alertname == "inhibitor" => Fault::GraceByName,
        Harm::FalseResolve if source.has_healthy_job => Fault::BackdatedResolve,
        Harm::FalseResolve if source.kind == Kind::Bypass => Fault::OldResolve,
        Harm::FalseResolve | Harm::GraceIgnored if source.grouping == Grouping::Pooled => {
            Fault::EmptyGroupBy
        }
        _ => return None,
    })
}
