//! The instruction gate: counts the instructions of fixed workloads, and fails if one exceeds its
//! limit.
//!
//!     TOCSIN_BINARY=$PWD/target/packages/tocsin \
//!         cargo test --bench against_alertmanager -- instructions
//!
//! [`LIMITS`] apply to the binary of `.ci/run --release`. If `TOCSIN_BEFORE` names another binary,
//! they are derived from that one's counts instead. `docs/dev/testing.md` says how to reset them.
//!
//! To keep the counts independent of the machine, tocsin runs with one Tokio worker and keeps its
//! data in `/dev/shm`. The history writer batches by time, so it is counted separately, one
//! transaction at a time. Periodic tasks add to the round in which they run, so the lowest of
//! several rounds counts.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use tokio::time::Instant;

use super::callgrind::{self, Instructions};
use super::mix::Mix;
use super::support::{BATCH, Server, Sink};
use super::upstream::MockAlertmanager;
use super::{ONE_ROUTE, configuration};

/// Each count's name, its limit in thousands of instructions, and the limit's headroom over the
/// last count. Lower a limit when its count drops.
const LIMITS: [(&str, f64, f64); 8] = [
    ("new alert", 41.0, 1.05),
    ("resend", 26.7, 1.05),
    ("alert in a list", 33.7, 1.05),
    ("notification", 382.2, 1.05),
    ("history: new alert", 5.7, 1.05),
    // A whole transaction. Each one rewrites a growing block, so the last costs more than the first.
    // Any of them may be the lowest.
    ("history: notification", 172.0, 1.25),
    ("fallback mode: new alert", 78.6, 1.05),
    ("fallback mode: resend", 59.0, 1.05),
];
/// What the limits were measured with. They also apply to other compilers, because users run what
/// the compiler makes.
const ARCHITECTURE: &str = "x86_64";
const COMPILER: &str = "rustc 1.100.1";
/// No workload is this cheap, so a lower count means that the measurement is broken.
const MIN_PLAUSIBLE: f64 = 1.0;

/// The alerts of one round, and of both rounds of new ones.
const ALERTS: usize = 10 * BATCH;
const NEW_ALERTS: usize = 2 * ALERTS;
const LISTS: usize = 2;
const NOTIFICATIONS: usize = 110;
/// Each run of a periodic task adds 2% to a round of notifications, so the lowest round counts.
const NOTIFICATION_ROUNDS: usize = 5;
/// How many transactions of the history writer are counted, one by one.
const TRANSACTIONS: usize = 5;
const TIMEOUT: Duration = Duration::from_mins(5);

/// Thousands of instructions, in the order of [`LIMITS`].
type Counts = [f64; LIMITS.len()];

pub(super) fn gate() {
    let program =
        std::env::var("TOCSIN_BINARY").expect("TOCSIN_BINARY must name the binary to measure");
    let baseline = std::env::var("TOCSIN_BEFORE").ok().map(|before| measure(&before));
    let counts = measure(&program);

    println!(
        "{:<28}{:>10}{:>10}{:>12}",
        "thousands of instructions", "count", "limit", "new limit"
    );
    let mut exceeded = Vec::new();
    for (index, (name, limit, headroom)) in LIMITS.into_iter().enumerate() {
        let count = counts[index];
        let limit = baseline.map_or(limit, |baseline| baseline[index] * headroom);
        println!("{name:<28}{count:>10.2}{limit:>10.2}{:>12.2}", count * headroom);
        if count > limit {
            exceeded.push(name);
        }
    }
    assert!(
        baseline.is_some() || std::env::consts::ARCH == ARCHITECTURE,
        "The limits are for {ARCHITECTURE} only. Set TOCSIN_BEFORE to a baseline binary to compare with."
    );
    assert!(
        exceeded.is_empty(),
        "Over the instruction limit: {exceeded:?}. If the cost is intended, or comes from a compiler other than \
         {COMPILER}, update LIMITS in {} in a commit of its own.",
        file!()
    );
}

fn measure(program: &str) -> Counts {
    let counts = [standalone(program), backup(program)].concat();
    assert!(
        counts.iter().all(|count| *count >= MIN_PLAUSIBLE),
        "Nothing was measured for a workload: {counts:?}"
    );
    counts.try_into().expect("a count for each limit")
}

/// tocsin in place of Alertmanager.
fn standalone(program: &str) -> Vec<f64> {
    let notified = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&notified);
    let sink = Sink::start(move |_request| {
        counter.fetch_add(1, Ordering::Relaxed);
    });
    let route = format!(
        "{ONE_ROUTE}, group_wait: 10h, routes: [{{matchers: [urgency=high], group_by: [instance], group_wait: 0s}}]"
    );
    let server = callgrind::start(program, &[&configuration(&sink, &route, "")], &[]);
    let mix = Mix::firing();
    let push = |mix: &Mix, first: usize| {
        server.connect().post_alerts(BATCH, |number| mix.alert(first + number))
    };
    // One at a time, because the cost depends on how many are in flight.
    let notify = |numbers: Range<usize>| {
        let mut connection = server.connect();
        for number in numbers {
            let before = notified.load(Ordering::Relaxed);
            connection.post_alerts(1, |_| mix.labelled(number, &[("urgency", "high")]));
            wait_for(&server, "a notification", || notified.load(Ordering::Relaxed) > before);
        }
    };
    notify(0..1);
    callgrind::wait_until_idle(&server);

    // The history comes first: the writer rewrites its open block each time, and after a burst that
    // block's size depends on timing.
    let history_notification = transaction(&server, |round| notify(1 + round..2 + round));
    let failures = warm_up(&server, &mix, push);
    let history_new = transaction(&server, |round| push(&mix, BATCH + NEW_ALERTS + round * BATCH));

    let [new, resend] = intake(&server, &mix, push);
    let urgent = 1 + TRANSACTIONS;
    let stored = urgent + (1 + TRANSACTIONS) * BATCH + NEW_ALERTS;
    let list = callgrind::count(&server, || (0..LISTS).for_each(|_| server.get("/api/v2/alerts")));

    let mut notification = f64::INFINITY;
    for round in 0..NOTIFICATION_ROUNDS {
        let first = urgent + round * NOTIFICATIONS;
        let count = callgrind::count(&server, || notify(first..first + NOTIFICATIONS));
        notification = notification.min(thousands_each(count, NOTIFICATIONS));
    }

    check(&server, stored + NOTIFICATION_ROUNDS * NOTIFICATIONS, failures);
    vec![
        new,
        resend,
        thousands_each(list, LISTS * stored),
        notification,
        history_new / BATCH as f64,
        history_notification,
    ]
}

/// tocsin forwarding to a healthy Alertmanager, ready to notify if that fails.
fn backup(program: &str) -> Vec<f64> {
    let alertmanager = MockAlertmanager::start();
    let local =
        configuration(&Sink::start(|_request| {}), &format!("{ONE_ROUTE}, group_wait: 10h"), "");
    let server = callgrind::start(
        program,
        &[&local, &alertmanager.prometheus_config()],
        &["--delivery.local=fallback"],
    );
    let mix = Mix::firing();
    // Waiting for each batch keeps the size of the forwarded requests constant.
    let push = |mix: &Mix, first: usize| {
        let expected = alertmanager.alerts() + BATCH;
        server.connect().post_alerts(BATCH, |number| mix.alert(first + number));
        wait_for(&server, "forwarded alerts", || alertmanager.alerts() >= expected);
    };
    let failures = warm_up(&server, &mix, push);
    let counts = intake(&server, &mix, push);
    check(&server, BATCH + NEW_ALERTS, failures);
    counts.to_vec()
}

/// Pushes the first batch. Valgrind translates code on first use, which can take longer than the
/// journal's commit timeout. Returns the journal's failures so far.
fn warm_up(server: &Server, mix: &Mix, push: impl Fn(&Mix, usize)) -> f64 {
    push(mix, 0);
    wait_for(server, "a durable journal", || server.metric("tocsin_journal_durable") == 1.0);
    let failures = server.metric(JOURNAL_FAILURES);
    callgrind::wait_until_idle(server);
    failures
}

const JOURNAL_FAILURES: &str = r#"tocsin_journal_total{event="failure"}"#;

/// A new alert and a resend. `push` sends the batch that begins with the given alert.
fn intake(server: &Server, mix: &Mix, push: impl Fn(&Mix, usize)) -> [f64; 2] {
    let count = |mix: &Mix, start: usize| {
        let push_all = || (start..start + ALERTS).step_by(BATCH).for_each(|first| push(mix, first));
        thousands_each(callgrind::count(server, push_all), ALERTS)
    };

    // The check runs every 15s, and adds 8% to the round in which it falls.
    let new = [BATCH, BATCH + ALERTS].map(|start| count(mix, start));
    let resends = [1, 2].map(|round| count(&mix.resent(round), BATCH));
    [new, resends].map(|[first, second]| first.min(second))
}

/// Thousands of instructions of the history writer for work that fits into one transaction. A stall
/// can split it into two, which only adds instructions, so the lowest count is used.
fn transaction(server: &Server, work: impl Fn(usize)) -> f64 {
    let counts =
        (0..TRANSACTIONS).map(|round| callgrind::count(server, || work(round)).history_writer);
    counts.min().unwrap_or_default() as f64 / 1e3
}

fn thousands_each(instructions: Instructions, operations: usize) -> f64 {
    instructions.other_threads as f64 / operations as f64 / 1e3
}

/// Fails unless the counts cover all of the work: every alert stored, journaled and recorded in the
/// history.
fn check(server: &Server, alerts: usize, journal_failures: f64) {
    for (metric, expected) in [
        ("tocsin_alerts", alerts as f64),
        (JOURNAL_FAILURES, journal_failures),
        ("tocsin_journal_durable", 1.0),
        ("tocsin_history_dropped_total", 0.0),
    ] {
        assert_eq!(
            server.metric(metric),
            expected,
            "The counts are invalid: {metric}\n{}",
            server.log()
        );
    }
}

fn wait_for(server: &Server, what: &str, is_done: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !is_done() {
        assert!(Instant::now() < deadline, "Timed out waiting for {what}:\n{}", server.log());
        thread::sleep(Duration::from_millis(5));
    }
}
