//! Asks the check every 15s, in runs with named pagers. While a firing is Missed, the check fails and
//! names it, unless the receivers show that someone has been woken or that the pager works again. A run
//! without a fault never fails the check.
//!
//! Only the link Pagers is asked, so another link's failure excuses nothing.

use std::collections::BTreeMap;
use std::sync::Mutex;

use super::cases::CASES;
use super::run::{Message, Played, watch};
use super::script::{Role, Script, Source};
use super::setup::{Own, Setup};
use super::{for_each_case, sample, selected};
use crate::check::SimulatedCheck;
use crate::engine::tests::sim::{Answer, START};
use crate::engine::tests::world::{Disturbance, Episode, MINUTE, Views, World};
use crate::model::{PageOutcome, PageStage, Timestamp, hash_labels};
use crate::seeds;

const INTERVAL: u64 = 15;
/// The longest that a `PagesMissed` waits after the previous one.
const SPACING: u64 = 17 * MINUTE;

/// The Alertmanagers' pager and the local routes' receiver have one name, unless that is a `Chat`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Local {
    Pager,
    Chat,
}

const SETUPS: [(Own, Local); 5] = [
    (Own::NoOne, Local::Pager),
    (Own::LocalRoutes, Local::Chat),
    (Own::Backup, Local::Pager),
    (Own::LocalRoutes, Local::Pager),
    (Own::Both, Local::Chat),
];

/// A firing that `explain` called Missed at one check.
#[derive(Debug)]
struct Missed<'a> {
    source: &'a Source,
    began_at: u64,
    ended_at: Option<u64>,
    asked_at: u64,
    is_muted: bool,
    failures: String,
}

struct Watcher<'a> {
    script: &'a Script,
    views: Views,
    check: SimulatedCheck,
    /// The start and the end of each firing, by alert and `startsAt`.
    spans: BTreeMap<(u64, Timestamp), (u64, Option<u64>)>,
    missed: Vec<Missed<'a>>,
    first_failure: Option<String>,
}

impl<'a> Watcher<'a> {
    fn attach(script: &'a Script, local: Local, world: &mut World) -> Self {
        if let Some(routes) = world.local_routes.as_mut().filter(|_| local == Local::Chat) {
            routes.routes[0].receiver = Some("chat".into());
            routes.receivers[0].name = "chat".into();
        }
        Self {
            script,
            views: Views::attach(world),
            check: SimulatedCheck::new(&world.flags, "{}"),
            spans: BTreeMap::new(),
            missed: Vec::new(),
            first_failure: None,
        }
    }

    fn step(&mut self, world: &mut World) {
        self.views.record(world);
        let (engine, asked_at) = (&world.sidecar.engine, world.elapsed());
        let second = |at: Timestamp| (at + world.sidecar.clock_offset).since(START).as_secs();
        for (key, firing) in engine.backup.outcomes.iter().flat_map(|open| &open.all) {
            let alert = hash_labels(&engine.alerts().get_by_id(key.alert()).unwrap().alert.labels);
            let span = (second(firing.span.began_at), firing.span.ended_at.map(second));
            self.spans.insert((alert, key.pushed_start()), span);
        }
        if world.sidecar.down.is_some() || !asked_at.is_multiple_of(INTERVAL) {
            return;
        }

        let failures = self.check.failures(engine, &world.confirmer, world.sidecar.now).join("; ");
        if !failures.is_empty() {
            self.first_failure.get_or_insert_with(|| format!("at {asked_at}: {failures}"));
        }
        for (key, facts) in &self.views.recorded {
            let mut sources = self.script.sources.iter();
            if facts.judge().outcome() == PageOutcome::Missed
                && let Some(source) = sources.find(|it| hash_labels(&it.labels(true)) == key.0)
            {
                let (began_at, ended_at) = self.spans[key];
                let is_muted =
                    facts.pagers.iter().all(|it| matches!(it.stage, PageStage::Muted(_)));
                let failures = failures.clone();
                self.missed.push(Missed {
                    source,
                    began_at,
                    ended_at,
                    asked_at,
                    is_muted,
                    failures,
                });
            }
        }
    }
}

impl Missed<'_> {
    /// Why the check may pass, or `None`.
    fn excuse(&self, script: &Script, local: Local, played: &Played) -> Option<&'static str> {
        let Self { source, began_at, asked_at, .. } = *self;
        let setup = &script.setup;
        // A firing that follows another between two flushes shares its incident.
        let has_page = |messages: &[Message], until: u64| {
            let states =
                messages.iter().filter_map(|it| Some((it.at, *it.alerts.get(&source.name)?)));
            let was_open = states.clone().rfind(|(at, _)| *at < began_at).is_some_and(|it| it.1);
            was_open || states.clone().any(|(at, fires)| fires && (began_at..=until).contains(&at))
        };
        let is_silenced = matches!(source.role, Role::Silenced { until } if began_at < until);
        let inhibitors = script.sources.iter().filter(|it| it.role == Role::Inhibitor);
        let is_inhibited = source.role == Role::Target
            && inhibitors.flat_map(|it| &it.firings).any(|it| it.start <= asked_at);
        let has_own_pager = local == Local::Pager || setup.own == Own::Both;

        if self.is_muted || is_silenced || is_inhibited {
            return Some("muted");
        }
        // Until its flush at a local pager, `explain` calls the firing Waiting.
        let flushed_by = asked_at.max(began_at + setup.group_wait + setup.group_interval);
        if has_page(&played.backup, asked_at)
            || (local == Local::Pager && has_page(&played.local, flushed_by))
        {
            return Some("taken over");
        }

        let ended_at = self.ended_at?;
        let notices = || played.missed.iter().filter(|(at, _)| has_own_pager && *at <= asked_at);
        if notices().any(|(at, text)| *at >= ended_at && text.contains(&source.alertname)) {
            return Some("told");
        }
        if notices().any(|(at, _)| asked_at <= at + SPACING) {
            return Some("spacing");
        }

        // Without the log, a read shows only that some webhook has succeeded since the previous one.
        let has_log = setup.is_clustered;
        let since = ended_at.saturating_sub(if has_log { 1 } else { MINUTE });
        let mut delivered = played.pager.iter().chain(played.switch.iter().filter(|_| !has_log));
        delivered.any(|it| (since..=asked_at).contains(&it.at)).then_some("delivered again")
    }
}

/// Returns how each miss was followed at each check, and the violations.
fn play(script: &Script, local: Local) -> (Vec<&'static str>, Vec<String>) {
    let mut watcher = None;
    let played = watch(script, &mut |world| {
        watcher.get_or_insert_with(|| Watcher::attach(script, local, world)).step(world);
    });
    let Watcher { missed, first_failure, .. } = watcher.unwrap();

    let needless = first_failure.filter(|_| script.episodes.is_empty());
    let mut violations =
        Vec::from_iter(needless.map(|it| format!("without a fault, it fails {it}")));
    let mut results = Vec::new();
    for one in missed {
        let fails = !one.failures.is_empty()
            && (one.failures.contains(&one.source.alertname) || one.failures.ends_with(" more"));
        match fails.then_some("fails").or_else(|| one.excuse(script, local, &played)) {
            Some(result) => results.push(result),
            None if violations.is_empty() => violations.push(format!("unreported: {one:?}")),
            None => {}
        }
    }
    (results, violations)
}

/// Few cases break the pager, and fewer have no fault. So some are also played in these two ways.
fn variants(script: Script, number: u64) -> Vec<Script> {
    let broken = Episode::new(Disturbance::Pager(Answer::Refuse), None, 0..script.ending);
    let episodes = match number % 4 {
        0 => Vec::new(),
        1 => [script.episodes.clone(), vec![broken]].concat(),
        _ => return vec![script],
    };
    vec![Script { episodes, ..script.clone() }, script]
}

/// Returns how often each result followed a miss.
fn assert_reported(numbers: impl Iterator<Item = u64>) -> BTreeMap<&'static str, usize> {
    let found = Mutex::new((BTreeMap::new(), Vec::new()));
    for_each_case(numbers, |number, script| {
        let (own, local) = SETUPS[number as usize % SETUPS.len()];
        let script = Script { setup: Setup { own, names_pagers: true, ..script.setup }, ..script };
        for script in variants(script, number) {
            let (results, violations) = play(&script, local);
            let (counts, failures) = &mut *found.lock().unwrap();
            results.into_iter().for_each(|it| *counts.entry(it).or_default() += 1);
            failures.extend(
                violations.iter().map(|it| format!("case {number}, {local:?}: {script}{it}")),
            );
        }
    });

    let (counts, failures) = found.into_inner().unwrap();
    println!("{counts:#?}");
    assert!(failures.is_empty(), "{} cases:\n{}", failures.len(), failures.join("\n\n"));
    counts
}

#[test]
fn each_missed_page_wakes_someone_or_fails_the_check() {
    let counts = assert_reported(sample(seeds::count(12)));
    assert!(seeds::is_sample() || counts.contains_key("fails"), "{counts:?}");
}

#[test]
#[ignore = "long"]
fn long_each_missed_page_wakes_someone_or_fails_the_check() {
    assert_reported(selected((0..CASES).step_by(7)));
}
