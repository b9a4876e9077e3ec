//! Runs that overlap, on a host that reboots and whose wall clock steps.

use std::process::Stdio;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Child;

use super::{ROUTING, SPOOL, on_default_port, run, script, spooled, wait_for_scan, with_spool};
use crate::harness::{Tocsin, TocsinBuilder, shell};
use crate::seeds;

/// Runs a program with the monotonic clock in the file `uptime`, and the wall clock in `offset`. The
/// time namespace stands for a boot, so the program must not see its offsets.
const ON_HOST: &str = r#"exec unshare --time --monotonic="$(cat uptime)" --mount \
    sh -c 'mount --bind /dev/null /proc/$$/timens_offsets && exec "$@"' sh env \
    'LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1' FAKETIME_TIMESTAMP_FILE=offset \
    FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_DISABLE_SHM=1"#;
const JOBS: [&str; 2] = ["A", "B"];

struct Run {
    job: &'static str,
    began: u32,
    wrapper: Child,
}

struct Host {
    tocsin: Tocsin,
    is_up: bool,
    boots: u32,
    /// Counts the runs that have begun.
    began: u32,
    running: Vec<Run>,
    /// The job and the beginning of each failed run that no success has resolved.
    failed: Vec<(&'static str, u32)>,
    /// What has happened, for a failed assertion.
    story: Vec<String>,
}

impl Host {
    async fn new() -> Self {
        let launcher = format!(r#"{ON_HOST} "$@""#);
        let builder = on_default_port(TocsinBuilder::new(ROUTING)).file("offset", "+0");
        let tocsin =
            builder.file("boot_id", "").launched_by(&["sh", "-c", &launcher, "sh"]).build();
        let boot_id = tocsin.directory().join("boot_id");
        shell(&format!("mount --bind {} /proc/sys/kernel/random/boot_id", boot_id.display())).await;

        let (running, failed, story) = Default::default();
        let mut host = Self { tocsin, is_up: false, boots: 0, began: 0, running, failed, story };
        host.reboot().await;
        host
    }

    /// Each boot's monotonic clock is behind the last one's.
    async fn reboot(&mut self) {
        self.stop().await;
        while !self.running.is_empty() {
            self.kill(0).await;
        }
        self.boots += 1;
        self.story.push("reboot".to_owned());
        let boot_id = self.tocsin.directory().join("boot_id");
        std::fs::write(boot_id, self.boots.to_string()).expect("a file");
        self.tocsin.set_file("uptime", &(10_000_000 - self.boots * 10_000).to_string());
    }

    fn set_clock(&mut self, offset: i64) {
        self.story.push(format!("clock {offset:+}"));
        self.tocsin.set_file("offset", &format!("{offset:+}"));
    }

    async fn start(&mut self) {
        if !std::mem::replace(&mut self.is_up, true) {
            self.story.push("tocsin starts".to_owned());
            self.tocsin.start().await;
        }
        wait_for_scan(&self.tocsin).await;
    }

    async fn stop(&mut self) {
        if std::mem::take(&mut self.is_up) {
            self.story.push("tocsin is killed".to_owned());
            self.tocsin.kill().await;
        }
    }

    /// Returns the run's index, once its job waits for a status on stdin.
    async fn begin(&mut self, job: &'static str) -> usize {
        let line = format!("{ON_HOST} tocsin alert-on-failure {job} sh -c 'echo; read x; exit $x'");
        let mut command = script(&self.tocsin, &line);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut wrapper = command.spawn().expect("a shell");
        wrapper.stdout.as_mut().expect("a pipe").read_u8().await.expect("the job starts");

        self.began += 1;
        self.story.push(format!("{job}{} begins", self.began));
        self.running.push(Run { job, began: self.began, wrapper });
        self.running.len() - 1
    }

    async fn end(&mut self, index: usize, status: u8) {
        let Run { job, began, mut wrapper } = self.running.remove(index);
        self.story.push(format!("{job}{began} exits {status}"));
        let stdin = wrapper.stdin.as_mut().expect("a pipe");
        stdin.write_all(format!("{status}\n").as_bytes()).await.expect("the job");
        assert_eq!(wrapper.wait().await.expect("the wrapper").code(), Some(status.into()));

        if status == 0 {
            self.failed.retain(|failed| failed.0 != job || failed.1 > began);
        } else {
            self.failed.push((job, began));
        }
    }

    async fn kill(&mut self, index: usize) {
        let Run { job, began, mut wrapper } = self.running.remove(index);
        self.story.push(format!("{job}{began} is killed"));
        let _input = wrapper.stdin.take();
        wrapper.kill().await.expect("the wrapper");
        self.failed.push((job, began));
    }

    async fn run(&mut self, job: &'static str, status: u8) {
        let index = self.begin(job).await;
        self.end(index, status).await;
    }

    /// Starts tocsin, and returns the jobs whose alerts fire. Those must be the failed ones.
    async fn firing(&mut self) -> Vec<&'static str> {
        self.start().await;
        let has_failed = |job: &&str| self.failed.iter().any(|failed| failed.0 == *job);
        let failed = Vec::from_iter(JOBS.into_iter().filter(has_failed));
        assert_eq!(self.tocsin.firing("alertname").await, failed, "{:#?}", self.story);
        failed
    }
}

#[tokio::test]
#[ignore = "needs root and libfaketime"]
async fn a_success_resolves_only_the_failures_that_it_follows() {
    with_spool(module_path!(), "a_success_resolves_only_the_failures_that_it_follows", async {
        let mut host = Host::new().await;

        // The slow run began before the failure, and tocsin remembers that.
        host.start().await;
        let slow = host.begin("A").await;
        host.run("A", 1).await;
        host.stop().await;
        host.end(slow, 0).await;
        assert_eq!(host.firing().await, ["A"]);

        // The last run's file must show whether the killed one still ran.
        host.stop().await;
        let (a, _) = (host.begin("A").await, host.begin("B").await);
        host.kill(a).await;
        host.run("A", 0).await;
        host.run("B", 0).await;
        host.kill(0).await;
        assert_eq!(host.firing().await, ["B"]);

        // Each boot's wall clock is behind the last one's, and tocsin misses them all.
        for (offset, a, b) in [(-1_000, 0, 1), (-2_000, 0, 1), (-50 * 365 * 86_400, 1, 0)] {
            host.reboot().await;
            host.set_clock(offset);
            host.run("A", a).await;
            host.run("B", b).await;
        }
        host.reboot().await;
        host.set_clock(0);
        assert_eq!(host.firing().await, ["A"]);

        wait_for_scan(&host.tocsin).await;
        let links = std::fs::read_dir(SPOOL).expect("the spool").flatten();
        assert_eq!(links.filter(|it| it.path().is_symlink()).count(), 1, "{:?}", spooled());
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root and libfaketime"]
async fn random_runs_leave_each_alert_in_the_state_of_its_job() {
    with_spool(module_path!(), "random_runs_leave_each_alert_in_the_state_of_its_job", async {
        let mut host = Host::new().await;
        let mut random = fastrand::Rng::with_seed(1);

        for _ in 0..seeds::count(240) {
            let job = JOBS[random.usize(..JOBS.len())];
            let index = random.choice(0..host.running.len());
            match (random.u8(..24), index) {
                (0, _) => host.reboot().await,
                (1 | 2, _) => host.stop().await,
                (3..=5, _) => host.set_clock(random.i64(-30 * 86_400..30 * 86_400)),
                (6, _) => drop(host.firing().await),
                (7, Some(index)) => {
                    // Until tocsin has seen the kill, only a run that ends last can resolve it.
                    let job = host.running[index].job;
                    host.kill(index).await;
                    if random.bool() && host.running.iter().all(|run| run.job != job) {
                        host.run(job, 0).await;
                    } else {
                        host.firing().await;
                    }
                }
                (8..=16, Some(index)) => {
                    host.end(index, u8::from(random.u8(..3) == 0)).await;
                    if host.is_up {
                        host.firing().await;
                    }
                }
                _ => drop(host.begin(job).await),
            }
        }
        host.firing().await;
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn runs_in_different_time_namespaces_keep_their_order() {
    with_spool(module_path!(), "runs_in_different_time_namespaces_keep_their_order", async {
        let mut tocsin = on_default_port(TocsinBuilder::new(ROUTING)).build();
        let ahead = "unshare --time --monotonic=86400 --fork";
        run(&tocsin, &format!("{ahead} $WRAP true; $WRAP false")).await;
        tocsin.start().await;
        wait_for_scan(&tocsin).await;
        assert_eq!(tocsin.firing("alertname").await, ["Export"]);

        run(&tocsin, &format!("{ahead} $WRAP false; $WRAP true")).await;
        assert_eq!(tocsin.firing("alertname").await, [""; 0]);
    })
    .await;
}
