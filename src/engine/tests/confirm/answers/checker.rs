//! Judges the outcomes from outside: by what the receivers got, and which faults were present.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::engine::dispatch::nflog::alert_hash;
use crate::engine::tests::confirm::must_page::routing;
use crate::engine::tests::sim::{Answer, START, Sent, secs};
use crate::engine::tests::world::{DEADLINE, Link, MINUTE, STEP, Views, World, labels_of};
use crate::model::PageOutcome::{
    self, BackupPaged, Missed, NoPageDue, Paged, ProbablyPaged, Unknown, Waiting,
};
use crate::model::{Fingerprint, FiringFacts, LostEvidence, PageReason, Timestamp, hash_labels};

const GROUP_WAIT: u64 = 30;
const GROUP_INTERVAL: u64 = 5 * MINUTE;
const CHECK_INTERVAL: u64 = 3 * STEP;
/// The views lag behind the world by up to two reads.
const LAG: u64 = 2 * MINUTE + STEP;

#[derive(Debug, Default)]
pub(crate) struct Totals {
    outcomes: BTreeMap<PageOutcome, usize>,
    /// The ended firings that are Probably paged and outlasted `group_interval` unmuted, and those of
    /// them that were not paged.
    probable: usize,
    wrongly_probable: usize,
    /// The firings that `PagesMissed` has named, and those of them with a documented wrong outcome.
    told: usize,
    wrongly_told: usize,
    /// The missed firings that it has left out, because they were muted or rerouted.
    untold: usize,
    pub(crate) failures: Vec<String>,
}

impl Totals {
    pub(crate) fn assert_true(&self) {
        let Self { outcomes, probable, wrongly_probable, told, wrongly_told, untold, failures } =
            self;
        println!("{outcomes:?}; Probably paged was wrong in {wrongly_probable} of {probable}");
        println!(
            "PagesMissed named {told}, of which {wrongly_told} wrongly, and left out {untold}"
        );
        assert!(
            failures.is_empty(),
            "{} failures:\n{}",
            failures.len(),
            failures[..failures.len().min(12)].join("\n")
        );
        assert!(!outcomes.is_empty());
        assert!(*wrongly_probable <= probable.div_ceil(20));
    }
}

/// All times are seconds since the start.
#[derive(Debug, Default)]
struct Firing {
    name: &'static str,
    began_at: u64,
    ended_at: Option<u64>,
    next_at: Option<u64>,
    /// How long it has been routed to a pager and unmuted without a break, and the longest such time.
    due_for: u64,
    longest_due: u64,
    /// The last step in which it was muted, or had no route to a pager.
    excused_at: Option<u64>,
    /// Whether Alertmanager's log still listed an earlier firing when it began.
    is_in_old_log: bool,
    /// Whether tocsin read the Alertmanagers while it fired.
    was_read: bool,
    /// Whether only tocsin was locked out at some time between its start and its last read.
    was_locked_out: bool,
    /// The time that its last reason gave for the backup.
    backup_at: Option<u64>,
    /// Whether that reason was an outage.
    was_unaccepted: bool,
    false_since: Option<u64>,
    /// The outcome once it had ended and been read.
    settled: Option<PageOutcome>,
}

pub(crate) struct AnswerChecker {
    views: Views,
    names: &'static [&'static str],
    firings: Vec<Firing>,
    has_log: bool,
    /// Whether a receiver has been broken.
    has_failed: bool,
    /// The last step in which a program had just started, or an Alertmanager was down or cut off.
    disturbed_at: Option<u64>,
}

fn second(at: Timestamp) -> u64 {
    at.since(START).as_secs()
}

fn is_pager(receiver: &str) -> bool {
    matches!(receiver, "team" | "second")
}

/// When these messages listed the alert, and whether as firing, oldest first.
fn mentions<'a>(messages: impl Iterator<Item = &'a Sent>, name: &str) -> Vec<(u64, bool)> {
    requests(messages.filter(|it| it.is_confirmed), name)
}

/// Likewise, whether or not they got a response.
fn requests<'a>(messages: impl Iterator<Item = &'a Sent>, name: &str) -> Vec<(u64, bool)> {
    let to_pagers = messages.filter(|it| is_pager(&it.notification.integration.receiver));
    let mut all = Vec::from_iter(to_pagers.filter_map(|Sent { at, notification, .. }| {
        let alert = notification.alerts.iter().find(|alert| alert.name() == name)?;
        Some((second(*at), !notification.is_resolved(alert)))
    }));
    all.sort_unstable();
    all
}

fn failed_requests(world: &World) -> impl Iterator<Item = &Sent> {
    world.alertmanagers.iter().flat_map(|it| &it.sim.failed)
}

fn hung_requests(world: &World) -> impl Iterator<Item = &Sent> {
    world.alertmanagers.iter().flat_map(|it| &it.sim.sent).filter(|it| !it.is_confirmed)
}

impl Firing {
    /// The first message for this firing.
    fn sent_at(&self, mentions: &[(u64, bool)]) -> Option<u64> {
        let period = self.began_at + 1..self.next_at.unwrap_or(u64::MAX);
        mentions.iter().find(|(at, fires)| *fires && period.contains(at)).map(|(at, _)| *at)
    }

    /// Returns true if the receiver had an open incident at some time of this firing.
    fn was_known(&self, mentions: &[(u64, bool)]) -> bool {
        let before = mentions.iter().rfind(|(at, _)| *at < self.began_at);
        let period = self.began_at..=self.next_at.unwrap_or(u64::MAX);
        before.is_some_and(|(_, fires)| *fires)
            || mentions.iter().any(|(at, fires)| *fires && period.contains(at))
    }

    /// Returns true if a page at or after its end can go unseen. In the log, that takes a resolve
    /// before the next read. In the counters, a retry can pass for another notification.
    fn has_hidden_page(&self, world: &World, has_log: bool) -> bool {
        let mentions = self.at_pager(world);
        let is_late = |at: &u64| self.ended_at.is_some_and(|ended_at| *at >= ended_at);
        let Some(sent_at) = self.sent_at(&mentions).filter(is_late) else { return false };
        if has_log {
            let unread = sent_at..=sent_at + MINUTE;
            return mentions.iter().any(|(at, fires)| !fires && unread.contains(at));
        }
        let failed = requests(failed_requests(world), self.name);
        failed.iter().any(|&(at, fires)| fires && (at..at + GROUP_INTERVAL).contains(&sent_at))
    }

    /// Returns true if an Alertmanager has lost the log entry that ended the alert's last incident.
    fn has_stale_log(&self, world: &World) -> bool {
        let hash = alert_hash(&labels_of(self.name));
        let lost_at =
            world.alertmanagers.iter().filter_map(|it| it.revived_at.get(&hash).copied()).max();
        let last_page =
            self.at_pager(world).into_iter().rfind(|(at, fires)| *fires && *at < self.began_at);
        last_page.is_some_and(|(at, _)| lost_at.map(second) > Some(at))
    }

    fn at_pager(&self, world: &World) -> Vec<(u64, bool)> {
        mentions(world.alertmanagers.iter().flat_map(|it| &it.sim.sent), self.name)
    }

    /// Returns true if the backup was paged since the last check, and before the time that it showed.
    fn was_paged_early(&self, world: &World) -> bool {
        let mut pages = mentions(world.sidecar.sent.iter(), self.name);
        pages.retain(|(at, _)| at + CHECK_INTERVAL >= world.elapsed());
        // Only an Alertmanager that has returned can make the alert overdue.
        let has_outage_ended = self.was_unaccepted && world.is_overdue(self.name);
        !has_outage_ended && self.sent_at(&pages).is_some_and(|at| self.backup_at > Some(at + STEP))
    }

    fn was_rejected(&self, world: &World) -> bool {
        let failed = mentions(failed_requests(world), self.name);
        self.was_due_in(&failed)
    }

    fn has_timed_out(&self, world: &World) -> bool {
        let hung =
            hung_requests(world).filter(|it| second(it.at) + GROUP_INTERVAL < world.elapsed());
        self.was_due_in(&requests(hung, self.name))
    }

    fn was_due_in(&self, requests: &[(u64, bool)]) -> bool {
        let sent_at = self.sent_at(requests).filter(|at| self.ended_at.is_none_or(|end| *at < end));
        sent_at.is_some_and(|at| self.excused_at.is_none_or(|excused| excused + DEADLINE < at))
            && self.longest_due > GROUP_WAIT
    }
}

impl AnswerChecker {
    pub(crate) fn attach(world: &mut World, names: &'static [&'static str]) -> Self {
        let first = &world.alertmanagers[0];
        let has_log = first.is_clustered && first.has(Link::ClusterPort);
        Self {
            views: Views::attach(world),
            names,
            firings: Vec::new(),
            has_log,
            has_failed: false,
            disturbed_at: None,
        }
    }

    /// Call after every step.
    pub(crate) fn check(&mut self, world: &mut World) -> Result<(), String> {
        self.views.record(world);
        let now = world.elapsed();
        let is_new = |at: Timestamp| at > START && second(at) + STEP >= now;
        for one in &world.alertmanagers {
            self.has_failed |= one.sim.answers.values().any(|it| *it != Answer::Ok);
            if !one.has(Link::Push)
                || one.started_at.is_none_or(is_new)
                || is_new(world.sidecar.engine.delivery.grace.started_at)
            {
                self.disturbed_at = Some(now);
            }
        }
        self.names.iter().for_each(|name| self.follow(world, name));
        if world.alertmanagers.iter().any(|it| it.has(Link::Direct) && !it.has(Link::Push)) {
            let unsettled = self.firings.iter_mut().filter(|it| it.settled.is_none());
            unsettled.for_each(|it| it.was_locked_out = true);
        }
        for index in 0..self.firings.len() {
            if now.is_multiple_of(CHECK_INTERVAL)
                && self.firings[index].ended_at.is_none_or(|at| now < at + 20 * MINUTE)
            {
                self.check_firing(world, index)
                    .map_err(|error| self.describe(world, index, error))?;
            }
        }
        if now.is_multiple_of(20 * MINUTE) { self.compare_views(world) } else { Ok(()) }
    }

    /// Repairs the backup, waits for the last `PagesMissed`, and judges all of them.
    pub(crate) fn check_told(
        &mut self,
        world: &mut World,
        totals: &mut Totals,
    ) -> Result<(), String> {
        world.sidecar.answers.clear();
        world.firing.clone().into_keys().for_each(|name| world.resolve(name));
        for _ in 0..25 * MINUTE / STEP {
            world.step();
            self.views.record(world);
            self.names.iter().for_each(|name| self.follow(world, name));
        }

        let told = told_of_misses(world)?;
        for name in self.names {
            let (mut required, mut allowed, mut wrong) = (0, 0, 0);
            for (index, firing) in self.firings.iter().enumerate() {
                if firing.name != *name || self.facts(firing).judge().outcome() != Missed {
                    continue;
                }
                self.check_truth(world, firing, Missed)
                    .map_err(|error| self.describe(world, index, error))?;
                allowed += 1;
                // tocsin can notice the end of a mute a deadline late.
                let noticed_by = firing.excused_at.map(|at| at + DEADLINE + MINUTE);
                required += usize::from(noticed_by < firing.ended_at);
                let was_paged = firing.sent_at(&firing.at_pager(world)).is_some();
                wrong += usize::from(was_paged || firing.longest_due == 0);
            }

            let count = told.get(*name).copied().unwrap_or_default();
            let is_calm = !self.has_failed && self.disturbed_at.is_none();
            if !(required..=allowed).contains(&count) || (is_calm && count > 0) {
                return Err(format!(
                    "PagesMissed named {name} {count} times, for {required} to {allowed} misses"
                ));
            }
            totals.told += count;
            totals.wrongly_told += wrong.min(count);
            totals.untold += allowed - count;
        }
        Ok(())
    }

    /// Asks again after a reload that removes every route to a pager, and a restart of tocsin.
    pub(crate) fn finish(mut self, world: &mut World, totals: &mut Totals) -> Result<(), String> {
        let mut rerouted = routing("chat", Vec::new());
        rerouted.routes[0].group_wait = Some(secs(3600));
        world.reload(&rerouted);
        world.kill_sidecar();
        world.confirm();
        self.compare_views(world)?;
        for (index, firing) in self.firings.iter().enumerate() {
            let Some(outcome) = firing.settled else { continue };
            if self.facts(firing).judge().outcome() != outcome && !self.may_change(world, firing) {
                return Err(self.describe(world, index, "changed by a reload and a restart"));
            }
            *totals.outcomes.entry(outcome).or_default() += 1;
            if outcome == ProbablyPaged && firing.longest_due > GROUP_INTERVAL {
                totals.probable += 1;
                totals.wrongly_probable += usize::from(!firing.was_known(&firing.at_pager(world)));
            }
        }
        Ok(())
    }

    fn facts(&self, firing: &Firing) -> &FiringFacts {
        &self.views.recorded[&(hash_labels(&labels_of(firing.name)), START + secs(firing.began_at))]
    }

    fn describe(&self, world: &World, index: usize, error: &str) -> String {
        let firing = &self.firings[index];
        let (pager, backup) =
            (firing.at_pager(world), mentions(world.sidecar.sent.iter(), firing.name));
        let failed = mentions(failed_requests(world), firing.name);
        format!(
            "{error} at {}s, log: {}, disturbed at {:?}: {:?} {firing:?}; pager {pager:?}, failed {failed:?}, backup {backup:?}",
            world.elapsed(),
            self.has_log,
            self.disturbed_at,
            self.facts(firing).judge().reason,
        )
    }

    fn follow(&mut self, world: &World, name: &'static str) {
        let (now, labels, engine) = (world.sidecar.now, labels_of(name), &world.sidecar.engine);
        let Some(stored) = engine.alerts().get(&labels) else { return };
        let began_at = second(stored.alert.starts_at);
        let is_firing = engine.delivery.grace.is_firing(&stored.alert, now);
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
            firing
                .ended_at
                .get_or_insert_with(|| second(engine.delivery.grace.end_of(&stored.alert)));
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

    fn check_firing(&mut self, world: &World, index: usize) -> Result<(), &'static str> {
        let (now, firing) = (world.elapsed(), &self.firings[index]);
        let judgment = self.facts(firing).judge();
        let outcome = judgment.outcome();
        let backup_at = match judgment.reason {
            PageReason::Lost(LostEvidence::LockedOut) if !firing.was_locked_out => {
                return Err("called a lockout without one");
            }
            PageReason::Failing { deadline: at } | PageReason::NotAccepted { backup_at: at } => {
                at.map(second)
            }
            _ => None,
        };
        let is_unaccepted = matches!(judgment.reason, PageReason::NotAccepted { .. });
        if firing.was_paged_early(world) || backup_at.is_some_and(|at| at + LAG < now) {
            return Err("the time that it gave for the backup did not hold");
        }
        let is_calm = !self.has_failed && self.disturbed_at.is_none();
        // Alertmanager itself loses the page of an alert whose last resolve was muted.
        if is_calm && matches!(outcome, Unknown | Missed) && !firing.is_in_old_log {
            return Err("in doubt without a fault");
        }
        if firing.settled.is_some_and(|it| it != outcome) && !self.may_change(world, firing) {
            return Err("changed after its end");
        }
        let truth = self.check_truth(world, firing, outcome);
        let firing = &mut self.firings[index];
        (firing.backup_at, firing.was_unaccepted) = (backup_at, is_unaccepted);
        let is_read = |at: u64| at.max(self.disturbed_at.unwrap_or(0)) + LAG <= now;
        if firing.ended_at.is_some_and(is_read) {
            firing.settled = Some(outcome);
        }
        firing.false_since = truth.err().map(|_| firing.false_since.unwrap_or(now));
        if firing.false_since.is_some_and(|at| at + LAG <= now) { truth } else { Ok(()) }
    }

    /// It has not been read yet, or a request that was under way at its end has since ended.
    fn may_change(&self, world: &World, firing: &Firing) -> bool {
        let outcome = self.facts(firing).judge().outcome();
        let mut sent = world.alertmanagers.iter().flat_map(|it| &it.sim.sent);
        match (firing.settled, outcome) {
            (Some(Unknown), _) => self.disturbed_at >= Some(firing.began_at),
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

    fn check_truth(
        &self,
        world: &World,
        firing: &Firing,
        outcome: PageOutcome,
    ) -> Result<(), &'static str> {
        let (pager, backup) =
            (firing.at_pager(world), mentions(world.sidecar.sent.iter(), firing.name));
        // A dead man's switch is sent all the time, and wakes no one.
        let was_paged = firing.sent_at(&pager).is_some() && firing.name != "Watchdog";
        let is_undisturbed = self.disturbed_at.is_none();
        Err(match outcome {
            // docs/backup/limitations.md lists these.
            Paged if firing.has_stale_log(world) => return Ok(()),
            Missed | NoPageDue if firing.has_hidden_page(world, self.has_log) => return Ok(()),
            Missed if !firing.was_read && firing.longest_due == 0 => return Ok(()),
            NoPageDue if !firing.was_read && was_paged => return Ok(()),

            Paged if !firing.was_known(&pager) => "Paged, but the pager does not have it",
            BackupPaged if !firing.was_known(&backup) => {
                "Backup paged, but the backup does not have it"
            }
            Missed if was_paged || firing.sent_at(&backup).is_some() => "Missed, but delivered",
            Missed if firing.longest_due == 0 => "Missed, but never due",
            NoPageDue if was_paged && self.has_log && is_undisturbed => "No page due, but paged",
            NoPageDue if firing.was_rejected(world) => "No page due, but rejected",
            NoPageDue if is_undisturbed && firing.has_timed_out(world) => {
                "No page due, but its request hung"
            }
            NoPageDue if firing.due_for > 2 * DEADLINE && !was_paged => "No page due, but overdue",
            Unknown if self.has_log && is_undisturbed && firing.was_rejected(world) => {
                "Unknown, but rejected"
            }
            Waiting if firing.ended_at.is_some() => "Waiting after its end",
            ProbablyPaged if self.has_log && is_undisturbed => "Probably paged, with the log",
            _ => return Ok(()),
        })
    }

    /// Every view must give the outcome of the facts that were checked against the truth.
    fn compare_views(&mut self, world: &mut World) -> Result<(), String> {
        let report = self.views.report(world);
        let rows = report["shouldHavePaged"].as_array().unwrap();
        let query = "state=firing,acknowledged,silenced,inhibited,muted&group=name";
        let groups = self.views.get(world, "groups", query)["groups"].take();
        let mut counts = BTreeMap::<_, usize>::new();
        for (index, firing) in self.firings.iter().enumerate() {
            let worded = self.facts(firing).judge().worded();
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
                    != self.facts(previous).judge().outcome().name()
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
            let judged = Vec::from_iter(firings.map(|it| self.facts(it).judge().worded()));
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

/// How many firings of each name the backup has read of in a `PagesMissed`.
fn told_of_misses(world: &World) -> Result<BTreeMap<String, usize>, String> {
    let (mut counts, mut last_at) = (BTreeMap::new(), Timestamp::ZERO);
    for Sent { at, notification, .. } in &world.sidecar.pages_missed {
        let alert = &notification.alerts[0];
        if notification.is_resolved(alert) {
            continue;
        }
        if *at < last_at + secs(15 * MINUTE) {
            return Err(format!("a second PagesMissed within 15m, at {}s", second(*at)));
        }
        last_at = *at;

        let lines = alert.annotations.get("description").unwrap().lines();
        let lists = lines.filter_map(|line| Some(line.split_once(": ")?.0));
        for item in lists.flat_map(|list| list.split(", ")) {
            let (name, rest) = item.split_once('{').unwrap();
            let more = rest.split(' ').find_map(|word| word.parse::<usize>().ok());
            *counts.entry(name.to_owned()).or_default() += 1 + more.unwrap_or_default();
        }
    }
    Ok(counts)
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
