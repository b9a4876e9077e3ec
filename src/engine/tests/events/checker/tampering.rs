//! Tests the checker: changes what the receivers got, one harm at a time, and asks it again.

use std::collections::BTreeMap;

use super::Verdict;
use super::story::{Notice, Notices, Story};
use crate::engine::tests::events::observed::Observed;
use crate::engine::tests::events::script::Script;
use crate::engine::tests::world::{Episode, MINUTE};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Harm {
    ErasedPage,
    ErasedResolve,
    FalseResolve,
    Reopening,
    NeedlessBackupPage,
}

#[derive(Debug, Default)]
pub(crate) struct Tally {
    pub(crate) tried: usize,
    pub(crate) excused: usize,
}

/// Tampers with the first alert of each sender.
pub(in crate::engine::tests::events) fn tamper(
    script: &Script,
    observed: &Observed,
    tallies: &mut BTreeMap<Harm, Tally>,
) {
    for sender in &script.senders {
        let story = Story::new(script, observed, sender, sender.alert_names().next().unwrap());
        for (harm, changed) in erased_pages(&story).into_iter().chain(other_harms(&story)) {
            let is_caught = changed.verdicts().iter().any(|it| matches!(it, Verdict::Violated(_)));
            let tally = tallies.entry(harm).or_default();
            tally.tried += 1;
            tally.excused += usize::from(!is_caught);
        }
    }
}

fn erased_pages<'a>(story: &Story<'a>) -> Vec<(Harm, Story<'a>)> {
    let mut all = Vec::new();
    for page in
        story.due_pages().iter().filter(|it| story.is_delivered(it) && !story.sender.is_direct)
    {
        let mut starts = story.sender.firings.iter().map(|it| it.pushes[0]);
        let until = starts.find(|at| *at > page.pushed_at).unwrap_or(u64::MAX);
        let is_erased = |it: &Notice| it.fires && (page.pushed_at..until).contains(&it.flushed_at);
        if story.pager.0.iter().chain(&story.backup.0).any(is_erased) {
            let mut changed = story.clone();
            changed.pager.0.retain(|it| !is_erased(it));
            changed.backup.0.retain(|it| !is_erased(it));
            all.push((Harm::ErasedPage, changed));
        }
    }
    all
}

fn other_harms<'a>(story: &Story<'a>) -> Vec<(Harm, Story<'a>)> {
    let (Some(page), Some(firing)) = (story.pager.pages().last(), story.sender.firings.last())
    else {
        return Vec::new();
    };
    let with_pager = |pager| Story { pager, ..story.clone() };
    let mut all = Vec::new();

    if story.sender.is_direct {
        for Episode { period, .. } in &story.script.faults {
            if story.pager.is_open_at(period.end) {
                all.push((
                    Harm::FalseResolve,
                    with_pager(with_blip(&story.pager, period.end + 10)),
                ));
            }
        }
        return all;
    }

    if let Some(closing) = story.pager.closings().find(|it| it.at > page.at) {
        all.push((Harm::Reopening, with_pager(with_blip(&story.pager, closing.at + MINUTE))));
        if firing.resolve.is_some() {
            let mut pager = story.pager.clone();
            pager.0.retain(|it| it.at <= page.at);
            all.push((Harm::ErasedResolve, with_pager(pager)));
        }
    }
    if story.script.has_backup && story.backup.0.is_empty() {
        let backup = with_blip(&story.backup, page.at + 3 * MINUTE);
        all.push((Harm::NeedlessBackupPage, Story { backup, ..story.clone() }));
    }
    all
}

/// Opens a closed incident, or closes an open one, for one second.
fn with_blip(notices: &Notices, at: u64) -> Notices {
    let (is_open, mut all) = (notices.is_open_at(at), notices.0.clone());
    for (at, fires) in [(at, !is_open), (at + 1, is_open)] {
        all.push(Notice { at, flushed_at: at, fires });
    }
    all.sort_by_key(|it| it.at);
    Notices(all)
}
