//! Judges the outcomes from outside: by what the receivers got, and which faults were present.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::firing::{
    CHECK_INTERVAL, Firing, GROUP_INTERVAL, LAG, failed_requests, hung_requests, is_pager,
    mentions, second,
};
use super::verdict::{Objection, Violation};
use crate::engine::tests::confirm::must_page::routing;
use crate::engine::tests::sim::{START, secs};
use crate::engine::tests::world::{DEADLINE, Link, MINUTE, STEP, Views, World, labels_of};
use crate::model::PageOutcome::{
    self, BackupPaged, Missed, NoPageDue, Paged, ProbablyPaged, Unknown, Waiting,
};
use crate::model::{
    Fingerprint, FiringFacts, LostEvidence, PageReason, PageStage, Timestamp, hash_labels,
};

#[derive(Debug, Default)]
pub(crate) struct Totals {
    outcomes: BTreeMap<PageOutcome, usize>,
    /// The ended firings that are Probably paged and outlasted `group_interval` unmuted, and those of
    /// them that were not paged.
    probable: usize,
    wrongly_probable: usize,
    /// How many firings needed each exemption, and how many were lost or named in a `PagesMissed`.
    counts: BTreeMap<&'static str, usize>,
}

impl Totals {
    pub(super) fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    /// Pins the counts for CI's seeds, so that no exemption grows unnoticed.
    pub(crate) fn assert_counts(&self, name: &str) {
        if !crate::seeds::is_sample() {
            insta::assert_debug_snapshot!(name, self.counts);
        }
    }

    pub(super) fn assert_true(&self) {
        let Self { outcomes, probable, wrongly_probable, counts } = self;
        println!("{outcomes:?}; Probably paged was wrong in {wrongly_probable} of {probable}");
        println!("{counts:#?}");
        assert!(!outcomes.is_empty() || !counts.is_empty(), "every run has ended early");
        assert!(*wrongly_probable <= probable.div_ceil(20));
    }
}

pub(crate) struct AnswerChecker {
    pub(super) views: Views,
    names: &'static [&'static str],
    pub(super) firings: Vec<Firing>,
    pub(super) has_log: bool,
    /// Each step in which a program had just started, or an Alertmanager was down or cut off.
    pub(super) disturbances: BTreeSet<u64>,
}

impl AnswerChecker {
    pub(crate) fn attach(world: &mut World, names: &'static [&'static str]) -> Self {
        let first = &world.alertmanagers[0];
        let has_log = first.is_clustered && first.has(Link::ClusterPort);
        let views = Views::attach(world);
        Self { views, names, firings: Vec::new(), has_log, disturbances: BTreeSet::new() }
    }

    /// Follows the firings and the faults. Call this or [`Self::check`] after every step.
    pub(super) fn observe(&mut self, world: &mut World) {
        self.views.record(world);
        self.names.iter().for_each(|name| self.follow(world, name));

        let (now, all) = (world.elapsed(), &world.alertmanagers);
        let is_new = |at: Timestamp| at > START && second(at) + STEP >= now;
        let is_outage = all.iter().all(|it| it.started_at.is_none_or(is_new));
        let is_locked_out = all.iter().any(|it| it.has(Link::Direct) && !it.has(Link::Push));
        // A startup lasts until the next read.
        let is_starting = |at: Timestamp| at > START && second(at) + MINUTE >= now;
        let is_disturbed = is_starting(world.sidecar.engine.delivery.grace.started_at)
            || all.iter().any(|it| !it.has(Link::Push) || it.started_at.is_none_or(is_starting));
        if is_disturbed {
            self.disturbances.insert(now);
        }

        for firing in &mut self.firings {
            if firing.ended_at.is_some_and(|at| at + 2 * LAG < now) {
                continue;
            }
            firing.was_locked_out |= is_locked_out;
            if is_disturbed && firing.settled.is_none() {
                firing.disturbed_at = Some(now);
            }
            if is_outage && firing.ended_at.is_none() {
                firing.outage_at = Some(now);
            }
        }
    }

    pub(crate) fn check(&mut self, world: &mut World) -> Result<(), Objection> {
        self.observe(world);
        let now = world.elapsed();
        for index in 0..self.firings.len() {
            if now.is_multiple_of(CHECK_INTERVAL)
                && self.firings[index].ended_at.is_none_or(|at| now < at + 20 * MINUTE)
                && let Err(found) = self.check_firing(world, index)
            {
                let kind = self.narrow(world, &self.firings[index], found.kind);
                return Err(kind.with(self.describe(world, index, &found.details)));
            }
        }
        if now.is_multiple_of(20 * MINUTE) {
            self.compare_views(world).map_err(|it| Violation::ViewsDisagree.with(it))?;
        }
        Ok(())
    }

    /// Asks again after a reload that removes every route to a pager, and a restart of tocsin.
    pub(crate) fn finish(
        mut self,
        world: &mut World,
        totals: &mut Totals,
    ) -> Result<(), Objection> {
        let mut rerouted = routing("chat", Vec::new());
        rerouted.routes[0].group_wait = Some(secs(3600));
        world.reload(&rerouted);
        world.kill_sidecar();
        world.confirm();
        self.compare_views(world).map_err(|it| Violation::ViewsDisagree.with(it))?;
        for (index, firing) in self.firings.iter().enumerate() {
            let Some(outcome) = firing.settled else { continue };
            if self.facts(firing).judge().outcome() != outcome && !self.may_change(world, firing) {
                let details = self.describe(world, index, "changed by a reload and a restart");
                return Err(Violation::ChangedAfterItsEnd.with(details));
            }
            if let Ok(Some(exemption)) = self.check_truth(world, firing, outcome) {
                totals.count(exemption);
            }
            *totals.outcomes.entry(outcome).or_default() += 1;
            if outcome == ProbablyPaged && firing.longest_due > GROUP_INTERVAL {
                totals.probable += 1;
                totals.wrongly_probable += usize::from(!firing.was_known(&firing.at_pager(world)));
            }
        }
        Ok(())
    }

    pub(super) fn facts(&self, firing: &Firing) -> &FiringFacts {
        &self.views.recorded[&(hash_labels(&labels_of(firing.name)), START + secs(firing.began_at))]
    }

    pub(super) fn shown(&self, firing: &Firing) -> FiringFacts {
        let next_at = firing.next_at.map_or(Timestamp::MAX, |at| START + secs(at));
        let period = START + secs(firing.began_at)..next_at;
        self.views.shown(hash_labels(&labels_of(firing.name)), period)
    }

    pub(super) fn describe(&self, world: &World, index: usize, error: &str) -> String {
        let firing = &self.firings[index];
        let (pager, backup) = (firing.at_pager(world), firing.at_backup(world));
        let failed = mentions(failed_requests(world), firing.name);
        format!(
            "{error} at {}s, log: {}: {:?} {firing:?}; pager {pager:?}, failed {failed:?}, backup {backup:?}",
            world.elapsed(),
            self.has_log,
            self.facts(firing),
        )
    }

    fn follow(&mut self, world: &World, name: &'static str) {
        let (now, labels, engine) = (world.sidecar.now, labels_of(name), &world.sidecar.engine);
        let Some(stored) = engine.alerts().get(&labels) else { return };
        let began_at = second(stored.alert.starts_at);
        let is_firing = engine.delivery.grace.is_firing(stored, now);
        let mut last = self.firings.iter_mut().rfind(|it| it.name == name);
        let is_recorded =
            self.views.recorded.contains_key(&(hash_labels(&labels), stored.alert.starts_at));
        if last.as_ref().is_none_or(|it| it.began_at < began_at && is_recorded) {
            let is_in_old_log = last
                .as_ref()
                .is_some_and(|it| it.at_pager(world).last().is_some_and(|(_, fires)| *fires));
            if let Some(last) = last {
                last.ended_at.get_or_insert(began_at);
                last.next_at = Some(began_at);
            }
            self.firings.push(Firing { name, began_at, is_in_old_log, ..Firing::default() });
            last = self.firings.last_mut();
        }
        let firing = last.unwrap();
        if !is_firing {
            firing.ended_at.get_or_insert_with(|| second(engine.delivery.grace.end_of(stored)));
            return;
        }
        (firing.ended_at, firing.settled) = (None, None);
        firing.was_read |= second(world.read_at) > firing.began_at;
        if is_due(world, name) {
            firing.due_for += STEP;
            firing.longest_due = firing.longest_due.max(firing.due_for);
        } else {
            (firing.due_for, firing.excused_at) = (0, Some(second(now)));
        }
    }

    fn check_firing(&mut self, world: &World, index: usize) -> Result<(), Objection> {
        let (now, firing) = (world.elapsed(), &self.firings[index]);
        let judgment = self.facts(firing).judge();
        let outcome = judgment.outcome();
        let backup_at = match judgment.reason {
            PageReason::Lost(LostEvidence::LockedOut) if !firing.was_locked_out => {
                return Err(Violation::LockoutWithoutOne.with(outcome.name()));
            }
            PageReason::Failing { deadline: at } | PageReason::NotAccepted { backup_at: at } => {
                at.map(second)
            }
            _ => None,
        };
        let is_unaccepted = matches!(judgment.reason, PageReason::NotAccepted { .. });
        if firing.was_paged_early(world) || backup_at.is_some_and(|at| at + LAG < now) {
            return Err(Violation::WrongTimeForBackup.with(outcome.name()));
        }
        if firing.settled.is_some_and(|it| it != outcome) && !self.may_change(world, firing) {
            return Err(Violation::ChangedAfterItsEnd.with(outcome.name()));
        }
        let is_in_doubt = matches!(outcome, Unknown | Missed);
        let has_paged_backup = firing.sent_at(&firing.at_backup(world)).is_some();
        // Alertmanager itself loses the page of an alert whose last resolve was muted, or is lost from its log.
        if (is_in_doubt || has_paged_backup)
            && !firing.is_in_old_log
            && !firing.has_stale_log(world)
            && !firing.has_met_fault(world)
        {
            return Err(Violation::DoubtedWithoutFault.with(outcome.name()));
        }

        let truth = self.check_truth(world, firing, outcome).map(drop);
        let firing = &mut self.firings[index];
        (firing.backup_at, firing.was_unaccepted) = (backup_at, is_unaccepted);
        let is_read = |at: u64| at.max(firing.disturbed_at.unwrap_or(0)) + LAG <= now;
        if firing.ended_at.is_some_and(is_read) && outcome != Waiting {
            firing.settled = Some(outcome);
        }
        firing.false_since = truth.is_err().then(|| firing.false_since.unwrap_or(now));
        if firing.false_since.is_some_and(|at| at + LAG <= now) { truth } else { Ok(()) }
    }

    fn awaits_late_page(&self, firing: &Firing) -> bool {
        firing.outage_at.is_some()
            && self.facts(firing).pagers.iter().any(|it| it.stage == PageStage::Late)
    }

    /// It has not been read yet, or a request that was under way at its end has since ended.
    fn may_change(&self, world: &World, firing: &Firing) -> bool {
        let outcome = self.facts(firing).judge().outcome();
        let mut sent = world.alertmanagers.iter().flat_map(|it| &it.sim.sent);
        match (firing.settled, outcome) {
            (Some(Unknown), _) => firing.disturbed_at.is_some(),
            (_, Paged) => firing.sent_at(&firing.at_pager(world)) >= firing.ended_at,
            (Some(Missed), Unknown) => {
                !self.has_log && sent.any(|it| Some(second(it.at)) >= firing.ended_at)
            }
            (Some(NoPageDue), Missed)
            | (Some(NoPageDue | ProbablyPaged), Unknown | BackupPaged) => {
                let ended_at = firing.ended_at.unwrap();
                let under_way = ended_at.saturating_sub(GROUP_INTERVAL)..=ended_at + MINUTE;
                hung_requests(world).any(|it| under_way.contains(&second(it.at)))
            }
            _ => false,
        }
    }

    /// Returns the exemption that a wrong outcome needs.
    fn check_truth(
        &self,
        world: &World,
        firing: &Firing,
        outcome: PageOutcome,
    ) -> Result<Option<&'static str>, Objection> {
        let (pager, backup) = (firing.at_pager(world), firing.at_backup(world));
        // A dead man's switch is sent all the time, and wakes no one.
        let was_paged = firing.sent_at(&pager).is_some() && firing.name != "Watchdog";

        let hidden = || {
            firing.has_hidden_page(world, self.has_log).then_some("wrong: a late page went unseen")
        };
        let unread = (!firing.was_read).then_some("wrong: between two reads");
        let disturbed =
            firing.disturbed_at.map(|_| "wrong: a restart or an outage hid the request");
        let (error, exemption) = match outcome {
            Paged if !firing.was_known(&pager) => (
                "Paged, but the pager does not have it",
                firing.has_stale_log(world).then_some("wrong: the log lost a resolve"),
            ),
            BackupPaged if !firing.was_known(&backup) => {
                ("Backup paged, but the backup does not have it", None)
            }
            Missed if firing.sent_at(&backup).is_some() => ("Missed, but the backup has it", None),
            Missed if was_paged => ("Missed, but delivered", hidden()),
            Missed if firing.longest_due == 0 => ("Missed, but never due", unread),
            NoPageDue if was_paged && self.has_log => {
                ("No page due, but paged", hidden().or(unread).or(disturbed))
            }
            NoPageDue if firing.was_rejected(world) => ("No page due, but rejected", hidden()),
            NoPageDue if firing.has_timed_out(world) => {
                ("No page due, but its request hung", hidden().or(disturbed))
            }
            NoPageDue if firing.due_for > 2 * DEADLINE && !was_paged => {
                ("No page due, but overdue", None)
            }
            Unknown if self.has_log && firing.was_rejected(world) => {
                ("Unknown, but rejected", disturbed)
            }
            Waiting if firing.ended_at.is_some() && !self.awaits_late_page(firing) => {
                ("Waiting after its end", None)
            }
            ProbablyPaged if self.has_log => ("Probably paged, with the log", None),
            _ => return Ok(None),
        };
        if exemption.is_some() {
            Ok(exemption)
        } else {
            Err(Violation::Untrue(outcome).with(error))
        }
    }

    /// Every view must give the outcome of the facts that were checked against the truth.
    fn compare_views(&mut self, world: &mut World) -> Result<(), String> {
        let report = self.views.report(world);
        let rows = report["shouldHavePaged"].as_array().unwrap();
        let query = "state=firing,acknowledged,silenced,inhibited,muted&group=name";
        let groups = self.views.get(world, "groups", query)["groups"].take();
        let mut counts = BTreeMap::<_, usize>::new();
        for (index, firing) in self.firings.iter().enumerate() {
            let worded = self.shown(firing).judge().worded();
            let expected = (&json!(worded.outcome), &json!(worded.reason));
            *counts.entry(worded.outcome).or_default() += 1;
            let is_row = |row: &serde_json::Value| {
                row["alertname"] == firing.name
                    && (&row["pageOutcome"], &row["pageReason"]) == expected
            };
            if !matches!(worded.outcome, Waiting | NoPageDue) && !rows.iter().any(is_row) {
                return Err(self.describe(world, index, "the report lacks it"));
            }
            let mut own = groups.as_array().unwrap().iter();
            let row =
                own.find(|it| it["labels"]["name"] == firing.name && firing.next_at.is_none());
            let shown = row.map(|it| &it["outcomes"][0]["pageOutcome"]);
            if shown.map_or_else(|| firing.ended_at.is_none(), |it| it != expected.0) {
                return Err(self.describe(world, index, "the web UI differs"));
            }
            let at = firing.next_at.map(|at| START + secs(at - 1));
            let mut answer = self.views.explain(world, firing.name, at);
            let verdict = answer["verdict"].take();
            let previous = self.firings[..index].iter().rfind(|it| it.name == firing.name);
            if let Some(previous) = previous
                && answer["firings"][1]["pageOutcome"]
                    != self.shown(previous).judge().outcome().name()
            {
                return Err(self.describe(world, index, "explain differs on the previous firing"));
            }
            // Only the next firing's answer has the end of one that lasted until it began.
            let was_replaced = firing.next_at.is_some() && firing.ended_at >= firing.next_at;
            if !was_replaced && &verdict["pageOutcome"] != expected.0 {
                return Err(self.describe(
                    world,
                    index,
                    &format!("explain says {}", verdict["text"]),
                ));
            }
        }
        for outcome in [BackupPaged, Missed, Paged, ProbablyPaged, Unknown] {
            if report["pageOutcomes"][outcome.name()]["current"]
                != counts.get(&outcome).copied().unwrap_or(0)
            {
                return Err(format!(
                    "the report counts {}, and not {counts:?}",
                    report["pageOutcomes"]
                ));
            }
        }
        self.compare_missed_pages(world)
    }

    /// The history has a row for each missed page, and the alert's strip a cross.
    fn compare_missed_pages(&mut self, world: &mut World) -> Result<(), String> {
        let events = self.views.get(world, "history", "failures=true&limit=1000")["events"].take();
        for name in self.names {
            let firings = self.firings.iter().filter(|it| it.name == *name);
            let judged = Vec::from_iter(firings.map(|it| self.shown(it).judge().worded()));
            let with = |outcome| judged.iter().filter(move |it| it.outcome == outcome);
            let reasons = BTreeSet::from_iter(with(Missed).map(|it| it.reason.as_str()));
            let rows = events.as_array().unwrap().iter().filter(|row| {
                let mut names = row["names"].as_array().unwrap().iter();
                row["outcome"] == "missed" && names.any(|it| it["name"] == *name)
            });
            let listed = BTreeSet::from_iter(rows.map(|row| row["reason"].as_str().unwrap()));
            if listed != reasons {
                return Err(format!("the history lists {listed:?} for {name}, not {reasons:?}"));
            }
            let fingerprint = Fingerprint::of(&labels_of(name)).to_string();
            let strips = self.views.get(world, "timeline", &format!("fingerprint={fingerprint}"));
            let slots = strips["alerts"][&fingerprint]["missed"].as_array().into_iter().flatten();
            let crosses = slots.map(|count| count.as_u64().unwrap() as usize).sum();
            // Firings that one read judges alike share a cross.
            if !(reasons.len().min(1)..=with(Missed).count() + with(BackupPaged).count())
                .contains(&crosses)
            {
                return Err(format!("the strip of {name} has {crosses} crosses for {judged:?}"));
            }
        }
        Ok(())
    }
}

/// Returns true if the Alertmanagers' configuration would page for the alert at this moment.
fn is_due(world: &World, name: &str) -> bool {
    let (now, labels) = (world.sidecar.now, labels_of(name));
    let delivery = world.alertmanagers[0].sim.engine.delivery();
    // A source that is no longer resent inhibits until it times out.
    let mut running = world.alertmanagers.iter().filter(|it| it.started_at.is_some());
    let is_inhibited = matches!(name, "a" | "page-target")
        && (world.firing.contains_key("source")
            || running
                .any(|it| !it.sim.engine.delivery().status(&labels, now).inhibited_by.is_empty()));
    let is_muted_by_time = name == "page-night" && world.elapsed() < 60 * MINUTE;
    delivery.plan().unwrap().receivers_of(&labels).iter().any(|it| is_pager(it))
        && delivery.status(&labels, now).silenced_by.is_empty()
        && !is_inhibited
        && !is_muted_by_time
        && name != "Watchdog"
}
