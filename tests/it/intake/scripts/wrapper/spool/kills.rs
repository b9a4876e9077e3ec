//! Kills the wrapper and tocsin at random moments, and compares the history with the runs.

use std::ops::RangeInclusive;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::time::{Instant, sleep};

use super::{ROUTING, firings, now_millis, on_default_port, script, wait_until_taken, with_spool};
use crate::harness::{Tocsin, TocsinBuilder, eventually};
use crate::seeds;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Succeeded,
    Failed,
    /// The wrapper was killed before its job started, or after that succeeded. It may or may not
    /// have written to the spool by then.
    Unknown,
}

#[derive(Debug)]
struct Run {
    during: RangeInclusive<i64>,
    outcome: Outcome,
}

/// What is killed during a run, and after how long.
#[derive(Default)]
struct Kills {
    wrapper: Option<Duration>,
    tocsin: Option<Duration>,
}

async fn run(tocsin: &mut Tocsin, status: u8, kills: Kills) -> Run {
    let line = format!("exec $WRAP sh -c 'echo started; sleep 0.005; echo ended; exit {status}'");
    let mut command = script(tocsin, &line);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    let began = now_millis();
    let wrapper = command.spawn().expect("a shell");

    // The wrapper is reaped only afterwards, so its ID stays valid.
    let group = Pid::from_raw(wrapper.id().expect("a process").cast_signed()).expect("an ID");
    let kill_wrapper = async {
        let Some(delay) = kills.wrapper else { return };
        sleep(delay).await;
        kill_process_group(group, Signal::KILL).expect("the group");
    };
    let kill_tocsin = async {
        let Some(delay) = kills.tocsin else { return };
        sleep(delay).await;
        tocsin.kill().await;
    };
    tokio::join!(kill_wrapper, kill_tocsin);

    let output = wrapper.wait_with_output().await.expect("the wrapper");
    let outcome = match (output.status.code(), &output.stdout[..]) {
        (Some(0), _) => Outcome::Succeeded,
        (None, b"") => Outcome::Unknown,
        (None, b"started\nended\n") if status == 0 => Outcome::Unknown,
        _ => Outcome::Failed,
    };

    let during = began..=now_millis();
    // No two runs share a millisecond.
    sleep(Duration::from_millis(2)).await;
    Run { during, outcome }
}

/// Replays the history beside the runs. Each run may start or end one firing, at its own time.
fn compare(runs: &[Run], firings: &[(i64, Option<i64>)]) -> Result<(), String> {
    let changes = firings.iter().flat_map(|(start, end)| [Some(*start), *end]);
    let mut changes = changes.flatten().peekable();

    let mut is_firing = false;
    for (number, run) in runs.iter().enumerate() {
        is_firing ^= changes.next_if(|at| run.during.contains(at)).is_some();
        if run.outcome == if is_firing { Outcome::Succeeded } else { Outcome::Failed } {
            return Err(format!("run {number} is missing: {run:?}, next {:?}", changes.peek()));
        }
    }
    changes.next().map_or(Ok(()), |at| Err(format!("no run explains the change at {at}")))
}

#[tokio::test]
#[ignore = "needs root"]
async fn every_failure_is_accepted_once_and_the_last_run_decides() {
    with_spool(module_path!(), "every_failure_is_accepted_once_and_the_last_run_decides", async {
        let mut tocsin = on_default_port(TocsinBuilder::new(ROUTING)).start().await;
        let mut random = fastrand::Rng::with_seed(1);
        let mut runs = Vec::new();
        let (mut is_up, mut length) = (true, Duration::ZERO);

        for number in 0..seeds::count(1_000) {
            // Every tenth run is undisturbed, and shows how long a run takes on this machine.
            let mut maybe = |odds| {
                let (is_killed, share) = (random.u8(..odds) == 0, random.f64());
                (is_killed && number % 10 != 0).then(|| length.mul_f64(share))
            };
            let kills = Kills { wrapper: maybe(3), tocsin: maybe(12) };
            is_up &= kills.tocsin.is_none();

            let began = Instant::now();
            runs.push(run(&mut tocsin, random.u8(..2), kills).await);
            if number % 10 == 0 {
                length = began.elapsed().min(Duration::from_millis(200));
            }

            // The next runs overlap with the startup, and may kill it.
            if random.u8(..3) == 0 && !is_up {
                tocsin.spawn();
                is_up = true;
            }
        }

        tocsin.crash_and_restart().await;
        wait_until_taken().await;
        let last = run(&mut tocsin, 1, Kills::default()).await;
        runs.push(last);
        assert_eq!(tocsin.firing("alertname").await, ["Export"]);

        eventually("the history agrees with the runs", || async {
            compare(&runs, &firings(&tocsin).await).inspect_err(|error| println!("{error}")).ok()
        })
        .await;
    })
    .await;
}
