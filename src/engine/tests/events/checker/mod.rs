//! Judges a run by what the receivers got. It knows nothing of tocsin's decisions.
//!
//! An exemption stands for a documented limit. It applies only to a firing that a fault has
//! touched, and only for a bounded time after that fault.

mod deadline;
mod extra_pages;
mod pages;
mod resolves;
mod story;
pub(super) mod tampering;

use std::collections::{BTreeMap, BTreeSet};

use self::story::{Notices, Story};
use super::observed::Observed;
use super::script::Script;
use crate::engine::tests::world::MINUTE;

const GROUP_WAIT: u64 = 30;
const GROUP_INTERVAL: u64 = 5 * MINUTE;
/// How long the second replica waits for its turn.
const PEER_WAIT: u64 = 15;
/// How long tocsin may take to find that a fault has ended.
const RECONNECT: u64 = 35;
/// Within this time, Prometheus resends what fires.
const RESEND_TIME: u64 = 2 * MINUTE + 30;
/// From the end of a fault until each group has been notified.
const RECOVERY: u64 = RECONNECT + GROUP_INTERVAL + PEER_WAIT;

pub(super) type Counts = BTreeMap<String, usize>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Held(&'static str),
    Exempt(&'static str),
    Violated(Violation),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Violation {
    /// No page came by the deadline.
    LostPage,
    FalseResolve,
    LostResolve,
    MissingAtReplica,
    StillWaitsForBackup,
    PagedAfterResolve,
    PagedAfterTimeout,
    PagedAlthoughMuted,
    BackupPagedAfterResolve,
    NeedlessBackupPage,
}

/// Returns each violation with its story. The alerts of one sender count once if they fared alike.
pub(super) fn check(
    script: &Script,
    observed: &Observed,
    counts: &mut Counts,
) -> Vec<(Violation, String)> {
    let Script { has_backup, has_log, replicas, faults, .. } = script;
    let setup = format!("backup {has_backup}, log {has_log}, {replicas} replicas, {faults:?}");

    let mut violations = Vec::new();
    for sender in &script.senders {
        let mut seen = BTreeSet::new();
        for name in sender.alert_names() {
            let story = Story::new(script, observed, sender, name);
            let verdicts = story.verdicts();
            if !seen.insert(verdicts.clone()) {
                continue;
            }

            count_harm(&story, "with tocsin", counts);
            let (pager, backup) = (story.without_tocsin.clone(), Notices::default());
            count_harm(&Story { pager, backup, ..story.clone() }, "without tocsin", counts);

            for verdict in verdicts {
                let line = match verdict {
                    Verdict::Held(what) => format!("held: {what}"),
                    Verdict::Exempt(why) => format!("exempt: {why}"),
                    Verdict::Violated(kind) => {
                        violations.push((kind, format!("{setup}\n{story}")));
                        format!("violated: {kind:?}")
                    }
                };
                *counts.entry(line).or_default() += 1;
            }
        }
    }
    violations
}

/// Counts the differences from the reference, whether or not they are exempt.
fn count_harm(story: &Story<'_>, setup: &str, counts: &mut Counts) {
    let due = story.due_pages();
    let delivered = due.iter().filter(|page| story.is_delivered(page)).count();
    let opened = story.pager.openings().count() + story.backup.openings().count();
    let harms = [
        ("lost pages", due.len() - delivered),
        ("false resolves", story.false_resolves().count()),
        ("extra pages", opened.saturating_sub(delivered)),
    ];
    for (harm, count) in harms {
        *counts.entry(format!("{setup}: {harm}")).or_default() += count;
    }
}

impl Story<'_> {
    fn verdicts(&self) -> Vec<Verdict> {
        let mut all = Vec::from_iter(self.due_pages().iter().map(|page| self.judge_page(page)));
        all.extend(self.judge_false_resolves());
        all.extend(self.judge_last_state());
        all.extend(self.judge_extra_pages());
        all.extend(self.judge_backup_pages());
        all
    }
}
