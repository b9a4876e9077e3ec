//! Tests the checker: changes what a run has shown, one harm at a time, and asks it again.

use std::collections::BTreeMap;

use super::cases::{SINGLES, script};
use super::checker::{Harm, Receiver, Story, check};
use super::exemptions::cause_of;
use super::run::{Message, Observed, Played, observe};
use super::sample;
use super::script::{Kind, Role, Script, Source, VALIDITY};
use super::setup::{Own, Recipe};
use crate::engine::tests::world::{Disturbance, Episode, MINUTE, Part};
use crate::seeds;

const HARMS: [Harm; 15] = [
    Harm::LostPage,
    Harm::LatePage,
    Harm::FalseResolve,
    Harm::GraceIgnored,
    Harm::LateResolve,
    Harm::OpenIncident,
    Harm::Reopened,
    Harm::Crossed,
    Harm::FedSwitch,
    Harm::NeedlessPage,
    Harm::NeedlessLateAlert,
    Harm::LackingAtReplica,
    Harm::LateBackupPage,
    Harm::NeedlessBackupPage,
    Harm::Lingering,
];

/// A message that says only this of the alert.
fn message(source: &Source, at: u64, fires: bool) -> Message {
    let (tenant, alerts) = (source.tenant, BTreeMap::from([(source.name.clone(), fires)]));
    Message { at, flushed_at: at, tenant, group: source.group.clone(), alerts }
}

/// Plants a harm that needs no earlier page. `None` if this alert offers no chance for it.
fn plant(harm: Harm, story: &Story<'_>, played: &mut Played) -> Option<()> {
    let (script, source, first) = (story.script, story.source, &story.firings[0]);
    let name = source.name.clone();
    match (harm, source.role) {
        (Harm::FedSwitch, Role::Switch) if script.setup.recipe != Recipe::Pair => {
            let mut deaths = script.periods_of(Disturbance::RuleEngineRestart);
            let death = deaths.find(|it| it.end - it.start > 2 * VALIDITY)?;
            played.switch.push(message(source, death.end - 1, true));
        }
        (_, Role::Switch) => return None,
        (Harm::NeedlessPage, Role::Silenced { until }) if until > script.end => {
            played.pager.push(message(source, first.start + 1, true));
        }
        (Harm::NeedlessLateAlert, _) if script.episodes.iter().all(|it| it.replica.is_some()) => {
            played.sent_late.insert(name);
        }
        (Harm::LackingAtReplica, _) if source.kind == Kind::Job => _ = played.lacking.insert(name),
        (Harm::Lingering, _) => _ = played.lingering.insert(name),
        (Harm::NeedlessBackupPage, _) if script.setup.own == Own::Backup => {
            let page = |at, fires| Message { group: name.clone(), ..message(source, at, fires) };
            played
                .backup
                .extend([page(script.ending + 40, true), page(script.ending + 100, false)]);
        }
        (Harm::LateBackupPage, Role::Plain)
            if script.episodes.iter().any(breaks_pager_for_long) =>
        {
            story.at(Receiver::Backup).received.page_in(first)?;
            played.backup.retain(|it| it.group != name);
        }
        _ => return plant_after_page(harm, story, &mut played.pager),
    }
    Some(())
}

fn plant_after_page(harm: Harm, story: &Story<'_>, pager: &mut Vec<Message>) -> Option<()> {
    let (script, source, ending) = (story.script, story.source, story.script.ending);
    story.due_pages().find(|(index, _)| *index == 0)?;
    let page = story.received.page_in(&(0..ending))?;
    let is_first_act = |it: &Message| it.group == source.group && it.at < ending;
    let has_grace = source.is_rule() && script.setup.has_grace() && script.episodes.len() == 1;

    match harm {
        Harm::LostPage => pager.retain(|it| !is_first_act(it)),
        Harm::LatePage => {
            pager.retain(|it| !is_first_act(it));
            pager.extend([message(source, ending - 2, true), message(source, ending - 1, false)]);
        }
        Harm::OpenIncident => pager.retain(|it| !is_first_act(it) || it.at <= page.at),
        Harm::LateResolve if script.setup.recipe == Recipe::PolledOnlyPath => {
            script.removal(source)?;
            pager.retain(|it| !is_first_act(it) || it.at <= page.at);
            pager.push(message(source, ending - 1, false));
        }
        Harm::FalseResolve | Harm::GraceIgnored if page.at + 2 < story.firings[0].end => {
            let is_covered =
                script.episodes.iter().all(|it| it.disturbance == Disturbance::RemovedRules);
            ((has_grace && is_covered) == (harm == Harm::GraceIgnored)).then_some(())?;
            pager.extend([message(source, page.at + 1, false), message(source, page.at + 2, true)]);
        }
        Harm::Reopened => {
            pager.extend((1..=4).rev().map(|it| message(source, ending - it, it % 2 == 0)));
        }
        Harm::Crossed => {
            pager.push(Message { tenant: Some("other"), ..message(source, page.at, true) })
        }
        _ => return None,
    }
    Some(())
}

fn breaks_pager_for_long(fault: &Episode) -> bool {
    let is_long = fault.period.end - fault.period.start > 15 * MINUTE;
    fault.disturbance.part() == Part::Pager && fault.replica.is_none() && is_long
}

/// By harm: how often it was planted, and how often the checker found it with no exemption.
fn catch_rates(scripts: impl Iterator<Item = Script>) -> BTreeMap<Harm, (usize, usize)> {
    let mut rates = BTreeMap::<_, (usize, usize)>::new();
    for script in scripts {
        let observed = observe(&script);
        for (source, harm) in script.sources.iter().flat_map(|it| HARMS.map(|harm| (it, harm))) {
            let (story, mut tocsin) =
                (Story::new(&script, &observed, source, Receiver::Pager), observed.tocsin.clone());
            if plant(harm, &story, &mut tocsin).is_none() {
                continue;
            }

            tocsin.pager.sort_by_key(|it| it.at);
            let changed = Observed { tocsin, ..observed.clone() };
            // Which of these two it is depends on the faults.
            let kind = |it| if it == Harm::GraceIgnored { Harm::FalseResolve } else { it };
            let is_caught = check(&script, &changed).iter().any(|it| {
                it.story.source.name == source.name
                    && kind(it.harm) == kind(harm)
                    && cause_of(it).is_none()
            });
            let (planted, caught) = rates.entry(harm).or_default();
            (*planted, *caught) = (*planted + 1, *caught + usize::from(is_caught));
        }
    }
    println!("planted and caught: {rates:?}");
    rates
}

fn singles(count: u32, is_wanted: impl Fn(&Script) -> bool) -> impl Iterator<Item = Script> {
    (0..SINGLES).rev().map(script).filter(is_wanted).take(seeds::count(count) as usize)
}

#[test]
fn without_a_fault_the_checker_catches_every_harm() {
    let rates = catch_rates(singles(10, |it| it.episodes.is_empty()));
    assert!(rates.contains_key(&Harm::LostPage));
    assert!(rates.values().all(|(planted, caught)| planted == caught), "{rates:?}");
    assert!(seeds::is_sample() || rates.len() == HARMS.len() - 4, "{rates:?}");
}

/// Four harms exist only beside a fault, so three of the scripts are chosen for them.
#[test]
fn with_faults_it_catches_each_kind_and_most_harms() {
    let has_only = |script: &Script, is_wanted: &dyn Fn(&Episode) -> bool| matches!(&script.episodes[..], [only] if is_wanted(only));
    let is_death = |it: &Episode| {
        it.disturbance == Disturbance::RuleEngineRestart
            && it.period.end - it.period.start > 2 * VALIDITY
    };
    let is_removal = |it: &Episode| it.disturbance == Disturbance::RemovedRules;
    let removes_firing = |script: &Script| {
        let was_firing = |it| script.removal(it).is_some_and(|at| it.firing_at(at.start).is_some());
        script.sources.iter().any(was_firing)
    };
    let is_early = |it: &Episode| breaks_pager_for_long(it) && it.period.start < 7 * MINUTE;
    let chosen = singles(1, |it| has_only(it, &is_death) && it.setup.recipe != Recipe::Pair)
        .chain(singles(2, |it| {
            has_only(it, &is_removal)
                && removes_firing(it)
                && it.setup.recipe == Recipe::PolledOnlyPath
        }))
        .chain(singles(2, |it| has_only(it, &is_early) && it.setup.own == Own::Backup));

    let rates = catch_rates(chosen.chain(sample(seeds::count(24)).map(script)));
    let (planted, caught) = rates.values().fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1));
    assert!(caught * 10 >= planted * 9, "{caught} of {planted}");
    if !seeds::is_sample() {
        assert!(HARMS.iter().all(|it| rates.get(it).is_some_and(|it| it.1 > 0)), "{rates:?}");
    }
}
