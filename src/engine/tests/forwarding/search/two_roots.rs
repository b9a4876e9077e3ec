//! Plays each script with local routes, with a backup, and with both. No receiver may see a difference.

use std::collections::BTreeSet;

use super::cases::{self, CASES};
use super::run::{Message, Played, play};
use super::script::Script;
use super::setup::{Own, Setup};
use super::spread;
use crate::seeds;

fn played(script: &Script, own: Own) -> Played {
    play(&Script { setup: Setup { own, ..script.setup }, ..script.clone() }).0
}

fn lines(messages: &[Message]) -> BTreeSet<String> {
    messages.iter().map(|it| format!("{:5} {} {:?}", it.at, it.group, it.alerts)).collect()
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
    let mut failures = Vec::new();
    for number in numbers {
        let script = cases::script(number);
        let found = differences(&script);
        if !found.is_empty() {
            failures.push(format!("case {number}: {script}{}", found.join("\n")));
        }
    }
    assert!(failures.is_empty(), "{} cases:\n{}", failures.len(), failures.join("\n\n"));
}

#[test]
fn each_root_notifies_as_if_it_were_alone() {
    assert_same(spread(seeds::count(40)));
}

#[test]
#[ignore = "long"]
fn long_each_root_notifies_as_if_it_were_alone() {
    assert_same(super::selected((0..CASES).step_by(7)));
}
