//! An option only adds: plays each script on a plain forwarder, and again with each option.
//!
//! Each firing that reaches Alertmanager's pager in the first play reaches it in the others, and each
//! incident that closes there closes in the others.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Mutex;

use super::cases::CASES;
use super::checker::{Receiver, Story};
use super::run::{Observed, Played, play};
use super::script::{Role, Script, Source};
use super::setup::{Own, Recipe, Setup};
use super::{for_each_case, sample, selected};
use crate::engine::tests::simulation::ceilings::{Rate, Violations};
use crate::engine::tests::world::{Part, Skew};
use crate::seeds;

/// Why two plays may differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Excuse {
    /// Polling has turned the grace on, or has ended it.
    Grace,
    /// A backup's more frequent probes have found a fault or its end at another time. That moves the
    /// flushes, and a short firing can fall between two.
    Probes,
    /// An Alertmanager whose clock is behind has ignored a resolve, and paged for the ended alert. Whether
    /// tocsin's repeat comes before the next fault is a race.
    SlowClock,
    /// Polling has shown that Prometheus delivered the firing, while the pager was broken. Without polling,
    /// another fault makes tocsin repeat it, and by then the pager works.
    DirectDelivery,
}

const CEILINGS: [(Excuse, Rate); 4] = [
    (Excuse::Grace, Rate { count: 4, runs: 160 }),
    (Excuse::Probes, Rate { count: 5, runs: 160 }),
    (Excuse::SlowClock, Rate { count: 1, runs: 697 }),
    (Excuse::DirectDelivery, Rate { count: 1, runs: 937 }),
];

fn with_options(plain: Setup) -> [(&'static str, Setup); 5] {
    [
        ("polling", Setup { is_polled: true, ..plain }),
        ("named pagers", Setup { names_pagers: true, ..plain }),
        ("local routes", Setup { own: Own::LocalRoutes, ..plain }),
        ("a backup", Setup { own: Own::Backup, ..plain }),
        ("all", Setup { is_polled: true, own: Own::Both, ..plain }),
    ]
}

/// What the pager lacks of an alert, compared with the plain play.
struct Loss {
    /// It is only the page of a firing that lasts for less than two `group_interval`s.
    is_short: bool,
    /// The plain play has flushed those pages after their ends, and without late delivery.
    is_overdue: bool,
    timelines: String,
}

fn loss(script: &Script, source: &Source, plays: &[Observed; 2]) -> Option<Loss> {
    let [plain, other] = plays.each_ref().map(|it| Story::new(script, it, source, Receiver::Pager));
    let is_lost =
        |index: &usize| plain.paged_at(*index).is_some() && other.paged_at(*index).is_none();
    let lost =
        Vec::from_iter((0..plain.firings.len()).filter(is_lost).map(|it| &plain.firings[it]));
    let stays_open = [script.ending, script.end]
        .into_iter()
        .any(|at| other.received.is_open_at(at) && !plain.received.is_open_at(at));
    let is_short = |it: &&Range<u64>| {
        it.start < script.ending && it.end - it.start < 2 * script.setup.group_interval
    };
    let is_overdue = |it: &&Range<u64>| plain.received.page_in(it).is_none();
    (!lost.is_empty() || stays_open).then(|| Loss {
        is_short: !stays_open && lost.iter().all(is_short),
        is_overdue: lost.iter().all(is_overdue)
            && !plays[0].tocsin.sent_late.contains(&source.name),
        timelines: format!("{}:{}; plain:{}", source.name, other.received, plain.received),
    })
}

/// The grace changes when the rules' alerts end and are resent, and so the flushes and mutes of others.
fn excuse(script: &Script, source: &Source, option: &Setup, loss: &Loss) -> Option<Excuse> {
    let is_linked = |it: &Source| {
        it.group == source.group || (it.role == Role::Inhibitor && source.role == Role::Target)
    };
    let changes_grace = option.has_grace() && option.is_polled;
    let meets_broken_pager = script.episodes.len() > 2
        && script.episodes.iter().any(|it| it.disturbance.part() == Part::Pager);
    let is_direct = option.recipe == Recipe::Beside && option.is_polled && source.is_rule();
    if script.episodes.is_empty() {
        None
    } else if loss.is_short && matches!(option.own, Own::Backup | Own::Both) {
        Some(Excuse::Probes)
    } else if loss.is_short && loss.is_overdue && matches!(option.skew, Skew::Behind(_)) {
        Some(Excuse::SlowClock)
    } else if loss.is_short && is_direct && meets_broken_pager {
        Some(Excuse::DirectDelivery)
    } else {
        (changes_grace && script.sources.iter().any(|it| it.is_rule() && is_linked(it)))
            .then_some(Excuse::Grace)
    }
}

fn compare(script: &Script) -> (BTreeSet<Excuse>, Vec<String>) {
    let observed = |setup| {
        let tocsin = play(&Script { setup, ..script.clone() }).0;
        Observed { tocsin, direct: Played::default(), reference: Played::default() }
    };
    let plain = Setup { is_polled: false, own: Own::NoOne, ..script.setup };
    let first = observed(plain);

    let (mut excuses, mut losses) = (BTreeSet::new(), Vec::new());
    for (name, option) in with_options(plain) {
        let plays = [first.clone(), observed(option)];
        for source in script.sources.iter().filter(|it| it.role != Role::Switch) {
            let Some(loss) = loss(script, source, &plays) else { continue };
            match excuse(script, source, &option, &loss) {
                Some(excuse) => drop(excuses.insert(excuse)),
                None => losses.push(format!("! with {name}, {}\n", loss.timelines)),
            }
        }
    }
    (excuses, losses)
}

fn assert_only_adds(numbers: impl Iterator<Item = u64>) {
    let results = Mutex::new((Violations::default(), Vec::new()));
    for_each_case(numbers, |number, script| {
        let (excuses, losses) = compare(&script);
        let (excused, failures) = &mut *results.lock().unwrap();
        excused.add_counts(number, excuses.into_iter().map(|it| (it, 1)));
        if !losses.is_empty() {
            failures.push(format!("case {number}: {script}{}", losses.concat()));
        }
    });

    let (excused, failures) = results.into_inner().unwrap();
    println!("{}", failures.join("\n"));
    excused.assert_within(&CEILINGS);
    assert!(failures.is_empty(), "{} cases have failed", failures.len());
}

#[test]
fn an_option_only_adds() {
    assert_only_adds(sample(seeds::count(16)));
}

#[test]
#[ignore = "long"]
fn long_an_option_only_adds() {
    assert_only_adds(selected((0..CASES).step_by(17)));
}
