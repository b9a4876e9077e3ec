//! The journal's disk usage after a day of 10,000 alerts, and the startup time after a crash.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tocsin::engine::{Engine, Input, StoreLimits};
use tocsin::journal::{Disk, Durability, Journal, Options};
use tocsin::model::{Alert, LabelSet, Timestamp};
use tokio::time::Instant;

use crate::harness::{TocsinBuilder, ago, full};

const ALERTS: usize = 10_000;
const MINUTES: usize = 24 * 60;
/// Alerts in one push.
const BATCH: usize = 64;
/// The maximum size of all files for [`ALERTS`] alerts.
const MAX_DISK_BYTES: u64 = 1_000_000_000;
const MINUTE: Duration = Duration::from_secs(60);

/// Scales down the number of alerts and the journal's size limits. The full size needs an optimized
/// build, or it takes longer than all other tests together.
fn divisor() -> usize {
    match (full(), cfg!(debug_assertions)) {
        (true, false) => 1,
        (true, true) => 10,
        (false, _) => 100,
    }
}

/// The default journal options, scaled down.
fn options(divisor: u64) -> Options {
    let defaults = Options::default();
    Options {
        segment_bytes: defaults.segment_bytes / divisor,
        snapshot_log_bytes: defaults.snapshot_log_bytes / divisor,
        retention_bytes: defaults.retention_bytes / divisor,
        // This test is about sizes, so a slow commit must not count as a failure.
        commit_timeout: Duration::from_secs(600),
        ..defaults
    }
}

/// Ten labels, as a rule on many targets produces them.
fn labels(number: usize) -> LabelSet {
    let own = [
        ("instance", format!("10.{}.{}.{}:9100", number >> 16, number >> 8 & 255, number & 255)),
        ("pod", format!("node-exporter-{number:05}")),
        ("rack", format!("r{}", number % 40)),
    ];
    let shared = [
        ("alertname", "NodeFilesystemAlmostOutOfSpace"),
        ("cluster", "eu-west-1"),
        ("device", "/dev/nvme0n1p1"),
        ("job", "node"),
        ("mountpoint", "/var/lib/kubelet"),
        ("namespace", "monitoring"),
        ("severity", "warning"),
    ];
    let shared = shared.into_iter().map(|(name, value)| (name, value.to_owned()));
    let mut pairs: Vec<_> = shared.chain(own).collect();
    LabelSet::from_pairs(&mut pairs)
}

/// The annotations in a given minute. Only the value in the description changes.
fn annotations(number: usize, minute: usize) -> LabelSet {
    let left = (number * 31 + minute * 17) % 10_000;
    LabelSet::from_pairs(&mut [
        (
            "description",
            format!("Filesystem has only {}.{:02}% available space left.", left / 100, left % 100),
        ),
        (
            "runbook_url",
            "https://runbooks.example.org/node/filesystem-almost-out-of-space".to_owned(),
        ),
        ("summary", "Filesystem has less than 5% space left.".to_owned()),
    ])
}

fn bytes_in(directory: &Path) -> u64 {
    let entries = std::fs::read_dir(directory).expect("the journal");
    // A file may be deleted between listing it and reading its size.
    entries.filter_map(|entry| entry.ok()?.metadata().ok()).map(|file| file.len()).sum()
}

/// Writes the last 24 hours as the daemon would, without a clean shutdown. Returns the peak disk
/// usage in bytes.
async fn simulate_day(directory: &Path, alerts: usize, options: Options) -> u64 {
    let recovery = Journal::recover(Disk::new(directory), options).expect("a journal");
    let (journal, _) = recovery.finish().expect("a journal");
    let mut engine = Engine::new(StoreLimits::default());
    let known: Vec<_> = (0..alerts).map(labels).collect();
    let generator_url: Arc<str> = Arc::from(
        "http://prometheus.example.org/graph?g0.expr=node_filesystem_avail_bytes&g0.tab=1",
    );
    let span = i64::try_from(MINUTES * 60).expect("a span");
    let starts_at = Timestamp::parse(&ago(span)).expect("a time");
    let (mut now, mut peak) = (starts_at, 0);
    for minute in 0..MINUTES {
        let mut position = None;
        for batch in (0..alerts).step_by(BATCH) {
            let numbers = batch..alerts.min(batch + BATCH);
            let states = numbers.map(|number| Alert {
                labels: known[number].clone(),
                annotations: annotations(number, minute),
                starts_at,
                // Long enough that the alerts still fire when a slow machine has finished.
                ends_at: now + 60 * MINUTE,
                updated_at: now,
                generator_url: Arc::clone(&generator_url),
                timeout: false,
            });
            let handled =
                engine.handle(now, Input::Alerts { alerts: states.collect(), path: None });
            position = Some(journal.append(handled.record.expect("a record")));
        }
        // A real push waits for every sync. Here that would only slow the test down.
        if minute % 10 == 9 {
            let durability = journal.durable(position.expect("a position")).await;
            assert_eq!(durability, Durability::Synced, "in minute {minute}");
        }
        if tokio::time::timeout(Duration::ZERO, journal.snapshot_wanted()).await.is_ok() {
            let snapshot = engine.snapshot();
            journal.snapshot(Box::new(move |out| snapshot.encode(out)));
        }
        peak = peak.max(bytes_in(directory));
        now = now + MINUTE;
    }
    let stats = journal.stats();
    println!(
        "a day of {alerts} alerts: {:.1} bytes of log per resend, {} snapshots, peak disk usage {} kB",
        stats.written_bytes as f64 / (MINUTES * alerts) as f64,
        stats.snapshots,
        peak / 1000
    );
    peak
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_day_of_ten_thousand_alerts_stays_small_and_starts_fast() {
    let builder = TocsinBuilder::forwarding_to(&[]);
    let directory = builder.directory().join("data/journal");
    let divisor = divisor();
    let (alerts, bytes) = (ALERTS / divisor, u64::try_from(divisor).expect("a number"));
    let peak = simulate_day(&directory, alerts, options(bytes)).await;
    assert!(peak < MAX_DISK_BYTES / bytes, "{peak} bytes on disk");

    let mut tocsin = builder.build();
    for start in ["after the unclean shutdown", "after kill -9"] {
        let began = Instant::now();
        tocsin.start().await;
        println!("{alerts} alerts: ready {:?} {start}", began.elapsed());
        assert_eq!(tocsin.firing("pod").await.len(), alerts);
        tocsin.wait_for_metric("tocsin_journal_durable", 1.0).await;
        tocsin.kill().await;
    }
}
