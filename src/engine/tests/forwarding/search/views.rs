//! Asks every view about every firing: during each fault, after it, and at the end. No answer may
//! contradict another, or what the receivers have got.

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::catch_unwind;

use serde_json::Value;

use super::cases::{self, CASES};
use super::run::{Message, Played, watch};
use super::sample;
use super::script::{Kind, Role, Script};
use super::setup::{Own, Recipe, Setup};
use crate::engine::tests::sim::START;
use crate::engine::tests::simulation::ceilings::{Rate, Violations};
use crate::engine::tests::world::{Condition, Disturbance, MINUTE, STEP, Views, World};
use crate::model::Timestamp;
use crate::seeds;
use crate::views::explain::ExplainError;

/// The shares of runs with an answer that is unknown, and with one that denies a page which a fault has hidden.
type Ceilings = [Rate; 2];
const SAMPLE: Ceilings = [Rate { count: 2, runs: 14 }, Rate { count: 0, runs: 1 }];
const LONG: Ceilings = [Rate { count: 66, runs: 693 }, Rate { count: 11, runs: 693 }];
/// Those of the long run's cases that have a backup. They have most of its unknown answers.
const LONG_WITH_BACKUP: Ceilings = [Rate { count: 54, runs: 136 }, Rate { count: 4, runs: 136 }];
const UNSEEN_PAGE: &str = "wrong: a page went unseen";

/// What the views have said of one firing.
#[derive(Debug, Clone)]
struct Said {
    name: String,
    asked_at: u64,
    /// From its start to the next firing's.
    period: Range<u64>,
    end: Option<u64>,
    outcome: String,
}

#[derive(Default)]
struct Interview {
    said: Vec<Said>,
    contradictions: Vec<String>,
}

fn time(value: &Value) -> Option<Timestamp> {
    value.as_str().map(|text| Timestamp::parse(text).unwrap())
}

fn second(value: &Value) -> u64 {
    time(value).unwrap().since(START).as_secs()
}

fn outcome(of: &Value) -> &str {
    of["answer"]["outcome"].as_str().unwrap_or_default()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

impl Interview {
    fn ask(&mut self, script: &Script, views: &mut Views, world: &mut World) {
        let report = views.report(world);
        for source in script.sources.iter().filter(|it| it.role != Role::Switch) {
            let first = self.said.len();
            if views.knows(world, &source.name, None) {
                self.explain(&source.name, views, world);
                self.compare_history(&source.name, script, views, world);
                // The report waits for the sweep that records a timeout.
                if world.elapsed() + STEP >= script.ending {
                    self.compare_report(&source.name, first, &report, script);
                }
            }
        }
    }

    /// The list of earlier firings must agree with the panel that each of them opens.
    fn explain(&mut self, name: &str, views: &mut Views, world: &mut World) {
        let (asked_at, latest) = (world.elapsed(), views.explain(world, name, None));
        let mut next = u64::MAX;
        for (index, firing) in list(&latest["firings"]).iter().enumerate() {
            let (start, end) = (second(&firing["from"]), time(&firing["to"]));
            let said = outcome(if index == 0 { &latest["verdict"] } else { firing });

            // A firing that began as the previous one ended shares that time with it.
            let panel = views.explain(world, name, time(&firing["from"]));
            if panel["firings"][0]["from"] == firing["from"] && said != outcome(&panel["verdict"]) {
                self.contradict(world, name, &format!("{said}, but its panel"), &panel["verdict"]);
            }

            let (name, period) = (name.to_owned(), start..std::mem::replace(&mut next, start));
            let (end, outcome) = (end.map(|at| at.since(START).as_secs()), said.to_owned());
            self.said.push(Said { name, asked_at, period, end, outcome });
        }
    }

    /// Each row must agree with the panel that it opens.
    fn compare_history(
        &mut self,
        name: &str,
        script: &Script,
        views: &mut Views,
        world: &mut World,
    ) {
        let found = views.get(world, "history", &format!("firings=true&filter=name%3D{name}"));
        for row in list(&found["events"]) {
            let Some(allowed) = answers_for(row, script) else { continue };
            let is_open = row["why"] == "waiting" || row["why"] == "firing";
            let at = time(&row["answeredAt"]).filter(|_| !is_open);
            let explained = match views.try_explain(world, name, at) {
                // Prometheus has sent Alertmanager a firing that tocsin never got.
                Err(ExplainError::Absent(_))
                    if row["outcome"] == "alertmanager_notified"
                        && matches!(script.setup.recipe, Recipe::Beside | Recipe::Pair) =>
                {
                    continue;
                }
                result => result.unwrap(),
            };

            // The spool can deliver two firings at one moment.
            let mut arrivals =
                list(&explained["events"]).iter().filter(|it| it["kind"] == "accepted");
            let is_another = list(&explained["firings"]).len() > 1
                && arrivals.next_back().is_some_and(|it| time(&it["at"]) == at);
            let panel = &explained["verdict"];
            if !is_another && !allowed.contains(&outcome(panel)) {
                let (kind, at) = (&row["outcome"], second(&row["at"]));
                let claim = format!("History has {kind} at {at}, but its panel");
                self.contradict(world, name, &claim, panel);
            }
        }
    }

    fn compare_report(&mut self, name: &str, first: usize, report: &Value, script: &Script) {
        let (said, own) = (&self.said[first..], script.setup.own);
        let count =
            |wanted: &[&str]| said.iter().filter(|it| wanted.contains(&&*it.outcome)).count();
        let listed = |table: &str, is_wanted: &dyn Fn(&Value) -> bool| {
            let rows =
                list(&report[table]).iter().filter(|it| it["alertname"] == name && is_wanted(it));
            rows.map(|it| it["firings"].as_u64().unwrap() as usize).sum::<usize>()
        };

        let mut pairs = Vec::new();
        if has_backup(script) {
            for one in ["paged", "backup_paged", "missed"] {
                pairs.push((
                    one,
                    listed("shouldHavePaged", &|row| outcome(row) == one),
                    count(&[one]),
                    count(&["unknown"]),
                ));
            }
        } else {
            // A firing that still waits has reached no one. In virtual time, one that waited for tocsin's
            // restart can arrive in the same instant as its resolve, which `explain` takes for a success.
            let has_downtime = script.episodes.iter().any(|it| it.disturbance.downtime().is_some());
            let table = if own == Own::NoOne { "givenUp" } else { "unreached" };
            let waiting = if own == Own::NoOne { 0 } else { count(&["waiting"]) };
            pairs.push((
                table,
                listed(table, &|_| true),
                count(&["not_forwarded"]),
                waiting + usize::from(has_downtime),
            ));
        }
        for (what, rows, firings, open) in pairs {
            if !(firings..=firings + open).contains(&rows) {
                self.contradictions
                    .push(format!("{name}: the report has {rows} {what}, but {said:?}"));
            }
        }
    }

    fn contradict(&mut self, world: &World, name: &str, claim: &str, panel: &Value) {
        let (at, other, text) = (world.elapsed(), outcome(panel), &panel["text"]);
        self.contradictions.push(format!("{name} at {at}: {claim} says {other}: {text}"));
    }
}

fn has_backup(script: &Script) -> bool {
    matches!(script.setup.own, Own::Backup | Own::Both)
}

/// The answers that a row of the history allows for its firing. `None` if it allows any.
fn answers_for<'a>(row: &'a Value, script: &Script) -> Option<Vec<&'a str>> {
    let mut allowed = match row["outcome"].as_str().unwrap() {
        _ if row["answer"].is_object() => return Some(vec![outcome(row)]),
        // The message has only this alert's resolve, beside another alert that fires.
        _ if row["names"][0]["resolved"].as_u64().is_some_and(|count| count > 0)
            && row["count"] != 1 =>
        {
            return None;
        }
        "notified" if row["fallback"] == true => return Some(vec!["backup_paged"]),
        "notified" if !has_backup(script) => vec!["paged"],
        "alertmanager_notified" => return Some(vec!["paged", "backup_paged"]),
        // These describe only forwarding, which decides no answer beside a backup.
        "waiting" | "not_forwarded" if has_backup(script) => return None,
        "possibly_missed" => vec!["unknown"],
        same @ ("waiting" | "not_forwarded" | "missed" | "probably_paged") => vec![same],
        _ => return None,
    };
    if script.setup.own == Own::LocalRoutes {
        allowed.push("notified");
    }
    Some(allowed)
}

impl Said {
    /// Returns true if a receiver had got the firing when the views were asked.
    fn has_reached(&self, messages: &[Message]) -> bool {
        let mut pages = messages.iter().filter(|it| it.alerts.get(&self.name) == Some(&true));
        pages.any(|it| {
            it.at <= self.asked_at
                && self.period.start < it.flushed_at
                && it.flushed_at <= self.period.end
        })
    }

    /// Likewise, or its incident was still open.
    fn may_have_reached(&self, messages: &[Message]) -> bool {
        let earlier = messages.iter().filter(|it| it.flushed_at <= self.period.start);
        let last = earlier.filter_map(|it| it.alerts.get(&self.name)).next_back();
        self.has_reached(messages) || last == Some(&true)
    }

    fn is_true(&self, script: &Script, played: &Played) -> bool {
        let has_other_path = matches!(script.setup.recipe, Recipe::Beside | Recipe::Pair);
        let was_accepted = played.forwarded.iter().any(|(at, name)| {
            *name == self.name && (self.period.start..=self.asked_at).contains(at)
        });

        // A disturbance begins after the questions of its second, and a reload can notify at once.
        let is_disturbed = script.episodes.iter().any(|it| it.period.start == self.asked_at);
        let asked_at = self.asked_at.saturating_sub(is_disturbed.into());
        let was_notified = Self { asked_at, ..self.clone() }.has_reached(&played.local);

        match &*self.outcome {
            "paged" => self.may_have_reached(&played.pager),
            "backup_paged" => self.may_have_reached(&played.backup),
            "notified" => self.may_have_reached(&played.local),
            "forwarded" => was_accepted && !was_notified,
            "missed" | "no_page_due" if has_backup(script) => {
                // A page after the end was not due, and tocsin reads the log once a minute.
                let end =
                    self.end.filter(|_| self.outcome == "no_page_due").unwrap_or(self.period.end);
                let asked_at = self.asked_at.saturating_sub(MINUTE);
                let known = Self { asked_at, period: self.period.start..end, ..self.clone() };
                !known.has_reached(&played.pager) && !self.has_reached(&played.backup)
            }
            "not_forwarded" | "no_page_due" | "not_notified" => {
                !was_notified && (has_other_path || !self.has_reached(&played.pager))
            }
            "waiting" => !(self.end.is_some() && self.asked_at == script.ending - STEP),
            _ => true,
        }
    }
}

/// Returns true if a fault can hide a page from tocsin, as Limits says. That never excuses the claim of a
/// page that no one got.
fn may_hide_page(script: &Script, said: &Said) -> bool {
    let setup = &script.setup;
    let hides = |what: Disturbance| match what.condition() {
        // Prometheus may still reach Alertmanager.
        Some(Condition::Blocked(_)) => setup.recipe == Recipe::Beside,
        // A request may be applied without a response.
        Some(_) => true,
        None if matches!(what, Disturbance::Freeze(_)) => true,
        // Without the log, the counters of another process show nothing.
        None => !setup.is_clustered && what.restarts_alertmanager(),
    };
    matches!(&*said.outcome, "missed" | "not_forwarded" | "no_page_due")
        && script.episodes.iter().any(|it| hides(it.disturbance))
}

fn interview(script: &Script) -> Interview {
    let during = script
        .episodes
        .iter()
        .flat_map(|it| [it.period.start.midpoint(it.period.end), it.period.end + STEP]);
    let times =
        Vec::from_iter(during.chain([script.ending - STEP, script.end]).map(|at| at / STEP * STEP));

    let (mut views, mut interview) = (None, Interview::default());
    let played = watch(script, &mut |world| {
        let views = views.get_or_insert_with(|| Views::attach(world));
        views.record(world);
        if times.contains(&world.elapsed()) && world.sidecar.down.is_none() {
            interview.ask(script, views, world);
        }
    });

    for said in interview.said.iter_mut().filter(|it| !it.is_true(script, &played)) {
        if may_hide_page(script, said) && said.has_reached(&played.pager) {
            said.outcome = UNSEEN_PAGE.to_owned();
        } else {
            interview.contradictions.push(format!("The receivers contradict {said:?}"));
        }
    }
    interview
}

/// Returns how often each outcome was the answer. `change` adapts each case's setup.
fn assert_agreement(
    numbers: impl Iterator<Item = u64>,
    change: fn(&mut Setup),
    [unknown, unseen_pages]: Ceilings,
) -> BTreeMap<String, usize> {
    let (mut failures, mut counts) = (Vec::new(), BTreeMap::new());
    let mut tolerated = Violations::default();
    let ceilings = [("unknown", unknown), (UNSEEN_PAGE, unseen_pages)];
    for number in numbers {
        let mut script = cases::script(number);
        change(&mut script.setup);
        // The history's times would no longer be the receivers'.
        script.episodes.retain(|it| it.disturbance != Disturbance::ClockSetBack);
        script.sources.retain(|it| it.kind != Kind::Bypass && it.alertname == it.name);

        let Ok(Interview { said, contradictions }) = catch_unwind(|| interview(&script)) else {
            failures.push(format!("case {number} has panicked: {script}"));
            continue;
        };
        let has = |kind: &str| usize::from(said.iter().any(|it| it.outcome == kind));
        tolerated.add_counts(number, ceilings.map(|(outcome, _)| (outcome, has(outcome))));
        said.into_iter().for_each(|it| *counts.entry(it.outcome).or_default() += 1);
        if !contradictions.is_empty() {
            failures.push(format!("case {number}: {script}{}", contradictions.join("\n")));
        }
    }
    println!("{counts:#?}");
    assert!(failures.is_empty(), "{} cases:\n{}", failures.len(), failures.join("\n\n"));
    tolerated.assert_within(&ceilings);
    counts
}

/// The first `count` cases of the sample that have such a setup.
fn sample_of(count: u32, is_wanted: fn(&Setup) -> bool) -> impl Iterator<Item = u64> {
    sample(u32::MAX).filter(move |it| is_wanted(&cases::script(*it).setup)).take(count as usize)
}

fn add_local_routes(setup: &mut Setup) {
    setup.own = Own::Both;
}

#[test]
fn every_view_gives_the_same_true_answer() {
    // In case 279, a page is read after an outage, and a lost page's alert fires again. In 13294, only
    // the resolve of an earlier firing arrives. In 13340, a firing resumes while forwarding fails.
    let cases = sample(seeds::count(16)).chain(seeds::unless_sample([279, 13_294, 13_340]));
    let counts = assert_agreement(cases, |_| {}, SAMPLE);
    assert!(counts.contains_key("forwarded"), "{counts:?}");
}

#[test]
fn the_views_keep_local_routes_and_a_backup_apart() {
    let cases = sample_of(seeds::count(6), |setup| setup.own == Own::Backup);
    let counts = assert_agreement(cases, add_local_routes, SAMPLE);
    assert!(counts.contains_key("paged") && !counts.contains_key("notified"), "{counts:?}");
}

#[test]
fn the_views_ignore_another_tenants_entry() {
    let cases = sample_of(seeds::count(4), |setup| setup.recipe == Recipe::Tenants);
    let counts = assert_agreement(cases, |_| {}, SAMPLE);
    assert!(counts.contains_key("forwarded"), "{counts:?}");
}

#[test]
#[ignore = "long"]
fn long_every_view_gives_the_same_true_answer() {
    let cases = || super::selected((0..CASES).step_by(23));
    assert_agreement(cases(), |_| {}, LONG);
    let with_backup = cases().filter(|it| cases::script(*it).setup.own == Own::Backup);
    assert_agreement(with_backup, add_local_routes, LONG_WITH_BACKUP);
}
