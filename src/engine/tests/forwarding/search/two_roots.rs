//! Plays each script with local routes, with a backup, and with both. No receiver may see a difference,
//! apart from those that [`Excuse`] names.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use super::cases::CASES;
use super::run::{Message, Played, observe, play};
use super::script::{Kind, Script, Source};
use super::setup::{Own, Recipe, Setup};
use super::{for_each_case, sample};
use crate::engine::tests::simulation::ceilings::{Rate, Violations};
use crate::engine::tests::simulation::notifier::Downtime;
use crate::engine::tests::world::{Disturbance, Episode};
use crate::seeds;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Excuse {
    /// Local routes give a polled rule's alert the grace. If its rule is removed, tocsin ends that grace, and
    /// forwards the end. So Alertmanager notifies the alert's group a little sooner than after a timeout.
    RemovedRule,
    /// Without that end, a later failure of the pager can count against the rule's alert. So the backup alone
    /// reports a page that no healthy Alertmanager would have sent.
    NeedlessMiss,
    /// A kill loses what the last read of the log has shown, unless a local notification has synced the journal
    /// since. So the backup alone can repeat a page that the pager has.
    UnsyncedEvidence,
}

const CEILINGS: [(Excuse, Rate); 3] = [
    (Excuse::RemovedRule, Rate { count: 3, runs: 1198 }),
    (Excuse::NeedlessMiss, Rate { count: 1, runs: 2276 }),
    (Excuse::UnsyncedEvidence, Rate { count: 1, runs: 2276 }),
];

fn excuse(script: &Script, difference: &str) -> Option<Excuse> {
    let is = |what: &str, it: &Source| difference.starts_with(&format!("{what} {} ", it.group));
    let has_paged = |played: &Played, it: &Source| {
        let mut before_ending = played.pager.iter().filter(|message| message.at < script.ending);
        before_ending.any(|message| message.alerts.get(&it.name) == Some(&true))
    };

    let is_removed = |it: &&Source| script.setup.is_polled && script.removal(it).is_some();
    for source in script.sources.iter().filter(is_removed) {
        if is("pager lacks", source) || is("pager gains", source) {
            return Some(Excuse::RemovedRule);
        }
        if difference.starts_with("PagesMissed lacks")
            && difference.ends_with(&format!(": {}\")", source.name))
            && !has_paged(&observe(script).reference, source)
        {
            return Some(Excuse::NeedlessMiss);
        }
    }

    let has_kill =
        script.episodes.iter().any(|it| it.disturbance.downtime() == Some(Downtime::Kill));
    let mut unsent = script.sources.iter().filter(|it| has_kill && is("backup lacks", it));
    unsent.any(|it| has_paged(&played(script, Own::Both), it)).then_some(Excuse::UnsyncedEvidence)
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
        let (mut excuses, mut found) = (BTreeSet::new(), Vec::new());
        for difference in differences(&script) {
            match excuse(&script, &difference) {
                Some(excuse) => excuses.extend([excuse]),
                None => found.push(difference),
            }
        }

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
