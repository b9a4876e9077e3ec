//! Random edits on both sides, with outages and crashes. At rest, tocsin and a real Alertmanager have
//! the same silences.
//!
//! Each silence is for a job of its own, so two for one job are a duplicate.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{active_silences, alertmanager_yml, backup, silence};
use crate::harness::{Alertmanager, Api, DEADLINE, Release, Sink, Tocsin, ago, full};

const STEPS: usize = 30;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Side {
    Tocsin,
    Alertmanager,
}

struct Run {
    random: fastrand::Rng,
    tocsin: Tocsin,
    alertmanager: Alertmanager,
    is_up: bool,
    /// The seed and the steps so far.
    log: Vec<String>,
    /// The comment of each job's last edit, or `None` once it was expired.
    expected: BTreeMap<String, Option<String>>,
    /// The side on which each job was last changed, unless the sides have agreed since.
    unsettled: BTreeMap<String, Side>,
    /// The jobs that were changed in Alertmanager since it last wrote its silences to disk.
    unwritten: BTreeSet<String>,
    /// The jobs for which Alertmanager has lost such a change.
    lost: BTreeSet<String>,
    /// The jobs that both sides have changed unknown to each other. Either change may win.
    contested: BTreeSet<String>,
}

fn job(silence: &Value) -> String {
    silence["matchers"][0]["value"].as_str().expect("a job").to_owned()
}

impl Run {
    async fn step(&mut self, number: usize) {
        let side = if self.is_up && self.random.bool() { Side::Alertmanager } else { Side::Tocsin };
        let step = self.random.u8(..12);
        self.log.push(format!("{} step {step}", ago(0)));
        match step {
            0..=2 => self.create(side, number).await,
            3..=5 => self.change(side, Some(format!("edit {number}"))).await,
            6 => self.change(side, None).await,
            7 | 8 if !self.is_up => {
                self.alertmanager.start_again().await;
                self.is_up = true;
            }
            7 => {
                self.alertmanager.stop().await;
                (self.is_up, self.unwritten) = (false, BTreeSet::new());
            }
            8 => {
                self.alertmanager.kill().await;
                self.is_up = false;
                self.lost.append(&mut self.unwritten);
            }
            9 => self.tocsin.crash_and_restart().await,
            10 if self.is_up => self.settle().await,
            _ => tokio::time::sleep(Duration::from_millis(self.random.u64(..1500))).await,
        }
    }

    fn api(&self, side: Side) -> Api {
        match side {
            Side::Tocsin => Api::new(self.tocsin.port()),
            Side::Alertmanager => self.alertmanager.api(),
        }
    }

    async fn create(&mut self, side: Side, number: usize) {
        let mut new = silence(3600);
        new["matchers"][0]["value"] = json!(format!("job {number}"));
        let response = self.api(side).request(Method::POST, "/api/v2/silences").json(&new).send();
        assert_eq!(response.await.expect("a response").status(), 200);
        self.note(side, job(&new), Some("maintenance".to_owned()));
    }

    /// Gives a silence this comment and another end, or expires it.
    async fn change(&mut self, side: Side, comment: Option<String>) {
        let api = self.api(side);
        let mut all = active_silences(&api).await;
        all.sort_by_key(job);
        let Some(mut chosen) = self.random.choice(all) else { return };

        let request = match &comment {
            Some(comment) => {
                (chosen["comment"], chosen["endsAt"]) =
                    (json!(comment), json!(ago(-self.random.i64(1800..7200))));
                api.request(Method::POST, "/api/v2/silences").json(&chosen)
            }
            None => api.request(
                Method::DELETE,
                &format!("/api/v2/silence/{}", chosen["id"].as_str().expect("an ID")),
            ),
        };
        // An idle backup leaves the expiry of Alertmanager's own silences to it.
        if request.send().await.expect("a response").status() == 200 {
            self.note(side, job(&chosen), comment);
        }
    }

    fn note(&mut self, side: Side, job: String, comment: Option<String>) {
        self.log.push(format!("{side:?} {job}: {comment:?}"));
        if self.unsettled.insert(job.clone(), side).is_some_and(|last| last != side) {
            self.contested.insert(job.clone());
        }
        if side == Side::Alertmanager {
            self.unwritten.insert(job.clone());
        }
        self.expected.insert(job, comment);
    }

    /// Waits until both sides have the same silences, one for each job, with its last edit.
    async fn settle(&mut self) {
        let listed = async |side| {
            let all = active_silences(&self.api(side)).await;
            let kept = all.iter().filter(|it| !self.lost.contains(&job(it)));
            let fields = |it: &Value| {
                ["comment", "id", "endsAt"]
                    .map(|name| it[name].as_str().expect("a string").to_owned())
            };
            BTreeSet::from_iter(kept.map(|it| (job(it), fields(it))))
        };
        let is_decided = |job: &String| !self.lost.contains(job) && !self.contested.contains(job);
        let expected = self.expected.iter().filter(|(job, _)| is_decided(job));
        let expected = Vec::from_iter(expected.filter_map(|(job, it)| Some((job, it.as_ref()?))));

        let deadline = Instant::now() + DEADLINE;
        loop {
            let (ours, theirs) = (listed(Side::Tocsin).await, listed(Side::Alertmanager).await);
            let jobs = BTreeSet::from_iter(ours.iter().map(|(job, _)| job));
            let comments = ours
                .iter()
                .filter(|(job, _)| is_decided(job))
                .map(|(job, [comment, ..])| (job, comment));
            if ours == theirs && jobs.len() == ours.len() && comments.eq(expected.iter().copied()) {
                break;
            }
            assert!(
                Instant::now() < deadline,
                "{}\ntocsin: {ours:?}\nAlertmanager: {theirs:?}\nexpected: {expected:?}\n{}",
                self.log.join("\n"),
                self.tocsin.log()
            );
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
        self.unsettled.clear();
    }
}

async fn run(seed: u64) {
    let sink = Sink::start().await;
    let alertmanager = Alertmanager::start(Release::Newest, &alertmanager_yml(&sink)).await;
    let mut run = Run {
        random: fastrand::Rng::with_seed(seed),
        tocsin: backup(&[alertmanager.address()], "10s", &sink).start().await,
        alertmanager,
        is_up: true,
        log: vec![format!("seed {seed}")],
        expected: BTreeMap::new(),
        unsettled: BTreeMap::new(),
        unwritten: BTreeSet::new(),
        lost: BTreeSet::new(),
        contested: BTreeSet::new(),
    };
    for number in 0..STEPS {
        run.step(number).await;
    }
    if !run.is_up {
        run.alertmanager.start_again().await;
    }
    run.settle().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn both_sides_agree_after_random_edits_outages_and_crashes() {
    let seeds = if full() { 0..16 } else { 0..4 };
    seeds.map(run).collect::<JoinSet<()>>().join_all().await;
}
