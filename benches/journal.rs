//! The cost of a journal commit on a real disk: wall time, and the CPU time of all threads,
//! which matters most next to a Prometheus.

use std::fs;
use std::time::Duration;

use tocsin::journal::{Disk, Durability, Journal, Options, SimulatedDisk};
use tokio::time::Instant;

/// Alerts per push.
const BATCH: u64 = 256;
/// The size of a record of 256 new alerts, and of 256 resends.
const SIZES: [(&str, usize); 2] = [("new", 200_000), ("repeat", 2_000)];

fn commits() {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    for (name, bytes) in SIZES {
        let directory =
            tempfile::tempdir_in(std::env::var("JOURNAL_BENCH_DIR").unwrap_or_else(|_| ".".into()))
                .expect("a directory on a disk");
        let recovery =
            Journal::recover(Disk::new(directory.path()), Options::default()).expect("a journal");
        let (journal, _) = recovery.finish().expect("a journal");
        let record = vec![0x61; bytes];
        let commit = || {
            let position = journal.append(record.clone());
            assert_eq!(runtime.block_on(journal.durable(position)), Durability::Synced);
        };
        let (began, cpu, rounds) = (Instant::now(), cpu_time(), 500);
        (0..rounds).for_each(|_| commit());
        let (took, spent) = (began.elapsed() / rounds, (cpu_time() - cpu) / rounds);
        println!(
            "journal/commit {name}: {took:?} per commit of {BATCH}; CPU time {spent:?}, or {:?} per alert",
            spent / BATCH as u32
        );
    }
}

/// How long a push waits for a disk that hangs. `cargo bench` fails at two seconds; `cargo test`
/// does not check the time.
fn hanging_disk() {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let disk = SimulatedDisk::new();
    let recovery = Journal::recover(disk.clone(), Options::default()).expect("a journal");
    let (journal, _) = recovery.finish().expect("a journal");
    disk.hang_syncs(true);
    let began = Instant::now();
    let durability = runtime.block_on(journal.durable(journal.append(vec![0x61; 2_000])));
    let waited = began.elapsed();
    disk.hang_syncs(false);
    println!("journal/commit to a hanging disk: {waited:?}");
    assert_eq!(durability, Durability::Memory);
    if std::env::args().any(|argument| argument == "--bench") {
        assert!(waited < Duration::from_secs(2), "a hanging disk delayed a push by {waited:?}");
    }
}

/// The user and system CPU time of this process, with a resolution of 10ms.
fn cpu_time() -> Duration {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ').collect::<Vec<_>>();
    let ticks: u64 =
        [11, 12].iter().filter_map(|index| fields.get(*index)?.parse::<u64>().ok()).sum();
    Duration::from_millis(ticks * 10)
}

fn main() {
    commits();
    hanging_disk();
}
