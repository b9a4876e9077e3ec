//! The whole daemon on disks that fill up, fail, hang or lose power.

use std::io::ErrorKind;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tocsin::journal::SimulatedDisk;
use tokio::time::Instant;

use crate::harness::{Api, InProcess, Sink, eventually, firing, full, numbers, scaled};

/// How long the disk is broken.
fn outage() -> Duration {
    if full() { Duration::from_secs(30) } else { Duration::from_secs(5) }
}

async fn journal_state(api: &Api) -> String {
    let body = api.get("/-/ready?verbose").await.expect("a response");
    body.lines()
        .find_map(|line| line.strip_prefix("journal: "))
        .expect("a line about the journal")
        .to_owned()
}

/// Pushes during a disk outage. Asserts that every push is accepted and delivered, that readiness
/// reports the outage, and that a power cut after the repair loses nothing.
async fn survives(
    break_disk: impl Fn(&SimulatedDisk),
    repair: impl Fn(&SimulatedDisk),
    reason: &str,
    storage_link: &str,
) {
    let (disk, sink) = (SimulatedDisk::new(), Sink::start().await);
    let target = [sink.address().to_string()];
    let daemon = InProcess::start(disk.clone(), &target).await;
    assert_eq!(daemon.api.push(&firing(0..10)).await, Ok(200));
    daemon.api.wait_for_metric("tocsin_journal_durable", 1.0).await;
    assert_eq!(journal_state(&daemon.api).await, "durable");

    // Scrapes must not block either while the journal fails or recovers.
    let scraper = daemon.api.clone();
    let scrapes = tokio::spawn(async move { while scraper.get("/metrics").await.is_some() {} });
    break_disk(&disk);
    let broken = Instant::now();
    let mut pushed = 10;
    while broken.elapsed() < outage() {
        assert_eq!(daemon.api.push(&firing(pushed..pushed + 10)).await, Ok(200));
        pushed += 10;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(daemon.api.metric("tocsin_journal_durable", &[]).await, Some(0.0));
    let state = journal_state(&daemon.api).await;
    assert!(state.starts_with("not durable for ") && state.contains(reason), "{state}");
    let check = daemon.api.json("/api/v1/check").await;
    let storage =
        check["links"].as_array().and_then(|all| all.iter().find(|it| it["id"] == "storage"));
    assert_eq!(storage.expect("the link")["status"], storage_link);
    assert_eq!(daemon.api.get("/-/ready").await.as_deref(), Some("OK"));
    sink.wait_for(pushed).await;

    repair(&disk);
    daemon.api.wait_for_metric("tocsin_journal_durable", 1.0).await;
    assert_eq!(journal_state(&daemon.api).await, "durable");
    scrapes.abort();
    assert_eq!(daemon.api.push(&firing(pushed..pushed + 10)).await, Ok(200));
    pushed += 10;
    sink.wait_for(pushed).await;
    daemon.api.assert_balance().await;
    let after = disk.power_cut(0);
    daemon.kill().await;

    let daemon = InProcess::start(after, &target).await;
    assert_eq!(daemon.api.firing("n").await, numbers(0..pushed));
    daemon.api.assert_balance().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_full_disk_affects_only_durability() {
    survives(
        |disk| disk.fail_writes(Some(ErrorKind::StorageFull)),
        |disk| disk.fail_writes(None),
        "no storage space",
        "failed",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_disk_affects_only_durability() {
    survives(
        |disk| disk.fail_syncs(Some(ErrorKind::Other)),
        |disk| disk.fail_syncs(None),
        "other error",
        "failed",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_hanging_disk_affects_only_durability() {
    survives(
        |disk| disk.hang_syncs(true),
        |disk| disk.hang_syncs(false),
        "a commit did not finish within",
        "warning",
    )
    .await;
}

/// Pushes alerts until a push fails, and records each one that was accepted.
async fn push_until(api: Api, first: usize, accepted: Arc<Mutex<Vec<usize>>>) {
    for number in first.. {
        if api.push(&firing(number..number + 1)).await != Ok(200) {
            return;
        }
        accepted.lock().expect("an unpoisoned lock").push(number);
    }
}

/// Cuts the power at random points. Returns how many accepted alerts were lost in all rounds.
async fn missing_after_power_cuts(rounds: usize, ignore_syncs: bool) -> usize {
    let mut random = fastrand::Rng::with_seed(1);
    let mut disk = SimulatedDisk::new();
    let accepted = Arc::new(Mutex::new(Vec::new()));
    let mut missing = 0;
    for _round in 0..rounds {
        if ignore_syncs {
            disk.lie_about_syncs();
        }
        let daemon = InProcess::start(disk.clone(), &[]).await;
        let before = accepted.lock().expect("an unpoisoned lock").len();
        let first =
            accepted.lock().expect("an unpoisoned lock").last().map_or(0, |last| last + 1000);
        let pushes = tokio::spawn(push_until(daemon.api.clone(), first, Arc::clone(&accepted)));
        let wanted = before + random.usize(1..20);
        eventually("some pushes are accepted", || async {
            (accepted.lock().expect("an unpoisoned lock").len() >= wanted).then_some(())
        })
        .await;
        tokio::time::sleep(Duration::from_micros(random.u64(0..3000))).await;
        let promised = accepted.lock().expect("an unpoisoned lock").clone();
        let cut = disk.power_cut(random.usize(0..=disk.unsynced()));
        pushes.abort();
        daemon.kill().await;

        let daemon = InProcess::start(cut.clone(), &[]).await;
        let found = daemon.api.firing("n").await;
        missing += promised.iter().filter(|number| !found.contains(&number.to_string())).count();
        daemon.api.assert_balance().await;
        daemon.kill().await;
        disk = cut.power_cut(0);
        *accepted.lock().expect("an unpoisoned lock") = promised;
    }
    missing
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_accepted_alert_survives_a_power_cut() {
    let rounds = if crate::seeds::is_sample() { 3 } else { scaled(100) };
    assert_eq!(missing_after_power_cuts(rounds, false).await, 0);
}

/// Shows that the test above can fail.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_power_cut_loses_alerts_on_a_disk_that_ignores_syncs() {
    assert!(missing_after_power_cuts(2, true).await > 0);
}
