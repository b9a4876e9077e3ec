//! Plays each script with local routes, with a backup, and with both. No receiver may see a difference,
//! apart from the one that [`Excuse`] names.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use super::cases::CASES;
use super::run::{Message, Played, play};
use super::script::{Kind, Script, Source};
use super::setup::{Own, Recipe, Setup};
use super::{for_each_case, sample};
use crate::engine::tests::simulation::ceilings::{Rate, Violations};
use crate::engine::tests::world::{Disturbance, Episode};
use crate::seeds;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Excuse {
    /// Local routes give a polled rule's alert the grace. If its rule is removed, tocsin ends that grace, and
    /// forwards the end. So Alertmanager notifies the alert's group a little sooner than after a timeout.
    RemovedRule,
}

const CEILINGS: [(Excuse, Rate); 1] = [(Excuse::RemovedRule, Rate { count: 3, runs: 1198 })];

fn excuse(script: &Script, difference: &str) -> Option<Excuse> {
    let is_about = |it: &Source| {
        ["lacks", "gains"]
            .iter()
            .any(|how| difference.starts_with(&format!("pager {how} {} ", it.group)))
    };
    let mut removed = script.sources.iter().filter(|it| script.removal(it).is_some());
    (script.setup.is_polled && removed.any(is_about)).then_some(Excuse::RemovedRule)
}

fn played(script: &Script, own: Own) -> Played {
    play(&Script { setup: Setup { own, ..script.setup }, ..script.clone() }).0
}

/// A resolve has its place in its group instead of its time. Both roots learn that a timed-out alert has
/// ended as soon as one does.
fn lines(messages: &[Message]) -> BTreeSet<String> {
    let mut counts = BTreeMap::<_, usize>::new();
    let line = |it: &Message| {
        let count = counts.entry(it.group.clone()).or_default();
        *count += 1;
        let is_page = it.alerts.values().any(|fires| *fires);
        let when = if is_page { format!("at {}", it.at) } else { format!("as number {count}") };
        format!("{} {:?} {when}", it.group, it.alerts)
    };
    messages.iter().map(line).collect()
}

/// The notifications that only one of the plays has.
fn differences(script: &Script) -> Vec<String> {
    let [local, backup, both] =
        [Own::LocalRoutes, Own::Backup, Own::Both].map(|it| played(script, it));
    assert!(!local.local.is_empty() && local.backup.is_empty());
    let missed = |it: &Played| BTreeSet::from_iter(it.missed.iter().map(|it| format!("{it:?}")));

    let mut found = Vec::new();
    for (receiver, alone, together) in [
        ("local", lines(&local.local), lines(&both.local)),
        ("backup", lines(&backup.backup), lines(&both.backup)),
        ("PagesMissed", missed(&backup), missed(&both)),
        ("pager", lines(&backup.pager), lines(&both.pager)),
        ("switch", lines(&backup.switch), lines(&both.switch)),
    ] {
        found.extend(alone.difference(&together).map(|it| format!("{receiver} lacks {it}")));
        found.extend(together.difference(&alone).map(|it| format!("{receiver} gains {it}")));
    }
    found
}

fn assert_same(numbers: impl Iterator<Item = u64>) {
    let results = Mutex::new((Violations::default(), Vec::new()));
    for_each_case(numbers, |number, script| {
        let mut found = differences(&script);
        let excuses = BTreeSet::from_iter(found.iter().filter_map(|it| excuse(&script, it)));
        found.retain(|it| excuse(&script, it).is_none());

        let (excused, failures) = &mut *results.lock().unwrap();
        excused.add_counts(number, excuses.into_iter().map(|it| (it, 1)));
        if !found.is_empty() {
            failures.push(format!("case {number}: {script}{}", found.join("\n")));
        }
    });

    let (excused, failures) = results.into_inner().unwrap();
    assert!(failures.is_empty(), "{} cases:\n{}", failures.len(), failures.join("\n\n"));
    excused.assert_within(&CEILINGS);
}

#[test]
fn each_root_notifies_as_if_it_were_alone() {
    assert_same(sample(seeds::count(40)));
}

#[test]
fn a_resolve_that_arrives_only_once_after_a_reboot_closes_the_local_incident() {
    let setup = Setup::new(Recipe::Beside, Own::Both, 1);
    let rule = Source::new("rule", "rule", Kind::Rule { hold: 0 }, 420..765);
    let reboot = Episode::new(Disturbance::Reboot, None, 570..1590);
    let script = Script::with_ending(setup, vec![rule], vec![reboot]);
    assert_eq!(differences(&script), [""; 0]);
}

#[test]
#[ignore = "long"]
fn long_each_root_notifies_as_if_it_were_alone() {
    assert_same(super::selected((0..CASES).step_by(7)));
}
