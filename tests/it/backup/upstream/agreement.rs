//! Random edits on both sides, with outages and crashes. At rest, tocsin and a real Alertmanager have
//! the same silences. tocsin has a backup, or only local routes. Alertmanager rejects long comments.
//!
//! Each silence is for a job of its own, so two for one job are a duplicate.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::origins::with_local_routes;
use super::{active_silences, alertmanager_yml, backup, silence};
use crate::harness::{Alertmanager, Api, DEADLINE, Release, Sink, Tocsin, ago, full};

const STEPS: usize = 30;
const MAX_SILENCE_BYTES: usize = 1000;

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
    /// Without one, tocsin's changes stay local, and its new silences too.
    has_backup: bool,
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
        let step = self.random.u8(..14);
        self.log.push(format!("{} step {step}", ago(0)));
        match step {
            0..=2 if self.has_backup => self.create(side, number).await,
            0..=2 if self.is_up => self.create(Side::Alertmanager, number).await,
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
            11 | 12 => self.change(Side::Tocsin, Some("x".repeat(MAX_SILENCE_BYTES))).await,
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
        let is_saved = request.send().await.expect("a response").status() == 200;
        let is_too_long = comment.as_ref().is_some_and(|it| it.len() >= MAX_SILENCE_BYTES);
        match side {
            _ if !is_saved => {}
            Side::Tocsin if !self.has_backup => self.log.push(format!("Local {}", job(&chosen))),
            Side::Tocsin if is_too_long => self.note_rejection(job(&chosen)),
            _ => self.note(side, job(&chosen), comment),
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

    /// Notes an edit that Alertmanager is yet to reject.
    fn note_rejection(&mut self, job: String) {
        self.log.push(format!("Rejected {job}"));
        // It takes the place of tocsin's earlier change, unless that has been handed over.
        if self.unsettled.get(&job) == Some(&Side::Tocsin) {
            self.contested.insert(job.clone());
        }
        self.unsettled.insert(job, Side::Tocsin);
    }

    /// Waits until both sides have the same silences, one for each job, with its last edit.
    async fn settle(&mut self) {
        let listed = async |side| {
            let all = active_silences(&self.api(side)).await;
            // A new silence that Alertmanager rejects stays in tocsin, and says so.
            let kept = all.iter().filter(|it| !it["note"].to_string().contains("rejected by"));
            let fields = |it: &Value| {
                ["comment", "id", "startsAt", "endsAt"]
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
            // A crash can bring back a silence that a user had expired or replaced in Alertmanager.
            let jobs = ours.iter().map(|(job, _)| job).filter(|job| !self.lost.contains(*job));
            let is_unique = jobs.clone().count() == BTreeSet::from_iter(jobs).len();
            let comments = ours
                .iter()
                .filter(|(job, _)| is_decided(job))
                .map(|(job, [comment, ..])| (job, comment));
            if ours == theirs && is_unique && comments.eq(expected.iter().copied()) {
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
    let limit = format!("--silences.max-silence-size-bytes={MAX_SILENCE_BYTES}");
    let flags = [limit, "--cluster.listen-address=".to_owned()];
    let alertmanager =
        Alertmanager::start_with(Release::Newest, &alertmanager_yml(&sink), &flags).await;
    let (addresses, has_backup) = ([alertmanager.address()], seed % 3 != 2);
    let tocsin = if has_backup {
        backup(&addresses, "10s", &sink)
    } else {
        with_local_routes(&addresses, &sink)
    };
    let mut run = Run {
        random: fastrand::Rng::with_seed(seed),
        tocsin: tocsin.start().await,
        alertmanager,
        is_up: true,
        has_backup,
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
    let seeds = if full() { 0..24 } else { 0..6 };
    seeds.map(run).collect::<JoinSet<()>>().join_all().await;
}
