//! Tests the checker: changes what the pager got, one harm at a time, and asks it again.

use std::collections::BTreeMap;

use super::cases::script;
use super::checker::{Harm, Receiver, Story, check};
use super::exemptions::cause_of;
use super::run::{Message, Observed, observe};
use super::script::{Role, Script, Source};
use super::setup::Own;
use crate::seeds;

/// A message that says only this of the alert.
fn message(source: &Source, at: u64, fires: bool) -> Message {
    let (tenant, alerts) = (source.tenant, BTreeMap::from([(source.name.clone(), fires)]));
    Message { at, flushed_at: at, tenant, group: source.group.clone(), alerts }
}

/// Returns false if this alert offers no chance for that harm.
fn tamper(harm: Harm, story: &Story<'_>, changed: &mut Observed) -> bool {
    let (source, ending, played) = (story.source, story.script.ending, &mut changed.tocsin);
    let Some(page) = story.received.page_in(&(0..ending)) else { return false };
    let is_first_act = |it: &Message| it.group == source.group && it.at < ending;
    match harm {
        Harm::LostPage => {
            played.pager.retain(|it| !is_first_act(it));
            played.backup.clear();
            played.missed.clear();
            return story.reference.page_in(&(0..ending)).is_some();
        }
        Harm::OpenIncident => played.pager.retain(|it| !is_first_act(it) || it.at <= page.at),
        Harm::FalseResolve if page.at + 2 < story.firings[0].end => {
            played
                .pager
                .extend([message(source, page.at + 1, false), message(source, page.at + 2, true)]);
        }
        Harm::Reopened => {
            let flaps = (1..=4).rev().map(|it| message(source, ending - it, it % 2 == 0));
            played.pager.extend(flaps);
        }
        Harm::Crossed => {
            played.pager.push(Message { tenant: Some("other"), ..message(source, page.at, true) })
        }
        Harm::NeedlessBackupPage if story.script.setup.own == Own::Backup => {
            played
                .backup
                .extend([message(source, ending + 40, true), message(source, ending + 100, false)]);
        }
        _ => return false,
    }
    played.pager.sort_by_key(|it| it.at);
    true
}

/// Whether the checker finds a harm, and whether no exemption covers it.
fn catches(script: &Script, source: &Source, changed: &Observed) -> [bool; 2] {
    let mut findings = check(script, changed);
    findings.retain(|it| it.story.source.name == source.name);
    [!findings.is_empty(), findings.iter().any(|it| cause_of(it).is_none())]
}

#[test]
fn the_checker_finds_most_harms_that_are_put_in() {
    use Harm::{Crossed, FalseResolve, LostPage, NeedlessBackupPage, OpenIncident, Reopened};
    let harms = [LostPage, FalseResolve, OpenIncident, Reopened, Crossed, NeedlessBackupPage];

    // By harm: how often it was tried, found, and found without an exemption.
    let mut tallies = BTreeMap::<Harm, [usize; 3]>::new();
    // The first has a backup.
    for script in seeds::up_to(48).map(|index| script(8 + index * 277)) {
        let observed = observe(&script);
        for (source, harm) in script.sources.iter().flat_map(|it| harms.map(|harm| (it, harm))) {
            let (story, mut changed) =
                (Story::new(&script, &observed, source, Receiver::Pager), observed.clone());
            if source.role != Role::Switch && tamper(harm, &story, &mut changed) {
                let [is_found, is_unexcused] = catches(&script, source, &changed);
                let counts = tallies.entry(harm).or_default().iter_mut();
                counts
                    .zip([true, is_found, is_unexcused])
                    .for_each(|(sum, it)| *sum += usize::from(it));
            }
        }
    }

    assert_eq!(tallies.len(), harms.len(), "{tallies:?}");
    assert!(tallies.values().all(|[tried, _, unexcused]| unexcused * 2 > *tried), "{tallies:?}");
    if !seeds::is_sample() {
        let [tried, found, unexcused] = tallies[&LostPage];
        assert!(found * 10 >= tried * 9 && unexcused * 3 >= tried * 2, "{tallies:?}");
    }
}
