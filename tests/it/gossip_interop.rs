//! tocsin in one cluster with real Alertmanagers, on loopback: every version that `TOCSIN_PEERS` holds.
//!
//! Most of the time of these scenarios is waiting, so those of a file run at the same time, each on every version.
//! `TOCSIN_SCENARIO` picks some by a part of their name.

mod alertmanager;
mod daemon;
mod junk;
mod members;
mod network;
mod node;
mod pages;
mod shim;
mod sink;
mod states;
mod tls;

use std::pin::Pin;
use std::time::Duration;

use alertmanager::{Binary, binaries};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// How long a group waits, and then each member for the one before it. Long enough for a busy machine to let a
/// notification's log entry through, and for a test to kill whose turn it is.
const GROUP_WAIT: Duration = Duration::from_secs(3);
const PEER_TIMEOUT: Duration = Duration::from_secs(8);
const FLAGS: [&str; 2] = ["--cluster.peer-timeout=8s", "--cluster.settle-timeout=0s"];

/// Limits the scenarios that run at once, over all tests. A starved peer misses probes and is declared dead.
static PLACES: Semaphore = Semaphore::const_new(10);

/// Something to try with one version of Alertmanager.
struct Scenario {
    name: &'static str,
    run: fn(Binary) -> Pin<Box<dyn Future<Output = ()> + Send>>,
}

/// The scenarios of these names.
macro_rules! scenarios {
    ($($name:ident),* $(,)?) => {
        vec![$($crate::gossip_interop::Scenario { name: stringify!($name), run: |binary| Box::pin($name(binary)) },)*]
    };
}
use scenarios;

/// Runs each scenario against every version, many at the same time.
async fn run(scenarios: Vec<Scenario>) {
    let picked = std::env::var("TOCSIN_SCENARIO").unwrap_or_default();
    let mut running = JoinSet::new();
    let mut names = std::collections::HashMap::new();
    for binary in binaries() {
        for scenario in &scenarios {
            if scenario.name.contains(&picked) {
                let (run, binary) = (scenario.run, binary.clone());
                let name = format!("{} with {}", scenario.name, binary.version);
                let task = running.spawn(async move {
                    let _place = PLACES.acquire().await.expect("it is never closed");
                    let start = Instant::now();
                    run(binary).await;
                    start.elapsed()
                });
                names.insert(task.id(), name);
            }
        }
    }
    assert!(!running.is_empty(), "no scenario of this test matches TOCSIN_SCENARIO");
    let mut failed = Vec::new();
    while let Some(outcome) = running.join_next_with_id().await {
        match outcome {
            Ok((id, took)) => println!("{}: {:.1} s", names[&id], took.as_secs_f64()),
            Err(err) => failed.push(names[&err.id()].clone()),
        }
    }
    assert!(failed.is_empty(), "failed: {failed:#?}");
}

/// Says how long something took, for the record.
fn measured(what: &str, binary: &Binary, took: Duration) {
    println!("measured: {what}, {}: {} ms", binary.version, took.as_millis());
}
