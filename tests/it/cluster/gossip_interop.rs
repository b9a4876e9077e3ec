//! tocsin in a cluster with real Alertmanagers on loopback, for every version in `TOCSIN_PEERS`.
//!
//! The scenarios mostly wait, so those of one file run concurrently, each against every version.
//! `TOCSIN_SCENARIO` selects scenarios by a substring of their name.

mod alertmanager;
mod daemon;
mod deduplication;
mod malformed;
mod membership;
mod network;
mod node;
mod operator;
mod proxy;
mod sink;
mod state_sync;
mod tls;

use std::pin::Pin;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::harness::{Package, alertmanagers};

/// This and [`PEER_TIMEOUT`] are long enough for a loaded machine to gossip a notification log
/// entry, and for a test to kill the peer that is next to notify.
const GROUP_WAIT: Duration = Duration::from_secs(3);
const PEER_TIMEOUT: Duration = Duration::from_secs(8);
const FLAGS: [&str; 2] = ["--cluster.peer-timeout=8s", "--cluster.settle-timeout=0s"];

/// Limits the scenarios that run at once, over all tests. A starved peer misses probes and is
/// declared dead.
static SLOTS: Semaphore = Semaphore::const_new(10);

/// A test to run against one version of Alertmanager.
struct Scenario {
    name: &'static str,
    run: fn(Package) -> Pin<Box<dyn Future<Output = ()> + Send>>,
}

/// Builds a list of scenarios from function names.
macro_rules! scenarios {
    ($($name:ident),* $(,)?) => {
        vec![$($crate::cluster::gossip_interop::Scenario { name: stringify!($name), run: |package| Box::pin($name(package)) },)*]
    };
}
use scenarios;

/// Runs each scenario against every version, concurrently.
async fn run(scenarios: Vec<Scenario>) {
    let picked = std::env::var("TOCSIN_SCENARIO").unwrap_or_default();
    let mut running = JoinSet::new();
    let mut names = std::collections::HashMap::new();
    for package in alertmanagers() {
        for scenario in &scenarios {
            if scenario.name.contains(&picked) {
                let (run, package) = (scenario.run, package.clone());
                let name = format!("{} with {}", scenario.name, package.version);
                let task = running.spawn(async move {
                    let _slot = SLOTS.acquire().await.expect("the semaphore is never closed");
                    let start = Instant::now();
                    run(package).await;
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
            Ok((id, took)) => println!("{}: {:.1}s", names[&id], took.as_secs_f64()),
            Err(err) => failed.push(names[&err.id()].clone()),
        }
    }
    assert!(failed.is_empty(), "failed: {failed:#?}");
}

/// Prints a measured duration. Nothing is asserted about it.
fn measured(what: &str, package: &Package, took: Duration) {
    println!("measured: {what}, {}: {}ms", package.version, took.as_millis());
}
